//! Delivers the entries of one key at one destination, in order.

use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::key::{KeyBacklog, Release, RemovalReason};
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry};
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::BacklogWorker;
use super::clearance::{Clearance, Way};
use super::lease::EntryLease;
use super::scheduler::{DestinationDrain, DrainReason};
use super::settle::EntryResult;
use super::turn::EntryTurn;
use crate::processing::WorkLease as _;
use crate::processing::attempts::{AttemptResult, Undelivered};
use crate::processing::rate::RateSchedule;

/// How long a waiting key may keep its place while other keys of its destination are due.
const TIME_SLICE: Duration = Duration::from_secs(1);

/// How long a key that another task has leased keeps its place.
const LEASED_KEY_DELAY: Duration = Duration::from_millis(100);

/// The number of interruptions after which an entry is not attempted together with other such entries.
const SUSPECT_INTERRUPTIONS: u32 = 2;

/// By how many bytes an entry that is added during a key's turn may exceed the key's reserved memory.
const MAX_GROWTH_BYTES: usize = 16 << 10;

impl<D: Deliver> BacklogWorker<D> {
    /// Delivers a key's entries until one fails, none is left, or other keys are to have their turn.
    pub(crate) async fn drain_key(&self, id: BacklogId, reason: DrainReason<'_>) {
        let mut key = self.runtime.backlog.key(id, None);
        if let Err(error) = self.drain_if_due(&mut key, reason).await {
            self.log_failure(key.id(), &error);
            self.work.sleep(RETRY_DELAY).await;
        }
    }

    async fn drain_if_due(
        &self,
        key: &mut KeyBacklog,
        reason: DrainReason<'_>,
    ) -> Result<(), ParkingError> {
        let clearance = self.clearance(key).await?;
        key.correct_times().await?;
        if key.record().is_some_and(KeyRecord::is_suspended) {
            return Box::pin(self.end_suspension_if_routed(key)).await;
        }
        if key.record().is_some_and(KeyRecord::is_expired) {
            return Box::pin(self.resume_or_probe(key, clearance)).await;
        }
        if key.record().is_some_and(|record| self.may_continue(record)) {
            return Box::pin(self.continue_held_key(key)).await;
        }
        let now = wall_ms();
        let state = reason.state();
        let record = key
            .record()
            .filter(|record| record.state == state && (!record.is_waiting() || record.due <= now));
        let Some(record) = record else {
            return Ok(());
        };
        if key.is_leased_elsewhere(now) {
            // The next search may find the key again.
            self.work.sleep(LEASED_KEY_DELAY).await;
            return Ok(());
        }
        let _resources = match reason {
            DrainReason::Due(drain) => {
                let is_suspect =
                    record.interrupted + u32::from(record.lease.is_some()) >= SUSPECT_INTERRUPTIONS;
                let unshared = (self.work.routing.load().get(&record.id.destination))
                    .map_or(0, |active| active.unshared_bytes(record.largest));
                let reservation = self.work.stop.run_until_cancelled(drain.reserve(
                    &self.runtime,
                    record,
                    record.largest + unshared,
                    is_suspect,
                ));
                let Some(reservation) = reservation.await else {
                    return Ok(());
                };
                Some(reservation)
            }
            DrainReason::Retry(_) | DrainReason::Probe => None,
        };
        Box::pin(self.drain_entries(key, reason, clearance)).await
    }

    pub(super) async fn drain_entries(
        &self,
        key: &mut KeyBacklog,
        reason: DrainReason<'_>,
        mut clearance: Option<Clearance>,
    ) -> Result<(), ParkingError> {
        let work = &self.work;
        let state = reason.state();
        let started = Instant::now();
        let own_rate = RateSchedule::default();
        let max_size = key.record().map_or(0, |record| record.largest) + MAX_GROWTH_BYTES;
        let mut next_entry = key.first().await?;
        while let Some(mut entry) = next_entry {
            let shared_message = self.runtime.messages.share(&entry.entry.event);
            entry.entry.event.body = String::new();
            if !(clearance.as_ref())
                .is_some_and(|clearance| clearance.covers_position(&entry.position))
            {
                clearance = self.clearance(key).await?;
            }
            let record = key
                .record()
                .filter(|record| record.first == entry.position && record.state == state)
                .filter(|record| record.largest <= max_size || !record.is_waiting());
            let Some(record) = record.cloned() else {
                return self.release_key(key, &entry, Release::Unchanged).await;
            };
            let must_yield = || self.postponement(&record, reason).is_some();
            let mut lease = EntryLease::new(key, &entry, state, work);
            lease.must_yield = &must_yield;
            let started_at = Instant::now();
            let turn = EntryTurn {
                worker: self,
                record: &record,
                entry: &entry,
                shared: &shared_message,
                lease: &lease,
                clearance: clearance.as_ref(),
                reason,
                own_rate: &own_rate,
            };
            let turn = lease.renew_during(Box::pin(turn.run()));
            let result = self.runtime.grace_expired.run_until_cancelled(turn).await;
            // A lease that could not be written ends the turn in the same way as one that was denied.
            let is_unleased = !lease.cancellation().is_cancelled() && !key.is_leased();
            let result = match result.unwrap_or(Ok(EntryResult::Kept(Release::Unchanged))) {
                Ok(result) => result,
                Err(error) => {
                    return self
                        .release_key(key, &entry, Release::Unchanged)
                        .await
                        .and(Err(error));
                }
            };
            if matches!(reason, DrainReason::Probe) {
                return Box::pin(self.store_probe_result(key, &entry, result)).await;
            }
            let mut should_continue = !work.stop.is_cancelled();
            if let DrainReason::Due(drain) = reason {
                should_continue &=
                    started.elapsed() < TIME_SLICE || !drain.is_crowded(&self.runtime);
                self.record_latency(&record, &result, started_at, drain);
            }
            if is_unleased && matches!(result, EntryResult::Kept(_)) {
                if let Some(delay) = self.postponement(&record, reason) {
                    return key.postpone(delay).await;
                }
                work.sleep(RETRY_DELAY).await;
            }
            let is_blocked = matches!(result, EntryResult::Blocked);
            next_entry = self
                .store_result(key, &entry, result, should_continue.then_some(state))
                .await?;
            if is_blocked && !work.stop.is_cancelled() {
                match Box::pin(self.perform_handovers(key, &entry.entry.event)).await? {
                    Way::Free(granted) => clearance = granted,
                    Way::Blocked(release) => {
                        return Box::pin(self.postpone(key, state, release)).await;
                    }
                }
                key.refresh().await?;
                next_entry = key.first().await?;
            }
        }
        Ok(())
    }

    /// Lets a quick delivery end the time for which its destination counts as slow.
    fn record_latency(
        &self,
        record: &KeyRecord,
        result: &EntryResult,
        started_at: Instant,
        drain: &DestinationDrain,
    ) {
        if matches!(result, EntryResult::Removed(RemovalReason::Delivered))
            && let Some(active) = self.work.routing.load().get(&record.id.destination)
        {
            active
                .load
                .record_drain_latency(started_at.elapsed(), drain.is_saturated());
        }
    }

    /// Returns how long to postpone a key whose tenant is rate-limited, so that the keys of other tenants are reached.
    fn postponement(&self, record: &KeyRecord, reason: DrainReason<'_>) -> Option<Duration> {
        let routing = self.work.routing.load();
        let active_destination = routing
            .get(&record.id.destination)
            .filter(|active_destination| !active_destination.declaration.is_owned)?;
        let reshaper = active_destination.declaration.reshaper.as_ref();
        let refetch = reshaper.and_then(|reshaper| reshaper.refetch.as_ref());
        std::iter::once(&active_destination.destination.breaker)
            .chain(refetch.map(|refetch| &refetch.api.breaker))
            .find_map(|breaker| {
                breaker
                    .throttle
                    .postponement(&record.route.tenant, &record.id.key)
            })
            .filter(
                |_| matches!(reason, DrainReason::Due(drain) if drain.is_crowded(&self.runtime)),
            )
    }

    /// Applies `release` to a key that is not leased.
    async fn postpone(
        &self,
        key: &mut KeyBacklog,
        state: BacklogState,
        release: Release,
    ) -> Result<(), ParkingError> {
        if let Release::Later(delay, _) = release {
            key.postpone(delay).await?;
        } else if !matches!(release, Release::Unchanged)
            && let Some(first) = key.first().await?
        {
            let work = &self.work;
            EntryLease::new(key, &first, state, work)
                .is_acquired()
                .await;
            self.release_key(key, &first, release).await?;
        }
        Ok(())
    }

    /// Takes over an attempt that has outlasted its message, and stores its result. `key` is leased, and `entry` has no body.
    pub(super) fn adopt_attempt(
        &self,
        mut key: KeyBacklog,
        entry: PlacedEntry,
        attempt: AbortOnDropHandle<AttemptResult>,
    ) {
        let worker = self.clone();
        let running_key = self.register(key.id());
        self.runtime.spawn(async move {
            let BacklogWorker { work, runtime } = &worker;
            let lease = EntryLease::new(&mut key, &entry, BacklogState::Waiting, work);
            let result = runtime
                .grace_expired
                .run_until_cancelled(lease.renew_during(attempt))
                .await;
            let result = result
                .and_then(Result::ok)
                .unwrap_or(Err(Undelivered::Cancelled));
            // A failure has been logged. The entry is then sent again.
            let _ = worker
                .store_result(&mut key, &entry, result.into(), None)
                .await;
            drop(running_key);
        });
    }
}
