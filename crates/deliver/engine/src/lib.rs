//! Takes events from a queue, routes them, and delivers or stores them, in order within each key.
//!
//! The engine does no I/O itself. It calls the traits of `hookgate-policy`, `hookgate-backlog` and `hookgate-interfaces`.
//!
//! ```text
//!           SQS ──> broker      receives messages, extends their visibility timeout and deletes them
//!                     │
//!                    queue      limits in-flight events; runs one task per key, which handles its events in order
//!                     │
//!                processing     routes the event, and attempts it or adds it to the backlog at each destination
//!                     │
//!                destination    an HTTP request, a PostgreSQL transaction, a warehouse batch or a Rust handler
//!                     │
//!                   parking     stores the backlogs and the parked keys
//! ```

pub mod limits;
pub mod notify;
pub mod pending_reload;
pub mod processing;
pub mod prune;
pub mod queue;
pub mod reshape;
pub mod routing;
pub mod signature;
#[cfg(test)]
mod simulation;
pub mod telemetry;
