//! Defines the backlog's tables in the parking file, and applies writes to them.

use std::collections::BTreeMap;

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::KeyRecord;
use hookgate_backlog::store::{BacklogWrite, KeyChange};
use redb::{ReadableTable as _, Table, TableDefinition, WriteTransaction};

use super::tables::{PROGRESS, from_json};

type Pair = (&'static str, &'static str);
type EntryKey = (&'static str, &'static str, &'static str);
type TimeKey = (&'static str, u64, &'static str);

/// Key records as JSON, indexed by ordering key and destination.
pub const BACKLOG_KEYS: TableDefinition<'_, Pair, &[u8]> = TableDefinition::new("backlog-keys");
/// Entries, indexed by ordering key, destination and position.
pub const BACKLOG_EVENTS: TableDefinition<'_, EntryKey, &[u8]> =
    TableDefinition::new("backlog-events");
/// The waiting keys, as destination, due time and ordering key.
pub const BACKLOG_DUE: TableDefinition<'_, TimeKey, ()> = TableDefinition::new("backlog-due");
/// The waiting keys, as destination, time of the first entry and ordering key.
pub const BACKLOG_OLDEST: TableDefinition<'_, TimeKey, ()> = TableDefinition::new("backlog-oldest");
/// The keys that are not waiting, as ordering key and destination.
pub const BACKLOG_PARKED: TableDefinition<'_, Pair, ()> = TableDefinition::new("backlog-parked");
/// The number of entries of waiting keys, indexed by destination and tenant.
pub const BACKLOG_TOTALS: TableDefinition<'_, Pair, u64> = TableDefinition::new("backlog-totals");
/// The backlog's settings by name.
pub const BACKLOG_SETTINGS: TableDefinition<'_, &str, &str> =
    TableDefinition::new("backlog-settings");

/// The backlog's tables, open for writing.
pub(super) struct BacklogTables<'a> {
    keys: Table<'a, Pair, &'static [u8]>,
    events: Table<'a, EntryKey, &'static [u8]>,
    due: Table<'a, TimeKey, ()>,
    oldest: Table<'a, TimeKey, ()>,
    parked: Table<'a, Pair, ()>,
    totals: Table<'a, Pair, u64>,
    progress: Table<'a, &'static str, &'static [u8]>,
    pub settings: Table<'a, &'static str, &'static str>,
}

impl<'a> BacklogTables<'a> {
    /// Opens the tables, and creates those that are missing.
    pub fn open(transaction: &'a WriteTransaction) -> Result<Self, ParkingError> {
        Ok(Self {
            keys: transaction.open_table(BACKLOG_KEYS)?,
            events: transaction.open_table(BACKLOG_EVENTS)?,
            due: transaction.open_table(BACKLOG_DUE)?,
            oldest: transaction.open_table(BACKLOG_OLDEST)?,
            parked: transaction.open_table(BACKLOG_PARKED)?,
            totals: transaction.open_table(BACKLOG_TOTALS)?,
            progress: transaction.open_table(PROGRESS)?,
            settings: transaction.open_table(BACKLOG_SETTINGS)?,
        })
    }

    /// Applies each write whose condition holds, and returns which ones were applied.
    pub fn write(&mut self, writes: &[BacklogWrite]) -> Result<Vec<bool>, ParkingError> {
        let mut applied_flags = Vec::new();
        let mut differences = BTreeMap::new();
        for write in writes {
            if let Some(change) = &write.change {
                if !self.apply_change(change)? {
                    applied_flags.push(false);
                    continue;
                }
                change.count(&mut differences);
            }
            match &write.progress {
                Some((idempotency_key, done)) if done.is_empty() => {
                    drop(self.progress.remove(&**idempotency_key)?);
                }
                Some((idempotency_key, done)) => drop(
                    self.progress
                        .insert(&**idempotency_key, &*serde_json::to_vec(done)?)?,
                ),
                None => {}
            }
            applied_flags.push(true);
        }
        for (total, difference) in differences
            .into_iter()
            .filter(|(_, difference)| *difference != 0)
        {
            let old_total = self.totals.get(total)?.map_or(0, |events| events.value());
            match old_total.saturating_add_signed(difference) {
                0 => self.totals.remove(total)?,
                events => self.totals.insert(total, events)?,
            };
        }
        Ok(applied_flags)
    }

    fn apply_change(&mut self, change: &KeyChange) -> Result<bool, ParkingError> {
        let id @ (key, destination) = (&*change.id.key, &*change.id.destination);
        let stored_record = self
            .keys
            .get(id)?
            .map(|found| from_json::<KeyRecord>(found.value()));
        if stored_record.transpose()?.map(|record| record.version) != change.expected_version() {
            return Ok(false);
        }
        match &change.after {
            Some(after) => self.keys.insert(id, &*serde_json::to_vec(after)?)?,
            None => self.keys.remove(id)?,
        };
        if let Some((position, bytes)) = &change.add {
            self.events
                .insert((key, destination, &**position), &**bytes)?;
        }
        for (position, _) in &change.remove {
            self.events.remove((key, destination, &**position))?;
        }
        let records = [change.before.as_ref(), change.after.as_ref()];
        let waiting = records.map(|record| record.filter(|record| record.is_waiting()));
        let indexes = [
            (&mut self.due, waiting.map(|record| Some(record?.due))),
            (&mut self.oldest, waiting.map(|record| Some(record?.oldest))),
        ];
        for (index, [before, after]) in indexes
            .into_iter()
            .filter(|(_, [before, after])| before != after)
        {
            if let Some(time) = before {
                index.remove((destination, time, key))?;
            }
            if let Some(time) = after {
                index.insert((destination, time, key), ())?;
            }
        }
        match records.map(|record| record.is_some_and(|record| !record.is_waiting())) {
            [false, true] => drop(self.parked.insert(id, ())?),
            [true, false] => drop(self.parked.remove(id)?),
            _ => {}
        }
        Ok(true)
    }
}
