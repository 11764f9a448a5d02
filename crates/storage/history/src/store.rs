//! Opens a history store, and runs its transactions. Each kind of operation has a submodule.

pub(crate) mod accounts;
pub(crate) mod activity;
mod erase;
pub(crate) mod find;
pub(crate) mod gaps;
mod notifications;
pub(crate) mod partitions;
pub(crate) mod payloads;
mod ranges;
pub(crate) mod rejections;
mod relocate;
pub(crate) mod replays;
pub(crate) mod search;
pub(crate) mod timeline;
pub(crate) mod trim;
pub(crate) mod usage;
mod write;

use std::time::Duration;

use crate::database::postgres::Postgres;
use crate::database::sqlite::Sqlite;
use crate::database::{Access, Database, Scope};
use crate::error::{HistoryError, Result};
use crate::settings::Location;
use partitions::Partitions;

/// The statements that create the catalog.
pub(crate) const CATALOG_SCHEMA: &str = concat!(
    include_str!("store/catalog.sql"),
    include_str!("store/replays.sql"),
    include_str!("store/activity.sql"),
    include_str!("store/usage.sql"),
);

/// The schema version of this release.
pub(crate) const SCHEMA_VERSION: i64 = 5;

/// The time that a call of a recorder may take.
const RECORDER_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that a call of a command may take.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(2);

/// A connection to the history. Its methods block, so it must be neither used nor dropped in an asynchronous task.
/// After an error, open the store again.
pub struct HistoryStore {
    database: Box<dyn Database>,
}

impl HistoryStore {
    /// Opens an existing store.
    pub fn open(location: &Location) -> Result<Self> {
        Self::open_with_timeout(location, COMMAND_TIMEOUT)
    }

    /// Opens an existing store. `timeout` applies to each statement in PostgreSQL, and to each wait for SQLite's lock.
    pub fn open_with_timeout(location: &Location, timeout: Duration) -> Result<Self> {
        let mut store = Self::connect(location, false, timeout)?;
        if store.has_catalog(Access::Read)? {
            return Ok(store);
        }
        Err(HistoryError::Missing(location.to_string()))
    }

    /// Opens a store for recording, and creates it if necessary.
    pub fn create(location: &Location) -> Result<Self> {
        let mut store = Self::connect(location, true, RECORDER_TIMEOUT)?;
        if !store.has_catalog(Access::Read)? {
            store.has_catalog(Access::Exclusive)?;
        }
        Ok(store)
    }

    /// Like [`Self::create`], but returns `None` instead of creating a store.
    pub(crate) fn reopen(location: &Location) -> Result<Option<Self>> {
        let mut store = Self::connect(location, false, RECORDER_TIMEOUT)?;
        Ok(store.has_catalog(Access::Read)?.then_some(store))
    }

    /// Checks that a recorder could use the store, without creating it.
    pub fn check(location: &Location) -> Result<()> {
        let mut store = Self::connect(location, false, RECORDER_TIMEOUT)?;
        store.database.check_usable()?;
        match store.has_catalog(Access::Read) {
            Ok(false) | Err(HistoryError::Missing(_)) => Ok(()),
            Ok(true) => store.database.check_space(),
            Err(error) => Err(error),
        }
    }

    /// Marks the store as used with the parking store that has the random id `owner`. Returns whether the marker was absent.
    pub fn add_marker(&mut self, owner: &str) -> Result<bool> {
        let digits = owner.chars().filter_map(|digit| digit.to_digit(16));
        let marker = digits
            .take(15)
            .fold(-1_i64, |sum, digit| sum * 16 + i64::from(digit));
        // Naming the column makes this fail until `pg_restore` has created the primary key, which a duplicate would prevent.
        let sql =
            "INSERT INTO {owners} VALUES ($1) ON CONFLICT (marker) DO NOTHING RETURNING marker";
        self.database.begin(Access::Write)?;
        let inserted_rows = self.database.query(Scope::Catalog, sql, &[marker.into()])?;
        self.database.commit()?;
        Ok(!inserted_rows.is_empty())
    }

    fn connect(location: &Location, may_create: bool, timeout: Duration) -> Result<Self> {
        let database: Box<dyn Database> = match location {
            Location::Directory(directory) => {
                Box::new(Sqlite::open(directory, may_create, timeout)?)
            }
            Location::Postgres { schema, connect } => {
                Box::new(Postgres::open(connect, schema, timeout)?)
            }
        };
        Ok(Self { database })
    }

    /// Returns whether the catalog existed, and fails if this release cannot use it. Exclusive access creates it.
    fn has_catalog(&mut self, access: Access) -> Result<bool> {
        let database = &mut *self.database;
        database.begin(access)?;
        let exists = database.has_table("schema_versions")?;
        if exists {
            let sql = "SELECT coalesce(max(version), 0), coalesce(max(works_from), 0) FROM {schema_versions}";
            let versions = database
                .query(Scope::Catalog, sql, &[])?
                .pop()
                .ok_or(HistoryError::Damaged)?;
            let required_version = versions.int(1)?;
            if required_version > SCHEMA_VERSION {
                return Err(HistoryError::Version {
                    needed: required_version,
                    supported: SCHEMA_VERSION,
                });
            }
            if versions.int(0)? < SCHEMA_VERSION {
                return Err(HistoryError::Outdated(versions.int(0)?));
            }
        } else if access == Access::Exclusive {
            database.check_usable()?;
            database.create(Scope::Catalog, CATALOG_SCHEMA)?;
        }
        database.commit().map(|()| exists)
    }

    /// Runs a transaction with the current partitions. Repeats it if retention has removed one of them meanwhile.
    fn transact<T>(
        &mut self,
        access: Access,
        mut work: impl FnMut(&mut dyn Database, &Partitions) -> Result<T>,
    ) -> Result<T> {
        let database = &mut *self.database;
        let mut missing_partition_id = None;
        loop {
            database.begin(access)?;
            let partitions = Partitions::read(database)?;
            match work(database, &partitions) {
                Ok(result) => return database.commit().map(|()| result),
                Err(HistoryError::PartitionMissing(id))
                    if missing_partition_id.replace(id) != Some(id) =>
                {
                    database.roll_back()?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the time before which retention has removed the records, in milliseconds since the Unix epoch.
    pub fn start(&mut self) -> Result<u64> {
        self.transact(Access::Read, |_, partitions| Ok(partitions.start()))
    }
}

#[cfg(test)]
impl HistoryStore {
    /// Runs a statement on the catalog.
    pub(crate) fn execute(&mut self, sql: &str) {
        self.database.query(Scope::Catalog, sql, &[]).unwrap();
    }

    /// Returns the payloads in the first partition, as they are stored.
    pub(crate) fn stored_payloads(&mut self) -> Vec<Vec<u8>> {
        let rows = self.transact(Access::Read, |database, partitions| {
            let sql = "SELECT payload FROM {payloads} ORDER BY event";
            database.query(partitions.all()[0].scope(), sql, &[])
        });
        let bytes = |row: &crate::database::Row| row.bytes(0).unwrap().to_vec();
        rows.unwrap().iter().map(bytes).collect()
    }

    /// Overwrites the payloads in the first partition.
    pub(crate) fn damage_payloads(&mut self) {
        self.replace_payloads(&[0]);
    }

    /// Stores these bytes as each payload in the first partition.
    pub(crate) fn replace_payloads(&mut self, payload: &[u8]) {
        let update_result = self.transact(Access::Write, |database, partitions| {
            let sql = "UPDATE {payloads} SET payload = $1";
            database.query(partitions.all()[0].scope(), sql, &[payload.to_vec().into()])
        });
        update_result.unwrap();
    }

    pub(crate) fn partition_count(&mut self) -> usize {
        self.database.partition_sizes().unwrap().len()
    }

    /// In PostgreSQL, locks the first partition as `pg_dump` does, until the store is dropped.
    pub(crate) fn start_reading(mut self) -> Self {
        let database = &mut *self.database;
        database.begin(Access::Read).unwrap();
        let first_partition = Partitions::read(database).unwrap().all()[0];
        let sql = "SELECT count(*) FROM {events}";
        database.query(first_partition.scope(), sql, &[]).unwrap();
        self
    }

    /// Blocks all writers until the store is dropped.
    pub(crate) fn lock(mut self) -> Self {
        self.database.begin(Access::Exclusive).unwrap();
        self
    }
}
