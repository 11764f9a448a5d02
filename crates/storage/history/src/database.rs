//! The interface to a database. Statements are written once, in the SQL that SQLite and PostgreSQL share.
//!
//! | Placeholder | Meaning |
//! |---|---|
//! | `$1` | A parameter. Values are never part of a statement's text |
//! | `{events}` and the other tables | The table, in the statement's partition if it is not a catalog table |
//! | `{values}` | In [`Database::write`], the rows to insert |
//! | `{key}` | In [`Database::write`], a comparison with the only value of each row |
//! | `{row}` | In [`Database::write`], a comparison with all values of each row |
//! | `{first_record}` | The lowest value of the binary column `record` in a group |
//! | `{text}`, `{clustered}`, `{id}` | In the schema: the type of text, storage in key order, and the partition's id |

pub(crate) mod postgres;
pub(crate) mod sqlite;

use hookgate_process::clock::{Clock as _, SystemClock};
pub(crate) use hookgate_sql::{Row, Value, row};
use uuid::Uuid;

use crate::error::Result;

const CATALOG_TABLES: [&str; 15] = [
    "cutoffs",
    "maintenance",
    "owners",
    "partition_usage",
    "tenant_usage",
    "counts",
    "health",
    "schema_versions",
    "partitions",
    "gaps",
    "erasures",
    "replays",
    "replay_destinations",
    "replay_items",
    "replay_stops",
];
const PARTITION_TABLES: [&str; 6] = [
    "events",
    "payloads",
    "terms",
    "states",
    "steps",
    "deliveries",
];

/// The tables that a statement uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    Catalog,
    /// The partition with this id.
    Partition(i64),
}

/// The access mode of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reads, without a lock. A partition can be removed meanwhile.
    Read,
    /// Writes records. The catalog does not change meanwhile.
    Write,
    /// Changes the catalog. No other transaction writes meanwhile.
    Exclusive,
}

/// A statement, and the rows for which it runs. All rows have the same types.
pub(crate) type Statement<'a> = (&'a str, Vec<Row>);

/// A blocking connection. Dropping it rolls back its transaction.
pub(crate) trait Database: Send {
    /// Starts a transaction. With SQLite, each partition commits by itself, so writes must be safe to repeat.
    fn begin(&mut self, access: Access) -> Result<()>;

    fn commit(&mut self) -> Result<()>;

    fn roll_back(&mut self) -> Result<()>;

    /// Returns the time of the database's server in milliseconds, if it has a clock of its own.
    fn server_time(&mut self) -> Result<Option<u64>> {
        Ok(None)
    }

    /// Returns whether the catalog has a table.
    fn has_table(&mut self, name: &str) -> Result<bool>;

    /// Fails if this process could not create tables that can hold every record.
    fn check_usable(&mut self) -> Result<()>;

    /// Creates the tables of a scope.
    fn create(&mut self, scope: Scope, schema: &str) -> Result<()>;

    /// Runs a statement once, and returns its rows.
    fn query(&mut self, scope: Scope, sql: &str, parameters: &[Value]) -> Result<Vec<Row>>;

    /// Runs statements in order, each for all of its rows.
    fn write(&mut self, scope: Scope, statements: &[Statement<'_>]) -> Result<()>;

    /// Like [`Self::write`], for an `INSERT` whose first column is `event`. Returns the keys of the new rows.
    fn insert_new(&mut self, scope: Scope, statement: &Statement<'_>) -> Result<Vec<Uuid>>;

    /// Returns the id and the size in bytes of each partition that has tables, whether or not the catalog lists it.
    fn partition_sizes(&mut self) -> Result<Vec<(i64, u64)>>;

    /// Removes a partition's tables, outside a transaction. It may leave tables that are in use.
    fn remove_partition(&mut self, id: i64) -> Result<()>;

    /// Returns an id that is higher than that of any partition with tables. Like all ids it is a time, so that the id of a
    /// removed partition, whose file another process may still have open, is not used again.
    fn unused_partition_id(&mut self) -> Result<i64> {
        let ids = self.partition_sizes()?.into_iter().map(|(id, _)| id);
        Ok(ids.fold(SystemClock.wall_ms().cast_signed(), i64::max) + 1)
    }

    /// Returns the space of a partition's deleted rows to the file system, outside a transaction. Its id may change.
    /// Returns `false` if another connection prevents that for now.
    fn compact(&mut self, id: i64) -> Result<bool>;

    /// Returns the size to which the partitions can grow without crowding out other stores on the same disk.
    fn capacity(&mut self) -> Result<u64> {
        Ok(u64::MAX)
    }

    /// Removes copies of a partition's deleted rows from the disk, as far as the database can. No transaction is open.
    /// Returns `false` if another connection prevents that for now.
    fn purge(&mut self, _id: i64) -> Result<bool> {
        Ok(true)
    }

    /// Fails if new records would take space that other stores need.
    fn check_space(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Returns `$1, $2, …` for `count` parameters.
pub(crate) fn parameter_list(count: usize) -> String {
    (1..=count)
        .map(|n| format!("${n}"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Converts a pattern in which only `*` is special, for `LIKE` with the escape character `!`.
pub(crate) fn like_pattern(pattern: &str) -> Value {
    let escaped_pattern = pattern
        .replace('!', "!!")
        .replace('%', "!%")
        .replace('_', "!_");
    escaped_pattern.replace('*', "%").as_str().into()
}
