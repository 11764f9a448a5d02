//! Writes an event that cannot be queued now to the payload store, for a source with `overload = "spill"`.
//!
//! An undecided event, whose tenant is not known, is spilled without an attempt, and counts against the source's owner.
//!
//! The attempt to queue the event may still succeed afterwards. Its claim then makes the spilled copy a duplicate.

mod drain;
pub(super) mod record;
mod undecided;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::{Backend, failpoint};
use hookgate_message::Name;
use hookgate_payloads::{PayloadLocation, PayloadStore};
use hookgate_telemetry::target;
use tokio::time::timeout_at;

use super::event::PendingEvent;
use super::large::CopyBudget;
use super::offload::run_blocking;
use super::timing::Backoff;
use super::{Gateway, MessageBuilder};
use crate::outcome::Outcome;
use crate::spill::by_source::SourceSpill;
use crate::spill::{SpillEntry, SpillIndex, SpillStatus, key_digest};
use crate::storage::StorageLedger;
use crate::tenants::Source;

/// The `Retry-After` for a tenant whose spill is full, in seconds.
const RETRY_AFTER_SECONDS: std::ops::RangeInclusive<u64> = 30..=90;

/// The pause before an event is offered again to a database that has failed.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The events that wait in the payload store.
#[derive(Default)]
pub(super) struct Spill {
    pub(super) index: SpillIndex,
    /// Separate from the budget for base64: a body may need both kinds of copy, so one budget could deadlock.
    copies: CopyBudget,
}

impl Spill {
    async fn write(
        &self,
        messages: &Arc<MessageBuilder>,
        storage: &StorageLedger,
        pending: PendingEvent,
    ) -> Result<(), Outcome> {
        let store = messages.payloads.as_ref().ok_or(Outcome::Unavailable)?;
        let messages = Arc::clone(messages);
        let size = pending.delivery.body.len();
        let _copy = self.copies.reserve(size).await;
        let (bytes, pending) = run_blocking(size, move || {
            // An event that the queue would never take must not get a 2xx.
            messages.build(&pending, &pending.first_grant("", 0), true, None)?;
            Ok((record::encode(&pending), pending))
        })
        .await??;
        let (lane, group, quota) = match pending.undecided_lane().filter(|_| pending.is_undecided) {
            Some((lane, group)) => (lane, group, &*pending.source.quota),
            None => (pending.lane(), pending.group.clone(), pending.quota()),
        };
        let tenant = &lane.tenant;
        let entry = SpillEntry {
            delivery: self.index.position(pending.delivery.id),
            group: key_digest(&group),
            size: bytes.len() as u64,
        };
        let overloaded = |limit| Outcome::Overloaded {
            retry_after: fastrand::u64(RETRY_AFTER_SECONDS),
            limit,
        };
        let mut limits = quota.limits;
        // A provider disables a shared URL for all tenants when one tenant's limit causes errors.
        limits.max_stored.take_if(|_| pending.account.is_some());
        let (max_bytes, limit) = storage
            .admit_to_spill(tenant.as_str(), &limits, entry.size)
            .map_err(overloaded)?;
        if !self.index.reserve(&lane, entry, max_bytes) {
            return Err(overloaded(limit));
        }
        failpoint::here(failpoint::BEFORE_SPILL);
        let put_result = store.put(&entry.key(&lane), bytes).await;
        self.index.finish_write(lane, entry, put_result.is_ok());
        put_result.map_err(|_| Outcome::Unavailable)?;
        failpoint::here(failpoint::AFTER_SPILL);
        Ok(())
    }
}

impl<B: Backend> Gateway<B> {
    /// Returns the totals of the spill, or `None` without a payload store.
    pub fn spill_status(&self) -> Option<SpillStatus> {
        self.messages
            .payloads
            .as_ref()
            .map(|_| self.spill.index.status(self.clock.wall_ms()))
    }

    /// Returns the size of the spill of each tenant that has one.
    pub fn spill_by_tenant(&self) -> HashMap<Name, u64> {
        self.spill.index.bytes_by_tenant()
    }

    /// Returns the spill of each source that has one, by its tenant and its name.
    pub fn spill_by_source(&self) -> HashMap<(Name, Name), SourceSpill> {
        self.spill.index.by_source()
    }

    /// Tries to queue an event of a source that spills. Returns `None` if it must be spilled.
    pub(super) async fn queue_before_spill(
        &self,
        source: &Source,
        pending: &PendingEvent,
    ) -> Option<Outcome> {
        let location = self
            .messages
            .payloads
            .as_deref()
            .map(PayloadStore::location);
        if self.backend.atomic().is_none()
            || !matches!(location, Some(PayloadLocation::Postgres { .. }))
        {
            // This leaves time for the write, but is later than a takeover or a send without a claim.
            let deadline = pending.deadline - source.policy.answer_deadline * 2 / 5;
            let outcome = self.acceptor.join(source, pending.clone(), deadline).await;
            return (!outcome.can_spill()).then_some(outcome);
        }
        // A database that could take the spill can take the event itself, which then keeps its order across gateways.
        let mut backoff = Backoff::new(FIRST_RETRY_DELAY);
        loop {
            let outcome = self
                .acceptor
                .join(source, pending.clone(), pending.deadline)
                .await;
            if matches!(outcome, Outcome::Overloaded { .. }) {
                return None;
            }
            if !outcome.can_spill() {
                return Some(outcome);
            }
            if timeout_at(pending.deadline, backoff.wait()).await.is_err() {
                return Some(self.reject_unspilled(pending, outcome));
            }
        }
    }

    /// An event that `is_blocked` has not tried the queue. It does so if it cannot be spilled and its group's order allows it.
    pub(super) async fn spill(self: Arc<Self>, pending: PendingEvent, is_blocked: bool) -> Outcome {
        let source = &pending.source;
        let Err(error) = self
            .spill
            .write(&self.messages, &self.pressure.storage, pending.clone())
            .await
        else {
            self.telemetry.payloads.spilled.inc();
            self.log.record_success(source, &self.log.label(&pending));
            if let Some(line) = source.metrics.record_rejection("spilled") {
                tracing::info!(target: target::PIPELINE, left_out = line.suppressed, "spilled");
            }
            return Outcome::Accepted(pending.response);
        };
        if is_blocked
            && !pending.is_undecided
            && !self.spill.index.has_group(&pending.lane(), &pending.group)
        {
            let outcome = self
                .acceptor
                .join(source, pending.clone(), pending.deadline)
                .await;
            if !outcome.can_spill() {
                return outcome;
            }
        }
        self.reject_unspilled(&pending, error)
    }

    /// Counts and records an event that is neither queued nor spilled.
    fn reject_unspilled(&self, pending: &PendingEvent, error: Outcome) -> Outcome {
        self.telemetry.payloads.rejected.inc();
        if let Outcome::Overloaded { limit, .. } = &error {
            self.telemetry
                .count_limited(pending.tenant().as_str(), limit.name());
        }
        self.log.record_spill_failure(
            &pending.source,
            &pending.delivery,
            self.log.label(pending),
            error,
        )
    }
}
