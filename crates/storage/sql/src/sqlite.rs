//! Opens SQLite files, and converts their rows.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, OpenFlags, ToSql, params_from_iter};

use crate::error::{Result, SqlError};
use crate::value::{Row, Value};

impl ToSql for Value {
    fn to_sql(&self, parameter: Assign<'_>) -> rusqlite::Result<()> {
        let value = match self {
            Self::Int(number) => ValueRef::Integer(*number),
            Self::Text(text) => ValueRef::Text(text.as_bytes()),
            Self::Bytes(bytes) => ValueRef::Blob(bytes),
        };
        value.to_sql(parameter)
    }
}

/// Creates an empty file that only its owner can read, unless the file exists. SQLite gives its log the same mode.
pub fn create_private_file(path: &Path) -> io::Result<()> {
    // Closing any descriptor of an existing file would release the locks that SQLite holds in this process.
    match fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
    {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Opens an existing file. A statement waits for a lock for up to `lock_timeout`.
pub fn open(path: &Path, lock_timeout: Duration) -> Result<Connection> {
    // SQLite would read a relative path that starts with `file:` as a URI.
    let connection = Connection::open_with_flags(
        Path::new(".").join(path),
        OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    connection.busy_timeout(lock_timeout)?;
    Ok(connection)
}

/// Runs a statement whose parameters are written as `?1`, and returns its rows.
pub fn query(connection: &Connection, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
    let mut statement = connection.prepare_cached(sql)?;
    let columns = statement.column_count();
    let mut result_rows = Vec::new();
    let mut rows = statement.query(params_from_iter(parameters))?;
    while let Some(row) = rows.next()? {
        let values = (0..columns).map(|column| match row.get_ref(column)? {
            ValueRef::Integer(number) => Ok(Value::Int(number)),
            ValueRef::Text(text) => Ok(Value::Text(String::from_utf8_lossy(text).into())),
            ValueRef::Blob(bytes) => Ok(Value::Bytes(bytes.into())),
            ValueRef::Null | ValueRef::Real(_) => Err(SqlError::UnexpectedValue),
        });
        result_rows.push(Row(values.collect::<Result<_>>()?));
    }
    Ok(result_rows)
}
