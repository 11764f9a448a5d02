//! Queues each event once, although several deliveries of it may arrive here and at other gateways.
//!
//! One delivery of an event leads, and concurrent ones share its outcome. The leader continues in `atomic` or `two_step`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use hookgate_interfaces::Backend;
use hookgate_interfaces::store::{
    Claim, ClaimState, ClaimToken, Grant, RECORD_VERSION, ceil_to_seconds,
};
use hookgate_process::clock::{SharedClock, millis};
use hookgate_telemetry::SharedTelemetry;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

use super::detached::DetachOnDrop;
use super::event::PendingEvent;
use super::identify::Identifier;
use super::outages::BackendOutages;
use super::singleflight::{FlightRole, LeaderGuard, LeaderHandle, LeaderProgress, SingleFlight};
use super::unsettled::PendingSettlements;
use super::{DeliveryLog, MessageBuilder, Timing};
use crate::outcome::Outcome;
use crate::pressure::Pressure;
use crate::tenants::{SameIdPolicy, Source};

/// The result of one pipeline step.
pub(super) enum StepResult {
    /// The delivery continues with the next step.
    Continue,
    /// The delivery has finished with this outcome.
    Finished(Outcome),
    /// The event key already belongs to another event with different content.
    OtherEvent,
}

/// Runs the claim protocol against the claim store and the queue.
pub(super) struct Acceptor<B> {
    pub(super) backend: Arc<B>,
    pub(super) clock: SharedClock,
    pub(super) telemetry: SharedTelemetry,
    pub(super) timing: Timing,
    pub(super) pressure: Arc<Pressure>,
    pub(super) log: Arc<DeliveryLog>,
    pub(super) messages: Arc<MessageBuilder>,
    pub(super) identifier: Arc<Identifier>,
    pub(super) in_flight: SingleFlight,
    pub(super) unsettled: PendingSettlements,
    pub(super) outages: BackendOutages,
    /// Tracks the work on all deliveries, including settlement, so that a graceful shutdown can wait for it.
    pub(super) tasks: TaskTracker,
}

impl<B: Backend> Acceptor<B> {
    pub(super) fn new(
        backend: Arc<B>,
        timing: Timing,
        pressure: Arc<Pressure>,
        identifier: Arc<Identifier>,
    ) -> Self {
        Self {
            backend,
            clock: Arc::clone(&identifier.clock),
            telemetry: Arc::clone(&identifier.telemetry),
            timing,
            log: Arc::clone(&identifier.log),
            messages: Arc::clone(&identifier.messages),
            in_flight: SingleFlight::new(Arc::clone(pressure.load())),
            unsettled: PendingSettlements::default(),
            outages: BackendOutages::new(&identifier.clock),
            tasks: TaskTracker::new(),
            pressure,
            identifier,
        }
    }

    /// Processes the event. If another delivery of the same event is already in flight in this process, shares that
    /// delivery's outcome instead. Waits for the outcome until `deadline`.
    pub(super) async fn join(
        self: &Arc<Self>,
        source: &Source,
        pending: PendingEvent,
        deadline: Instant,
    ) -> Outcome {
        let event = self.log.label(&pending);
        loop {
            let (guard, outcome) = match self.in_flight.enter(&pending.leader_id()) {
                FlightRole::Follower(other) if is_different_event(&pending, &other) => {
                    // A different event is in flight under the same key. Wait until it releases the key, then try
                    // again.
                    if other.wait_for_release(deadline).await {
                        continue;
                    }
                    return self.log.record_outcome(
                        source,
                        &pending.delivery,
                        event,
                        Outcome::InFlight,
                    );
                }
                FlightRole::Follower(other) => {
                    // Drop the request before waiting, so that a flood of duplicates does not keep one body each in
                    // memory.
                    let id_and_time = (pending.delivery.id, pending.delivery.received_at);
                    drop(pending);
                    return self.log.record_follower_outcome(
                        source,
                        id_and_time,
                        event,
                        wait_for_leader(other, deadline).await,
                    );
                }
                FlightRole::Leader { guard, outcome } => (guard, outcome),
            };
            let delivery = Arc::clone(&pending.delivery);
            let acceptor = Arc::clone(self);
            let task_token = self.tasks.token();
            let mut task = DetachOnDrop::new(async move {
                acceptor.run_as_leader(pending, guard).await;
                drop(task_token);
            });
            let mut outcome = std::pin::pin!(outcome.wait_until(deadline));
            let outcome = tokio::select! {
                // Poll the work first. It usually completes on the first poll, so there is no need to wait for the
                // outcome.
                biased;
                () = &mut task => outcome.await,
                outcome = &mut outcome => outcome,
            };
            let outcome = match outcome {
                Some(LeaderProgress::Finished(outcome)) => outcome,
                Some(LeaderProgress::Waiting) => Outcome::InFlight,
                // Unfinished work continues in the background, and the provider's next attempt will find its result.
                Some(LeaderProgress::Working) | None => Outcome::Unavailable,
            };
            return self.log.record_outcome(source, &delivery, event, outcome);
        }
    }

    /// Accepts the event as its leader. If its id belongs to another event, starts again under a distinct key.
    pub(super) async fn run_as_leader(
        self: &Arc<Self>,
        mut pending: PendingEvent,
        mut guard: LeaderGuard,
    ) {
        if pending.is_single {
            return self.send_without_dedup(&pending, &guard).await;
        }
        loop {
            let other_event = match self.backend.atomic() {
                Some(atomic) => match self.accept(atomic, &pending).await {
                    StepResult::Finished(outcome) => {
                        self.identifier.detect_unstable_id(&pending, &outcome);
                        return guard.publish(outcome);
                    }
                    StepResult::Continue | StepResult::OtherEvent => pending,
                },
                None => match self.claim_and_send(pending, &guard).await {
                    Ok(()) => return,
                    Err(pending) => pending,
                },
            };
            pending = other_event;
            match Box::pin(self.match_fetched(&mut pending)).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(outcome) => return guard.publish(outcome),
            }
            if let Err(outcome) = self.identifier.use_distinct_key(&mut pending) {
                return guard.publish(outcome);
            }
            if let Err(other) = self.in_flight.change_key(&mut guard, &pending.leader_id()) {
                let deadline = pending.deadline;
                let event = self.log.label(&pending);
                let source = Arc::clone(&pending.source);
                let delivery = pending.delivery.id;
                drop(pending);
                let outcome = wait_for_leader(other, deadline).await;
                if matches!(outcome, Outcome::Duplicate(_)) {
                    self.log.record_duplicate(&source, delivery, &event);
                }
                return guard.publish(outcome);
            }
        }
    }

    /// Runs `task` to its end even if the result is no longer awaited. A graceful shutdown waits for it. The result is `None`
    /// after a panic.
    pub(super) fn run_detached<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = Option<T>> {
        let (sender, result) = tokio::sync::oneshot::channel();
        let task = DetachOnDrop::new(
            self.tasks
                .track_future(task.map(|output| drop(sender.send(output)))),
        );
        task.then(|()| result).map(Result::ok)
    }

    /// Returns whether the queue's deduplication window for an earlier copy of this message may have passed by the time
    /// this attempt is signed. The remaining lease counts because the owner may be paused until just before its lease
    /// expires. Clock skew counts because another machine may have recorded the time of the first claim.
    pub(super) fn is_late(&self, grant: &Grant, lease_left: Duration) -> bool {
        let grant_age = Duration::from_millis(self.clock.wall_ms().saturating_sub(grant.first_at));
        grant_age + lease_left + self.timing.enqueue_timeout + 2 * self.timing.skew
            >= self.timing.window
    }

    pub(super) fn accepted_claim(
        &self,
        pending: &PendingEvent,
        grant: &Grant,
        token: ClaimToken,
    ) -> Claim {
        let now = self.clock.wall_ms();
        Claim {
            version: RECORD_VERSION,
            state: ClaimState::Accepted,
            token,
            lease_until: 0,
            first_at: grant.first_at,
            accepted_at: Some(pending.deduplication_time(now)),
            generation: grant.generation,
            group: grant.group.clone(),
            queue: grant.queue.clone(),
            body_sha256: pending.content.digest.clone(),
            response: Some(pending.response.clone()),
            expires_at: ceil_to_seconds(now + millis(pending.ttl)),
        }
    }
}

/// Returns whether a delivery is a different event from the one in flight under the same key. Such a delivery waits for
/// the other to finish, and is then compared with the claim record.
fn is_different_event(pending: &PendingEvent, other: &LeaderHandle) -> bool {
    other.fingerprint != pending.fingerprint && pending.source.policy.same_id != SameIdPolicy::Alone
}

/// Waits until `deadline` for the outcome of the delivery that is processing the same event.
async fn wait_for_leader(other: LeaderHandle, deadline: Instant) -> Outcome {
    match other.outcome.wait_until(deadline).await {
        Some(LeaderProgress::Finished(outcome)) => outcome.for_follower(),
        Some(LeaderProgress::Working | LeaderProgress::Waiting) => Outcome::InFlight,
        None => Outcome::Unavailable,
    }
}
