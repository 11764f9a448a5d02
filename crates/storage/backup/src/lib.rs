//! Copies the embedded stores for `hookgate backup`.
//!
//! A running process sends the files or rows of a snapshot as a `stream`, from which the command builds a copy
//! ([`receive`]). The files of a store that no process has open are locked and copied as they are ([`stopped`]). Either
//! way, the command checks each copy, and only then gives it its final name ([`target`]).
//!
//! To add a store, add a variant to [`store::BackupStore`] and complete the `match` expressions that no longer compile.

pub mod receive;
pub mod snapshot;
pub mod stopped;
pub mod store;
mod stream;
pub mod table;
pub mod target;

use std::io;
use std::path::{Path, PathBuf};

/// The reason why a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The target directory already has files.
    #[error("{} is not empty\nhint: name a new directory for each backup", _0.display())]
    NotEmpty(PathBuf),
    /// No store is on this machine.
    #[error(
        "there is no embedded data to back up\n\
         hint: either the gateway has never run with this configuration on this machine, or all of its stores are remote"
    )]
    NoData,
    /// A file operation failed.
    #[error("cannot use {}: {reason}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        reason: io::Error,
    },
    /// A store cannot be read.
    #[error(
        "cannot read {}: {reason}\nhint: run the command as the gateway's user, or use `--admin`",
        path.display()
    )]
    Source {
        /// The store's path.
        path: PathBuf,
        /// The system's error.
        reason: io::Error,
    },
    /// The running process does not have this store open.
    #[error(
        "the process at that address does not have the {0} store open, so the backup would be incomplete\n\
         hint: run the command on the gateway's machine, with `--config` instead of `--admin`"
    )]
    Elsewhere(String),
    /// Another process has locked a store.
    #[error(
        "{} is open in another process, which did not provide a copy\n\
         hint: a Rust `Consumer` must be stopped for a backup, but `hookgate serve` can keep running\n\
         cause: {cause}",
        path.display()
    )]
    InUse {
        /// The store's path.
        path: PathBuf,
        /// Why that process sent no copy.
        cause: String,
    },
    /// The data is from another release.
    #[error(
        "this release does not know the {kind} `{name}`\n\
         hint: use the release of `hookgate` that last wrote the data"
    )]
    Unknown {
        /// The kind of the unknown item.
        kind: &'static str,
        /// Its name.
        name: String,
    },
    /// The stream ended early.
    #[error(
        "the transfer was interrupted: {0}\nhint: check whether the gateway has stopped, and try again"
    )]
    Interrupted(io::Error),
    /// The stream cannot be decoded.
    #[error("the response is not a valid backup stream")]
    Malformed,
    /// The running process reported this error.
    #[error(
        "the running process could not read its data: {0}\nhint: if a store is damaged, stop Hookgate and run `hookgate repair`"
    )]
    Sender(String),
    /// A copy is not valid.
    #[error(
        "the copy of the {store} store failed its check: {reason}\nhint: if the store is damaged, stop Hookgate and run `hookgate repair`"
    )]
    Check {
        /// The store's name.
        store: &'static str,
        /// A description of the damage.
        reason: String,
    },
    /// The history could not be copied.
    #[error("the backup has the other stores, but the history could not be copied: {0}")]
    History(hookgate_history::HistoryError),
    /// These payload objects are damaged.
    #[error(
        "the backup has all other data, but these objects of the payload store are damaged: {0}\nhint: stop Hookgate and run `hookgate repair`"
    )]
    Payloads(String),
    /// The control store is damaged.
    #[error(
        "the control store is damaged: {0}\nhint: stop Hookgate and run `hookgate restore DIR --only control --force` with an earlier backup"
    )]
    DamagedControl(String),
    /// The control store could not be copied.
    #[error("the control store could not be copied: {0}")]
    Control(String),
    /// The embedded database could not be opened.
    #[error(transparent)]
    Data(#[from] hookgate_embedded::DatabaseOpenError),
    /// The embedded queue failed.
    #[error(transparent)]
    Queue(#[from] hookgate_interfaces::queue::QueueError),
    /// A redb file could not be read or written.
    #[error("database error: {0}")]
    Database(#[from] redb::Error),
    /// The parking store failed.
    #[error(transparent)]
    Parking(#[from] hookgate_backlog::ParkingError),
}

impl BackupError {
    /// Returns a function that adds `path` to an I/O error.
    pub fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |reason| Self::File {
            path: path.to_owned(),
            reason,
        }
    }

    /// Wraps any of redb's errors.
    pub fn database(error: impl Into<redb::Error>) -> Self {
        Self::Database(error.into())
    }
}

#[cfg(test)]
mod tests;
