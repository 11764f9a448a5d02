//! Accepts an event when the claim store and the queue are separate services: claims the event, sends the message,
//! responds to the sender, and settles the claim.
//!
//! The owner's lease is checked when each send attempt is signed. A failure is *definite*, meaning that the message is
//! certainly not in the queue, only if every attempt of every owner failed definitely. After an ambiguous attempt, the
//! claim record is kept.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use hookgate_interfaces::queue::{EventQueue, QueueError, SendResult};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Grant, Lease, Release, ReopenRequest,
    Settlement, StoreError,
};
use hookgate_interfaces::{Backend, failpoint};
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, millis};
use hookgate_telemetry::Step;
use tokio::time::{Instant, sleep, timeout};

use super::acceptor::{Acceptor, StepResult};
use super::event::PendingEvent;
use super::identify::Recurrence;
use super::singleflight::LeaderGuard;
use super::timing::{Backoff, DeadlineExceeded};
use crate::outcome::Outcome;
use crate::tenants::{ClaimOutage, InFlightPolicy, SameIdPolicy};

/// The reason why a delivery did not obtain the claim.
enum ClaimFailure {
    /// The delivery already has an outcome, or its key belongs to a different event.
    Finished(StepResult),
    /// The claim store failed. Includes the accepted record that the store returned before the failure, if any.
    Outage(StoreError, Option<Box<Claim>>),
}

/// A send that the queue did not confirm.
struct SendFailure {
    /// The outcome for the sender.
    outcome: Outcome,
    /// True if it is certain that none of the attempts enqueued the message.
    definite: bool,
}

impl<B: Backend> Acceptor<B> {
    /// Claims the event, sends its message, publishes the outcome, and then settles the claim. Returns `pending` as the
    /// error if its key belongs to an event with different content.
    pub(super) async fn claim_and_send(
        self: &Arc<Self>,
        mut pending: PendingEvent,
        guard: &LeaderGuard,
    ) -> Result<(), PendingEvent> {
        let store = self.backend.store();
        let queue = self.backend.queue();
        let lease = match self.acquire_lease(store, &mut pending, guard).await {
            Ok(lease) => lease,
            Err(StepResult::OtherEvent) => return Err(pending),
            Err(StepResult::Finished(outcome)) => {
                guard.publish(outcome);
                return Ok(());
            }
            Err(StepResult::Continue) => return Ok(()),
        };
        failpoint::here(failpoint::AFTER_CLAIM);
        match self.enqueue(queue, &pending, &lease).await {
            Ok(grant) => {
                failpoint::here(failpoint::AFTER_SEND);
                let outcome = Outcome::Accepted(pending.response.clone());
                self.identifier.detect_unstable_id(&pending, &outcome);
                guard.publish(outcome);
                failpoint::here(failpoint::BEFORE_SETTLE);
                let claim = self.accepted_claim(&pending, &grant, lease.token);
                let source = Arc::clone(&pending.source);
                // An event that was sent without a claim is settled under two keys: the key for its id, and the
                // id-and-content key that it was sent under.
                let distinct_key = (pending.key.claim_key() != lease.key)
                    .then(|| pending.key.claim_key().to_owned());
                // Release the body and its share of the memory budget now, because settling may take as long as a store
                // outage.
                drop(pending);
                let distinct = distinct_key.map(|key| Settlement {
                    key,
                    claim: claim.clone(),
                });
                let key = lease.key;
                for settlement in std::iter::once(Settlement { key, claim }).chain(distinct) {
                    self.settle(store, &source, settlement).await;
                }
                failpoint::here(failpoint::AFTER_SETTLE);
            }
            Err(SendFailure { outcome, definite }) => {
                failpoint::here(failpoint::BEFORE_RELEASE);
                self.release(store, lease, definite).await;
                guard.publish(outcome);
            }
        }
        Ok(())
    }

    /// Obtains a lease, which permits sending the event, or returns the result that ends this step.
    async fn acquire_lease(
        &self,
        store: &B::Store,
        pending: &mut PendingEvent,
        guard: &LeaderGuard,
    ) -> Result<Lease, StepResult> {
        // A fetched event can wait for the claim store.
        let forwards_on_outage =
            pending.source.policy.claim_outage == ClaimOutage::Forward && !pending.flags.recovered;
        self.check_pending_settlement(store, pending).await?;
        if forwards_on_outage
            && self
                .outages
                .store_breaker
                .should_skip(self.clock.monotonic())
        {
            let error = StoreError::Refused(
                "the call was skipped because the store failed less than a second ago".into(),
            );
            self.messages
                .upload(pending)
                .await
                .map_err(StepResult::Finished)?;
            let queue_name = self.queue_for(pending).await;
            return Ok(self.lease_during_outage(queue_name, pending, &error, None));
        }
        let get_claim = || store.get_claim(pending.key.claim_key());
        match self.admit(get_claim, pending).await {
            StepResult::Continue => {}
            outcome => return Err(outcome),
        }
        self.messages
            .upload(pending)
            .await
            .map_err(StepResult::Finished)?;
        failpoint::here(failpoint::BEFORE_CLAIM);
        let queue_name = self.queue_for(pending).await;
        match self.claim(store, queue_name, pending, guard).await {
            Ok(lease) => Ok(lease),
            Err(ClaimFailure::Finished(result)) => Err(result),
            Err(ClaimFailure::Outage(error, known)) if forwards_on_outage => {
                self.outages.store_breaker.trip(self.clock.monotonic());
                Ok(self.lease_during_outage(queue_name, pending, &error, known.as_deref()))
            }
            Err(ClaimFailure::Outage(error, _)) => {
                Err(StepResult::Finished(self.outages.store_failed(&error)))
            }
        }
    }

    /// Returns the name of the queue for a new event. Waits briefly if the tenant is about to switch queues.
    async fn queue_for(&self, pending: &PendingEvent) -> &str {
        let tenant = pending.tenant().as_str();
        let (queue, wait) = self
            .pressure
            .queues
            .choose_queue(tenant, || self.clock.wall_ms());
        if !wait.is_zero() {
            sleep(wait).await;
        }
        self.backend.queue().separate_queue_name(queue)
    }

    /// Returns a lease for sending without a claim, for a source that prefers this to waiting for the claim store.
    /// Without the store there is no way to check whether another event has the same id, so the content becomes part of
    /// the key.
    fn lease_during_outage(
        &self,
        queue: &str,
        pending: &mut PendingEvent,
        error: &StoreError,
        known: Option<&Claim>,
    ) -> Lease {
        self.telemetry.count_unclaimed(&pending.source.metrics);
        self.outages.report_unclaimed_send(error);
        let key = pending.key.claim_key().to_owned();
        if pending.source.policy.same_id != SameIdPolicy::Alone && !pending.by_content {
            pending.make_distinct();
        }
        let mut lease = self.lease_without_claim(queue, pending);
        lease.key = key;
        lease.grant.generation = known.map_or(0, |known| known.generation.saturating_add(1));
        lease
    }

    /// Returns a lease that is not backed by a claim record.
    fn lease_without_claim(&self, queue: &str, pending: &PendingEvent) -> Lease {
        let mut grant = pending.first_grant(queue, self.clock.wall_ms());
        grant.taken_over = true;
        Lease {
            key: pending.key.claim_key().to_owned(),
            token: ClaimToken::new(),
            grant,
            span: Deadline::start(&self.clock, pending.source.policy.lease),
            is_claimed: false,
        }
    }

    /// Sends an event from a source that treats every delivery as a new event. Such an event is neither claimed nor
    /// settled.
    pub(super) async fn send_without_dedup(&self, pending: &PendingEvent, guard: &LeaderGuard) {
        if let Some(rejection) = self.admit_new(pending) {
            return guard.publish(rejection);
        }
        if let Err(outcome) = self.messages.upload(pending).await {
            return guard.publish(outcome);
        }
        let queue = self.backend.queue();
        let lease = self.lease_without_claim(self.queue_for(pending).await, pending);
        let enqueue_result = self.enqueue(queue, pending, &lease).await;
        guard.publish(match enqueue_result {
            Ok(_) => Outcome::Accepted(pending.response.clone()),
            Err(unsent) => unsent.outcome,
        });
    }

    /// Claims the event, retrying until this delivery becomes the owner or has a reason to stop.
    async fn claim(
        &self,
        store: &B::Store,
        queue: &str,
        pending: &PendingEvent,
        guard: &LeaderGuard,
    ) -> Result<Lease, ClaimFailure> {
        let started = Instant::now();
        let retry_deadline =
            pending.wait_deadline(pending.source.policy.claim_outage == ClaimOutage::Forward);
        let mut request = pending.claim_request(queue);
        let mut backoff = Backoff::new(self.timing.backoff);
        // The previously accepted claim, if this delivery asked the store to reopen it for a redelivery.
        let mut reopened_claim: Option<Box<Claim>> = None;
        loop {
            // The lease is measured from before the claim request is sent, and restarts with each retry of the request.
            let lease_deadline = Deadline::start(&self.clock, request.lease);
            let claim_result = timeout(self.timing.claim_timeout, store.claim(&request)).await;
            let claim_result = claim_result.unwrap_or_else(|_| {
                Err(StoreError::Ambiguous(
                    "timed out waiting for a response".into(),
                ))
            });
            if claim_result.is_ok() {
                self.outages.store_breaker.record_success();
                self.outages.store_succeeded();
            }
            match claim_result {
                Ok(ClaimResult::Owner(mut grant)) => {
                    guard.set_working();
                    self.telemetry.record_step_duration(
                        &pending.source.metrics,
                        Step::Claim,
                        started.elapsed(),
                    );
                    if self.is_past_dedup_window(&grant) {
                        queue.clone_into(&mut grant.queue);
                    }
                    return Ok(Lease {
                        key: request.key,
                        token: request.token,
                        grant,
                        span: lease_deadline,
                        is_claimed: true,
                    });
                }
                Ok(ClaimResult::OtherEvent) => {
                    return Err(ClaimFailure::Finished(StepResult::OtherEvent));
                }
                Ok(ClaimResult::Duplicate(claim)) => {
                    let (claim, is_done) = self.reopen(store, queue, pending, claim).await?;
                    reopened_claim.get_or_insert(claim);
                    // If it is unknown whether the record was reopened, the next claim attempt will find out.
                    let deadline = pending.deadline;
                    if !is_done && backoff.wait_within_deadline(deadline).await.is_err() {
                        return Err(ClaimFailure::Finished(StepResult::Finished(
                            Outcome::InFlight,
                        )));
                    }
                }
                Ok(ClaimResult::InFlight { owner, .. }) => {
                    guard.set_waiting();
                    let takes_over = self.may_take_over(pending);
                    match backoff
                        .wait_within_deadline(pending.wait_deadline(takes_over))
                        .await
                    {
                        Ok(()) => {}
                        Err(DeadlineExceeded) if takes_over => request.take_over = Some(owner),
                        Err(DeadlineExceeded) => {
                            return Err(ClaimFailure::Finished(StepResult::Finished(
                                Outcome::InFlight,
                            )));
                        }
                    }
                }
                Err(error @ StoreError::Refused(_)) => {
                    return Err(ClaimFailure::Outage(error, reopened_claim));
                }
                // The store is busy, or may have applied the request. The retry uses the same token, so it will
                // recognize its own write.
                Err(error) => {
                    if backoff.wait_within_deadline(retry_deadline).await.is_err() {
                        return Err(ClaimFailure::Outage(error, reopened_claim));
                    }
                }
            }
        }
    }

    /// Reopens an accepted claim for a new generation if the delivery is a redelivery. Otherwise ends the step, because
    /// the delivery is a duplicate or a different event. The returned flag is false if the store did not confirm the
    /// result.
    async fn reopen(
        &self,
        store: &B::Store,
        queue: &str,
        pending: &PendingEvent,
        claim: Box<Claim>,
    ) -> Result<(Box<Claim>, bool), ClaimFailure> {
        match self.identifier.classify(pending, &claim) {
            Recurrence::Duplicate => {
                return Err(ClaimFailure::Finished(StepResult::Finished(
                    self.identifier.duplicate_outcome(pending, *claim),
                )));
            }
            Recurrence::OtherEvent => return Err(ClaimFailure::Finished(StepResult::OtherEvent)),
            Recurrence::Redelivery => {}
        }
        if Instant::now() >= pending.deadline {
            return Err(ClaimFailure::Finished(StepResult::Finished(
                Outcome::InFlight,
            )));
        }
        let request = ReopenRequest {
            generation: claim.generation,
            queue: Some(queue.to_owned()),
        };
        let forget_result = timeout(
            self.timing.claim_timeout,
            store.forget(pending.key.claim_key(), &request),
        )
        .await;
        let is_done = matches!(forget_result, Ok(Ok(_)));
        match forget_result {
            Ok(Ok(true)) => self.identifier.record_redelivery(pending),
            Ok(Err(error @ StoreError::Refused(_))) => {
                return Err(ClaimFailure::Outage(error, Some(claim)));
            }
            Ok(Ok(false) | Err(_)) | Err(_) => {}
        }
        Ok((claim, is_done))
    }

    /// Returns whether the deduplication window has passed since the first claim, so that the recorded queue can no
    /// longer be relied on to recognize a duplicate.
    fn is_past_dedup_window(&self, grant: &Grant) -> bool {
        self.clock.wall_ms() >= grant.first_at.saturating_add(millis(self.timing.window))
    }

    /// Returns whether a delivery may take over a claim whose lease has not expired. This is not allowed while the
    /// queue is unhealthy, because the owner may just be waiting for the queue and a second sender would not help.
    fn may_take_over(&self, pending: &PendingEvent) -> bool {
        pending.source.policy.in_flight == InFlightPolicy::TakeOver
            && self.outages.is_queue_responsive.load(Ordering::Relaxed)
    }

    /// Sends the message until the queue confirms it, using the same ids for every attempt, and returns the parameters
    /// that were used. An ambiguous attempt is retried until the lease expires, even after the provider has received a
    /// 503.
    async fn enqueue(
        &self,
        queue: &B::Queue,
        pending: &PendingEvent,
        lease: &Lease,
    ) -> Result<Grant, SendFailure> {
        let started = Instant::now();
        let mut is_definite = true;
        let mut has_changed_queue = false;
        let mut grant = lease.grant.clone();
        let mut pause = Backoff::new(self.timing.backoff);
        loop {
            let is_claimed = |separate| queue.separate_queue_name(separate) == grant.queue;
            let target = self.pressure.queues.queue_and_epoch(
                pending.tenant().as_str(),
                pending.delivery.received_at,
                is_claimed,
            );
            // The tenant has left the claim's queue, which may have a copy from an earlier owner.
            if let Some((separate, _)) = target.filter(|(separate, _)| !is_claimed(*separate)) {
                has_changed_queue = true;
                queue
                    .separate_queue_name(separate)
                    .clone_into(&mut grant.queue);
            }
            let epoch = target.and_then(|(_, epoch)| epoch);
            // Rebuild the message for each attempt. The deduplication window for an earlier owner's copy may have
            // passed in the meantime, which changes the `possible-duplicate` flag.
            let is_late = !lease.is_claimed
                || has_changed_queue
                || self.is_late(&grant, lease.span.remaining());
            let message = self.messages.build(pending, &grant, is_late, epoch);
            let message = message.map_err(|outcome| SendFailure {
                outcome,
                definite: is_definite,
            })?;
            failpoint::here(failpoint::BEFORE_SEND);
            let Err(error) = self.send(queue, &grant.queue, &message, lease).await else {
                self.telemetry.record_step_duration(
                    &pending.source.metrics,
                    Step::Enqueue,
                    started.elapsed(),
                );
                self.outages.queue_succeeded();
                self.log.record_queued(pending, message);
                return Ok(grant);
            };
            self.outages.queue_failed(&error);
            is_definite &= error.is_definite();
            let should_give_up = match error {
                // The recorded queue is gone, so use the current one. It is unknown whether an earlier owner's message
                // reached the old queue.
                QueueError::Gone(_) if !has_changed_queue => {
                    has_changed_queue = true;
                    self.queue_for(pending).await.clone_into(&mut grant.queue);
                    continue;
                }
                // Once an attempt may have enqueued the message, ignore the response deadline and retry until the lease
                // expires.
                QueueError::Busy(_) => is_definite && Instant::now() >= pending.deadline,
                error => error.is_definite(),
            };
            if should_give_up {
                let outcome = Outcome::Unavailable;
                return Err(SendFailure {
                    outcome,
                    definite: is_definite,
                });
            }
            pause.wait().await;
        }
    }

    /// Makes one send attempt, unless the lease has expired. This check ends the retry loop regardless of how the queue
    /// behaves.
    async fn send(
        &self,
        queue: &B::Queue,
        recorded: &str,
        message: &Message,
        lease: &Lease,
    ) -> Result<SendResult, QueueError> {
        if !lease.span.is_running() {
            return Err(QueueError::LeaseEnded);
        }
        let started = Instant::now();
        let sent = timeout(
            self.timing.enqueue_timeout,
            queue.send_recorded(recorded, message, &lease.span),
        )
        .await
        .unwrap_or_else(|_| {
            Err(QueueError::Ambiguous(
                "timed out waiting for a response".into(),
            ))
        });
        // A queue that rejects a single message is still responsive, so the owners of other events are not stuck
        // waiting for it.
        let is_queue_responding = match &sent {
            Ok(_) | Err(QueueError::Refused(_)) => Some(true),
            Err(QueueError::Busy(_) | QueueError::Ambiguous(_)) => Some(false),
            Err(QueueError::LeaseEnded | QueueError::Gone(_)) => None,
        };
        if let Some(answers) = is_queue_responding {
            self.outages
                .is_queue_responsive
                .store(answers, Ordering::Relaxed);
            let is_throttled = matches!(sent, Err(QueueError::Busy(_)));
            self.pressure.record_send(started.elapsed(), is_throttled);
        }
        sent
    }

    /// Releases a claim after a failed send. The record is deleted only if no owner can have enqueued the message.
    async fn release(&self, store: &B::Store, lease: Lease, is_failure_definite: bool) {
        let nothing_was_sent = is_failure_definite && !lease.grant.taken_over;
        let release_mode = if nothing_was_sent {
            Release::Delete
        } else {
            Release::EndLease
        };
        let release_call = store.release(&lease.key, lease.token, release_mode);
        // Errors are ignored, because an unreleased lease expires by itself.
        let _ = timeout(self.timing.claim_timeout, release_call).await;
    }
}

impl PendingEvent {
    /// Builds the delivery's claim request with a new token.
    fn claim_request(&self, queue: &str) -> ClaimRequest {
        let policy = &self.source.policy;
        ClaimRequest {
            key: self.key.claim_key().to_owned(),
            token: ClaimToken::new(),
            lease: policy.lease,
            group: self.group.clone(),
            queue: queue.to_owned(),
            content: self.content.clone(),
            any_content: policy.same_id == SameIdPolicy::Alone,
            ttl: self.ttl,
            take_over: None,
        }
    }

    /// Returns the time until which the delivery waits for another owner. A delivery that will take over stops waiting
    /// early, to leave time for sending and responding.
    fn wait_deadline(&self, takes_over: bool) -> Instant {
        let send_budget = self.source.policy.answer_deadline / 2;
        if takes_over {
            self.deadline - send_budget
        } else {
            self.deadline
        }
    }
}
