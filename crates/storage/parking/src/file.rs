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

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use backlog_tables::BacklogTables;
use database::ParkingFile;
pub use database::ParkingSnapshot;
use hookgate_backlog::ParkingError;
use hookgate_backlog::command::Audit;
use hookgate_backlog::progress::ProgressStore;
use read_queue::ReadQueue;
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};
use tables::{AUDIT, PROGRESS, create_tables, from_json, read_progress};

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
        database.transact(|transaction| {
            create_tables(transaction)?;
            BacklogTables::open(transaction).map(drop)
        })?;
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

    /// Runs one read transaction.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        let file = Arc::clone(&self.file);
        let result = self.reads.run(move || file.read(read)).await;
        result.unwrap_or_else(|| Err(damaged_page_error()))
    }

    /// Runs one durable write transaction.
    pub async fn transact<T: Send + 'static>(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        self.run(|database| database.transact(change)).await
    }
}

#[async_trait]
impl ProgressStore for FileParking {
    async fn read_progress(&self, key: &str) -> Result<Vec<String>, ParkingError> {
        // A lookup is cheaper than switching to a blocking thread.
        if let Some(found) = (self.file).read_now(|transaction| read_progress(transaction, key)) {
            return Ok(found);
        }
        let key = key.to_owned();
        self.read(move |transaction| read_progress(transaction, &key))
            .await
    }

    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError> {
        let key = key.to_owned();
        let done = serde_json::to_vec(done)?;
        self.transact(move |transaction| {
            transaction.open_table(PROGRESS)?.insert(&*key, &*done)?;
            Ok(())
        })
        .await
    }

    async fn delete_progress(&self, key: &str) -> Result<(), ParkingError> {
        let key = key.to_owned();
        self.transact(move |transaction| {
            transaction.open_table(PROGRESS)?.remove(&*key)?;
            Ok(())
        })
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

    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError> {
        let record = serde_json::to_vec(audit)?;
        self.transact(move |transaction| {
            let mut table = transaction.open_table(AUDIT)?;
            let last = table.last()?.map_or(0, |(number, _)| number.value());
            table.insert(last + 1, &*record)?;
            Ok(())
        })
        .await
    }
}
