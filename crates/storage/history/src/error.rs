//! The errors of the history store.

use std::io;
use std::path::PathBuf;

use hookgate_sql::SqlError;

const REPAIR_HINT: &str = "\nhint: stop Hookgate and run `hookgate repair`, or restore the history if it is in PostgreSQL";

/// Returns whether an error is that of a damaged or emptied file.
pub(crate) fn is_damage(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};
    matches!(
        error.sqlite_error_code(),
        Some(DatabaseCorrupt | NotADatabase)
    ) || error.to_string().starts_with("no such ")
}

/// The reason why the history could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// No process has created the store yet.
    #[error(
        "there is no history in {0}\nhint: the gateway or the worker creates it when it starts with [history]"
    )]
    Missing(String),
    /// A later release has changed the schema.
    #[error(
        "the history needs a release that supports its schema version {needed}, and this one supports {supported}\n\
         hint: run the release that last wrote the history"
    )]
    Version {
        /// The oldest schema version whose releases can use the store.
        needed: i64,
        /// The schema version of this release.
        supported: i64,
    },
    /// The store has this older schema version.
    #[error(
        "the history has schema version {0}, and needs a migration\n\
         hint: run `hookgate migrate` if it is in PostgreSQL; otherwise `hookgate serve` migrates it when it starts"
    )]
    Outdated(i64),
    /// A reload has removed `[history]`.
    #[error("the history is off")]
    Off,
    /// The operating system did not start a thread, or the thread has panicked.
    #[error("the thread for the history store is not running")]
    NoThread,
    /// A file or directory cannot be used.
    #[error("cannot use {}: {reason}\nhint: `history.path` must be a directory that Hookgate's user can write", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        reason: io::Error,
    },
    /// The rest of the disk is left to the queue and the parking store.
    #[error(
        "the disk of {} has only {} MiB free, which is left to the queue\nhint: free some space, or lower `history.max_size`",
        path.display(), free >> 20
    )]
    DiskFull {
        /// The history's directory.
        path: PathBuf,
        /// The free space in bytes.
        free: u64,
    },
    /// SQLite returned an error.
    #[error("SQLite: {0}{hint}", hint = if is_damage(_0) { REPAIR_HINT } else { "" })]
    Sqlite(#[from] rusqlite::Error),
    /// PostgreSQL is unreachable or returned an error.
    #[error("{0}")]
    Postgres(String),
    /// A partition is gone. Retention causes this if it removes one during an operation.
    #[error("the partition {0} of the history is missing{REPAIR_HINT}")]
    PartitionMissing(i64),
    /// A directory has partitions, but no catalog.
    #[error("the catalog of the history is missing or empty{REPAIR_HINT}")]
    CatalogMissing,
    /// Erased rows are still in SQLite's write-ahead log.
    #[error(
        "the records were deleted, but a long read keeps copies of them in SQLite's log\nhint: the log is emptied when all processes have closed the history"
    )]
    NotPurged,
    /// Zstandard returned an error, for example because it could not allocate memory.
    #[error("cannot compress a payload: {0}")]
    Compression(io::Error),
    /// A stored value is not in the expected form.
    #[error("the history contains a damaged record{REPAIR_HINT}")]
    Damaged,
}

impl HistoryError {
    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |reason| Self::File { path, reason }
    }
}

impl From<SqlError> for HistoryError {
    fn from(error: SqlError) -> Self {
        match error {
            SqlError::Sqlite(error) => Self::Sqlite(error),
            SqlError::Postgres { message, .. } => Self::Postgres(message),
            SqlError::UnexpectedValue => Self::Damaged,
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, HistoryError>;
