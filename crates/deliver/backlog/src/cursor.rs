//! Reads the entries that a key record had, a page at a time.

use crate::record::{KeyRecord, PlacedEntry};
use crate::store::{BacklogStore, after_position};
use crate::{EVENTS_PAGE_SIZE, ParkingError};

/// The size in bytes above which a page has only one entry.
const PAGE_BYTES: usize = 128 << 10;

/// A position among the entries of a record.
pub struct EntryCursor<'a> {
    record: &'a KeyRecord,
    /// No entry before this position is returned.
    pub from: String,
    page: std::vec::IntoIter<PlacedEntry>,
}

impl<'a> EntryCursor<'a> {
    /// Starts at the record's first entry.
    pub fn new(record: &'a KeyRecord) -> Self {
        Self {
            record,
            from: record.first.clone(),
            page: Vec::new().into_iter(),
        }
    }

    /// Returns the next entry.
    pub async fn next(
        &mut self,
        store: &dyn BacklogStore,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        if self.page.len() == 0 && self.from <= self.record.last {
            let limit = (PAGE_BYTES / self.record.largest.max(1)).clamp(1, EVENTS_PAGE_SIZE);
            let page = store.entries(&self.record.id, &self.from, limit).await?;
            self.page = page.into_iter();
        }
        Ok((self.page.next()).inspect(|entry| self.from = after_position(&entry.position)))
    }
}
