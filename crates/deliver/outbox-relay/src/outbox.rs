//! Queries and updates the `outbox` table, and converts its rows to events.

use std::collections::BTreeMap;
use std::time::Duration;

use hookgate_engine::telemetry::Backlog;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Processed;
use hookgate_message::Received;
use hookgate_policy::backoff::MOST_ASKED;
use hookgate_policy::event::synthetic_context;
use hookgate_postgres_client::session::{Parameter, Session};
use hookgate_postgres_client::{Database, DatabaseSettings};

/// Leases the first row of each key that sorts after `$2`. The query skips through the index from key to key, so it
/// never reads the later rows of a key. The lease time is counted from the end of that search.
///
/// The server's clock may have been set back. A row is therefore also due if it still has the time of its insertion, or if
/// it has been leased before and its time is more than `$5` seconds ahead.
const LEASE_ROWS_SQL: &str = r#"
    WITH RECURSIVE firsts AS (
        (SELECT key, position, due_at, created_at, leases FROM {schema}.outbox WHERE destination = $1 AND key > $2 ORDER BY key, position LIMIT 1)
        UNION ALL
        SELECT next.* FROM firsts, LATERAL (
            SELECT key, position, due_at, created_at, leases FROM {schema}.outbox WHERE destination = $1 AND key > firsts.key
            ORDER BY key, position LIMIT 1
        ) next
    )
    UPDATE {schema}.outbox SET due_at = clock_timestamp() + make_interval(secs => $4), leases = leases + 1
    WHERE position = ANY (ARRAY(
        SELECT position FROM {schema}.outbox
        WHERE position = ANY (ARRAY(
            SELECT position FROM firsts
            WHERE due_at <= now() OR (leases = 0 AND due_at = created_at) OR (leases > 0 AND date_part('epoch', due_at) > date_part('epoch', now()) + $5)
            LIMIT $3
        )) AND (due_at <= now() OR (leases = 0 AND due_at = created_at) OR (leases > 0 AND date_part('epoch', due_at) > date_part('epoch', now()) + $5))
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING position, leases, attempts, key, effect, type, content_type, traceparent, body,
        to_char(created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS time,
        (extract(epoch FROM created_at) * 1000)::bigint AS millis"#;

/// Added to the longest lease or delay, to allow for jitter and for the time since the transaction began.
const DUE_MARGIN: Duration = Duration::from_mins(1);

const BACKLOGS_SQL: &str = "
    SELECT destination, count(*), count(*) FILTER (WHERE due_at IS NULL), extract(epoch FROM now() - min(created_at))::bigint
    FROM {schema}.outbox GROUP BY destination";

/// An outbox row on which this relay holds a lease.
pub(super) struct LeasedRow {
    pub position: i64,
    lease: i64,
    pub attempts: u32,
    pub key: String,
    idempotency_key: String,
    kind: String,
    content_type: Option<String>,
    traceparent: Option<String>,
    body: Vec<u8>,
    time: String,
    millis: u64,
}

impl LeasedRow {
    fn read(row: &tokio_postgres::Row) -> Result<Self, Failure> {
        let optional_text = |name| {
            row.try_get::<_, Option<String>>(name)
                .map(|text| text.filter(|text| !text.is_empty()))
        };
        Ok(Self {
            position: row.try_get("position")?,
            lease: row.try_get("leases")?,
            attempts: row
                .try_get::<_, i64>("attempts")?
                .try_into()
                .unwrap_or_default(),
            key: row.try_get("key")?,
            idempotency_key: row.try_get("effect")?,
            kind: row.try_get("type")?,
            content_type: optional_text("content_type")?,
            traceparent: optional_text("traceparent")?,
            body: row.try_get("body")?,
            time: row.try_get("time")?,
            millis: row
                .try_get::<_, i64>("millis")?
                .try_into()
                .unwrap_or_default(),
        })
    }

    /// Converts the row to an event with the source `/SCHEMA/outbox`. The event is identical for every attempt.
    pub fn event<'a>(&'a self, schema: &'a str) -> Received<'a> {
        Received {
            id: &self.idempotency_key,
            tenant: schema,
            source: "outbox",
            kind: &self.kind,
            time: &self.time,
            subject: Some(&self.key),
            group: &self.key,
            content_type: self.content_type.as_deref(),
            traceparent: self.traceparent.as_deref(),
            body: (&self.body).into(),
            context: synthetic_context("outbox", &self.idempotency_key, self.millis),
        }
    }
}

/// The `outbox` table of one schema.
pub struct Outbox(Database);

impl Outbox {
    /// Does not connect yet.
    pub fn new(settings: DatabaseSettings) -> Self {
        Self(Database::new(settings))
    }

    /// Returns the schema's name.
    pub fn schema(&self) -> &str {
        &self.0.settings().schema
    }

    /// Checks the schema version and the role's privileges.
    pub async fn check(&self) -> Result<(), Failure> {
        self.0
            .check(&["outbox", "processed_events"], &["commit_durably"])
            .await
    }

    /// Returns a handle to the rows of `processed_events` that count each event's outbox rows for a destination.
    pub(super) fn processed_events(&self, destination: &str) -> Processed {
        self.0.processed(format!("outbox/{destination}"))
    }

    /// Runs a statement in an explicit transaction, so that the role's default isolation level does not apply.
    async fn run(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<Vec<tokio_postgres::Row>, Failure> {
        let session = Session::begin(&self.0).await?;
        let rows = session.rows(sql, parameters).await?;
        session.commit(rows).await
    }

    /// Leases up to `limit` rows that are due and are the first row of a key that sorts after `after`. `max_delay` is the
    /// longest delay of the retry policy.
    pub(super) async fn take(
        &self,
        destination: &str,
        after: &str,
        limit: usize,
        lease: Duration,
        max_delay: Duration,
    ) -> Result<Vec<LeasedRow>, Failure> {
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        let max_ahead = lease
            .max(max_delay)
            .max(MOST_ASKED)
            .saturating_add(DUE_MARGIN);
        let rows = self
            .run(
                LEASE_ROWS_SQL,
                &[
                    &destination,
                    &after,
                    &limit,
                    &lease.as_secs_f64(),
                    &max_ahead.as_secs_f64(),
                ],
            )
            .await?;
        rows.iter().map(LeasedRow::read).collect()
    }

    pub(super) async fn delete(&self, row: &LeasedRow) -> Result<(), Failure> {
        let delete = "DELETE FROM {schema}.outbox WHERE position = $1";
        self.run(delete, &[&row.position]).await.map(drop)
    }

    /// Releases the lease on a row, unless the row has been leased again since.
    pub(super) async fn release(&self, row: &LeasedRow) -> Result<(), Failure> {
        let release_sql =
            "UPDATE {schema}.outbox SET due_at = now() WHERE position = $1 AND leases = $2";
        self.run(release_sql, &[&row.position, &row.lease])
            .await
            .map(drop)
    }

    /// Records an error and releases the lease, unless the row has been leased again since. The row is due again after
    /// `wait`, or is parked if `wait` is `None`.
    pub(super) async fn record_failure(
        &self,
        row: &LeasedRow,
        attempts: u32,
        error: &str,
        wait: Option<Duration>,
    ) -> Result<(), Failure> {
        let failure_sql = "
            UPDATE {schema}.outbox SET attempts = $3, error = $4, due_at = now() + make_interval(secs => $5)
            WHERE position = $1 AND leases = $2";
        let attempts = i64::from(attempts);
        let wait = wait.map(|wait| wait.as_secs_f64());
        let error = error.replace('\0', " ");
        self.run(
            failure_sql,
            &[&row.position, &row.lease, &attempts, &error, &wait],
        )
        .await
        .map(drop)
    }

    /// Returns the row counts and the age of the oldest row for each destination.
    pub(super) async fn backlogs(&self) -> Result<BTreeMap<String, Backlog>, Failure> {
        let rows = self.run(BACKLOGS_SQL, &[]).await?;
        let backlog = |row: &tokio_postgres::Row| {
            let backlog = Backlog {
                rows: row.try_get(1)?,
                parked: row.try_get(2)?,
                oldest: row.try_get(3)?,
            };
            Ok((row.try_get(0)?, backlog))
        };
        rows.iter().map(backlog).collect()
    }
}

#[cfg(test)]
mod tests;
