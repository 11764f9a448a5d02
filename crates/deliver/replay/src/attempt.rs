//! Makes one attempt for a replay job. Its result affects neither the parking store nor the destination's circuit
//! breaker, so it cannot pause or park live events. Only a 429 with `Retry-After` holds them too.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use hookgate_engine::processing::items::ItemBatch;
use hookgate_engine::processing::{Processor, WorkLease};
use hookgate_engine::reshape::input::InputCache;
use hookgate_engine::reshape::script::any_passes;
use hookgate_engine::routing::tenant::is_held;
use hookgate_engine::routing::{ActiveDestination, Routing};
use hookgate_history::{Replay, ReplayOutcome, ReplayRequest};
use hookgate_interfaces::failure::Failure;
use hookgate_message::{Message, REPLAYED, Received};
use hookgate_policy::breaker::ProbeOrder;
use hookgate_policy::breaker::throttle::{KeyDigest, ThrottlePermit};
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::{Deliver, TemplatedHead};
use hookgate_policy::log_target;
use hookgate_policy::outcome::{FailedAttempt, ResponseCapture};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

const REMOVED_REASON: &str = "the destination was removed from the configuration";

/// The event would fail as out of order, or take the sequence number of a live event.
const SEQUENCE_GUARD_REASON: &str =
    "a destination with `first_sequence` cannot process an event again under a new key";

/// The result of an [`Attempt`].
pub(super) enum AttemptEnd {
    Outcome(ReplayOutcome),
    /// The destination was not called, because it was busy, held or paused.
    Deferred,
    Failed(RetryableFailure),
}

/// A failure after which another attempt may succeed.
pub(super) struct RetryableFailure {
    pub attempt: FailedAttempt,
    /// The destination's `retry.max_age`.
    pub max_age: Option<Duration>,
    /// The total time for which the destination has been paused.
    pub time_paused: Duration,
}

pub(super) struct Attempt<D> {
    pub work: Arc<Processor<D>>,
    pub replay: Arc<Replay>,
    pub destination: String,
    pub message: Message,
    /// The destination is not called after this time.
    pub start_by: Instant,
    /// Cancelled when the job must stop. It ends a refetch, and the items of an event after the current one.
    pub interrupt: CancellationToken,
}

/// Returns the destinations to which a job sends an event.
pub(super) fn target_destinations<'a>(
    routing: &'a Routing<impl Deliver>,
    request: &'a ReplayRequest,
    (tenant, source, kind): (&str, &str, &str),
) -> Vec<&'a str> {
    let Some(name) = request.to.as_deref() else {
        return routing.route_of(tenant, source, kind).unwrap_or_default();
    };
    // A tenant's destination gets only that tenant's events.
    let is_owned = routing.get(name).is_some_and(|to| to.declaration.is_owned);
    let is_foreign = is_owned && name.split('/').next() != Some(tenant);
    Vec::from_iter((!is_foreign).then_some(name))
}

/// The job holds its own lease while its attempts run.
impl<D: Deliver> WorkLease for Attempt<D> {
    fn cancellation(&self) -> &CancellationToken {
        &self.interrupt
    }

    async fn is_valid(&self) -> bool {
        !self.interrupt.is_cancelled()
    }
}

impl<D: Deliver> Attempt<D> {
    pub async fn run(self) -> AttemptEnd {
        let Ok(mut event) = Received::read(&self.message) else {
            return AttemptEnd::Outcome(ReplayOutcome::Missing);
        };
        let request = &self.replay.request;
        let routing = self.work.routing.load_full();
        event.context.flags.push(REPLAYED.into());
        if request.new_key {
            event.context.effect = self.replay.new_idempotency_key(&event.effect()).into();
        }
        if is_held(routing.tenant(event.tenant)) {
            return AttemptEnd::Deferred;
        }
        let Some(active) = routing.get(&self.destination) else {
            return self.reject(&event, REMOVED_REASON);
        };
        if !target_destinations(&routing, request, (event.tenant, event.source, event.kind))
            .contains(&&*self.destination)
        {
            return AttemptEnd::Outcome(ReplayOutcome::Unrouted);
        }
        if request.new_key && active.destination.call.guards_sequence() {
            return self.reject(&event, SEQUENCE_GUARD_REASON);
        }
        let filters = if request.to.is_none() {
            routing.filters(&event, &self.destination)
        } else {
            Vec::new()
        };
        let cache = InputCache::default();
        let started_at = Instant::now();
        match any_passes(&filters, &event, &cache).await {
            // A slow filter must not use up the time for the destination's turn at every attempt.
            Ok(true) => {
                self.send(
                    &event,
                    active,
                    &cache,
                    self.start_by
                        + if filters.is_empty() {
                            Duration::ZERO
                        } else {
                            started_at.elapsed()
                        },
                )
                .await
            }
            Ok(false) => AttemptEnd::Outcome(ReplayOutcome::Unrouted),
            Err(attempt) if attempt.failure.may_pass() => AttemptEnd::Failed(RetryableFailure {
                attempt,
                max_age: None,
                time_paused: Duration::ZERO,
            }),
            Err(failed) => self.reject(&event, &failed.failure.to_string()),
        }
    }

    /// Reshapes the event and calls the destination. The error is the end of an attempt without a result.
    async fn call(
        &self,
        event: &Received<'_>,
        active: &ActiveDestination<D>,
        cache: &InputCache,
        permit: &ThrottlePermit<'_>,
        response: &mut ResponseCapture,
    ) -> Result<Result<(), FailedAttempt>, AttemptEnd> {
        let restricted = active.restrict(event);
        let event = restricted.as_deref().unwrap_or(event);
        let Some(reshaper) = &active.declaration.reshaper else {
            return Ok(active
                .destination
                .send(event, &TemplatedHead::default(), response)
                .await);
        };
        let items = Box::pin(reshaper.items(
            event,
            cache,
            ProbeOrder {
                is_live: false,
                last_failure: Some(Instant::now()),
                key: KeyDigest::new(event.tenant, event.group),
            },
        ));
        match self
            .interrupt
            .run_until_cancelled(items)
            .await
            .ok_or(AttemptEnd::Deferred)?
        {
            Err(failed) => Ok(Err(failed)),
            Ok(items) if items.is_empty() => Err(AttemptEnd::Outcome(ReplayOutcome::Unrouted)),
            Ok(items) => {
                let batch = ItemBatch {
                    name: &self.destination,
                    active,
                    items: &items,
                    cache,
                    permit,
                    replay: Some(self.replay.id),
                };
                Box::pin(self.work.items().send(batch, event, self, response))
                    .await
                    .ok_or(AttemptEnd::Deferred)
            }
        }
    }

    async fn send(
        &self,
        event: &Received<'_>,
        active: &ActiveDestination<D>,
        cache: &InputCache,
        start_by: Instant,
    ) -> AttemptEnd {
        let name = &*self.destination;
        let destination = &active.destination;
        let telemetry = &self.work.telemetry;
        let acquire_permits = async {
            let key = KeyDigest::new(event.tenant, event.group);
            let permit = destination.breaker.throttle.admit(key, false).await;
            let slots = OptionFuture::from(destination.call.pace().map(Pace::spare_turn));
            (permit, slots.await)
        };
        let Ok((permit, _slots)) = timeout_at(start_by, acquire_permits).await else {
            return AttemptEnd::Deferred;
        };
        // After the process was suspended, the turn can arrive before the timeout is noticed.
        if !permit.is_valid() || Instant::now() >= start_by || destination.breaker.is_paused() {
            return AttemptEnd::Deferred;
        }
        if permit.is_probe() {
            destination.call.reconnect();
        }
        let mut response = telemetry.history.capture(event);
        let started_at = Instant::now();
        let span = (telemetry.start_span)(event, name);
        let traced_event = span.as_ref().map(|span| span.propagate(event));
        let outgoing_event = traced_event.as_deref().unwrap_or(event);
        let outcome = match self
            .call(outgoing_event, active, cache, &permit, &mut response)
            .await
        {
            Ok(outcome) => outcome,
            Err(end) => return end,
        };
        permit.record(&outcome);
        if let Some(span) = span {
            span.end(&outcome);
        }
        let is_repeat = response.is_repeat;
        telemetry.history.replayed(
            self.replay.id,
            (event, name),
            &outcome,
            response,
            started_at.elapsed(),
        );
        telemetry.attempted(name, &outcome);
        active.attempted(None);
        let attempt = match outcome {
            Ok(()) if is_repeat => return AttemptEnd::Outcome(ReplayOutcome::Skipped),
            Ok(()) => return AttemptEnd::Outcome(ReplayOutcome::Delivered),
            Err(attempt) => attempt,
        };
        self.log_failure(event, &attempt.failure.to_string());
        match attempt.failure {
            Failure::Permanent(_) | Failure::Gone(_) => AttemptEnd::Outcome(ReplayOutcome::Failed),
            Failure::OutOfOrder(_) if destination.call.guards_sequence() => {
                AttemptEnd::Outcome(ReplayOutcome::Failed)
            }
            _ => AttemptEnd::Failed(RetryableFailure {
                attempt,
                max_age: destination.call.max_age(),
                time_paused: destination.breaker.time_paused(),
            }),
        }
    }

    /// Fails an event without calling the destination.
    fn reject(&self, event: &Received<'_>, reason: &str) -> AttemptEnd {
        self.work.telemetry.history.not_replayed(
            self.replay.id,
            (event, &self.destination),
            reason,
        );
        self.log_failure(event, reason);
        AttemptEnd::Outcome(ReplayOutcome::Failed)
    }

    fn log_failure(&self, event: &Received<'_>, error: &str) {
        let replay = self.replay.id;
        let destination = &self.destination;
        tracing::warn!(target: log_target::WORKER,
            replay,
            id = event.id,
            key = event.group,
            destination,
            error = hookgate_policy::history::loggable_part(error, event),
            "a replayed event was not accepted"
        );
    }
}

#[cfg(test)]
mod tests {
    use hookgate_backlog::testing::memory::MemoryParking;
    use hookgate_engine::limits::Limits;
    use hookgate_engine::routing::route::Route;
    use hookgate_policy::backoff::Backoff;
    use hookgate_policy::breaker;
    use hookgate_policy::breaker::Breaker;
    use hookgate_policy::destination::Destination;
    use hookgate_policy::testing::sample;

    use super::*;

    /// Responds to the event `limited` with a rate limit, and accepts all others.
    struct Application;

    impl Deliver for Application {
        async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
            self.try_deliver(event)
                .await
                .map_err(|failed| failed.failure)
        }

        async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
            if event.id == "limited" {
                return Err(FailedAttempt::rate_limited(Duration::from_mins(1)));
            }
            Ok(())
        }
    }

    fn processor() -> Arc<Processor<Application>> {
        let destination = Destination {
            call: Application,
            breaker: Breaker::new(breaker::Limits {
                failures: 3,
                rest: Duration::from_secs(5),
            }),
        };
        let routing = Routing::plain(
            [("app".to_owned(), destination)].into(),
            vec![Route::all_to("app")],
            Backoff::default(),
        );
        Arc::new(Processor::new(
            routing,
            Arc::new(MemoryParking::default()),
            Arc::default(),
            CancellationToken::new(),
            &Limits::default(),
        ))
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_that_meets_a_rate_limit_sends_one_probe_and_then_waits() {
        let work = processor();
        let attempt = |key, id| {
            let attempt = Attempt {
                work: Arc::clone(&work),
                replay: Arc::new(Replay {
                    id: 1,
                    created_at: 0,
                    request: ReplayRequest::default(),
                    progress: hookgate_history::ReplayProgress::default(),
                    cancelled: None,
                    finished_at: None,
                    renewal: None,
                }),
                destination: "app".into(),
                message: sample(key, id, 1).whole(),
                start_by: Instant::now() + Duration::from_secs(1),
                interrupt: CancellationToken::new(),
            };
            Box::pin(attempt.run())
        };
        for key in ["a", "b"] {
            assert!(matches!(
                attempt(key, "limited").await,
                AttemptEnd::Failed(_)
            ));
        }
        assert!(matches!(attempt("c", "e").await, AttemptEnd::Deferred));
        tokio::time::sleep(Duration::from_mins(1)).await;
        let end = attempt("c", "e").await;
        assert!(matches!(end, AttemptEnd::Outcome(ReplayOutcome::Delivered)));
    }
}
