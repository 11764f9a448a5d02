//! Sets aside a database whose files are missing, or whose queue is no longer used.

use std::fs;
use std::path::{Path, PathBuf};

use hookgate_process::directory::create_private_directory;

use super::error::DatabaseOpenError;
use super::file::{DataDirectory, Format, IDENTITY, LOG_DIRECTORY, MARKER_FILE};
use super::format1::DATABASE_FILE;
use super::identity::QueueIdentity;
use super::lock::DirectoryLock;
use super::recovery::RecoveredDatabase;
use super::sequence::SEQUENCE_FILE;
use super::storage::error::FileError;

/// Returns whether `directory` has no trace of a database.
pub fn is_unused(directory: &Path) -> bool {
    matches!(Format::detect(directory), Ok(None))
}

/// Makes sure that `directory` has a database that can be opened. If files are missing, moves the others to a new
/// subdirectory, and returns its path. Any other damage is an error. `window` is the deduplication window in milliseconds.
pub fn recreate_if_lost(
    directory: &Path,
    window: u64,
) -> Result<Option<PathBuf>, DatabaseOpenError> {
    let data_directory = DataDirectory::lock(directory)?;
    match data_directory.open(window) {
        Err(DatabaseOpenError::Missing { .. }) => {}
        opened => return opened.map(|_| None),
    }
    let recorded_identity = QueueIdentity::read_file_only(directory);
    let lost_directory = move_files(directory)?;
    data_directory.open(window)?;
    // The loss of another store must still be noticed.
    if let Some(recorded_identity) = recorded_identity {
        QueueIdentity::update(directory, |identity| *identity = recorded_identity)?;
    }
    Ok(Some(lost_directory))
}

/// Returns whether `directory` has a database that no process has open, and that has messages or may have some.
pub fn has_messages(directory: &Path) -> bool {
    let Ok(Some(format)) = Format::detect(directory) else {
        return false;
    };
    let Ok(_lock) = DirectoryLock::acquire(directory, true) else {
        return false;
    };
    let is_empty = || {
        RecoveredDatabase::read(&directory.join(LOG_DIRECTORY))
            .is_ok_and(|read| read.queues.counts() == [0, 0])
    };
    format == Format::Redb || !is_empty()
}

/// Moves a database that no process has open to a new subdirectory, and returns its path.
pub fn set_aside(directory: &Path) -> Result<PathBuf, DatabaseOpenError> {
    let _lock = DirectoryLock::acquire(directory, false)?;
    Ok(move_files(directory)?)
}

fn move_files(directory: &Path) -> Result<PathBuf, FileError> {
    let lost_directory = directory.join(format!("lost-{:08x}", fastrand::u32(..)));
    create_private_directory(&lost_directory).map_err(FileError::at(&lost_directory))?;
    // The marker moves last, so that the database still counts as lost after an interruption.
    for name in [
        LOG_DIRECTORY,
        DATABASE_FILE,
        SEQUENCE_FILE,
        IDENTITY,
        MARKER_FILE,
    ] {
        let path = directory.join(name);
        if path.exists() {
            fs::rename(&path, lost_directory.join(name)).map_err(FileError::at(&path))?;
        }
    }
    Ok(lost_directory)
}
