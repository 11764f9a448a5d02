//! Copies the embedded stores for `hookgate backup`.
//!
//! A running process sends the files or rows of a snapshot as a [`stream`], from which the command builds a copy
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
    #[error("{} is not empty\nhint: name a new directory for each backup", _0.display())]
    NotEmpty(PathBuf),
    #[error(
        "there is no embedded data to back up\n\
         hint: either the gateway has never run with this configuration on this machine, or all of its stores are remote"
    )]
    NoData,
    #[error("cannot use {}: {reason}", path.display())]
    File { path: PathBuf, reason: io::Error },
    #[error(
        "cannot read {}: {reason}\nhint: run the command as the gateway's user, or use `--admin`",
        path.display()
    )]
    Source { path: PathBuf, reason: io::Error },
    #[error(
        "the process at that address does not have the {0} store open, so the backup would be incomplete\n\
         hint: run the command on the gateway's machine, with `--config` instead of `--admin`"
    )]
    Elsewhere(String),
    #[error(
        "{} is open in another process, which did not provide a copy\n\
         hint: `hookgate-worker` must be stopped for a backup, but `hookgate serve` can keep running\n\
         cause: {cause}",
        path.display()
    )]
    InUse { path: PathBuf, cause: String },
    #[error(
        "this release does not know the {kind} `{name}`\n\
         hint: use the release of `hookgate` that last wrote the data"
    )]
    Unknown { kind: &'static str, name: String },
    #[error(
        "the transfer was interrupted: {0}\nhint: check whether the gateway has stopped, and try again"
    )]
    Interrupted(io::Error),
    #[error("the response is not a valid backup stream")]
    Malformed,
    #[error(
        "the running process could not read its data: {0}\nhint: if a store is damaged, stop Hookgate and run `hookgate repair`"
    )]
    Sender(String),
    #[error(
        "the copy of the {store} store failed its check: {reason}\nhint: if the store is damaged, stop Hookgate and run `hookgate repair`"
    )]
    Check { store: &'static str, reason: String },
    #[error("the backup has the other stores, but the history could not be copied: {0}")]
    History(hookgate_history::HistoryError),
    #[error(
        "the backup has all other data, but these objects of the payload store are damaged: {0}\nhint: stop Hookgate and run `hookgate repair`"
    )]
    Payloads(String),
    #[error(
        "the control store is damaged: {0}\nhint: stop Hookgate and run `hookgate restore DIR --only control --force` with an earlier backup"
    )]
    DamagedControl(String),
    #[error("the control store could not be copied: {0}")]
    Control(hookgate_control::ControlError),
    #[error(transparent)]
    Data(#[from] hookgate_embedded::DatabaseOpenError),
    #[error(transparent)]
    Queue(#[from] hookgate_backend::queue::QueueError),
    #[error("database error: {0}")]
    Database(#[from] redb::Error),
    #[error(transparent)]
    Parking(#[from] hookgate_consumer::parking::ParkingError),
}

impl BackupError {
    /// Returns a function that adds `path` to an I/O error.
    pub fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |reason| Self::File {
            path: path.to_owned(),
            reason,
        }
    }

    pub fn database(error: impl Into<redb::Error>) -> Self {
        Self::Database(error.into())
    }
}

#[cfg(test)]
mod tests;
