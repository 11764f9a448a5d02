//! Measures the space that each tenant uses, and stores the *cutoff* before which its records are removed.
//!
//! The values are rows of `counts` under names that no tenant can have, which earlier releases never read. A new table
//! would make `pg_restore --clean` of an earlier dump fail.
//!
//! | `tenant` | `slot` | `measure` | `start` | `total` |
//! |---|---|---|---|---|
//! | `::TENANT` | 0 | 0 | The tenant's cutoff | |
//! | `::TENANT` | A partition | 0 | The time of its oldest record there | The bytes of its records there |
//! | `:` | 0 | 0 | The latest cutoff of any tenant | |
//! | `:` | 0 | 1 | When a process last worked on trimming, or 0 if it has finished | |
//! | `:` | 0 | 2 | | The highest id of a replay job that has expired |
//! | `:` | A partition | 0 | When it was measured | Its size at that time |
//! | `:` | A partition | 1 | | The most bytes of records that it has held |

use std::collections::{BTreeMap, HashMap};

use uuid::Uuid;

use super::HistoryStore;
use super::activity::has_tables;
use super::partitions::{MAX_SKEW_MS, Partition, Partitions};
use super::ranges::ADD_ERASURE;
use crate::database::{Access, Database, Scope, row};
use crate::error::Result;
use crate::key;

const ALL_TENANTS: &str = ":";
const TENANT_PREFIX: &str = "::";

/// How long other processes leave the trimming to one that has stopped making progress, in milliseconds.
const TRIM_LEASE_MS: u64 = 30_000;

const UPSERT_COUNT: &str = "INSERT INTO {counts} {values} ON CONFLICT (tenant, slot, measure)
    DO UPDATE SET start = excluded.start, total = excluded.total";

const RAISE_COUNT: &str = "INSERT INTO {counts} AS c {values} ON CONFLICT (tenant, slot, measure)
    DO UPDATE SET start = excluded.start, total = excluded.total WHERE excluded.start > c.start OR excluded.total > c.total";

const FORGET_PARTITION: &str =
    "DELETE FROM {counts} WHERE tenant >= ':' AND tenant < ';' AND slot {key}";

/// The tenant, key and size of each event. The constants estimate the other columns and the indexes.
const SELECT_EVENT_SIZES: &str = "
    SELECT tenant, event AS record, 400 + length(id) + length(provider_id) + length(subject) + 2 * length(kind)
        + coalesce((SELECT length(payload) FROM {payloads} p WHERE p.event = e.event), 0)
        + coalesce((SELECT sum(150 + length(detail)) FROM {steps} s WHERE s.event = e.event), 0) AS bytes FROM {events} e";

/// Like [`SELECT_EVENT_SIZES`], for duplicates and rejections.
const SELECT_DELIVERY_SIZES: &str = "SELECT tenant, delivery AS record, 200 + length(id) + length(rejection) AS bytes FROM {deliveries}";

/// A tenant's use of the history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TenantUsage {
    /// The estimated size of its records at the last measurement.
    pub bytes: u64,
    /// The time before which its records have been removed, in milliseconds since the Unix epoch.
    pub kept_since: Option<u64>,
}

/// The records of one tenant in one partition.
#[derive(Clone, Copy)]
pub(super) struct Portion {
    pub oldest: u64,
    pub bytes: u64,
}

/// The last measurement of a partition.
#[derive(Default)]
pub(super) struct Measurement {
    pub at: u64,
    pub size: u64,
    pub peak_bytes: u64,
    pub tenants: BTreeMap<String, Portion>,
}

/// All stored measurements by partition, and all cutoffs by tenant.
#[derive(Default)]
pub(super) struct StoredUsage {
    pub partitions: HashMap<i64, Measurement>,
    pub cutoffs: HashMap<String, u64>,
}

impl StoredUsage {
    pub fn read(database: &mut dyn Database) -> Result<Self> {
        let sql = "SELECT tenant, slot, measure, start, total FROM {counts}
            WHERE (tenant, slot, measure) > ($1, $2, $3) AND tenant < ';' ORDER BY tenant, slot, measure LIMIT 10000";
        let mut usage = Self::default();
        let mut cursor = row![ALL_TENANTS, 0_i64, i64::MAX];
        loop {
            let mut rows = database.query(Scope::Catalog, sql, &cursor.0[..3])?;
            for row in &rows {
                let tenant = row.text(0)?.strip_prefix(TENANT_PREFIX).map(str::to_owned);
                let start = row.unsigned(3)?;
                let total = row.unsigned(4)?;
                if row.int(1)? == 0 {
                    usage.cutoffs.extend(tenant.zip(Some(start)));
                    continue;
                }
                let partition = usage.partitions.entry(row.int(1)?).or_default();
                match (tenant, row.int(2)?) {
                    (Some(tenant), _) => {
                        partition.tenants.insert(
                            tenant,
                            Portion {
                                oldest: start,
                                bytes: total,
                            },
                        );
                    }
                    (None, 0) => (partition.at, partition.size) = (start, total),
                    (None, _) => partition.peak_bytes = total,
                }
            }
            match rows.pop() {
                Some(last) => cursor = last,
                None => return Ok(usage),
            }
        }
    }
}

pub(super) fn row_name(tenant: &str) -> String {
    format!("{TENANT_PREFIX}{tenant}")
}

/// Removes the measurements of partitions. Those that still exist are measured again.
pub(super) fn forget(database: &mut dyn Database, ids: &[i64]) -> Result<()> {
    let rows = ids.iter().map(|id| row![*id]).collect();
    database.write(Scope::Catalog, &[(FORGET_PARTITION, rows)])
}

/// Returns the highest id of a replay job that has expired, or 0. No new job may get such an id.
pub(super) fn last_expired_replay(database: &mut dyn Database) -> Result<u64> {
    if !has_tables(database)? {
        return Ok(0);
    }
    let sql = "SELECT total FROM {counts} WHERE tenant = $1 AND slot = 0 AND measure = 2";
    let stored_row = database
        .query(Scope::Catalog, sql, &row![ALL_TENANTS].0)?
        .pop();
    Ok(stored_row.map_or(Ok(0), |row| row.unsigned::<u64>(0))?)
}

/// Raises [`last_expired_replay`] to `id`.
pub(super) fn set_last_expired_replay(database: &mut dyn Database, id: u64) -> Result<()> {
    let rows = vec![row![ALL_TENANTS, 0_i64, 2_i64, 0_i64, id]];
    database.write(Scope::Catalog, &[(RAISE_COUNT, rows)])
}

/// Returns the time before which records of a tenant, or of any tenant, have been removed.
pub(super) fn kept_since(
    database: &mut dyn Database,
    partitions: &Partitions,
    tenant: Option<&str>,
) -> Result<u64> {
    let name = tenant.map_or_else(|| ALL_TENANTS.to_owned(), row_name);
    let mut history_start = partitions.start();
    if has_tables(database)? {
        let sql = "SELECT start FROM {counts} WHERE tenant = $1 AND slot = 0 AND measure = 0";
        for row in database.query(Scope::Catalog, sql, &row![&*name].0)? {
            history_start = history_start.max(row.unsigned(0)?);
        }
    }
    Ok(history_start)
}

impl HistoryStore {
    /// Returns a tenant's usage. This reads only the catalog.
    pub fn tenant_usage(&mut self, tenant: &str) -> Result<TenantUsage> {
        let sql = "SELECT total FROM {counts} WHERE tenant = $1 AND slot IN (SELECT id FROM {partitions})";
        let mut bytes = 0;
        for row in self.read_activity(sql, &row![&*row_name(tenant)])? {
            bytes += row.unsigned::<u64>(0)?;
        }
        let since = self.transact(Access::Read, |database, partitions| {
            kept_since(database, partitions, Some(tenant))
        })?;
        Ok(TenantUsage {
            bytes,
            kept_since: (since > 0).then_some(since),
        })
    }

    /// Measures a partition whose tables have `size` bytes, and stores the result.
    pub(super) fn measure(&mut self, id: i64, size: u64, now: u64) -> Result<()> {
        // Each table is grouped by itself, because SQLite would otherwise sort all events in memory.
        let [events, deliveries] = [SELECT_EVENT_SIZES, SELECT_DELIVERY_SIZES].map(|records| {
            format!(
                "SELECT tenant, {{first_record}} AS record, sum(bytes) AS bytes FROM ({records}) AS records GROUP BY tenant"
            )
        });
        let sql = format!(
            "SELECT tenant, {{first_record}}, CAST(sum(bytes) AS BIGINT) FROM ({events} UNION ALL {deliveries}) AS sums GROUP BY tenant"
        );
        let found = self.in_partition(id, Access::Read, |database, scope| {
            database.query(scope, &sql, &[])
        })?;
        let mut rows = vec![row![ALL_TENANTS, id, 0_i64, now, size]];
        let mut bytes = 0;
        for row in found {
            bytes += row.int(2)?;
            rows.push(row![
                &*row_name(row.text(0)?),
                id,
                0_i64,
                key::time(row.key(1)?),
                row.int(2)?
            ]);
        }
        let clear_sql = format!("{FORGET_PARTITION} AND measure = 0");
        let statements = [
            (&*clear_sql, vec![row![id]]),
            (UPSERT_COUNT, rows),
            (
                RAISE_COUNT,
                vec![row![ALL_TENANTS, id, 1_i64, 0_i64, bytes]],
            ),
        ];
        self.transact(Access::Exclusive, |database, _| {
            database.write(Scope::Catalog, &statements)
        })
    }

    /// Returns the earliest cutoff that removes `bytes` of a tenant's records from a partition, if it has that many.
    pub(super) fn cutoff_within(
        &mut self,
        partition: Partition,
        tenant: &str,
        bytes: u64,
    ) -> Result<Option<u64>> {
        let sql = format!(
            "SELECT record FROM (SELECT record, sum(bytes) OVER (ORDER BY record) AS so_far
             FROM ({SELECT_EVENT_SIZES} UNION ALL {SELECT_DELIVERY_SIZES}) AS records WHERE tenant = $1) AS sums WHERE so_far >= $2 ORDER BY record LIMIT 1"
        );
        self.in_partition(partition.id, Access::Read, |database, scope| {
            let last_row = database.query(scope, &sql, &row![tenant, bytes].0)?.pop();
            last_row
                .map(|row| Ok(key::time(row.key(0)?) + 1))
                .transpose()
        })
    }

    /// Advances cutoffs from their `previous` values. Each also becomes an erased range without a time of erasure, so that no
    /// process stores the records again.
    pub(super) fn advance_cutoffs(
        &mut self,
        cutoffs: &BTreeMap<&str, u64>,
        previous: &HashMap<String, u64>,
    ) -> Result<()> {
        let latest_cutoff = cutoffs.values().copied().max().unwrap_or(0);
        let mut rows = vec![row![ALL_TENANTS, 0_i64, 0_i64, latest_cutoff, 0_i64]];
        let mut ranges = Vec::new();
        let mut replaced = Vec::new();
        for (&tenant, &cutoff) in cutoffs {
            rows.push(row![&*row_name(tenant), 0_i64, 0_i64, cutoff, 0_i64]);
            ranges.push(row![
                key::last_key_before(cutoff),
                Uuid::nil(),
                tenant,
                0_i64
            ]);
            replaced.extend(
                previous
                    .get(tenant)
                    .map(|time| row![key::last_key_before(*time), Uuid::nil(), tenant]),
            );
        }
        let statements = [
            (
                "DELETE FROM {erasures} WHERE (last_key, first_key, tenant) {row} AND erased_at = 0",
                replaced,
            ),
            (ADD_ERASURE, ranges),
            (RAISE_COUNT, rows),
        ];
        self.transact(Access::Exclusive, |database, _| {
            database.write(Scope::Catalog, &statements)
        })
    }

    /// Sets the cutoffs that date from a clock that was far ahead back to `now`, so that their tenants are recorded again.
    pub(super) fn withdraw_future_cutoffs(&mut self, now: u64) -> Result<()> {
        let ranges = "DELETE FROM {erasures} WHERE last_key > $1 AND erased_at = 0";
        let cutoffs = "UPDATE {counts} SET start = $1 WHERE tenant >= ':' AND tenant < ';' AND slot = 0 AND measure = 0 AND start > $2";
        let latest = now + MAX_SKEW_MS;
        self.transact(Access::Exclusive, |database, _| {
            database.query(
                Scope::Catalog,
                ranges,
                &row![key::last_key_before(latest)].0,
            )?;
            database
                .query(Scope::Catalog, cutoffs, &row![now, latest].0)
                .map(drop)
        })
    }

    /// Returns whether another process is trimming. This only saves work, because concurrent trimming is safe.
    pub(super) fn is_being_trimmed(&mut self, now: u64) -> Result<bool> {
        let sql = "SELECT start FROM {counts} WHERE tenant = $1 AND slot = 0 AND measure = 1 AND start BETWEEN $2 AND $3";
        let parameters = row![
            ALL_TENANTS,
            now.saturating_sub(TRIM_LEASE_MS),
            now + TRIM_LEASE_MS
        ];
        Ok(!self.read_activity(sql, &parameters)?.is_empty())
    }

    /// Records that this process is trimming at the time `at`, or that it has finished.
    pub(super) fn set_trimming(&mut self, at: Option<u64>) -> Result<()> {
        let statements = [(
            UPSERT_COUNT,
            vec![row![ALL_TENANTS, 0_i64, 1_i64, at.unwrap_or(0), 0_i64]],
        )];
        self.transact(Access::Write, |database, _| {
            database.write(Scope::Catalog, &statements)
        })
    }
}
