//! Schedules the work that frees disk space and memory: relocations, checkpoints and merges.
//!
//! The writer calls this between commits. Checkpoints and merges run on threads of their own, and relocations in small
//! steps, so requests never wait long. On a full disk the writer does wait, because the reserved space is available only
//! during its turn.

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;

use hookgate_process::clock::{Deadline, SharedClock};

use super::relocation::Relocation;
use crate::consume::SharedQueues;
use crate::storage::database::Database;
use crate::storage::error::FileError;
use crate::storage::layout::DiskSpace;
use crate::storage::log::Log;
use crate::storage::records::merge;

/// The memory of new records that causes a checkpoint, in bytes.
const RECORD_MEMORY_BYTES: usize = 4 << 20;

/// The number of new segments that causes a checkpoint.
const SEGMENTS_PER_CHECKPOINT: u32 = 8;

/// The cooldown after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// How long merges stay smaller than one that has failed.
const MERGE_BACKOFF_PERIOD: Duration = Duration::from_mins(10);

/// The pause of one kind of work after its failure, which does not delay the other kinds.
#[derive(Default)]
struct Cooldown(Option<Deadline>);

impl Cooldown {
    fn is_running(&self) -> bool {
        self.0.as_ref().is_some_and(Deadline::is_running)
    }

    /// Starts the pause and reports the error, unless the log has failed. That error is returned instead.
    fn start(
        &mut self,
        error: FileError,
        log: &Log,
        queues: &SharedQueues,
        clock: &SharedClock,
    ) -> Result<(), FileError> {
        if log.has_failed() {
            return Err(error);
        }
        tracing::error!(%error, "the database could not free disk space; no data is lost, and it will try again");
        self.0 = Some(Deadline::start(clock, RETRY_AFTER));
        queues.maintenance_failures.fetch_add(1, Relaxed);
        Ok(())
    }
}

/// A place for one background thread.
#[derive(Default)]
struct Job(Option<JoinHandle<Result<(), FileError>>>);

impl Job {
    fn start(
        &mut self,
        name: &str,
        log: &Log,
        work: impl FnOnce(&Database) -> Result<(), FileError> + Send + 'static,
    ) -> Result<(), FileError> {
        let database = Arc::clone(&log.database);
        let thread = std::thread::Builder::new()
            .name(name.into())
            .spawn(move || work(&database));
        self.0 = Some(thread.map_err(FileError::at(&log.database.layout.directory))?);
        Ok(())
    }

    fn is_idle(&self) -> bool {
        self.0.is_none()
    }

    /// Returns whether a thread has just succeeded, and waits for it if `should_wait` is true.
    fn collect(&mut self, should_wait: bool) -> Result<bool, FileError> {
        let Some(thread) = self.0.take_if(|thread| should_wait || thread.is_finished()) else {
            return Ok(false);
        };
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            .map(|()| true)
    }
}

/// The maintenance of one open database. Dropping it waits for its threads.
#[derive(Default)]
pub(super) struct Maintenance {
    checkpoint: Job,
    merge: Job,
    stop: Arc<AtomicBool>,
    /// The segment in which the last checkpoint was started.
    checkpoint_segment: u32,
    /// Whether to look for sparse segments, for deletable segments, and for files to merge.
    seeks_sparse: bool,
    seeks_unused: bool,
    seeks_merge: bool,
    /// The segments that wait for their relocation. The last is the emptiest.
    sparse: Vec<u32>,
    relocation: Option<Relocation>,
    /// The segments whose relocation has found damage. They are deleted once their messages are gone.
    damaged: Vec<u32>,
    /// The size of the latest merge, and the size to which merges are limited after its failure.
    merge_size: u64,
    merge_limit: Option<(u64, Deadline)>,
    relocation_cooldown: Cooldown,
    checkpoint_cooldown: Cooldown,
    merge_cooldown: Cooldown,
}

impl Maintenance {
    /// Makes the next steps free all space that is worth freeing.
    pub(super) fn request_cleanup(&mut self) {
        (self.seeks_sparse, self.seeks_unused, self.seeks_merge) = (true, true, true);
    }

    /// Returns whether the next step should follow without waiting for a request.
    pub(super) fn has_work(&self) -> bool {
        self.relocation.is_some() || !self.sparse.is_empty()
    }

    /// Does a bounded amount of work. Returns an error only if the log has failed.
    pub(super) fn step(
        &mut self,
        log: &mut Log,
        queues: &SharedQueues,
        clock: &SharedClock,
        is_full: bool,
    ) -> Result<(), FileError> {
        if is_full {
            // Consumers fill the reserve with their deletes, so do not wait for the next periodic cleanup.
            self.try_checkpoint(log, queues, clock, true)?;
            (self.seeks_sparse, self.relocation) = (true, None);
        }
        if !self.relocation_cooldown.is_running() {
            let mut relocation_result = self.relocate(log, queues, is_full);
            while is_full && relocation_result.is_ok() && self.relocation.is_some() {
                relocation_result = self.relocate(log, queues, true);
            }
            if let Err(error) = relocation_result {
                let failed_segment = self.relocation.take().map(|relocation| relocation.segment);
                self.damaged.extend(
                    failed_segment.filter(|_| error.reason.kind() == io::ErrorKind::InvalidData),
                );
                self.sparse.clear();
                self.relocation_cooldown.start(error, log, queues, clock)?;
            }
        }
        self.try_checkpoint(log, queues, clock, is_full)?;
        if !self.merge_cooldown.is_running()
            && let Err(error) = self.merge(log, clock.wall_ms() / 1000, is_full)
        {
            // Choosing the same files again could fail for ever, while the number of files grows.
            self.merge_limit = Some((
                self.merge_size / 2,
                Deadline::start(clock, MERGE_BACKOFF_PERIOD),
            ));
            self.merge_cooldown.start(error, log, queues, clock)?;
        }
        Ok(())
    }

    /// Starts a checkpoint if one is due. On a full disk, deletes all unused segments before it returns.
    fn try_checkpoint(
        &mut self,
        log: &mut Log,
        queues: &SharedQueues,
        clock: &SharedClock,
        is_full: bool,
    ) -> Result<(), FileError> {
        if self.checkpoint_cooldown.is_running() {
            return Ok(());
        }
        self.checkpoint(log, queues, is_full)
            .or_else(|error| self.checkpoint_cooldown.start(error, log, queues, clock))
    }

    fn relocate(
        &mut self,
        log: &mut Log,
        queues: &SharedQueues,
        is_full: bool,
    ) -> Result<(), FileError> {
        if std::mem::take(&mut self.seeks_sparse) {
            self.sparse = sparse_segments(log, queues, is_full)?;
            self.sparse
                .retain(|segment| !self.damaged.contains(segment));
        }
        if self.relocation.is_none()
            && let Some(segment) = self.sparse.pop()
            && queues.index().bytes_in(segment) > 0
        {
            self.relocation = Some(Relocation::for_segment(segment, log)?);
        }
        if let Some(relocation) = &mut self.relocation
            && !relocation.step(log, queues)?
        {
            self.relocation = None;
        }
        Ok(())
    }

    fn checkpoint(
        &mut self,
        log: &mut Log,
        queues: &SharedQueues,
        is_full: bool,
    ) -> Result<(), FileError> {
        let is_retry = self.checkpoint_cooldown.0.take().is_some();
        self.seeks_merge |= self.checkpoint.collect(is_full)?;
        if !self.checkpoint.is_idle() {
            return Ok(());
        }
        let has_unused = || {
            let index = queues.index();
            log.database.has_obsolete_files()
                || log
                    .sealed
                    .keys()
                    .any(|segment| index.bytes_in(*segment) == 0)
        };
        let is_due = is_retry
            || log.database.records.recent_bytes() >= RECORD_MEMORY_BYTES
            || log.end().segment >= self.checkpoint_segment + SEGMENTS_PER_CHECKPOINT
            || ((is_full || (!self.has_work() && std::mem::take(&mut self.seeks_unused)))
                && has_unused());
        if !is_due {
            return Ok(());
        }
        let pending_checkpoint = {
            let index = queues.index();
            log.prepare_checkpoint(index.queued_messages(), |segment| {
                index.bytes_in(segment) > 0
            })
        };
        self.checkpoint_segment = log.end().segment;
        self.checkpoint.start("store-checkpoint", log, |database| {
            database.checkpoint(pending_checkpoint)
        })?;
        self.seeks_merge |= self.checkpoint.collect(is_full)?;
        Ok(())
    }

    fn merge(&mut self, log: &Log, now: u64, is_full: bool) -> Result<(), FileError> {
        // A merge that began before the disk was full could use up the reserve.
        self.stop.store(is_full && !self.merge.is_idle(), Relaxed);
        self.seeks_merge |= match self.merge.collect(is_full) {
            Err(error) if error.reason.kind() == io::ErrorKind::Interrupted => return Ok(()),
            merged => merged?,
        };
        if !self.merge.is_idle()
            || self.stop.load(Relaxed)
            || !std::mem::take(&mut self.seeks_merge)
        {
            return Ok(());
        }
        let available_bytes = if is_full && log.database.has_snapshot() {
            0
        } else {
            DiskSpace::for_path(&log.database.layout.directory).free / 2
        };
        let limit = self
            .merge_limit
            .as_ref()
            .filter(|(_, until)| until.is_running());
        let files = log.database.records.files();
        let available_bytes = limit.map_or(available_bytes, |(size, _)| available_bytes.min(*size));
        if let Some(range) = merge::choose_files_to_merge(&files, now, available_bytes) {
            self.merge_size = files[range.clone()].iter().map(|file| file.size()).sum();
            let stop = Arc::clone(&self.stop);
            self.merge.start("store-merge", log, move |database| {
                database.merge(range, now, &stop)
            })?;
            self.seeks_merge = self.merge.collect(is_full)?;
        }
        Ok(())
    }
}

impl Drop for Maintenance {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        // The next start repeats work that has failed.
        let _ = (self.checkpoint.collect(true), self.merge.collect(true));
    }
}

/// Returns the segments whose messages are worth copying, with the emptiest last. Seals the current segment if it is
/// mostly unused, or has to be erased.
fn sparse_segments(
    log: &mut Log,
    queues: &SharedQueues,
    is_full: bool,
) -> Result<Vec<u32>, FileError> {
    if log.database.has_snapshot() {
        return Ok(Vec::new());
    }
    // Up to this share, copying a byte frees at least two.
    let is_sparse = |used: u64, size: u64| used <= size / 3;
    let end = log.end();
    let erase_before = queues.erase_before.load(Relaxed);
    if end.segment < erase_before
        || (end.offset >= log.segment_size / 8
            && is_sparse(queues.index().bytes_in(end.segment), end.offset))
    {
        log.seal()?;
    }
    let available = DiskSpace::for_path(&log.database.layout.directory)
        .free
        .saturating_sub(log.segment_size / 4);
    let index = queues.index();
    let is_worth_relocating =
        |used, size: u64| is_sparse(used, size) || (is_full && used <= size - size / 16);
    let segments = log
        .sealed
        .iter()
        .map(|(segment, size)| (*segment, index.bytes_in(*segment), *size));
    // The originals are deleted only after the copying, so an erasure may take several cleanups.
    let mut erasure_budget = if is_full { 0 } else { available / 4 };
    let mut is_erased = |segment: u32, used: u64| {
        let is_selected = segment < erase_before && erasure_budget > 0;
        if is_selected {
            erasure_budget = erasure_budget.saturating_sub(used);
        }
        is_selected
    };
    let mut sparse_segments: Vec<_> = segments
        .filter(|(segment, used, size)| {
            (1..=available).contains(used)
                && (is_worth_relocating(*used, *size) || is_erased(*segment, *used))
        })
        .collect();
    sparse_segments.sort_unstable_by_key(|(_, used, _)| Reverse(*used));
    Ok(sparse_segments
        .into_iter()
        .map(|(segment, ..)| segment)
        .collect())
}

#[cfg(test)]
mod tests;
