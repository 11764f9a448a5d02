//! The errors of the control store.

use std::io;
use std::path::PathBuf;

use hookgate_sql::SqlError;

/// The reason why the control store could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The database is unreachable or returned an error.
    #[error(transparent)]
    Sql(#[from] SqlError),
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
    /// The store has no tenants although this process has some, so it is probably the wrong database.
    #[error(
        "the control store is empty, although this process has read tenants from it\n\
         hint: check its database; if it is meant to be empty, remove the snapshots in `api.path` and restart"
    )]
    Emptied,
    /// A tenant is encrypted with a key that this process does not have.
    #[error(
        "the tenant is encrypted with the key {0}, which is not in `api.encryption_keys`\nhint: add that key again"
    )]
    UnknownKey(String),
    /// A tenant's document cannot be decrypted or parsed.
    #[error("the tenant's settings are damaged, or were written by a later release")]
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

impl From<rusqlite::Error> for ControlError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Sql(error.into())
    }
}

impl ControlError {
    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |reason| Self::File { path, reason }
    }
}

pub(crate) type Result<T> = std::result::Result<T, ControlError>;
