//! The single writer thread. It collects pending requests into a batch, commits the batch with one sync, and then
//! returns the results.
//!
//! After a failed commit, the batch may or may not be on the disk. Each of its requests therefore fails with an ambiguous
//! error, and the database is reopened before the next batch. A panic in this thread aborts the process, and the next
//! start checks the files.

mod relocation;
mod space;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use hookgate_interfaces::failpoint;
use hookgate_interfaces::store::StoreError;
use hookgate_process::clock::{Deadline, SharedClock};
use space::Maintenance;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::mpsc::{self};

use super::batch::WriteBatch;
use super::consume::SharedQueues;
use super::consume::waiting::NewMessages;
use super::error::DatabaseOpenError;
use super::file::{DataDirectory, OpenDatabase};
use super::processing::InFlightClaims;
use super::record::RecordError;
use super::reserve::{DiskReserve, is_out_of_space};
use super::sequence::SequenceFile;
use super::storage::log::Log;
use super::{SharedDatabase, WriteOperation, WriteRequest, WriteResult, WriteResultSender};

/// The maximum number of requests in one commit, and the size of its messages after which it takes no more.
const MAX_BATCH_SIZE: usize = 256;
const BATCH_BYTES: u64 = 2 << 20;
/// The cooldown before an unusable database is reopened.
const REOPEN_AFTER: Duration = Duration::from_secs(1);
/// How long the removal of expired messages pauses after all of them have been removed.
const SWEEP_AFTER: Duration = Duration::from_secs(1);
/// The longest time between two cleanups while requests arrive.
const CLEAN_UP_AFTER: Duration = Duration::from_secs(5);

/// The state that the writer has whether or not the database is open.
pub(super) struct WriterContext {
    pub(super) database: SharedDatabase,
    pub(super) processing: Arc<InFlightClaims>,
    pub(super) queues: Arc<SharedQueues>,
    pub(super) clock: SharedClock,
    /// How long a deduplication id is remembered, in milliseconds.
    pub(super) window: u64,
    /// The reserved disk space, or `None` if consuming is disabled or the reserve could not be created.
    pub(super) reserve: Option<DiskReserve>,
    pub(super) directory: DataDirectory,
}

pub(super) struct Writer {
    maintenance: Maintenance,
    log: Log,
    mark: SequenceFile,
    closed: Option<ClosedState>,
    /// The time until which the removal of expired messages is paused.
    swept: Option<Deadline>,
    cleaned_up_at: Instant,
    /// Declared last, so that the directory stays locked until the maintenance has stopped.
    context: WriterContext,
}

/// The error that closed the database, and the cooldown before it is reopened.
struct ClosedState {
    reason: String,
    cooldown: Option<Deadline>,
    /// True if the segment has reached the process's limit on the size of a file.
    needs_new_segment: bool,
}

/// The outcome of a commit.
struct Committed {
    /// The result of each request, with the sequence number of the first message that it has added.
    results: Vec<(WriteResult, Option<u64>)>,
    /// The waiting receives that have joined the commit.
    receives: Vec<(WriteResultSender, WriteResult)>,
}

impl Writer {
    pub(super) fn new(context: WriterContext, opened: OpenDatabase) -> Self {
        let (log, mark) = context.publish(opened);
        let mut writer = Self {
            maintenance: Maintenance::default(),
            log,
            mark,
            closed: None,
            swept: None,
            cleaned_up_at: Instant::now(),
            context,
        };
        writer.run_iteration(Vec::new(), 0, true);
        writer
    }

    /// Starts the writer thread. It exits after the last sender has been dropped and all pending requests have been
    /// processed.
    pub(super) fn start(mut self, mut requests: mpsc::Receiver<WriteRequest>) -> JoinHandle<()> {
        let run = move || {
            if catch_unwind(AssertUnwindSafe(|| self.run(&mut requests))).is_err() {
                tracing::error!(
                    "the embedded store's writer failed; the next start checks the file"
                );
                std::process::abort();
            }
        };
        std::thread::Builder::new()
            .name("store-writer".into())
            .spawn(run)
            .expect("failed to spawn the embedded store's writer thread")
    }

    fn run(&mut self, requests: &mut mpsc::Receiver<WriteRequest>) {
        loop {
            let mut next_request = match requests.try_recv() {
                Ok(request) => Some(request),
                Err(TryRecvError::Empty) if self.maintenance.has_work() => None,
                Err(_) => match requests.blocking_recv() {
                    None => return self.save_counters(true),
                    request => request,
                },
            };
            let mut batch = Vec::with_capacity(MAX_BATCH_SIZE.min(requests.len() + 1));
            let mut bytes = 0;
            let mut is_cleanup_due = self.cleaned_up_at.elapsed() >= CLEAN_UP_AFTER;
            while let Some(request) = next_request.take() {
                bytes += request.operation.disk_space();
                match request.operation {
                    WriteOperation::Maintain => is_cleanup_due = true,
                    _ => batch.push(request),
                }
                if batch.len() < MAX_BATCH_SIZE && bytes < BATCH_BYTES {
                    next_request = requests.try_recv().ok();
                }
            }
            self.run_iteration(batch, bytes, is_cleanup_due);
        }
    }

    /// Serves a batch that needs `bytes` of disk space, and does some maintenance. If the disk is too full, the reserved
    /// space is available meanwhile.
    fn run_iteration(&mut self, batch: Vec<WriteRequest>, bytes: u64, cleans_up: bool) {
        let is_full = self
            .context
            .reserve
            .as_mut()
            .is_some_and(|reserve| reserve.release_if_disk_full(bytes));
        self.log.preallocates = !is_full;
        if cleans_up {
            self.cleaned_up_at = Instant::now();
            self.context.queues.index().is_disk_full = is_full;
            if let Some(reserve) = &mut self.context.reserve {
                reserve.grow_for_checkpoint(self.context.queues.index().received_count());
            }
            self.save_counters(false);
            self.maintenance.request_cleanup();
            self.context
                .queues
                .stored_bytes
                .store(self.log.stored_bytes(), Relaxed);
        }
        if !batch.is_empty() {
            self.serve_batch(batch, is_full);
        }
        let WriterContext { queues, clock, .. } = &self.context;
        if self.closed.is_none()
            && let Err(error) = self.maintenance.step(&mut self.log, queues, clock, is_full)
        {
            self.close(&error.into(), is_full);
        }
        if let Some(reserve) = &mut self.context.reserve {
            reserve.restore();
        }
    }

    /// Saves changed counters in a commit of their own. The retention clock matters only while messages are waiting.
    fn save_counters(&mut self, is_closing: bool) {
        let mut index = self.context.queues.index();
        if self.closed.is_some() || index.is_disk_full {
            return;
        }
        index.tick(self.context.clock.monotonic());
        if !index.is_empty()
            && let Some(reading) = index.retention.take_unsaved(is_closing)
        {
            self.log.counters.retention_clock = reading;
        }
        drop(index);
        if let Err(error) = self.log.begin().and_then(|()| self.log.commit()) {
            self.close(&error.into(), false);
        }
    }

    fn serve_batch(&mut self, batch: Vec<WriteRequest>, is_full: bool) {
        if let Err(reason) = self.ensure_open() {
            return send_errors(batch, || StoreError::Refused(reason.clone()));
        }
        match self.commit(&batch, is_full) {
            Ok(committed) => {
                failpoint::here(failpoint::AFTER_COMMIT);
                send_results(batch, committed);
            }
            Err(error) => {
                self.close(&error, is_full);
                send_errors(batch, || StoreError::Ambiguous(error.to_string()));
            }
        }
    }

    /// Reopens the database if it was closed after an error and the cooldown has passed.
    fn ensure_open(&mut self) -> Result<(), String> {
        let Some(closed) = &mut self.closed else {
            return Ok(());
        };
        if closed.cooldown.as_ref().is_some_and(Deadline::is_running) {
            return Err(format!(
                "the database is closed after an error: {}",
                closed.reason
            ));
        }
        let reopen = || -> Result<_, DatabaseOpenError> {
            self.log.truncate()?;
            let mut open_database = self.context.directory.reopen()?;
            if closed.needs_new_segment {
                open_database.log.seal()?;
            }
            Ok(open_database)
        };
        match reopen() {
            Ok(opened) => {
                tracing::warn!("the database is open again");
                (self.log, self.mark) = self.context.publish(opened);
                self.log.preallocates = false;
                self.closed = None;
                Ok(())
            }
            Err(error) => {
                tracing::error!(%error, "the database cannot be opened again");
                closed.cooldown = Some(Deadline::start(&self.context.clock, REOPEN_AFTER));
                closed.reason = error.to_string();
                Err(error.to_string())
            }
        }
    }

    fn close(&mut self, error: &RecordError, is_full: bool) {
        let WriterContext {
            database,
            reserve,
            clock,
            ..
        } = &mut self.context;
        database.store(None);
        // The process may stop before it reopens the database, which tries this again.
        let _ = self.log.truncate();
        tracing::error!(%error, "a commit failed; nothing of it was acknowledged");
        self.maintenance = Maintenance::default();
        let mut closed = ClosedState {
            reason: error.to_string(),
            cooldown: Some(Deadline::start(clock, REOPEN_AFTER)),
            needs_new_segment: false,
        };
        if let RecordError::File(error) = error {
            closed.needs_new_segment = error.reason.kind() == io::ErrorKind::FileTooLarge;
            if let Some(reserve) = reserve
                .as_mut()
                .filter(|_| is_out_of_space(&error.reason) && !is_full)
            {
                // Reject new events for a while. That makes it safe to skip the cooldown, so that consumers do not wait.
                reserve.record_write_failure(clock);
                closed.cooldown = None;
            }
        }
        self.closed = Some(closed);
    }

    fn commit(
        &mut self,
        requests: &[WriteRequest],
        is_full: bool,
    ) -> Result<Committed, RecordError> {
        failpoint::here(failpoint::BEFORE_COMMIT);
        self.log.begin()?;
        let context = &self.context;
        let counters_before = self.log.end().counters;
        let mut index = context.queues.index();
        index.is_disk_full = is_full;
        index.tick(context.clock.monotonic());
        let mut batch = WriteBatch {
            log: &mut self.log,
            processing: &context.processing,
            index: &mut index,
            now: context.clock.wall_ms(),
            window: context.window,
            accepted: Vec::new(),
        };
        let mut results = Vec::with_capacity(requests.len());
        for request in requests {
            let next = batch.log.counters.next;
            let result = batch.apply_operation(&request.operation)?;
            results.push((result, (batch.log.counters.next > next).then_some(next)));
        }
        if !self.swept.as_ref().is_some_and(Deadline::is_running) && !batch.sweep() {
            self.swept = Some(Deadline::start(&context.clock, SWEEP_AFTER));
        }
        let receives = context.queues.lock_waiting().serve(&mut batch)?;
        let accepted = batch.accepted;
        // A new message is saved together with the clock, so that its reading is never ahead of the saved one.
        if let Some(reading) = index
            .retention
            .take_unsaved(self.log.uncommitted_bytes() > 0)
        {
            self.log.counters.retention_clock = reading;
        }
        drop(index);
        failpoint::here(failpoint::INSIDE_COMMIT);
        self.log.commit()?;
        // Remove the in-memory claims only after the commit. A claim request reads the database and then the in-memory
        // table, and must find the event in at least one of them.
        for key in accepted {
            context.processing.remove(key);
        }
        if self.log.counters != counters_before
            && let Err(error) = self.mark.set(self.log.counters)
        {
            tracing::warn!(%error, "the last sequence number could not be written to the SEQUENCE file");
        }
        Ok(Committed { results, receives })
    }
}

impl WriterContext {
    /// Makes a newly opened database available to readers.
    fn publish(&self, opened: OpenDatabase) -> (Log, SequenceFile) {
        let OpenDatabase {
            mut log,
            queues,
            mark,
        } = opened;
        self.queues.load(queues, &mut log.counters, &self.clock);
        self.database.store(Some(Arc::clone(&log.database)));
        (log, mark)
    }
}

/// Sends each request its result. If a caller has stopped waiting, its operation still took effect.
fn send_results(batch: Vec<WriteRequest>, committed: Committed) {
    let mut messages = NewMessages::default();
    let send = |messages: &mut NewMessages, sender: WriteResultSender, mut result| {
        messages.hand_over(&mut result);
        let _ = sender.send(match result {
            WriteResult::DiskFull => Err(StoreError::Refused("the disk is full".into())),
            result => Ok(result),
        });
    };
    for (request, (result, added)) in batch.into_iter().zip(committed.results) {
        if let Some((sequence, message)) = added.zip(request.operation.into_message()) {
            messages.push(sequence, message);
        }
        send(&mut messages, request.result, result);
    }
    for (sender, result) in committed.receives {
        send(&mut messages, sender, result);
    }
}

fn send_errors(batch: Vec<WriteRequest>, error: impl Fn() -> StoreError) {
    for request in batch {
        let _ = request.result.send(Err(error()));
    }
}
