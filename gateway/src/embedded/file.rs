//! The database's directory: made once, opened with care.
//!
//! A marker tells "never been" from "gone": where it stands, a missing or empty file is an error, never a new
//! database.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use redb::{Builder, Database, DatabaseError, StorageError};

use super::record::{self, RecordError, next_sequence};
use super::reserve::lacks_room;

const DATABASE: &str = "hookgate.redb";
const MARKER: &str = "FORMAT";
const MARK: &str = "SEQUENCE";
const MARKER_TEXT: &str = "Hookgate embedded store and queue, format 1\n";
/// Pages that are kept in memory, in bytes.
const CACHE: usize = 64 << 20;
/// The size from which opening takes long enough to be told, in bytes.
const SLOW_TO_OPEN: u64 = 256 << 20;

/// Why the database cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseOpenError {
    /// The directory or a file in it cannot be used.
    #[error("cannot use {}: {reason}\nhint: {}", path.display(), hint(reason))]
    Io {
        /// What was used.
        path: PathBuf,
        /// The system's word for it.
        #[source]
        reason: io::Error,
    },
    /// Another process has it.
    #[error(
        "{} is open in another process\n\
         hint: stop the other gateway, or give this one its own `store.path`",
        path.display()
    )]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// The directory was used before, but the file is not there.
    #[error(
        "{} is missing, although its directory was used before\n\
         hint: restore it from a backup; only if its events may be lost, remove {} and start anew",
        path.display(), marker.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
        /// The marker.
        marker: PathBuf,
    },
    /// Made by another format.
    #[error(
        "{} says {:?}, which this gateway does not read\n\
         hint: start the version that wrote it, or give this one its own `store.path`",
        marker.display(), found.trim_end()
    )]
    Format {
        /// The marker.
        marker: PathBuf,
        /// What it says.
        found: String,
    },
    /// The file holds less than was acknowledged.
    #[error(
        "{} ends at message {held}, but message {last} was acknowledged: its last commits are damaged\n\
         hint: keep a copy and restore from a backup; then, or if what is missing may be lost, remove {}",
        path.display(), mark.display()
    )]
    Behind {
        /// The database.
        path: PathBuf,
        /// Where the last sequence is noted.
        mark: PathBuf,
        /// The last message that was acknowledged.
        last: u64,
        /// The last message that is there.
        held: u64,
    },
    /// The file is damaged.
    #[error(
        "{} is damaged: {reason}\n\
         hint: its contents were not changed; keep a copy and restore from a backup",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What was found.
        reason: String,
    },
    /// A message in it cannot be read.
    #[error(
        "the queue cannot be read: {0}\n\
         hint: its contents were not changed; keep a copy and restore from a backup"
    )]
    Unreadable(String),
}

fn hint(reason: &io::Error) -> &'static str {
    match reason.kind() {
        io::ErrorKind::PermissionDenied => "the gateway's user needs to read and write it",
        _ if lacks_room(reason) => "free some space; what was acknowledged is safe",
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "`store.path` names a directory, not a file"
        }
        _ => "check `store.path`",
    }
}

/// An open database.
pub(super) struct OpenDatabase {
    pub(super) database: Database,
    /// The sequence of the next message.
    pub(super) next: u64,
    /// Where that is noted after each commit, if anywhere.
    pub(super) mark: Option<SequenceFile>,
}

/// Opens the database of this directory and checks every page of it; makes it where there has never been one.
pub(super) fn open(directory: &Path) -> Result<OpenDatabase, DatabaseOpenError> {
    let database = open_file(directory)?;
    let path = directory.join(DATABASE);
    let next = next_sequence(&database).map_err(|error| DatabaseOpenError::Damaged {
        path: path.clone(),
        reason: error.to_string(),
    })?;
    let mark_path = directory.join(MARK);
    let mark = SequenceFile::open(&mark_path).map_err(|reason| DatabaseOpenError::Io {
        path: mark_path.clone(),
        reason,
    })?;
    match mark.next {
        Some(marked) if marked > next => Err(DatabaseOpenError::Behind {
            path,
            mark: mark_path,
            last: marked - 1,
            held: next - 1,
        }),
        _ => Ok(OpenDatabase {
            database,
            next,
            mark: Some(mark),
        }),
    }
}

/// Looks whether the database of this directory could be opened, and changes nothing: a running gateway has it, or none
/// was ever there. Damage inside the file, and whether another process has it, shows only to whoever opens it.
pub fn try_directory(directory: &Path) -> Result<(), DatabaseOpenError> {
    let unusable = |path: &Path, reason: io::Error| DatabaseOpenError::Io {
        path: path.to_owned(),
        reason,
    };
    let writable = |path: &Path| {
        let may = rustix::fs::Access::WRITE_OK | rustix::fs::Access::EXEC_OK;
        rustix::fs::access(path, may).map_err(|error| unusable(path, error.into()))
    };
    // What is not there yet is made in the nearest directory that is.
    let mut there = directory;
    let is_directory = loop {
        match fs::metadata(there) {
            Ok(found) => break found.is_dir(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => match there.parent() {
                Some(above) if above.as_os_str().is_empty() => there = Path::new("."),
                Some(above) => there = above,
                None => return Err(unusable(directory, error)),
            },
            Err(error) => return Err(unusable(directory, error)),
        }
    };
    if !is_directory {
        return Err(unusable(directory, io::ErrorKind::NotADirectory.into()));
    }
    writable(there)?;
    let (path, marker) = (directory.join(DATABASE), directory.join(MARKER));
    match fs::read_to_string(&marker) {
        Ok(text) if text == MARKER_TEXT => {}
        Ok(found) => return Err(DatabaseOpenError::Format { marker, found }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(unusable(&marker, error)),
    }
    match fs::metadata(&path) {
        Ok(found) if found.len() > 0 => {
            let opened = File::options().read(true).write(true).open(&path);
            opened.map(drop).map_err(|error| unusable(&path, error))
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unusable(&path, error)),
        _ => Err(DatabaseOpenError::Missing { path, marker }),
    }
}

/// Returns the sequence of the last message, or `None` if there has been none. Does not open the database.
pub fn last_sequence(directory: &Path) -> Option<u64> {
    let next = fs::read(directory.join(MARK)).ok()?;
    u64::from_be_bytes(*next.first_chunk()?).checked_sub(1)
}

/// The next sequence, noted in a file of its own after each commit. It is not synced: it may be behind the
/// database, after a power cut, but never ahead of it. Where it is ahead, acknowledged commits are gone: the
/// database takes a damaged last commit for one that was never finished.
pub(super) struct SequenceFile {
    file: File,
    next: Option<u64>,
}

impl SequenceFile {
    fn open(path: &Path) -> io::Result<Self> {
        let mut options = File::options();
        let file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        let mut bytes = [0; 8];
        let next = match file.read_exact_at(&mut bytes, 0) {
            Ok(()) => Some(u64::from_be_bytes(bytes)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
            Err(error) => return Err(error),
        };
        Ok(Self { file, next })
    }

    /// Notes the next sequence, after the commit that made it so.
    pub(super) fn set(&self, next: u64) -> io::Result<()> {
        self.file.write_all_at(&next.to_be_bytes(), 0)
    }
}

fn open_file(directory: &Path) -> Result<Database, DatabaseOpenError> {
    let io_error = |path: &Path| {
        let path = path.to_owned();
        move |reason| DatabaseOpenError::Io { path, reason }
    };
    fs::create_dir_all(directory).map_err(io_error(directory))?;
    let (path, marker) = (directory.join(DATABASE), directory.join(MARKER));
    match fs::read_to_string(&marker) {
        Ok(text) if text == MARKER_TEXT => existing(path, marker),
        Ok(found) => Err(DatabaseOpenError::Format { marker, found }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let database = fresh(&path)?;
            write_marker(directory, &marker).map_err(io_error(&marker))?;
            Ok(database)
        }
        Err(reason) => Err(DatabaseOpenError::Io {
            path: marker,
            reason,
        }),
    }
}

/// Opens a database that is there. One of an earlier release gets the tables that it lacks; that release still reads it.
fn existing(path: PathBuf, marker: PathBuf) -> Result<Database, DatabaseOpenError> {
    match fs::metadata(&path) {
        Ok(metadata) if metadata.len() > 0 => {
            if metadata.len() > SLOW_TO_OPEN {
                tracing::info!(bytes = metadata.len(), "checking and reading the database");
            }
            let opened = builder().open(&path);
            let database = opened.map_err(|error| refused(&path, error))?;
            make_tables(&database).map_err(|error| unwritten(&path, error))?;
            Ok(database)
        }
        Ok(_) => Err(DatabaseOpenError::Missing { path, marker }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(DatabaseOpenError::Missing { path, marker })
        }
        Err(reason) => Err(DatabaseOpenError::Io { path, reason }),
    }
}

fn fresh(path: &Path) -> Result<Database, DatabaseOpenError> {
    let database = builder()
        .create(path)
        .map_err(|error| refused(path, error))?;
    make_tables(&database).map_err(|error| unwritten(path, error))?;
    Ok(database)
}

pub(super) fn make_tables(database: &Database) -> Result<(), RecordError> {
    record::change(database, |_| Ok(()))
}

fn unwritten(path: &Path, error: RecordError) -> DatabaseOpenError {
    match error {
        RecordError::Database(redb::Error::Io(reason)) => {
            refused(path, StorageError::Io(reason).into())
        }
        other => DatabaseOpenError::Damaged {
            path: path.to_owned(),
            reason: other.to_string(),
        },
    }
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    // Without it, damage inside a cleanly closed file would show as wrong answers.
    builder
        .set_check_integrity_on_open(true)
        .set_cache_size(CACHE);
    builder
}

/// Syncs both: the marker follows the database onto the disk, never the other way round.
fn write_marker(directory: &Path, marker: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()?;
    fs::write(marker, MARKER_TEXT)?;
    File::open(marker)?.sync_all()?;
    File::open(directory)?.sync_all()
}

fn refused(path: &Path, error: DatabaseError) -> DatabaseOpenError {
    let path = path.to_owned();
    match error {
        DatabaseError::DatabaseAlreadyOpen | DatabaseError::LockProtocolMismatch => {
            DatabaseOpenError::InUse { path }
        }
        DatabaseError::Storage(StorageError::Io(reason))
            if reason.kind() != io::ErrorKind::InvalidData
                && reason.kind() != io::ErrorKind::UnexpectedEof =>
        {
            DatabaseOpenError::Io { path, reason }
        }
        other => DatabaseOpenError::Damaged {
            path,
            reason: other.to_string(),
        },
    }
}
