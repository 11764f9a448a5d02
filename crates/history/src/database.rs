//! The interface to a database. Statements are written once, in the SQL that SQLite and PostgreSQL share.
//!
//! | Placeholder | Meaning |
//! |---|---|
//! | `$1` | A parameter. Values are never part of a statement's text |
//! | `{events}` and the other tables | The table, in the statement's partition if it is not a catalog table |
//! | `{values}` | In [`Database::write`], the rows to insert |
//! | `{key}` | In [`Database::write`], a comparison with the only value of each row |
//! | `{text}`, `{clustered}`, `{id}` | In the schema: the type of text, storage in key order, and the partition's id |

pub(crate) mod postgres;
pub(crate) mod sqlite;

use uuid::Uuid;

use crate::error::{HistoryError, Result};

const CATALOG_TABLES: [&str; 8] = [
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

/// The maximum length of a text value in bytes. PostgreSQL cannot index much more, and no gateway writes more.
const MAX_TEXT: usize = 1024;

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

    /// Returns whether the catalog's tables exist.
    fn has_catalog(&mut self) -> Result<bool>;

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

/// A parameter or a column's value. No column is ever null.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Int(i64),
    Text(String),
    Bytes(Vec<u8>),
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Int(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

/// Makes the text acceptable to PostgreSQL, so that one value cannot fail a batch.
impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text[..text.floor_char_boundary(MAX_TEXT)].replace('\0', "\u{fffd}"))
    }
}

impl From<Vec<u8>> for Value {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<Uuid> for Value {
    fn from(key: Uuid) -> Self {
        Self::Bytes(key.as_bytes().into())
    }
}

/// The values of one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Row(pub Vec<Value>);

/// Creates a [`Row`] from anything that converts to values.
macro_rules! row {
    ($($value:expr),* $(,)?) => {
        $crate::database::Row(vec![$($value.into()),*])
    };
}
pub(crate) use row;

impl Row {
    pub fn int(&self, column: usize) -> Result<i64> {
        match self.0.get(column) {
            Some(Value::Int(number)) => Ok(*number),
            _ => Err(HistoryError::Damaged),
        }
    }

    pub fn unsigned<T: TryFrom<i64>>(&self, column: usize) -> Result<T> {
        T::try_from(self.int(column)?).map_err(|_| HistoryError::Damaged)
    }

    pub fn text(&self, column: usize) -> Result<&str> {
        match self.0.get(column) {
            Some(Value::Text(text)) => Ok(text),
            _ => Err(HistoryError::Damaged),
        }
    }

    pub fn bytes(&self, column: usize) -> Result<&[u8]> {
        match self.0.get(column) {
            Some(Value::Bytes(bytes)) => Ok(bytes),
            _ => Err(HistoryError::Damaged),
        }
    }

    pub fn key(&self, column: usize) -> Result<Uuid> {
        Uuid::from_slice(self.bytes(column)?).map_err(|_| HistoryError::Damaged)
    }
}

/// Replaces each placeholder in a statement with the result of `replacement`.
fn expand(sql: &str, replacement: impl Fn(&str) -> String) -> String {
    let mut parts = sql.split('{');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for (name, rest) in parts.filter_map(|part| part.split_once('}')) {
        expanded.extend([&replacement(name), rest]);
    }
    expanded
}

/// Returns `$1, $2, …` for `count` parameters.
pub(crate) fn parameter_list(count: usize) -> String {
    (1..=count)
        .map(|n| format!("${n}"))
        .collect::<Vec<_>>()
        .join(", ")
}
