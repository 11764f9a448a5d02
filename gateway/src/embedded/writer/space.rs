//! The writer's care for disk space, between its transactions: it lends the reserve, and compacts the database.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_process::clock::Deadline;
use redb::Database;

use super::Writer;
use crate::embedded::compaction::StoredBytes;
use crate::embedded::record::{self, RecordError};

/// The longest wait for readers to finish before a compaction.
const READERS: Duration = Duration::from_millis(50);

/// The time without a compaction after one has failed.
const RETRY_AFTER: Duration = Duration::from_mins(1);

impl Writer {
    /// Runs `work`, and tells it whether the disk is too full for so many new bytes. It may use the reserve then.
    pub(super) fn with_room(&mut self, bytes: u64, work: impl FnOnce(&mut Self, bool)) {
        let is_full = self
            .reserve
            .as_mut()
            .is_some_and(|reserve| reserve.lend_if_full(bytes));
        work(self, is_full);
        if let Some(reserve) = &mut self.reserve {
            reserve.take_back();
        }
    }

    /// Looks at the disk, and compacts the database if that is due after so long without a commit.
    pub(in crate::embedded) fn tidy(&mut self, idle: Duration) {
        self.with_room(0, |writer, is_full| {
            writer.queues.index().is_disk_full = is_full;
            let rests = writer
                .failed_compaction
                .as_ref()
                .is_some_and(Deadline::is_running);
            let due = writer
                .stored()
                .filter(|stored| !rests && stored.is_due(idle, is_full));
            if let Some(Err(error)) = due.map(|stored| writer.compact(stored)) {
                tracing::error!(%error, "the database could not be compacted; it is opened again");
                writer.failed_compaction = Some(Deadline::start(&writer.clock, RETRY_AFTER));
                // It logs its own failure.
                let _ = writer.open();
            }
        });
    }

    fn stored(&self) -> Option<StoredBytes> {
        let (database, messages) = (self.database.load_full()?, self.queues.index().bytes());
        record::stored(&database, messages).ok()
    }

    /// Compacts in place, by transactions that outlive a kill like any other. An error leaves the database closed.
    fn compact(&self, stored: StoredBytes) -> Result<(), RecordError> {
        let _compacting = self.queues.compacting.lock();
        let Some(mut database) = self.take_database() else {
            return Ok(());
        };
        tracing::info!(
            bytes = stored.now,
            peak = stored.peak,
            "compacting the database"
        );
        let began = Instant::now();
        database.compact()?;
        record::change(&database, |tables| tables.set_peak(stored.now))?;
        self.database.store(Some(Arc::new(database)));
        tracing::info!(took = ?began.elapsed(), "the database is compacted");
        Ok(())
    }

    /// Takes the database from its readers, or leaves it to them if they need too long.
    fn take_database(&self) -> Option<Database> {
        let (mut shared, began) = (self.database.swap(None)?, Instant::now());
        while began.elapsed() < READERS {
            match Arc::try_unwrap(shared) {
                Ok(database) => return Some(database),
                Err(read) => shared = read,
            }
            std::thread::yield_now();
        }
        self.database.store(Some(shared));
        None
    }
}
