//! The errors of the control store.

use std::io;
use std::path::PathBuf;

use hookgate_sql::SqlError;
use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};

/// The reason why the control store could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The database is unreachable or returned an error.
    #[error(transparent)]
    Sql(SqlError),
    /// A file or directory cannot be used.
    #[error("cannot use {}: {reason}\nhint: `api.path` must be a directory that Hookgate's user can write", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        reason: io::Error,
    },
    /// A later release has changed the schema.
    #[error(
        "the control store needs a release that supports its schema version {0}\nhint: run the release that last wrote it"
    )]
    Version(i64),
    /// The store has this older schema version.
    #[error(
        "the control store has schema version {0}, and needs a migration\n\
         hint: run `hookgate migrate` if it is in PostgreSQL; otherwise `hookgate serve` migrates it when it starts"
    )]
    Outdated(i64),
    /// The store is not the one that has been used so far.
    #[error("{0}\nhint: {hint}", hint = .0.hint())]
    Lost(ControlLoss),
    /// There is no store, and it is not known whether there has been one.
    #[error(
        "the control store does not exist, and is not created while the parking store cannot be read\n\
         hint: restore a lost database with `pg_restore`; for a new installation, run `hookgate migrate`"
    )]
    AwaitsParking,
    /// A tenant is encrypted with a key that this process does not have.
    #[error(
        "the tenant is encrypted with the key {0}, which is not in `api.encryption_keys`\nhint: add that key again"
    )]
    UnknownKey(String),
    /// A tenant's document cannot be decrypted or parsed.
    #[error(
        "the tenant's settings are damaged, or were written by a later release\nhint: run the latest release, or restore the control store with `hookgate restore DIR --only control --force` or `pg_restore`"
    )]
    Damaged,
    /// The stored content of a plugin does not have its digest.
    #[error(
        "the stored file does not have the digest {0}\nhint: delete the plugin, and upload it again"
    )]
    DamagedPlugin(String),
    /// The operating system provided no random bytes.
    #[error("the system's random number generator failed")]
    NoRandomness,
}

/// The way in which a control store has been lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ControlLoss {
    /// The file or the tables do not exist.
    #[error("the control store is missing or empty, although it has been in use")]
    Missing,
    /// The tables have no tenants.
    #[error("the control store is empty, although it has been in use")]
    Empty,
    /// The store has another id.
    #[error("the control store is a different one than this installation has used")]
    Foreign,
    /// The tables contradict each other.
    #[error("the control store is incomplete: some of its tables have lost their rows")]
    Incomplete,
    /// `pg_restore` is running, or has been interrupted.
    #[error("the control store has not been restored completely")]
    Restoring,
    /// SQLite cannot read the file.
    #[error("this copy of the control store is damaged")]
    Damaged,
}

impl ControlLoss {
    /// Returns the remedy.
    pub fn hint(self) -> &'static str {
        if self == Self::Restoring {
            return "wait for `pg_restore`, or drop the schema and repeat it; without a backup, \
                    drop the schema and run `hookgate stores accept-loss control`";
        }
        "check `api.path` and `api.database`; restore the store with `hookgate restore DIR --only control --force` or `pg_restore`, \
         or give up its tenants with `hookgate stores accept-loss control`; tenants do not move between a file and PostgreSQL, \
         so after a change of `api.database`, either undo it, or run that command and define the tenants again"
    }
}

impl From<ControlLoss> for ControlError {
    fn from(loss: ControlLoss) -> Self {
        Self::Lost(loss)
    }
}

impl From<SqlError> for ControlError {
    fn from(error: SqlError) -> Self {
        match error {
            SqlError::Sqlite(error)
                if matches!(
                    error.sqlite_error_code(),
                    Some(DatabaseCorrupt | NotADatabase)
                ) =>
            {
                ControlLoss::Damaged.into()
            }
            error => Self::Sql(error),
        }
    }
}

impl From<rusqlite::Error> for ControlError {
    fn from(error: rusqlite::Error) -> Self {
        SqlError::from(error).into()
    }
}

impl ControlError {
    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |reason| Self::File { path, reason }
    }
}

pub(crate) type Result<T> = std::result::Result<T, ControlError>;
