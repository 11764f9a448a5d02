//! Integration tests against real servers: a primary, streaming replicas that lag, stall or disappear, Redis, and a
//! projection.

mod last_writes;
mod projections;
mod reads;
mod server_failures;
mod untrusted_tokens;
mod world;
