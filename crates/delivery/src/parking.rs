//! The interface to the parking store. The store holds the events of parked keys in order, and records which
//! destinations have already received an unfinished event.
//!
//! An ordering key is parked when one of its events fails permanently. Every later event of the key is stored durably
//! after the failed event before its message is deleted. A key is unparked in the same transaction that removes its
//! last event, so a new event cannot be stranded in between.
//!
//! If an event is removed before the deletion of its message is confirmed, the event is recorded as finished, because
//! the queue may redeliver the message.
//!
//! The built-in stores also hold each destination's backlog, in which a key can be parked for that destination alone.
//! [`Parking::key`], [`Parking::keys`], [`Parking::events`] and [`Parking::change`] include such keys. The other methods
//! concern only keys that are parked for all destinations.

pub mod backlog;
pub mod built_in;
mod change;
pub mod checksum;
pub mod command;
pub mod damaged;
pub mod erasure;
pub mod error;
pub mod items;
pub mod kept;
pub mod rate_reports;
pub mod store;
pub mod unrouted;
pub mod usage;
pub mod view;

use std::future::Future;
use std::time::Duration;

pub use backlog::store::BacklogHandle;
use change::{Audit, Change};
pub use error::ParkingError;
use hookgate_mask::MaskedText;
use serde::{Deserialize, Deserializer, Serialize};

use crate::event::Event;

/// A marker in the list of completed destinations. It means that the event needs no further delivery, regardless of the
/// routes.
pub const FINISHED: &str = "*";

/// Appended to an event's sequence number for as long as a different event occupies that position. A queue that was
/// recreated reuses sequence numbers.
pub const COLLISION_SUFFIX: char = '+';

/// The number of events per page when reading a key. Each event can be up to 1 MiB.
pub const EVENTS_PAGE_SIZE: usize = 50;

/// The number of keys per page when scanning the store.
pub const KEYS_PAGE_SIZE: usize = 1_000;

/// Splits a stored event into its JSON and its body, which follows the first newline.
pub fn split_body(stored: &[u8]) -> Result<(&[u8], &str), ParkingError> {
    let end = stored.iter().position(|byte| *byte == b'\n');
    let end = end.ok_or_else(|| ParkingError::damaged("the newline before the body is missing"))?;
    let body = str::from_utf8(&stored[end + 1..]);
    Ok((
        &stored[..end],
        body.map_err(|_| ParkingError::damaged("the body is not valid UTF-8"))?,
    ))
}

/// Reads a stored error. Releases up to 0.3.0 did not mask the credentials in the URLs that it may quote.
fn masked<'de, D: Deserializer<'de>>(stored: D) -> Result<String, D::Error> {
    Ok(MaskedText::new(&String::deserialize(stored)?).into())
}

/// The details of an event's failure.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRecord {
    /// The error message of the last attempt.
    #[serde(deserialize_with = "masked")]
    pub error: String,
    /// The name of the destination that failed. Empty if no destination was called.
    pub destination: String,
    /// The total number of attempts.
    pub attempts: u32,
    /// The time of the first attempt, in milliseconds since the Unix epoch.
    pub first_at: u64,
    /// The time of the last attempt, in milliseconds since the Unix epoch.
    pub last_at: u64,
}

impl FailureRecord {
    /// Combines the failure of a retry with the earlier failure of the same event.
    #[must_use]
    pub fn after(self, earlier: Option<&Self>) -> Self {
        Self {
            attempts: self.attempts + earlier.map_or(0, |earlier| earlier.attempts),
            first_at: earlier
                .map(|earlier| earlier.first_at)
                .filter(|at| *at != 0)
                .unwrap_or(self.first_at),
            ..self
        }
    }
}

/// An event in the parking store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkedEvent {
    /// The complete event, including its body.
    pub event: Event,
    /// The time at which the event was parked, in milliseconds since the Unix epoch.
    pub parked_at: u64,
    /// The event's failure, or `None` if the event is only waiting for an earlier event of its key.
    pub failed: Option<FailureRecord>,
    /// The names of the destinations that have already received the event.
    #[serde(default)]
    pub done: Vec<String>,
    /// Whether the deletion of the event's message is confirmed. Until then, the queue may redeliver the message.
    #[serde(default)]
    pub acknowledged: bool,
}

impl ParkedEvent {
    /// Returns the record of an event that has not failed, and whose message has not been deleted yet.
    pub fn waiting(event: Event, done: Vec<String>, now: u64) -> Self {
        Self {
            event,
            parked_at: now,
            failed: None,
            done,
            acknowledged: false,
        }
    }
}

/// The state of a parked key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyState {
    /// The key is waiting for an operator.
    Parked,
    /// The key is marked for retry, so a worker redelivers its events in order.
    Retry,
}

impl KeyState {
    /// Returns the state's name in stored records and command output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Retry => "retry",
        }
    }
}

/// The record of a parked ordering key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Whether the key is waiting or is being retried.
    pub state: KeyState,
    /// The time at which the key was parked, in milliseconds since the Unix epoch.
    pub since: u64,
    /// The maximum number of events per second during a retry, or 0 for no limit.
    #[serde(default)]
    pub rate: u32,
    /// Whether `rate` is shared by all keys that have this flag, instead of applying to this key alone.
    #[serde(default)]
    pub shares_rate: bool,
    /// The number of parked events of this key.
    #[serde(default)]
    pub events: u64,
}

/// Totals over all parked keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ParkedTotals {
    /// The number of parked keys.
    pub keys: u64,
    /// The number of parked events.
    pub events: u64,
    /// The time at which the oldest key was parked, in milliseconds since the Unix epoch.
    pub oldest: Option<u64>,
}

impl ParkedTotals {
    /// Returns the totals with `key` added.
    #[must_use]
    pub fn with(self, key: &Key) -> Self {
        Self {
            keys: self.keys + 1,
            events: self.events + key.events,
            oldest: Some(self.oldest.map_or(key.since, |since| since.min(key.since))),
        }
    }
}

/// A durable store for parked events and delivery progress.
///
/// In the methods, `group` is an ordering key ([`Event::group`]), `idempotency_key` identifies an event
/// ([`Event::idempotency_key`]), and `now` is the time in milliseconds since the Unix epoch.
///
/// # Cancel safety
///
/// If a future is dropped, the operation either took effect completely or not at all. Every operation is safe to
/// repeat.
///
/// # What this does not do
///
/// The store does not deliver events or decide which events to park; the engine does. Parked events never expire.
pub trait Parking: Send + Sync + 'static {
    /// Stores a failed event and parks its key. If the event is already stored, for example because a dead letter was
    /// redelivered, neither the event nor a retry in progress is changed.
    fn park(
        &self,
        parked: &ParkedEvent,
        now: u64,
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// If the event's key is parked, stores the event after the key's other events and returns `true`. Otherwise
    /// returns `false`. An event that is already stored, for example before a crash, is not stored again.
    fn follow(
        &self,
        event: &Event,
        now: u64,
    ) -> impl Future<Output = Result<bool, ParkingError>> + Send;

    /// Returns a key's record, or `None` if the key is not parked.
    fn key(&self, group: &str) -> impl Future<Output = Result<Option<Key>, ParkingError>> + Send;

    /// Returns up to `limit` parked keys whose names sort after `after`, in name order. A shorter page is the last
    /// page.
    fn keys(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(String, Key)>, ParkingError>> + Send;

    /// Returns up to `limit` of a key's events whose sequence numbers sort after `after`, in order. A shorter page is
    /// the last page.
    fn events(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<ParkedEvent>, ParkingError>> + Send;

    /// Acquires or renews this worker's lease on a key that is marked for retry. The lease lasts for [`LEASE_DURATION`]. Returns
    /// `None` if the key is no longer marked for retry or another worker holds the lease.
    fn take(
        &self,
        group: &str,
        now: u64,
    ) -> impl Future<Output = Result<Option<Key>, ParkingError>> + Send;

    /// Removes an event that was delivered or dropped. Returns whether the key is now unparked.
    fn finish(
        &self,
        group: &str,
        sequence: &str,
    ) -> impl Future<Output = Result<bool, ParkingError>> + Send;

    /// Records that a parked event's message has been deleted, so the queue will not redeliver it.
    fn acknowledged(&self, event: &Event) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Records that a parked event failed again, and stops the retry of its key. An event that was dropped in the
    /// meantime is not restored. If an earlier event has been stored in the meantime, the key's state is not changed,
    /// so that the retry continues with that event.
    fn fail_again(
        &self,
        parked: &ParkedEvent,
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Returns the names of the destinations that have already received an event.
    fn done(
        &self,
        idempotency_key: &str,
    ) -> impl Future<Output = Result<Vec<String>, ParkingError>> + Send;

    /// Records the names of the destinations that have received an event.
    fn progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Deletes the progress record of an acknowledged event.
    fn forget(
        &self,
        idempotency_key: &str,
    ) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Applies an operator's change. The change may be interrupted partway, but never takes effect before its audit
    /// record is durable. A worker that holds the lease on an affected key keeps the lease.
    fn change(&self, change: &Change) -> impl Future<Output = Result<(), ParkingError>> + Send;

    /// Returns up to `limit` audit records, newest first.
    fn audit(&self, limit: usize) -> impl Future<Output = Result<Vec<Audit>, ParkingError>> + Send;

    /// Returns the store's backlog, which only the built-in stores have. Without one, events wait for their destinations
    /// in memory, and a failure parks the key for all destinations. Implement this method only to forward it to another
    /// store.
    fn backlog(&self) -> Option<BacklogHandle> {
        None
    }
}

/// Returns whether a progress record contains [`FINISHED`].
pub fn is_finished(done: &[String]) -> bool {
    done.iter().any(|done| done == FINISHED)
}

/// Returns a key's first parked event, if there is one.
pub async fn first(
    parking: &impl Parking,
    group: &str,
) -> Result<Option<ParkedEvent>, ParkingError> {
    Ok(parking.events(group, None, 1).await?.pop())
}

/// The duration of a worker's lease on a key that it is retrying. The lease expires unless the worker renews it.
pub const LEASE_DURATION: Duration = Duration::from_secs(15);

/// A lease that ends more than this many milliseconds from now was granted before the clock was set back, and counts as
/// expired. The margin over [`LEASE_DURATION`] allows for clock skew and slow requests.
pub const MAX_LEASE_AHEAD: u64 = 60_000;

/// Returns [`LEASE_DURATION`], unless a test has shortened it.
pub fn lease_duration() -> Duration {
    hookgate_process::failpoint::timer("key-lease", LEASE_DURATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_an_earlier_release_is_masked_when_it_is_read() {
        let stored_json = r#"{"error":"item 2 of 3: 400 from https://me:hush@app.test/?token=hush",
            "destination":"app","attempts":1,"first_at":1,"last_at":1}"#;
        let record: FailureRecord = serde_json::from_str(stored_json).unwrap();
        assert_eq!(
            record.error,
            "item 2 of 3: 400 from https://me:***@app.test/?token=***"
        );
    }
}
