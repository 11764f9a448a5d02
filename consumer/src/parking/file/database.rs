//! The open file. After an I/O error redb refuses every call until the file is opened anew, so the next call does that.

use std::fs;
use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use redb::backends::InMemoryBackend;
use redb::{Builder, DatabaseError, ReadOnlyDatabase, ReadTransaction, ReadableDatabase};

use super::tables::Tables;
use crate::parking::ParkingError;

const FILE: &str = "parking.redb";

/// The memory for pages. redb's default is 1 GiB.
const CACHE: usize = 16 << 20;

/// The least time between two openings, each of which reads the whole file.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

macro_rules! from_redb {
    ($($error:ty),*) => {$(
        impl From<$error> for ParkingError {
            fn from(error: $error) -> Self {
                Self::Database(error.to_string())
            }
        }
    )*};
}
from_redb!(
    DatabaseError,
    redb::TransactionError,
    redb::TableError,
    redb::StorageError,
    redb::CommitError
);

enum DatabaseHandle {
    Writable(redb::Database),
    ReadOnly(ReadOnlyDatabase),
    Closed,
}

/// One opening of the file.
struct OpenFile {
    handle: DatabaseHandle,
    at: Instant,
    /// The first failure since. Later ones only say that there was one.
    failure: OnceLock<String>,
}

/// The database. Every call but [`Self::read_now`] may block.
pub(super) struct ParkingFile {
    path: PathBuf,
    inode: Option<u64>,
    opening: RwLock<OpenFile>,
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .set_check_integrity_on_open(true)
        .set_cache_size(CACHE);
    builder
}

impl OpenFile {
    fn new(handle: DatabaseHandle) -> Self {
        Self {
            handle,
            at: Instant::now(),
            failure: OnceLock::new(),
        }
    }

    fn begin_read(&self) -> Result<ReadTransaction, ParkingError> {
        match &self.handle {
            DatabaseHandle::Writable(database) => Ok(database.begin_read()?),
            DatabaseHandle::ReadOnly(database) => Ok(database.begin_read()?),
            DatabaseHandle::Closed => Err(ParkingError::Database("it is closed".into())),
        }
    }

    fn needs_reopening(&self) -> bool {
        self.failure.get().is_some() && self.at.elapsed() >= REOPEN_AFTER
    }
}

impl ParkingFile {
    /// Opens the file and checks all of it, or makes it.
    pub fn open(directory: &Path) -> Result<Self, ParkingError> {
        let unusable = |reason| ParkingError::Unusable {
            path: directory.to_owned(),
            reason,
        };
        fs::create_dir_all(directory).map_err(unusable)?;
        let path = directory.join(FILE);
        let database = builder().create(&path).map_err(|error| match error {
            DatabaseError::DatabaseAlreadyOpen => ParkingError::InUse(path.clone()),
            DatabaseError::Storage(redb::StorageError::Corrupted(reason)) => {
                ParkingError::Damaged(reason)
            }
            DatabaseError::Storage(redb::StorageError::Io(reason))
                if matches!(reason.kind(), PermissionDenied | ReadOnlyFilesystem) =>
            {
                let path = path.clone();
                ParkingError::Unusable { path, reason }
            }
            other => ParkingError::Database(other.to_string()),
        })?;
        // A new file outlives a power cut only with its name.
        let synced = fs::File::open(directory.join(".")).and_then(|directory| directory.sync_all());
        synced
            .and_then(|()| Self::with(path, DatabaseHandle::Writable(database)))
            .map_err(unusable)
    }

    /// Returns an empty database in memory if the file is missing, else `None`. It never has the file's name, so no event
    /// can be parked in it.
    pub fn in_place_of_missing(directory: &Path) -> Result<Option<Self>, ParkingError> {
        let path = directory.join(FILE);
        if path.try_exists().unwrap_or(true) {
            return Ok(None);
        }
        let database = builder().create_with_backend(InMemoryBackend::new())?;
        Ok(Some(Self {
            path,
            inode: None,
            opening: RwLock::new(OpenFile::new(DatabaseHandle::Writable(database))),
        }))
    }

    /// Opens the file for reading without checking it. Returns `None` if it is missing, in use or needs a repair.
    /// At a damaged page redb may panic, here and in each read.
    pub fn open_read_only(directory: &Path) -> Option<Self> {
        let path = directory.join(FILE);
        let database = std::panic::catch_unwind(|| builder().open_read_only(&path))
            .ok()?
            .ok()?;
        Self::with(path, DatabaseHandle::ReadOnly(database)).ok()
    }

    fn with(path: PathBuf, handle: DatabaseHandle) -> std::io::Result<Self> {
        Ok(Self {
            inode: Some(path.metadata()?.ino()),
            path,
            opening: RwLock::new(OpenFile::new(handle)),
        })
    }

    /// Fails if the file has lost its name: what is written to it then ends with this process.
    pub fn expect_named(&self) -> Result<(), ParkingError> {
        match self.path.metadata() {
            Ok(file) if Some(file.ino()) == self.inode => Ok(()),
            _ => Err(ParkingError::Gone(self.path.clone())),
        }
    }

    /// Reads without waiting for anybody. Returns `None` if that fails.
    pub fn read_now<T>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError>,
    ) -> Option<T> {
        let opening = self.opening.try_read().ok()?;
        if opening.failure.get().is_some() || !matches!(opening.handle, DatabaseHandle::Writable(_))
        {
            return None;
        }
        read(&opening.begin_read().ok()?).ok()
    }

    pub fn read<T>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        self.call(|opening| read(&opening.begin_read()?))
    }

    /// Changes the tables in one durable transaction.
    pub fn write<T>(
        &self,
        change: impl FnOnce(&mut Tables<'_>) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        self.call(|opening| {
            let DatabaseHandle::Writable(database) = &opening.handle else {
                return Err(ParkingError::Database("it is not open for writing".into()));
            };
            let transaction = database.begin_write()?;
            let result = change(&mut Tables::open(&transaction)?)?;
            transaction.commit()?;
            Ok(result)
        })
    }

    fn call<T>(
        &self,
        call: impl FnOnce(&OpenFile) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        let current = || self.opening.read().unwrap_or_else(PoisonError::into_inner);
        if current().needs_reopening() {
            self.reopen();
        }
        let opening = current();
        // A commit that failed may be on the disk all the same, so not even reads are trusted.
        if let Some(failure) = opening.failure.get() {
            return Err(ParkingError::Database(failure.clone()));
        }
        call(&opening).inspect_err(|error| {
            if let ParkingError::Database(failure) = error {
                opening.failure.get_or_init(|| failure.clone());
            }
        })
    }

    fn reopen(&self) {
        let mut opening = self.opening.write().unwrap_or_else(PoisonError::into_inner);
        if !opening.needs_reopening() {
            return;
        }
        opening.handle = DatabaseHandle::Closed;
        // Never made anew: an empty file would let the events of parked keys overtake.
        match builder().open(&self.path) {
            Ok(database) => {
                *opening = OpenFile::new(DatabaseHandle::Writable(database));
                tracing::warn!("the parking database is open again");
            }
            Err(error) => {
                (opening.at, opening.failure) = (Instant::now(), error.to_string().into());
            }
        }
    }
}
