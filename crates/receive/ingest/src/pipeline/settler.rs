//! Settles claims, that is, records in the claim store that an event's message is in the queue, and retries on failure.
//!
//! The delivery's own task makes the first attempt. A failed settlement is kept in a bounded table, which is also used
//! to recognize duplicates. A single background task retries all of them, and they do not count as in-flight events. An
//! unsettled claim is safe: at worst, a later delivery takes it over and sends the event again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_interfaces::Backend;
use hookgate_interfaces::store::{ClaimStore, Replication, Settlement, StoreError};
use hookgate_telemetry::Step;
use tokio::time::{Instant, timeout};

use super::acceptor::{Acceptor, StepResult};
use super::event::PendingEvent;
use super::identify::Recurrence;
use super::timing::Backoff;
use super::unsettled::PendingSettlement;
use crate::tenants::{ClaimOutage, Source};

/// The maximum number of pending settlements, at about 500 bytes each. Further failed settlements are not retried.
const MAX_PENDING_SETTLEMENTS: usize = 16_384;

/// The number of settlements that are retried concurrently, so that the backlog clears soon after an outage.
const RETRY_CONCURRENCY: usize = 16;

/// How long pending settlements are still retried during a graceful shutdown.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

impl<B: Backend> Acceptor<B> {
    /// Records in the claim store that the message is in the queue. If that fails, schedules retries in the background.
    pub(super) async fn settle(
        self: &Arc<Self>,
        store: &B::Store,
        source: &Source,
        settlement: Settlement,
    ) {
        let started = Instant::now();
        if self.try_settle(store, &settlement).await.is_ok() {
            self.telemetry
                .record_step_duration(&source.metrics, Step::Settle, started.elapsed());
            return;
        }
        if self.unsettled.table.len() >= MAX_PENDING_SETTLEMENTS {
            return self.give_up(&settlement.key);
        }
        let retry_until = started + self.timing.settle_for;
        let Settlement { key, claim } = settlement;
        self.unsettled.table.insert(
            key,
            PendingSettlement {
                claim,
                until: retry_until,
            },
        );
        if !self.unsettled.is_retrying.swap(true, Ordering::SeqCst) {
            let acceptor = Arc::clone(self);
            self.tasks
                .spawn(async move { acceptor.retry_settlements().await });
        }
    }

    async fn try_settle(
        &self,
        store: &B::Store,
        settlement: &Settlement,
    ) -> Result<(), StoreError> {
        let timeout_result = timeout(self.timing.claim_timeout, store.settle(settlement)).await;
        let settle_result = timeout_result.unwrap_or_else(|_| {
            Err(StoreError::Ambiguous(
                "timed out waiting for a response".into(),
            ))
        })?;
        self.outages.store_breaker.record_success();
        self.outages.store_succeeded();
        if settle_result == Replication::UnderReplicated {
            self.telemetry.count_unreplicated();
        }
        Ok(())
    }

    fn give_up(&self, key: &str) {
        self.telemetry.count_unsettled();
        self.outages.report_unsettled_claim(key);
    }

    /// Retries pending settlements until none are left.
    async fn retry_settlements(self: Arc<Self>) {
        let store = self.backend.store();
        let mut backoff = Backoff::new(self.timing.backoff);
        let mut drain_deadline: Option<Instant> = None;
        loop {
            if self.unsettled.is_draining.load(Ordering::SeqCst) {
                drain_deadline.get_or_insert_with(|| {
                    Instant::now() + DRAIN_TIMEOUT.min(self.timing.settle_for)
                });
            }
            self.retry_once(store, drain_deadline).await;
            if self.unsettled.table.is_empty() {
                self.unsettled.is_retrying.store(false, Ordering::SeqCst);
                // Check again: a settlement that was added just before the flag was cleared relies on this task to
                // retry it.
                let is_needed = !self.unsettled.table.is_empty();
                if !is_needed || self.unsettled.is_retrying.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
            backoff.wait().await;
        }
    }

    /// Retries each pending settlement once, and abandons those whose deadline has passed.
    async fn retry_once(&self, store: &B::Store, drain: Option<Instant>) {
        let unsettled = self.unsettled.table.iter();
        let unsettled: Vec<_> = unsettled
            .map(|entry| (entry.key().clone(), entry.value().clone()))
            .collect();
        for some in unsettled.chunks(RETRY_CONCURRENCY) {
            let settle_attempts = some.iter().map(|(key, pending)| async move {
                let PendingSettlement { claim, until } = pending;
                let settlement = Settlement {
                    key: key.clone(),
                    claim: claim.clone(),
                };
                let is_settled = self.try_settle(store, &settlement).await.is_ok();
                let is_past_deadline =
                    Instant::now() >= drain.map_or(*until, |drain| drain.min(*until));
                if is_settled || is_past_deadline {
                    self.unsettled.remove(key, claim);
                }
                if is_past_deadline && !is_settled {
                    self.give_up(key);
                }
                is_settled
            });
            let settled = join_all(settle_attempts).await;
            // If the whole chunk failed, the store is probably still down, so leave the rest for a later round.
            if !settled.contains(&true) && drain.is_none() {
                return self.abandon_expired(&unsettled);
            }
        }
    }

    /// Abandons the settlements whose deadline has passed, without calling the claim store.
    fn abandon_expired(&self, waiting: &[(String, PendingSettlement)]) {
        let now = Instant::now();
        for (key, waiting) in waiting.iter().filter(|(_, waiting)| now >= waiting.until) {
            if self.unsettled.table.contains_key(key) {
                self.unsettled.remove(key, &waiting.claim);
                self.give_up(key);
            }
        }
    }

    /// Checks a delivery against the pending settlements, and ends it as a duplicate if its event is accepted but not
    /// settled yet. For a redelivery, writes the pending settlement first, because the claim store must have recorded
    /// the previous message before another is sent for the same key.
    pub(super) async fn check_pending_settlement(
        &self,
        store: &B::Store,
        pending: &PendingEvent,
    ) -> Result<(), StepResult> {
        let Some(claim) = self.unsettled.find(pending.key.claim_key()) else {
            return Ok(());
        };
        match self.identifier.classify(pending, &claim) {
            Recurrence::Duplicate => {
                return Err(StepResult::Finished(
                    self.identifier.duplicate_outcome(pending, claim),
                ));
            }
            Recurrence::OtherEvent => return Err(StepResult::OtherEvent),
            Recurrence::Redelivery => {}
        }
        let settlement = Settlement {
            key: pending.key.claim_key().to_owned(),
            claim,
        };
        match self.try_settle(store, &settlement).await {
            Ok(()) => {
                self.unsettled.remove(&settlement.key, &settlement.claim);
                Ok(())
            }
            // This source may send without the claim store. If the store is still down, the claim step will report
            // that.
            Err(_) if pending.source.policy.claim_outage == ClaimOutage::Forward => Ok(()),
            Err(error) => Err(StepResult::Finished(self.outages.store_failed(&error))),
        }
    }
}
