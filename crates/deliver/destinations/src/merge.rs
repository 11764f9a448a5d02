//! A destination that writes events to a warehouse table in batches, using MERGE on the `effect` column (the
//! idempotency key). Each attempt waits for its batch, so an event is acknowledged only after the batch is durable.
//!
//! One batch is written at a time while the next batch accumulates. A batch contains at most one event per ordering
//! key.

mod duckdb;
mod postgres;
mod stage;
mod statements;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use data_encoding::BASE64;
pub use duckdb::DuckDb;
use hookgate_aws_client::probe::Probes;
use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_postgres_client::Database;
pub use stage::{Location, Stage, StageSettings};
pub use statements::{Dialect, Statements, table_name};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// The system to which batches are written.
pub enum MergeTarget {
    /// A table in PostgreSQL.
    Postgres(Database),
    /// A table in a DuckDB file.
    DuckDb(DuckDb),
    /// A bucket from which a warehouse loads files.
    Stage(Box<Stage>),
}

/// The validated settings of a warehouse destination.
pub struct MergeSettings {
    /// Where batches are written.
    pub target: MergeTarget,
    /// The SQL for the target's dialect.
    pub statements: Statements,
    /// The maximum number of events in a batch.
    pub max_events: usize,
    /// How long an incomplete batch waits for more events.
    pub linger: Duration,
    /// The time limit for writing a batch.
    pub timeout: Duration,
    /// The minimum time between attempts.
    pub interval: Duration,
}

/// An event serialized as a line of JSON, and the channel for the result of its attempt.
type PendingRow = (String, oneshot::Sender<Result<(), Failure>>);

/// A destination that merges events into a warehouse table.
pub struct Merge {
    settings: Arc<MergeSettings>,
    /// The channel to the batching task. It never holds more than the events in flight. The task is spawned on the
    /// first event, when a runtime is available.
    waiting: OnceLock<mpsc::UnboundedSender<PendingRow>>,
    pace: Pace,
}

impl Merge {
    /// Creates a destination without connecting to its target.
    pub fn new(settings: MergeSettings) -> Self {
        Self {
            pace: Pace::new(settings.max_events.saturating_mul(2), 0)
                .with_interval(settings.interval),
            settings: Arc::new(settings),
            waiting: OnceLock::new(),
        }
    }

    /// Returns the SQL for the destination's table.
    pub fn statements(&self) -> &Statements {
        &self.settings.statements
    }

    /// Checks that a batch could be written, without changing anything.
    pub async fn check(&self) -> Result<(), Failure> {
        let MergeSettings {
            target,
            statements,
            timeout,
            ..
        } = &*self.settings;
        let check = async {
            match target {
                MergeTarget::Postgres(database) => {
                    database
                        .maintain(postgres::check(database, statements))
                        .await
                }
                MergeTarget::DuckDb(duckdb) => duckdb.check(statements).await,
                MergeTarget::Stage(stage) => stage.check().await,
            }
        };
        with_timeout(*timeout, check).await
    }

    /// Tries to write to the stage, if there is one.
    pub(crate) async fn probe(&self) -> Option<Probes> {
        match &self.settings.target {
            MergeTarget::Stage(stage) => Some(stage.probe(self.settings.timeout).await),
            MergeTarget::Postgres(_) | MergeTarget::DuckDb(_) => None,
        }
    }
}

impl Deliver for Merge {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        let waiting = self.waiting.get_or_init(|| {
            let (waiting, entries) = mpsc::unbounded_channel();
            tokio::spawn(Arc::clone(&self.settings).write_batches(entries));
            waiting
        });
        let (attempt, receiver) = oneshot::channel();
        let _ = waiting.send((json_line(event, wall_ms())?, attempt));
        receiver
            .await
            .unwrap_or_else(|_| Err(Failure::unavailable("the event's batch was not written")))
    }

    fn reconnect(&self) {
        if let MergeTarget::Stage(stage) = &self.settings.target {
            stage.client.reconnect();
        }
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }
}

impl MergeSettings {
    async fn write_batches(self: Arc<Self>, mut entries: mpsc::UnboundedReceiver<PendingRow>) {
        while let Some(first) = entries.recv().await {
            let mut batch = vec![first];
            let mut linger_timer = std::pin::pin!(sleep(self.linger));
            while batch.len() < self.max_events {
                tokio::select! {
                    biased;
                    Some(entry) = entries.recv() => batch.push(entry),
                    () = &mut linger_timer => break,
                }
            }
            // Skip cancelled attempts, because another worker may have received their events.
            batch.retain(|(_, attempt)| !attempt.is_closed());
            let (lines, attempts): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            for (attempt, result) in attempts.into_iter().zip(self.merge_lines(&lines).await) {
                let _ = attempt.send(result);
            }
        }
    }

    /// Writes a batch and returns the result for each line. A rejected batch is split in half repeatedly until the
    /// invalid lines are isolated.
    async fn merge_lines(&self, lines: &[String]) -> Vec<Result<(), Failure>> {
        let mut results = Vec::new();
        let mut parts = vec![lines];
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            match with_timeout(self.timeout, self.write(part)).await {
                Err(Failure::Permanent(_)) if part.len() > 1 => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
                result => results.resize(results.len() + part.len(), result),
            }
        }
        results
    }

    async fn write(&self, lines: &[String]) -> Result<(), Failure> {
        match &self.target {
            MergeTarget::Postgres(database) => {
                postgres::write(database, &self.statements, lines, self.timeout).await
            }
            MergeTarget::DuckDb(duckdb) => duckdb.write(&self.statements, lines).await,
            MergeTarget::Stage(stage) => stage.write(lines).await,
        }
    }
}

/// Applies the timeout to a batch. Timeouts and transient errors are reported as an outage, because no single event
/// causes them.
async fn with_timeout(
    limit: Duration,
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let timeout_error = |_| {
        Failure::unavailable(format!(
            "the batch was not written within {limit:?}\nhint: raise `timeout`, or lower `merge.max_events`"
        ))
    };
    match timeout(limit, Box::pin(work))
        .await
        .map_err(timeout_error)?
    {
        Err(Failure::Transient { reason, after }) => Err(Failure::Unavailable { reason, after }),
        result => result,
    }
}

/// An event as one line of JSON. Every value is a string or null.
#[derive(serde::Serialize)]
struct JsonRow<'a> {
    effect: &'a str,
    key: &'a str,
    tenant: &'a str,
    source: &'a str,
    id: &'a str,
    r#type: &'a str,
    time: &'a str,
    subject: Option<&'a str>,
    content_type: Option<&'a str>,
    context: String,
    body: String,
    seen_at: String,
}

fn json_line(event: &Received<'_>, now: u64) -> Result<String, Failure> {
    let seen_at = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(now));
    let line = JsonRow {
        effect: &event.effect(),
        key: event.group,
        tenant: event.tenant,
        source: event.source,
        id: event.id,
        r#type: event.kind,
        time: event.time,
        subject: event.subject,
        content_type: event.content_type,
        context: crate::postgres::context_json(&event.context)?,
        body: BASE64.encode(&event.body),
        seen_at: seen_at.to_string(),
    };
    let text =
        serde_json::to_string(&line).map_err(|error| Failure::Permanent(error.to_string()))?;
    Ok(text + "\n")
}
