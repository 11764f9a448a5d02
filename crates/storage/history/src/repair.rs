//! Verifies the files of a history in a directory, and copies the intact rows of damaged ones.

mod rows;

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_sql::sqlite;
use rusqlite::{Connection, params_from_iter};

use crate::database::sqlite::{CATALOG_FILE, NEW_FILE_PRAGMAS, file_name, translate};
use crate::database::{Scope, parameter_list};
use crate::error::{HistoryError, Result};
use crate::store::{CATALOG_SCHEMA, SCHEMA_VERSION};
use crate::{HistoryStore, Location, key};
use rows::TableShape;

const TIMEOUT: Duration = Duration::from_secs(10);
const ESSENTIAL_SCHEMA: &str = include_str!("store/catalog.sql");
const PARTITION_SCHEMA: &str = include_str!("store/partition.sql");

fn partition_id(name: &str) -> Option<i64> {
    name.strip_suffix(".sqlite")?.parse().ok()
}

/// Returns whether this is the name of the catalog or of a partition.
pub fn is_history_file(name: &str) -> bool {
    name == CATALOG_FILE || partition_id(name).is_some()
}

fn partition_files(directory: &Path) -> Result<Vec<i64>> {
    let entries = fs::read_dir(directory).map_err(HistoryError::at(directory))?;
    Ok(entries
        .flatten()
        .filter_map(|entry| partition_id(entry.file_name().to_str()?))
        .collect())
}

/// Returns the id and the start of each partition, newest first.
fn partitions(catalog: &Connection) -> Result<Vec<(i64, i64)>> {
    let rows = sqlite::query(
        catalog,
        "SELECT id, start FROM partitions ORDER BY start DESC",
        &[],
    )?;
    rows.iter()
        .map(|row| Ok((row.int(0)?, row.int(1)?)))
        .collect()
}

/// Describes the damage that SQLite finds in any of its files.
pub fn find_damage_in_file(path: &Path) -> Result<Option<String>> {
    let name = path.file_name().unwrap_or_default().display();
    if !path.try_exists().map_err(HistoryError::at(path))? {
        return Ok(Some(format!("{name} is missing")));
    }
    let run_integrity_check = || -> Result<String> {
        let rows = sqlite::query(
            &sqlite::open(path, TIMEOUT)?,
            "PRAGMA integrity_check(1)",
            &[],
        )?;
        Ok(rows
            .first()
            .ok_or(HistoryError::Damaged)?
            .text(0)?
            .to_owned())
    };
    let result = match run_integrity_check() {
        // A damaged header or schema can cause the general error.
        Err(HistoryError::Sqlite(error))
            if crate::error::is_damage(&error)
                || matches!(
                    error.sqlite_error_code(),
                    None | Some(rusqlite::ErrorCode::Unknown)
                ) =>
        {
            error.to_string()
        }
        result => result?,
    };
    Ok((result != "ok").then(|| {
        format!(
            "{name} is damaged: {}",
            result.lines().last().unwrap_or_default()
        )
    }))
}

/// Like [`find_damage_in_file`], and also checks the tables and their rows.
fn find_damage_in(directory: &Path, scope: Scope) -> Result<Option<String>> {
    let name = file_name(scope);
    let path = directory.join(&name);
    if let Some(found) = find_damage_in_file(&path)? {
        return Ok(Some(found));
    }
    let connection = sqlite::open(&path, TIMEOUT)?;
    let tables = TableShape::list_tables(&connection)?;
    let expected = Connection::open_in_memory()?;
    expected.execute_batch(&translate(
        if scope == Scope::Catalog {
            ESSENTIAL_SCHEMA
        } else {
            PARTITION_SCHEMA
        },
        0,
    ))?;
    let has_table = |wanted: &TableShape| {
        tables
            .iter()
            .any(|table| table.name == wanted.name && table.columns.starts_with(&wanted.columns))
    };
    if let Some(table) = TableShape::list_tables(&expected)?
        .iter()
        .find(|wanted| !has_table(wanted))
    {
        return Ok(Some(format!("{name} has lost its table `{}`", table.name)));
    }
    for table in tables {
        let read_result = table.read(&connection, &mut |row| {
            table
                .is_valid(row)
                .then_some(())
                .ok_or(HistoryError::Damaged)
        });
        if !matches!(read_result, Ok(true)) {
            return Ok(Some(format!(
                "{name} has a damaged row in `{}`",
                table.name
            )));
        }
    }
    Ok(None)
}

/// Describes the first damage in a history, which may be in use. Reads the newest partitions first, and after `time_limit`
/// checks only that the others exist.
pub fn find_damage(directory: &Path, time_limit: Option<Duration>) -> Result<Option<String>> {
    let started = Instant::now();
    match HistoryStore::open(&Location::Directory(directory.to_owned())) {
        Err(error @ HistoryError::Version { .. }) => return Err(error),
        Err(HistoryError::Missing(_)) if partition_files(directory)?.is_empty() => return Ok(None),
        _ => {}
    }
    if let Some(damage) = find_damage_in(directory, Scope::Catalog)? {
        return Ok(Some(damage));
    }
    let catalog = sqlite::open(&directory.join(CATALOG_FILE), TIMEOUT)?;
    for partition in partitions(&catalog)? {
        let scope = Scope::Partition(partition.0);
        if time_limit.is_some_and(|limit| started.elapsed() > limit)
            && directory.join(file_name(scope)).exists()
        {
            continue;
        }
        let damage = find_damage_in(directory, scope);
        // Retention or trimming may have removed it meanwhile.
        if !matches!(damage, Ok(None)) && partitions(&catalog)?.contains(&partition) {
            return damage;
        }
    }
    Ok(None)
}

/// Writes a new catalog, and a replacement for each damaged or missing partition, to the directory `to`. Adds a line to
/// `report` for each loss, and records it as a gap.
pub fn salvage(from: &Path, to: &Path, report: &mut Vec<String>) -> Result<()> {
    let schema = format!("{CATALOG_SCHEMA}DELETE FROM schema_versions");
    let (catalog, _) = copy_file(from, to, Scope::Catalog, &schema, report)?;
    // The copy keeps the version of the original, whose rows may have yet to be migrated.
    catalog.execute(
        "INSERT INTO schema_versions SELECT ?1, ?1 WHERE NOT EXISTS (SELECT 1 FROM schema_versions WHERE version > 0)",
        [SCHEMA_VERSION],
    )?;
    let mut ids: Vec<_> = partitions(&catalog)?
        .into_iter()
        .map(|(id, _)| id)
        .collect();
    if find_damage_in(from, Scope::Catalog)?.is_some() {
        ids.extend(partition_files(from)?);
    }
    ids.sort_unstable();
    ids.dedup();
    let mut losses = Vec::new();
    for id in ids {
        let scope = Scope::Partition(id);
        let name = file_name(scope);
        let partition = if find_damage_in(from, scope)?.is_some() {
            let (copy, lost) = copy_file(from, to, scope, PARTITION_SCHEMA, report)?;
            let events: i64 =
                copy.query_row("SELECT count(*) FROM events", [], |row| row.get(0))?;
            report.push(format!("kept {events} of the events in {name}"));
            losses.extend((lost > 0).then_some((id, lost)));
            copy
        } else {
            sqlite::open(&from.join(name), TIMEOUT)?
        };
        // A partition that the catalog has lost starts with its first record. Its id is the time of its creation.
        let sql =
            "SELECT event FROM events UNION ALL SELECT delivery FROM deliveries ORDER BY 1 LIMIT 1";
        for first in sqlite::query(&partition, sql, &[])? {
            let start = first.key(0).map_or(0, key::time);
            catalog.execute(
                "INSERT OR IGNORE INTO partitions VALUES (?1, ?2, ?1)",
                (id, start.cast_signed()),
            )?;
        }
    }
    for (id, lost) in losses {
        catalog.execute(
            "INSERT INTO gaps SELECT random(), iif(start = 0, created_at, start),
                coalesce((SELECT min(start) FROM partitions WHERE start > own.start), max(?2, created_at)), ?3
            FROM partitions AS own WHERE id = ?1",
            (id, SystemClock.wall_ms().cast_signed(), lost.cast_signed()),
        )?;
    }
    Ok(())
}

/// Creates a file with `schema` and the valid rows of the original. Returns it, and the minimum number of lost rows.
fn copy_file(
    from: &Path,
    to: &Path,
    scope: Scope,
    schema: &str,
    report: &mut Vec<String>,
) -> Result<(Connection, u64)> {
    let name = file_name(scope);
    let path = to.join(&name);
    sqlite::create_private_file(&path).map_err(HistoryError::at(&path))?;
    let target_connection = sqlite::open(&path, TIMEOUT)?;
    // Without a journal, the copy needs its space only once. It is discarded if it is not completed.
    target_connection.execute_batch(NEW_FILE_PRAGMAS)?;
    target_connection.execute_batch(&format!(
        "PRAGMA journal_mode = OFF; BEGIN; {}",
        translate(schema, 0)
    ))?;
    let mut lost_rows = 0;
    if let Some(original) = open_damaged(&from.join(&name)) {
        for table in TableShape::list_tables(&target_connection)? {
            // A catalog that has yet to be migrated lacks some tables.
            if scope == Scope::Catalog
                && matches!(original.table_exists(None, &*table.name), Ok(false))
            {
                continue;
            }
            let sql = format!(
                "INSERT OR IGNORE INTO {} VALUES ({})",
                table.name,
                parameter_list(table.columns.len())
            );
            let mut insert_statement = target_connection.prepare(&translate(&sql, 0))?;
            let mut invalid_rows = 0;
            let is_complete = table.read(&original, &mut |row| {
                if table.is_valid(row) {
                    insert_statement.execute(params_from_iter(row))?;
                } else {
                    invalid_rows += 1;
                }
                Ok(())
            })?;
            if invalid_rows > 0 || !is_complete {
                let count = if is_complete {
                    invalid_rows.to_string()
                } else {
                    "some".to_owned()
                };
                report.push(format!("lost {count} of the {} in {name}", table.name));
                lost_rows += u64::max(invalid_rows, 1);
            }
        }
    } else {
        report.push(format!("lost all records in {name}"));
        lost_rows = 1;
    }
    target_connection.execute_batch(&format!("COMMIT; {NEW_FILE_PRAGMAS}"))?;
    Ok((target_connection, lost_rows))
}

/// Opens a file, unless none of its tables can be found.
fn open_damaged(path: &Path) -> Option<Connection> {
    let connection = sqlite::open(path, TIMEOUT).ok()?;
    // The first setting makes SQLite accept a truncated file, and skip damaged parts of the schema.
    connection
        .execute_batch("PRAGMA writable_schema = ON; PRAGMA query_only = ON")
        .ok()?;
    connection
        .query_row("SELECT 1 FROM sqlite_schema", [], |_| Ok(()))
        .ok()?;
    Some(connection)
}
