//! Starts new partitions, and removes those that are beyond the limits on age and size.
//!
//! A new partition starts right after the last record of the current one, so starting one moves no record. All
//! processes do this work, under the catalog's lock.

use std::collections::HashMap;

use hookgate_process::clock::millis;
use uuid::Uuid;

use super::HistoryStore;
use crate::database::{Access, Database, Scope, row};
use crate::error::Result;
use crate::key;
use crate::settings::Retention;

/// The number of partitions into which the retention period is divided.
pub(super) const PARTS_BY_AGE: u64 = 30;

/// The number of partitions into which the maximum size is divided.
const PARTS_BY_SIZE: u64 = 16;

/// How far ahead of this machine's clock another process may have stored records, in milliseconds.
pub(super) const MAX_SKEW_MS: u64 = 10 * 60 * 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Partition {
    pub id: i64,
    pub start: u64,
    pub created_at: u64,
}

impl Partition {
    pub fn scope(self) -> Scope {
        Scope::Partition(self.id)
    }
}

/// The partitions in the catalog, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Partitions(Vec<Partition>);

impl Partitions {
    pub fn read(database: &mut dyn Database) -> Result<Self> {
        let rows = database.query(
            Scope::Catalog,
            "SELECT id, start, created_at FROM {partitions} ORDER BY start",
            &[],
        )?;
        let partitions = rows.iter().map(|row| {
            Ok(Partition {
                id: row.int(0)?,
                start: row.unsigned(1)?,
                created_at: row.unsigned(2)?,
            })
        });
        partitions.collect::<Result<_>>().map(Self)
    }

    pub fn all(&self) -> &[Partition] {
        &self.0
    }

    pub fn start(&self) -> u64 {
        self.0.first().map_or(0, |first| first.start)
    }

    /// Returns the number of partitions that start no later than `time`.
    fn count_until(&self, time: u64) -> usize {
        self.0.partition_point(|partition| partition.start <= time)
    }

    /// Returns the partition of a key, or `None` if that has been removed.
    pub fn containing(&self, key: Uuid) -> Option<Partition> {
        Some(self.0[self.count_until(key::time(key)).checked_sub(1)?])
    }

    /// Returns the partitions that can have keys from `low` to `high`.
    pub fn between(&self, low: Uuid, high: Uuid) -> &[Partition] {
        let start_index = self.count_until(key::time(low)).saturating_sub(1);
        let end = self.count_until(key::time(high));
        self.0.get(start_index..end).unwrap_or_default()
    }

    /// Returns the partition at whose start this one ends.
    pub fn after(&self, partition: Partition) -> Option<Partition> {
        self.0.get(self.count_until(partition.start)).copied()
    }

    /// Returns the partition that ends at the start of this one.
    pub fn before(&self, partition: Partition) -> Option<Partition> {
        let index = self.count_until(partition.start).checked_sub(2)?;
        self.0.get(index).copied()
    }

    /// Returns the key at which a partition ends. It has copies of later records if it has just absorbed the next partition,
    /// or if that was interrupted.
    pub fn end_key(&self, partition: Partition) -> Uuid {
        self.after(partition)
            .map_or(Uuid::max(), |next| key::first_key_at(next.start))
    }

    fn last_id(&self) -> i64 {
        self.0
            .iter()
            .map(|partition| partition.id)
            .max()
            .unwrap_or(0)
    }
}

/// The result of [`HistoryStore::maintain`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Maintenance {
    /// The size of the remaining partitions in bytes.
    pub size: u64,
    /// The number of partitions that were removed because of the maximum size, before the end of the retention period.
    pub removed_early: u64,
}

impl Retention {
    /// Returns the time after which a new partition is started, in milliseconds.
    pub(crate) fn partition_span(self) -> u64 {
        millis(self.max_age) / PARTS_BY_AGE
    }

    /// Returns the size at which a new partition is started.
    pub(crate) fn partition_size(self) -> u64 {
        self.max_size / PARTS_BY_SIZE
    }

    /// Returns the time before which records have expired.
    pub(crate) fn cutoff(self, now: u64) -> u64 {
        now.saturating_sub(millis(self.max_age))
    }
}

/// Returns the time of a partition's last record.
pub(super) fn last_time(database: &mut dyn Database, partition: Partition) -> Result<Option<u64>> {
    let mut latest_time = None;
    for sql in [
        "SELECT event FROM {events} ORDER BY event DESC LIMIT 1",
        "SELECT delivery FROM {deliveries} ORDER BY delivery DESC LIMIT 1",
    ] {
        for row in database.query(partition.scope(), sql, &[])? {
            latest_time = latest_time.max(Some(key::time(row.key(0)?)));
        }
    }
    Ok(latest_time)
}

/// Returns the partitions that should exist now.
fn plan_partitions(
    database: &mut dyn Database,
    current: &Partitions,
    sizes: &HashMap<i64, u64>,
    retention: Retention,
    size_limit: u64,
    now: u64,
) -> Result<(Partitions, Maintenance)> {
    let size = |partition: &Partition| sizes.get(&partition.id).copied().unwrap_or(0);
    let new_id = now
        .cast_signed()
        .max(sizes.keys().copied().fold(current.last_id(), i64::max) + 1);
    // Partitions beyond this one were started while a clock was far ahead.
    let mut planned_partitions = current.0.clone();
    let in_use_count = current.count_until(now + MAX_SKEW_MS);
    if let Some(&latest) = planned_partitions[..in_use_count].last()
        && (size(&latest) >= retention.partition_size()
            || !(now.saturating_sub(retention.partition_span())..now + MAX_SKEW_MS)
                .contains(&latest.created_at))
        && let Some(last) = last_time(database, latest)?
        && planned_partitions
            .get(in_use_count)
            .is_none_or(|next| last + 1 < next.start)
    {
        planned_partitions.insert(
            in_use_count,
            Partition {
                id: new_id,
                start: last + 1,
                created_at: now,
            },
        );
    }
    let mut result = Maintenance {
        size: planned_partitions.iter().map(size).sum(),
        removed_early: 0,
    };
    while let [oldest, next, ..] = planned_partitions[..] {
        let is_expired = next.start <= retention.cutoff(now);
        if !is_expired && result.size <= size_limit {
            break;
        }
        result.removed_early += u64::from(!is_expired);
        result.size -= size(&oldest);
        planned_partitions.remove(0);
    }
    if planned_partitions
        .first()
        .is_none_or(|oldest| oldest.start > now + MAX_SKEW_MS)
    {
        planned_partitions.insert(
            0,
            Partition {
                id: new_id + 1,
                start: 0,
                created_at: now,
            },
        );
    }
    Ok((Partitions(planned_partitions), result))
}

/// Removes a partition from the catalog.
pub(super) fn remove_from_catalog(database: &mut dyn Database, partition: Partition) -> Result<()> {
    let sql = "DELETE FROM {partitions} WHERE id = $1";
    database
        .query(Scope::Catalog, sql, &[partition.id.into()])
        .map(drop)
}

/// Creates a partition's tables, and adds it to the catalog.
pub(super) fn create(database: &mut dyn Database, new: Partition) -> Result<()> {
    database.create(new.scope(), include_str!("partition.sql"))?;
    let rows = vec![row![new.id, new.start, new.created_at]];
    database.write(
        Scope::Catalog,
        &[("INSERT INTO {partitions} {values}", rows)],
    )
}

fn apply(database: &mut dyn Database, current: &Partitions, planned: &Partitions) -> Result<()> {
    for removed in current
        .0
        .iter()
        .filter(|partition| !planned.0.contains(partition))
    {
        remove_from_catalog(database, *removed)?;
    }
    for new in planned
        .0
        .iter()
        .filter(|partition| !current.0.contains(partition))
    {
        create(database, *new)?;
    }
    database.query(
        Scope::Catalog,
        "DELETE FROM {gaps} WHERE last_at < $1",
        &[planned.start().into()],
    )?;
    database.query(
        Scope::Catalog,
        "DELETE FROM {erasures} WHERE last_key < $1",
        &[key::first_key_at(planned.start()).into()],
    )?;
    database.query(
        Scope::Catalog,
        "DELETE FROM {replay_stops} WHERE event < $1 AND replay NOT IN (SELECT id FROM {replays} WHERE finished_at = 0)",
        &[key::first_key_at(planned.start()).into()],
    )?;
    Ok(())
}

impl HistoryStore {
    /// Starts a partition if one is due, and removes the oldest ones as far as `retention` requires. Nothing can be
    /// written before the first call.
    pub fn maintain(&mut self, retention: Retention, now: u64) -> Result<Maintenance> {
        self.maintain_within(retention, retention.max_size, now)
    }

    /// Returns the whole minutes by which `now` is ahead of the database's clock. Adding them to each retention keeps a
    /// process with a fast clock from removing records early.
    pub(crate) fn clock_lead(&mut self, now: u64) -> Result<std::time::Duration> {
        let lead_ms = now.saturating_sub(self.database.server_time()?.unwrap_or(now));
        Ok(std::time::Duration::from_mins(lead_ms / 60_000))
    }

    /// Lowers the maximum size to what the disk has room for.
    pub(crate) fn fit_to_disk(&mut self, retention: Retention) -> Result<Retention> {
        Ok(Retention {
            max_size: retention.max_size.min(self.database.capacity()?),
            ..retention
        })
    }

    /// Like [`Self::maintain`], but leaves any excess up to `size_limit` to [`Self::trim`].
    pub(crate) fn maintain_within(
        &mut self,
        retention: Retention,
        size_limit: u64,
        now: u64,
    ) -> Result<Maintenance> {
        let mut sizes = HashMap::new();
        let (mut planned, mut result, is_due) =
            self.transact(Access::Read, |database, current| {
                sizes = database.partition_sizes()?.into_iter().collect();
                let (planned, result) =
                    plan_partitions(database, current, &sizes, retention, size_limit, now)?;
                let is_due = planned != *current;
                Ok((planned, result, is_due))
            })?;
        if is_due {
            (planned, result) = self.transact(Access::Exclusive, |database, current| {
                sizes = database.partition_sizes()?.into_iter().collect();
                let (planned, result) =
                    plan_partitions(database, current, &sizes, retention, size_limit, now)?;
                apply(database, current, &planned).map(|()| (planned, result))
            })?;
        }
        // A partition with a higher id is being created by another process.
        for id in sizes.into_keys().filter(|id| *id < planned.last_id()) {
            if planned.0.iter().all(|partition| partition.id != id) {
                self.database.remove_partition(id)?;
            }
        }
        Ok(result)
    }
}
