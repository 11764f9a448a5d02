//! Manages the open database file. After an I/O error, redb rejects every call until the file is reopened, so a later
//! call reopens it.

use std::fs;
use std::io::ErrorKind::{InvalidData, PermissionDenied, ReadOnlyFilesystem, UnexpectedEof};
use std::ops::Deref;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use hookgate_backlog::ParkingError;
use hookgate_policy::log_target;
use redb::backends::{FileBackend, InMemoryBackend};
use redb::{
    Builder, DatabaseError, ReadOnlyDatabase, ReadTransaction, ReadableDatabase,
    ReadableTableMetadata as _, WriteTransaction,
};

use super::backlog_tables::BACKLOG_KEYS;
use super::tables::PROGRESS;

/// The name of the database file in the parking directory.
pub const FILE: &str = "parking.redb";

/// The file that marks a store's directory until a restore or a repair has finished.
pub const UNFINISHED: &str = "UNFINISHED";

/// The extension of the file that is about to replace the database file.
const REWRITE_EXTENSION: &str = "rewritten";

/// The size of the page cache in bytes. The default in redb is 1 GiB.
const CACHE_BYTES: usize = 6 << 20;

/// The minimum interval between attempts to reopen the file. Each attempt reads the whole file.
const MIN_REOPEN_INTERVAL: Duration = Duration::from_secs(1);

enum DatabaseHandle {
    Writable(redb::Database),
    ReadOnly(ReadOnlyDatabase),
    Closed,
}

/// The database handle and its state since the file was last opened.
struct OpenFile {
    handle: DatabaseHandle,
    at: Instant,
    /// The first error since the file was opened. Later errors from redb only mention that an earlier error occurred.
    failure: OnceLock<String>,
}

/// A read transaction for a backup. The file is neither compacted nor rewritten while this value exists.
pub struct ParkingSnapshot {
    transaction: ReadTransaction,
    _postpones_rewrite: Arc<()>,
}

impl Deref for ParkingSnapshot {
    type Target = ReadTransaction;

    fn deref(&self) -> &ReadTransaction {
        &self.transaction
    }
}

/// The parking database file. Every method except [`Self::is_empty`] and [`Self::read_now`] may block.
pub(super) struct ParkingFile {
    path: PathBuf,
    inode: Option<AtomicU64>,
    /// Excludes writes and new snapshots, but not reads. It is locked before `opening`.
    writing: Mutex<()>,
    /// The earliest time for the next rewrite of the file. It is locked before `writing`.
    pub next_rewrite: Mutex<Option<Instant>>,
    opening: RwLock<OpenFile>,
    /// Set while no key is parked or has a backlog, and no event has progress. It is cleared during each write.
    is_empty: AtomicBool,
    /// Each snapshot holds a clone, which it takes while `writing` is locked.
    snapshots: Arc<()>,
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .set_check_integrity_on_open(true)
        .set_cache_size(CACHE_BYTES);
    builder
}

/// Adds an empty commit, so that the last two commits have the same content.
///
/// After a kill, redb treats damage to the last commit as a torn write, and silently uses the previous commit. A two-phase commit
/// would cost the same second sync, and still depend on one bit of the header that has no checksum.
fn repeat_commit(database: &redb::Database, path: &Path) -> Result<(), ParkingError> {
    let length = || path.metadata().map(|file| file.len()).ok();
    loop {
        let before = length();
        database.begin_write()?.commit()?;
        // A commit that shortens the file can cut off pages of the previous one.
        if length() >= before {
            return Ok(());
        }
    }
}

fn has_no_keys_or_progress(transaction: &ReadTransaction) -> Result<bool, ParkingError> {
    Ok(transaction.open_table(BACKLOG_KEYS)?.is_empty()?
        && transaction.open_table(PROGRESS)?.is_empty()?)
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
            DatabaseHandle::Closed => Err(ParkingError::Database("the file is closed".into())),
        }
    }

    fn needs_reopening(&self) -> bool {
        self.failure.get().is_some() && self.at.elapsed() >= MIN_REOPEN_INTERVAL
    }
}

impl ParkingFile {
    /// Opens the file and checks its integrity, or creates the file if it is missing.
    pub fn open(directory: &Path) -> Result<Self, ParkingError> {
        let unusable_error = |reason| ParkingError::Unusable {
            path: directory.to_owned(),
            reason,
        };
        if directory.join(UNFINISHED).exists() {
            let reason =
                "`hookgate restore` or `hookgate repair` has not finished, and must be run again";
            return Err(unusable_error(std::io::Error::other(reason)));
        }
        hookgate_process::directory::create_private_directory(directory).map_err(unusable_error)?;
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
            DatabaseError::Storage(redb::StorageError::Io(reason))
                if matches!(reason.kind(), InvalidData | UnexpectedEof) =>
            {
                ParkingError::Damaged(reason.to_string())
            }
            DatabaseError::UpgradeRequired(_) => {
                ParkingError::Damaged("its header is invalid".into())
            }
            other => ParkingError::Database(other.to_string()),
        })?;
        // A process may have been killed during a rewrite.
        let _ = path
            .canonicalize()
            .and_then(|path| fs::remove_file(path.with_extension(REWRITE_EXTENSION)));
        // Sync the directory, because a new file survives a power failure only if its directory entry does.
        let sync_result =
            fs::File::open(directory.join(".")).and_then(|directory| directory.sync_all());
        sync_result
            .and_then(|()| Self::from_handle(path, DatabaseHandle::Writable(database)))
            .map_err(unusable_error)
    }

    /// Returns an empty in-memory database if the file is missing, and otherwise `None`. The in-memory database always
    /// fails [`Self::ensure_not_unlinked`], so no event can be parked in it.
    pub fn in_memory_if_missing(directory: &Path) -> Result<Option<Self>, ParkingError> {
        let path = directory.join(FILE);
        if path.try_exists().unwrap_or(true) {
            return Ok(None);
        }
        let database = builder().create_with_backend(InMemoryBackend::new())?;
        Ok(Some(Self {
            path,
            inode: None,
            is_empty: AtomicBool::new(false),
            writing: Mutex::default(),
            next_rewrite: Mutex::default(),
            snapshots: Arc::default(),
            opening: RwLock::new(OpenFile::new(DatabaseHandle::Writable(database))),
        }))
    }

    /// Opens the file read-only, without an integrity check. Returns `None` if the file is missing, is in use or needs
    /// repair. If a page is corrupt, redb may panic here or in any later read.
    pub fn open_read_only(directory: &Path) -> Option<Self> {
        let path = directory.join(FILE);
        let database = std::panic::catch_unwind(|| builder().open_read_only(&path))
            .ok()?
            .ok()?;
        Self::from_handle(path, DatabaseHandle::ReadOnly(database)).ok()
    }

    fn from_handle(path: PathBuf, handle: DatabaseHandle) -> std::io::Result<Self> {
        Ok(Self {
            inode: Some(path.metadata()?.ino().into()),
            is_empty: AtomicBool::new(false),
            writing: Mutex::default(),
            next_rewrite: Mutex::default(),
            snapshots: Arc::default(),
            path,
            opening: RwLock::new(OpenFile::new(handle)),
        })
    }

    /// Fails if the file was removed or replaced. Data written to an unlinked file would be lost when this process
    /// exits.
    pub fn ensure_not_unlinked(&self) -> Result<(), ParkingError> {
        // A rewrite changes the path's inode and the expected one under this lock.
        let _opening = self.opening.read().unwrap_or_else(PoisonError::into_inner);
        let inode = self.inode.as_ref().map(|inode| inode.load(SeqCst));
        match self.path.metadata() {
            Ok(file) if Some(file.ino()) == inode => Ok(()),
            _ => Err(ParkingError::Gone(self.path.clone())),
        }
    }

    /// Returns true only if the lookup of any event would find nothing.
    pub fn is_empty(&self) -> bool {
        self.is_empty.load(SeqCst)
    }

    /// Reads without waiting for a lock. Returns `None` if that is not possible or the read fails.
    pub fn read_now<T>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError>,
    ) -> Option<T> {
        let open_file = self.opening.try_read().ok()?;
        if open_file.failure.get().is_some()
            || !matches!(open_file.handle, DatabaseHandle::Writable(_))
        {
            return None;
        }
        read(&open_file.begin_read().ok()?).ok()
    }

    pub fn read<T>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        self.call(|opening| read(&opening.begin_read()?))
    }

    /// Begins a read transaction that holds no lock. Its reads fail if the file is reopened.
    pub fn snapshot(&self) -> Result<ParkingSnapshot, ParkingError> {
        let _writing = self.exclude_writes();
        Ok(ParkingSnapshot {
            transaction: self.call(OpenFile::begin_read)?,
            _postpones_rewrite: Arc::clone(&self.snapshots),
        })
    }

    /// Runs one durable transaction that damage cannot roll back.
    pub fn transact<T>(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        self.transact_with(true, change)
    }

    /// Runs one durable transaction. `prevents_rollback` adds [`repeat_commit`].
    pub fn transact_with<T>(
        &self,
        prevents_rollback: bool,
        change: impl FnOnce(&WriteTransaction) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        let _writing = self.exclude_writes();
        self.call(|opening| {
            let DatabaseHandle::Writable(database) = &opening.handle else {
                return Err(ParkingError::Database(
                    "the file is not open for writing".into(),
                ));
            };
            self.is_empty.store(false, SeqCst);
            let transaction = database.begin_write()?;
            let result = change(&transaction)?;
            transaction.commit()?;
            if prevents_rollback {
                repeat_commit(database, &self.path)?;
            }
            let is_empty = opening
                .begin_read()
                .and_then(|it| has_no_keys_or_progress(&it));
            self.is_empty.store(is_empty.unwrap_or(false), SeqCst);
            Ok(result)
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    fn exclude_writes(&self) -> MutexGuard<'_, ()> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Shortens the file as far as possible, while other calls wait. Returns false if a snapshot prevents that.
    pub fn compact(&self) -> Result<bool, ParkingError> {
        let _writing = self.exclude_writes();
        let mut open_file = self.opening.write().unwrap_or_else(PoisonError::into_inner);
        let DatabaseHandle::Writable(database) = &mut open_file.handle else {
            return Ok(false);
        };
        match database.compact() {
            Err(redb::CompactionError::Storage(error)) => {
                open_file.failure.get_or_init(|| error.to_string());
                Err(error.into())
            }
            result => Ok(result.is_ok()),
        }
    }

    /// Replaces the file by a new one, which `copy` fills. Writes wait meanwhile, but reads continue. Returns false if a
    /// snapshot prevents that.
    pub fn rewrite(
        &self,
        copy: impl FnOnce(&ReadTransaction, &WriteTransaction) -> Result<(), ParkingError>,
    ) -> Result<bool, ParkingError> {
        let _writing = self.exclude_writes();
        let is_writable =
            self.call(|opening| Ok(matches!(opening.handle, DatabaseHandle::Writable(_))))?;
        // A snapshot would fail when the file is closed.
        if !is_writable || Arc::strong_count(&self.snapshots) > 1 {
            return Ok(false);
        }
        let unusable_error = |reason| self.unusable_error(reason);
        let path = self.path.canonicalize().map_err(unusable_error)?;
        let temporary_path = path.with_extension(REWRITE_EXTENSION);
        let replace_file = || {
            let file = fs::File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(true)
                .open(&temporary_path)
                .map_err(unusable_error)?;
            // Not every file system has permissions.
            let _ = path
                .metadata()
                .and_then(|original| file.set_permissions(original.permissions()));
            let database = builder().create_with_backend(FileBackend::new(file)?)?;
            let transaction = database.begin_write()?;
            copy(&self.call(OpenFile::begin_read)?, &transaction)?;
            transaction.commit()?;
            repeat_commit(&database, &temporary_path)?;
            self.ensure_not_unlinked()?;
            self.switch_to(database, &temporary_path, &path)
                .map_err(unusable_error)
        };
        // redb panics at a damaged page, and the partial copy must not stay on the disk.
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(replace_file))
            .unwrap_or_else(|_| Err(ParkingError::Damaged("a page cannot be read".into())))
            .map(|()| true)
            .inspect_err(|_| drop(fs::remove_file(&temporary_path)))
    }

    fn switch_to(
        &self,
        database: redb::Database,
        temporary: &Path,
        path: &Path,
    ) -> std::io::Result<()> {
        let inode = temporary.metadata()?.ino();
        let directory = fs::File::open(path.with_file_name("."))?;
        let mut open_file = self.opening.write().unwrap_or_else(PoisonError::into_inner);
        fs::rename(temporary, path)?;
        let new_file = OpenFile::new(DatabaseHandle::Writable(database));
        let old_file = std::mem::replace(&mut *open_file, new_file);
        if let Some(expected) = &self.inode {
            expected.store(inode, SeqCst);
        }
        let synced = directory
            .sync_all()
            .inspect_err(|error| _ = open_file.failure.set(error.to_string()));
        // Closing the old file frees its blocks, for which reads need not wait.
        drop(open_file);
        drop(old_file);
        synced
    }

    /// Converts an error of the file system.
    pub fn unusable_error(&self, reason: std::io::Error) -> ParkingError {
        ParkingError::Unusable {
            path: self.path.clone(),
            reason,
        }
    }

    fn call<T>(
        &self,
        call: impl FnOnce(&OpenFile) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        let current_file = || self.opening.read().unwrap_or_else(PoisonError::into_inner);
        if current_file().needs_reopening() {
            self.reopen();
        }
        let open_file = current_file();
        // A failed commit may still have reached the disk, so reads cannot be trusted either until the file is
        // reopened.
        if let Some(failure) = open_file.failure.get() {
            return Err(ParkingError::Database(failure.clone()));
        }
        call(&open_file).inspect_err(|error| {
            if let ParkingError::Database(failure) = error {
                open_file.failure.get_or_init(|| failure.clone());
            }
        })
    }

    fn reopen(&self) {
        let mut open_file = self.opening.write().unwrap_or_else(PoisonError::into_inner);
        if !open_file.needs_reopening() {
            return;
        }
        open_file.handle = DatabaseHandle::Closed;
        self.is_empty.store(false, SeqCst);
        // Never create the file here. With an empty store, new events would overtake the parked events of their keys.
        match builder().open(&self.path) {
            Ok(database) => {
                *open_file = OpenFile::new(DatabaseHandle::Writable(database));
                tracing::warn!(target: log_target::WORKER, "the parking database is open again");
            }
            Err(error) => {
                (open_file.at, open_file.failure) = (Instant::now(), error.to_string().into());
            }
        }
    }
}
