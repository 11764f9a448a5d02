//! The state transitions of one key at one destination.
//!
//! Each transition computes the new record from the one that was read last, and writes it on the condition that the
//! stored record has not changed. After a conflict it starts again with the stored record. Every transition is safe to
//! cancel and to repeat.

mod removal;
mod upkeep;

use std::sync::Arc;
use std::time::Duration;

use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::guard;
use tokio::time::Instant;

use crate::record::{
    BacklogEntry, BacklogId, BacklogState, FailureHistory, KeyRecord, LeaseRecord, PlacedEntry,
    RetryRate, destination_of,
};
use crate::route_check::RouteCheck;
use crate::store::{BacklogStore, BacklogWrite, KeyChange};
use crate::writer::BatchWriter;
use crate::{COLLISION_SUFFIX, ParkingError, lease_duration};

/// The number of interrupted attempts after which a key is parked.
pub const MAX_INTERRUPTIONS: u32 = 5;

/// The age at which a record in a shared store is read again before it is leased. Another worker may have taken the key
/// in the meantime, and a write that fails costs much more than a read.
const MAX_RECORD_AGE: Duration = Duration::from_millis(100);

/// Why an event is added, which determines the state of a new key record.
#[derive(Debug, Clone)]
pub enum AddReason {
    /// The event may be attempted after this delay.
    Waiting(Duration, Option<FailureHistory>),
    /// The caller is attempting the event, and leases a new record.
    InAttempt,
    /// The event has failed for good. A waiting key is parked once the event is its first entry.
    Failed(FailureRecord),
    /// An operator is retrying the event, which may have failed before.
    Retry(RetryRate, Option<FailureRecord>),
}

/// An event to add.
#[derive(Debug, Clone)]
pub struct NewEntry {
    /// The event and its route.
    pub entry: BacklogEntry,
    /// The entry's sort key within its ordering key.
    pub position: String,
    /// Whether the destination enforces the provider's sequence. A parked key is then retried when an entry is added
    /// before all others.
    pub is_guarded: bool,
    /// Why the event is stored.
    pub reason: AddReason,
    /// The routes with which the entry agrees.
    pub check: RouteCheck,
}

/// The reasons for which a destination is no longer owed an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalReason {
    /// The destination has accepted all items that its transform made of the event.
    Delivered,
    /// The destination's own filters exclude the event.
    Filtered,
    /// The event is in the backlogs of the destinations that replace this one.
    HandedOver,
    /// A held event is in the backlogs of its destinations.
    Routed,
    /// The routes give no destination to a held event, or to one that an operator retries.
    DroppedByRoutes,
    /// No route matches the type of a held event, and such events are skipped.
    Unmatched,
    /// An operator has dropped the event.
    DroppedByOperator,
    /// The event's tenant was deleted.
    TenantDeleted,
}

/// The result of an attempt, or of a wait, that did not remove the entry.
#[derive(Debug, Clone)]
pub enum Release {
    /// Nothing was learned about the entry.
    Unchanged,
    /// The entry may be attempted again after this delay.
    Later(Duration, Option<FailureHistory>),
    /// The entry has failed for good.
    Parked(FailureRecord),
    /// The key is parked until the routes, or its other records, let it continue.
    Suspended(FailureRecord),
}

/// The result of a request for the lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseResult {
    /// This worker now holds the lease.
    Granted,
    /// Another task has the lease, or the record has changed so that the entry is not to be attempted now.
    Denied,
    /// The key was parked instead, because too many attempts were interrupted.
    Parked(FailureRecord),
}

/// The backlog of one key at one destination, as one task sees it.
pub struct KeyBacklog {
    writer: Arc<BatchWriter>,
    worker: u64,
    token: u64,
    id: BacklogId,
    record: Option<KeyRecord>,
    /// When `record` was read or written.
    seen_at: Instant,
}

impl KeyBacklog {
    pub(super) fn new(
        writer: Arc<BatchWriter>,
        worker: u64,
        id: BacklogId,
        record: Option<KeyRecord>,
    ) -> Self {
        Self {
            writer,
            worker,
            token: fastrand::u64(..),
            id,
            record,
            seen_at: Instant::now(),
        }
    }

    /// Returns the store that holds the key.
    pub fn store(&self) -> &dyn BacklogStore {
        &*self.writer.store
    }

    /// Returns the ordering key and the destination.
    pub fn id(&self) -> &BacklogId {
        &self.id
    }

    /// Returns the record as it was last read or written.
    pub fn record(&self) -> Option<&KeyRecord> {
        self.record.as_ref()
    }

    /// Returns a copy of the record, from which a transition starts.
    fn corrected_record(&self) -> Option<KeyRecord> {
        let mut record = self.record.clone()?;
        let now = wall_ms();
        record.correct_times(now);
        record.written_at = now;
        Some(record)
    }

    /// Returns the key's state, or `None` if it has no record.
    pub fn state(&self) -> Option<BacklogState> {
        self.record.as_ref().map(|record| record.state)
    }

    /// Returns whether the record names this task as the holder of its lease.
    pub fn is_leased(&self) -> bool {
        let lease = self.record.as_ref().and_then(|record| record.lease);
        lease.is_some_and(|lease| lease.token == self.token)
    }

    /// Returns the time since this task's lease was written, or `None` without the lease.
    pub fn lease_age(&self) -> Option<Duration> {
        let lease = self.record.as_ref()?.lease.filter(|_| self.is_leased())?;
        Some(
            lease_duration()
                .saturating_sub(Duration::from_millis(lease.until.saturating_sub(wall_ms()))),
        )
    }

    /// Returns whether another task holds a valid lease. In a store for one worker, the leases of an earlier process
    /// end with that process.
    pub fn is_leased_elsewhere(&self, now: u64) -> bool {
        let lease = self.record.as_ref().and_then(|record| record.lease);
        lease.is_some_and(|lease| {
            lease.token != self.token
                && lease.until > now
                && (lease.worker == self.worker || self.store().is_shared())
        })
    }

    /// Reads the key's record again.
    pub async fn refresh(&mut self) -> Result<(), ParkingError> {
        self.record = self.store().record(&self.id).await?;
        self.seen_at = Instant::now();
        Ok(())
    }

    /// Like [`Self::refresh`], and returns the key's records at all destinations.
    pub async fn refresh_all(&mut self) -> Result<Vec<KeyRecord>, ParkingError> {
        let records = self.store().records(&self.id.key).await?;
        self.record = records.iter().find(|record| record.id == self.id).cloned();
        self.seen_at = Instant::now();
        Ok(records)
    }

    /// Returns the entry at `position` or, if there is none, the next one.
    async fn entry_at_or_after(&self, position: &str) -> Result<Option<PlacedEntry>, ParkingError> {
        Ok(self.store().entries(&self.id, position, 1).await?.pop())
    }

    /// Returns the first entry, or `None` if there is no record.
    pub async fn first(&mut self) -> Result<Option<PlacedEntry>, ParkingError> {
        while let Some(record) = &self.record {
            let first_entry = self.entry_at_or_after(&record.first).await?;
            let version = record.version;
            if first_entry
                .as_ref()
                .is_some_and(|found| found.position == record.first)
            {
                return Ok(first_entry);
            }
            self.refresh().await?;
            if self
                .record
                .as_ref()
                .is_some_and(|record| record.version == version)
            {
                return Err(self.missing_entry_error());
            }
        }
        Ok(None)
    }

    fn missing_entry_error(&self) -> ParkingError {
        let BacklogId { key, destination } = &self.id;
        ParkingError::damaged(format!(
            "an event of the key {key} is missing from the backlog of {destination}"
        ))
    }

    /// Returns a change that replaces the record with `after`, and leaves the entries as they are.
    fn record_change(&self, after: Option<KeyRecord>) -> KeyChange {
        KeyChange {
            id: self.id.clone(),
            before: self.record.clone(),
            after: after.map(|after| KeyRecord {
                version: fastrand::i64(..),
                ..after
            }),
            add: None,
            remove: Vec::new(),
        }
    }

    /// Applies a change. After a conflict, reads the stored record and returns `false`.
    async fn apply(
        &mut self,
        change: KeyChange,
        progress: Option<(String, Vec<String>)>,
    ) -> Result<bool, ParkingError> {
        let new_record = change.after.clone();
        let change = Some(change);
        let is_applied = self.writer.write(BacklogWrite { change, progress }).await?;
        if is_applied {
            self.record = new_record;
            self.seen_at = Instant::now();
        } else {
            self.refresh().await?;
        }
        Ok(is_applied)
    }

    fn grant_lease(&self, record: &mut KeyRecord, now: u64) {
        let lease_end = now + milliseconds(lease_duration());
        record.lease = Some(LeaseRecord {
            worker: self.worker,
            token: self.token,
            until: lease_end,
        });
        // Hide the key from the other workers' searches for due keys.
        if self.store().is_shared() {
            record.due = lease_end;
        }
    }

    /// Returns the position for an event, skipping positions occupied by other events, and whether the event is
    /// already stored there.
    async fn find_position(&self, new: &NewEntry) -> Result<(String, bool), ParkingError> {
        let mut position = new.position.clone();
        // A replayed event can carry the provider's sequence, which must not overtake entries in the order of the queue.
        if let Some(record) = self.record.as_ref().filter(|_| !new.is_guarded)
            && new.entry.moved_from.is_none()
            && position.starts_with(guard::POSITION_PREFIX)
        {
            let last_queue_position = record.last.split(guard::POSITION_PREFIX).next();
            position.insert_str(0, last_queue_position.unwrap_or_default());
        }
        while self
            .record
            .as_ref()
            .is_some_and(|record| position <= record.last)
        {
            match self.entry_at_or_after(&position).await? {
                Some(other) if other.position != position => break,
                Some(other)
                    if other.entry.event.effect == new.entry.event.effect
                        && !other.entry.event.is_damaged() =>
                {
                    return Ok((position, true));
                }
                Some(_) => position.push(COLLISION_SUFFIX),
                None => break,
            }
        }
        Ok((position, false))
    }

    /// Adds an event unless it is already stored, and sets its progress record to `done` in the same write.
    pub async fn add(
        &mut self,
        new: &mut NewEntry,
        done: Option<&[String]>,
    ) -> Result<(), ParkingError> {
        let idempotency_key = new.entry.event.effect.clone();
        self.add_with_progress(new, done.map(|done| (&*idempotency_key, done)))
            .await
    }

    /// Like [`Self::add`], with the key of the progress record.
    pub async fn add_with_progress(
        &mut self,
        new: &mut NewEntry,
        progress: Option<(&str, &[String])>,
    ) -> Result<(), ParkingError> {
        self.add_and_edit(new, progress, |_| {}).await
    }

    /// Like [`Self::add_with_progress`], and applies `edit` to the record in the write that adds the entry.
    pub async fn add_and_edit(
        &mut self,
        new: &mut NewEntry,
        progress: Option<(&str, &[String])>,
        edit: impl Fn(&mut KeyRecord),
    ) -> Result<(), ParkingError> {
        loop {
            let mut change = self.change_for_new_entry(new).await?;
            if let Some(record) = change.after.as_mut().filter(|_| change.add.is_some()) {
                edit(record);
            }
            let progress = progress.map(|(key, done)| (key.to_owned(), done.to_vec()));
            if self.apply(change, progress).await? {
                return Ok(());
            }
        }
    }

    /// Adds an event that another backlog is about to remove. Returns false if the event is already stored under a lease,
    /// whose holder may be about to remove this copy in reliance on that one.
    pub async fn accept_handover(&mut self, new: &mut NewEntry) -> Result<bool, ParkingError> {
        loop {
            let mut change = self.change_for_new_entry(new).await?;
            if let Some(record) = change.after.as_mut().filter(|_| change.add.is_none()) {
                if self.is_leased_elsewhere(wall_ms()) {
                    return Ok(false);
                }
                // The holder of an expired lease may still be running. This makes its removal fail.
                record.lease = None;
            }
            if self.apply(change, None).await? {
                return Ok(true);
            }
        }
    }

    /// Returns the change that adds an event. It has no entry if the event is already stored.
    async fn change_for_new_entry(&self, new: &mut NewEntry) -> Result<KeyChange, ParkingError> {
        let (position, is_stored) = self.find_position(new).await?;
        let bytes = (!is_stored).then(|| new.entry.encode()).transpose()?;
        let mut new_record = match &bytes {
            Some(bytes) => Some(self.with_entry(new, &position, bytes.len())),
            None => self.corrected_record(),
        };
        if let Some(record) = &mut new_record {
            let is_last = self.record().is_none_or(|before| position > before.last);
            record.check.merge(&new.check, is_last);
            if !is_last {
                record.copied = None;
            }
        }
        Ok(KeyChange {
            add: bytes.map(|bytes| (position, bytes)),
            ..self.record_change(new_record)
        })
    }

    /// Returns whether `new` is the missing predecessor of a parked key, so that adding it starts a retry.
    pub fn is_released_by(&self, new: &NewEntry) -> bool {
        new.is_guarded
            && !matches!(new.reason, AddReason::Failed(_))
            && self.record.as_ref().is_some_and(|record| {
                record.state == BacklogState::Parked && new.position < record.first
            })
    }

    fn with_entry(&self, new: &NewEntry, position: &str, size: usize) -> KeyRecord {
        let now = wall_ms();
        let is_new = self.record.is_none();
        let mut record = self.corrected_record().unwrap_or_else(|| KeyRecord {
            id: self.id.clone(),
            due: now,
            check: new.check.clone(),
            written_at: now,
            ..KeyRecord::default()
        });
        let is_first = is_new || *position < *record.first;
        if is_first {
            (record.first, record.oldest, record.interrupted) =
                (position.to_owned(), new.entry.added_at.min(now), 0);
        }
        record.events += 1;
        record.usage.add(&new.entry.event, size);
        record.last = record.last.max(position.to_owned());
        record.largest = record.largest.max(size);
        let previous_route = std::mem::replace(&mut record.route, new.entry.route.summary());
        if !is_new
            && previous_route != record.route
            && record.lists_all_routes()
            && !record.earlier_routes.contains(&previous_route)
        {
            record.earlier_routes.push(previous_route);
        }
        match &new.reason {
            AddReason::Failed(failed) => {
                if is_first {
                    record.failure = Some((position.to_owned(), failed.clone().into()));
                    record.failed_route = record.is_held().then(|| record.route.clone().into());
                }
                if is_first || !record.is_waiting() {
                    set_state(&mut record, BacklogState::Parked, RetryRate::default(), now);
                }
            }
            AddReason::Waiting(delay, history) if is_new => {
                record.due = now + milliseconds(*delay);
                record.failure = history
                    .clone()
                    .map(|history| (position.to_owned(), history));
            }
            AddReason::InAttempt if is_new => self.grant_lease(&mut record, now),
            AddReason::Retry(rate, failed) if is_new => {
                record.failure = failed
                    .clone()
                    .map(|failed| (position.to_owned(), failed.into()));
                set_state(&mut record, BacklogState::Retry, *rate, now);
            }
            _ if self.is_released_by(new) => {
                set_state(&mut record, BacklogState::Retry, RetryRate::default(), now);
            }
            _ => {}
        }
        record
    }

    /// Acquires or renews the lease, in order to attempt the entry at `position` of a key that is in `state`.
    pub async fn lease(
        &mut self,
        position: &str,
        state: BacklogState,
    ) -> Result<LeaseResult, ParkingError> {
        if !self.is_leased() && self.store().is_shared() && self.seen_at.elapsed() > MAX_RECORD_AGE
        {
            self.refresh().await?;
        }
        while let Some(mut record) = self.corrected_record() {
            let now = wall_ms();
            let is_renewal = self.is_leased();
            let is_next = record.first == position && record.state == state;
            let is_due = !record.is_waiting() || record.due <= now;
            if !is_renewal && (!is_next || !is_due || self.is_leased_elsewhere(now)) {
                break;
            }
            let is_abandoned = record
                .lease
                .is_some_and(|lease| lease.worker != self.worker);
            record.interrupted += u32::from(is_abandoned);
            let result = if is_abandoned && record.interrupted >= MAX_INTERRUPTIONS {
                let failure_record = interruption_failure(&record, now);
                (record.lease, record.interrupted) = (None, 0);
                record.failure = Some((position.to_owned(), failure_record.clone().into()));
                set_state(&mut record, BacklogState::Parked, RetryRate::default(), now);
                LeaseResult::Parked(failure_record)
            } else {
                // An attempt in progress keeps its lease even if its entry is no longer the next one.
                self.grant_lease(&mut record, now);
                if is_next {
                    LeaseResult::Granted
                } else {
                    LeaseResult::Denied
                }
            };
            if self.apply(self.record_change(Some(record)), None).await? {
                return Ok(result);
            }
        }
        Ok(LeaseResult::Denied)
    }

    /// Records the result for the entry at `position`, and releases the lease. Does nothing without the lease.
    pub async fn release(&mut self, position: &str, result: &Release) -> Result<(), ParkingError> {
        while let Some(mut record) = self.corrected_record().filter(|_| self.is_leased()) {
            let now = wall_ms();
            let is_first = record.first == position;
            (record.lease, record.due) = (None, now);
            match result {
                Release::Later(delay, history) if is_first => {
                    record.due = now + milliseconds(*delay);
                    if let Some(history) = history {
                        record.failure = Some((position.to_owned(), history.clone()));
                        record.interrupted = 0;
                    }
                }
                Release::Parked(failed) | Release::Suspended(failed) if is_first => {
                    record.failure = Some((position.to_owned(), failed.clone().into()));
                    record.interrupted = 0;
                    if record.is_held() {
                        let first = self.entry_at_or_after(position).await?;
                        record.failed_route = first.map(|it| it.entry.route.summary().into());
                    }
                    set_state(&mut record, BacklogState::Parked, RetryRate::default(), now);
                    if matches!(result, Release::Suspended(_)) {
                        record.check.checked_at = now;
                    }
                }
                _ => {}
            }
            self.apply(self.record_change(Some(record)), None).await?;
        }
        Ok(())
    }
}

fn set_state(record: &mut KeyRecord, state: BacklogState, rate: RetryRate, now: u64) {
    if record.is_waiting() {
        record.parked_at = now;
    }
    (record.state, record.rate) = (state, rate);
    record.retried_at = None;
}

fn interruption_failure(record: &KeyRecord, now: u64) -> FailureRecord {
    FailureRecord {
        error: format!(
            "{MAX_INTERRUPTIONS} attempts in a row were interrupted: the worker crashed or was killed each time"
        ),
        destination: (destination_of(&record.id.destination).unwrap_or_default()).to_owned(),
        attempts: record.interrupted,
        first_at: record.oldest,
        last_at: now,
    }
}
