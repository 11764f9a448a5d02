//! Inserts the events of concurrent attempts into the inbox with one statement and one commit.
//!
//! Only Hookgate's own SQL runs in such a transaction. A user's function or trigger may be slow, take locks or rely on
//! having a transaction for each event, so its events are never combined.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_policy::outcome::FailedAttempt;
use hookgate_postgres_client::batch::StatementBatcher;
use hookgate_postgres_client::{Database, with_timeout};
use tokio_postgres::types::{ToSql, Type};

/// The maximum size of a body in a batch. A larger one would gain little, and would delay the other events.
const MAX_BATCHED_BODY_BYTES: usize = 64 << 10;

/// The number of text arrays in [`INSERT_SQL`].
const TEXT_ARRAY_COUNT: usize = 11;

/// Returns for each event whether it is a repeat. If the inbox has triggers, inserts nothing and returns no rows.
const INSERT_SQL: &str = "
    SELECT (
        SELECT count(*) = 0 FROM {schema}.take_event(
            true, $13, e.effect, e.key, e.tenant, e.source, e.id, e.type, e.time::timestamptz, e.subject,
            e.content_type, e.traceparent, e.context::jsonb, e.body
        )
    )
    FROM unnest($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) WITH ORDINALITY
        AS e (effect, key, tenant, source, id, type, time, subject, content_type, traceparent, context, body, number)
    WHERE NOT (SELECT relhastriggers FROM pg_class WHERE oid = '{schema}.webhook_events'::regclass)
    ORDER BY number";

struct InboxRow {
    texts: [Option<String>; TEXT_ARRAY_COUNT],
    body: Vec<u8>,
}

/// Whether the event had been processed before.
type InsertResult = Result<bool, FailedAttempt>;

pub(super) struct BatchedInbox {
    database: Database,
    destination: String,
    timeout: Duration,
    batcher: StatementBatcher<Box<InboxRow>, InsertResult>,
    has_triggers: AtomicBool,
}

impl BatchedInbox {
    pub fn new(database: Database, destination: String, timeout: Duration) -> Self {
        Self {
            database,
            destination,
            timeout,
            batcher: StatementBatcher::default(),
            has_triggers: AtomicBool::new(false),
        }
    }

    /// Returns `None` if the event needs a statement of its own.
    pub async fn insert(&self, event: &Received<'_>, context: &str) -> Option<InsertResult> {
        if event.body.len() > MAX_BATCHED_BODY_BYTES || self.has_triggers.load(Relaxed) {
            return None;
        }
        let row = Box::new(InboxRow {
            texts: [
                Some(&*event.effect()),
                Some(event.group),
                Some(event.tenant),
                Some(event.source),
                Some(event.id),
                Some(event.kind),
                Some(event.time),
                event.subject,
                event.content_type,
                event.traceparent,
                Some(context),
            ]
            .map(|text| text.map(str::to_owned)),
            body: event.body.to_vec(),
        });
        let insert_batch = |rows: Vec<_>| async move {
            match self.insert_all(&rows).await {
                Ok(repeats) => repeats.into_iter().map(Ok).collect(),
                Err(failed) => vec![Err(failed); rows.len()],
            }
        };
        self.batcher.call(row, insert_batch).await
    }

    /// Returns no results if the events must be inserted separately.
    async fn insert_all(&self, rows: &[Box<InboxRow>]) -> Result<Vec<bool>, FailedAttempt> {
        let texts: [Vec<_>; TEXT_ARRAY_COUNT] =
            std::array::from_fn(|n| rows.iter().map(|row| row.texts[n].as_deref()).collect());
        let bodies: Vec<_> = rows.iter().map(|row| &*row.body).collect();
        let mut parameters = Vec::<(&(dyn ToSql + Sync), Type)>::new();
        parameters.extend(texts.iter().map(|column| (column as _, Type::TEXT_ARRAY)));
        parameters.push((&bodies, Type::BYTEA_ARRAY));
        parameters.push((&self.destination, Type::TEXT));

        let database = &self.database;
        let statement = database.sql(INSERT_SQL);
        let connection = database.connection().await;
        let connection = connection.map_err(FailedAttempt::unreachable)?;
        let insert_result = with_timeout(
            self.timeout,
            connection.query_typed(&statement, &parameters),
        )
        .await;
        match connection.end(insert_result) {
            Ok(results) => {
                self.has_triggers.fetch_or(results.is_empty(), Relaxed);
                Ok(results.iter().map(|result| result.get(0)).collect())
            }
            // A timeout has used up the time of every attempt.
            Err(failure @ Failure::Transient { .. }) => Err(failure.into()),
            // One event may be the cause. Its own statement will report the error.
            Err(_) => Ok(Vec::new()),
        }
    }
}
