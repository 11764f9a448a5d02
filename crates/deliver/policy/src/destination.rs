//! The interface to destinations. A destination receives a complete event and reports whether it was processed.

pub mod pace;
pub mod provider_api;

use std::collections::BTreeMap;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Processed;
use hookgate_message::Received;
use pace::Pace;
use tokio::sync::SemaphorePermit;

use crate::breaker::{AttemptPermit, Breaker, ProbeOrder};
use crate::item::disambiguate_error;
use crate::outcome::{FailedAttempt, ResponseCapture};

/// The parts of an HTTP request that a template has made, apart from the body.
#[derive(Default)]
pub struct TemplatedHead {
    /// The text to append to the destination's URL.
    pub path: Option<String>,
    /// The additional headers.
    pub headers: http::HeaderMap,
    /// A buffer that the request uses instead of a copy, if the event's body borrows from it.
    pub shared_body: bytes::Bytes,
    /// The event's context, if it has kept signatures that a body template has removed and may have copied.
    pub signed_context: Option<Box<hookgate_message::Context<'static>>>,
}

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

    /// Like [`Self::deliver`], with the details that decide whether a failure counts as an attempt. The worker calls this
    /// method. Implement it only to forward it to another destination.
    fn try_deliver(
        &self,
        event: &Received<'_>,
    ) -> impl Future<Output = Result<(), FailedAttempt>> + Send {
        async { Ok(self.deliver(event).await?) }
    }

    /// Like [`Self::try_deliver`], and keeps the response if the destination has one.
    fn try_deliver_capturing(
        &self,
        event: &Received<'_>,
        _response: &mut ResponseCapture,
    ) -> impl Future<Output = Result<(), FailedAttempt>> + Send {
        self.try_deliver(event)
    }

    /// Like [`Self::try_deliver_capturing`], with the path and headers of a template.
    fn try_deliver_templated(
        &self,
        event: &Received<'_>,
        _head: &TemplatedHead,
        response: &mut ResponseCapture,
    ) -> impl Future<Output = Result<(), FailedAttempt>> + Send {
        self.try_deliver_capturing(event, response)
    }

    /// Makes the next attempt use a new connection, because the host name may now refer to another server.
    fn reconnect(&self) {}

    /// Returns whether each attempt holds a copy of the body, which then counts against the worker's memory.
    fn copies_body(&self) -> bool {
        false
    }

    /// Returns how long after its first failed attempt an event is parked, if the destination has such a limit.
    fn max_age(&self) -> Option<Duration> {
        None
    }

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

/// A destination and its circuit breaker.
pub struct Destination<D> {
    /// The client that delivers events.
    pub call: D,
    /// The circuit breaker, which suspends deliveries while the destination is failing.
    pub breaker: Breaker,
}

/// The permits for one attempt, from the circuit breaker and from the concurrency limit.
pub type Turn<'a> = (AttemptPermit<'a>, Option<SemaphorePermit<'a>>);

impl<D: Deliver> Destination<D> {
    /// Waits until the concurrency limit, the rate limit and the circuit breaker allow an attempt.
    pub async fn turn(&self, order: ProbeOrder) -> Turn<'_> {
        let (permit, slot) = match self.call.pace() {
            Some(pace) => pace.turn(&self.breaker, order).await,
            None => (self.breaker.acquire_for(order).await, None),
        };
        if permit.is_probe() {
            self.call.reconnect();
        }
        (permit, slot)
    }

    /// Returns whether the destination's rate limit is low.
    pub fn has_low_rate(&self) -> bool {
        self.call.pace().is_some_and(Pace::is_slow)
    }

    /// Calls the destination, regardless of its limits and its circuit breaker. A panic is caught and treated as a
    /// permanent failure of this event.
    pub async fn send(
        &self,
        event: &Received<'_>,
        head: &TemplatedHead,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        let attempt = AssertUnwindSafe(async {
            self.call
                .try_deliver_templated(event, head, response)
                .await
                .map_err(disambiguate_error)
        });
        let outcome = attempt.catch_unwind().await.unwrap_or_else(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message
                .or(panic.downcast_ref::<&str>().copied())
                .unwrap_or("no message");
            Err(Failure::Permanent(format!("the handler panicked: {message}")).into())
        });
        outcome.map_err(FailedAttempt::with_urls_masked)
    }

    /// Makes one attempt for a sender with one tenant, and reports its result to the circuit breaker.
    pub async fn attempt(
        &self,
        event: &Received<'_>,
        (permit, _slot): Turn<'_>,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        let mut outcome = self.send(event, &TemplatedHead::default(), response).await;
        permit.confirm_gone(&mut outcome, || false);
        report(permit, &outcome);
        outcome
    }
}

/// Reports the result of an attempt to the circuit breaker.
pub fn report<T>(permit: AttemptPermit<'_>, outcome: &Result<T, FailedAttempt>) {
    permit.throttle.record(outcome);
    if outcome
        .as_ref()
        .is_err_and(|failed| failed.has_advanced && !matches!(failed.failure, Failure::Gone(_)))
    {
        return permit.succeeded();
    }
    // The hold spaces the attempts. An open circuit would also stop the tenants that are not limited.
    if outcome
        .as_ref()
        .is_err_and(|failed| failed.rate_limit_delay().is_some())
    {
        return;
    }
    match outcome
        .as_ref()
        .map_err(|failed| (&failed.failure, failed.is_from_destination))
    {
        Ok(_) => permit.delivered(),
        // Nothing is known about the destination.
        Err((_, false)) => drop(permit),
        // The destination is healthy and rejected only this event.
        Err((Failure::Permanent(_) | Failure::OutOfOrder(_) | Failure::Conflict(_), _)) => {
            permit.succeeded();
        }
        Err((Failure::Transient { .. } | Failure::Unavailable { .. }, _)) => permit.failed(),
        Err((Failure::Gone(_), _)) => permit.pause(),
    }
}

/// Destinations, keyed by name.
pub type Destinations<D> = BTreeMap<String, Destination<D>>;
