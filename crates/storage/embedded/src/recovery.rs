//! Reads a database's files into memory, and checks every byte that is still needed.
//!
//! A crash can leave any subset of the last commit's bytes on the disk. That commit was not acknowledged, and is
//! discarded. Invalid data anywhere else is an error, and then no file is changed.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use rayon::prelude::*;

use super::index::{IndexEntry, StoredQueues, split};
use super::progress::Progress;
use super::storage::checkpoint::{CHECKPOINT, Checkpoint, LogEnd, LogState};
use super::storage::database::Database;
use super::storage::entry::{Location, LogEntry, MessageHeader, ReceiveState};
use super::storage::error::{FileError, damage_error};
use super::storage::frame::{HEADER_SIZE, Seed, decode, invalid_frame_error};
use super::storage::layout::{DataFile, Layout, remove_file, replace_file, sync_directory};
use super::storage::log::Log;
use super::storage::records::Records;
use super::storage::records::file::RecordFile;
use super::storage::records::record::{EncodedRecord, Record};

/// The number of segments that are read in parallel.
const PARALLEL_SEGMENTS: usize = 16;

/// An upper bound on the length of the frame that ends a commit.
const MAX_COMMIT_FRAME: usize = 64;

/// Creates the files of an empty database in a directory that has no data.
pub(super) fn create(directory: &Path) -> Result<(), FileError> {
    create_with_salt(directory, uuid::Uuid::new_v4().as_u64_pair().1)
}

pub(super) fn create_with_salt(directory: &Path, salt: u64) -> Result<(), FileError> {
    std::fs::create_dir_all(directory).map_err(FileError::at(directory))?;
    let layout = Layout {
        directory: directory.to_owned(),
        salt,
    };
    let first_segment = DataFile::Segment(0);
    layout
        .create(first_segment)
        .map_err(layout.error(first_segment))?;
    sync_directory(directory)?;
    replace_file(
        &directory.join(CHECKPOINT),
        &Checkpoint {
            salt,
            ..Checkpoint::default()
        }
        .to_bytes(),
    )?;
    sync_directory(directory)
}

/// A database that has been read, but not changed.
pub(super) struct RecoveredDatabase {
    pub(super) end: LogEnd,
    pub(super) queues: StoredQueues,
    pub(super) records: Records,
    layout: Layout,
    checkpoint: Checkpoint,
    sealed: BTreeMap<u32, u64>,
    /// Where the last commit begins in the last segment, or `end.offset` if the checkpoint covers it.
    last_commit: u64,
}

/// An entry that waits for the end of its commit.
enum Change {
    Message(MessageHeader, IndexEntry),
    Received(u64, ReceiveState),
    Removed(u64),
    Record(Record),
}

impl RecoveredDatabase {
    pub(super) fn read(directory: &Path) -> Result<Self, FileError> {
        let checkpoint = Checkpoint::read(directory)?;
        let layout = Layout {
            directory: directory.to_owned(),
            salt: checkpoint.salt,
        };
        let sizes = checkpoint
            .files
            .iter()
            .map(|(_, size)| size)
            .chain(checkpoint.log.segments.values());
        let mut progress = Progress::new("checking and reading the database", sizes.sum());
        let mut files = Vec::new();
        for (number, size) in &checkpoint.files {
            files.push(Arc::new(RecordFile::open(&layout, *number, *size)?));
            progress.advance(*size);
        }
        let mut database = Self {
            end: checkpoint.log.end,
            last_commit: checkpoint.log.end.offset,
            queues: read_queues(&layout, &checkpoint.log, &mut progress)?,
            records: Records::new(files),
            sealed: checkpoint.log.segments.clone(),
            layout,
            checkpoint,
        };
        let segments = DataFile::list(directory)?
            .into_iter()
            .filter_map(|file| match file {
                DataFile::Segment(number) => Some(number),
                DataFile::Records(_) => None,
            });
        let last_segment = segments.max().unwrap_or(0);
        loop {
            let segment = database.end.segment;
            let replay_result = database.replay_segment(segment >= last_segment);
            replay_result.map_err(database.layout.error(DataFile::Segment(segment)))?;
            if segment >= last_segment {
                return Ok(database);
            }
            database.sealed.insert(segment, database.end.offset);
            (
                database.end.segment,
                database.end.offset,
                database.last_commit,
            ) = (segment + 1, 0, 0);
        }
    }

    /// Applies the commits that follow `self.end` in its segment.
    fn replay_segment(&mut self, is_last: bool) -> io::Result<()> {
        let name = DataFile::Segment(self.end.segment);
        let mut frames = self.layout.frames(name, self.end.offset)?;
        let mut changes = Vec::new();
        while let (offset, Some(payload)) = (frames.offset(), frames.try_read()?) {
            let location = Location::new(self.end.segment, offset, HEADER_SIZE + payload.len());
            let (entry, mut rest) = decode(payload)?;
            match entry {
                LogEntry::Message(header) => {
                    changes.push(Change::Message(
                        header,
                        IndexEntry::new(header, &decode(rest)?.0, location),
                    ));
                }
                LogEntry::Received(sequence, state) => {
                    changes.push(Change::Received(sequence, state));
                }
                LogEntry::Removed(sequence) => changes.push(Change::Removed(sequence)),
                LogEntry::Record => {
                    changes.push(Change::Record(EncodedRecord::take(&mut rest)?.to_record()));
                }
                LogEntry::Commit(counters) if counters.commit == self.end.counters.commit + 1 => {
                    changes.drain(..).for_each(|change| self.apply(change));
                    self.last_commit = self.end.offset;
                    (self.end.offset, self.end.counters) = (frames.offset(), counters);
                }
                LogEntry::Commit(_) => {
                    return Err(damage_error("the commits before this file are incomplete"));
                }
            }
        }
        let offset = frames.offset();
        let rest = frames.read_to_end()?;
        let is_intact = if is_last {
            !has_commit_after(
                self.end.counters.commit + 1,
                rest,
                self.layout.seed(name),
                offset,
            )
        } else {
            changes.is_empty() && self.end.offset > 0 && rest.iter().all(|byte| *byte == 0)
        };
        is_intact
            .then_some(())
            .ok_or_else(|| invalid_frame_error(offset))
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Message(header, entry) => self.queues.insert(header, entry),
            Change::Received(sequence, state) => drop(self.queues.received.insert(sequence, state)),
            Change::Removed(sequence) => self.queues.remove(sequence),
            Change::Record(record) => self.records.insert([record]),
        }
    }

    /// Removes what a crash has left behind, and opens the log for writing.
    pub(super) fn resume(self) -> Result<(Log, StoredQueues), FileError> {
        let Self {
            end,
            queues,
            records,
            layout,
            checkpoint,
            sealed,
            last_commit,
        } = self;
        // A killed process may have replaced the checkpoint without making that durable.
        sync_directory(&layout.directory)?;
        let segments = sealed
            .keys()
            .chain([&end.segment])
            .copied()
            .map(DataFile::Segment);
        let files = checkpoint
            .files
            .iter()
            .map(|(number, _)| DataFile::Records(*number));
        let needed_files: HashSet<_> = segments.chain(files).collect();
        for file in DataFile::list(&layout.directory)? {
            if !needed_files.contains(&file) {
                remove_file(&layout.path(file))?;
            }
        }
        let database = Database::new(layout, checkpoint, records, end);
        Ok((
            Log::resume(Arc::new(database), sealed, last_commit)?,
            queues,
        ))
    }
}

/// Returns whether `bytes` contain the end of a commit after number `commit`. That proves that `commit` was complete.
fn has_commit_after(commit: u64, bytes: &[u8], seed: Seed, offset: u64) -> bool {
    (0..bytes.len()).filter(|at| bytes[*at] != 0).any(|at| {
        let payload = seed.parse(&bytes[at..bytes.len().min(at + MAX_COMMIT_FRAME)], offset + at as u64);
        matches!(payload.map(decode), Some(Ok((LogEntry::Commit(found), _))) if found.commit > commit)
    })
}

/// Finds the messages that a checkpoint lists.
fn read_queues(
    layout: &Layout,
    log: &LogState,
    progress: &mut Progress,
) -> Result<StoredQueues, FileError> {
    let mut listed_bitmaps = BTreeMap::<u64, u64>::new();
    for (number, bits) in &log.messages.sequences {
        *listed_bitmaps.entry(*number).or_default() |= bits;
    }
    let read_segment = |&(&number, &size): &(&u32, &u64)| {
        read_messages(layout, number, size, &listed_bitmaps)
            .map_err(layout.error(DataFile::Segment(number)))
    };
    let mut queues = StoredQueues::default();
    queues
        .received
        .extend(log.messages.received.iter().copied());
    let segments: Vec<_> = log
        .segments
        .iter()
        .chain([(&log.end.segment, &log.end.offset)])
        .collect();
    for segments in segments.chunks(PARALLEL_SEGMENTS) {
        let found: Result<Vec<_>, _> = segments.par_iter().map(read_segment).collect();
        // A message that was relocated can occur twice. The later copy replaces the earlier one.
        for (header, entry) in found?.into_iter().flatten() {
            queues.insert(header, entry);
        }
        progress.advance(segments.iter().map(|(_, size)| *size).sum());
    }
    let expected: u64 = listed_bitmaps
        .values()
        .map(|bits| u64::from(bits.count_ones()))
        .sum();
    match queues.counts().iter().sum::<u64>() {
        found if found == expected => Ok(queues),
        found => Err(FileError::damaged(
            &layout.directory,
            format!("it has {found} of {expected} messages"),
        )),
    }
}

fn read_messages(
    layout: &Layout,
    segment: u32,
    size: u64,
    listed: &BTreeMap<u64, u64>,
) -> io::Result<Vec<(MessageHeader, IndexEntry)>> {
    let mut frames = layout.frames(DataFile::Segment(segment), 0)?;
    let mut found = Vec::new();
    while frames.offset() < size {
        let offset = frames.offset();
        let payload = frames.read()?;
        if let (LogEntry::Message(header), content) = decode(payload)?
            && let (number, bit) = split(header.sequence)
            && listed.get(&number).is_some_and(|bits| bits & bit != 0)
        {
            let location = Location::new(segment, offset, HEADER_SIZE + payload.len());
            found.push((
                header,
                IndexEntry::new(header, &decode(content)?.0, location),
            ));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
