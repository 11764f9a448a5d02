//! Damages stored events for tests.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "only tests use this module"
)]

use redb::ReadableTable as _;

use super::FileParking;
use super::backlog_tables::BACKLOG_EVENTS;

impl FileParking {
    /// Changes a bit in the last byte of `text`, in each event that contains it.
    pub fn damage(&self, text: &str) {
        let table = BACKLOG_EVENTS;
        let old_table = self.snapshot().unwrap().open_table(table).unwrap();
        let write_result = self.file.transact(|transaction| {
            for row in old_table.iter()? {
                let (key, value) = row?;
                let mut bytes = value.value().to_vec();
                if let Some(start) = str::from_utf8(&bytes).unwrap().find(text) {
                    bytes[start + text.len() - 1] ^= 1;
                    transaction
                        .open_table(table)?
                        .insert(key.value(), &*bytes)?;
                }
            }
            Ok(())
        });
        write_result.unwrap();
    }
}
