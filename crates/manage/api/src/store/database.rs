//! A connection to either database. In a statement, `{tenants}` stands for that table and `{text}` for the type of text.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use hookgate_process::directory::create_private_directory;
use hookgate_sql::postgres::PostgresConnection;
use hookgate_sql::{Connect, Row, Value, expand, sqlite};
use rusqlite::Connection;

use crate::error::{ControlError, Result};

/// The first key of the advisory lock that serializes writes. The value is `ctrl` in ASCII.
const ADVISORY_LOCK_KEY: i32 = 0x6374_726c;

/// The time that one statement may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Commits survive a power failure, and deleted rows are overwritten.
const SQLITE_SETTINGS: &str =
    "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA secure_delete = ON";

/// A blocking connection. Dropping it rolls back its transaction.
pub(super) enum Database {
    /// The connection, and the inode of its file.
    Sqlite(Connection, u64),
    /// The connection, and the name of the schema.
    Postgres(PostgresConnection, String),
}

impl Database {
    /// Opens a file, and creates it and its directory if necessary.
    pub fn create_file(path: &Path) -> Result<Self> {
        let directory = path.parent().unwrap_or(Path::new(""));
        create_private_directory(directory).map_err(ControlError::at(directory))?;
        sqlite::create_private_file(path).map_err(ControlError::at(path))?;
        let database = Self::open_file(path)?;
        database.apply_settings()?;
        Ok(database)
    }

    pub fn open_file(path: &Path) -> Result<Self> {
        let inode = path.metadata().map_err(ControlError::at(path))?.ino();
        Ok(Self::Sqlite(sqlite::open(path, TIMEOUT)?, inode))
    }

    pub fn apply_settings(&self) -> Result<()> {
        match self {
            Self::Sqlite(..) => self.batch(SQLITE_SETTINGS),
            Self::Postgres(..) => Ok(()),
        }
    }

    pub fn has_moved(&self) -> bool {
        match self {
            Self::Sqlite(connection, inode) => connection.path().is_some_and(|path| {
                !std::fs::metadata(path).is_ok_and(|file| file.ino() == *inode)
            }),
            Self::Postgres(..) => false,
        }
    }

    pub fn is_being_restored(&self) -> Result<bool> {
        const TABLES: &str = "accounts|audit|console_sessions|file_tenants|head|plugin_parts|plugins|schema_versions|tenants|tokens";
        match self {
            Self::Sqlite(..) => Ok(false),
            Self::Postgres(connection, schema) => Ok(connection.is_being_restored(schema, TABLES)?),
        }
    }

    pub fn connect(connect: &Connect, schema: &str) -> Self {
        Self::Postgres(PostgresConnection::new(connect, TIMEOUT), schema.to_owned())
    }

    fn translate(&self, sql: &str) -> String {
        match self {
            Self::Sqlite(..) => expand(sql, str::to_owned).replace('$', "?"),
            Self::Postgres(_, schema) => expand(sql, |name| match name {
                "text" => "TEXT COLLATE \"C\"".into(),
                table => format!("\"{schema}\".{table}"),
            }),
        }
    }

    pub fn batch(&self, sql: &str) -> Result<()> {
        match self {
            Self::Sqlite(connection, _) => Ok(connection.execute_batch(&self.translate(sql))?),
            Self::Postgres(connection, _) => Ok(connection.batch(&self.translate(sql))?),
        }
    }

    pub fn query(&self, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
        Ok(match self {
            Self::Sqlite(connection, _) => {
                sqlite::query(connection, &self.translate(sql), parameters)?
            }
            Self::Postgres(connection, _) => connection.query(self.translate(sql), parameters)?,
        })
    }

    /// Runs a transaction during which no other one writes.
    pub fn write<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        match self {
            Self::Sqlite(connection, _) => connection.execute_batch("BEGIN IMMEDIATE")?,
            Self::Postgres(connection, schema) => {
                connection.begin(&format!(
                    "SELECT pg_advisory_xact_lock({ADVISORY_LOCK_KEY}, hashtext('{schema}'))"
                ))?;
            }
        }
        let result = work()?;
        match self {
            Self::Sqlite(..) => self.batch("COMMIT")?,
            Self::Postgres(connection, _) => connection.commit()?,
        }
        Ok(result)
    }

    pub fn has_tables(&self) -> Result<bool> {
        match self {
            Self::Sqlite(..) => Ok(!self
                .query(
                    "SELECT 1 FROM sqlite_schema WHERE name = 'schema_versions'",
                    &[],
                )?
                .is_empty()),
            Self::Postgres(connection, schema) => {
                Ok(connection.has_table(schema, "schema_versions")?)
            }
        }
    }

    /// Fails if this process could not create the tables.
    pub fn check_privileges(&self) -> Result<()> {
        match self {
            Self::Sqlite(..) => Ok(()),
            Self::Postgres(connection, schema) => Ok(connection.check_privileges(schema)?),
        }
    }

    pub fn create_schema(&self) -> Result<()> {
        self.check_privileges()?;
        if let Self::Postgres(connection, schema) = self {
            connection.create_schema(schema)?;
        }
        Ok(())
    }
}
