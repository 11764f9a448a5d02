//! Stores the history in a directory: one SQLite file for the catalog, and one for each partition.
//!
//! Removing a partition unlinks its file, which frees the space at once. Several processes can use the directory. The
//! catalog's write lock serializes their writes.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_process::directory::create_private_directory;
use hookgate_sql::{expand, sqlite};
use rusqlite::{Connection, params_from_iter};
use uuid::Uuid;

use super::{Access, Database, Row, Scope, Statement, Value, parameter_list};
use crate::error::{HistoryError, Result};
use crate::settings::Location;

/// The file that every history directory has.
pub const CATALOG_FILE: &str = "catalog.sqlite";

/// With pages of 4 KiB, a typical payload would leave half of its page empty.
pub(crate) const NEW_FILE_PRAGMAS: &str = "PRAGMA page_size = 8192; PRAGMA journal_mode = WAL;";

/// Commits survive a power failure, and deleted rows are overwritten. The cache has up to 4 MiB, and the log 16 MiB.
/// `LIKE` distinguishes letter case, as in PostgreSQL.
const CONNECTION_PRAGMAS: &str = "
    PRAGMA synchronous = FULL; PRAGMA secure_delete = ON; PRAGMA temp_store = MEMORY; PRAGMA cache_size = -4096;
    PRAGMA wal_autocheckpoint = 2000; PRAGMA journal_size_limit = 16777216; PRAGMA case_sensitive_like = ON;";

/// The catalog has many small commits, for which a log of 1 MiB is enough.
const CATALOG_PRAGMAS: &str =
    "PRAGMA wal_autocheckpoint = 125; PRAGMA journal_size_limit = 1048576;";

/// The number of files that stay open between transactions.
const MAX_OPEN_FILES: usize = 4;

/// Records are not written if less than this many bytes, and less than a twentieth of the disk, are free.
const MIN_FREE_BYTES: u64 = 1 << 30;

/// A filling disk does not reduce the history below this size, or below a tenth of the disk.
const MIN_CAPACITY: u64 = 16 << 20;

pub(crate) struct Sqlite {
    directory: PathBuf,
    lock_timeout: Duration,
    connections: HashMap<Scope, Connection>,
    is_writing: bool,
}

pub(crate) fn file_name(scope: Scope) -> String {
    match scope {
        Scope::Catalog => CATALOG_FILE.into(),
        Scope::Partition(id) => format!("{id}.sqlite"),
    }
}

fn create_private_file(path: &Path) -> Result<()> {
    sqlite::create_private_file(path).map_err(HistoryError::at(path))
}

fn remove_if_present(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(HistoryError::at(path)(error)),
        _ => Ok(()),
    }
}

fn size_with_log(connection: &Connection) -> Result<u64> {
    let sql = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";
    Ok(connection.query_row(sql, [], |row| row.get(0).map(i64::unsigned_abs))?)
}

pub(crate) fn translate(sql: &str, columns: usize) -> String {
    let expanded_sql = expand(sql, |name| match name {
        "values" => format!("VALUES ({})", parameter_list(columns)),
        "key" => "= $1".into(),
        "row" => format!("= ({})", parameter_list(columns)),
        "text" => "TEXT".into(),
        "first_record" => "min(record)".into(),
        "clustered" => "WITHOUT ROWID".into(),
        "id" => String::new(),
        table => table.into(),
    });
    expanded_sql.replace('$', "?")
}

impl Sqlite {
    /// Opens a directory, and creates it if `may_create` is set.
    pub fn open(directory: &Path, may_create: bool, lock_timeout: Duration) -> Result<Self> {
        let mut database = Self {
            directory: directory.to_owned(),
            lock_timeout,
            connections: HashMap::new(),
            is_writing: false,
        };
        // With a new catalog, retention would delete the partitions, from which a repair can rebuild the old one.
        if database
            .partition_files()
            .is_ok_and(|files| !files.is_empty())
            && !directory
                .join(CATALOG_FILE)
                .metadata()
                .is_ok_and(|file| file.len() > 0)
        {
            return Err(HistoryError::CatalogMissing);
        }
        if may_create {
            create_private_directory(directory).map_err(HistoryError::at(directory))?;
            database.create_file(Scope::Catalog)?;
        }
        Ok(database)
    }

    fn create_file(&mut self, scope: Scope) -> Result<()> {
        create_private_file(&self.directory.join(file_name(scope)))?;
        self.connection(scope)?.execute_batch(NEW_FILE_PRAGMAS)?;
        let sync_result =
            fs::File::open(self.directory.join(".")).and_then(|directory| directory.sync_all());
        sync_result.map_err(HistoryError::at(&self.directory))
    }

    fn connection(&mut self, scope: Scope) -> Result<&Connection> {
        if self.connections.len() >= MAX_OPEN_FILES && !self.connections.contains_key(&scope) {
            self.connections.retain(|scope, connection| {
                *scope == Scope::Catalog || !connection.is_autocommit()
            });
        }
        let entry = match self.connections.entry(scope) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let path = self.directory.join(file_name(scope));
        let open_result = sqlite::open(&path, self.lock_timeout)
            .map_err(HistoryError::from)
            .and_then(|connection| {
                connection.execute_batch(CONNECTION_PRAGMAS)?;
                Ok(connection)
            });
        // This check comes last, because a file that is being removed may have been opened without its log.
        if !path
            .try_exists()
            .map_err(HistoryError::at(&self.directory))?
        {
            return Err(match scope {
                Scope::Catalog => {
                    HistoryError::Missing(Location::Directory(self.directory.clone()).to_string())
                }
                Scope::Partition(id) => HistoryError::PartitionMissing(id),
            });
        }
        let connection = open_result?;
        if scope == Scope::Catalog {
            connection.execute_batch(CATALOG_PRAGMAS)?;
        }
        Ok(entry.insert(connection))
    }

    /// Returns a connection that is part of the current transaction, if that writes.
    fn transaction_connection(&mut self, scope: Scope) -> Result<&Connection> {
        let is_writing = self.is_writing;
        let connection = self.connection(scope)?;
        if is_writing && connection.is_autocommit() {
            connection.execute_batch("BEGIN IMMEDIATE")?;
        }
        Ok(connection)
    }

    /// Ends the transaction in each file. The catalog is last, because it holds the lock.
    fn end_transaction(&mut self, sql: &str) -> Result<()> {
        self.is_writing = false;
        let mut in_transaction: Vec<_> = self
            .connections
            .iter()
            .filter(|(_, connection)| !connection.is_autocommit())
            .collect();
        in_transaction.sort_by_key(|(scope, _)| **scope == Scope::Catalog);
        in_transaction
            .into_iter()
            .try_for_each(|(_, connection)| Ok(connection.execute_batch(sql)?))
    }

    /// Runs a statement for each row, and calls `changed` with the rows for which it had an effect.
    fn execute(
        &mut self,
        scope: Scope,
        (sql, rows): &Statement<'_>,
        mut changed: impl FnMut(&Row) -> Result<()>,
    ) -> Result<()> {
        let Some(first) = rows.first() else {
            return Ok(());
        };
        let mut statement = self
            .transaction_connection(scope)?
            .prepare_cached(&translate(sql, first.0.len()))?;
        for row in rows {
            if statement.execute(params_from_iter(&row.0))? > 0 {
                changed(row)?;
            }
        }
        Ok(())
    }

    /// Returns the free and the total bytes of the disk.
    fn disk_space(&self) -> Result<(u64, u64)> {
        let filesystem = rustix::fs::statvfs(self.directory.join("."))
            .map_err(|error| HistoryError::at(&self.directory)(error.into()))?;
        Ok((
            filesystem.f_bavail.saturating_mul(filesystem.f_frsize),
            filesystem.f_blocks.saturating_mul(filesystem.f_frsize),
        ))
    }

    /// Writes a file without its free pages to `path`, which must not have any content.
    fn copy_file(&mut self, scope: Scope, path: &Path) -> Result<()> {
        let path = Path::new(".").join(path);
        let connection = self.connection(scope)?;
        create_private_file(&path)?;
        connection.execute(
            "VACUUM INTO CAST(?1 AS TEXT)",
            [path.as_os_str().as_encoded_bytes()],
        )?;
        Ok(())
    }

    /// Returns a number that changes when another connection writes to a file.
    fn data_version(&mut self, scope: Scope) -> Result<i64> {
        Ok(self
            .connection(scope)?
            .query_row("PRAGMA data_version", [], |row| row.get(0))?)
    }

    /// Replaces a partition with a compact copy, unless it changes meanwhile. Returns whether it was replaced.
    fn replace_with_copy(&mut self, id: i64, blocks_writers: bool) -> Result<bool> {
        let original_scope = Scope::Partition(id);
        // The version belongs to the connection, which must therefore not be closed to make room for another.
        self.connections.clear();
        self.begin(Access::Exclusive)?;
        let new_id = self.unused_partition_id()?;
        let path = self.directory.join(file_name(Scope::Partition(new_id)));
        create_private_file(&path)?;
        let version = self.data_version(original_scope)?;
        if !blocks_writers {
            self.commit()?;
        }
        let copy_result = self
            .copy_file(original_scope, &path)
            .and_then(|()| self.create_file(Scope::Partition(new_id)));
        if let Err(error) = copy_result {
            return self.remove_partition(new_id).and(Err(error));
        }
        self.begin(Access::Exclusive)?;
        // Once a higher id is listed, any process may remove the copy as a leftover.
        let sql = "UPDATE {partitions} SET id = $2 WHERE id = $1 AND $2 > (SELECT max(id) FROM {partitions}) RETURNING id";
        let is_replaced = self.data_version(original_scope)? == version
            && path.exists()
            && !self
                .query(Scope::Catalog, sql, &[id.into(), new_id.into()])?
                .is_empty();
        self.commit()?;
        self.remove_partition(if is_replaced { id } else { new_id })?;
        Ok(is_replaced)
    }

    fn partition_files(&self) -> std::io::Result<Vec<(i64, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let name = entry.file_name();
            if let Some(id) = name
                .to_str()
                .and_then(|name| name.strip_suffix(".sqlite")?.parse().ok())
            {
                files.push((id, entry.metadata().map_or(0, |file| file.len())));
            }
        }
        Ok(files)
    }
}

impl Database for Sqlite {
    fn begin(&mut self, access: Access) -> Result<()> {
        // Records would otherwise be written to unlinked files after an operator has removed the directory.
        if !self.directory.join(CATALOG_FILE).exists() {
            self.connections.clear();
        }
        // A removed file keeps its space while it is open.
        if access == Access::Read {
            self.connections
                .retain(|scope, _| self.directory.join(file_name(*scope)).exists());
        }
        self.is_writing = access != Access::Read;
        self.transaction_connection(Scope::Catalog).map(drop)
    }

    fn commit(&mut self) -> Result<()> {
        self.end_transaction("COMMIT")
    }

    fn roll_back(&mut self) -> Result<()> {
        self.end_transaction("ROLLBACK")
    }

    fn has_table(&mut self, name: &str) -> Result<bool> {
        let tables = self.query(
            Scope::Catalog,
            "SELECT 1 FROM sqlite_schema WHERE name = $1",
            &[name.into()],
        )?;
        Ok(!tables.is_empty())
    }

    fn check_usable(&mut self) -> Result<()> {
        let directory = Path::new(".").join(&self.directory).join(".");
        let existing_ancestor = directory
            .ancestors()
            .find(|path| path.exists())
            .unwrap_or(&directory);
        let access = rustix::fs::access(existing_ancestor.join("."), rustix::fs::Access::WRITE_OK);
        access.map_err(|error| HistoryError::at(existing_ancestor)(error.into()))
    }

    fn create(&mut self, scope: Scope, schema: &str) -> Result<()> {
        if scope != Scope::Catalog {
            self.create_file(scope)?;
        }
        Ok(self
            .transaction_connection(scope)?
            .execute_batch(&translate(schema, 0))?)
    }

    fn query(&mut self, scope: Scope, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
        Ok(sqlite::query(
            self.transaction_connection(scope)?,
            &translate(sql, 0),
            parameters,
        )?)
    }

    fn write(&mut self, scope: Scope, statements: &[Statement<'_>]) -> Result<()> {
        statements
            .iter()
            .try_for_each(|statement| self.execute(scope, statement, |_| Ok(())))
    }

    fn insert_new(&mut self, scope: Scope, statement: &Statement<'_>) -> Result<Vec<Uuid>> {
        let mut keys = Vec::new();
        self.execute(scope, statement, |row| {
            Ok(row.key(0).map(|key| keys.push(key))?)
        })?;
        Ok(keys)
    }

    fn partition_sizes(&mut self) -> Result<Vec<(i64, u64)>> {
        let mut sizes = self
            .partition_files()
            .map_err(HistoryError::at(&self.directory))?;
        // A file that another process has removed keeps its space while it is open.
        self.connections.retain(|scope, _| {
            *scope == Scope::Catalog || sizes.iter().any(|(id, _)| *scope == Scope::Partition(*id))
        });
        for (id, size) in &mut sizes {
            // The latest pages of a file that any connection has open are still in its log.
            let name = file_name(Scope::Partition(*id));
            if let Some(connection) = self.connections.get(&Scope::Partition(*id)) {
                *size = size_with_log(connection)?;
            } else if self.directory.join(format!("{name}-wal")).exists()
                && let Ok(connection) = sqlite::open(&self.directory.join(name), self.lock_timeout)
            {
                *size = size_with_log(&connection).unwrap_or(*size);
            }
        }
        Ok(sizes)
    }

    fn remove_partition(&mut self, id: i64) -> Result<()> {
        self.connections.remove(&Scope::Partition(id));
        remove_if_present(&self.directory.join(file_name(Scope::Partition(id))))?;
        // The logs follow their file, so that no reader finds it without them. A kill may have left those of another file.
        let entries = fs::read_dir(&self.directory).map_err(HistoryError::at(&self.directory))?;
        for path in entries.flatten().map(|entry| entry.path()) {
            let name = path.file_name().unwrap_or_default().to_str();
            let is_log = name
                .and_then(|name| name.split_once(".sqlite-"))
                .is_some_and(|(id, _)| id.parse::<i64>().is_ok());
            if is_log && matches!(path.with_extension("sqlite").try_exists(), Ok(false)) {
                remove_if_present(&path)?;
            }
        }
        Ok(())
    }

    fn purge(&mut self, id: i64) -> Result<bool> {
        let lock_timeout = self.lock_timeout;
        let connection = self.connection(Scope::Partition(id))?;
        // The checkpoint blocks writers while it waits for readers.
        connection.busy_timeout(Duration::from_millis(100))?;
        let is_busy: bool =
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
        connection.busy_timeout(lock_timeout)?;
        Ok(!is_busy)
    }

    fn compact(&mut self, id: i64) -> Result<bool> {
        // A plain `VACUUM` would need the partition's size in memory or in a temporary directory, and again in the log.
        if !self.replace_with_copy(id, false)? {
            self.replace_with_copy(id, true)?;
        }
        Ok(true)
    }

    fn capacity(&mut self) -> Result<u64> {
        let (free, total) = self.disk_space()?;
        // Some file systems report no size.
        if total == 0 {
            return Ok(u64::MAX);
        }
        let used_bytes: u64 = self.partition_sizes()?.iter().map(|(_, size)| size).sum();
        let capacity_bytes = free
            .saturating_add(used_bytes)
            .saturating_sub((total / 3).min(2 * MIN_FREE_BYTES));
        Ok(capacity_bytes.max(total / 10).max(MIN_CAPACITY))
    }

    fn check_space(&mut self) -> Result<()> {
        let (free, total) = self.disk_space()?;
        if free < MIN_FREE_BYTES.min(total / 20) {
            Err(HistoryError::DiskFull {
                path: self.directory.clone(),
                free,
            })
        } else {
            Ok(())
        }
    }
}

/// Copies the history in `directory` to the new directory `target` while it is in use. Returns the
/// number of events.
pub(crate) fn copy_store(directory: &Path, target: &Path) -> Result<u64> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    let mut original = Sqlite::open(directory, false, TIMEOUT)?;
    let mut target_database = Sqlite::open(target, false, TIMEOUT)?;
    let partitions_sql = "SELECT id, start, created_at FROM {partitions}";
    // Trimming moves records between files. An open file stays readable after its removal, so all are opened first.
    let (rows, files) = loop {
        let rows = original.query(Scope::Catalog, partitions_sql, &[])?;
        let open_partition = |row: &Row| {
            let scope = Scope::Partition(row.int(0)?);
            let mut file = Sqlite::open(directory, false, TIMEOUT)?;
            file.data_version(scope)?;
            Ok((scope, file))
        };
        let files: Result<Vec<_>> = rows.iter().map(open_partition).collect();
        if original.query(Scope::Catalog, partitions_sql, &[])? == rows {
            break (rows, files?);
        }
    };
    create_private_directory(target).map_err(HistoryError::at(target))?;
    let mut events = 0;
    for (scope, mut file) in std::iter::once((Scope::Catalog, original)).chain(files) {
        file.copy_file(scope, &target.join(file_name(scope)))?;
        target_database
            .connection(scope)?
            .execute_batch(NEW_FILE_PRAGMAS)?;
        if scope != Scope::Catalog {
            events += target_database.query(scope, "SELECT count(*) FROM {events}", &[])?[0]
                .unsigned::<u64>(0)?;
        }
    }
    target_database.begin(Access::Exclusive)?;
    target_database.query(Scope::Catalog, "DELETE FROM {partitions}", &[])?;
    target_database.write(
        Scope::Catalog,
        &[("INSERT INTO {partitions} {values}", rows)],
    )?;
    target_database.commit().map(|()| events)
}
