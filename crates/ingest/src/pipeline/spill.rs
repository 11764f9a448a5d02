//! Writes an event that cannot be queued now to the payload store, for a source with `overload = "spill"`.
//!
//! The attempt to queue the event may still succeed afterwards. Its claim then makes the spilled copy a duplicate.

mod drain;
pub(super) mod record;

use std::sync::Arc;

use hookgate_backend::Backend;
use hookgate_backend::failpoint;
use hookgate_telemetry::target;

use super::offload::blocking;
use super::{Gateway, PendingEvent};
use crate::outcome::{Outcome, OverloadLimit};
use crate::spill::{SpillEntry, SpillStatus, group_digest};
use crate::tenants::{ClaimOutage, Source};

/// The `Retry-After` for a tenant whose spill is full, in seconds.
const RETRY_AFTER: std::ops::RangeInclusive<u64> = 30..=90;

impl<B: Backend> Gateway<B> {
    /// Returns the totals of the spill, or `None` without a payload store.
    pub fn spill_status(&self) -> Option<SpillStatus> {
        self.payloads
            .as_ref()
            .map(|_| self.spill.status(self.clock.wall_ms()))
    }

    /// Queues an event, or spills it if that fails and its source allows it. An event is also spilled while earlier ones wait
    /// in the spill, even if the source's `overload` has changed since.
    pub(super) async fn join_or_spill(
        self: &Arc<Self>,
        source: &Source,
        mut work: PendingEvent,
    ) -> Outcome {
        let is_blocked = self.spill.blocks(
            (&source.tenant, &source.name),
            &work.group,
            work.delivery.received_at,
        );
        if !is_blocked {
            let deadline = work.deadline;
            if !source.policy.spills {
                return self.join(source, work, deadline).await;
            }
            // This leaves time for the write, but is later than a takeover or a send without a claim.
            let deadline = deadline - source.policy.answer_deadline * 2 / 5;
            let outcome = self.join(source, work.clone(), deadline).await;
            if !outcome.can_spill() {
                return outcome;
            }
            work.flags.possible_duplicate |= source.policy.claim_outage != ClaimOutage::Reject;
        }
        let spill = Box::pin(Arc::clone(self).spill(work, is_blocked));
        self.detached(spill).await.unwrap_or(Outcome::Unavailable)
    }

    /// An event that `is_blocked` has not tried the queue. It does so if it cannot be spilled and its group's order allows it.
    async fn spill(self: Arc<Self>, work: PendingEvent, is_blocked: bool) -> Outcome {
        let source = &work.source;
        let Err(refusal) = self.write_spill(work.clone()).await else {
            self.telemetry.payloads.spilled.inc();
            if let Some(line) = source.metrics.refused("spilled") {
                tracing::info!(target: target::PIPELINE, left_out = line.left_out, "spilled");
            }
            return Outcome::Accepted(work.response);
        };
        if is_blocked
            && !self
                .spill
                .has_group((&source.tenant, &source.name), &work.group)
        {
            let outcome = self.join(source, work.clone(), work.deadline).await;
            if !outcome.can_spill() {
                return outcome;
            }
        }
        self.telemetry.payloads.rejected.inc();
        if let Outcome::Overloaded { limit, .. } = &refusal {
            self.telemetry.limited(&source.metrics, limit.name());
        }
        self.not_spilled(source, &work.delivery, self.recorded_id(&work), refusal)
    }

    async fn write_spill(self: &Arc<Self>, work: PendingEvent) -> Result<(), Outcome> {
        let (store, gateway) = (
            self.payloads.as_ref().ok_or(Outcome::Unavailable)?,
            Arc::clone(self),
        );
        let size = work.delivery.body.len();
        let _copy = self.spill_copies.reserve(size).await;
        let (bytes, work) = blocking(size, move || {
            // An event that the queue would never take must not get a 2xx.
            gateway.message(&work, &work.first_grant("", 0), true)?;
            Ok((record::encode(&work), work))
        })
        .await??;
        let source = &work.source;
        let names = (source.tenant.clone(), source.name.clone());
        let entry = SpillEntry {
            delivery: work.delivery.id,
            group: group_digest(&work.group),
            size: bytes.len() as u64,
        };
        if !self.spill.reserve(
            &source.tenant,
            entry,
            source.quota.limits.max_spill.unwrap_or(u64::MAX),
        ) {
            return Err(Outcome::Overloaded {
                retry_after: fastrand::u64(RETRY_AFTER),
                limit: OverloadLimit::Spill,
            });
        }
        failpoint::here(failpoint::BEFORE_SPILL);
        let written = store.put(&entry.key(&names), bytes).await;
        self.spill.finish_write(names, entry, written.is_ok());
        written.map_err(|_| Outcome::Unavailable)?;
        failpoint::here(failpoint::AFTER_SPILL);
        Ok(())
    }
}
