//! Copies the files of a store that no process has open.
//!
//! The files are copied byte by byte and never opened as a database, because a database whose process was killed cannot
//! be read until it is recovered, and recovery writes to it. Only the copy is recovered.

use std::fs::File;
use std::io;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};

use hookgate_embedded::DatabaseOpenError;
use hookgate_embedded::snapshot as data;
use hookgate_process::directory::create_private_directory;
use redb::StorageBackend as _;
use redb::backends::FileBackend;

use super::BackupError;
use super::store::BackupStore;
use super::target::create_new_directory;

/// The result of trying to lock a store.
pub enum StoreLock {
    /// The store has never been created.
    Absent,
    /// Another process has the store open for writing.
    InUse,
    /// This process now holds the store's lock.
    Acquired(StoppedStore),
}

/// A store that no process can open for writing while this value exists.
pub struct StoppedStore {
    store: BackupStore,
    directory: PathBuf,
    /// The files to copy, relative to the directory.
    files: Vec<PathBuf>,
    _directory_lock: Option<data::DirectoryLock>,
    _redb_lock: Option<FileBackend>,
}

fn source_read_error(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |reason| BackupError::Source {
        path: path.to_owned(),
        reason,
    }
}

fn database_open_error(error: DatabaseOpenError) -> BackupError {
    match error {
        DatabaseOpenError::Io { path, reason } => BackupError::Source { path, reason },
        error => error.into(),
    }
}

fn open_existing(path: &Path) -> Result<Option<File>, BackupError> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some).map_err(source_read_error(path)),
    }
}

/// Takes shared locks on the store in `directory`, which conflict with those of a writer.
pub fn lock(store: BackupStore, directory: &Path) -> Result<StoreLock, BackupError> {
    let directory_lock =
        (store == BackupStore::Data).then(|| data::DirectoryLock::acquire(directory, true));
    let directory_lock = match directory_lock.transpose() {
        Err(DatabaseOpenError::InUse { .. }) => return Ok(StoreLock::InUse),
        locked => locked.map_err(database_open_error)?,
    };
    let redb_lock = open_existing(&directory.join(store.file_name()))?.map(FileBackend::new);
    let redb_lock = redb_lock.transpose().map_err(BackupError::database)?;
    if let Some(backend) = &redb_lock
        && !backend
            .try_lock_shared_range(Unbounded, Unbounded)
            .map_err(BackupError::database)?
    {
        return Ok(StoreLock::InUse);
    }
    let files = match store {
        BackupStore::Data => data::stored_files(directory).map_err(database_open_error)?,
        BackupStore::Parking => redb_lock.iter().map(|_| store.file_name().into()).collect(),
    };
    if files.is_empty() {
        return Ok(StoreLock::Absent);
    }
    Ok(StoreLock::Acquired(StoppedStore {
        store,
        directory: directory.to_owned(),
        files,
        _directory_lock: directory_lock,
        _redb_lock: redb_lock,
    }))
}

impl StoppedStore {
    /// Copies the store to its own directory in `root`, and releases the locks.
    pub fn copy(self, root: &Path) -> Result<(), BackupError> {
        let copy_directory = root.join(self.store.name());
        create_new_directory(&copy_directory)?;
        for name in &self.files {
            let source_path = self.directory.join(name);
            let target_path = copy_directory.join(name);
            let mut file = File::open(&source_path).map_err(source_read_error(&source_path))?;
            create_private_directory(target_path.parent().unwrap_or(&copy_directory))
                .and_then(|()| io::copy(&mut file, &mut File::create_new(&target_path)?))
                .map_err(BackupError::at(&target_path))?;
        }
        Ok(())
    }
}
