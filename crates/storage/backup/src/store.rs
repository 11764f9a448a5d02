//! Lists the embedded stores, with the files and tables of each.

use std::path::Path;

use hookgate_embedded::snapshot as data;
use hookgate_parking::file::layout as parking;
use redb::{Builder, ReadableDatabase as _};

use super::BackupError;
use super::table::CopiedTable;

/// The size of the page cache of a copy, in bytes. The default in redb is 1 GiB.
const CACHE_BYTES: usize = 32 << 20;

/// The tables of format 1, which a gateway of an earlier release sends.
const DATA_TABLES: &[&dyn CopiedTable] = &[
    &data::CLAIMS,
    &data::EXPIRY,
    &data::MESSAGES,
    &data::DEAD_LETTERS,
    &data::RECEIVE_STATES,
    &data::SENT_TIMES,
    &data::SENT_ORDER,
    &data::COUNTERS,
];

const PARKING_TABLES: &[&dyn CopiedTable] = &[
    &parking::EVENTS,
    &parking::KEYS,
    &parking::PROGRESS,
    &parking::AUDIT,
    &parking::BACKLOG_KEYS,
    &parking::BACKLOG_EVENTS,
    &parking::BACKLOG_DUE,
    &parking::BACKLOG_OLDEST,
    &parking::BACKLOG_PARKED,
    &parking::BACKLOG_TOTALS,
    &parking::BACKLOG_SETTINGS,
];

/// Tables whose rows the result of a backup counts together, and the singular noun for a row.
type CountedTable = (&'static [&'static dyn CopiedTable], &'static str);

const DATA_COUNTS: &[CountedTable] = &[
    (&[&data::MESSAGES], "queued event"),
    (&[&data::DEAD_LETTERS], "dead letter"),
    (&[&data::CLAIMS], "claim"),
];

const PARKING_COUNTS: &[CountedTable] = &[
    (
        &[&parking::EVENTS, &parking::BACKLOG_EVENTS],
        "waiting or parked event",
    ),
    (&[&parking::KEYS, &parking::BACKLOG_KEYS], "key"),
];

/// A store that a backup includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupStore {
    /// The gateway's database, which holds the claims, the queue or both.
    Data,
    /// The worker's parking file.
    Parking,
}

impl BackupStore {
    /// All stores, in the order in which their snapshots must be taken. An event is parked before its message is
    /// deleted, so an event that is missing from the queue's snapshot is in the later one of the parking store.
    pub const ALL: [Self; 2] = [Self::Data, Self::Parking];

    /// Returns the store's name, which is also the name of its directory in a backup.
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Parking => "parking",
        }
    }

    /// Returns the store with this name.
    pub fn from_name(name: &str) -> Result<Self, BackupError> {
        let matching_store = Self::ALL.into_iter().find(|store| store.name() == name);
        matching_store.ok_or_else(|| BackupError::Unknown {
            kind: "store",
            name: name.to_owned(),
        })
    }

    /// Returns the name of the redb file. The gateway's database has one only in format 1.
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Data => data::DATABASE_FILE,
            Self::Parking => parking::FILE,
        }
    }

    /// Finds a table by name. An unknown table is an error, so that a backup never leaves one out.
    pub fn table(self, name: &str) -> Result<&'static dyn CopiedTable, BackupError> {
        let tables = match self {
            Self::Data => DATA_TABLES,
            Self::Parking => PARKING_TABLES,
        };
        let found = tables.iter().find(|table| table.table_name() == name);
        found.copied().ok_or_else(|| BackupError::Unknown {
            kind: "table",
            name: name.to_owned(),
        })
    }

    /// Checks all data of the copy in `directory`, and recovers it if its process was killed. Returns a description
    /// of its contents.
    pub fn check_copy(self, directory: &Path) -> Result<String, BackupError> {
        let check_error = |reason: String| BackupError::Check {
            store: self.name(),
            reason: reason.lines().next().unwrap_or_default().to_owned(),
        };
        let file = directory.join(self.file_name());
        let counted_tables = match self {
            Self::Data => {
                let counts = data::complete_copy(directory)
                    .map_err(|error| check_error(error.to_string()))?;
                if let Some(counts) = counts {
                    return Ok(describe_counts(&counts, DATA_COUNTS));
                }
                DATA_COUNTS
            }
            Self::Parking => {
                check_parking(&file).map_err(|error| check_error(error.to_string()))?;
                PARKING_COUNTS
            }
        };
        let counts =
            count_rows(&file, counted_tables).map_err(|error| check_error(error.to_string()))?;
        Ok(describe_counts(&counts, counted_tables))
    }
}

/// Returns the options with which a backup opens redb files.
pub fn database_builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .set_check_integrity_on_open(true)
        .set_cache_size(CACHE_BYTES);
    builder
}

fn check_parking(file: &Path) -> Result<(), BackupError> {
    let database = database_builder()
        .open(file)
        .map_err(BackupError::database)?;
    parking::repair::verify(&database.begin_read().map_err(BackupError::database)?)?;
    database.close().map_err(BackupError::database)
}

fn count_rows(file: &Path, counted: &[CountedTable]) -> Result<Vec<u64>, redb::Error> {
    let database = database_builder().open_read_only(file)?;
    let transaction = database.begin_read()?;
    let count =
        |(tables, _): &CountedTable| tables.iter().map(|table| table.count(&transaction)).sum();
    counted.iter().map(count).collect()
}

fn describe_counts(counts: &[u64], counted: &[CountedTable]) -> String {
    let parts = counts.iter().zip(counted).map(|(count, (_, noun))| {
        let plural_suffix = if *count == 1 { "" } else { "s" };
        format!("{count} {noun}{plural_suffix}")
    });
    parts.collect::<Vec<_>>().join(", ")
}
