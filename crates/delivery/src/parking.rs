//! The interface to the parking store. The store holds each destination's [`backlog`], and records which destinations have
//! already received an unfinished event.
//!
//! An ordering key is parked at a destination when one of its events fails permanently there. A key whose event has no
//! destination is parked in its tenant's [held backlog](backlog::held), which stands for all of them.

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
use std::sync::Arc;
use std::time::Duration;

use backlog::store::BacklogStore;
use change::{Audit, Change};
pub use error::ParkingError;
use hookgate_mask::MaskedText;
use serde::{Deserialize, Deserializer, Serialize};

use crate::event::Event;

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

/// Reads a stored error, and masks the credentials in any URL that it quotes.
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

/// A parked event, as the commands show it.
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
    /// Always true, and part of the output of `parked show`.
    #[serde(default)]
    pub acknowledged: bool,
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

/// The state of an ordering key, combined over the backlogs in which it is parked.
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

/// A durable store for backlogs, parked events and delivery progress.
///
/// In the methods, `group` is an ordering key ([`Event::group`]), and `idempotency_key` identifies an event
/// ([`Event::idempotency_key`]).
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
    /// Returns a key's state, or `None` if the key is not parked.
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

    /// Returns the store through the backlog's interface.
    fn backlog(&self) -> Arc<dyn BacklogStore>;
}

/// Returns a key's first parked event, if there is one.
pub async fn first(
    parking: &impl Parking,
    group: &str,
) -> Result<Option<ParkedEvent>, ParkingError> {
    Ok(parking.events(group, None, 1).await?.pop())
}

/// The duration of a worker's lease on a key. The lease expires unless the worker renews it.
pub const LEASE_DURATION: Duration = Duration::from_secs(15);

/// Returns [`LEASE_DURATION`], unless a test has shortened it.
pub fn lease_duration() -> Duration {
    hookgate_process::failpoint::timer("key-lease", LEASE_DURATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_error_is_masked_when_it_is_read() {
        let stored_json = r#"{"error":"item 2 of 3: 400 from https://me:hush@app.test/?token=hush",
            "destination":"app","attempts":1,"first_at":1,"last_at":1}"#;
        let record: FailureRecord = serde_json::from_str(stored_json).unwrap();
        assert_eq!(
            record.error,
            "item 2 of 3: 400 from https://me:***@app.test/?token=***"
        );
    }
}
