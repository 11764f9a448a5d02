//! Opens a control store. Each table has a submodule. SQLite and PostgreSQL run the same statements.

pub(crate) mod accounts;
pub(crate) mod audit;
mod database;
mod display_names;
pub(crate) mod file_tenants;
pub(crate) mod identity;
pub(crate) mod parking_records;
pub(crate) mod plugins;
pub(crate) mod sessions;
mod shared_sources;
pub(crate) mod tenants;
pub(crate) mod tokens;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use hookgate_process::directory::create_private_directory;
use hookgate_sql::{Location, sqlite};

use crate::error::{ControlError, ControlLoss, Result};
use database::Database;

/// The schema version of this release.
const SCHEMA_VERSION: i64 = 9;

/// The name of an embedded store's file.
const FILE_NAME: &str = "control.sqlite";

/// A connection to the control store. Its methods block. After an error, open the store again.
pub struct ControlStore {
    database: Database,
}

impl ControlStore {
    /// Opens a store whatever its identity is, and creates it if necessary.
    pub(crate) fn open(location: &Location) -> Result<Self> {
        match location {
            Location::Directory(directory) => Self::open_file(&directory.join(FILE_NAME)),
            Location::Postgres { schema, connect } => {
                Self::create_schema(Database::connect(connect, schema))
            }
        }
    }

    pub(crate) fn open_file(path: &Path) -> Result<Self> {
        Self::create_schema(Database::create_file(path)?)
    }

    /// Opens a store without changing it. Returns `None` if it does not exist yet, and fails if it could not be created.
    pub fn open_existing(location: &Location) -> Result<Option<Self>> {
        match location {
            Location::Directory(directory) => Self::open_existing_file(&directory.join(FILE_NAME)),
            Location::Postgres { schema, connect } => {
                Self::from_existing_database(Database::connect(connect, schema))
            }
        }
    }

    pub(crate) fn open_existing_file(path: &Path) -> Result<Option<Self>> {
        match path.metadata() {
            Ok(file) if file.len() > 0 => Self::from_existing_database(Database::open_file(path)?),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(ControlError::at(path)(error)),
            // SQLite would delete the log of an empty file.
            _ => Ok(None),
        }
    }

    fn from_existing_database(database: Database) -> Result<Option<Self>> {
        if database.is_being_restored()? {
            return Err(ControlLoss::Restoring.into());
        }
        if has_schema(&database)? {
            return Ok(Some(Self { database }));
        }
        database.check_privileges().map(|()| None)
    }

    /// Prepares a store from [`Self::open_existing`] for writing.
    pub(crate) fn into_writable(self) -> Result<Self> {
        self.database.apply_settings().map(|()| self)
    }

    /// Fails if the file has been removed or replaced, which SQLite does not notice.
    pub(crate) fn check_unmoved(&self) -> Result<()> {
        if self.database.has_moved() {
            return Err(ControlLoss::Missing.into());
        }
        Ok(())
    }

    /// Fails if damage to the file could hide a tenant.
    pub(crate) fn check_integrity(&self) -> Result<()> {
        if let Database::Sqlite(..) = self.database {
            for row in self
                .database
                .query("PRAGMA integrity_check(tenants)", &[])?
            {
                if row.text(0)? != "ok" {
                    return Err(ControlLoss::Damaged.into());
                }
            }
        }
        Ok(())
    }

    fn create_schema(database: Database) -> Result<Self> {
        if !has_schema(&database)? {
            database.write(|| {
                // Another process may have been faster.
                if has_schema(&database)? {
                    return Ok(());
                }
                database.create_schema()?;
                database.batch(include_str!("store/schema.sql"))
            })?;
        }
        Ok(Self { database })
    }

    #[cfg(test)]
    pub(crate) fn execute(&self, sql: &str) -> Vec<hookgate_sql::Row> {
        match (&self.database, sql) {
            (Database::Postgres(connection, _), "BEGIN") => connection.begin("").unwrap(),
            (Database::Postgres(connection, _), "COMMIT") => connection.commit().unwrap(),
            (Database::Postgres(connection, _), "ROLLBACK") => connection.roll_back(),
            _ => return self.database.query(sql, &[]).unwrap(),
        }
        Vec::new()
    }
}

/// Renames the files of a damaged store, and returns the new path.
pub(crate) fn move_aside(directory: &Path, now: u64) -> Result<PathBuf> {
    let name = format!("damaged-{now}.sqlite");
    for suffix in ["-shm", "-wal", ""] {
        let path = directory.join(format!("{FILE_NAME}{suffix}"));
        if let Err(error) = std::fs::rename(&path, directory.join(format!("{name}{suffix}")))
            && error.kind() != ErrorKind::NotFound
        {
            return Err(ControlError::at(path)(error));
        }
    }
    Ok(directory.join(name))
}

/// Returns whether the tables exist. Fails if this release cannot use them.
fn has_schema(database: &Database) -> Result<bool> {
    if !database.has_tables()? {
        return Ok(false);
    }
    let sql =
        "SELECT coalesce(max(version), 0), coalesce(max(works_from), 0) FROM {schema_versions}";
    let row = database
        .query(sql, &[])?
        .pop()
        .ok_or(ControlError::Damaged)?;
    match row.int(1)? {
        0 => Err(ControlLoss::Restoring.into()),
        needed if needed > SCHEMA_VERSION => Err(ControlError::Version(needed)),
        _ if row.int(0)? < SCHEMA_VERSION => Err(ControlError::Outdated(row.int(0)?)),
        _ => Ok(true),
    }
}

/// Copies the store in `directory` to the new directory `target` while it is in use. Returns the number of tenants in the
/// copy, or `None` if there is no store.
pub fn back_up(directory: &Path, target: &Path) -> Result<Option<u64>> {
    let original = directory.join(FILE_NAME);
    // A store that has yet to be migrated is copied as it is.
    match ControlStore::open_existing_file(&original) {
        Ok(Some(_)) | Err(ControlError::Outdated(_)) => {}
        other => return other.map(|_| None),
    }
    let path = Path::new(".").join(target).join(FILE_NAME);
    create_private_directory(target).map_err(ControlError::at(target))?;
    sqlite::create_private_file(&path).map_err(ControlError::at(&path))?;
    let name = path.as_os_str().as_encoded_bytes().to_vec();
    Database::open_file(&original)?.query("VACUUM INTO CAST($1 AS TEXT)", &[name.into()])?;
    let database = Database::create_file(&path)?;
    Ok(Some(
        ControlStore { database }.tenants_by_key()?.values().sum(),
    ))
}
