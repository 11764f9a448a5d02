//! Removes a partition after moving its few remaining records, which is much faster than deleting all others.

use std::collections::HashSet;

use uuid::Uuid;

use super::partitions::{self, Partition, Partitions};
use super::ranges::Erasures;
use super::{HistoryStore, usage};
use crate::database::{Access, Database, Scope, Value, parameter_list};
use crate::error::Result;
use crate::key;

/// The maximum number of tenants that a statement names. The records of any others are excluded after they are read.
const MAX_TENANTS_IN_SQL: usize = 30_000;

/// Copies the records that are neither erased nor before their tenant's cutoff. The `removed` tenants have no such records.
fn copy_records(
    database: &mut dyn Database,
    from: Partition,
    to: Scope,
    removed: &[&str],
) -> Result<()> {
    let first = key::first_key_at(from.start);
    let erasures = Erasures::read(database, first, Uuid::max())?;
    // The list must not be empty, and no tenant is named `/`.
    let names = removed
        .iter()
        .copied()
        .take(MAX_TENANTS_IN_SQL)
        .chain(["/"]);
    let names: Vec<_> = names.map(Value::from).collect();
    let by_tenant = format!("tenant NOT IN ({})", parameter_list(names.len()));
    let by_event = format!("event IN (SELECT event FROM {{events}} WHERE {by_tenant})");
    let sql = format!(
        "SELECT event, tenant FROM {{events}} WHERE {by_tenant} UNION ALL SELECT delivery, tenant FROM {{deliveries}} WHERE {by_tenant}"
    );
    let mut kept_keys = HashSet::new();
    for row in database.query(from.scope(), &sql, &names)? {
        if !erasures.covers(row.text(1)?, row.key(0)?) {
            kept_keys.insert(row.key(0)?);
        }
    }
    for (table, key_name, key_column, condition) in [
        ("{events}", "event", 0, &by_event),
        ("{payloads}", "event", 0, &by_event),
        ("{terms}", "event", 1, &by_event),
        ("{states}", "event", 0, &by_event),
        ("{steps}", "event", 0, &by_event),
        ("{deliveries}", "delivery", 0, &by_tenant),
    ] {
        // SQLite commits the catalog last, so an interrupted move may have left copies.
        database.query(
            to,
            &format!("DELETE FROM {table} WHERE {key_name} >= $1"),
            &[first.into()],
        )?;
        if !kept_keys.is_empty() {
            let mut rows = database.query(
                from.scope(),
                &format!("SELECT * FROM {table} WHERE {condition}"),
                &names,
            )?;
            rows.retain(|row| {
                row.key(key_column)
                    .is_ok_and(|key| kept_keys.contains(&key))
            });
            database.write(
                to,
                &[(
                    &format!("INSERT INTO {table} {{values}} ON CONFLICT DO NOTHING"),
                    rows,
                )],
            )?;
        }
    }
    Ok(())
}

impl HistoryStore {
    /// Gives the period and the remaining records of a partition to the `previous` one, or else to a new one. Does nothing
    /// unless the partitions are still the `expected` ones.
    pub(super) fn move_records(
        &mut self,
        expected: &Partitions,
        from: Partition,
        previous: Option<Partition>,
        removed: &[&str],
    ) -> Result<()> {
        let is_moved = self.transact(Access::Exclusive, |database, current| {
            if !current.all().starts_with(expected.all()) {
                return Ok(false);
            }
            partitions::remove_from_catalog(database, from)?;
            let target_partition = if let Some(previous) = previous {
                previous
            } else {
                let new_partition = Partition {
                    id: database.unused_partition_id()?,
                    ..from
                };
                partitions::create(database, new_partition)?;
                new_partition
            };
            copy_records(database, from, target_partition.scope(), removed)?;
            usage::forget(database, &[from.id, target_partition.id]).map(|()| true)
        })?;
        if is_moved {
            self.database.remove_partition(from.id)?;
        }
        Ok(())
    }
}
