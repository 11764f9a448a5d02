//! Makes sure that no other process uses the stores during a restore or a repair.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};

use hookgate_backup::BackupError;
use hookgate_embedded::snapshot::DATABASE_FILE;
use hookgate_parking::file::layout as parking_file;
use redb::StorageBackend as _;
use redb::backends::FileBackend;

use super::RecoveryError;
use super::store::{CONTROL_FILE, LocalStore, StoreDirectory};

/// Exclusive locks. Taking them creates no file.
#[derive(Default)]
pub(super) struct StoreLocks {
    paths: Vec<PathBuf>,
    files: Vec<File>,
    databases: Vec<FileBackend>,
}

impl StoreLocks {
    /// Locks what exists of a store, unless it is locked already.
    pub fn add(&mut self, directory: &StoreDirectory) -> Result<(), RecoveryError> {
        let path = &directory.path;
        self.lock_file(path)?;
        match directory.store {
            LocalStore::Data => {
                self.lock_file(&path.join("LOCK"))?;
                self.databases
                    .extend(lock_database(&mut self.paths, &path.join(DATABASE_FILE))?);
            }
            LocalStore::Parking => {
                self.databases.extend(lock_database(
                    &mut self.paths,
                    &path.join(parking_file::FILE),
                )?);
            }
            // Every connection to SQLite holds a lock on a range of its file. These locks are released at once, because they
            // would block this process too.
            LocalStore::History => drop(lock_database(
                &mut self.paths,
                &path.join(hookgate_history::CATALOG_FILE),
            )?),
            LocalStore::Control => drop(lock_database(&mut self.paths, &path.join(CONTROL_FILE))?),
            LocalStore::Payloads => {}
        }
        Ok(())
    }

    fn lock_file(&mut self, path: &Path) -> Result<(), RecoveryError> {
        if let Some(file) = open_once(&mut self.paths, path)? {
            match file.try_lock() {
                Err(TryLockError::WouldBlock) => return Err(RecoveryError::InUse(path.to_owned())),
                // Not every file system can lock a directory.
                Err(TryLockError::Error(reason)) if !path.is_dir() => {
                    return Err(RecoveryError::at(path)(reason));
                }
                _ => self.files.push(file),
            }
        }
        Ok(())
    }
}

fn lock_database(
    opened: &mut Vec<PathBuf>,
    path: &Path,
) -> Result<Option<FileBackend>, RecoveryError> {
    let Some(file) = open_once(opened, path)? else {
        return Ok(None);
    };
    let backend = FileBackend::new(file).map_err(BackupError::database)?;
    if backend
        .try_lock_range(Unbounded, Unbounded)
        .map_err(BackupError::database)?
    {
        Ok(Some(backend))
    } else {
        Err(RecoveryError::InUse(path.to_owned()))
    }
}

/// Opens a path, unless it is missing or among those `opened`. Stores can share a directory.
fn open_once(opened: &mut Vec<PathBuf>, path: &Path) -> Result<Option<File>, RecoveryError> {
    let canonical = match path.canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        canonical => canonical.map_err(RecoveryError::at(path))?,
    };
    if opened.contains(&canonical) {
        return Ok(None);
    }
    opened.push(canonical);
    File::options()
        .read(true)
        .write(!path.is_dir())
        .open(path)
        .map(Some)
        .map_err(RecoveryError::at(path))
}
