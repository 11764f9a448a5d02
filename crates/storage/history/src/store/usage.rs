//! Measures the space that each tenant uses, and stores the *cutoff* before which its records are removed.

use std::collections::{BTreeMap, HashMap};

use uuid::Uuid;

use super::HistoryStore;
use super::partitions::{MAX_SKEW_MS, Partition, Partitions};
use super::ranges::ADD_ERASURE;
use crate::database::{Access, Database, Scope, row};
use crate::error::Result;
use crate::key;

/// The name under which the latest cutoff of any tenant is stored.
const ALL_TENANTS: &str = "";

/// How long other processes leave the trimming to one that has stopped making progress, in milliseconds.
const TRIM_LEASE_MS: u64 = 30_000;

const SET_PARTITION_USAGE: &str = "INSERT INTO {partition_usage} AS p {values} ON CONFLICT (id) DO UPDATE
    SET measured_at = excluded.measured_at, size = excluded.size,
        peak_bytes = CASE WHEN excluded.peak_bytes > p.peak_bytes THEN excluded.peak_bytes ELSE p.peak_bytes END";

const RAISE_CUTOFF: &str = "INSERT INTO {cutoffs} AS c {values} ON CONFLICT (tenant)
    DO UPDATE SET cutoff = excluded.cutoff WHERE excluded.cutoff > c.cutoff";

const FORGET_TENANT_USAGE: &str = "DELETE FROM {tenant_usage} WHERE partition_id {key}";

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
        let mut usage = Self::default();
        for row in database.query(
            Scope::Catalog,
            "SELECT tenant, cutoff FROM {cutoffs} WHERE tenant <> ''",
            &[],
        )? {
            usage
                .cutoffs
                .insert(row.text(0)?.to_owned(), row.unsigned(1)?);
        }
        let sql = "SELECT id, measured_at, size, peak_bytes FROM {partition_usage}";
        for row in database.query(Scope::Catalog, sql, &[])? {
            let measurement = Measurement {
                at: row.unsigned(1)?,
                size: row.unsigned(2)?,
                peak_bytes: row.unsigned(3)?,
                tenants: BTreeMap::new(),
            };
            usage.partitions.insert(row.int(0)?, measurement);
        }
        let sql = "SELECT tenant, partition_id, oldest, bytes FROM {tenant_usage}
            WHERE (tenant, partition_id) > ($1, $2) ORDER BY tenant, partition_id LIMIT 10000";
        let mut cursor = row!["", 0_i64];
        loop {
            let mut rows = database.query(Scope::Catalog, sql, &cursor.0[..2])?;
            for row in &rows {
                let portion = Portion {
                    oldest: row.unsigned(2)?,
                    bytes: row.unsigned(3)?,
                };
                let partition = usage.partitions.entry(row.int(1)?).or_default();
                partition.tenants.insert(row.text(0)?.to_owned(), portion);
            }
            match rows.pop() {
                Some(last) => cursor = last,
                None => return Ok(usage),
            }
        }
    }
}

/// Removes the measurements of partitions. Those that still exist are measured again.
pub(super) fn forget(database: &mut dyn Database, ids: &[i64]) -> Result<()> {
    let rows = || ids.iter().map(|id| row![*id]).collect();
    let statements = [
        (FORGET_TENANT_USAGE, rows()),
        ("DELETE FROM {partition_usage} WHERE id {key}", rows()),
    ];
    database.write(Scope::Catalog, &statements)
}

/// Returns the highest id of a replay job that has expired, or 0. No new job may get such an id.
pub(super) fn last_expired_replay(database: &mut dyn Database) -> Result<u64> {
    let sql = "SELECT last_expired_replay FROM {maintenance}";
    let stored_row = database.query(Scope::Catalog, sql, &[])?.pop();
    Ok(stored_row.map_or(Ok(0), |row| row.unsigned::<u64>(0))?)
}

/// Raises [`last_expired_replay`] to `id`.
pub(super) fn set_last_expired_replay(database: &mut dyn Database, id: u64) -> Result<()> {
    let sql = "INSERT INTO {maintenance} AS m VALUES (1, 0, $1) ON CONFLICT (id)
        DO UPDATE SET last_expired_replay = $1 WHERE m.last_expired_replay < $1";
    database.query(Scope::Catalog, sql, &[id.into()]).map(drop)
}

/// Returns the time before which records of a tenant, or of any tenant, have been removed.
pub(super) fn kept_since(
    database: &mut dyn Database,
    partitions: &Partitions,
    tenant: Option<&str>,
) -> Result<u64> {
    let sql = "SELECT cutoff FROM {cutoffs} WHERE tenant = $1";
    let stored_row = database
        .query(Scope::Catalog, sql, &row![tenant.unwrap_or(ALL_TENANTS)].0)?
        .pop();
    let cutoff = stored_row.map_or(Ok(0), |row| row.unsigned::<u64>(0))?;
    Ok(partitions.start().max(cutoff))
}

impl HistoryStore {
    /// Returns a tenant's usage. This reads only the catalog.
    pub fn tenant_usage(&mut self, tenant: &str) -> Result<TenantUsage> {
        let sql = "SELECT bytes FROM {tenant_usage} WHERE tenant = $1 AND partition_id IN (SELECT id FROM {partitions})";
        let mut bytes = 0;
        for row in self.read_activity(sql, &row![tenant])? {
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
        let mut rows = Vec::new();
        let mut bytes = 0;
        for row in found {
            bytes += row.int(2)?;
            rows.push(row![row.text(0)?, id, key::time(row.key(1)?), row.int(2)?]);
        }
        let statements = [
            (FORGET_TENANT_USAGE, vec![row![id]]),
            ("INSERT INTO {tenant_usage} {values}", rows),
            (SET_PARTITION_USAGE, vec![row![id, now, size, bytes]]),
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
        let mut rows = vec![row![ALL_TENANTS, latest_cutoff]];
        let mut ranges = Vec::new();
        let mut replaced = Vec::new();
        for (&tenant, &cutoff) in cutoffs {
            rows.push(row![tenant, cutoff]);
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
            (RAISE_CUTOFF, rows),
        ];
        self.transact(Access::Exclusive, |database, _| {
            database.write(Scope::Catalog, &statements)
        })
    }

    /// Sets the cutoffs that date from a clock that was far ahead back to `now`, so that their tenants are recorded again.
    pub(super) fn withdraw_future_cutoffs(&mut self, now: u64) -> Result<()> {
        let ranges = "DELETE FROM {erasures} WHERE last_key > $1 AND erased_at = 0";
        let cutoffs = "UPDATE {cutoffs} SET cutoff = $1 WHERE cutoff > $2";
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
        let sql = "SELECT id FROM {maintenance} WHERE trimming_at BETWEEN $1 AND $2";
        let parameters = row![now.saturating_sub(TRIM_LEASE_MS), now + TRIM_LEASE_MS];
        Ok(!self.read_activity(sql, &parameters)?.is_empty())
    }

    /// Records that this process is trimming at the time `at`, or that it has finished.
    pub(super) fn set_trimming(&mut self, at: Option<u64>) -> Result<()> {
        let sql = "INSERT INTO {maintenance} VALUES (1, $1, 0) ON CONFLICT (id) DO UPDATE SET trimming_at = $1";
        self.transact(Access::Write, |database, _| {
            database
                .query(Scope::Catalog, sql, &[at.unwrap_or(0).into()])
                .map(drop)
        })
    }
}
