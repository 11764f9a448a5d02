//! Finding the events of a shared source, and a tenant's events at global destinations.
