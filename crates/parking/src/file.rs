//! A parking store in a local database file. Only one process can open the file, so commands reach a running worker's
//! store through its admin listener.

pub(crate) mod backlog;
pub(crate) mod backlog_tables;
mod copy;
pub(crate) mod database;
mod erasure;
mod identity;
pub mod layout;
pub mod marker;
mod read_queue;
pub mod repair;
mod space;
pub(crate) mod tables;
#[cfg(feature = "testing")]
mod testing;

use std::ops::Bound::{Excluded, Unbounded};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use backlog_tables::BacklogTables;
use database::ParkingFile;
pub use database::ParkingSnapshot;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::command::{Audit, Change};
use hookgate_delivery::parking::damaged::parked_or_placeholder;
use hookgate_delivery::parking::store::ParkedStore;
use hookgate_delivery::parking::{Key, KeyState, ParkedEvent, ParkingError};
use read_queue::ReadQueue;
use redb::{ReadTransaction, ReadableTable as _, TableDefinition};
use serde::de::DeserializeOwned;
use tables::{AUDIT, EVENTS, KEYS, PROGRESS, Tables, from_json};

/// A parking store in a local database file.
#[derive(Clone)]
pub struct FileParking {
    file: Arc<ParkingFile>,
    reads: ReadQueue,
}

/// Returns the error for a panic in redb.
fn damaged_page_error() -> ParkingError {
    ParkingError::Damaged("a page cannot be read".into())
}

impl FileParking {
    /// Opens the database in `directory`, creating it if necessary.
    pub fn open(directory: &Path) -> Result<Self, ParkingError> {
        Self::with_tables(ParkingFile::open(directory)?)
    }

    fn from_file(file: ParkingFile) -> Self {
        Self {
            file: Arc::new(file),
            reads: ReadQueue::default(),
        }
    }

    fn with_tables(database: ParkingFile) -> Result<Self, ParkingError> {
        #[allow(
            clippy::redundant_closure_for_method_calls,
            reason = "the method path is not generic over the lifetime"
        )]
        database.write(|tables| tables.recount())?;
        database.transact(|transaction| BacklogTables::open(transaction).map(drop))?;
        Ok(Self::from_file(database))
    }

    /// Opens the database for a command. Never creates the file, because the worker could not write to a file created
    /// by root. Opening read-only is fast for any file size, unless the worker was killed.
    pub fn open_for_command(directory: &Path, writes: bool) -> Result<Self, ParkingError> {
        marker::expect_not_lost(directory)?;
        if let Some(empty) = ParkingFile::in_memory_if_missing(directory)? {
            return Self::with_tables(empty);
        }
        if writes {
            return Self::open(directory);
        }
        match ParkingFile::open_read_only(directory) {
            Some(database) => Ok(Self::from_file(database)),
            None => Self::open(directory),
        }
    }

    /// Begins a read transaction for a backup. This method may block.
    pub fn snapshot(&self) -> Result<ParkingSnapshot, ParkingError> {
        self.file.snapshot()
    }

    /// Runs a database operation on a blocking thread, so that it does not stall the async runtime.
    async fn run<T: Send + 'static>(
        &self,
        run: impl FnOnce(&ParkingFile) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        let database = Arc::clone(&self.file);
        let join_result = tokio::task::spawn_blocking(move || run(&database)).await;
        join_result.unwrap_or_else(|error| {
            if error.is_panic() {
                Err(damaged_page_error())
            } else {
                Err(ParkingError::Database(error.to_string()))
            }
        })
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        let file = Arc::clone(&self.file);
        let result = self.reads.run(move || file.read(read)).await;
        result.unwrap_or_else(|| Err(damaged_page_error()))
    }

    async fn write<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Tables<'_>) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        self.run(|database| database.write(change)).await
    }

    /// Stores an event. Checks first that the file has not been removed or replaced, because it will hold the only copy
    /// of the event.
    async fn write_checked<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Tables<'_>) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        failpoint::here(failpoint::BEFORE_PARK);
        self.run(|database| {
            database
                .ensure_not_unlinked()
                .and_then(|()| database.write(change))
        })
        .await
    }

    /// Looks up one record, on the current thread if possible. A lookup is cheaper than switching to a blocking thread.
    async fn get<T: DeserializeOwned + Send + 'static>(
        &self,
        table: TableDefinition<'static, &'static str, &'static [u8]>,
        name: &str,
    ) -> Result<Option<T>, ParkingError> {
        let read_value = move |transaction: &ReadTransaction, name: &str| {
            let table = transaction.open_table(table)?;
            table
                .get(name)?
                .map(|found| from_json(found.value()))
                .transpose()
        };
        if let Some(found) = self
            .file
            .read_now(|transaction| read_value(transaction, name))
        {
            return Ok(found);
        }
        let name = name.to_owned();
        self.read(move |transaction| read_value(transaction, &name))
            .await
    }
}

#[async_trait]
impl ParkedStore for FileParking {
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let parked = parked.clone();
        self.write_checked(move |tables| tables.park(parked, now))
            .await
    }

    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        // Most keys are not parked.
        if self.key_for_all(event.group()).await?.is_none() {
            return Ok(false);
        }
        let event = event.clone();
        self.write_checked(move |tables| tables.append_if_parked(event, now))
            .await
    }

    async fn lease_key(&self, group: &str, _now: u64) -> Result<Option<Key>, ParkingError> {
        // No lease is needed, because only one worker can open the file.
        let key = self.key_for_all(group).await?;
        Ok(key.filter(|key| key.state == KeyState::Retry))
    }

    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        let group = group.to_owned();
        let sequence = sequence.to_owned();
        self.write(move |tables| tables.remove_event(&group, &sequence))
            .await
    }

    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        let event = event.clone();
        self.write(move |tables| tables.mark_acknowledged(&event))
            .await
    }

    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let parked = parked.clone();
        self.write(move |tables| tables.record_failure(parked))
            .await
    }

    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        Ok(self
            .get(PROGRESS, idempotency_key)
            .await?
            .unwrap_or_default())
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        let idempotency_key = idempotency_key.to_owned();
        let done = done.to_vec();
        self.write(move |tables| tables.write_progress(&idempotency_key, &done))
            .await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        let idempotency_key = idempotency_key.to_owned();
        self.write(move |tables| tables.delete_progress(&idempotency_key))
            .await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        self.read(move |transaction| {
            let audit = transaction.open_table(AUDIT)?;
            let latest_entries = audit.iter()?.rev().take(limit);
            latest_entries
                .map(|entry| from_json(entry?.1.value()))
                .collect()
        })
        .await
    }

    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        self.get(KEYS, group).await
    }

    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        let start_after = after.map(str::to_owned);
        self.read(move |transaction| {
            let keys = transaction.open_table(KEYS)?;
            let lower_bound = start_after.as_deref().map_or(Unbounded, Excluded);
            let page = keys
                .range::<&str>((lower_bound, Unbounded))?
                .take(limit)
                .map(|entry| {
                    let (group, key) = entry?;
                    Ok((group.value().to_owned(), from_json(key.value())?))
                });
            page.collect()
        })
        .await
    }

    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        let group = group.to_owned();
        let start_after = after.unwrap_or_default().to_owned();
        self.read(move |transaction| {
            let events = transaction.open_table(EVENTS)?;
            let next_group = format!("{group}\0");
            let range = (
                Excluded((&*group, &*start_after)),
                Excluded((&*next_group, "")),
            );
            let page = events.range(range)?.take(limit);
            page.map(|row| {
                let (at, bytes) = row?;
                Ok(parked_or_placeholder(&group, at.value().1, bytes.value()))
            })
            .collect()
        })
        .await
    }

    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError> {
        let change = change.clone();
        self.write(move |tables| tables.apply_change(&change)).await
    }
}
