//! Applies backpressure and the tenant's limits to an authenticated event.
//!
//! Only new events are rejected or counted against a limit. If a limit may apply, the claim store is therefore read
//! first, to tell a new event from a duplicate.

use std::time::Duration;

use hookgate_interfaces::Backend;
use hookgate_interfaces::store::{Claim, ClaimState, StoreError};
use hookgate_process::clock::millis;
use tokio::time::timeout;

use super::acceptor::{Acceptor, StepResult};
use super::event::PendingEvent;
use super::identify::Recurrence;
use crate::outcome::{Outcome, OverloadLimit};
use crate::storage::SpaceRequest;
use crate::tenants::ClaimOutage;

/// The range of `Retry-After` values for senders that are rejected under backpressure, in seconds. The value is random
/// so that the senders do not all retry at the same time.
const RETRY_AFTER_SECONDS: std::ops::RangeInclusive<u64> = 5..=15;

/// An allowance for the attributes of a message and the records that refer to it, in bytes.
const MESSAGE_OVERHEAD_BYTES: u64 = 2 << 10;

impl<B: Backend> Acceptor<B> {
    /// Decides whether work on the event may start. Known events get a response or are allowed to finish, and new events
    /// are rejected if a limit has been reached.
    pub(super) async fn admit<L>(
        &self,
        get_claim: impl FnOnce() -> L,
        pending: &PendingEvent,
    ) -> StepResult
    where
        L: Future<Output = Result<Option<Claim>, StoreError>>,
    {
        let source = &*pending.source;
        let reached_limit = self.reached_limit(pending);
        if reached_limit.is_none() && pending.quota().limits.rate.is_none() {
            return StepResult::Continue;
        }
        let now = self.clock.wall_ms();
        let claim = match timeout(self.timing.claim_timeout, get_claim()).await {
            Ok(Ok(claim)) => claim,
            // Continue: the claim step will find out whether this source has to send without the claim store.
            _ if source.policy.claim_outage == ClaimOutage::Forward => return StepResult::Continue,
            // A rate alone is no reason to fail: unlike this read, the claim step retries.
            _ if reached_limit.is_none() => return StepResult::Continue,
            Ok(Err(error)) => return StepResult::Finished(self.outages.store_failed(&error)),
            Err(_) => return StepResult::Finished(Outcome::Unavailable),
        };
        let admit_new = || {
            self.reject_or_count(pending, reached_limit)
                .map_or(StepResult::Continue, StepResult::Finished)
        };
        match claim {
            Some(claim) if claim.state == ClaimState::Accepted => {
                match self.identifier.classify(pending, &claim) {
                    Recurrence::Duplicate => {
                        StepResult::Finished(self.identifier.duplicate_outcome(pending, claim))
                    }
                    Recurrence::OtherEvent => StepResult::OtherEvent,
                    Recurrence::Redelivery => admit_new(),
                }
            }
            Some(claim) if pending.differs_from_claim(&claim) => StepResult::OtherEvent,
            Some(claim)
                if claim.lease_left(now).is_some()
                    || now < claim.first_at.saturating_add(millis(self.timing.window)) =>
            {
                StepResult::Continue
            }
            _ => admit_new(),
        }
    }

    /// Returns the rejection of an event that is known to be new, if a limit has been reached.
    pub(super) fn admit_new(&self, pending: &PendingEvent) -> Option<Outcome> {
        self.reject_or_count(pending, self.reached_limit(pending))
    }

    /// Returns the limit, other than the tenant's rate, at which a new event would be rejected now.
    fn reached_limit(&self, pending: &PendingEvent) -> Option<OverloadLimit> {
        let tenant = pending.tenant();
        let quota = pending.quota();
        let storage = &self.pressure.storage;
        storage.record_arrival();
        if quota.is_backlog_full() {
            Some(OverloadLimit::Backlog)
        } else if let Err(limit) =
            storage.admit(tenant.as_str(), &quota.limits, space_request(pending))
        {
            Some(limit)
        } else if self.pressure.admits(tenant) {
            storage
                .hashed_claims
                .record(tenant.as_str(), pending.key.claim_key(), &pending.group);
            None
        } else {
            storage.release(tenant.as_str(), space_request(pending));
            Some(OverloadLimit::Pressure)
        }
    }

    /// Rejects a new event if a limit was `reached`. Otherwise counts it against the tenant's rate.
    fn reject_or_count(
        &self,
        pending: &PendingEvent,
        reached: Option<OverloadLimit>,
    ) -> Option<Outcome> {
        let tenant = pending.tenant();
        let quota = pending.quota();
        let (limit, retry_after) = if let Some(limit) = reached {
            (limit, fastrand::u64(RETRY_AFTER_SECONDS))
        } else {
            let rates = &self.pressure.rates;
            let rate_wait = quota.try_acquire_in_fleet(tenant.as_str(), rates).err()?;
            self.pressure.release(tenant);
            self.pressure
                .storage
                .release(tenant.as_str(), space_request(pending));
            (OverloadLimit::Rate, retry_after(rate_wait))
        };
        if !pending.source.policy.spills {
            self.telemetry.count_limited(tenant.as_str(), limit.name());
        }
        Some(Outcome::Overloaded { retry_after, limit })
    }
}

fn space_request(pending: &PendingEvent) -> SpaceRequest {
    let prepared = pending.prepared.as_deref();
    let body = prepared.map_or(pending.delivery.body.len(), |prepared| {
        prepared.message.body.len()
    }) as u64;
    let is_large = prepared.is_some_and(|prepared| prepared.object.is_some());
    let payload = if is_large { body } else { 0 };
    SpaceRequest {
        message: body - payload + MESSAGE_OVERHEAD_BYTES,
        payload,
        is_from_spill: pending.flags.spilled,
    }
}

/// Returns a `Retry-After` in seconds that is no shorter than `wait`, with jitter.
fn retry_after(wait: Duration) -> u64 {
    wait.as_secs() + fastrand::u64(1..=*RETRY_AFTER_SECONDS.start())
}
