//! Reads the rows of a table that has damaged pages.
//!
//! A scan ends at the first such page. The reader then seeks ever larger keys until it reaches an intact page, and scans from
//! there in both directions.

use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};

use crate::error::Result;
use crate::{State, payload};

/// A table as the schema defines it.
pub(super) struct TableShape {
    pub name: String,
    /// The name and the declared type of each column.
    pub columns: Vec<(String, String)>,
    /// The column by which the pages are ordered.
    key: String,
}

/// Where a scan has ended.
struct ScanEnd {
    last_key: Option<Value>,
    is_complete: bool,
}

impl TableShape {
    pub fn list_tables(connection: &Connection) -> Result<Vec<Self>> {
        let mut tables = connection.prepare(
            "SELECT name, wr FROM pragma_table_list WHERE name NOT LIKE 'sqlite%' ORDER BY name",
        )?;
        let mut columns = connection.prepare("SELECT name, type FROM pragma_table_info(?1)")?;
        let shapes = tables.query_map([], |table| {
            let name: String = table.get(0)?;
            let columns: Vec<(String, String)> = columns
                .query_map([&name], |column| column.try_into())?
                .collect::<rusqlite::Result<_>>()?;
            let is_clustered: bool = table.get(1)?;
            let key = if is_clustered { &columns[0].0 } else { "rowid" }.to_owned();
            Ok(Self { name, columns, key })
        })?;
        Ok(shapes.collect::<rusqlite::Result<_>>()?)
    }

    /// Returns whether the store could use a row.
    pub fn is_valid(&self, row: &[Value]) -> bool {
        row.len() == self.columns.len()
            && self.columns.iter().zip(row).all(|((name, kind), value)| {
                match (&**kind, &**name, value) {
                    ("BYTEA", "payload", Value::Blob(bytes)) => payload::split(bytes).is_ok(),
                    ("BYTEA", "rejection" | "request" | "progress", Value::Blob(bytes)) => {
                        bytes.is_empty()
                            || serde_json::from_slice::<serde_json::Value>(bytes).is_ok()
                    }
                    ("TEXT", "state", Value::Text(text)) => text.parse::<State>().is_ok(),
                    ("BYTEA", _, Value::Blob(_))
                    | ("TEXT", _, Value::Text(_))
                    | ("BIGINT", _, Value::Integer(_)) => true,
                    _ => false,
                }
            })
    }

    /// Visits the rows that can be read, some of them repeatedly if a page cannot. Returns whether all pages were read.
    pub fn read(
        &self,
        from: &Connection,
        visit: &mut dyn FnMut(&[Value]) -> Result<()>,
    ) -> Result<bool> {
        let key = &self.key;
        let mut end = self.scan(from, &format!("ORDER BY {key}"), None, visit)?;
        if end.is_complete {
            return Ok(true);
        }
        self.scan(from, &format!("ORDER BY {key} DESC"), None, visit)?;
        let mut last_key_read = end.last_key;
        let mut skip_exponent = 0;
        while let Some(target) = last_key_read
            .as_ref()
            .and_then(|key| advance_key(key, skip_exponent))
        {
            end = self.scan(
                from,
                &format!("WHERE {key} >= ?1 ORDER BY {key}"),
                Some(&target),
                visit,
            )?;
            skip_exponent += 1;
            if end.is_complete {
                break;
            }
            // A damaged key must not lead the search backwards.
            if let Some(last) = end
                .last_key
                .filter(|last| key_as_number(last) >= key_as_number(&target))
            {
                self.scan(
                    from,
                    &format!("WHERE {key} < ?1 ORDER BY {key} DESC"),
                    Some(&target),
                    visit,
                )?;
                last_key_read = Some(last);
                skip_exponent = 0;
            }
        }
        Ok(false)
    }

    fn scan(
        &self,
        from: &Connection,
        clauses: &str,
        bound: Option<&Value>,
        visit: &mut dyn FnMut(&[Value]) -> Result<()>,
    ) -> Result<ScanEnd> {
        let mut end = ScanEnd {
            last_key: None,
            is_complete: false,
        };
        let Ok(mut statement) = from.prepare(&format!(
            "SELECT {}, * FROM {} NOT INDEXED {clauses}",
            self.key, self.name
        )) else {
            return Ok(end);
        };
        let columns = statement.column_count();
        let mut rows = statement.query(params_from_iter(bound))?;
        while let Ok(row) = rows.next() {
            let Some(row) = row else {
                end.is_complete = true;
                break;
            };
            let mut values: Vec<_> = (0..columns)
                .map(|column| column_value(row, column).unwrap_or(Value::Null))
                .collect();
            visit(&values[1..])?;
            end.last_key = Some(values.swap_remove(0));
        }
        Ok(end)
    }
}

fn column_value(row: &rusqlite::Row<'_>, column: usize) -> rusqlite::Result<Value> {
    match row.get_ref(column)?.data_type() {
        // Reading a string rejects invalid UTF-8.
        rusqlite::types::Type::Text => row.get(column).map(Value::Text),
        _ => row.get(column),
    }
}

/// Returns a number that sorts like a key. Events' keys begin with a time, so their first bit is 0.
fn key_as_number(key: &Value) -> Option<i128> {
    match key {
        Value::Integer(number) => Some((*number).into()),
        Value::Blob(bytes) => Some(i128::from_be_bytes(*bytes.first_chunk()?)),
        _ => None,
    }
}

/// Returns the key that is larger by 2 to the power of `distance`, if there is one.
fn advance_key(key: &Value, distance: u32) -> Option<Value> {
    let advanced_key = key_as_number(key)?.checked_add(2_i128.checked_pow(distance)?)?;
    Some(match key {
        Value::Integer(_) => Value::Integer(advanced_key.try_into().ok()?),
        _ => Value::Blob(advanced_key.to_be_bytes().into()),
    })
}
