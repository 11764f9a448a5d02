//! Stores and reads the counts, and the latest results at sources and destinations.

use std::collections::BTreeMap;

use super::HistoryStore;
use super::ranges::{Erasures, account_marker};
use crate::activity::{Counts, Endpoint, Health, MINUTE, Tally, measure};
use crate::database::{Access, Row, Scope, row};
use crate::error::Result;
use crate::key;
use crate::record::Record;

const HOUR: u64 = 60 * MINUTE;

const ADD_COUNT: &str = "
    INSERT INTO {counts} AS c {values} ON CONFLICT (tenant, slot, measure) DO UPDATE
    SET start = excluded.start, total = excluded.total + CASE WHEN c.start = excluded.start THEN c.total ELSE 0 END";

const SET_SUCCESS: &str = "
    INSERT INTO {health} AS h {values} ON CONFLICT (tenant, endpoint, name) DO UPDATE
    SET succeeded_at = excluded.succeeded_at WHERE excluded.succeeded_at > h.succeeded_at";

/// Changes only rows that [`SET_SUCCESS`] has locked.
const SET_FAILURE: &str = "
    INSERT INTO {health} AS h {values} ON CONFLICT (tenant, endpoint, name) DO UPDATE
    SET failed_at = excluded.failed_at, cause = excluded.cause, status = excluded.status, event = excluded.event,
        is_circuit_open = excluded.is_circuit_open
    WHERE excluded.failed_at > h.failed_at";

const SELECT_HEALTH: &str = "SELECT tenant, name, succeeded_at, failed_at, cause, status, event, is_circuit_open FROM {health}";

/// A range of slots, each of which holds the counts of `span` milliseconds.
#[derive(Clone, Copy)]
struct Ring {
    span: u64,
    first_slot: u64,
    slots: u64,
}

const MINUTE_RING: Ring = Ring {
    span: MINUTE,
    first_slot: 0,
    slots: 60,
};
const HOUR_RING: Ring = Ring {
    span: HOUR,
    first_slot: 60,
    slots: 7 * 24,
};

/// The time before now for which counts are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// 60 steps of a minute.
    Hour,
    /// 24 steps of an hour.
    Day,
    /// 42 steps of four hours.
    Week,
}

/// The counts of a period, whose last step has not ended.
#[derive(Debug, Clone, Default)]
pub struct Activity {
    /// The start of the first step, in milliseconds since the Unix epoch.
    pub start: u64,
    /// The length of a step in milliseconds.
    pub step: u64,
    /// The counts of each step.
    pub steps: Vec<Counts>,
    /// Their sum.
    pub total: Counts,
}

/// A source or a destination with its latest results.
#[derive(Debug, Clone)]
pub struct EndpointHealth {
    /// The tenant, or nothing for a global destination.
    pub tenant: String,
    /// The name, as [`Endpoint`] describes it.
    pub name: String,
    /// The results.
    pub health: Health,
}

fn count_rows(tally: &Tally, is_erased: impl Fn(&str, u64) -> bool) -> Vec<Row> {
    let mut slots = BTreeMap::new();
    for (tenant, tenant_tally) in &tally.0 {
        for (&(minute, measure), count) in &tenant_tally.counts {
            let tenant_name =
                Some(&**tenant).filter(|name| !name.is_empty() && !is_erased(name, minute));
            for (tenant, ring) in tenant_name
                .into_iter()
                .chain([""])
                .flat_map(|name| [(name, MINUTE_RING), (name, HOUR_RING)])
            {
                let slot = ring.first_slot + minute / ring.span % ring.slots;
                let start = minute - minute % ring.span;
                let slot_total = slots.entry((tenant, slot, measure)).or_insert((start, 0));
                *slot_total = (
                    start,
                    count
                        + if slot_total.0 == start {
                            slot_total.1
                        } else {
                            0
                        },
                );
            }
        }
    }
    let rows = slots.into_iter();
    rows.map(|((tenant, slot, measure), (start, total))| {
        row![tenant, slot, i64::from(measure), start, total]
    })
    .collect()
}

fn health_rows(
    tally: &Tally,
    is_wanted: impl Fn(&str, Endpoint, &str, &Health) -> bool,
) -> Vec<Row> {
    let mut rows = Vec::new();
    for (tenant, tenant_tally) in &tally.0 {
        for (endpoint, all) in [
            (Endpoint::Source, &tenant_tally.sources),
            (Endpoint::Destination, &tenant_tally.destinations),
            (Endpoint::Account, &tenant_tally.accounts),
        ] {
            rows.extend(
                all.iter()
                    .filter(|(name, health)| is_wanted(tenant, endpoint, name, health))
                    .map(|(name, health)| {
                        row![
                            &**tenant,
                            endpoint as i64,
                            &**name,
                            health.succeeded_at,
                            health.failed_at,
                            &*health.cause,
                            i64::from(health.status),
                            health.event,
                            i64::from(health.is_circuit_open),
                        ]
                    }),
            );
        }
    }
    rows
}

fn endpoint_health(row: &Row) -> Result<EndpointHealth> {
    Ok(EndpointHealth {
        tenant: row.text(0)?.to_owned(),
        name: row.text(1)?.to_owned(),
        health: Health {
            succeeded_at: row.unsigned(2)?,
            failed_at: row.unsigned(3)?,
            cause: row.text(4)?.to_owned(),
            status: row.unsigned(5)?,
            event: row.key(6)?,
            is_circuit_open: row.int(7)? != 0,
        },
    })
}

impl HistoryStore {
    /// Adds these records to the counts without storing them. A [`Recorder`](crate::Recorder) does both by itself.
    pub fn count(&mut self, records: impl IntoIterator<Item = Record>) -> Result<()> {
        let mut tally = Tally::default();
        for record in records {
            tally.record(&record);
        }
        self.write_activity(&tally)
    }

    /// Adds to the counts, so it must not be repeated after an error. Rows are written in the order of their keys.
    pub(crate) fn write_activity(&mut self, tally: &Tally) -> Result<()> {
        let minutes = tally
            .0
            .values()
            .flat_map(|tenant_tally| tenant_tally.counts.keys());
        let accounts = tally
            .0
            .values()
            .flat_map(|tenant_tally| tenant_tally.accounts.values());
        let times = minutes
            .map(|(minute, _)| *minute)
            .chain(accounts.map(|health| health.succeeded_at));
        let earliest_time = times.min().unwrap_or(0);
        self.transact(Access::Write, |database, _| {
            let erasures = Erasures::read(
                database,
                key::first_key_at(earliest_time),
                uuid::Uuid::max(),
            )?;
            let is_erased =
                |tenant: &str, at| erasures.covers_on_request(tenant, key::first_key_at(at));
            let is_not_erased = |tenant: &str, endpoint, name: &str, health: &Health| {
                let time = health.succeeded_at.max(health.failed_at);
                !(is_erased(tenant, time)
                    || (endpoint == Endpoint::Account
                        && is_erased(&account_marker(tenant, name), time)))
            };
            let failures = health_rows(tally, |tenant, endpoint, name, health| {
                health.failed_at != 0 && is_not_erased(tenant, endpoint, name, health)
            });
            database.write(
                Scope::Catalog,
                &[
                    (ADD_COUNT, count_rows(tally, is_erased)),
                    (SET_SUCCESS, health_rows(tally, is_not_erased)),
                    (SET_FAILURE, failures),
                ],
            )
        })
    }

    pub(super) fn read_activity(&mut self, sql: &str, parameters: &Row) -> Result<Vec<Row>> {
        self.transact(Access::Read, |database, _| {
            database.query(Scope::Catalog, sql, &parameters.0)
        })
    }

    /// Returns the counts of one tenant, or of all. `has_global` includes the attempts at global destinations.
    pub fn activity(
        &mut self,
        tenant: Option<&str>,
        has_global: bool,
        period: Period,
        now: u64,
    ) -> Result<Activity> {
        let (ring, step, steps) = match period {
            Period::Hour => (MINUTE_RING, MINUTE, 60),
            Period::Day => (HOUR_RING, HOUR, 24),
            Period::Week => (HOUR_RING, 4 * HOUR, 42),
        };
        let start = (now / step + 1).saturating_sub(steps as u64) * step;
        let mut activity = Activity {
            start,
            step,
            steps: vec![Counts::default(); steps],
            total: Counts::default(),
        };
        let sql = "SELECT start, measure, total FROM {counts} WHERE tenant = $1 AND slot >= $2 AND slot < $3 AND start >= $4";
        let parameters = row![
            tenant.unwrap_or_default(),
            ring.first_slot,
            ring.first_slot + ring.slots,
            start
        ];
        for row in self.read_activity(sql, &parameters)? {
            let index =
                usize::try_from((row.unsigned::<u64>(0)? - start) / step).unwrap_or(usize::MAX);
            let measure = row.unsigned(1)?;
            let count = row.unsigned(2)?;
            if let Some(counts) = activity
                .steps
                .get_mut(index)
                .filter(|_| has_global || measure < measure::GLOBAL_MEASURE_OFFSET)
            {
                counts.add(measure, count);
                activity.total.add(measure, count);
            }
        }
        Ok(activity)
    }

    /// Returns the latest results at a tenant's sources or destinations. Without a tenant, returns the global destinations.
    pub fn health(
        &mut self,
        tenant: Option<&str>,
        endpoint: Endpoint,
    ) -> Result<Vec<EndpointHealth>> {
        let sql = format!("{SELECT_HEALTH} WHERE tenant = $1 AND endpoint = $2 ORDER BY name");
        let rows = self.read_activity(&sql, &row![tenant.unwrap_or_default(), endpoint as i64])?;
        rows.iter().map(endpoint_health).collect()
    }

    /// Returns up to `limit` sources or destinations of any tenant that have failed from `since` on, and not succeeded
    /// afterwards. The latest failure is first.
    pub fn failing_endpoints(
        &mut self,
        endpoint: Endpoint,
        since: u64,
        limit: usize,
    ) -> Result<Vec<EndpointHealth>> {
        let sql = format!(
            "{SELECT_HEALTH} WHERE failed_at > succeeded_at AND endpoint = $1 AND failed_at >= $2 AND tenant <> ''
             ORDER BY failed_at DESC LIMIT {limit}"
        );
        self.read_activity(&sql, &row![endpoint as i64, since])?
            .iter()
            .map(endpoint_health)
            .collect()
    }
}
