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
mod moves;
mod processing;
mod record;
mod reserve;
mod writer;

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use redb::Database;
use tokio::sync::{mpsc, oneshot};

use crate::backend::{Accept, Acceptance, Accepted};
use crate::clock::millis;
use crate::clock::{SharedClock, Span};
use crate::delivery::Message;
use crate::inspect::{Inspect, Inspection, QueueFacts};
use crate::queue::consume::Policy;
use crate::queue::{EventQueue, QueueError, Sent};
use crate::store::{
    Claim, ClaimRequest, ClaimStore, Claimed, Kept, Release, Reopening, Settlement, StoreError,
    Token,
};
use consume::Queues;
use file::Opened;
use moves::Moves;
use processing::Processing;
use record::{Encoded, RecordError, encode_claim};
use reserve::{Reserve, lacks_room};
use writer::Writer;

pub use file::{OpenError, last_sequence, try_directory};

/// Requests that may wait for the writer; more wait in their own tasks.
const WAITING: usize = 1024;

/// The queue's name, as claims record it.
pub const QUEUE_NAME: &str = "embedded";

/// The database, open as long as it works. The writer closes it after a failed commit and opens it anew.
type Shared = Arc<ArcSwapOption<Database>>;

/// Opens the database, checked.
type Opener = Box<dyn Fn() -> Result<Opened, OpenError> + Send>;

/// The embedded store and queue.
pub struct Embedded {
    database: Shared,
    processing: Arc<Processing>,
    queues: Arc<Queues>,
    moves: Arc<Moves>,
    clock: SharedClock,
    writer: mpsc::Sender<Request>,
    thread: Option<JoinHandle<()>>,
}

/// What the writer is asked for, and where its result goes.
struct Request {
    ask: Ask,
    result: oneshot::Sender<Result<Done, StoreError>>,
}

/// What takes a transaction. Records are written by those who ask, many at once, and not by the one writer.
enum Ask {
    Accept(Box<(Acceptance, Vec<u8>, Encoded)>),
    Settle(Box<(Settlement, Vec<u8>)>),
    Forget(String, Reopening),
    /// By deduplication id.
    Send(String, Encoded, Span),
    /// To open the database again, if it is closed after an error.
    Open,
    /// On behalf of a consumer.
    Consume(consume::Asked),
    /// To give space back, if that is due.
    Tidy,
}

impl Ask {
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
enum Done {
    Accepted(Accepted),
    Settled,
    Forgotten(bool),
    Sent(Sent),
    LeaseEnded,
    /// Nothing was written. The writer answers this as a refusal.
    DiskFull,
    Opened,
    Consumed(consume::Told),
}

impl Embedded {
    /// Opens the database in this directory, or makes it where there has never been one, and checks all of
    /// it: what is damaged is an error, never a smaller database. `window` is how long a deduplication id is
    /// remembered beyond its claim.
    pub fn open(directory: &Path, clock: SharedClock, window: Duration) -> Result<Self, OpenError> {
        Self::open_with(directory, clock, window, Policy::default())
    }

    /// Works as [`Self::open`], with another policy for consumers.
    pub fn open_with(
        directory: &Path,
        clock: SharedClock,
        window: Duration,
        policy: Policy,
    ) -> Result<Self, OpenError> {
        let opened = match file::open(directory) {
            Err(OpenError::Io { reason, .. })
                if lacks_room(&reason) && Reserve::remove(directory) =>
            {
                file::open(directory)?
            }
            opened => opened?,
        };
        let reserve = policy
            .is_consumed
            .then(|| Reserve::open(directory))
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
        opened: Opened,
        opener: Opener,
        reserve: Option<Reserve>,
        clock: SharedClock,
        window: Duration,
        policy: Policy,
    ) -> Result<Self, OpenError> {
        let queues = Arc::new(Queues::new(policy));
        let loaded = queues.load(&opened.database, clock.wall_ms());
        loaded.map_err(|error| OpenError::Unreadable(error.to_string()))?;
        let database: Shared = Arc::new(ArcSwapOption::from_pointee(opened.database));
        let (writer, requests) = mpsc::channel(WAITING);
        let processing = Arc::new(Processing::new(millis(window)));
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
        let (ask, (result, _)) = (Ask::Tidy, oneshot::channel());
        // A writer with that much to do has no time for it.
        let _ = self.writer.try_send(Request { ask, result });
    }

    async fn ask(&self, ask: Ask) -> Result<Done, StoreError> {
        let (result, answer) = oneshot::channel();
        let request = Request { ask, result };
        self.writer.send(request).await.map_err(|_| ended())?;
        answer.await.map_err(|_| ended())?
    }

    /// Returns the database. Waits for the writer where it is being compacted, or closed after an error.
    async fn database(&self) -> Result<Arc<Database>, StoreError> {
        loop {
            if let Some(database) = self.database.load_full() {
                return Ok(database);
            }
            self.ask(Ask::Open).await?;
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

impl Accept for Embedded {
    async fn accept(&self, acceptance: Acceptance) -> Result<Accepted, StoreError> {
        let claim = encode_claim(&acceptance.claim)?;
        let message = Encoded::of(&acceptance.message)?;
        let ask = Ask::Accept(Box::new((acceptance, claim, message)));
        match self.ask(ask).await? {
            Done::Accepted(accepted) => Ok(accepted),
            _ => Err(ended()),
        }
    }

    async fn forget(&self, key: &str, asked: &Reopening) -> Result<bool, StoreError> {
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
    async fn claim(&self, request: &ClaimRequest) -> Result<Claimed, StoreError> {
        let (database, now) = (self.database().await?, self.clock.wall_ms());
        self.processing
            .claim(request, now, || read_claim(&database, &request.key))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Kept, StoreError> {
        let claim = encode_claim(&settlement.claim)?;
        let ask = Ask::Settle(Box::new((settlement.clone(), claim)));
        match self.ask(ask).await? {
            Done::Settled => Ok(Kept::Safely),
            _ => Err(ended()),
        }
    }

    async fn release(&self, key: &str, token: Token, how: Release) -> Result<(), StoreError> {
        self.processing.release(key, token, how);
        Ok(())
    }

    async fn forget(&self, key: &str, asked: &Reopening) -> Result<bool, StoreError> {
        match self.ask(Ask::Forget(key.to_owned(), asked.clone())).await? {
            Done::Forgotten(forgotten) => Ok(forgotten),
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
    async fn send(&self, message: &Message, lease: &Span) -> Result<Sent, QueueError> {
        let encoded = Encoded::of(message);
        let encoded = encoded.map_err(|error| QueueError::Refused(error.to_string()))?;
        let ask = Ask::Send(message.deduplication_id.clone(), encoded, lease.clone());
        match self.ask(ask).await {
            Ok(Done::Sent(sent)) => Ok(sent),
            Ok(Done::LeaseEnded) => Err(QueueError::LeaseEnded),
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
