//! Accepts an event when the claim store and the queue are one database.
//!
//! One transaction writes both the accepted claim and the message, so a new claim never passes through the `processing`
//! state.

use std::time::Duration;

use hookgate_backend::failpoint;
use hookgate_backend::store::{Claim, ClaimToken, Grant, ReopenRequest};
use hookgate_backend::{AcceptRequest, AcceptResult, AtomicAccept, Backend};
use hookgate_telemetry::Step;
use tokio::time::Instant;

use super::identify::Recurrence;
use super::{Gateway, PendingEvent, StepResult};
use crate::outcome::Outcome;

impl<B: Backend> Gateway<B> {
    /// Accepts an event, unless it is a duplicate or is rejected under backpressure.
    pub(super) async fn accept(&self, atomic: &B::Atomic, work: &PendingEvent) -> StepResult {
        let look = || atomic.look(work.key.claim_key());
        match self.admit(look, work).await {
            StepResult::Goes => {}
            ended => return ended,
        }
        if let Err(outcome) = self.upload(work).await {
            return StepResult::Ended(outcome);
        }
        let started = Instant::now();
        let flow = self.transact(atomic, work).await;
        self.telemetry
            .step(&work.source.metrics, Step::Accept, started.elapsed());
        flow
    }

    async fn transact(&self, atomic: &B::Atomic, work: &PendingEvent) -> StepResult {
        let mut grant = work.first_grant(atomic.queue_name(), self.clock.wall_ms());
        let mut closes = None;
        loop {
            let late = self.is_late(&grant, Duration::ZERO);
            let message = match self.message(work, &grant, late) {
                Ok(message) => message,
                Err(outcome) => return StepResult::Ended(outcome),
            };
            let claim = self.accepted_claim(work, &grant, ClaimToken::new());
            let key = work.key.claim_key().to_owned();
            let recorded =
                (self.history.is_enabled() || work.prepared.is_some()).then(|| message.clone());
            failpoint::here(failpoint::BEFORE_CLAIM);
            let accepted = atomic
                .accept(AcceptRequest {
                    key,
                    claim,
                    message,
                    closes,
                })
                .await;
            let found = match accepted {
                Ok(AcceptResult::New) => {
                    self.outages.store_succeeded();
                    if let Some(message) = recorded {
                        self.record_queued(work, message);
                    }
                    return StepResult::Ended(Outcome::Accepted(work.response.clone()));
                }
                Ok(AcceptResult::Open(claim)) if work.is_other_than(&claim) => {
                    return StepResult::OtherEvent;
                }
                Ok(AcceptResult::Open(claim)) => {
                    // The event has a claim record that is not accepted yet. Retry with that record's token, so that
                    // the next transaction closes the record instead of returning it again.
                    closes = Some(claim.token);
                    grant = next_grant(*claim);
                    continue;
                }
                Ok(AcceptResult::Duplicate(found)) => found,
                Err(error) => return StepResult::Ended(self.outages.store_failed(&error)),
            };
            match self.known(work, &found) {
                Recurrence::Copy => return StepResult::Ended(self.duplicate(work, *found)),
                Recurrence::OtherEvent => return StepResult::OtherEvent,
                Recurrence::Redelivery => {}
            }
            if Instant::now() >= work.deadline {
                return StepResult::Ended(Outcome::InFlight);
            }
            let asked = ReopenRequest {
                generation: found.generation,
                queue: Some(atomic.queue_name().to_owned()),
            };
            match atomic.forget(work.key.claim_key(), &asked).await {
                Ok(true) => self.tell_redelivered(work),
                Ok(false) => {}
                Err(error) => return StepResult::Ended(self.outages.store_failed(&error)),
            }
            closes = None;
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
