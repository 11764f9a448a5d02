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
pub const CATALOG: &str = "catalog.sqlite";

/// With pages of 4 KiB, a typical payload would leave half of its page empty.
pub(crate) const NEW_FILE: &str = "PRAGMA page_size = 8192; PRAGMA journal_mode = WAL;";

/// Commits survive a power failure, and deleted rows are overwritten. The cache and the log each have up to 16 MiB.
const EACH_CONNECTION: &str = "
    PRAGMA synchronous = FULL; PRAGMA secure_delete = ON; PRAGMA temp_store = MEMORY; PRAGMA cache_size = -16384;
    PRAGMA wal_autocheckpoint = 2000; PRAGMA journal_size_limit = 16777216;";

/// The number of files that stay open between transactions.
const MAX_OPEN: usize = 4;

/// Records are not written if less than this many bytes, and less than a twentieth of the disk, are free.
const RESERVE: u64 = 1 << 30;

pub(crate) struct Sqlite {
    directory: PathBuf,
    lock_timeout: Duration,
    connections: HashMap<Scope, Connection>,
    is_writing: bool,
}

pub(crate) fn file_name(scope: Scope) -> String {
    match scope {
        Scope::Catalog => CATALOG.into(),
        Scope::Partition(id) => format!("{id}.sqlite"),
    }
}

fn create_private_file(path: &Path) -> Result<()> {
    sqlite::create_private_file(path).map_err(HistoryError::at(path))
}

pub(crate) fn translate(sql: &str, columns: usize) -> String {
    let expanded = expand(sql, |name| match name {
        "values" => format!("VALUES ({})", parameter_list(columns)),
        "key" => "= $1".into(),
        "text" => "TEXT".into(),
        "clustered" => "WITHOUT ROWID".into(),
        "id" => String::new(),
        table => table.into(),
    });
    expanded.replace('$', "?")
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
                .join(CATALOG)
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
        self.connection(scope)?.execute_batch(NEW_FILE)?;
        let synced =
            fs::File::open(self.directory.join(".")).and_then(|directory| directory.sync_all());
        synced.map_err(HistoryError::at(&self.directory))
    }

    fn connection(&mut self, scope: Scope) -> Result<&Connection> {
        if self.connections.len() >= MAX_OPEN && !self.connections.contains_key(&scope) {
            self.connections.retain(|scope, connection| {
                *scope == Scope::Catalog || !connection.is_autocommit()
            });
        }
        let entry = match self.connections.entry(scope) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let path = self.directory.join(file_name(scope));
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
        let connection = sqlite::open(&path, self.lock_timeout)?;
        connection.execute_batch(EACH_CONNECTION)?;
        Ok(entry.insert(connection))
    }

    /// Returns a connection that is part of the current transaction, if that writes.
    fn joined(&mut self, scope: Scope) -> Result<&Connection> {
        let is_writing = self.is_writing;
        let connection = self.connection(scope)?;
        if is_writing && connection.is_autocommit() {
            connection.execute_batch("BEGIN IMMEDIATE")?;
        }
        Ok(connection)
    }

    /// Ends the transaction in each file. The catalog is last, because it holds the lock.
    fn end(&mut self, sql: &str) -> Result<()> {
        self.is_writing = false;
        let mut open: Vec<_> = self
            .connections
            .iter()
            .filter(|(_, connection)| !connection.is_autocommit())
            .collect();
        open.sort_by_key(|(scope, _)| **scope == Scope::Catalog);
        open.into_iter()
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
            .joined(scope)?
            .prepare_cached(&translate(sql, first.0.len()))?;
        for row in rows {
            if statement.execute(params_from_iter(&row.0))? > 0 {
                changed(row)?;
            }
        }
        Ok(())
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
        if !self.directory.join(CATALOG).exists() {
            self.connections.clear();
        }
        self.is_writing = access != Access::Read;
        self.joined(Scope::Catalog).map(drop)
    }

    fn commit(&mut self) -> Result<()> {
        self.end("COMMIT")
    }

    fn roll_back(&mut self) -> Result<()> {
        self.end("ROLLBACK")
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
        let nearest = directory
            .ancestors()
            .find(|path| path.exists())
            .unwrap_or(&directory);
        let access = rustix::fs::access(nearest.join("."), rustix::fs::Access::WRITE_OK);
        access.map_err(|error| HistoryError::at(nearest)(error.into()))
    }

    fn create(&mut self, scope: Scope, schema: &str) -> Result<()> {
        if scope != Scope::Catalog {
            self.create_file(scope)?;
        }
        Ok(self.joined(scope)?.execute_batch(&translate(schema, 0))?)
    }

    fn query(&mut self, scope: Scope, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
        Ok(sqlite::query(
            self.joined(scope)?,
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
            // The latest pages of an open file are still in its log.
            if let Some(connection) = self.connections.get(&Scope::Partition(*id)) {
                *size = connection.query_row(
                    "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size",
                    [],
                    |row| row.get(0).map(i64::unsigned_abs),
                )?;
            }
        }
        Ok(sizes)
    }

    fn remove_partition(&mut self, id: i64) -> Result<()> {
        self.connections.remove(&Scope::Partition(id));
        for suffix in ["-wal", "-shm", ""] {
            let path = self
                .directory
                .join(file_name(Scope::Partition(id)) + suffix);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(HistoryError::at(path)(error));
                }
                _ => {}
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

    fn check_space(&mut self) -> Result<()> {
        let disk = rustix::fs::statvfs(self.directory.join("."))
            .map_err(|error| HistoryError::at(&self.directory)(error.into()))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        if free < RESERVE.min(total / 20) {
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
    let mut copy = Sqlite::open(target, false, TIMEOUT)?;
    let mut copy_file = |scope, copy: &mut Sqlite| {
        let connection = original.connection(scope)?;
        let path = Path::new(".").join(target).join(file_name(scope));
        create_private_directory(target).map_err(HistoryError::at(target))?;
        create_private_file(&path)?;
        connection.execute(
            "VACUUM INTO CAST(?1 AS TEXT)",
            [path.as_os_str().as_encoded_bytes()],
        )?;
        copy.connection(scope)?.execute_batch(NEW_FILE)?;
        Ok(())
    };
    copy_file(Scope::Catalog, &mut copy)?;
    let is_listed = |id: i64| {
        let sql = "SELECT 1 FROM {partitions} WHERE id = $1";
        let rows =
            Sqlite::open(directory, false, TIMEOUT)?.query(Scope::Catalog, sql, &[id.into()]);
        rows.map(|rows| !rows.is_empty())
    };
    let mut events = 0;
    for row in copy.query(
        Scope::Catalog,
        "SELECT id FROM {partitions} ORDER BY start",
        &[],
    )? {
        let scope = Scope::Partition(row.int(0)?);
        match copy_file(scope, &mut copy) {
            // Retention has removed it meanwhile.
            Err(HistoryError::PartitionMissing(id)) if !is_listed(id)? => drop(copy.query(
                Scope::Catalog,
                "DELETE FROM {partitions} WHERE id = $1",
                &row.0,
            )?),
            copied => {
                copied?;
                events += copy.query(scope, "SELECT count(*) FROM {events}", &[])?[0]
                    .unsigned::<u64>(0)?;
            }
        }
    }
    Ok(events)
}
