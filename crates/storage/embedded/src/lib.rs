//! The embedded claim store and queue.
//!
//! One database holds both claims and messages, so an event is accepted in a single durable transaction. The
//! database can also be used as only a claim store or only a queue.
//!
//! A single writer thread commits all pending acceptances, settlements and sends as one batch (group commit). Claims
//! that are being processed exist only in memory. This is safe because the file lock keeps a second process from
//! opening the database. When the database is used only as a claim store, killing the process between send and settle
//! therefore loses the claim. The queue then deduplicates a retry within its deduplication window, but a later retry
//! produces a second message without the `possible-duplicate` flag.
//!
//! The module `storage` has the files, `recovery` reads them at startup, and `index` tracks the queued messages in memory.

mod batch;
mod browse;
mod claim_usage;
mod consume;
mod error;
mod file;
mod format1;
pub mod identity;
mod index;
mod lock;
pub mod loss;
pub mod lost_claims;
mod migration;
pub mod pointers;
mod processing;
mod progress;
mod record;
mod recovery;
mod redrive;
pub mod repair;
mod reserve;
mod retention;
mod sequence;
pub mod snapshot;
mod storage;
mod writer;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use consume::SharedQueues;
pub use error::DatabaseOpenError;
use file::DataDirectory;
pub use file::{needs_migration, probe_directory};
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::inspect::{Inspect, Inspection, QueueFacts};
use hookgate_interfaces::queue::consume::QueuePolicy;
use hookgate_interfaces::queue::{EventQueue, QueueError, SendResult, TenantId};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept};
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock, millis};
use processing::InFlightClaims;
use record::{RecordError, claim_key, decode_claim};
use redrive::MoveTasks;
use reserve::{DiskReserve, is_out_of_space};
pub use sequence::last_sequence;
use storage::database::Database;
use tokio::sync::{mpsc, oneshot};
use writer::{Writer, WriterContext};

/// The capacity of the channel to the writer thread. When it is full, callers wait in their own tasks.
const WRITER_CHANNEL_CAPACITY: usize = 1024;

/// The name that identifies the embedded queue in claim records.
pub const QUEUE_NAME: &str = "embedded";

/// The shared database handle, which is empty while the database is closed. The writer closes the database after a
/// failed commit and reopens it later.
type SharedDatabase = Arc<ArcSwapOption<Database>>;

/// The embedded claim store and queue.
pub struct Embedded {
    database: SharedDatabase,
    processing: Arc<InFlightClaims>,
    queues: Arc<SharedQueues>,
    moves: Arc<MoveTasks>,
    clock: SharedClock,
    writer: mpsc::Sender<WriteRequest>,
    thread: Option<JoinHandle<()>>,
}

/// An operation for the writer thread, and the channel for its result.
struct WriteRequest {
    operation: WriteOperation,
    result: WriteResultSender,
}

type WriteResultSender = oneshot::Sender<Result<WriteResult, StoreError>>;

/// An operation that the writer thread performs.
enum WriteOperation {
    Accept(Box<AcceptRequest>),
    Settle(Box<Settlement>),
    Forget(String, ReopenRequest),
    /// Enqueues a message, unless the lease has expired.
    Send(Message, Deadline),
    /// Makes the sequence numbers of new messages higher than this one.
    ContinueAfter(u64),
    /// Reopens the database if it was closed after an error.
    Open,
    /// Performs an operation for a consumer.
    Consume(consume::ConsumeOperation),
    /// Saves the retention clock and frees disk space, if either is due.
    Maintain,
}

impl WriteOperation {
    /// Returns the message that this operation may add.
    fn into_message(self) -> Option<Message> {
        match self {
            Self::Accept(accept) => Some(accept.message),
            Self::Send(message, _) => Some(message),
            _ => None,
        }
    }

    /// Returns about how much disk space this operation's new message needs, or 0 if it adds no message.
    fn disk_space(&self) -> u64 {
        /// A generous allowance for the attributes and the claim.
        const OVERHEAD_BYTES: u64 = 4 << 10;
        match self {
            Self::Accept(accept) => accept.message.body.len() as u64 + OVERHEAD_BYTES,
            Self::Send(message, _) => message.body.len() as u64 + OVERHEAD_BYTES,
            Self::Settle(_)
            | Self::Forget(..)
            | Self::ContinueAfter(_)
            | Self::Open
            | Self::Consume(_)
            | Self::Maintain => 0,
        }
    }
}

/// The result of a write operation, which is returned only after the commit.
enum WriteResult {
    Accepted(AcceptResult),
    Settled,
    Forgotten(bool),
    Sent(SendResult),
    LeaseEnded,
    /// Nothing was written because the disk is full. The writer converts this into [`StoreError::Refused`].
    DiskFull,
    Opened,
    Consumed(consume::ConsumeResult),
}

impl Embedded {
    /// Opens the database in `directory`, or creates it if the directory has never held one.
    ///
    /// All files are checked, and damage causes an error instead of silent data loss. `window` is the deduplication
    /// window: how long the queue remembers a deduplication id independently of its claim.
    pub fn open(
        directory: &Path,
        clock: SharedClock,
        window: Duration,
    ) -> Result<Self, DatabaseOpenError> {
        Self::open_with(directory, clock, window, QueuePolicy::default())
    }

    /// Like [`Self::open`], but with the given queue policy instead of the default.
    pub fn open_with(
        directory: &Path,
        clock: SharedClock,
        window: Duration,
        policy: QueuePolicy,
    ) -> Result<Self, DatabaseOpenError> {
        let data_directory = DataDirectory::lock(directory)?;
        let window = millis(window);
        let needs_space = |error: &DatabaseOpenError| match error {
            DatabaseOpenError::Io { reason, .. } => is_out_of_space(reason),
            other => matches!(other, DatabaseOpenError::NoSpaceToMigrate(_)),
        };
        let open_database = match data_directory.open(window) {
            Err(error) if needs_space(&error) && DiskReserve::remove(directory) => {
                data_directory.open(window)?
            }
            opened => opened?,
        };
        let reserve = policy
            .is_consumed
            .then(|| DiskReserve::open(directory))
            .transpose();
        let reserve = reserve.unwrap_or_else(|error| {
            tracing::warn!(%error, "disk space could not be reserved: a full disk will stop consumers too");
            None
        });
        let (writer, requests) = mpsc::channel(WRITER_CHANNEL_CAPACITY);
        let context = WriterContext {
            database: Arc::default(),
            processing: Arc::new(InFlightClaims::new(window)),
            queues: Arc::new(SharedQueues::new(policy)),
            clock: Arc::clone(&clock),
            window,
            reserve,
            directory: data_directory,
        };
        Ok(Self {
            database: Arc::clone(&context.database),
            processing: Arc::clone(&context.processing),
            queues: Arc::clone(&context.queues),
            moves: Arc::default(),
            clock,
            writer,
            thread: Some(Writer::new(context, open_database).start(requests)),
        })
    }

    /// Asks the writer to save the retention clock and to free disk space if either is due, without waiting for it. Call
    /// this every few seconds.
    pub fn request_maintenance(&self) {
        let operation = WriteOperation::Maintain;
        let (result, _) = oneshot::channel();
        // If the channel is full, the writer is busy, and then does this by itself.
        let _ = self.writer.try_send(WriteRequest { operation, result });
    }

    /// Starts to rewrite all current segments, so that no file has a message that has been deleted by now.
    pub async fn erase_deleted(&self) -> Result<(), StoreError> {
        let current_segment = self.database().await?.end().segment;
        self.queues
            .erase_before
            .fetch_max(current_segment + 1, Relaxed);
        self.request_maintenance();
        Ok(())
    }

    /// Returns the total size of the messages and dead letters of each tenant that has any.
    pub fn bytes_by_tenant(&self) -> HashMap<TenantId, u64> {
        self.queues.index().bytes_by_tenant()
    }

    /// Makes the sequence numbers of new messages higher than `sequence`.
    pub async fn continue_after(&self, sequence: u64) -> Result<(), StoreError> {
        if self.database().await?.end().counters.next <= sequence {
            self.submit(WriteOperation::ContinueAfter(sequence)).await?;
        }
        Ok(())
    }

    /// Returns the size of the database's files, and the number of failed attempts to free space.
    pub fn storage_statistics(&self) -> (u64, u64) {
        let queues = &self.queues;
        (
            queues.stored_bytes.load(Relaxed),
            queues.maintenance_failures.load(Relaxed),
        )
    }

    async fn submit(&self, operation: WriteOperation) -> Result<WriteResult, StoreError> {
        let (result, receiver) = oneshot::channel();
        let request = WriteRequest { operation, result };
        self.writer
            .send(request)
            .await
            .map_err(|_| writer_stopped_error())?;
        receiver.await.map_err(|_| writer_stopped_error())?
    }

    /// Returns the database handle. Waits for the writer if the database was closed after an error.
    async fn database(&self) -> Result<Arc<Database>, StoreError> {
        loop {
            if let Some(database) = self.database.load_full() {
                return Ok(database);
            }
            self.submit(WriteOperation::Open).await?;
        }
    }
}

fn writer_stopped_error() -> StoreError {
    StoreError::Ambiguous("the database writer thread has stopped".into())
}

/// This conversion is for errors from reading, or from before a request reaches the writer, when nothing has changed. A
/// failed commit is ambiguous and must not use it.
impl From<RecordError> for StoreError {
    fn from(error: RecordError) -> Self {
        Self::Refused(error.to_string())
    }
}

fn read_claim(database: &Database, key: &str) -> Result<Option<Claim>, StoreError> {
    let stored_value = database
        .records
        .get(&claim_key(key))
        .map_err(RecordError::from)?;
    Ok(stored_value
        .as_ref()
        .map(decode_claim)
        .transpose()
        .map_err(RecordError::from)?)
}

/// Waits for the writer thread to exit, which unlocks the directory.
impl Drop for Embedded {
    fn drop(&mut self) {
        let (closed, _) = mpsc::channel(1);
        drop(std::mem::replace(&mut self.writer, closed));
        // The result can be ignored, because a panic in the writer aborts the process.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl AtomicAccept for Embedded {
    async fn accept(&self, acceptance: AcceptRequest) -> Result<AcceptResult, StoreError> {
        let operation = WriteOperation::Accept(Box::new(acceptance));
        match self.submit(operation).await? {
            WriteResult::Accepted(accepted) => Ok(accepted),
            _ => Err(writer_stopped_error()),
        }
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        ClaimStore::forget(self, key, request).await
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        ClaimStore::get_claim(self, key).await
    }

    fn queue_name(&self) -> &str {
        QUEUE_NAME
    }
}

impl Inspect for Embedded {
    /// Reports the queue's limits; there is no limit on message size. There are no findings, because any problem with
    /// the file was reported when it was opened.
    async fn inspect(&self) -> Inspection {
        Inspection {
            findings: Vec::new(),
            // If retention never takes effect, messages never expire, so there is no retention period for the claim TTL
            // to exceed.
            queue: self
                .queues
                .policy
                .effective_retention()
                .map(|retention| QueueFacts {
                    retention,
                    max_message: usize::MAX,
                }),
        }
    }
}

impl ClaimStore for Embedded {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        let database = self.database().await?;
        let now = self.clock.wall_ms();
        self.processing
            .claim(request, now, || read_claim(&database, &request.key))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let operation = WriteOperation::Settle(Box::new(settlement.clone()));
        match self.submit(operation).await? {
            WriteResult::Settled => Ok(Replication::Durable),
            _ => Err(writer_stopped_error()),
        }
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        self.processing.release(key, token, mode);
        Ok(())
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        match self
            .submit(WriteOperation::Forget(key.to_owned(), request.clone()))
            .await?
        {
            WriteResult::Forgotten(forgotten) => Ok(forgotten),
            _ => Err(writer_stopped_error()),
        }
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let database = self.database().await?;
        let now = self.clock.wall_ms();
        self.processing
            .get_claim(key, now, || read_claim(&database, key))
    }

    fn search(&self, event: &EventKey) -> Result<Option<Vec<String>>, StoreError> {
        let found = self.ids_with_content(event);
        found
            .map(Some)
            .map_err(|error| StoreError::Refused(error.to_string()))
    }
}

impl EventQueue for Embedded {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        let operation = WriteOperation::Send(message.clone(), lease.clone());
        match self.submit(operation).await {
            Ok(WriteResult::Sent(sent)) => Ok(sent),
            Ok(WriteResult::LeaseEnded) => Err(QueueError::LeaseEnded),
            Ok(_) => Err(QueueError::Ambiguous(writer_stopped_error().to_string())),
            Err(StoreError::Refused(reason)) => Err(QueueError::Refused(reason)),
            Err(StoreError::Busy(reason)) => Err(QueueError::Busy(reason)),
            Err(StoreError::Ambiguous(reason)) => Err(QueueError::Ambiguous(reason)),
        }
    }

    fn name(&self) -> &str {
        QUEUE_NAME
    }
}

#[cfg(test)]
mod tests;
