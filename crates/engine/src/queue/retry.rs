//! Redelivers the events of parked keys that are marked for retry. A limited number of keys are retried concurrently.
//! Each key is retried in order and by only one worker.

mod operator_keys;
mod queues;
mod scan_schedule;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_delivery::broker::{Broker, RETRY_DELAY};
use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::log_target;
use hookgate_delivery::parking::backlog::parked::ParkedScope;
use hookgate_delivery::parking::backlog::record::{BacklogId, BacklogState, RetryRate};
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{KEYS_PAGE_SIZE, KeyState, Parking, ParkingError, lease_duration};
use hookgate_message::MAX_MESSAGE;
use operator_keys::OperatorKeys;
use queues::RetryQueues;
use scan_schedule::{ScanResult, ScanSchedule};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Engine;
use crate::processing::backlog::expired::ProbeChoice;
use crate::processing::backlog::scheduler::DrainReason;
use crate::processing::rate::RateSchedule;
use crate::processing::unpark::ParkedRetry;
use crate::processing::without_backlog::unrouted::{ParkingCauses, resume_keys};
use crate::processing::{WorkError, WorkLease};
use crate::telemetry::Telemetry;

/// The interval for polling the parked keys of a store that has no backlog.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long after reading an event it may be attempted without checking the parking store again.
const RECHECK_AFTER: Duration = Duration::from_millis(100);

impl<B: Broker, D: Deliver, P: Parking> Engine<B, D, P> {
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
                        match engine
                            .work
                            .backlog_worker()
                            .filter(|_| !key.destination.is_empty())
                        {
                            Some(backlog) => {
                                Box::pin(
                                    backlog.drain_key(key, DrainReason::Retry(&shared_schedule)),
                                )
                                .await;
                            }
                            None => Box::pin(engine.retry(key.key, shared_schedule)).await,
                        }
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
        self.work
            .backlog
            .as_ref()?
            .retries
            .1
            .lock()
            .await
            .recv()
            .await
    }

    /// Waits until it is known whether the backlog is on, and which destinations are paused.
    pub(super) async fn wait_for_settings(&self) {
        if let Some(runtime) = &self.work.backlog {
            runtime.loaded.cancelled().await;
        }
    }

    async fn scan_forever(&self, found: &mpsc::Sender<BacklogId>) {
        let routing_version = || self.work.routing.load().version;
        let mut schedule = ScanSchedule::new(routing_version());
        let mut causes = ParkingCauses::default();
        loop {
            let result = self.scan_parked_keys(found, &mut causes).await;
            if let Err(error) = &result {
                if let Some(line) = self.work.telemetry.parking_error_permit("keys") {
                    tracing::error!(target: log_target::WORKER, %error, left_out = line.suppressed, "parked keys cannot be read");
                }
                sleep(RETRY_DELAY).await;
            }
            match &self.work.backlog {
                Some(runtime) => {
                    let store = &*runtime.backlog.store;
                    schedule.wait(store, result.ok(), routing_version).await;
                }
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Scans all parked keys, sends those that can continue to `found`, and updates the parking metrics. The destination
    /// is empty for a key that is parked for all destinations.
    async fn scan_parked_keys(
        &self,
        found: &mpsc::Sender<BacklogId>,
        causes: &mut ParkingCauses,
    ) -> Result<ScanResult, ParkingError> {
        let parked = ParkedView::new(&*self.work.parking, ParkedScope::Everything);
        let backlog = self.work.backlog_worker();
        let backlog = backlog.as_ref();
        let stopped_keys = &Mutex::new(Vec::new());
        let operator_keys = &Mutex::new(OperatorKeys::default());
        let probes = &Mutex::new(ProbeChoice::default());
        let has_found = &AtomicBool::new(false);
        let send_for_retry = &|id| {
            has_found.store(true, Relaxed);
            found.send(id)
        };
        let totals = parked.survey(|group, parts| async move {
            match &parts.for_all {
                Some(key) if key.state == KeyState::Retry => {
                    let _ = send_for_retry(BacklogId::new(&group, "")).await;
                }
                Some(key) => stopped_keys.lock().await.push((group.clone(), key.since)),
                None => {}
            }
            for record in &parts.records {
                if record.state == BacklogState::Retry
                    || backlog.is_some_and(|backlog| {
                        backlog.may_resume(record, &parts.records)
                            || backlog.has_outage_ended(record)
                    })
                {
                    let _ = send_for_retry(record.id.clone()).await;
                } else if backlog.is_some_and(|backlog| backlog.may_probe(record)) {
                    probes.lock().await.offer(&record.id);
                }
            }
            let mut operator_keys = operator_keys.lock().await;
            operator_keys.add(group, parts, &self.work.routing.load());
        });
        let totals = totals.await?;
        // Probes can go on indefinitely, so they do not count as work that speeds up the scans.
        let probes = std::mem::take(&mut *probes.lock().await);
        for id in probes.into_keys() {
            let _ = found.send(id).await;
        }
        self.work.telemetry.parked(totals, wall_ms());
        let stopped_keys = std::mem::take(&mut *stopped_keys.lock().await);
        let has_more = Box::pin(resume_keys(&self.work, stopped_keys, causes)).await;
        let operator_keys = std::mem::take(&mut *operator_keys.lock().await);
        let operator_totals = operator_keys.totals(causes, has_more.is_err());
        self.work
            .telemetry
            .set_operator_parked(operator_totals, wall_ms());
        Ok(ScanResult {
            totals,
            has_work: has_more? || has_found.load(Relaxed),
        })
    }

    /// Retries a key's events in order, for as long as this worker holds the lease on the key.
    async fn retry(self: Arc<Self>, group: String, shared: Arc<RateSchedule>) {
        let key_schedule = RateSchedule::default();
        while !self.work.stop.is_cancelled() {
            match Box::pin(self.retry_first(&group, &key_schedule, &shared)).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error @ WorkError::Stopping) => {
                    return tracing::warn!(target: log_target::WORKER, %error, key = group, "the retry of a key stopped");
                }
                Err(WorkError::Parking(error)) => {
                    if let Some(line) = self.work.telemetry.parking_error_permit("retry") {
                        tracing::warn!(target: log_target::WORKER, %error, key = group, left_out = line.suppressed, "the retry of a key stopped");
                    }
                    return;
                }
            }
        }
    }

    /// Retries a key's first event. Returns whether to continue with the next event.
    async fn retry_first(
        &self,
        group: &str,
        key_schedule: &RateSchedule,
        shared: &RateSchedule,
    ) -> Result<bool, WorkError> {
        let parking = &*self.work.parking;
        let started_at = Instant::now();
        let Some(key) = parking.take(group, wall_ms()).await? else {
            return Ok(false);
        };
        let Some(first) = ParkedView::for_all(parking).first(group).await? else {
            return Ok(false);
        };
        let lease = Arc::new(RetryLease {
            parking: Arc::clone(&self.work.parking),
            telemetry: Arc::clone(&self.work.telemetry),
            group: group.to_owned(),
            sequence: first.event.sequence.clone(),
            since: started_at,
            cancellation: self.work.stop.child_token(),
        });
        let rate = RetryRate {
            per_second: key.rate,
            is_shared: key.shares_rate,
        };
        let attempt = async {
            let line = if key.shares_rate {
                shared
            } else {
                key_schedule
            };
            // A backlog applies the rate itself.
            let paced_rate = if self.work.is_backlog_enabled() {
                0
            } else {
                key.rate
            };
            lease
                .cancellation
                .run_until_cancelled(line.wait_for_turn(paced_rate))
                .await
                .ok_or(WorkError::Stopping)?;
            let retry = ParkedRetry {
                work: &self.work,
                lease: &lease,
            };
            retry.run(first, rate).await
        };
        tokio::select! {
            biased;
            goes_on = attempt => goes_on,
            never = lease.keep_renewing() => never,
        }
    }
}

/// A lease on the first event of a parked key. The lease is lost when the event is removed, the retry is stopped, or
/// another worker takes over the key.
struct RetryLease<P> {
    parking: Arc<P>,
    telemetry: Arc<Telemetry>,
    group: String,
    sequence: String,
    since: Instant,
    cancellation: CancellationToken,
}

impl<P: Parking> RetryLease<P> {
    /// Renews the lease, and cancels `cancellation` if the lease has been lost. Returns `false` if the parking store fails.
    async fn renew(&self) -> bool {
        let first = match self.parking.take(&self.group, wall_ms()).await {
            Ok(Some(_)) => ParkedView::for_all(&*self.parking).first(&self.group).await,
            lost => lost.map(|_| None),
        };
        match &first {
            Ok(Some(first)) if first.event.sequence == self.sequence => {}
            Ok(_) => self.cancellation.cancel(),
            Err(error) => {
                if let Some(line) = self.telemetry.parking_error_permit("lease") {
                    tracing::warn!(
                        target: log_target::WORKER,
                        %error, key = self.group, left_out = line.suppressed,
                        "the retry lease on a key could not be renewed yet"
                    );
                }
            }
        }
        first.is_ok()
    }

    /// Renews the lease periodically, so that no other worker takes over the key during a long attempt.
    async fn keep_renewing(&self) -> ! {
        loop {
            sleep(lease_duration() / 3).await;
            self.renew().await;
        }
    }
}

impl<P: Parking> WorkLease for RetryLease<P> {
    fn cancellation(&self) -> &CancellationToken {
        &self.cancellation
    }

    async fn is_valid(&self) -> bool {
        (self.since.elapsed() < RECHECK_AFTER || self.renew().await)
            && !self.cancellation.is_cancelled()
    }
}
