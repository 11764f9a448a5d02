//! The transitions that remove entries.

use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use hookgate_policy::log_target;

use super::{KeyBacklog, RemovalReason, set_state};
use crate::ParkingError;
use crate::record::{BacklogState, KeyRecord, PlacedEntry, RetryRate};
use crate::store::{KeyChange, after_position};
use crate::usage::stored_bytes;

/// The maximum number of entries that one write removes. A DynamoDB transaction has at most 100 items, and an entry at
/// most four.
const MAX_REMOVED_ENTRIES: usize = 20;

/// The total size of the removed entries, in bytes, at which a write is full. A DynamoDB transaction is limited to 4 MB.
const MAX_REMOVED_BYTES: usize = 2 << 20;

impl KeyBacklog {
    /// Removes an entry. Without the lease, does so only if it was delivered or its tenant was deleted. With `continues_in`,
    /// keeps the lease if the key is still in that state, and returns the new first entry if there is one. Otherwise releases
    /// the lease.
    pub async fn remove(
        &mut self,
        entry: &PlacedEntry,
        reason: RemovalReason,
        continues_in: Option<BacklogState>,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let position = &*entry.position;
        let is_final = matches!(
            reason,
            RemovalReason::Delivered | RemovalReason::TenantDeleted
        );
        while let Some(mut record) = self
            .corrected_record()
            .filter(|_| is_final || self.is_leased())
        {
            let now = wall_ms();
            // Since `entry` was read, the event may have been handed over and back, which changes its time and its size.
            let stored_size = if record.first == position && record.oldest == entry.entry.added_at {
                Some(entry.size)
            } else {
                let stored_entry = self.entry_at_or_after(position).await?;
                let stored_entry =
                    stored_entry.filter(|stored_entry| stored_entry.position == position);
                stored_entry.map(|stored_entry| stored_entry.size)
            };
            let is_stored = stored_size.is_some();
            let removed_entries =
                Vec::from_iter(stored_size.map(|size| (position.to_owned(), size)));
            if let Some(size) = stored_size {
                let remaining_events = record.events.saturating_sub(1);
                record
                    .usage
                    .remove(stored_bytes(&entry.entry.event, size), remaining_events);
            }
            let keeps_lease = self.is_leased() && is_stored && continues_in == Some(record.state);
            if keeps_lease {
                self.grant_lease(&mut record, now);
            } else if self.is_leased() {
                (record.lease, record.due) = (None, now);
            }
            if let Some(next) = self.remove_from(record, removed_entries, reason).await? {
                return Ok(next.filter(|_| keeps_lease));
            }
        }
        Ok(None)
    }

    /// Removes stored entries and writes `record` with its new count. Returns `None` after a conflict, and otherwise the
    /// new first entry if the first one has changed. No other function removes entries.
    async fn remove_from(
        &mut self,
        mut record: KeyRecord,
        remove: Vec<(String, usize)>,
        reason: RemovalReason,
    ) -> Result<Option<Option<PlacedEntry>>, ParkingError> {
        let is_removed = |position: &str| remove.iter().any(|(removed, _)| removed == position);
        let mut next_entry = None;
        record.events = record.events.saturating_sub(remove.len() as u64);
        record.failure.take_if(|(position, _)| is_removed(position));
        while record.events > 0 && is_removed(&record.first) {
            let Some(found) = self
                .entry_at_or_after(&after_position(&record.first))
                .await?
            else {
                self.refresh().await?;
                return if self
                    .record
                    .as_ref()
                    .is_some_and(|stored| stored.version == record.version)
                {
                    Err(self.missing_entry_error())
                } else {
                    Ok(None)
                };
            };
            (record.oldest, record.interrupted) = (found.entry.added_at.min(record.written_at), 0);
            record.first.clone_from(&found.position);
            next_entry = Some(found);
        }
        tracing::trace!(target: log_target::EVENTS, id = ?self.id, ?remove, ?reason, "removing entries");
        let change = KeyChange {
            remove,
            ..self.record_change((record.events > 0).then_some(record))
        };
        Ok(self.apply(change, None).await?.then_some(next_entry))
    }

    /// Applies an operator's change to a key that is parked or being retried: removes the entries at `positions`, and
    /// then sets the state. A worker that has the lease keeps it. Returns the removed events, without their bodies.
    pub async fn change_parked(
        &mut self,
        mut positions: &[String],
        state: BacklogState,
        rate: RetryRate,
        retried_at: Option<u64>,
    ) -> Result<Vec<Event>, ParkingError> {
        let mut removed_events = Vec::new();
        while let Some(mut record) = self
            .corrected_record()
            .filter(|record| !record.is_waiting())
        {
            let mut entries_to_remove = Vec::new();
            let mut events = Vec::new();
            let mut bytes = 0;
            let mut examined_count = 0;
            while examined_count < positions.len()
                && entries_to_remove.len() < MAX_REMOVED_ENTRIES
                && bytes < MAX_REMOVED_BYTES
            {
                let position = &positions[examined_count];
                examined_count += 1;
                if let Some(found) = self
                    .entry_at_or_after(position)
                    .await?
                    .filter(|found| found.position == *position)
                {
                    bytes += found.size;
                    entries_to_remove.push((found.position, found.size));
                    let remaining = record.events.saturating_sub(entries_to_remove.len() as u64);
                    record
                        .usage
                        .remove(stored_bytes(&found.entry.event, found.size), remaining);
                    events.push(Event {
                        body: String::new(),
                        sequence: position.clone(),
                        ..found.entry.event
                    });
                }
            }
            // Until the last removal, a retry could deliver the entries that are about to be removed.
            let is_last = examined_count == positions.len();
            set_state(
                &mut record,
                if is_last { state } else { BacklogState::Parked },
                rate,
                wall_ms(),
            );
            record.retried_at = retried_at;
            if self
                .remove_from(record, entries_to_remove, RemovalReason::DroppedByOperator)
                .await?
                .is_some()
            {
                removed_events.append(&mut events);
                positions = &positions[examined_count..];
                if is_last {
                    break;
                }
            }
        }
        Ok(removed_events)
    }
}
