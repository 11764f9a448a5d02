//! Reads against real servers: a primary, streaming replicas that are late, stuck or gone, and Redis.

mod doubts;
mod last_writes;
mod reads;
mod troubles;
mod world;
