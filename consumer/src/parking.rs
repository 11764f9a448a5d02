//! What failed: parked keys with all their events in order, and which destinations of an event under way are done.
//!
//! A key is parked by the event that failed; every later event of the key is stored behind it, durably, before its
//! message is deleted. A key is unparked in the transaction that removes its last event, so no event can fall between.
//! An event that leaves before its message is known to be deleted is remembered as finished: it may come again.

pub mod command;
pub mod dynamodb;
pub mod file;
pub mod postgres;

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::outcome::Failure;
use command::{Audit, Change};

/// In the place of destinations' names: nothing is left to do about the event, whatever routes say.
pub const FINISHED: &str = "*";

/// Added to an event's sequence while another event has that place. A queue that was made anew repeats sequences.
const NEXT_PLACE: char = '+';

/// The events that are read at once from a key. Each may have 1 MiB.
pub(crate) const EVENTS_PAGE: usize = 50;

/// The keys that are read at once.
pub(crate) const KEYS_PAGE: usize = 1_000;

/// The pause between two pages. In DynamoDB they share a partition's capacity with the lookup of every event.
const PAGE_REST: Duration = Duration::from_millis(100);

/// Why what is parked cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ParkingError {
    /// Another process has the file.
    #[error(
        "{} is open in another process\nhint: stop the other worker, or give this one its own `parking.path`",
        _0.display()
    )]
    InUse(PathBuf),
    /// The directory cannot be made, or the file may not be written.
    #[error("cannot use {}: {reason}\nhint: check `parking.path`, and that this user may write there", path.display())]
    Unusable {
        /// The directory or the file.
        path: PathBuf,
        /// The system's word for it.
        reason: std::io::Error,
    },
    /// The file cannot be read or written.
    #[error(
        "the parking database failed: {0}\nhint: nothing is acknowledged until it works again; check the disk of \
         `parking.path` and its free space"
    )]
    Database(String),
    /// The file is not as it was written.
    #[error(
        "the parking database is damaged: {0}\nhint: keep a copy of `parking.path`, and restore it from a backup"
    )]
    Damaged(String),
    /// The file was removed or replaced under the worker.
    #[error(
        "{} is no longer the file that this worker opened\nhint: put it back; a worker that is restarted \
         without it knows nothing of what was parked",
        _0.display()
    )]
    Gone(PathBuf),
    /// The table does not answer, or refuses.
    #[error(
        "the parking table {table} failed: {reason}\nhint: nothing is acknowledged until it works again; check \
         `parking.table`, the region, and that this worker may use it"
    )]
    Table {
        /// Its name.
        table: String,
        /// What it said.
        reason: String,
    },
    /// The database does not answer, or refuses.
    #[error("the parking in PostgreSQL failed: {0}")]
    Postgres(#[from] Failure),
    /// A record cannot be read.
    #[error("a record of what is parked is damaged: {0}")]
    Record(#[from] serde_json::Error),
}

/// How an event failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRecord {
    /// What the last attempt said.
    pub error: String,
    /// The destination that failed; empty where none was called.
    pub destination: String,
    /// Attempts in all.
    pub attempts: u32,
    /// When the first one was made, in ms since 1970.
    pub first_at: u64,
    /// When the last one was made, in ms since 1970.
    pub last_at: u64,
}

/// A parked event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkedEvent {
    /// The event, whole.
    pub event: Event,
    /// When it was parked, in ms since 1970.
    pub parked_at: u64,
    /// How it failed; `None` where it only waits for one before it.
    pub failed: Option<FailureRecord>,
    /// Destinations that are done.
    #[serde(default)]
    pub done: Vec<String>,
    /// Whether its message is certainly deleted. Until then it may come again.
    #[serde(default)]
    pub acknowledged: bool,
}

/// What is to become of a parked key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyState {
    /// It waits for somebody.
    Parked,
    /// Its events are tried again, in order.
    Retry,
}

impl KeyState {
    /// Returns its name in records and output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Retry => "retry",
        }
    }
}

/// A parked key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Whether it is being retried.
    pub state: KeyState,
    /// Since when it has been parked, in ms since 1970.
    pub since: u64,
    /// Events a second of a retry; 0 for as fast as can be.
    #[serde(default)]
    pub rate: u32,
    /// Set where the rate holds for all such keys together.
    #[serde(default)]
    pub shares_rate: bool,
    /// How many of its events are parked.
    #[serde(default)]
    pub events: u64,
}

/// How much is parked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ParkedTotals {
    /// Keys.
    pub keys: u64,
    /// Events.
    pub events: u64,
    /// Since when the oldest key has been parked, in ms since 1970.
    pub oldest: Option<u64>,
}

impl ParkedTotals {
    /// Counts one more key.
    #[must_use]
    pub fn with(self, key: &Key) -> Self {
        Self {
            keys: self.keys + 1,
            events: self.events + key.events,
            oldest: Some(self.oldest.map_or(key.since, |since| since.min(key.since))),
        }
    }
}

/// Where what failed is kept.
///
/// # Cancel safety
///
/// A call that is dropped may have been carried out whole, or not at all. Each may be made again.
///
/// # What this does not do
///
/// It does not deliver, or decide what is parked: [`crate::work`] does. It deletes nothing by age.
pub trait Parking: Send + Sync + 'static {
    /// Parks an event that failed, and its key with it. One that is parked already, as a dead letter that comes again, stays
    /// as it is, and so does a retry that is under way.
    fn park(
        &self,
        parked: &ParkedEvent,
        now: u64,
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Stores an event after the others of its key, where that is parked. `false` where it is not. One that is stored
    /// already, as after a kill, is stored once.
    fn follow(
        &self,
        event: &Event,
        now: u64,
    ) -> impl Future<Output = Result<bool, ParkingError>> + Send;

    /// Returns a key, or `None` if it is not parked.
    fn key(&self, group: &str) -> impl Future<Output = Result<Option<Key>, ParkingError>> + Send;

    /// Returns the next keys by name. Fewer than `limit` are the last ones.
    fn keys(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(String, Key)>, ParkingError>> + Send;

    /// Returns a key's next events after a sequence, in order. Fewer than `limit` are the last ones.
    fn events(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<ParkedEvent>, ParkingError>> + Send;

    /// Takes a key that is to be tried again, or goes on having it, for [`TAKEN`]. Returns `None` if it is not to be
    /// tried again any more, or another worker has it.
    fn take(
        &self,
        group: &str,
        now: u64,
    ) -> impl Future<Output = Result<Option<Key>, ParkingError>> + Send;

    /// Removes an event that nothing is left to do about. Whether its key is unparked by that.
    fn finish(
        &self,
        group: &str,
        sequence: &str,
    ) -> impl Future<Output = Result<bool, ParkingError>> + Send;

    /// Notes that the message of an event that was parked is deleted: it does not come again.
    fn acknowledged(&self, event: &Event) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Notes that a parked event failed again, and stops the retry of its key. One that was dropped meanwhile stays away.
    fn fail_again(
        &self,
        parked: &ParkedEvent,
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Returns the destinations of an event that are done.
    fn done(
        &self,
        known_by: &str,
    ) -> impl Future<Output = Result<Vec<String>, ParkingError>> + Send;

    /// Notes which destinations of an event are done.
    fn progress(
        &self,
        known_by: &str,
        done: &[String],
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Forgets what is done of an event that is acknowledged.
    fn forget(&self, known_by: &str) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Changes keys as an operator asks. It may be cut off midway, but never before its audit record is durable. A
    /// worker that has taken one of the keys keeps it.
    fn change(&self, change: &Change) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Returns the latest audit records, the newest first.
    fn audit(&self, limit: usize) -> impl Future<Output = Result<Vec<Audit>, ParkingError>> + Send;
}

/// Returns whether a note of progress says [`FINISHED`].
pub(crate) fn is_finished(done: &[String]) -> bool {
    done.iter().any(|done| done == FINISHED)
}

/// Goes through all parked keys. Returns how much is parked.
pub(crate) async fn survey<F: Future<Output = ()>>(
    parking: &impl Parking,
    see: impl Fn(String, Key) -> F,
) -> Result<ParkedTotals, ParkingError> {
    let (mut amount, mut after) = (ParkedTotals::default(), None::<String>);
    loop {
        let page = parking.keys(after.as_deref(), KEYS_PAGE).await?;
        after = page.get(KEYS_PAGE - 1).map(|(group, _)| group.clone());
        for (group, key) in page {
            amount = amount.with(&key);
            see(group, key).await;
        }
        if after.is_none() {
            return Ok(amount);
        }
        tokio::time::sleep(PAGE_REST).await;
    }
}

/// Returns a key's first event.
pub async fn first(
    parking: &impl Parking,
    group: &str,
) -> Result<Option<ParkedEvent>, ParkingError> {
    Ok(parking.events(group, None, 1).await?.pop())
}

/// Returns a key's first event after a sequence that `is_wanted`, which sees them in order.
pub(crate) async fn find(
    parking: &impl Parking,
    group: &str,
    mut after: Option<String>,
    mut is_wanted: impl FnMut(&Event) -> bool,
) -> Result<Option<ParkedEvent>, ParkingError> {
    loop {
        let page = parking.events(group, after.as_deref(), EVENTS_PAGE).await?;
        after = page
            .get(EVENTS_PAGE - 1)
            .map(|last| last.event.sequence.clone());
        let found = page.into_iter().find(|parked| is_wanted(&parked.event));
        if found.is_some() || after.is_none() {
            return Ok(found);
        }
    }
}

/// How long a worker has a key that it tries again, without saying so anew.
pub const TAKEN: Duration = Duration::from_secs(15);

#[cfg(test)]
pub(crate) mod tests;

/// Former name of [`FailureRecord`].
#[deprecated(note = "renamed to `FailureRecord`")]
pub type Failed = FailureRecord;

/// Former name of [`ParkedEvent`].
#[deprecated(note = "renamed to `ParkedEvent`")]
pub type Parked = ParkedEvent;

/// Former name of [`ParkedTotals`].
#[deprecated(note = "renamed to `ParkedTotals`")]
pub type Amount = ParkedTotals;
