//! Delivers the entries of one key at one destination, in order.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_message::Received;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::BacklogWorker;
use super::lease::EntryLease;
use super::scheduler::DrainReason;
use crate::broker::REST;
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::failpoint;
use crate::parking::backlog::key::{KeyBacklog, Release};
use crate::parking::backlog::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry};
use crate::parking::items::forget_items;
use crate::parking::{FailureRecord, Parking, ParkingError};
use crate::reshape::input::InputCache;
use crate::routing::tenant::{TenantMode, held_backlog};
use crate::work::attempts::{AttemptResult, Origin, Selection, Undelivered, removal_message};
use crate::work::delivery::{NO_ROUTE, unattempted};
use crate::work::rate::RateSchedule;
use crate::work::{LOG_TARGET, WorkLease as _, report_failed_again, report_parked};

/// How long a waiting key may keep its place while other keys of its destination are due.
const TIME_SLICE: Duration = Duration::from_secs(1);

/// How long a key that another task has leased keeps its place.
const LEASED_DELAY: Duration = Duration::from_millis(100);

/// How long an entry waits before its tenant is checked again.
const TENANT_DELAY: Duration = Duration::from_secs(10);

/// The number of interruptions after which an entry is not attempted together with other such entries.
const SUSPECT: u32 = 2;

/// What an entry's turn has led to.
pub(super) enum EntryResult {
    Delivered,
    /// The entry was added to the backlogs of the destinations to which it is now routed.
    Rerouted,
    /// No destination to which the entry is now routed is still waiting for the event.
    Dropped,
    /// Like `Dropped`, because of filters.
    Filtered,
    Kept(Release),
}

impl From<AttemptResult> for EntryResult {
    fn from(result: AttemptResult) -> Self {
        match result {
            Ok(()) => Self::Delivered,
            Err(Undelivered::Failed(failed)) => Self::Kept(Release::Parked(failed)),
            Err(Undelivered::Deferred(delay, history)) => {
                Self::Kept(Release::Later(delay, history))
            }
            Err(Undelivered::Cancelled | Undelivered::Deselected | Undelivered::Filtered) => {
                Self::Kept(Release::Unchanged)
            }
        }
    }
}

/// Waits until the rate of an operator's retry allows the key's next entry.
async fn wait_for_rate(
    record: &KeyRecord,
    [own, shared]: [&RateSchedule; 2],
    lease: &EntryLease<'_>,
) {
    let schedule = if record.rate.is_shared { shared } else { own };
    lease
        .over()
        .run_until_cancelled(schedule.turn(record.rate.per_second))
        .await;
}

impl<D: Deliver, P: Parking> BacklogWorker<D, P> {
    /// Delivers a key's entries until one fails, none is left, or other keys are to have their turn.
    pub(crate) async fn drain_key(&self, id: BacklogId, reason: DrainReason<'_>) {
        let mut key = self.runtime.backlog.key(id, None);
        if let Err(error) = self.drain_entries(&mut key, reason).await {
            self.log_failure(key.id(), &error);
            self.work.stop.run_until_cancelled(sleep(REST)).await;
        }
    }

    fn log_failure(&self, id: &BacklogId, error: &ParkingError) {
        if let Some(line) = self.work.telemetry.parking_line("backlog") {
            tracing::error!(
                target: LOG_TARGET, %error, key = id.key, destination = id.destination, left_out = line.left_out,
                "the parking store failed: this key's backlog waits until it recovers"
            );
        }
    }

    async fn drain_entries(
        &self,
        key: &mut KeyBacklog,
        reason: DrainReason<'_>,
    ) -> Result<(), ParkingError> {
        key.refresh().await?;
        let (now, state) = (wall_ms(), reason.state());
        let record = key
            .record()
            .filter(|record| record.state == state && (!record.is_waiting() || record.due <= now));
        let Some(record) = record else {
            return Ok(());
        };
        if key.is_leased_elsewhere(now) {
            // The next search may find the key again.
            self.work
                .stop
                .run_until_cancelled(sleep(LEASED_DELAY))
                .await;
            return Ok(());
        }
        let _resources = match reason {
            DrainReason::Due(drain) => {
                let is_suspect = record.interrupted + u32::from(record.lease.is_some()) >= SUSPECT;
                let reserved = self.work.stop.run_until_cancelled(drain.reserve(
                    &self.runtime,
                    record.largest,
                    is_suspect,
                ));
                let Some(reserved) = reserved.await else {
                    return Ok(());
                };
                Some(reserved)
            }
            DrainReason::Retry(_) => None,
        };
        let (started, own_rate, mut next) =
            (Instant::now(), RateSchedule::default(), key.first().await?);
        while let (Some(entry), Some(record)) = (next, key.record().cloned()) {
            let lease = EntryLease::new(key, &entry, state, &self.work.stop, &self.work.telemetry);
            let (turn, began) = (
                Box::pin(self.turn(&record, &entry, &lease, reason, &own_rate)),
                Instant::now(),
            );
            let result = self
                .runtime
                .cut
                .run_until_cancelled(lease.during(turn))
                .await;
            let result = result.unwrap_or(Ok(EntryResult::Kept(Release::Unchanged)));
            let mut continues = !self.work.stop.is_cancelled();
            if let DrainReason::Due(drain) = reason {
                continues &= started.elapsed() < TIME_SLICE || !drain.is_saturated();
                if let (Ok(EntryResult::Delivered), Some(active)) = (
                    &result,
                    self.work.routing.load().get(&record.id.destination),
                ) {
                    active.load.drained(began.elapsed(), drain.is_saturated());
                }
            }
            // A lease that could not be written ends the turn in the same way as one that was denied.
            let is_unleased = !lease.over().is_cancelled() && !key.is_leased();
            let (result, failure) = match result {
                Ok(result) => (result, None),
                Err(error) => (EntryResult::Kept(Release::Unchanged), Some(error)),
            };
            next = self
                .settle(key, &entry, &result, continues.then_some(state))
                .await?;
            failure.map_or(Ok(()), Err)?;
            if is_unleased && matches!(result, EntryResult::Kept(_)) {
                self.work.stop.run_until_cancelled(sleep(REST)).await;
            }
        }
        Ok(())
    }

    /// Attempts an entry, or does what the current routes say instead.
    async fn turn(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        lease: &EntryLease<'_>,
        reason: DrainReason<'_>,
        own_rate: &RateSchedule,
    ) -> Result<EntryResult, ParkingError> {
        let (name, message) = (&*record.id.destination, entry.entry.event.whole());
        let history = record.failure_at(&entry.position);
        if history.is_none() {
            self.work.telemetry.history.event(&entry.entry.event);
        }
        let park = async |failed: FailureRecord| {
            let failed = FailureRecord {
                destination: name.to_owned(),
                ..failed
            };
            Ok(EntryResult::Kept(if lease.is_acquired().await {
                Release::Parked(failed)
            } else {
                Release::Unchanged
            }))
        };
        let received = match (Received::read_unresolved(&message), &entry.entry.failed) {
            (Err(error), _) => return park(unattempted(error.to_string())).await,
            (_, Some(failed)) if record.is_waiting() => return park(failed.clone()).await,
            (Ok(received), _) => received,
        };
        if let Some(result) = self.result_for_tenant(entry, name, lease).await {
            return Ok(result);
        }
        let routing = self.work.routing.load_full();
        let active = routing.get(name);
        if active.is_none() && record.is_waiting() && name != held_backlog(received.tenant) {
            let latest = history.map_or_else(
                || unattempted(String::new()),
                |history| history.latest.clone(),
            );
            return park(FailureRecord {
                error: removal_message(name, &latest.error),
                ..latest
            })
            .await;
        }
        let Some(selected) = routing.route(&received) else {
            return park(unattempted(NO_ROUTE.into())).await;
        };
        let leave = |excluded_by| {
            Box::pin(self.leave(record, entry, (&message, &received), excluded_by, lease))
        };
        let Some(active) = active.filter(|_| selected.contains(&name)) else {
            return leave(None).await;
        };
        // Taking the lease before the destination's turn keeps the destination busy during the write. It is postponed if
        // the wait may be long, or must not count as an interrupted attempt.
        let is_eager = !active.destination.breaker.is_open()
            && record.interrupted == 0
            && record.lease.is_none();
        let selection = Selection {
            name,
            message: &message,
            version: routing.version,
            history,
            cache: &InputCache::default(),
            has_passed: entry.entry.route.has_passed,
        };
        let filters = (!selection.has_passed).then(|| routing.filters_digest(&received, name));
        let origin = match reason {
            DrainReason::Due(_) if is_eager && !lease.lasts().await => {
                return Ok(EntryResult::Kept(Release::Unchanged));
            }
            DrainReason::Due(_) => Origin::Backlog,
            DrainReason::Retry(shared) => {
                wait_for_rate(record, [own_rate, shared], lease).await;
                Origin::Replay
            }
        };
        // Holding the old routing during a long wait would keep all of its destinations alive after a reload.
        drop(routing);
        match Box::pin(self.work.attempts(selection, &received, origin, lease)).await {
            // The event may have expired while it was waiting without the lease.
            Err(Undelivered::Failed(failed)) => park(failed).await,
            Err(Undelivered::Filtered) => leave(filters).await,
            result => Ok(result.into()),
        }
    }

    /// Returns the result for an entry whose tenant is paused, deleted or unknown.
    async fn result_for_tenant(
        &self,
        entry: &PlacedEntry,
        name: &str,
        lease: &EntryLease<'_>,
    ) -> Option<EntryResult> {
        let result = match self.work.tenant_mode(&entry.entry.event, Some(name)).await {
            Some(TenantMode::Deliver) => return None,
            Some(TenantMode::Discard) => EntryResult::Dropped,
            Some(TenantMode::Hold) | None => EntryResult::Kept(Release::Later(TENANT_DELAY, None)),
        };
        Some(if lease.lasts().await {
            result
        } else {
            EntryResult::Kept(Release::Unchanged)
        })
    }

    /// Stores an entry's result, retrying until the worker stops. Returns the next entry if the lease was kept for it.
    async fn settle(
        &self,
        key: &mut KeyBacklog,
        entry: &PlacedEntry,
        result: &EntryResult,
        continues_in: Option<BacklogState>,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let is_retry = key.record().is_some_and(|record| !record.is_waiting());
        let by_state = |waiting, retry| if is_retry { retry } else { waiting };
        let earlier = key
            .record()
            .and_then(|record| record.failure_at(&entry.position));
        let has_failed = earlier.is_some();
        let release = match result {
            EntryResult::Kept(Release::Parked(failed)) if is_retry => {
                let earlier = earlier
                    .map(|history| &history.latest)
                    .or(entry.entry.failed.as_ref());
                Some(Release::Parked(failed.clone().after(earlier)))
            }
            EntryResult::Kept(release) => Some(release.clone()),
            EntryResult::Delivered
            | EntryResult::Rerouted
            | EntryResult::Dropped
            | EntryResult::Filtered => None,
        };
        if release.is_none() {
            self.work
                .telemetry
                .history
                .flush_event(&entry.entry.event)
                .await;
        }
        match &release {
            None => failpoint::here(by_state(failpoint::AFTER_DRAIN, failpoint::AFTER_RETRY)),
            Some(Release::Unchanged) => {}
            Some(_) => failpoint::here(by_state(
                failpoint::BEFORE_RELEASE,
                failpoint::BEFORE_FAIL_AGAIN,
            )),
        }
        let is_delivered = matches!(result, EntryResult::Delivered);
        // A worker that has lost the lease must not delete the progress of the entry's new owner.
        let may_be_partial = (has_failed || !is_delivered) && key.is_leased();
        let next = loop {
            let stored = match &release {
                Some(release) => key.release(&entry.position, release).await.map(|()| None),
                None => key.finish(entry, is_delivered, continues_in).await,
            };
            match stored {
                Ok(next) => break next,
                Err(error) => {
                    self.log_failure(key.id(), &error);
                    self.work
                        .stop
                        .run_until_cancelled(sleep(REST))
                        .await
                        .ok_or(error)?;
                }
            }
        };
        self.work.parking_succeeded();
        let event = &entry.entry.event;
        if release.is_none() {
            self.clean_up(&key.id().destination, entry, may_be_partial)
                .await;
        }
        match (result, &release) {
            (EntryResult::Delivered, _) => {
                failpoint::here(by_state(failpoint::AFTER_REMOVE, failpoint::AFTER_FINISH));
                self.work.telemetry.event(by_state("drained", "retried"));
            }
            (EntryResult::Dropped, _) => self.work.telemetry.event("dropped"),
            (EntryResult::Filtered, _) => self.work.telemetry.event("filtered"),
            (_, Some(Release::Parked(failed))) if is_retry => {
                report_failed_again(&self.work.telemetry, event, failed);
            }
            (_, Some(Release::Parked(failed))) if key.state() == Some(BacklogState::Parked) => {
                report_parked(&self.work.telemetry, event, failed);
                self.work.telemetry.event("parked");
            }
            _ => {}
        }
        Ok(next)
    }

    /// Deletes the data that belongs to a removed entry. `may_be_partial` says that an attempt may have ended within a batch.
    async fn clean_up(&self, name: &str, entry: &PlacedEntry, may_be_partial: bool) {
        let (work, event) = (&self.work, &entry.entry.event);
        work.delete_kept(event, Some((name, &entry.position))).await;
        work.finish_items(event, name).await;
        if may_be_partial {
            Box::pin(forget_items(&*work.parking, name, event.known_by())).await;
        }
    }

    /// Takes over an attempt that has outlasted its message, and stores its result. `key` is leased.
    pub(super) fn adopt(
        &self,
        mut key: KeyBacklog,
        entry: PlacedEntry,
        attempt: AbortOnDropHandle<AttemptResult>,
    ) {
        let (worker, running) = (self.clone(), self.register(key.id()));
        self.runtime.detached_bytes.fetch_add(entry.size, Relaxed);
        self.runtime.spawn(async move {
            let BacklogWorker { work, runtime } = &worker;
            let lease = EntryLease::new(
                &mut key,
                &entry,
                BacklogState::Waiting,
                &work.stop,
                &work.telemetry,
            );
            let result = runtime.cut.run_until_cancelled(lease.during(attempt)).await;
            let result = result
                .and_then(Result::ok)
                .unwrap_or(Err(Undelivered::Cancelled));
            // A failure has been logged. The entry is then sent again.
            let _ = worker.settle(&mut key, &entry, &result.into(), None).await;
            runtime.detached_bytes.fetch_sub(entry.size, Relaxed);
            drop(running);
        });
    }
}
