//! The error of all operations on the database's files.

use std::io;
use std::path::{Path, PathBuf};

pub const REPAIR_HINT: &str =
    "\nhint: stop Hookgate and run `hookgate repair`, which keeps the intact events";

/// Returns whether an error means that a file is damaged, cut short or gone.
fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    matches!(error.kind(), InvalidData | NotFound | UnexpectedEof)
}

/// An I/O error, or damage, in one file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}{}", path.display(), if is_damage(reason) { REPAIR_HINT } else { "" })]
pub struct FileError {
    pub path: PathBuf,
    pub reason: io::Error,
}

impl FileError {
    /// Returns a function that adds `path` to an I/O error.
    pub fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |reason| Self {
            path: path.to_owned(),
            reason,
        }
    }

    pub fn damaged(path: &Path, reason: impl Into<String>) -> Self {
        Self::at(path)(damage_error(reason))
    }
}

/// Returns the error for contents that cannot be what was written.
pub fn damage_error(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}
