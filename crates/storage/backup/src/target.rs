//! Manages the directory that a backup is written to.
//!
//! The stores are written below `incomplete`, and are moved up only after all of them have been checked and synced.
//! That directory is removed last, so a backup that still contains it was interrupted.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use hookgate_process::directory::create_private_directory;

use super::BackupError;

/// The subdirectory that holds the stores until the backup is complete.
pub const STAGING_DIRECTORY: &str = "incomplete";

/// A backup in progress. Dropping it removes the files that have been written.
pub struct BackupTarget {
    directory: PathBuf,
    staging: PathBuf,
    /// Whether `directory` was created for this backup.
    is_new: bool,
    is_published: bool,
}

impl BackupTarget {
    /// Fails unless `directory` is missing or empty.
    pub fn expect_unused(directory: &Path) -> Result<(), BackupError> {
        match fs::read_dir(directory).map(|mut entries| entries.next().is_some()) {
            Ok(true) => Err(BackupError::NotEmpty(directory.to_owned())),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(BackupError::at(directory)(error))
            }
            Ok(false) | Err(_) => Ok(()),
        }
    }

    /// Starts a backup in a missing or empty directory.
    pub fn create(directory: &Path) -> Result<Self, BackupError> {
        Self::expect_unused(directory)?;
        let is_new = !directory.exists();
        create_private_directory(directory).map_err(BackupError::at(directory))?;
        let staging = directory.join(STAGING_DIRECTORY);
        create_new_directory(&staging)?;
        Ok(Self {
            directory: directory.to_owned(),
            staging,
            is_new,
            is_published: false,
        })
    }

    /// Returns the directory in which each store creates its own.
    pub fn staging(&self) -> &Path {
        &self.staging
    }

    /// Syncs the stores and gives them their final names.
    pub fn publish(mut self) -> Result<(), BackupError> {
        sync_tree(&self.staging).map_err(BackupError::at(&self.staging))?;
        // If a rename fails, the staging directory must remain to mark the backup as incomplete.
        self.is_published = true;
        self.move_out_of_staging()
            .map_err(BackupError::at(&self.directory))
    }

    fn move_out_of_staging(&self) -> io::Result<()> {
        let store_entries = fs::read_dir(&self.staging)?.collect::<io::Result<Vec<_>>>()?;
        for store in store_entries {
            fs::rename(store.path(), self.directory.join(store.file_name()))?;
        }
        let directory = File::open(&self.directory)?;
        directory.sync_all()?;
        fs::remove_dir(&self.staging)?;
        directory.sync_all()?;
        // The directory and its parents may be new. One that cannot be opened was not created by this command.
        for parent in self.directory.canonicalize()?.ancestors().skip(1) {
            let _ = File::open(parent).and_then(|parent| parent.sync_all());
        }
        Ok(())
    }
}

impl Drop for BackupTarget {
    fn drop(&mut self) {
        if !self.is_published {
            let _ = fs::remove_dir_all(&self.staging);
            if self.is_new {
                let _ = fs::remove_dir(&self.directory);
            }
        }
    }
}

/// Creates a private directory. Fails if it exists, so that two writers never share one.
pub(super) fn create_new_directory(path: &Path) -> Result<(), BackupError> {
    let create_result = DirBuilder::new().mode(0o700).create(path);
    create_result.map_err(BackupError::at(path))
}

fn sync_tree(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            sync_tree(&entry?.path())?;
        }
    }
    File::open(path)?.sync_all()
}
