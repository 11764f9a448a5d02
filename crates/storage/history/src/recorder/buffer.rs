//! The records that wait for the writer, the gap that has yet to be stored, and a change of the store.

use std::collections::{HashMap, VecDeque};

use crate::record::Record;
use crate::settings::{Location, Retention};
use crate::store::gaps::Gap;

/// The size of the waiting records in bytes up to which any tenant can add more.
const MAX_BYTES: usize = 32 << 20;

/// Further room, of which each tenant gets only a part, so that one tenant's flood does not displace the others' records.
const RESERVE_BYTES: usize = 8 << 20;

/// The size in bytes at which a batch is full. It limits the time that one transaction takes.
const BATCH_BYTES: usize = 4 << 20;

/// Failures that are less than this many milliseconds apart belong to one gap.
const GAP_MERGE_WINDOW_MS: u64 = 60_000;

/// A store, with its limits if this process creates and maintains it.
pub(super) type Target = (Location, Option<Retention>);

/// A new target, or none to stop recording.
pub(super) struct Change(pub Option<Target>);

#[derive(Default)]
pub(super) struct Buffer {
    records: VecDeque<Record>,
    bytes: usize,
    /// The bytes that each tenant has added since the buffer became full.
    reserve_use: HashMap<String, usize>,
    /// The number of records that have ever been added.
    pushed: u64,
    is_urgent: bool,
    /// The latest gap, with its id in the store.
    gap: Option<(i64, Gap)>,
    stored_gap: Option<(i64, Gap)>,
    pub change: Option<Change>,
    pub is_closed: bool,
    /// Asks the writer to store all counts once it has taken the last record.
    pub are_counts_due: bool,
}

/// Records that the writer has taken.
pub(super) struct Batch {
    pub records: Vec<Record>,
    pub bytes: usize,
    /// The number of records that have ever been added, up to the last of these.
    pub end: u64,
    /// Whether all counts are to be stored after these records.
    pub are_counts_due: bool,
}

impl Buffer {
    /// Adds a record, and returns whether to wake the writer. Returns the record if there is no room.
    pub fn push(&mut self, record: Record) -> Result<bool, Box<Record>> {
        let size = record.size();
        if self.bytes + size > MAX_BYTES && !self.take_reserve(record.tenant(), size) {
            return Err(record.into());
        }
        self.records.push_back(record);
        (self.bytes, self.pushed) = (self.bytes + size, self.pushed + 1);
        Ok(self.records.len() == 1 || (self.bytes >= BATCH_BYTES && self.request_flush().1))
    }

    /// Returns whether a tenant may add `size` bytes to the full buffer. It must leave twice as much as it takes.
    fn take_reserve(&mut self, tenant: &str, size: usize) -> bool {
        let used_reserve_bytes = self.reserve_use.get(tenant).copied().unwrap_or(0) + size;
        let has_capacity = self.bytes + size + 2 * used_reserve_bytes <= MAX_BYTES + RESERVE_BYTES;
        if has_capacity {
            self.reserve_use
                .insert(tenant.to_owned(), used_reserve_bytes);
        }
        has_capacity
    }

    /// Marks the records as urgent. Returns the number of all records so far, and whether to wake the writer.
    pub fn request_flush(&mut self) -> (u64, bool) {
        (
            self.pushed,
            !self.records.is_empty() && !std::mem::replace(&mut self.is_urgent, true),
        )
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns whether the writer has work that must not wait for more records.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent || self.is_closed || self.are_counts_due || self.change.is_some()
    }

    pub fn take_batch(&mut self) -> Batch {
        let mut records = Vec::with_capacity(self.records.len());
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(record) = self.records.pop_front()
        {
            bytes += record.size();
            records.push(record);
        }
        (self.bytes, self.is_urgent) = (self.bytes - bytes, !self.records.is_empty());
        if self.bytes < MAX_BYTES {
            self.reserve_use.clear();
        }
        Batch {
            records,
            bytes,
            end: self.pushed - self.records.len() as u64,
            are_counts_due: self.records.is_empty() && std::mem::take(&mut self.are_counts_due),
        }
    }

    /// Returns whether the next batch can take all records.
    pub fn fits_in_one_batch(&self) -> bool {
        self.bytes < BATCH_BYTES
    }

    /// Adds the period from `from` to `now`, and a number of lost records, to the gap.
    pub fn extend_gap(&mut self, from: u64, now: u64, lost: u64) {
        let is_unstored = self.unstored_gap().is_some();
        let current_gap = self
            .gap
            .filter(|(_, gap)| is_unstored || now < gap.to + GAP_MERGE_WINDOW_MS);
        let (id, gap) = current_gap.unwrap_or_else(|| {
            (
                fastrand::i64(..),
                Gap {
                    from,
                    to: now,
                    lost: 0,
                },
            )
        });
        self.gap = Some((
            id,
            Gap {
                from: gap.from.min(from),
                to: gap.to.max(now),
                lost: gap.lost + lost,
            },
        ));
    }

    pub fn unstored_gap(&self) -> Option<(i64, Gap)> {
        self.gap.filter(|_| self.gap != self.stored_gap)
    }

    pub fn forget_gap(&mut self) {
        self.gap = None;
    }

    pub fn mark_gap_stored(&mut self, gap: (i64, Gap)) {
        self.stored_gap = Some(gap);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DeliveryRecord;

    #[test]
    fn a_flood_leaves_room_for_the_records_of_other_tenants() {
        let record = |source: &str| {
            Record::Delivery(DeliveryRecord {
                source: source.into(),
                rejection: vec![0; 100_000],
                ..DeliveryRecord::default()
            })
        };
        let mut buffer = Buffer::default();
        for _ in 0..30 {
            while buffer.push(record("busy/a")).is_ok() {}
            assert!(buffer.push(record("busy/b")).is_err());
            assert!(buffer.push(record("quiet/a")).is_ok());
            assert!(buffer.bytes <= MAX_BYTES + RESERVE_BYTES);
            buffer.take_batch();
        }
    }
}
