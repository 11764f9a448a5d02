//! The operations of the worker that runs a replay job: its lease, and the events that it has yet to send.
//!
//! Every write first renews the lease, and changes nothing if another worker has taken the job. Writes store totals
//! instead of increments, so they are safe to repeat.

use std::collections::HashSet;

use uuid::Uuid;

use super::job::{Replay, ReplayProgress};
use super::{COLUMNS, query, to_json_bytes};
use crate::database::{Access, Database, Row, Scope, Value, parameter_list, row};
use crate::error::{HistoryError, Result};
use crate::key;
use crate::store::HistoryStore;
use crate::store::search::EventSummary;

/// The number of a cancelled job's items that one transaction deletes.
const DELETE_BATCH_SIZE: usize = 2000;

/// A worker's right to change a job.
#[derive(Debug, Clone, Copy)]
pub struct ReplayLease {
    id: u64,
    owner: i64,
}

/// The result of a write under a [`ReplayLease`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseStatus {
    /// The write has been applied.
    Held,
    /// The write has been applied, and an operator has cancelled the job.
    Cancelled,
    /// Another worker has taken the job.
    Lost,
}

/// An event that a job has yet to send to one destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayItem {
    /// The event's key.
    pub event: Uuid,
    /// A digest of the message group, within which the events keep their order.
    pub group: i64,
    /// The size of the body.
    pub body_bytes: u64,
}

impl From<&EventSummary> for ReplayItem {
    fn from(event: &EventSummary) -> Self {
        Self {
            event: event.delivery,
            group: key::key_term(&event.group),
            body_bytes: event.body_bytes,
        }
    }
}

/// Changes to a job's items, each with its destination.
#[derive(Debug, Clone, Default)]
pub struct ItemChanges {
    /// The items that have been selected.
    pub added: Vec<(String, ReplayItem)>,
    /// The items that have an outcome.
    pub removed: Vec<(String, ReplayItem)>,
    /// The items that have stopped their keys.
    pub failed: Vec<(String, ReplayItem)>,
}

/// Returns the keys between which a job's items and stops are.
pub(super) fn job_range(id: u64) -> (Vec<u8>, Vec<u8>) {
    (
        id.to_be_bytes().into(),
        id.saturating_add(1).to_be_bytes().into(),
    )
}

fn row_key(id: u64, destination: &str, last: &[u8]) -> Vec<u8> {
    [&id.to_be_bytes(), destination.as_bytes(), b"\0", last].concat()
}

fn item_key(id: u64, destination: &str, event: Uuid) -> Vec<u8> {
    row_key(id, destination, event.as_bytes())
}

fn stop_key(id: u64, destination: &str, item: &ReplayItem) -> Vec<u8> {
    row_key(id, destination, &item.group.to_be_bytes())
}

fn item_from_row(row: &Row) -> Result<ReplayItem> {
    let event = row.bytes(0)?.last_chunk().ok_or(HistoryError::Damaged)?;
    Ok(ReplayItem {
        event: Uuid::from_bytes(*event),
        group: row.int(1)?,
        body_bytes: row.unsigned(2)?,
    })
}

impl ReplayLease {
    /// Changes the job's row if the lease is still held. `assignments` uses the parameters from `$3` on.
    fn set(
        self,
        database: &mut dyn Database,
        assignments: &str,
        values: Row,
    ) -> Result<LeaseStatus> {
        let sql = format!(
            "UPDATE {{replays}} SET {assignments} WHERE id = $1 AND owner = $2 RETURNING cancelled_at"
        );
        let parameters = [row![self.id, self.owner].0, values.0].concat();
        let rows = database.query(Scope::Catalog, &sql, &parameters)?;
        Ok(match rows.first().map(|row| row.int(0)).transpose()? {
            None => LeaseStatus::Lost,
            Some(0) => LeaseStatus::Held,
            Some(_) => LeaseStatus::Cancelled,
        })
    }
}

impl ItemChanges {
    fn write(&self, database: &mut dyn Database, id: u64) -> Result<()> {
        let destinations: HashSet<_> = self.added.iter().map(|(to, _)| to.as_str()).collect();
        let destinations = destinations.into_iter().map(|to| row![id, to]);
        let added = self
            .added
            .iter()
            .map(|(to, item)| row![item_key(id, to, item.event), item.group, item.body_bytes]);
        let removed = self
            .removed
            .iter()
            .map(|(to, item)| row![item_key(id, to, item.event)]);
        let failed = self
            .failed
            .iter()
            .map(|(to, item)| row![stop_key(id, to, item), id, item.event, to.as_str()]);
        database.write(
            Scope::Catalog,
            &[
                (
                    "INSERT INTO {replay_destinations} {values} ON CONFLICT DO NOTHING",
                    destinations.collect(),
                ),
                (
                    "INSERT INTO {replay_items} {values} ON CONFLICT DO NOTHING",
                    added.collect(),
                ),
                (
                    "DELETE FROM {replay_items} WHERE item {key}",
                    removed.collect(),
                ),
                (
                    "INSERT INTO {replay_stops} {values} ON CONFLICT DO NOTHING",
                    failed.collect(),
                ),
            ],
        )
    }
}

impl HistoryStore {
    /// Takes a job, unless its lease has been renewed or taken since `seen` was read. Returns the job's current state.
    pub fn take_replay(
        &mut self,
        seen: &Replay,
        now: u64,
    ) -> Result<Option<(ReplayLease, Replay)>> {
        let lease = ReplayLease {
            id: seen.id,
            owner: fastrand::i64(1..),
        };
        let (owner, renewed_at) = seen
            .renewal
            .map_or((0, 0), |renewal| (renewal.owner, renewal.at));
        let sql = format!(
            "UPDATE {{replays}} SET owner = $2, renewed_at = $3
             WHERE id = $1 AND owner = $4 AND renewed_at = $5 AND finished_at = 0 RETURNING {COLUMNS}"
        );
        let parameters = row![lease.id, lease.owner, now, owner, renewed_at];
        let mut leased_jobs = self.in_catalog(Access::Write, |database| {
            query(database, &sql, &parameters.0)
        })?;
        Ok(leased_jobs.pop().map(|replay| (lease, replay)))
    }

    /// Renews a lease, and stores the progress together with the changes that it counts.
    pub fn update_replay(
        &mut self,
        lease: ReplayLease,
        progress: &ReplayProgress,
        changes: &ItemChanges,
        now: u64,
    ) -> Result<LeaseStatus> {
        if !changes.added.is_empty() {
            self.database.check_space()?;
        }
        self.in_catalog(Access::Write, |database| {
            let status = lease.set(
                database,
                "renewed_at = $3, progress = $4",
                row![now, to_json_bytes(progress)],
            )?;
            if status != LeaseStatus::Lost {
                changes.write(database, lease.id)?;
            }
            Ok(status)
        })
    }

    /// Ends a lease, so that another worker can take the job at once.
    pub fn release_replay(&mut self, lease: ReplayLease) -> Result<LeaseStatus> {
        self.in_catalog(Access::Write, |database| {
            lease.set(database, "owner = 0, renewed_at = 0", row![])
        })
    }

    /// Deletes some of a job's remaining items, and ends the job if there are no more. Returns `None` if it must be
    /// called again.
    pub fn finish_replay(&mut self, lease: ReplayLease, now: u64) -> Result<Option<LeaseStatus>> {
        let (low, high) = job_range(lease.id);
        let sql = format!(
            "SELECT item FROM {{replay_items}} WHERE item > $1 AND item < $2 ORDER BY item LIMIT {DELETE_BATCH_SIZE}"
        );
        let items = self.in_catalog(Access::Read, |database| {
            database.query(Scope::Catalog, &sql, &row![low, high].0)
        })?;
        let is_last = items.len() < DELETE_BATCH_SIZE;
        self.in_catalog(Access::Write, |database| {
            let assignments = if is_last {
                "finished_at = $3, owner = 0"
            } else {
                "renewed_at = $3"
            };
            let status = lease.set(database, assignments, row![now])?;
            if status == LeaseStatus::Lost {
                return Ok(Some(status));
            }
            let destinations = Vec::from_iter(is_last.then(|| row![lease.id]));
            database.write(
                Scope::Catalog,
                &[
                    ("DELETE FROM {replay_items} WHERE item {key}", items),
                    (
                        "DELETE FROM {replay_destinations} WHERE replay {key}",
                        destinations,
                    ),
                ],
            )?;
            Ok(is_last.then_some(status))
        })
    }

    /// Returns the destinations of a job's items.
    pub fn replay_destinations(&mut self, id: u64) -> Result<Vec<String>> {
        let sql =
            "SELECT destination FROM {replay_destinations} WHERE replay = $1 ORDER BY destination";
        let rows = self.in_catalog(Access::Read, |database| {
            database.query(Scope::Catalog, sql, &[id.into()])
        })?;
        rows.iter().map(|row| Ok(row.text(0)?.to_owned())).collect()
    }

    /// Returns a job's next items for one destination, oldest first, and for each whether its key has been stopped.
    pub fn replay_items(
        &mut self,
        id: u64,
        destination: &str,
        after: Uuid,
        limit: usize,
    ) -> Result<Vec<(ReplayItem, bool)>> {
        let sql = "SELECT item, group_term, body_bytes FROM {replay_items} WHERE item > $1 AND item <= $2 ORDER BY item LIMIT $3";
        let parameters = row![
            item_key(id, destination, after),
            item_key(id, destination, Uuid::max()),
            limit as u64
        ];
        self.in_catalog(Access::Read, |database| {
            let items = database
                .query(Scope::Catalog, sql, &parameters.0)?
                .iter()
                .map(item_from_row)
                .collect::<Result<Vec<_>>>()?;
            if items.is_empty() {
                return Ok(Vec::new());
            }
            let keys: Vec<Value> = items
                .iter()
                .map(|item| stop_key(id, destination, item).into())
                .collect();
            let sql = format!(
                "SELECT stop FROM {{replay_stops}} WHERE stop IN ({})",
                parameter_list(keys.len())
            );
            let rows = database.query(Scope::Catalog, &sql, &keys)?;
            let stop_keys = rows
                .iter()
                .map(|row| Ok(row.bytes(0)?))
                .collect::<Result<HashSet<_>>>()?;
            Ok(items
                .into_iter()
                .map(|item| (item, stop_keys.contains(&*stop_key(id, destination, &item))))
                .collect())
        })
    }
}
