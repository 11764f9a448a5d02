//! The interface to destinations. A destination receives a complete event and reports whether it was processed.

pub mod address;
pub mod handler;
pub mod http;
pub mod merge;
pub mod pace;
pub mod postgres;
pub mod sqs;
pub mod transaction;

use std::collections::BTreeMap;
use std::future::Future;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use hookgate_message::Received;
use tokio::sync::SemaphorePermit;

use crate::breaker::{AttemptPermit, Breaker};
use crate::outcome::Failure;
use crate::postgres::processed::Processed;
use pace::Pace;

/// Delivers events to one destination.
///
/// # Cancel safety
///
/// If a `deliver` future is dropped, the destination may or may not have processed the event. The event is redelivered
/// with the same id.
///
/// # What this does not do
///
/// An implementation does not retry, wait for the circuit breaker or track earlier deliveries.
pub trait Deliver: Send + Sync + 'static {
    /// Makes one attempt to deliver the event.
    fn deliver(&self, event: &Received<'_>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Returns the destination's concurrency and rate limits, if it has any.
    fn pace(&self) -> Option<&Pace> {
        None
    }

    /// Returns the destination's rows in `processed_events`, if it uses that table, so that the worker can prune them.
    fn processed(&self) -> Option<&Processed> {
        None
    }

    /// Returns whether the destination accepts a key's events only in the order of the provider's sequence numbers,
    /// without gaps.
    fn guards_sequence(&self) -> bool {
        false
    }
}

/// Any of the destinations that `worker.toml` can configure.
#[non_exhaustive]
pub enum ConfiguredDestination {
    /// An HTTP endpoint.
    Http(Box<http::Http>),
    /// A PostgreSQL inbox table or function.
    Postgres(Box<postgres::Postgres>),
    /// A warehouse table.
    Merge(Box<merge::Merge>),
    /// An SQS queue. Only the outbox relay can use it.
    Queue(Box<sqs::Queue>),
}

impl Deliver for ConfiguredDestination {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        match self {
            Self::Http(http) => http.deliver(event).await,
            Self::Postgres(postgres) => postgres.deliver(event).await,
            Self::Merge(merge) => merge.deliver(event).await,
            Self::Queue(queue) => Box::pin(queue.deliver(event)).await,
        }
    }

    fn pace(&self) -> Option<&Pace> {
        match self {
            Self::Http(http) => http.pace(),
            Self::Postgres(postgres) => postgres.pace(),
            Self::Merge(merge) => merge.pace(),
            Self::Queue(queue) => queue.pace(),
        }
    }

    fn processed(&self) -> Option<&Processed> {
        match self {
            Self::Postgres(postgres) => postgres.processed(),
            _ => None,
        }
    }

    fn guards_sequence(&self) -> bool {
        matches!(self, Self::Postgres(postgres) if postgres.guards_sequence())
    }
}

/// A destination and its circuit breaker.
pub struct Destination<D> {
    /// The client that delivers events.
    pub call: D,
    /// The circuit breaker, which suspends deliveries while the destination is failing.
    pub breaker: Breaker,
}

impl<D: Deliver> Destination<D> {
    /// Waits until the concurrency limit, the rate limit and the circuit breaker allow an attempt.
    pub(crate) async fn turn(&self) -> (AttemptPermit<'_>, Option<SemaphorePermit<'_>>) {
        match self.call.pace() {
            Some(pace) => pace.turn(&self.breaker).await,
            None => (self.breaker.acquire().await, None),
        }
    }

    /// Returns whether a failure counts against the event's attempt limit. A paused destination, or an outage while the
    /// circuit is open, does not count.
    pub(crate) fn counts(&self, failure: &Failure) -> bool {
        match failure {
            Failure::Gone(_) => false,
            Failure::Unavailable { .. } => !self.breaker.is_open(),
            _ => true,
        }
    }

    /// Makes one attempt. A panic is caught and treated as a permanent failure of this event.
    pub(crate) async fn attempt(&self, event: &Received<'_>) -> Result<(), Failure> {
        let attempt = AssertUnwindSafe(async { self.call.deliver(event).await });
        attempt.catch_unwind().await.unwrap_or_else(|panic| {
            let said = panic.downcast_ref::<String>().map(String::as_str);
            let said = said
                .or(panic.downcast_ref::<&str>().copied())
                .unwrap_or("no message");
            Err(Failure::Permanent(format!("the handler panicked: {said}")))
        })
    }
}

/// Reports an attempt's outcome to the circuit breaker. Returns the value for the `result` metric label.
pub(crate) fn report(permit: AttemptPermit<'_>, outcome: &Result<(), Failure>) -> &'static str {
    let (tell, result): (fn(_), _) = match outcome {
        Ok(()) => (AttemptPermit::succeeded, "done"),
        // The destination is healthy and rejected only this event.
        Err(Failure::Permanent(_)) => (AttemptPermit::succeeded, "permanent"),
        Err(Failure::OutOfOrder(_)) => (AttemptPermit::succeeded, "out-of-order"),
        Err(Failure::Conflict(_)) => (AttemptPermit::succeeded, "conflict"),
        Err(Failure::Transient { .. } | Failure::Unavailable { .. }) => {
            (AttemptPermit::failed, "transient")
        }
        Err(Failure::Gone(_)) => (AttemptPermit::pause, "gone"),
    };
    tell(permit);
    result
}

/// Destinations, keyed by name.
pub type Destinations<D> = BTreeMap<String, Destination<D>>;

/// Former name of [`ConfiguredDestination`].
#[deprecated(note = "renamed to `ConfiguredDestination`")]
pub use ConfiguredDestination as Configured;
