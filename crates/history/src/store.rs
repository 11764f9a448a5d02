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

/// The statements that create each version of the catalog from the one before.
const MIGRATIONS: [&str; 4] = [
    include_str!("store/catalog.sql"),
    include_str!("store/replays.sql"),
    // Version 3 changes only the compression of payloads.
    "INSERT INTO {schema_versions} VALUES (3, 3)",
    // Version 4 adds the erased ranges of accounts.
    "INSERT INTO {schema_versions} VALUES (4, 3)",
];

/// The schema version of this release.
const SCHEMA_VERSION: i64 = 4;

/// The time that a call of a recorder may take.
const RECORDER_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that a call of a command may take.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(2);

/// A connection to the history. Its methods block, so it must be neither used nor dropped in an asynchronous task.
/// After an error, open the store again.
pub struct HistoryStore {
    database: Box<dyn Database>,
    /// The schema version when the store was opened, or 0 if there was no catalog.
    version: i64,
}

impl HistoryStore {
    /// Opens an existing store.
    pub fn open(location: &Location) -> Result<Self> {
        Self::open_with_timeout(location, COMMAND_TIMEOUT)
    }

    /// Opens an existing store. `timeout` applies to each statement in PostgreSQL, and to each wait for SQLite's lock.
    pub fn open_with_timeout(location: &Location, timeout: Duration) -> Result<Self> {
        let mut store = Self::connect(location, false, timeout)?;
        match store.read_version(Access::Read)? {
            0 => Err(HistoryError::Missing(location.to_string())),
            _ => Ok(store),
        }
    }

    /// Opens a store for recording, and creates or upgrades it if necessary.
    pub fn create(location: &Location) -> Result<Self> {
        let mut store = Self::connect(location, true, RECORDER_TIMEOUT)?;
        if store.read_version(Access::Read)? < SCHEMA_VERSION {
            store.read_version(Access::Exclusive)?;
        }
        Ok(store)
    }

    /// Like [`Self::create`], but returns `None` instead of creating a store.
    pub(crate) fn reopen(location: &Location) -> Result<Option<Self>> {
        let mut store = Self::connect(location, false, RECORDER_TIMEOUT)?;
        match store.read_version(Access::Read)? {
            0 => Ok(None),
            SCHEMA_VERSION.. => Ok(Some(store)),
            _ => Self::create(location).map(Some),
        }
    }

    /// Checks that a recorder could use the store, without creating it.
    pub fn check(location: &Location) -> Result<()> {
        let mut store = Self::connect(location, false, RECORDER_TIMEOUT)?;
        store.database.check_usable()?;
        match store.read_version(Access::Read) {
            Ok(0) | Err(HistoryError::Missing(_)) => Ok(()),
            Ok(_) => store.database.check_space(),
            Err(error) => Err(error),
        }
    }

    /// Marks the store as used with the parking store that has the random id `owner`. Returns whether the marker was absent.
    ///
    /// A marker is a negative schema version, which every release ignores. A new table would make `pg_restore --clean` of an
    /// earlier dump fail.
    pub fn add_marker(&mut self, owner: &str) -> Result<bool> {
        let digits = owner.chars().filter_map(|digit| digit.to_digit(16));
        let marker = digits
            .take(15)
            .fold(-1_i64, |sum, digit| sum * 16 + i64::from(digit));
        // Naming the column makes this fail until `pg_restore` has created the primary key, which a duplicate would prevent.
        let sql = "INSERT INTO {schema_versions} VALUES ($1, 0) ON CONFLICT (version) DO NOTHING RETURNING version";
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
        Ok(Self {
            database,
            version: 0,
        })
    }

    /// Reads the schema version, and fails if this release cannot use it. Exclusive access applies the migrations.
    fn read_version(&mut self, access: Access) -> Result<i64> {
        let database = &mut *self.database;
        database.begin(access)?;
        if database.has_table("schema_versions")? {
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
            self.version = versions.int(0)?;
        }
        if access == Access::Exclusive && self.version < SCHEMA_VERSION {
            database.check_usable()?;
            for (_, migration) in (1..)
                .zip(MIGRATIONS)
                .filter(|(version, _)| *version > self.version)
            {
                database.create(Scope::Catalog, migration)?;
            }
            self.version = SCHEMA_VERSION;
        }
        database.commit()?;
        Ok(self.version)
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

    /// Creates a store of schema version 1 with one event, whose payload is compressed with LZ4.
    pub(crate) fn create_version_1(location: &Location, record: &crate::Record, now: u64) {
        let mut store = Self::connect(location, true, RECORDER_TIMEOUT).unwrap();
        let database = &mut *store.database;
        let partition = Scope::Partition(1);
        database.begin(Access::Exclusive).unwrap();
        database.create(Scope::Catalog, MIGRATIONS[0]).unwrap();
        database
            .create(partition, include_str!("store/partition.sql"))
            .unwrap();
        database
            .query(
                Scope::Catalog,
                "INSERT INTO {partitions} VALUES (1, 0, $1)",
                &[now.into()],
            )
            .unwrap();
        database.commit().unwrap();
        store.write(std::slice::from_ref(record)).unwrap();
        let decompressed = crate::payload::decompress(&store.stored_payloads()[0]).unwrap();
        let payload = lz4_flex::block::compress_prepend_size(&decompressed);
        store
            .database
            .query(
                partition,
                "UPDATE {payloads} SET payload = $1",
                &[payload.into()],
            )
            .unwrap();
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

    pub(crate) fn schema_version(&self) -> i64 {
        self.version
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
