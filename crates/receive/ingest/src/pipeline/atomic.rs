//! Accepts an event when the claim store and the queue are one database.
//!
//! One transaction writes both the accepted claim and the message, so a new claim never passes through the `processing`
//! state.

use std::time::Duration;

use hookgate_interfaces::store::{Claim, ClaimToken, Grant, ReopenRequest};
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept, Backend, failpoint};
use hookgate_telemetry::Step;
use tokio::time::Instant;

use super::acceptor::{Acceptor, StepResult};
use super::event::PendingEvent;
use super::identify::Recurrence;
use crate::outcome::Outcome;

impl<B: Backend> Acceptor<B> {
    /// Accepts an event, unless it is a duplicate or is rejected under backpressure.
    pub(super) async fn accept(&self, atomic: &B::Atomic, pending: &PendingEvent) -> StepResult {
        let get_claim = || atomic.get_claim(pending.key.claim_key());
        match self.admit(get_claim, pending).await {
            StepResult::Continue => {}
            finished => return finished,
        }
        if let Err(outcome) = self.messages.upload(pending).await {
            return StepResult::Finished(outcome);
        }
        let started = Instant::now();
        let result = self.transact(atomic, pending).await;
        self.telemetry.record_step_duration(
            &pending.source.metrics,
            Step::Accept,
            started.elapsed(),
        );
        result
    }

    async fn transact(&self, atomic: &B::Atomic, pending: &PendingEvent) -> StepResult {
        let mut grant = pending.first_grant(atomic.queue_name(), self.clock.wall_ms());
        let mut token_to_close = None;
        loop {
            let is_late = self.is_late(&grant, Duration::ZERO);
            let message = match self.messages.build(pending, &grant, is_late, None) {
                Ok(message) => message,
                Err(outcome) => return StepResult::Finished(outcome),
            };
            let claim = self.accepted_claim(pending, &grant, ClaimToken::new());
            let key = pending.key.claim_key().to_owned();
            let message_to_record = (self.log.history.is_enabled() || pending.prepared.is_some())
                .then(|| message.clone());
            failpoint::here(failpoint::BEFORE_CLAIM);
            let accept_result = atomic
                .accept(AcceptRequest {
                    key,
                    claim,
                    message,
                    closes: token_to_close,
                })
                .await;
            let existing_claim = match accept_result {
                Ok(AcceptResult::New) => {
                    self.outages.store_succeeded();
                    if let Some(message) = message_to_record {
                        self.log.record_queued(pending, message);
                    }
                    return StepResult::Finished(Outcome::Accepted(pending.response.clone()));
                }
                Ok(AcceptResult::Open(claim)) if pending.differs_from_claim(&claim) => {
                    return StepResult::OtherEvent;
                }
                Ok(AcceptResult::Open(claim)) => {
                    // The event has a claim record that is not accepted yet. Retry with that record's token, so that
                    // the next transaction closes the record instead of returning it again.
                    token_to_close = Some(claim.token);
                    grant = next_grant(*claim);
                    continue;
                }
                Ok(AcceptResult::Duplicate(existing_claim)) => existing_claim,
                Err(error) => return StepResult::Finished(self.outages.store_failed(&error)),
            };
            match self.identifier.classify(pending, &existing_claim) {
                Recurrence::Duplicate => {
                    return StepResult::Finished(
                        self.identifier.duplicate_outcome(pending, *existing_claim),
                    );
                }
                Recurrence::OtherEvent => return StepResult::OtherEvent,
                Recurrence::Redelivery => {}
            }
            if Instant::now() >= pending.deadline {
                return StepResult::Finished(Outcome::InFlight);
            }
            let request = ReopenRequest {
                generation: existing_claim.generation,
                queue: Some(atomic.queue_name().to_owned()),
            };
            match atomic.forget(pending.key.claim_key(), &request).await {
                Ok(true) => self.identifier.record_redelivery(pending),
                Ok(false) => {}
                Err(error) => return StepResult::Finished(self.outages.store_failed(&error)),
            }
            token_to_close = None;
        }
    }
}

/// Returns the send parameters for a delivery that takes over a claim record that is not accepted yet.
fn next_grant(claim: Claim) -> Grant {
    Grant {
        generation: claim.generation,
        group: claim.group,
        queue: claim.queue,
        first_at: claim.first_at,
        taken_over: true,
    }
}
