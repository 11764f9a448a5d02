//! Keeps a second process from using a data directory.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use super::error::DatabaseOpenError;
use super::storage::error::FileError;

const LOCK: &str = "LOCK";

/// A lock on a data directory.
///
/// It covers the directory itself, because someone may delete a lock file that looks stale. It also covers the file `LOCK`,
/// because NFS does not share the lock of a directory between machines.
pub struct DirectoryLock(Vec<File>);

impl DirectoryLock {
    /// Locks an existing directory. A shared lock excludes only writers, and creates no file.
    pub fn acquire(directory: &Path, is_shared: bool) -> Result<Self, DatabaseOpenError> {
        let path = directory.join(LOCK);
        let mut directory_lock = Self(Vec::new());
        let file = match File::options()
            .read(true)
            .append(!is_shared)
            .create(!is_shared)
            .open(&path)
        {
            Err(error) if is_shared && error.kind() == io::ErrorKind::NotFound => None,
            opened => Some(opened.map_err(FileError::at(&path))?),
        };
        for (file, is_required) in [(File::open(directory).ok(), false), (file, true)] {
            let Some(file) = file else { continue };
            match if is_shared {
                file.try_lock_shared()
            } else {
                file.try_lock()
            } {
                Ok(()) => directory_lock.0.push(file),
                Err(TryLockError::WouldBlock) => {
                    return Err(DatabaseOpenError::InUse {
                        path: directory.to_owned(),
                    });
                }
                Err(TryLockError::Error(reason)) if is_required => {
                    return Err(DatabaseOpenError::Io { path, reason });
                }
                Err(TryLockError::Error(_)) => {}
            }
        }
        Ok(directory_lock)
    }
}

/// Closing a file would not release its lock while a child process that is being started has a copy of it.
impl Drop for DirectoryLock {
    fn drop(&mut self) {
        for file in &self.0 {
            let _ = file.unlock();
        }
    }
}
