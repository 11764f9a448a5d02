//! The reasons why the embedded database cannot be opened.

use std::io;
use std::path::PathBuf;

use super::reserve::is_out_of_space;
use super::storage::error::FileError;

/// The text of the file `FORMAT` before the version.
pub(super) const MARKER_PREFIX: &str = "Hookgate embedded store and queue, format ";

/// An error from opening the embedded database.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseOpenError {
    /// The directory or a file in it cannot be accessed.
    #[error("cannot use {}: {reason}\nhint: {}", path.display(), hint(reason))]
    Io {
        /// The path that could not be accessed.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        reason: io::Error,
    },
    /// Another process has the database open.
    #[error(
        "{} is open in another process\n\
         hint: stop the other gateway, or give this one its own `store.path`",
        path.display()
    )]
    InUse {
        /// The path of the database file.
        path: PathBuf,
    },
    /// The directory has been used before, but a file of the database is missing or empty.
    #[error(
        "{} is missing, although the data directory was used before\n\
         hint: run `hookgate repair` to keep the intact events in {}, `hookgate restore DIR --only data --force` to \
         return to a backup, or `hookgate stores accept-loss queue` to start empty",
        path.display(), directory.display()
    )]
    Missing {
        /// The path of the database file.
        path: PathBuf,
        /// The data directory.
        directory: PathBuf,
    },
    /// The directory was written in an unsupported format.
    #[error(
        "{} contains {:?}, a format that this gateway does not read\n\
         hint: start the version that wrote it, or give this one its own `store.path`; if the file is damaged, run \
         `hookgate repair`, or remove the file if only its number is wrong",
        marker.display(), found.trim_end()
    )]
    Format {
        /// The path of the `FORMAT` marker file.
        marker: PathBuf,
        /// The contents of the marker file.
        found: String,
    },
    /// The database is missing messages that were acknowledged.
    #[error(
        "{} ends at message {held}, but message {last} was acknowledged: its last commits are \
         damaged\n\
         hint: run `hookgate repair`, which keeps the intact events and lists the lost ones",
        path.display()
    )]
    Behind {
        /// The path of the database file.
        path: PathBuf,
        /// The path of the `SEQUENCE` file, which records how far the database had been committed.
        mark: PathBuf,
        /// The sequence number of the last acknowledged message.
        last: u64,
        /// The sequence number of the last message that the database has a record of.
        held: u64,
    },
    /// The database file is damaged.
    #[error(
        "{} is damaged: {reason}\n\
         hint: run `hookgate repair`, which keeps the intact events and lists the lost ones",
        path.display()
    )]
    Damaged {
        /// The path of the database file.
        path: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// The database is missing a commit that added no message.
    #[error(
        "the last commit of {} is damaged\n\
         hint: run `hookgate repair`; no message is lost, but an event may be repeated",
        path.display()
    )]
    LostCommit {
        /// The path of the log.
        path: PathBuf,
        /// The path of the `SEQUENCE` file.
        mark: PathBuf,
    },
    /// The directory has databases of both formats, although no migration is in progress.
    #[error(
        "{} has both `hookgate.redb` (format 1) and `segments` (format 2)\n\
         hint: to restore a backup, run `hookgate restore DIR --force`; otherwise move away the one that `FORMAT` \
         does not name",
        _0.display()
    )]
    Mixed(PathBuf),
    /// The migration from format 1 needs more disk space.
    #[error(
        "there is not enough space to migrate {} to format 2\n\
         hint: free some disk space, up to the size of that file; its contents were not changed, and the previous \
         release can still open it",
        _0.display()
    )]
    NoSpaceToMigrate(PathBuf),
}

impl DatabaseOpenError {
    /// Returns whether a repair could help.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Missing { .. }
            | Self::Behind { .. }
            | Self::Damaged { .. }
            | Self::LostCommit { .. } => true,
            // A later release's marker differs only in its number.
            Self::Format { found, .. } => {
                let number = found
                    .strip_prefix(MARKER_PREFIX)
                    .and_then(|rest| rest.strip_suffix('\n'));
                !matches!(number.map(str::parse::<u32>), Some(Ok(1..)))
            }
            Self::Io { reason, .. } => is_unreadable(reason),
            Self::InUse { .. } | Self::Mixed(_) | Self::NoSpaceToMigrate(_) => false,
        }
    }
}

fn is_unreadable(reason: &io::Error) -> bool {
    rustix::io::Errno::from_io_error(reason) == Some(rustix::io::Errno::IO)
}

impl From<FileError> for DatabaseOpenError {
    fn from(FileError { path, reason }: FileError) -> Self {
        match reason.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => Self::Damaged {
                path,
                reason: reason.to_string(),
            },
            _ => Self::Io { path, reason },
        }
    }
}

fn hint(reason: &io::Error) -> &'static str {
    match reason.kind() {
        io::ErrorKind::PermissionDenied => {
            "the gateway's user needs read and write access to this path"
        }
        _ if is_unreadable(reason) => {
            "check the disk; `hookgate repair` keeps the events that it can still read"
        }
        _ if is_out_of_space(reason) => "free some disk space; acknowledged events are safe",
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "`store.path` must name a directory, not a file"
        }
        _ => "check `store.path`",
    }
}
