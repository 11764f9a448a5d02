//! Reads against real servers: a primary, streaming replicas that are late, stuck or gone, Redis, and a projection.

mod doubts;
mod last_writes;
mod projections;
mod reads;
mod troubles;
mod world;
