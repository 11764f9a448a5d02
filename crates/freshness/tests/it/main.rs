//! Integration tests against real servers: a primary, streaming replicas that lag, stall or disappear, Redis, and a
//! projection.

mod doubts;
mod last_writes;
mod projections;
mod reads;
mod troubles;
mod world;
