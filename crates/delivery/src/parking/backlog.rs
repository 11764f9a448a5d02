//! Stores the events that a destination cannot take now, so that the queue keeps moving for all other destinations.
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

pub mod copied_range;
pub mod cursor;
pub mod held;
pub mod key;
pub mod parked;
pub mod record;
pub mod route_check;
pub mod settings;
pub mod store;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use key::KeyBacklog;
use record::{BacklogId, KeyRecord};
use settings::BacklogSettings;
use store::{BacklogStore, BacklogWrite};
use writer::BatchWriter;

use crate::parking::ParkingError;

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
