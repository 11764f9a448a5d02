//! Creates, lists, cancels and removes replay jobs.

pub(crate) mod items;
pub(crate) mod job;

use serde::Serialize;

use super::search::{EventSummary, summaries};
use super::timeline::{Lookup, TimelineEntry};
use super::{HistoryStore, usage};
use crate::database::{Access, Database, Row, Scope, Value, row};
use crate::error::{HistoryError, Result};
use job::{Renewal, Replay, ReplayProgress, ReplayRequest};

const COLUMNS: &str =
    "id, created_at, cancelled_at, cancelled_by, finished_at, owner, renewed_at, request, progress";

/// The start of a job's request, which includes the name of its tenant.
const REQUEST_START_SQL: &str = "substr(request, 1, 96)";

/// The number of a tenant's newest jobs beyond which those that it has created itself are removed once they have ended.
const MAX_PER_TENANT: usize = 1000;

/// The event at which a job has stopped a key.
#[derive(Debug, Clone, Serialize)]
pub struct ReplayFailure {
    /// The destination.
    pub destination: String,
    /// The event.
    pub event: EventSummary,
    /// The job's last attempt, unless it was lost in a gap.
    pub attempt: Option<TimelineEntry>,
}

fn to_json_bytes(value: &impl Serialize) -> Vec<u8> {
    // Writing strings and numbers to a `Vec` cannot fail.
    serde_json::to_vec(value).unwrap_or_default()
}

fn replay_from_row(row: &Row) -> Result<Replay> {
    let optional_time = |column| {
        row.unsigned::<u64>(column)
            .map(|at| Some(at).filter(|at| *at != 0))
    };
    let renewal = Renewal {
        owner: row.int(5)?,
        at: row.unsigned(6)?,
    };
    Ok(Replay {
        id: row.unsigned(0)?,
        created_at: row.unsigned(1)?,
        cancelled: optional_time(2)?.zip(Some(row.text(3)?.to_owned())),
        finished_at: optional_time(4)?,
        renewal: (renewal.owner != 0).then_some(renewal),
        request: serde_json::from_slice(row.bytes(7)?).map_err(|_| HistoryError::Damaged)?,
        progress: serde_json::from_slice(row.bytes(8)?).map_err(|_| HistoryError::Damaged)?,
    })
}

/// Runs a statement that returns [`COLUMNS`].
fn query(database: &mut dyn Database, sql: &str, parameters: &[Value]) -> Result<Vec<Replay>> {
    database
        .query(Scope::Catalog, sql, parameters)?
        .iter()
        .map(replay_from_row)
        .collect()
}

/// Stores a job with an id of at least `min_id` that is higher than all others, and returns the id.
fn insert(
    database: &mut dyn Database,
    request: &ReplayRequest,
    min_id: u64,
    now: u64,
) -> Result<u64> {
    let sql = "INSERT INTO {replays} SELECT coalesce(max(id) + 1, $4), $1, 0, '', 0, 0, 0, $2, $3 FROM {replays} WHERE id >= $4 RETURNING id";
    let parameters = row![
        now,
        to_json_bytes(request),
        to_json_bytes(&ReplayProgress::default()),
        min_id
    ];
    let rows = database.query(Scope::Catalog, sql, &parameters.0)?;
    Ok(rows.first().ok_or(HistoryError::Damaged)?.unsigned(0)?)
}

fn remove(database: &mut dyn Database, id: u64) -> Result<()> {
    let (low, high) = items::job_range(id);
    database.query(
        Scope::Catalog,
        "DELETE FROM {replay_stops} WHERE stop > $1 AND stop < $2",
        &row![low, high].0,
    )?;
    database
        .query(
            Scope::Catalog,
            "DELETE FROM {replays} WHERE id = $1",
            &[id.into()],
        )
        .map(drop)
}

impl HistoryStore {
    /// Runs a transaction on the tables of the jobs.
    fn in_catalog<T>(
        &mut self,
        access: Access,
        work: impl FnOnce(&mut dyn Database) -> Result<T>,
    ) -> Result<T> {
        self.database.begin(access)?;
        let result = work(&mut *self.database)?;
        self.database.commit().map(|()| result)
    }

    fn replays_where(&mut self, condition: &str, parameters: &[Value]) -> Result<Vec<Replay>> {
        let sql = format!("SELECT {COLUMNS} FROM {{replays}} WHERE {condition}");
        self.in_catalog(Access::Read, |database| query(database, &sql, parameters))
    }

    /// Stores a job for the workers, and returns its id.
    pub fn create_replay(&mut self, request: &ReplayRequest, now: u64) -> Result<u64> {
        self.in_catalog(Access::Exclusive, |database| {
            let min_id = usage::last_expired_replay(database)? + 1;
            insert(database, request, min_id, now)
        })
    }

    /// Like [`Self::create_replay`], for a job that a tenant may see. Its id is the time, or else the next free number, and so
    /// does not reveal how many jobs others have.
    pub fn create_tenant_replay(&mut self, request: &ReplayRequest, now: u64) -> Result<u64> {
        let tenant = request.filter.tenant.as_deref().unwrap_or_default();
        let jobs = self.tenant_replays(tenant, u64::MAX, MAX_PER_TENANT as u64 + 10)?;
        for job in jobs.iter().skip(MAX_PER_TENANT - 1) {
            if job.request.by_tenant && job.finished_at.is_some() {
                self.in_catalog(Access::Write, |database| remove(database, job.id))?;
            }
        }
        self.in_catalog(Access::Exclusive, |database| {
            insert(database, request, now, now)
        })
    }

    /// Removes some of the jobs that ended before `cutoff`.
    pub(super) fn expire_replays(&mut self, cutoff: u64) -> Result<()> {
        let sql = "SELECT id FROM {replays} WHERE id < $1 AND finished_at BETWEEN 1 AND $1 ORDER BY id LIMIT 200";
        let expired_rows = self.in_catalog(Access::Read, |database| {
            database.query(Scope::Catalog, sql, &[cutoff.into()])
        })?;
        let Some(last) = expired_rows.last() else {
            return Ok(());
        };
        self.in_catalog(Access::Exclusive, |database| {
            usage::set_last_expired_replay(database, last.unsigned(0)?)?;
            for row in &expired_rows {
                remove(database, row.unsigned(0)?)?;
            }
            Ok(())
        })
    }

    /// Returns one job.
    pub fn replay(&mut self, id: u64) -> Result<Option<Replay>> {
        Ok(self.replays_where("id = $1", &[id.into()])?.pop())
    }

    /// Returns the newest jobs, newest first.
    pub fn replays(&mut self, limit: u64) -> Result<Vec<Replay>> {
        self.replays_before(u64::MAX, limit)
    }

    /// Returns up to `limit` of the jobs whose ids are below `before`, newest first.
    pub fn replays_before(&mut self, before: u64, limit: u64) -> Result<Vec<Replay>> {
        self.replays_where(
            "id > 0 AND id < $1 ORDER BY id DESC LIMIT $2",
            &row![before, limit].0,
        )
    }

    /// Returns up to `limit` of the jobs whose filter names a tenant and whose ids are below `before`, newest first.
    pub fn tenant_replays(&mut self, tenant: &str, before: u64, limit: u64) -> Result<Vec<Replay>> {
        let start = [br#"{"filter":{"tenant":"#, &*to_json_bytes(&tenant)].concat();
        let end = [&*start, &[u8::MAX]].concat();
        // `+ 0` keeps the planners from reading all jobs in the order of their ids.
        let condition = format!(
            "{REQUEST_START_SQL} BETWEEN $1 AND $2 AND id + 0 < $3 ORDER BY id + 0 DESC LIMIT $4"
        );
        self.replays_where(&condition, &row![start, end, before, limit].0)
    }

    /// Cancels the jobs that a tenant has created itself, and hides them from any later tenant of the same name.
    pub(super) fn disown_replays(&mut self, tenant: &str, now: u64) -> Result<()> {
        let jobs = self.tenant_replays(tenant, u64::MAX, u64::MAX)?;
        for Replay {
            id, mut request, ..
        } in jobs
        {
            if std::mem::take(&mut request.by_tenant) {
                self.cancel_replay(id, "hookgate", now)?;
                let sql = "UPDATE {replays} SET request = $2 WHERE id = $1";
                self.in_catalog(Access::Write, |database| {
                    database.query(Scope::Catalog, sql, &row![id, to_json_bytes(&request)].0)
                })?;
            }
        }
        Ok(())
    }

    /// Returns the jobs that a worker has yet to end, oldest first. This includes jobs that have just been cancelled.
    pub fn unfinished_replays(&mut self) -> Result<Vec<Replay>> {
        self.replays_where("finished_at = 0 ORDER BY id", &[])
    }

    /// Cancels a job unless it has ended. Returns the job, if there is one.
    pub fn cancel_replay(&mut self, id: u64, actor: &str, now: u64) -> Result<Option<Replay>> {
        let sql = "UPDATE {replays} SET cancelled_at = $2, cancelled_by = $3 WHERE id = $1 AND cancelled_at = 0 AND finished_at = 0";
        self.in_catalog(Access::Write, |database| {
            database.query(Scope::Catalog, sql, &row![id, now, actor].0)
        })?;
        self.replay(id)
    }

    /// Returns up to `limit` of the events at which a job has stopped a key, except those that the history no longer has.
    pub fn replay_failures(&mut self, id: u64, limit: u64) -> Result<Vec<ReplayFailure>> {
        let sql = "SELECT event, destination FROM {replay_stops} WHERE stop > $1 AND stop < $2 ORDER BY stop LIMIT $3";
        let (low, high) = items::job_range(id);
        let parameters = row![low, high, limit];
        self.transact(Access::Read, |database, partitions| {
            let mut failures = Vec::new();
            for row in database.query(Scope::Catalog, sql, &parameters.0)? {
                let key = row.key(0)?;
                let destination = row.text(1)?.to_owned();
                let Some(partition) = partitions.containing(key) else {
                    continue;
                };
                let Some(event) = summaries(database, partition.scope(), &[key])?.pop() else {
                    continue;
                };
                let (entries, _) = Lookup {
                    database,
                    partitions,
                }
                .entries(&event)?;
                let attempt = entries.into_iter().rfind(|entry| {
                    entry.replay == Some(id) && entry.destination.as_ref() == Some(&destination)
                });
                failures.push(ReplayFailure {
                    destination,
                    event,
                    attempt,
                });
            }
            failures.sort_by_key(|failure| failure.event.delivery);
            Ok(failures)
        })
    }
}
