//! The part of the database that all threads share: reads, checkpoints, merges and snapshots.
//!
//! A new file is synced before the checkpoint names it, and an old one is deleted only after a checkpoint without it is
//! durable. A crash can therefore leave only unnamed files behind, which the next start removes.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hookgate_interfaces::failpoint;

use super::checkpoint::{CHECKPOINT, Checkpoint, LogEnd, LogState};
use super::entry::Location;
use super::error::FileError;
use super::frame::HEADER_SIZE;
use super::layout::{DataFile, Layout, remove_file, replace_file, sync_directory};
use super::records::file::{RecordFile, RecordFileWriter};
use super::records::merge::MergedRecords;
use super::records::{RecordMap, Records};

/// The maximum number of segments that stay open for reading.
const MAX_OPEN_SEGMENTS: usize = 16;

pub struct Database {
    /// Where the files are.
    pub layout: Layout,
    pub records: Records,
    end: Mutex<LogEnd>,
    open_segments: Mutex<VecDeque<(u32, Arc<File>)>>,
    /// Locked while the checkpoint file is replaced. The writer thread never takes this lock.
    saved: Mutex<SavedState>,
    next_file: AtomicU32,
    has_obsolete_files: AtomicBool,
    /// Each snapshot holds a clone, which it takes while `saved` is locked.
    snapshots: Arc<()>,
}

struct SavedState {
    checkpoint: Checkpoint,
    /// The files that the checkpoint no longer needs.
    obsolete: Vec<DataFile>,
}

/// A checkpoint whose contents are fixed, but not written yet. At most one may exist.
pub struct PendingCheckpoint {
    pub(super) log: Arc<LogState>,
    pub(super) records: Arc<RecordMap>,
}

/// The files that make up the database at one commit. No file is deleted while this value exists, unless the database
/// is reopened.
pub struct FileSnapshot {
    /// Where the files are.
    pub layout: Layout,
    /// The contents of the checkpoint file.
    pub checkpoint: Vec<u8>,
    /// Each file, with the maximum number of bytes to copy from it.
    pub files: Vec<(DataFile, u64)>,
    _postpones_deletion: Arc<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Database {
    pub fn new(layout: Layout, checkpoint: Checkpoint, records: Records, end: LogEnd) -> Self {
        Self {
            layout,
            records,
            end: Mutex::new(end),
            open_segments: Mutex::default(),
            next_file: AtomicU32::new(checkpoint.next_file),
            saved: Mutex::new(SavedState {
                checkpoint,
                obsolete: Vec::new(),
            }),
            has_obsolete_files: AtomicBool::new(false),
            snapshots: Arc::default(),
        }
    }

    /// Returns the end of the last durable commit.
    pub fn end(&self) -> LogEnd {
        *lock(&self.end)
    }

    pub(super) fn set_end(&self, end: LogEnd) {
        *lock(&self.end) = end;
    }

    /// Returns the payload of a committed frame. Fails with `NotFound` if its segment has been deleted.
    pub fn read(&self, at: Location) -> Result<Bytes, FileError> {
        let name = DataFile::Segment(at.segment);
        let read_frame = |file: Arc<File>| {
            self.layout
                .seed(name)
                .read(&file, at.offset.into(), at.length)
        };
        let frame = self
            .segment(at.segment)
            .and_then(read_frame)
            .map_err(self.layout.error(name))?;
        Ok(Bytes::from(frame).slice(HEADER_SIZE..))
    }

    fn segment(&self, number: u32) -> io::Result<Arc<File>> {
        let mut open_segments = lock(&self.open_segments);
        if let Some((_, file)) = open_segments.iter().find(|(open, _)| *open == number) {
            return Ok(Arc::clone(file));
        }
        let path = self.layout.path(DataFile::Segment(number));
        let file = Arc::new(File::open(&path).or_else(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                return Err(error);
            }
            // The process may have run out of file descriptors.
            open_segments.clear();
            File::open(&path)
        })?);
        open_segments.truncate(MAX_OPEN_SEGMENTS - 1);
        open_segments.push_front((number, Arc::clone(&file)));
        Ok(file)
    }

    /// Writes a checkpoint, and deletes the segments that it does not need.
    pub fn checkpoint(&self, pending: PendingCheckpoint) -> Result<(), FileError> {
        let PendingCheckpoint { log, records } = pending;
        let file = self.write_records(|file| {
            records
                .iter()
                .try_for_each(|(key, value)| file.add(key, value))
        })?;
        self.save(Some(log), None, file)?;
        self.records.release_frozen();
        Ok(())
    }

    /// Replaces adjacent record files with one that omits the records which may be discarded at `now`, in seconds. At
    /// most one merge may run. It fails with `Interrupted` once `stop` is set.
    pub fn merge(&self, range: Range<usize>, now: u64, stop: &AtomicBool) -> Result<(), FileError> {
        // These handles outlive the deletion, so that this thread, and not a reader, waits for the space to be freed.
        let record_files = self.records.files();
        let mut inputs = record_files[range.clone()].to_vec();
        inputs.retain(|file| file.expired_at > now);
        let mut records = MergedRecords::new(&inputs, Vec::new());
        let file = self.write_records(|file| {
            while let Some((key, value)) = records.read()? {
                if stop.load(Relaxed) {
                    return Err(FileError::at(&self.layout.directory)(
                        io::ErrorKind::Interrupted.into(),
                    ));
                }
                if value.keep_until > now {
                    file.add(&key, &value)?;
                }
            }
            Ok(())
        })?;
        self.save(None, Some(range), file)
    }

    /// Writes a durable record file. Leaves no file if there is no record, or after an error.
    fn write_records(
        &self,
        fill: impl FnOnce(&mut RecordFileWriter) -> Result<(), FileError>,
    ) -> Result<Option<Arc<RecordFile>>, FileError> {
        let number = self.next_file.fetch_add(1, Relaxed);
        let write_result = RecordFileWriter::create(&self.layout, number).and_then(|mut writer| {
            fill(&mut writer)?;
            let file = writer.finish()?;
            sync_directory(&self.layout.directory)?;
            Ok(file.map(Arc::new))
        });
        if !matches!(write_result, Ok(Some(_))) {
            let _ = remove_file(&self.layout.path(DataFile::Records(number)));
        }
        write_result
    }

    /// Replaces the checkpoint file. `added` takes the place of the `replaced` record files, or else becomes the newest.
    fn save(
        &self,
        log: Option<Arc<LogState>>,
        replaced: Option<Range<usize>>,
        added: Option<Arc<RecordFile>>,
    ) -> Result<(), FileError> {
        let saved = &mut *lock(&self.saved);
        let mut files = self.records.files().to_vec();
        let replaced = replaced.unwrap_or(files.len()..files.len());
        let replaced: Vec<_> = files.splice(replaced, added.clone()).collect();
        let old_log = Arc::clone(&saved.checkpoint.log);
        let checkpoint = Checkpoint {
            salt: self.layout.salt,
            next_file: self.next_file.load(Relaxed),
            files: files
                .iter()
                .map(|file| (file.number, file.size()))
                .collect(),
            log: log.unwrap_or_else(|| Arc::clone(&old_log)),
        };
        failpoint::here(failpoint::BEFORE_CHECKPOINT);
        if let Err(error) = replace_file(
            &self.layout.directory.join(CHECKPOINT),
            &checkpoint.to_bytes(),
        ) {
            let _ =
                added.map(|file| remove_file(&self.layout.path(DataFile::Records(file.number))));
            return Err(error);
        }
        self.records.set_files(files);
        let segments = old_log
            .segments
            .keys()
            .copied()
            .chain(old_log.end.segment..checkpoint.log.end.segment);
        let unused_segments =
            segments.filter(|number| !checkpoint.log.segments.contains_key(number));
        saved
            .obsolete
            .extend(unused_segments.map(DataFile::Segment));
        saved
            .obsolete
            .extend(replaced.iter().map(|file| DataFile::Records(file.number)));
        saved.checkpoint = checkpoint;
        let delete_result =
            sync_directory(&self.layout.directory).and_then(|()| self.delete(&mut saved.obsolete));
        self.has_obsolete_files
            .store(!saved.obsolete.is_empty(), Relaxed);
        delete_result
    }

    fn delete(&self, obsolete: &mut Vec<DataFile>) -> Result<(), FileError> {
        while let Some(&file) = obsolete.last().filter(|_| !self.has_snapshot()) {
            failpoint::here(failpoint::BEFORE_RECLAIM);
            remove_file(&self.layout.path(file))?;
            obsolete.pop();
            let mut open_segments = lock(&self.open_segments);
            let position = open_segments
                .iter()
                .position(|(number, _)| DataFile::Segment(*number) == file);
            // Closing the last handle frees the space, which readers must not wait for.
            let _closed = position.and_then(|at| open_segments.remove(at));
            drop(open_segments);
        }
        Ok(())
    }

    pub fn has_snapshot(&self) -> bool {
        Arc::strong_count(&self.snapshots) > 1
    }

    /// Returns whether a checkpoint would delete files that an earlier one had to leave.
    pub fn has_obsolete_files(&self) -> bool {
        self.has_obsolete_files.load(Relaxed) && !self.has_snapshot()
    }

    /// Takes a snapshot of all committed data. Blocks while a checkpoint is saved.
    pub fn snapshot(&self) -> FileSnapshot {
        let saved = lock(&self.saved);
        let checkpoint = &saved.checkpoint;
        let end = self.end();
        let segments = checkpoint
            .log
            .segments
            .iter()
            .map(|(number, size)| (*number, *size));
        let later_segments =
            (checkpoint.log.end.segment..end.segment).map(|number| (number, u64::MAX));
        let segments = segments
            .chain(later_segments)
            .chain([(end.segment, end.offset)]);
        let records = checkpoint
            .files
            .iter()
            .map(|(number, size)| (DataFile::Records(*number), *size));
        FileSnapshot {
            layout: self.layout.clone(),
            checkpoint: checkpoint.to_bytes(),
            files: segments
                .map(|(number, size)| (DataFile::Segment(number), size))
                .chain(records)
                .collect(),
            _postpones_deletion: Arc::clone(&self.snapshots),
        }
    }
}
