//! The errors of the parking store.

use std::path::PathBuf;

use hookgate_interfaces::failure::Failure;

/// The error returned when an operation on the parking store fails.
#[derive(Debug, thiserror::Error)]
pub enum ParkingError {
    /// Another process has the database file open.
    #[error(
        "{} is open in another process\nhint: stop the other worker, or give this one its own `parking.path`",
        _0.display()
    )]
    InUse(PathBuf),
    /// The directory cannot be created, or the file is lost or not writable.
    #[error("cannot use {}: {reason}\nhint: {}", path.display(), path_hint(reason))]
    Unusable {
        /// The path of the directory or the file.
        path: PathBuf,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// Reading or writing the database file failed.
    #[error(
        "the parking database failed: {0}\nhint: nothing is acknowledged until it works again; check the disk of \
         `parking.path` and its free space, or run `hookgate repair` if the file is corrupted"
    )]
    Database(String),
    /// The database file is corrupt.
    #[error(
        "the parking database is damaged: {0}\nhint: stop the worker and run `hookgate repair`, which keeps the intact events"
    )]
    Damaged(String),
    /// The database file was removed or replaced while the worker had it open.
    #[error(
        "{} is no longer the file that this worker opened\n\
         hint: put the original file back; a worker that restarts without that file has no record of the parked \
         events",
        _0.display()
    )]
    Gone(PathBuf),
    /// The DynamoDB table is unreachable or rejected a request.
    #[error(
        "the parking table {table} failed: {reason}\nhint: nothing is acknowledged until it works again; {}",
        table_hint(reason)
    )]
    Table {
        /// The table's name.
        table: String,
        /// A description of the failure.
        reason: String,
    },
    /// The PostgreSQL database is unreachable or rejected a statement.
    #[error("the parking store in PostgreSQL failed: {0}")]
    Postgres(#[from] Failure),
    /// A later release has migrated the store to this format.
    #[error(
        "the parking store needs a release that supports its format {0}\nhint: run the release that migrated it"
    )]
    Format(String),
    /// The store has parked keys that only a migration can read.
    #[error("the parking store needs a migration\nhint: run `hookgate migrate`")]
    Unmigrated,
    /// A stored record cannot be deserialized.
    #[error(
        "a record in the parking store is damaged: {0}\nhint: if the store is a file, stop the worker and run `hookgate repair`"
    )]
    Record(#[from] serde_json::Error),
}

/// The start of the reason in a [`ParkingError::Table`] that throttling has caused.
pub const THROTTLED_PREFIX: &str = "DynamoDB is throttling requests";

fn table_hint(reason: &str) -> &'static str {
    if reason.starts_with(THROTTLED_PREFIX) {
        "raise the table's capacity, its maximum on-demand throughput, or the account's quota"
    } else {
        "check `parking.table`, the region, and that this worker may use it"
    }
}

/// The reason in a [`ParkingError::Unusable`] for a lost file.
const LOST_STORE_REASON: &str =
    "the parking store is missing or empty, although it was used before";

fn path_hint(reason: &std::io::Error) -> &'static str {
    if reason.to_string() == LOST_STORE_REASON {
        "restore a backup with `hookgate restore DIR`, or give up its events with `hookgate stores accept-loss parking`"
    } else {
        "check `parking.path`, and that this user may write there"
    }
}

impl ParkingError {
    /// Creates the error for a parking file that is missing although it was used before.
    #[doc(hidden)]
    pub fn lost(path: PathBuf) -> Self {
        let reason = std::io::Error::new(std::io::ErrorKind::NotFound, LOST_STORE_REASON);
        Self::Unusable { path, reason }
    }

    /// Returns whether the server has responded that the table or schema does not exist.
    #[doc(hidden)]
    pub fn is_missing_store(&self) -> bool {
        match self {
            Self::Table { reason, .. } => reason.starts_with("ResourceNotFoundException"),
            Self::Postgres(failure) => failure.to_string().contains(" is at version 0,"),
            _ => false,
        }
    }

    /// Creates the error for a record that cannot be read.
    #[doc(hidden)]
    pub fn damaged(reason: impl std::fmt::Display) -> Self {
        Self::Record(serde::de::Error::custom(reason))
    }

    /// Returns an error with the same message, for another caller whose write was in the same batch.
    #[doc(hidden)]
    #[must_use]
    pub fn duplicate(&self) -> Self {
        match self {
            Self::InUse(path) => Self::InUse(path.clone()),
            Self::Unusable { path, reason } => Self::Unusable {
                path: path.clone(),
                reason: std::io::Error::new(reason.kind(), reason.to_string()),
            },
            Self::Database(reason) => Self::Database(reason.clone()),
            Self::Damaged(reason) => Self::Damaged(reason.clone()),
            Self::Gone(path) => Self::Gone(path.clone()),
            Self::Table { table, reason } => Self::Table {
                table: table.clone(),
                reason: reason.clone(),
            },
            Self::Postgres(failure) => Self::Postgres(failure.clone()),
            Self::Format(format) => Self::Format(format.clone()),
            Self::Unmigrated => Self::Unmigrated,
            Self::Record(error) => Self::damaged(error),
        }
    }
}

#[cfg(feature = "postgres")]
impl From<tokio_postgres::Error> for ParkingError {
    fn from(error: tokio_postgres::Error) -> Self {
        Failure::from(error).into()
    }
}

#[cfg(feature = "redb")]
macro_rules! from_redb {
    ($($error:ty),*) => {$(
        impl From<$error> for ParkingError {
            fn from(error: $error) -> Self {
                Self::Database(error.to_string())
            }
        }
    )*};
}

#[cfg(feature = "redb")]
from_redb!(
    redb::DatabaseError,
    redb::TransactionError,
    redb::TableError,
    redb::StorageError,
    redb::CommitError
);
