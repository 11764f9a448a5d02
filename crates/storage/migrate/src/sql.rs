//! Applies the steps of a store in SQLite or PostgreSQL. In a step, `{tenants}` stands for that table, `{text}` for the type of
//! text, and `{clustered}` for storage in key order.

#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use hookgate_postgres_client::Migrated;
use hookgate_process::failpoint;
use hookgate_sql::postgres::PostgresConnection;
use hookgate_sql::{Location, Row, SqlError, expand, sqlite};

/// The time that a step may take, including its wait for other processes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The reason why a store was not migrated.
#[derive(Debug, thiserror::Error)]
pub enum SqlMigrationError {
    /// The database is unreachable or returned an error.
    #[error(transparent)]
    Sql(#[from] SqlError),
    /// `pg_restore` is running, or has been interrupted.
    #[error(
        "the schema `{0}` has not been restored completely\nhint: wait for `pg_restore`, or drop the schema and repeat it"
    )]
    Restoring(String),
}

/// A kind of store whose table `schema_versions` has a row for each step.
pub struct SqlStore {
    /// The name of the store in messages.
    pub name: &'static str,
    /// The name of its file in a directory.
    pub(crate) file: &'static str,
    /// The first key of the advisory lock that its writers take in PostgreSQL.
    pub(crate) lock_key: i32,
    /// The statements of each version, from version 1.
    pub(crate) steps: &'static [&'static str],
}

enum Database<'a> {
    Sqlite(rusqlite::Connection),
    Postgres(PostgresConnection, &'a str),
}

impl Database<'_> {
    fn translate(&self, sql: &str) -> String {
        expand(sql, |name| match (self, name) {
            (Self::Sqlite(_), "clustered") => "WITHOUT ROWID".into(),
            (Self::Sqlite(_), name) => name.into(),
            (Self::Postgres(..), "clustered") => String::new(),
            (Self::Postgres(..), "text") => "TEXT COLLATE \"C\"".into(),
            (Self::Postgres(_, schema), table) => format!("\"{schema}\".{table}"),
        })
    }

    fn batch(&self, sql: &str) -> Result<(), SqlError> {
        match self {
            Self::Sqlite(connection) => Ok(connection.execute_batch(&self.translate(sql))?),
            Self::Postgres(connection, _) => connection.batch(&self.translate(sql)),
        }
    }

    fn query(&self, sql: &str) -> Result<Vec<Row>, SqlError> {
        match self {
            Self::Sqlite(connection) => sqlite::query(connection, &self.translate(sql), &[]),
            Self::Postgres(connection, _) => connection.query(self.translate(sql), &[]),
        }
    }

    /// Returns the version, or 0 if there is no store.
    fn version(&self) -> Result<i32, SqlError> {
        let exists = match self {
            Self::Sqlite(connection) => connection.table_exists(None, "schema_versions")?,
            Self::Postgres(connection, schema) => {
                connection.has_table(schema, "schema_versions")?
            }
        };
        if !exists {
            return Ok(0);
        }
        let row = self
            .query("SELECT max(version) FROM {schema_versions} HAVING max(version) > 0")?
            .pop();
        row.map_or(Ok(0), |row| row.unsigned(0))
    }

    /// Starts a transaction during which no other one writes.
    fn begin(&self, lock_key: i32) -> Result<(), SqlError> {
        match self {
            Self::Sqlite(_) => self.batch("PRAGMA synchronous = FULL; PRAGMA secure_delete = ON; BEGIN IMMEDIATE"),
            // New tables must belong to the role that owns the others, also if an administrator migrates.
            Self::Postgres(connection, schema) => connection.begin(&format!(
                "SELECT pg_advisory_xact_lock({lock_key}, hashtext('{schema}'));
                 SELECT set_config('role', tableowner, true) FROM pg_tables
                 WHERE schemaname = '{schema}' AND tablename = 'schema_versions' AND tableowner <> current_user"
            )),
        }
    }

    fn commit(&self) -> Result<(), SqlError> {
        match self {
            Self::Sqlite(_) => self.batch("COMMIT"),
            Self::Postgres(connection, _) => connection.commit(),
        }
    }
}

impl SqlStore {
    /// Migrates a store. Returns `None` if it does not exist, and never creates one. This method blocks.
    pub fn migrate(&self, location: &Location) -> Result<Option<Migrated>, SqlMigrationError> {
        match location {
            Location::Directory(directory) => self.migrate_file(&directory.join(self.file)),
            Location::Postgres { schema, connect } => {
                let connection = PostgresConnection::new(connect, TIMEOUT);
                if connection.is_being_restored(schema, ".*")? {
                    return Err(SqlMigrationError::Restoring(schema.clone()));
                }
                Ok(self.apply_steps(&Database::Postgres(connection, schema))?)
            }
        }
    }

    /// Like [`Self::migrate`], for a file with any name.
    pub fn migrate_file(&self, path: &Path) -> Result<Option<Migrated>, SqlMigrationError> {
        // SQLite would delete the log of an empty file.
        if !path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(None);
        }
        Ok(self.apply_steps(&Database::Sqlite(sqlite::open(path, TIMEOUT)?))?)
    }

    fn apply_steps(&self, database: &Database<'_>) -> Result<Option<Migrated>, SqlError> {
        let from = database.version()?;
        if from == 0 {
            return Ok(None);
        }
        let mut to = from;
        for (version, step) in (1..).zip(self.steps).filter(|(version, _)| *version > from) {
            database.begin(self.lock_key)?;
            // Another process may have been faster.
            if database.version()? < version {
                database.batch(step)?;
            }
            database.commit()?;
            failpoint::here(crate::AFTER_STEP);
            to = version;
        }
        Ok(Some(Migrated { from, to }))
    }
}
