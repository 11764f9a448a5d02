//! The rules of the parking store. It holds the events that a destination cannot take now, so that the queue keeps moving for all
//! others, and records which destinations have already received an unfinished event.
//!
//! An ordering key is parked at a destination when one of its events fails permanently there. A key whose event has no
//! destination is parked in its tenant's [held backlog](held), which stands for all of them.
//!
//! `docs/design/backlog-protocol.md` specifies the states and their transitions. The transitions are implemented
//! once, in [`key`], on top of a store that only reads records and replaces them conditionally.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`record`] | The stored key records and entries |
//! | [`route_check`] | The part of a key record that says with which routes its entries agree |
//! | [`copied_range`] | The entries that a handover has copied, and that also stay |
//! | [`held`] | The backlog of the events that have yet to be routed |
//! | [`store`] | The interface that each parking store implements |
//! | [`cursor`] | Reads the entries of a record |
//! | [`key`] | The state transitions of one key at one destination |
//! | `writer` | Combines concurrent writes into batches |
//! | [`settings`] | The store's format, and which destinations are paused |
//! | [`parked`] | Presents the parked keys to the `parked` commands |
//!
//! `hookgate_engine::processing` decides when an event moves to the backlog, and delivers it from there.

mod change;
pub mod checksum;
pub mod command;
pub mod copied_range;
pub mod cursor;
pub mod erasure;
pub mod error;
pub mod held;
pub mod items;
pub mod kept;
pub mod key;
pub mod parked;
pub mod progress;
pub mod rate_reports;
pub mod record;
pub mod route_check;
pub mod settings;
pub mod store;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod usage;
pub mod view;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
pub use error::ParkingError;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use key::KeyBacklog;
use record::{BacklogId, KeyRecord};
use serde::{Deserialize, Serialize};
use settings::BacklogSettings;
use store::{BacklogStore, BacklogWrite};
use writer::BatchWriter;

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

/// A parking store of any kind. Parked events never expire.
pub type Parking = Arc<dyn BacklogStore>;

/// The duration of a worker's lease on a key. The lease expires unless the worker renews it.
pub const LEASE_DURATION: Duration = Duration::from_secs(15);

/// Returns [`LEASE_DURATION`], unless a test has shortened it.
pub fn lease_duration() -> Duration {
    hookgate_process::failpoint::timer("key-lease", LEASE_DURATION)
}

/// The size of one destination's backlog, without its parked keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BacklogSize {
    /// The number of events.
    pub events: u64,
    /// When the oldest entry was added, in milliseconds since the Unix epoch.
    pub oldest: Option<u64>,
}

impl BacklogSize {
    /// Returns the age of the oldest event, or zero.
    pub fn age_seconds(self, now: u64) -> u64 {
        self.oldest
            .map_or(0, |oldest| now.saturating_sub(oldest) / 1000)
    }
}

/// What a worker last read from the store.
#[derive(Debug, Default)]
pub struct BacklogSnapshot {
    /// The stored settings and pauses.
    pub settings: BacklogSettings,
    /// The destinations that have a backlog.
    pub sizes: BTreeMap<String, BacklogSize>,
}

/// One worker's access to the backlogs of all destinations.
pub struct Backlog {
    /// The store that holds the records and entries.
    pub store: Arc<dyn BacklogStore>,
    /// The result of the latest poll.
    pub snapshot: ArcSwap<BacklogSnapshot>,
    writer: Arc<BatchWriter>,
    /// Identifies this worker as the holder of a lease.
    worker: u64,
}

impl Backlog {
    /// Creates a backlog whose store has not been polled yet.
    pub fn new(store: Arc<dyn BacklogStore>) -> Self {
        Self {
            writer: BatchWriter::new(Arc::clone(&store)),
            store,
            snapshot: ArcSwap::default(),
            worker: fastrand::u64(..),
        }
    }

    /// Returns the backlog of one key. `record` is its record as last read; it may be out of date.
    pub fn key(&self, id: BacklogId, record: Option<KeyRecord>) -> KeyBacklog {
        KeyBacklog::new(Arc::clone(&self.writer), self.worker, id, record)
    }

    /// Returns the backlog of one key, with its current record.
    pub async fn open(&self, key: &str, destination: &str) -> Result<KeyBacklog, ParkingError> {
        let mut key = self.key(BacklogId::new(key, destination), None);
        key.refresh().await?;
        Ok(key)
    }

    /// Writes an event's progress record as part of a batch. An empty list deletes the record.
    pub async fn progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        let write = BacklogWrite {
            change: None,
            progress: Some((idempotency_key.to_owned(), done.to_vec())),
        };
        self.writer.write(write).await.map(drop)
    }
}
