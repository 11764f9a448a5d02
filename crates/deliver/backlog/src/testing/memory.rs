//! A parking store in memory. It passes the contract tests of the real stores.

mod backlog;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;

use crate::ParkingError;
use crate::command::Audit;
use crate::progress::ProgressStore;
use crate::record::{BacklogId, KeyRecord, PlacedEntry};

/// The data that all processes of a store share.
#[derive(Default)]
pub struct Contents {
    /// The key records of the backlogs.
    pub records: BTreeMap<BacklogId, KeyRecord>,
    /// The entries of each key, by position.
    pub entries: BTreeMap<BacklogId, BTreeMap<String, PlacedEntry>>,
    totals: BTreeMap<(String, String), u64>,
    progress: BTreeMap<String, Vec<String>>,
    settings: BTreeMap<String, String>,
    audit: Vec<Audit>,
}

/// One process's access to a store in memory.
#[derive(Clone)]
pub struct MemoryParking {
    contents: Arc<Mutex<Contents>>,
    link: Arc<dyn StoreLink>,
    is_local: bool,
}

impl Default for MemoryParking {
    fn default() -> Self {
        Self {
            contents: Arc::default(),
            link: Arc::new(ReliableLink),
            is_local: false,
        }
    }
}

/// A change to the store. Events are identified by their ids.
pub enum StoreChange<'a> {
    /// An event was stored for a destination, or for all destinations if the name is empty.
    Stored(&'a str, &'a str),
    /// An event was removed for a destination, or for all destinations if the name is empty.
    Removed(&'a str, &'a str),
    /// An audit record lists an event as removed.
    Audited(&'a str),
    /// A write left the store inconsistent.
    Invalid(String),
}

/// One process's connection to the store, through which a test injects faults and observes changes.
#[async_trait]
pub trait StoreLink: Send + Sync + 'static {
    /// Delays a request or a response.
    async fn delay(&self) {
        tokio::task::yield_now().await;
    }

    /// Decides whether a request or a response is lost.
    fn is_lost(&self) -> bool {
        false
    }

    /// Observes a change.
    fn changed(&self, _change: StoreChange<'_>) {}
}

struct ReliableLink;

impl StoreLink for ReliableLink {}

impl Contents {
    fn done_destinations(&self, idempotency_key: &str) -> Vec<String> {
        self.progress
            .get(idempotency_key)
            .cloned()
            .unwrap_or_default()
    }
}

impl MemoryParking {
    /// Returns another process's access to the same store. A local store serves one worker at a time.
    #[must_use]
    pub fn with_link(&self, link: impl StoreLink, is_local: bool) -> Self {
        Self {
            contents: Arc::clone(&self.contents),
            link: Arc::new(link),
            is_local,
        }
    }

    /// Locks the data, without delays or faults.
    pub fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap()
    }

    async fn call<T>(&self, operation: impl FnOnce(&mut Contents) -> T) -> Result<T, ParkingError> {
        self.link.delay().await;
        let result = (!self.link.is_lost()).then(|| operation(&mut self.contents()));
        self.link.delay().await;
        let result = result.filter(|_| !self.link.is_lost());
        result.ok_or_else(|| ParkingError::Database("a simulated failure".into()))
    }
}

#[async_trait]
impl ProgressStore for MemoryParking {
    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        self.call(|contents| contents.done_destinations(idempotency_key))
            .await
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        self.call(|contents| {
            _ = contents
                .progress
                .insert(idempotency_key.into(), done.into());
        })
        .await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        self.call(|contents| _ = contents.progress.remove(idempotency_key))
            .await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        self.call(|contents| contents.audit.iter().rev().take(limit).cloned().collect())
            .await
    }

    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError> {
        self.call(|contents| {
            contents.audit.push(audit.clone());
            for id in &audit.removed {
                self.link.changed(StoreChange::Audited(id));
            }
        })
        .await
    }
}
