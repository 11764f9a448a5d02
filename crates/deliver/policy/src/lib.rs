//! When the worker sends an event to a destination, and what follows a failure: retries, the circuit breaker and throttling.
//!
//! The traits for destinations and for the queue that a worker reads are here too.

pub mod backoff;
pub mod breaker;
pub mod broker;
pub mod clock;
pub mod damaged;
pub mod destination;
pub mod event;
pub mod failpoint;
pub mod failure_record;
pub mod guard;
pub mod history;
pub mod item;
pub mod log_target;
pub mod outcome;
pub mod retries;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod unrouted;
