//! The thread that writes the buffered records and the counts, stores gaps, and maintains the partitions.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use super::buffer::{Batch, Change, Target};
use super::trimmer::{Trimmer, report_early_removal};
use super::{FLUSH_TIMEOUT, Shared};
use crate::activity::Tally;
use crate::error::{HistoryError, Result};
use crate::record::Record;
use crate::settings::{Location, Retention};
use crate::store::HistoryStore;

/// How long records wait for more, unless somebody waits for them.
const LINGER: Duration = Duration::from_millis(100);

/// The delay after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// How long a batch is retried, so that one that can never be written does not block the later ones.
const MAX_RETRY_DURATION: Duration = Duration::from_mins(2);

/// The longest and the shortest interval between checks of the partitions.
const MAINTENANCE_INTERVALS: (Duration, Duration) =
    (Duration::from_secs(10), Duration::from_millis(200));

/// The interval at which the counts are stored.
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);

/// The number of tenants whose counts are stored between two batches, which workers may be waiting for.
const TENANTS_AT_ONCE: usize = 200;

pub(super) struct Writer {
    shared: Arc<Shared>,
    target: Option<Target>,
    store: Option<HistoryStore>,
    next_maintenance: Instant,
    next_activity: Instant,
    /// The counts that are due.
    unwritten: Tally,
    /// The size of the records that have been written since the last check of the partitions.
    written_bytes: u64,
    /// The size at which a new partition is started, as of that check.
    partition_size: u64,
    trimmer: Trimmer,
}

impl Writer {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            target: None,
            store: None,
            next_maintenance: Instant::now(),
            next_activity: Instant::now(),
            unwritten: Tally::default(),
            written_bytes: 0,
            partition_size: 0,
            trimmer: Trimmer::new(),
        }
    }

    pub fn run(mut self) {
        loop {
            let (batch, is_closed) = self.next_batch();
            let is_keeping_up =
                self.write_with_retries(&batch) && self.shared.buffer().fits_in_one_batch();
            self.shared.progress.send_modify(|progress| {
                progress.finished = batch.end;
                progress.is_behind &= !is_keeping_up;
                self.shared.metrics.behind.set(progress.is_behind.into());
            });
            for record in &batch.records {
                self.shared.tally().record(record);
            }
            if batch.are_counts_due {
                self.flush_activity();
            } else if Instant::now() >= self.next_activity {
                self.write_activity();
            }
            if is_closed {
                return;
            }
        }
    }

    /// Stores the counts that are due, and then those that have been collected since.
    fn flush_activity(&mut self) {
        for _ in 0..2 {
            self.write_activity();
            while !self.unwritten.0.is_empty() {
                self.write_activity();
            }
        }
        self.shared
            .progress
            .send_modify(|progress| progress.count_flushes += 1);
    }

    /// Stores a part of the counts. After a failure they are discarded, because adding them again could double them.
    fn write_activity(&mut self) {
        if self.unwritten.0.is_empty() {
            self.unwritten = std::mem::take(&mut self.shared.tally());
        }
        let tally_batch = self.unwritten.split_off(TENANTS_AT_ONCE);
        if self.unwritten.0.is_empty() {
            self.next_activity = Instant::now() + ACTIVITY_INTERVAL;
        }
        let may_create = matches!(self.target, Some((_, Some(_))));
        let store = self
            .store
            .as_mut()
            .filter(|_| may_create && !tally_batch.0.is_empty());
        if let Some(Err(error)) = store.map(|store| store.write_activity(&tally_batch)) {
            self.store = None;
            tracing::warn!(%error, "the counts of the last seconds cannot be written to the history");
        }
    }

    /// Waits until records or other work are due. Also returns whether this is the last batch.
    fn next_batch(&self) -> (Batch, bool) {
        let shared = &self.shared;
        let mut idle_timeout = self
            .next_maintenance
            .min(self.next_activity)
            .saturating_duration_since(Instant::now());
        if shared.progress.borrow().is_behind {
            idle_timeout = idle_timeout.min(LINGER);
        }
        let wait_result = shared
            .wake
            .wait_timeout_while(shared.buffer(), idle_timeout, |buffer| {
                buffer.is_empty() && !buffer.is_urgent() && buffer.unstored_gap().is_none()
            });
        let (buffer, _) = wait_result.unwrap_or_else(PoisonError::into_inner);
        let wait_result = shared.wake.wait_timeout_while(buffer, LINGER, |buffer| {
            !buffer.is_empty() && !buffer.is_urgent()
        });
        let (mut buffer, _) = wait_result.unwrap_or_else(PoisonError::into_inner);
        (buffer.take_batch(), buffer.is_closed && buffer.is_empty())
    }

    /// Writes a batch or gives it up. Returns whether the store was fast enough for callers to wait for it.
    fn write_with_retries(&mut self, batch: &Batch) -> bool {
        let shared = Arc::clone(&self.shared);
        let started = Instant::now();
        let started_at = shared.clock.wall_ms();
        loop {
            let change = shared.buffer().change.take();
            if let Some(Change(target)) = change {
                if let (Some((_, Some(before))), Some((_, Some(after)))) = (&self.target, &target)
                    && let Some(warning) =
                        describe_shorter_retention(*before, *after, shared.clock.wall_ms())
                {
                    tracing::warn!("{warning}");
                }
                (self.target, self.store) = (target, None);
                shared.has_opened.store(false, Relaxed);
            }
            let was_open = self.store.is_some();
            let attempt_started = Instant::now();
            let error = match self.write(batch) {
                Ok(()) => {
                    if let Some(failures) = shared.outage.succeeded() {
                        tracing::info!(failures, "the history store works again");
                    }
                    return attempt_started.elapsed() < FLUSH_TIMEOUT / 2;
                }
                Err(error) => error,
            };
            self.store = None;
            // The store may have been replaced.
            shared.recent.forget_all();
            // The server may have closed an idle connection.
            if was_open {
                continue;
            }
            shared.mark_behind(started_at);
            if let Some(line) = shared.outage.failed("write") {
                tracing::warn!(%error, left_out = line.suppressed, "the history cannot be written: events are still delivered");
            }
            let waited = shared
                .wake
                .wait_timeout_while(shared.buffer(), RETRY_DELAY, |buffer| {
                    !buffer.is_closed && buffer.change.is_none()
                });
            let is_closed = waited.unwrap_or_else(PoisonError::into_inner).0.is_closed;
            if is_closed || batch.records.is_empty() || started.elapsed() >= MAX_RETRY_DURATION {
                let earliest_time = batch.records.iter().filter_map(Record::time).min();
                let lost = batch.records.len() as u64;
                shared.recent.forget_all();
                shared.buffer().extend_gap(
                    earliest_time.unwrap_or(started_at),
                    shared.clock.wall_ms(),
                    lost,
                );
                shared.metrics.lost.inc_by(lost);
                return false;
            }
        }
    }

    fn write(&mut self, batch: &Batch) -> Result<()> {
        let shared = &*self.shared;
        let now = Instant::now();
        let is_due = self.store.is_none() || now >= self.next_maintenance;
        if is_due {
            self.next_maintenance = now + MAINTENANCE_INTERVALS.0;
        }
        let Some((location, retention)) = &self.target else {
            shared.buffer().forget_gap();
            return Ok(());
        };
        let store = match (&mut self.store, retention) {
            (Some(store), _) => store,
            (closed, Some(_)) => closed.insert(open_for_recording(shared, location)?),
            (closed, None) => closed.insert(HistoryStore::open(location)?),
        };
        if !shared.has_opened.swap(true, Relaxed) {
            // Wakes `Recorder::wait_until_open` before the maintenance, which can take long.
            shared.progress.send_modify(|_| {});
        }
        if let Some(retention) =
            retention.filter(|_| is_due || self.written_bytes >= self.partition_size / 4)
        {
            let interval = Duration::from_millis(retention.partition_span())
                .clamp(MAINTENANCE_INTERVALS.1, MAINTENANCE_INTERVALS.0);
            (self.next_maintenance, self.written_bytes) = (now + interval, 0);
            let mut retention = store.fit_to_disk(retention)?;
            let clock_lead = store.clock_lead(shared.clock.wall_ms())?;
            retention.max_age += clock_lead;
            self.partition_size = retention.partition_size();
            let size = maintain(shared, store, retention, &self.trimmer)?;
            self.trimmer
                .poll(&self.shared, location, retention, clock_lead, size);
        }
        self.trimmer.admit(batch.bytes as u64, self.partition_size);
        // The gap is reported even if the batch cannot be written.
        store_gap(shared, store)?;
        store.write(&batch.records)?;
        if shared.progress.borrow().is_behind {
            shared
                .buffer()
                .extend_gap(shared.clock.wall_ms(), shared.clock.wall_ms(), 0);
            store_gap(shared, store)?;
        }
        self.written_bytes += batch.bytes as u64;
        shared.metrics.written.inc_by(batch.records.len() as u64);
        Ok(())
    }
}

fn open_for_recording(shared: &Shared, location: &Location) -> Result<HistoryStore> {
    let is_expected = shared.has_opened.load(Relaxed) || shared.awaits_restore.load(Relaxed);
    if !is_expected || location.directory().is_some() {
        return HistoryStore::create(location);
    }
    HistoryStore::reopen(location)?.ok_or_else(|| {
        HistoryError::Postgres(format!(
            "the history in {location} is missing\n\
             hint: restore it with `pg_restore`; for an empty history, restart a process once any control store works"
        ))
    })
}

/// Describes the events that a change of the retention deletes, if there can be any.
fn describe_shorter_retention(before: Retention, after: Retention, now: u64) -> Option<String> {
    (after.max_age < before.max_age).then(|| {
        format!(
            "`history.retention` was shortened from {} to {}, so the events that arrived before {} are deleted from the history",
            humantime::format_duration(before.max_age),
            humantime::format_duration(after.max_age),
            humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(after.cutoff(now))),
        )
    })
}

/// Starts and removes partitions, and returns the size of the history.
fn maintain(
    shared: &Shared,
    store: &mut HistoryStore,
    retention: Retention,
    trimmer: &Trimmer,
) -> Result<u64> {
    // Removing whole partitions affects every tenant, so it is the last resort.
    let size_limit = if trimmer.keeps_failing() {
        retention.max_size + 2 * retention.partition_size()
    } else {
        u64::MAX
    };
    let result = store.maintain_within(retention, size_limit, shared.clock.wall_ms())?;
    shared.metrics.size.set(result.size.cast_signed());
    report_early_removal(shared, result.removed_early);
    Ok(result.size)
}

fn store_gap(shared: &Shared, store: &mut HistoryStore) -> Result<()> {
    let unstored = shared.buffer().unstored_gap();
    if let Some((id, gap)) = unstored {
        store.write_gap(id, gap)?;
        shared.buffer().mark_gap_stored((id, gap));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_events_are_described_only_when_the_retention_is_shortened() {
        let retention_of_minutes = |count| Retention {
            max_age: Duration::from_mins(count),
            max_size: 1,
        };
        let change_to = |count| {
            describe_shorter_retention(
                retention_of_minutes(60),
                retention_of_minutes(count),
                1_798_812_000_000,
            )
        };
        assert!(
            change_to(3)
                .unwrap()
                .contains("before 2027-01-01T13:57:00Z")
        );
        assert_eq!([60, 61].map(change_to), [None, None]);
    }
}
