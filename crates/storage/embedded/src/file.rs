//! Opens, creates or migrates the database in a data directory.
//!
//! The marker file `FORMAT` distinguishes a new directory from one whose database has been lost. If the marker exists,
//! a missing database is an error, and no new one is created.
//!
//! Replacing the marker completes a migration. Until then the old database counts, and an interrupted migration starts
//! again. The database that does not count is deleted only while the file `MIGRATING` exists, because it could otherwise
//! be one that an operator has restored.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use hookgate_interfaces::failpoint;
use hookgate_process::directory::create_private_directory;

use super::error::{DatabaseOpenError, MARKER_PREFIX};
use super::format1::{self, DATABASE_FILE};
use super::index::StoredQueues;
use super::lock::DirectoryLock;
use super::migration;
use super::recovery::{self, RecoveredDatabase};
use super::reserve::is_out_of_space;
use super::sequence::SequenceFile;
use super::storage::checkpoint::CHECKPOINT;
use super::storage::error::FileError;
use super::storage::layout::{DataFile, remove_file, replace_file, sync_directory};
use super::storage::log::Log;

pub(crate) const MARKER_FILE: &str = "FORMAT";
/// The name of the file that identifies the queue.
pub const IDENTITY: &str = "IDENTITY";
/// The directory of format 2. Nothing in it is named "log", which would invite its deletion when the disk is full.
pub const LOG_DIRECTORY: &str = "segments";
pub(super) const MIGRATION_MARKER: &str = "MIGRATING";

/// A version of the embedded format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Redb = 1,
    Log = 2,
}

impl Format {
    fn marker(self) -> String {
        format!("{MARKER_PREFIX}{}\n", self as u8)
    }

    /// Returns the file that every database of this format has.
    fn main_file(self, directory: &Path) -> PathBuf {
        match self {
            Self::Redb => directory.join(DATABASE_FILE),
            Self::Log => directory.join(LOG_DIRECTORY).join(CHECKPOINT),
        }
    }

    /// Returns the format of the database in `directory`, or `None` if it has never held one. Changes nothing.
    pub fn detect(directory: &Path) -> Result<Option<Self>, DatabaseOpenError> {
        let marker = directory.join(MARKER_FILE);
        let log = directory.join(LOG_DIRECTORY);
        let has_redb = has_contents(&Self::Redb.main_file(directory))?;
        let has_log = has_contents(&Self::Log.main_file(directory))?
            || (log.is_dir()
                && DataFile::list(&log)?
                    .iter()
                    .any(|file| has_contents(&log.join(file.name())).unwrap_or(true)));
        let format = match fs::read_to_string(&marker) {
            // All files have been emptied, which is a loss and not another format.
            Ok(found) if found.is_empty() && !has_redb && !has_log => Self::Log,
            Ok(found) => {
                let known_format = [Self::Redb, Self::Log]
                    .into_iter()
                    .find(|format| format.marker() == found);
                known_format.ok_or(DatabaseOpenError::Format { marker, found })?
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(FileError::at(&marker)(error).into());
            }
            Err(_) if has_redb => Self::Redb,
            Err(_) if has_log || directory.join(IDENTITY).exists() => Self::Log,
            Err(_) => return Ok(None),
        };
        let path = format.main_file(directory);
        let directory = directory.to_owned();
        if !has_contents(&path)? {
            Err(DatabaseOpenError::Missing { path, directory })
        } else if has_redb && has_log && !directory.join(MIGRATION_MARKER).exists() {
            Err(DatabaseOpenError::Mixed(directory))
        } else {
            Ok(Some(format))
        }
    }
}

fn has_contents(path: &Path) -> Result<bool, FileError> {
    match fs::metadata(path) {
        Ok(found) => Ok(found.len() > 0),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(FileError::at(path)(error)),
    }
}

/// A database that is open for writing.
pub(super) struct OpenDatabase {
    pub(super) log: Log,
    pub(super) queues: StoredQueues,
    pub(super) mark: SequenceFile,
}

/// A data directory that no other process can use while this value exists.
pub(super) struct DataDirectory {
    path: PathBuf,
    _lock: DirectoryLock,
}

impl DataDirectory {
    /// Locks a directory, after creating it if necessary.
    pub(super) fn lock(path: &Path) -> Result<Self, DatabaseOpenError> {
        create_private_directory(path).map_err(FileError::at(path))?;
        Ok(Self {
            path: path.to_owned(),
            _lock: DirectoryLock::acquire(path, false)?,
        })
    }

    /// Opens the database, after creating or migrating it if necessary. `window` is the deduplication window in
    /// milliseconds.
    pub(super) fn open(&self, window: u64) -> Result<OpenDatabase, DatabaseOpenError> {
        let open_database = match Format::detect(&self.path)? {
            Some(Format::Redb) => self.resume(self.migrate(window)?)?,
            Some(Format::Log) => self.reopen()?,
            None => {
                recovery::create(&self.path.join(LOG_DIRECTORY))?;
                // The directory and its parents may be new. One that cannot be opened was not created by the gateway.
                let absolute = std::path::absolute(&self.path).unwrap_or_default();
                absolute
                    .ancestors()
                    .skip(1)
                    .for_each(|parent| drop(sync_directory(parent)));
                self.reopen()?
            }
        };
        if !self.path.join(MARKER_FILE).exists() {
            self.write_marker(Format::Log)?;
        }
        if self.path.join(MIGRATION_MARKER).exists() {
            self.finish_migration()?;
        }
        Ok(open_database)
    }

    /// Opens an existing database of the current format.
    pub(super) fn reopen(&self) -> Result<OpenDatabase, DatabaseOpenError> {
        match RecoveredDatabase::read(&self.path.join(LOG_DIRECTORY)) {
            Err(FileError { path, reason }) if reason.kind() == io::ErrorKind::NotFound => {
                Err(DatabaseOpenError::Missing {
                    path,
                    directory: self.path.clone(),
                })
            }
            recovered => self.resume(recovered?),
        }
    }

    fn resume(&self, recovered: RecoveredDatabase) -> Result<OpenDatabase, DatabaseOpenError> {
        let mark = SequenceFile::open(
            &self.path,
            &self.path.join(LOG_DIRECTORY),
            recovered.end.counters,
        )?;
        let (log, queues) = recovered.resume()?;
        // If this fails, the writer logs the same error after its first commit.
        let _ = mark
            .set(log.counters)
            .and_then(|()| mark.set_salt(log.database.layout.salt));
        Ok(OpenDatabase { log, queues, mark })
    }

    fn migrate(&self, window: u64) -> Result<RecoveredDatabase, DatabaseOpenError> {
        let old_path = self.path.join(DATABASE_FILE);
        let new_path = self.path.join(LOG_DIRECTORY);
        let marker_path = self.path.join(MIGRATION_MARKER);
        tracing::info!(path = %old_path.display(), "checking the database before its migration to format 2");
        // An interrupted copy may have filled the disk, and opening the old database can need space.
        self.remove_copy()?;
        // This also locks out earlier releases, which do not know the file `LOCK`.
        let old_database = format1::open(&self.path)?;
        File::create(&marker_path).map_err(FileError::at(&marker_path))?;
        sync_directory(&self.path)?;
        let copy =
            migration::copy(&old_database, &old_path, &new_path, window).or_else(|error| {
                self.remove_copy()?;
                let _ = sync_directory(&new_path).and_then(|()| remove_file(&marker_path));
                match error {
                    DatabaseOpenError::Io { reason, .. } if is_out_of_space(&reason) => {
                        Err(DatabaseOpenError::NoSpaceToMigrate(old_path))
                    }
                    error => Err(error),
                }
            })?;
        failpoint::here(failpoint::INSIDE_MIGRATION);
        self.write_marker(Format::Log)?;
        failpoint::here(failpoint::INSIDE_MIGRATION);
        self.finish_migration()?;
        let [messages, dead_letters] = copy.queues.counts();
        tracing::info!(
            messages,
            dead_letters,
            "the database was migrated to format 2, which earlier releases cannot open"
        );
        Ok(copy)
    }

    /// Removes the files of an incomplete migration.
    fn remove_copy(&self) -> Result<(), FileError> {
        let log = self.path.join(LOG_DIRECTORY);
        if log.exists() {
            for file in DataFile::list(&log)? {
                remove_file(&log.join(file.name()))?;
            }
        }
        remove_file(&log.join(CHECKPOINT))
    }

    fn finish_migration(&self) -> Result<(), FileError> {
        // A killed process may have replaced the marker without making that durable.
        sync_directory(&self.path)?;
        for name in [DATABASE_FILE, MIGRATION_MARKER] {
            remove_file(&self.path.join(name))?;
            sync_directory(&self.path)?;
            failpoint::here(failpoint::INSIDE_MIGRATION);
        }
        Ok(())
    }

    /// Writes the marker file. The directory is synced before and after, so that the marker never reaches the disk before
    /// the database.
    pub(super) fn write_marker(&self, format: Format) -> Result<(), FileError> {
        sync_directory(&self.path)?;
        replace_file(&self.path.join(MARKER_FILE), format.marker().as_bytes())?;
        sync_directory(&self.path)
    }
}

/// Returns whether the database in `directory` has a format that the next start migrates.
pub fn needs_migration(directory: &Path) -> bool {
    matches!(Format::detect(directory), Ok(Some(Format::Redb)))
}

/// Checks whether the database in `directory` could be opened, without changing anything, because a running gateway may
/// be using it or it may not exist yet. Damage inside the files and a lock held by another process are detected only by
/// actually opening the database.
pub fn probe_directory(directory: &Path) -> Result<(), DatabaseOpenError> {
    let io_error_at = |path: &Path, reason: io::Error| DatabaseOpenError::Io {
        path: path.to_owned(),
        reason,
    };
    let check_writable = |path: &Path| {
        let access = rustix::fs::Access::WRITE_OK | rustix::fs::Access::EXEC_OK;
        rustix::fs::access(path, access).map_err(|error| io_error_at(path, error.into()))
    };
    // If the directory does not exist yet, check its nearest existing ancestor, in which it would be created.
    let mut existing_ancestor = directory;
    let is_directory = loop {
        match fs::metadata(existing_ancestor) {
            Ok(found) => break found.is_dir(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => match existing_ancestor
                .parent()
            {
                Some(above) if above.as_os_str().is_empty() => existing_ancestor = Path::new("."),
                Some(above) => existing_ancestor = above,
                None => return Err(io_error_at(directory, error)),
            },
            Err(error) => return Err(io_error_at(directory, error)),
        }
    };
    if !is_directory {
        return Err(io_error_at(directory, io::ErrorKind::NotADirectory.into()));
    }
    check_writable(existing_ancestor)?;
    let Some(format) = Format::detect(directory)? else {
        return Ok(());
    };
    let path = format.main_file(directory);
    let open_result = File::options().read(true).write(true).open(&path);
    open_result
        .map(drop)
        .map_err(|error| io_error_at(&path, error))
}

#[cfg(test)]
mod tests;
