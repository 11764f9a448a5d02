//! Appends commits to the log, each with one write and one sync. A commit never spans two segments.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;

use super::checkpoint::{LogEnd, LogState, QueuedMessages};
use super::database::{Database, PendingCheckpoint};
use super::entry::{Counters, Location, LogEntry};
use super::error::FileError;
use super::frame::{HEADER_SIZE, encode};
use super::layout::{DataFile, DiskSpace};
use super::records::RecordMap;
use super::records::record::{EncodedRecord, RecordKey, RecordValue};

/// The size at which a segment ends, in bytes. On a small disk it is limited to 1/32 of the disk, because space is freed
/// in whole segments.
const SEGMENT_SIZE: u64 = 8 << 20;

/// Zeros that are written ahead of small commits. A sync is about twice as fast if the file does not grow, because the
/// file system then has no metadata to write.
static ZEROS: [u8; 256 << 10] = [0; _];

/// The capacity that the buffer keeps between commits.
const MAX_RETAINED_BUFFER: usize = 1 << 20;

/// The writing end of the database, with the entries of the next commit.
pub struct Log {
    pub database: Arc<Database>,
    /// The counters that the next commit saves.
    pub counters: Counters,
    /// The size of each earlier segment that may contain a queued message, by number.
    pub sealed: BTreeMap<u32, u64>,
    pub segment_size: u64,
    /// Whether zeros may be written ahead, which a full disk cannot afford.
    pub preallocates: bool,
    end: LogEnd,
    file: File,
    file_size: u64,
    buffer: Vec<u8>,
    records: RecordMap,
    has_failed: bool,
}

impl Log {
    /// Continues the log at the database's end. Discards what follows it, and makes what precedes it durable, because a
    /// killed process may have written a commit without syncing it. That commit, which begins at `last_commit`, is written
    /// again, because after a failed sync the kernel would not write it a second time.
    pub fn resume(
        database: Arc<Database>,
        sealed: BTreeMap<u32, u64>,
        last_commit: u64,
    ) -> Result<Self, FileError> {
        let end = database.end();
        let layout = &database.layout;
        let path = layout.path(DataFile::Segment(end.segment));
        let file = File::options()
            .read(true)
            .write(true)
            .open(&path)
            .map_err(FileError::at(&path))?;
        let mut last = vec![0; usize::try_from(end.offset - last_commit).unwrap_or(0)];
        file.read_exact_at(&mut last, last_commit)
            .and_then(|()| file.write_all_at(&last, last_commit))
            .map_err(FileError::at(&path))?;
        let log = Self {
            counters: end.counters,
            sealed,
            segment_size: SEGMENT_SIZE.min(DiskSpace::for_path(&layout.directory).total / 32),
            preallocates: true,
            end,
            file,
            file_size: end.offset,
            buffer: Vec::new(),
            records: RecordMap::new(),
            has_failed: false,
            database,
        };
        log.truncate()?;
        Ok(log)
    }

    /// Returns the end of the last commit.
    pub fn end(&self) -> LogEnd {
        self.end
    }

    /// Returns the size of the segments and record files that are still needed.
    pub fn stored_bytes(&self) -> u64 {
        let records: u64 = self
            .database
            .records
            .files()
            .iter()
            .map(|file| file.size())
            .sum();
        records + self.sealed.values().sum::<u64>() + self.end.offset
    }

    /// Returns the size of the entries that are not committed yet.
    pub fn uncommitted_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns whether a write has failed, after which only [`Self::truncate`] may be called.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn name(&self) -> DataFile {
        DataFile::Segment(self.end.segment)
    }

    pub fn append(&mut self, entry: LogEntry) {
        self.append_with(entry, |_| {});
    }

    /// Appends an entry, followed in the same frame by the bytes that `rest` appends.
    pub fn append_with(&mut self, entry: LogEntry, rest: impl FnOnce(&mut Vec<u8>)) -> Location {
        let entry_start = self.buffer.len();
        let seed = self.database.layout.seed(self.name());
        seed.append(&mut self.buffer, self.end.offset, |payload| {
            encode(&entry, payload);
            rest(payload);
        });
        Location::new(
            self.end.segment,
            self.end.offset + entry_start as u64,
            self.buffer.len() - entry_start,
        )
    }

    /// Sets a record. Other threads see it after the commit.
    pub fn put(&mut self, key: RecordKey, value: RecordValue) {
        self.append_with(LogEntry::Record, |payload| {
            EncodedRecord::write(&key, &value, payload);
        });
        self.records.insert(key, value);
    }

    /// Returns a record, whether or not it is committed.
    pub fn get(&self, key: &RecordKey) -> Result<Option<RecordValue>, FileError> {
        match self.records.get(key) {
            Some(value) => Ok(Some(value.clone())),
            None => self.database.records.get(key),
        }
    }

    /// Returns the payload of a frame, whether or not it is committed.
    pub fn read(&self, at: Location) -> Result<Bytes, FileError> {
        let start = u64::from(at.offset).checked_sub(self.end.offset);
        let start = start.filter(|_| at.segment == self.end.segment);
        match start.and_then(|start| usize::try_from(start).ok()) {
            Some(start) => Ok(Bytes::copy_from_slice(
                &self.buffer[start..][HEADER_SIZE..at.length as usize],
            )),
            None => self.database.read(at),
        }
    }

    /// Begins a new segment if the current one is full. Call this before the first entry of a commit.
    pub fn begin(&mut self) -> Result<(), FileError> {
        if self.end.offset < self.segment_size {
            return Ok(());
        }
        // If no file can be created, for example for lack of file descriptors, the current segment grows instead.
        self.seal()
            .or_else(|error| if self.has_failed { Err(error) } else { Ok(()) })
    }

    /// Begins a new segment, unless the current one is empty. No entries may be uncommitted.
    pub fn seal(&mut self) -> Result<(), FileError> {
        if self.end.offset == 0 {
            return Ok(());
        }
        let layout = &self.database.layout;
        let name = DataFile::Segment(self.end.segment + 1);
        let directory = File::open(&layout.directory).map_err(layout.error(name))?;
        let file = layout.create(name).map_err(layout.error(name))?;
        // Now that the next file exists, recovery would treat a torn write in the current one as damage.
        self.has_failed = true;
        directory.sync_all().map_err(layout.error(name))?;
        self.sealed.insert(self.end.segment, self.end.offset);
        (self.file, self.file_size) = (file, 0);
        (self.end.segment, self.end.offset) = (self.end.segment + 1, 0);
        self.database.set_end(self.end);
        self.has_failed = false;
        Ok(())
    }

    /// Makes the entries and counters durable. Writes nothing if nothing has changed.
    pub fn commit(&mut self) -> Result<(), FileError> {
        if self.buffer.is_empty() && self.counters == self.end.counters {
            return Ok(());
        }
        self.counters.commit += 1;
        self.append(LogEntry::Commit(self.counters));
        if let Err(reason) = self.write() {
            self.has_failed = true;
            return Err(self.database.layout.error(self.name())(reason));
        }
        self.end.offset += self.buffer.len() as u64;
        self.end.counters = self.counters;
        self.buffer.clear();
        self.buffer.shrink_to(MAX_RETAINED_BUFFER);
        self.database.set_end(self.end);
        self.database
            .records
            .insert(std::mem::take(&mut self.records));
        Ok(())
    }

    fn write(&mut self) -> io::Result<()> {
        let end = self.end.offset + self.buffer.len() as u64;
        u32::try_from(end).map_err(|_| io::ErrorKind::FileTooLarge)?;
        self.file.write_all_at(&self.buffer, self.end.offset)?;
        if end > self.file_size && self.preallocates && self.buffer.len() <= ZEROS.len() / 4 {
            let remaining_bytes =
                usize::try_from(self.segment_size.saturating_sub(end)).unwrap_or(usize::MAX);
            // The commit does not depend on the zeros.
            let written_bytes = self
                .file
                .write_at(&ZEROS[..remaining_bytes.min(ZEROS.len())], end)
                .unwrap_or(0);
            self.file_size = end + written_bytes as u64;
        }
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        #[cfg(test)]
        super::faults::before_sync(&self.database.layout.directory)?;
        self.file.sync_data()
    }

    /// Removes everything after the last commit from the file.
    ///
    /// After a failed write, this must succeed before the database is opened again. When a sync fails, Linux can keep
    /// the data readable without ever writing it, and a retry of the event would then pass for a duplicate.
    pub fn truncate(&self) -> Result<(), FileError> {
        let truncate_result = self
            .file
            .set_len(self.end.offset)
            .and_then(|()| self.sync());
        truncate_result.map_err(self.database.layout.error(self.name()))
    }

    /// Fixes the contents of a checkpoint at the last commit. `is_used` tells whether a segment contains one of the
    /// `messages`. No entries may be uncommitted.
    pub fn prepare_checkpoint(
        &mut self,
        messages: QueuedMessages,
        is_used: impl Fn(u32) -> bool,
    ) -> PendingCheckpoint {
        self.sealed.retain(|number, _| is_used(*number));
        PendingCheckpoint {
            log: Arc::new(LogState {
                end: self.end,
                segments: self.sealed.clone(),
                messages,
            }),
            records: self.database.records.freeze(),
        }
    }
}
