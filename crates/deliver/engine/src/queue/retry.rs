//! Redelivers the events of parked keys that are marked for retry. A limited number of keys are retried concurrently.
//! Each key is retried in order and by only one worker.

mod queues;
mod scan_schedule;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use hookgate_backlog::parked::ParkedScope;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord};
use hookgate_backlog::view::ParkedView;
use hookgate_backlog::{KEYS_PAGE_SIZE, ParkedTotals, ParkingError};
use hookgate_message::MAX_MESSAGE;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use queues::RetryQueues;
use scan_schedule::{ScanResult, ScanSchedule};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Engine;
use crate::processing::backlog::expired::ProbeChoice;
use crate::processing::backlog::scheduler::DrainReason;
use crate::processing::rate::RateSchedule;

impl<D: Deliver> Engine<D> {
    /// Retries parked keys until the worker stops.
    pub(super) async fn retry_parked_keys(self: &Arc<Self>) {
        // Each key that is being retried holds one event in memory.
        let concurrency = self
            .limits
            .max_in_flight
            .min(self.limits.max_bytes / MAX_MESSAGE);
        let (found, mut receiver) = mpsc::channel(KEYS_PAGE_SIZE);
        let mut queues = RetryQueues::default();
        let mut running_retries = HashMap::new();
        let mut tasks = JoinSet::new();
        let shared_schedule = Arc::new(RateSchedule::default());
        let start = async {
            let mut found_keys = Vec::new();
            loop {
                tokio::select! {
                    biased;
                    Some(ended) = tasks.join_next_with_id() => {
                        let task = ended.map_or_else(|error| error.id(), |(id, ())| id);
                        if let Some(id) = running_retries.remove(&task) {
                            queues.finish(&id);
                        }
                    }
                    Some(id) = self.next_own_retry() => queues.push(id),
                    1.. = receiver.recv_many(&mut found_keys, KEYS_PAGE_SIZE) => {
                        // The operator may have corrected the routes just before the retry, and the old ones could drop events.
                        self.work.routing.has_current_tenants().await;
                        for id in found_keys.drain(..) {
                            queues.push(id);
                        }
                    }
                }
                while let Some(id) = queues.pop(concurrency) {
                    let engine = Arc::clone(self);
                    let shared_schedule = Arc::clone(&shared_schedule);
                    let key = id.clone();
                    let task = tasks.spawn(async move {
                        let reason = DrainReason::Retry(&shared_schedule);
                        Box::pin(engine.work.backlog_worker().drain_key(key, reason)).await;
                    });
                    running_retries.insert(task.id(), id);
                }
            }
        };
        let scan_and_retry = async {
            self.wait_for_settings().await;
            tokio::join!(start, self.scan_forever(&found))
        };
        self.work.stop.run_until_cancelled(scan_and_retry).await;
        while tasks.join_next().await.is_some() {}
    }

    async fn next_own_retry(&self) -> Option<BacklogId> {
        self.work.backlog.retries.1.lock().await.recv().await
    }

    /// Waits until it is known which destinations are paused.
    pub(super) async fn wait_for_settings(&self) {
        self.work.backlog.loaded.cancelled().await;
    }

    async fn scan_forever(&self, found: &mpsc::Sender<BacklogId>) {
        let routing_version = || self.work.routing.load().version;
        let mut schedule = ScanSchedule::new(routing_version());
        loop {
            let result = self.scan_parked_keys(found).await;
            if let Err(error) = &result {
                if let Some(line) = self.work.telemetry.parking_error_permit("keys") {
                    tracing::error!(target: log_target::WORKER, %error, left_out = line.suppressed, "parked keys cannot be read");
                }
                sleep(RETRY_DELAY).await;
            }
            let store = &*self.work.backlog.backlog.store;
            schedule.wait(store, result.ok(), routing_version).await;
        }
    }

    /// Scans all parked keys, sends those that can continue to `found`, and updates the parking metrics.
    async fn scan_parked_keys(
        &self,
        found: &mpsc::Sender<BacklogId>,
    ) -> Result<ScanResult, ParkingError> {
        let parked = ParkedView::new(&self.work.parking, ParkedScope::Everything);
        let backlog = &self.work.backlog_worker();
        let operator_totals = &Mutex::new(ParkedTotals::default());
        let probes = &Mutex::new(ProbeChoice::default());
        let has_found = &AtomicBool::new(false);
        let send_for_retry = &|id| {
            has_found.store(true, Relaxed);
            found.send(id)
        };
        let totals = parked.survey(|mut parts| async move {
            for record in &parts.records {
                if record.state == BacklogState::Retry
                    || backlog.may_resume(record, &parts.records)
                    || backlog.has_outage_ended(record)
                    || backlog.may_continue(record)
                {
                    let _ = send_for_retry(record.id.clone()).await;
                } else if backlog.may_probe(record) {
                    probes.lock().await.offer(&record.id);
                }
            }
            parts.records.retain(|record| self.needs_operator(record));
            let mut totals = operator_totals.lock().await;
            *totals = parts.combined().iter().fold(*totals, ParkedTotals::with);
        });
        let totals = totals.await?;
        // Probes can go on indefinitely, so they do not count as work that speeds up the scans.
        let probes = std::mem::take(&mut *probes.lock().await);
        for id in probes.into_keys() {
            let _ = found.send(id).await;
        }
        self.work.telemetry.parked(totals, wall_ms());
        let operator_totals = *operator_totals.lock().await;
        (self.work.telemetry).set_operator_parked(operator_totals, wall_ms());
        Ok(ScanResult {
            totals,
            has_work: has_found.load(Relaxed),
        })
    }

    /// Returns whether a parked record counts for the operator's alarms, because no tenant of the management API can retry it.
    fn needs_operator(&self, record: &KeyRecord) -> bool {
        let routing = self.work.routing.load();
        (routing.owning_tenant(&record.id.destination)).is_none_or(|tenant| {
            record.is_held()
                && !record.concerns_only(&tenant.destinations.keys().cloned().collect::<Vec<_>>())
        })
    }
}
