//! The worker's events, failures and retry policy, and its interfaces to queues, destinations and parking stores.

pub mod backoff;
pub mod breaker;
pub mod broker;
pub mod clock;
pub mod destination;
pub mod event;
pub mod failpoint;
pub mod guard;
pub mod history;
pub mod item;
pub mod log_target;
pub mod outcome;
pub mod parking;
#[cfg(feature = "postgres")]
pub mod postgres_error;
pub mod processed;
pub mod retries;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use hookgate_message::pattern;
