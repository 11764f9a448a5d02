//! Where effects happen. A destination is called with a whole event, and says whether it has its effect.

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

/// What calls a destination.
///
/// # Cancel safety
///
/// An attempt that is dropped may have had its effect. The event comes again, with the same id.
///
/// # What this does not do
///
/// It does not retry, wait for a breaker, or know what was delivered before.
pub trait Deliver: Send + Sync + 'static {
    /// Makes one attempt.
    fn deliver(&self, event: &Received<'_>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Returns the limits that its attempts keep to.
    fn pace(&self) -> Option<&Pace> {
        None
    }

    /// Returns the rows by which it knows what is done, for the worker to prune.
    fn processed(&self) -> Option<&Processed> {
        None
    }

    /// Returns whether it takes a key's events only in the order of the provider's sequence, without gaps.
    fn guards_sequence(&self) -> bool {
        false
    }
}

/// A destination of `worker.toml`.
#[non_exhaustive]
pub enum ConfiguredDestination {
    /// An endpoint.
    Http(Box<http::Http>),
    /// A database.
    Postgres(Box<postgres::Postgres>),
    /// A table of a warehouse.
    Merge(Box<merge::Merge>),
    /// A queue, for the relay.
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

/// A destination with its breaker.
pub struct Destination<D> {
    /// What calls it.
    pub call: D,
    /// Whether it is left alone.
    pub breaker: Breaker,
}

impl<D: Deliver> Destination<D> {
    /// Waits until limits and breaker allow an attempt.
    pub(crate) async fn turn(&self) -> (AttemptPermit<'_>, Option<SemaphorePermit<'_>>) {
        match self.call.pace() {
            Some(pace) => pace.turn(&self.breaker).await,
            None => (self.breaker.acquire().await, None),
        }
    }

    /// Returns whether a failure uses up one of the event's attempts. A pause and an outage do not.
    pub(crate) fn counts(&self, failure: &Failure) -> bool {
        match failure {
            Failure::Gone(_) => false,
            Failure::Unavailable { .. } => !self.breaker.is_open(),
            _ => true,
        }
    }

    /// Makes one attempt. A panic is a permanent failure of this event.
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

/// Tells the breaker how an attempt went. Returns the result's name in metrics.
pub(crate) fn report(permit: AttemptPermit<'_>, outcome: &Result<(), Failure>) -> &'static str {
    let (tell, result): (fn(_), _) = match outcome {
        Ok(()) => (AttemptPermit::succeeded, "done"),
        // The destination is well: it is this event that it refuses.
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

/// All destinations by their names.
pub type Destinations<D> = BTreeMap<String, Destination<D>>;

/// Former name of [`ConfiguredDestination`].
#[deprecated(note = "renamed to `ConfiguredDestination`")]
pub use ConfiguredDestination as Configured;
