//! The file `CREATED`, which distinguishes a new parking directory from one whose database has been lost.
//!
//! The marker is empty while the database is being created, so that a kill at that time does not look like a loss. Its
//! lock makes a starting worker wait for a process that is only inspecting the database.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use hookgate_backlog::ParkingError;
use hookgate_process::directory::create_private_directory;

use super::database::FILE;

/// The name of the marker in the parking directory.
pub const MARKER: &str = "CREATED";

/// Returns whether the database in `directory` is missing or has no contents.
pub fn is_absent(directory: &Path) -> bool {
    match directory.join(FILE).metadata() {
        Ok(file) => file.len() == 0,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Returns whether `directory` shows that it had a database which is now absent.
pub fn is_lost(directory: &Path) -> bool {
    let was_used = match directory.join(MARKER).metadata() {
        Ok(marker) => marker.len() > 0,
        Err(_) => directory.join(FILE).exists(),
    };
    was_used && is_absent(directory)
}

/// Fails if the directory's parking file is missing although it was used before.
pub fn expect_not_lost(directory: &Path) -> Result<(), ParkingError> {
    if is_lost(directory) {
        return Err(ParkingError::lost(directory.join(FILE)));
    }
    Ok(())
}

/// Lets the next worker create a database in place of a lost one.
pub fn accept_loss(directory: &Path) -> io::Result<()> {
    if is_lost(directory) {
        for name in [FILE, MARKER] {
            match fs::remove_file(directory.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Renames a database that is no longer used, so that the directory counts as new. Returns the new path.
pub fn set_aside(directory: &Path) -> io::Result<PathBuf> {
    let path = directory.join(format!("lost-{:08x}.redb", fastrand::u32(..)));
    fs::rename(directory.join(FILE), &path)?;
    accept_loss(directory).map(|()| path)
}

/// Calls `open`, which may create the database, unless that was lost. A marker that cannot be written, as on a full
/// disk, does not keep the worker from starting.
pub(crate) fn open_unless_lost<T>(
    directory: &Path,
    open: impl FnOnce(&Path) -> Result<T, ParkingError>,
) -> Result<T, ParkingError> {
    expect_not_lost(directory)?;
    let marker_file = create_private_directory(directory).and_then(|()| {
        File::options()
            .append(true)
            .create(true)
            .open(directory.join(MARKER))
    });
    let Ok(mut marker_file) = marker_file else {
        return open(directory);
    };
    let _ = marker_file.lock();
    let open_result = open(directory);
    if open_result.is_ok() && marker_file.metadata().is_ok_and(|file| file.len() == 0) {
        let _ = marker_file
            .write_all(b"Hookgate parking store\n")
            .and_then(|()| marker_file.sync_all());
    }
    let _ = marker_file.unlock();
    open_result
}

/// Makes a starting worker wait until the result is dropped.
pub(crate) fn delay_workers(directory: &Path) -> Result<Option<File>, ParkingError> {
    let marker = File::open(directory.join(MARKER)).ok();
    match marker.as_ref().map(File::try_lock_shared) {
        Some(Err(TryLockError::WouldBlock)) => Err(ParkingError::InUse(directory.join(FILE))),
        _ => Ok(marker),
    }
}
