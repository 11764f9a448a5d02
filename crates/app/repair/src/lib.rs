//! Restores and repairs the stores on this machine.
//!
//! [`restore`] and [`repair`] both build and verify new files beside the old ones, and then exchange them through
//! [`replacement`], which survives a kill and deletes no original.

pub mod damage;
mod lock;
pub mod manifest;
mod redb_file;
pub mod repair;
pub mod replacement;
pub mod restore;
pub mod store;

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use hookgate_backup::BackupError;

/// The reason why a restore or a repair failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A file operation failed.
    #[error(
        "cannot use {}: {reason}\nhint: run the command as Hookgate's user, with enough free space for a copy of the store",
        path.display()
    )]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        reason: io::Error,
    },
    /// Another process has locked this store.
    #[error("{} is open in another process\nhint: stop Hookgate first", _0.display())]
    InUse(PathBuf),
    /// An earlier restore or repair has not finished.
    #[error(
        "`hookgate {command}` has not finished in {}\nhint: unless it is still running, run it again",
        directory.display()
    )]
    Unfinished {
        /// Its command.
        command: String,
        /// The store's directory.
        directory: PathBuf,
    },
    /// This command was interrupted before it replaced a store.
    #[error(
        "`hookgate {0}` was interrupted before it replaced any store\n\
         hint: run it again; to keep the current stores instead, delete the file `UNFINISHED` in each store's directory"
    )]
    InterruptedRestore(String),
    /// This link points to a missing directory.
    #[error("{} is a link to a missing directory\nhint: mount or create that directory", _0.display())]
    DanglingLink(PathBuf),
    /// This part of a store is on another file system.
    #[error(
        "{} is on another file system than the rest of its store\n\
         hint: no store was replaced; mount or link the store's whole directory instead",
        _0.display()
    )]
    SplitStore(PathBuf),
    /// This directory has no store to restore.
    #[error(
        "{} has none of the stores to restore\n\
         hint: name a directory that `hookgate backup` has written, and a configuration with such stores on this machine",
        _0.display()
    )]
    NoBackup(PathBuf),
    /// The backup in this directory was interrupted.
    #[error("the backup in {} was interrupted\nhint: restore another one", _0.display())]
    IncompleteBackup(PathBuf),
    /// A selected store cannot be restored.
    #[error("cannot restore `{store}`, because {reason}\nhint: leave it out of `--only`")]
    Unavailable {
        /// The store's name.
        store: &'static str,
        /// The reason why the store is unavailable.
        reason: &'static str,
    },
    /// A store in the backup is damaged.
    #[error(
        "the backup's `{store}` is damaged: {reason}\n\
         hint: nothing was changed; restore another backup, or the other stores with `--only`, or copy this store into place \
         and run `hookgate repair`"
    )]
    DamagedBackup {
        /// The store's name.
        store: &'static str,
        /// A description of the damage.
        reason: String,
    },
    /// Some stores already have files. Holds their names, and the suggested value of `--only`.
    #[error(
        "these stores already have files: {0}\n\
         hint: nothing was changed; add `--force` to move those files aside, or select the lost stores with `--only {1}`"
    )]
    Occupied(String, String),
    /// The backup's encryption key is unavailable.
    #[error(
        "the backup's tenants need the encryption key {id}, which cannot be read from {references}\n\
         hint: nothing was changed; put back the key from the time of the backup, or restore the other stores with `--only`"
    )]
    MissingKey {
        /// The key's id.
        id: String,
        /// The configured locations of keys.
        references: String,
    },
    /// Nothing can be saved from this store.
    #[error(
        "nothing can be saved from this store\n\
         hint: run `hookgate restore DIR --only {} --force`; without a backup, move its files away and run \
         `hookgate stores accept-loss {}`",
        _0.name(), _0.name().replace("data", "queue")
    )]
    BeyondRepair(store::LocalStore),
    /// These stores could not be repaired.
    #[error("these stores could not be repaired: {0}")]
    Unrepaired(String),
    /// A store could not be copied or checked.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The embedded database could not be opened.
    #[error(transparent)]
    Data(#[from] hookgate_embedded::DatabaseOpenError),
    /// The history store failed.
    #[error(transparent)]
    History(#[from] hookgate_history::HistoryError),
    /// The control store failed.
    #[error(transparent)]
    Control(#[from] hookgate_api::ControlError),
    /// A restored store cannot be migrated.
    #[error(transparent)]
    Migration(#[from] hookgate_migrate::SqlMigrationError),
}

impl RecoveryError {
    /// Returns a function that adds `path` to an I/O error.
    fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |reason| Self::File {
            path: path.to_owned(),
            reason,
        }
    }
}

/// Receives what a command has to tell the operator.
pub trait RecoveryOutput {
    /// Reports a result.
    fn print_line(&self, text: String);

    /// Names the work that begins, and the directory that it fills.
    fn start_step(&self, text: String, directory: Option<&Path>);
}

/// Returns an error's message without its hint.
fn first_line(error: &dyn fmt::Display) -> String {
    error
        .to_string()
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Returns the sorted names in a directory. A missing directory has none.
fn names_in(directory: &Path) -> Result<Vec<PathBuf>, RecoveryError> {
    let entries = match fs::read_dir(directory.join(".")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(RecoveryError::at(directory))?,
    };
    let names: io::Result<Vec<PathBuf>> =
        entries.map(|entry| Ok(entry?.file_name().into())).collect();
    let mut names = names.map_err(RecoveryError::at(directory))?;
    names.sort();
    Ok(names)
}

/// Returns the files at or below some paths in `root`, relative to it.
fn files_below(root: &Path, paths: Vec<PathBuf>) -> Result<Vec<PathBuf>, RecoveryError> {
    let mut files = Vec::new();
    for path in paths {
        if root.join(&path).is_dir() {
            let child_paths = names_in(&root.join(&path))?
                .into_iter()
                .map(|name| path.join(name));
            files.extend(files_below(root, child_paths.collect())?);
        } else {
            files.push(path);
        }
    }
    Ok(files)
}
