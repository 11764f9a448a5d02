//! Opens a history store, and runs its transactions. Each kind of operation has a submodule.

mod erase;
pub(crate) mod gaps;
pub(crate) mod partitions;
pub(crate) mod rejections;
pub(crate) mod search;
pub(crate) mod timeline;
mod write;

use std::time::Duration;

use crate::database::postgres::Postgres;
use crate::database::sqlite::Sqlite;
use crate::database::{Access, Database, Scope};
use crate::error::{HistoryError, Result};
use crate::settings::Location;
use partitions::Partitions;

/// The schema version of this release.
const VERSION: i64 = 1;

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
        let mut store = Self::connect(location, false, COMMAND_TIMEOUT)?;
        match store.is_created(Access::Read)? {
            true => Ok(store),
            false => Err(HistoryError::Missing(location.to_string())),
        }
    }

    /// Opens a store for recording, and creates it if necessary.
    pub fn create(location: &Location) -> Result<Self> {
        let mut store = Self::connect(location, true, RECORDER_TIMEOUT)?;
        if !store.is_created(Access::Read)? {
            store.is_created(Access::Exclusive)?;
        }
        Ok(store)
    }

    /// Checks that a recorder could use the store, without creating it.
    pub fn check(location: &Location) -> Result<()> {
        let mut store = Self::connect(location, false, RECORDER_TIMEOUT)?;
        store.database.check_usable()?;
        match store.is_created(Access::Read) {
            Ok(true) => store.database.check_space(),
            Ok(false) | Err(HistoryError::Missing(_)) => Ok(()),
            Err(error) => Err(error),
        }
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

    /// Returns whether the catalog exists, and fails if this release cannot use it. Exclusive access creates it.
    fn is_created(&mut self, access: Access) -> Result<bool> {
        let database = &mut *self.database;
        database.begin(access)?;
        let exists = database.has_catalog()?;
        if exists {
            let versions = database.query(
                Scope::Catalog,
                "SELECT coalesce(max(works_from), 0) FROM {schema_versions}",
                &[],
            )?;
            let needed = versions.first().ok_or(HistoryError::Damaged)?.int(0)?;
            if needed > VERSION {
                return Err(HistoryError::Version {
                    needed,
                    supported: VERSION,
                });
            }
        } else if access == Access::Exclusive {
            database.check_usable()?;
            database.create(Scope::Catalog, include_str!("store/catalog.sql"))?;
        }
        database.commit()?;
        Ok(exists)
    }

    /// Runs a transaction with the current partitions. Repeats it if retention has removed one of them meanwhile.
    fn transact<T>(
        &mut self,
        access: Access,
        mut work: impl FnMut(&mut dyn Database, &Partitions) -> Result<T>,
    ) -> Result<T> {
        let (database, mut missing) = (&mut *self.database, None);
        loop {
            database.begin(access)?;
            let partitions = Partitions::read(database)?;
            match work(database, &partitions) {
                Ok(result) => return database.commit().map(|()| result),
                Err(HistoryError::PartitionMissing(id)) if missing.replace(id) != Some(id) => {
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

    /// Blocks all writers until the store is dropped.
    pub(crate) fn lock(mut self) -> Self {
        self.database.begin(Access::Exclusive).unwrap();
        self
    }
}
