//! The embedded store and queue: one database file that holds claims and messages, so that an event is
//! accepted in one durable transaction. It is each of the two seams alone too.
//!
//! One writer thread commits whatever waits as one batch (group commit): acceptances, settlements and sends.
//! "Processing" exists only in this process's memory. The file's lock makes that safe: a second process is
//! refused. Used as a claim store alone, a kill between send and settle therefore loses the claim: a retry
//! inside the window is deduplicated by the queue, one behind it is a second message without a flag.
//!
//! redb was chosen by measurement (32 clients, 2.5 KiB messages, fsync before each answer, interleaved runs
//! on 2 cores). Against redb's 1.0: fjall 2.7, SQLite (WAL, FULL) 1.1, LMDB 1.1 accepted events a second. But
//! with a damaged log fjall and SQLite opened without the last acknowledged events and said nothing, and LMDB
//! has no checksums and lets a second process in. redb reports damage when the check at opening is on, except
//! in the last commit before a kill; that one is found by the sequence noted beside it.

mod batch;
mod browse;
mod compaction;
mod consume;
mod file;
mod index;
mod processing;
mod record;
mod redrive;
mod reserve;
mod writer;

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use hookgate_process::clock::millis;
use hookgate_process::clock::{Deadline, SharedClock};
use redb::Database;
use tokio::sync::{mpsc, oneshot};

use crate::backend::{AcceptRequest, AcceptResult, AtomicAccept};
use crate::delivery::Message;
use crate::inspect::{Inspect, Inspection, QueueFacts};
use crate::queue::consume::QueuePolicy;
use crate::queue::{EventQueue, QueueError, SendResult};
use crate::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use consume::SharedQueues;
use file::OpenDatabase;
use processing::InFlightClaims;
use record::{EncodedMessage, RecordError, encode_claim};
use redrive::MoveTasks;
use reserve::{DiskReserve, lacks_room};
use writer::Writer;

pub use file::{DatabaseOpenError, last_sequence, try_directory};

/// Requests that may wait for the writer; more wait in their own tasks.
const WAITING: usize = 1024;

/// The queue's name, as claims record it.
pub const QUEUE_NAME: &str = "embedded";

/// The database, open as long as it works. The writer closes it after a failed commit and opens it anew.
type SharedDatabase = Arc<ArcSwapOption<Database>>;

/// Opens the database, checked.
type Opener = Box<dyn Fn() -> Result<OpenDatabase, DatabaseOpenError> + Send>;

/// The embedded store and queue.
pub struct Embedded {
    database: SharedDatabase,
    processing: Arc<InFlightClaims>,
    queues: Arc<SharedQueues>,
    moves: Arc<MoveTasks>,
    clock: SharedClock,
    writer: mpsc::Sender<WriteRequest>,
    thread: Option<JoinHandle<()>>,
}

/// What the writer is asked for, and where its result goes.
struct WriteRequest {
    ask: WriteOperation,
    result: oneshot::Sender<Result<WriteResult, StoreError>>,
}

/// What takes a transaction. Records are written by those who ask, many at once, and not by the one writer.
enum WriteOperation {
    Accept(Box<(AcceptRequest, Vec<u8>, EncodedMessage)>),
    Settle(Box<(Settlement, Vec<u8>)>),
    Forget(String, ReopenRequest),
    /// By deduplication id.
    Send(String, EncodedMessage, Deadline),
    /// To open the database again, if it is closed after an error.
    Open,
    /// On behalf of a consumer.
    Consume(consume::ConsumeOperation),
    /// To give space back, if that is due.
    Tidy,
}

impl WriteOperation {
    /// Returns the most disk space that its new message takes.
    fn disk_space(&self) -> u64 {
        match self {
            Self::Accept(accept) => accept.2.disk_space(),
            Self::Send(_, message, _) => message.disk_space(),
            Self::Settle(_) | Self::Forget(..) | Self::Open | Self::Consume(_) | Self::Tidy => 0,
        }
    }
}

/// What came of it, durably.
enum WriteResult {
    Accepted(AcceptResult),
    Settled,
    Forgotten(bool),
    Sent(SendResult),
    LeaseEnded,
    /// Nothing was written. The writer answers this as a refusal.
    DiskFull,
    Opened,
    Consumed(consume::ConsumeResult),
}

impl Embedded {
    /// Opens the database in this directory, or makes it where there has never been one, and checks all of
    /// it: what is damaged is an error, never a smaller database. `window` is how long a deduplication id is
    /// remembered beyond its claim.
    pub fn open(
        directory: &Path,
        clock: SharedClock,
        window: Duration,
    ) -> Result<Self, DatabaseOpenError> {
        Self::open_with(directory, clock, window, QueuePolicy::default())
    }

    /// Works as [`Self::open`], with another policy for consumers.
    pub fn open_with(
        directory: &Path,
        clock: SharedClock,
        window: Duration,
        policy: QueuePolicy,
    ) -> Result<Self, DatabaseOpenError> {
        let opened = match file::open(directory) {
            Err(DatabaseOpenError::Io { reason, .. })
                if lacks_room(&reason) && DiskReserve::remove(directory) =>
            {
                file::open(directory)?
            }
            opened => opened?,
        };
        let reserve = policy
            .is_consumed
            .then(|| DiskReserve::open(directory))
            .transpose();
        let reserve = reserve.unwrap_or_else(|error| {
            tracing::warn!(%error, "no disk space is set aside: a full disk will stop consumers too");
            None
        });
        let directory = directory.to_owned();
        let opener = Box::new(move || file::open(&directory));
        Self::start(opened, opener, reserve, clock, window, policy)
    }

    fn start(
        opened: OpenDatabase,
        opener: Opener,
        reserve: Option<DiskReserve>,
        clock: SharedClock,
        window: Duration,
        policy: QueuePolicy,
    ) -> Result<Self, DatabaseOpenError> {
        let queues = Arc::new(SharedQueues::new(policy));
        let loaded = queues.load(&opened.database, clock.wall_ms());
        loaded.map_err(|error| DatabaseOpenError::Unreadable(error.to_string()))?;
        let database: SharedDatabase = Arc::new(ArcSwapOption::from_pointee(opened.database));
        let (writer, requests) = mpsc::channel(WAITING);
        let processing = Arc::new(InFlightClaims::new(millis(window)));
        let mut thread = Writer {
            opener,
            database: Arc::clone(&database),
            processing: Arc::clone(&processing),
            queues: Arc::clone(&queues),
            clock: Arc::clone(&clock),
            window,
            next: opened.next,
            mark: opened.mark,
            closed: None,
            swept: None,
            reserve,
            committed_at: Instant::now(),
            failed_compaction: None,
        };
        thread.tidy(compaction::AT_START);
        Ok(Self {
            database,
            processing,
            queues,
            moves: Arc::default(),
            clock,
            writer,
            thread: Some(thread.start(requests)),
        })
    }

    /// Lets the database give space back if that is due, and does not wait for it. To be called every few seconds.
    pub fn tidy(&self) {
        let (ask, (result, _)) = (WriteOperation::Tidy, oneshot::channel());
        // A writer with that much to do has no time for it.
        let _ = self.writer.try_send(WriteRequest { ask, result });
    }

    async fn ask(&self, ask: WriteOperation) -> Result<WriteResult, StoreError> {
        let (result, answer) = oneshot::channel();
        let request = WriteRequest { ask, result };
        self.writer.send(request).await.map_err(|_| ended())?;
        answer.await.map_err(|_| ended())?
    }

    /// Returns the database. Waits for the writer where it is being compacted, or closed after an error.
    async fn database(&self) -> Result<Arc<Database>, StoreError> {
        loop {
            if let Some(database) = self.database.load_full() {
                return Ok(database);
            }
            self.ask(WriteOperation::Open).await?;
        }
    }
}

fn ended() -> StoreError {
    StoreError::Ambiguous("the writer has ended".into())
}

/// Of reading, and of what was not handed to the writer: a commit that fails is another matter.
impl From<RecordError> for StoreError {
    fn from(error: RecordError) -> Self {
        Self::Refused(error.to_string())
    }
}

fn read_claim(database: &Database, key: &str) -> Result<Option<Claim>, StoreError> {
    Ok(record::read_claim(database, key)?)
}

/// Waits for the writer, which holds the database too: only the last holder closes it cleanly.
impl Drop for Embedded {
    fn drop(&mut self) {
        let (closed, _) = mpsc::channel(1);
        drop(std::mem::replace(&mut self.writer, closed));
        // A panic in there ends the process.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl AtomicAccept for Embedded {
    async fn accept(&self, acceptance: AcceptRequest) -> Result<AcceptResult, StoreError> {
        let claim = encode_claim(&acceptance.claim)?;
        let message = EncodedMessage::of(&acceptance.message)?;
        let ask = WriteOperation::Accept(Box::new((acceptance, claim, message)));
        match self.ask(ask).await? {
            WriteResult::Accepted(accepted) => Ok(accepted),
            _ => Err(ended()),
        }
    }

    async fn forget(&self, key: &str, asked: &ReopenRequest) -> Result<bool, StoreError> {
        ClaimStore::forget(self, key, asked).await
    }

    async fn look(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        ClaimStore::look(self, key).await
    }

    fn queue_name(&self) -> &str {
        QUEUE_NAME
    }
}

impl Inspect for Embedded {
    /// Tells its limits: what could be wrong with its file, opening it has told. It takes messages of any size.
    async fn inspect(&self) -> Inspection {
        Inspection {
            findings: Vec::new(),
            // Without limits no message is ever deleted, and no claim can outlive them all.
            queue: self.queues.policy.limited().map(|retention| QueueFacts {
                retention,
                max_message: usize::MAX,
            }),
        }
    }
}

impl ClaimStore for Embedded {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        let (database, now) = (self.database().await?, self.clock.wall_ms());
        self.processing
            .claim(request, now, || read_claim(&database, &request.key))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let claim = encode_claim(&settlement.claim)?;
        let ask = WriteOperation::Settle(Box::new((settlement.clone(), claim)));
        match self.ask(ask).await? {
            WriteResult::Settled => Ok(Replication::Safely),
            _ => Err(ended()),
        }
    }

    async fn release(&self, key: &str, token: ClaimToken, how: Release) -> Result<(), StoreError> {
        self.processing.release(key, token, how);
        Ok(())
    }

    async fn forget(&self, key: &str, asked: &ReopenRequest) -> Result<bool, StoreError> {
        match self
            .ask(WriteOperation::Forget(key.to_owned(), asked.clone()))
            .await?
        {
            WriteResult::Forgotten(forgotten) => Ok(forgotten),
            _ => Err(ended()),
        }
    }

    async fn look(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let (database, now) = (self.database().await?, self.clock.wall_ms());
        self.processing
            .look(key, now, || read_claim(&database, key))
    }
}

impl EventQueue for Embedded {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        let encoded = EncodedMessage::of(message);
        let encoded = encoded.map_err(|error| QueueError::Refused(error.to_string()))?;
        let ask = WriteOperation::Send(message.deduplication_id.clone(), encoded, lease.clone());
        match self.ask(ask).await {
            Ok(WriteResult::Sent(sent)) => Ok(sent),
            Ok(WriteResult::LeaseEnded) => Err(QueueError::LeaseEnded),
            Ok(_) => Err(QueueError::Ambiguous(ended().to_string())),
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
