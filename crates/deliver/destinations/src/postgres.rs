//! A destination that delivers each event to PostgreSQL exactly once, by inserting it into the inbox table, calling a
//! user-defined function, or both.
//!
//! An attempt is a single statement, so it needs one transaction and one round trip, and a worker that crashes or
//! freezes holds no locks. The statement first inserts a row into `processed_events` (see `take_event` in the
//! migrations). Concurrent attempts may share a statement (see the module `inbox`).

mod inbox;
#[cfg(test)]
mod tests;

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Processed;
use hookgate_message::{Context, Received};
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::guard;
use hookgate_policy::outcome::{FailedAttempt, ResponseCapture};
use hookgate_postgres_client::{Database, DatabaseSettings, STATEMENT_TIMEOUT, with_timeout};
use inbox::BatchedInbox;
use tokio_postgres::types::{ToSql, Type};

/// The validated settings of a PostgreSQL destination.
pub struct PostgresSettings {
    /// The destination's name, under which events are recorded in `processed_events`.
    pub name: String,
    /// How to connect to the database.
    pub database: DatabaseSettings,
    /// The function's quoted, schema-qualified name, as returned by `function_name`.
    pub function: Option<String>,
    /// Whether events are inserted into the inbox table.
    pub inbox: bool,
    /// The sequence number of each key's first event, if the provider's order is enforced.
    pub first_sequence: Option<u32>,
    /// The time limit for each attempt.
    pub timeout: Duration,
    /// The maximum number of concurrent attempts.
    pub max_concurrent: usize,
    /// The maximum number of attempts per second, or zero for no limit.
    pub max_per_second: u32,
}

/// A destination that inserts events into a PostgreSQL inbox table, passes them to a SQL function, or both.
pub struct Postgres {
    processed: Processed,
    /// The connection pool.
    pub database: Database,
    function: Option<String>,
    inbox: bool,
    guards_sequence: bool,
    statement: String,
    /// Set if the destination only inserts into the inbox.
    batched: Option<Box<BatchedInbox>>,
    timeout: Duration,
    pace: Pace,
}

impl Postgres {
    /// Creates a destination without connecting to its database.
    pub fn new(settings: PostgresSettings) -> Self {
        let concurrency = settings
            .max_concurrent
            .min(settings.database.max_connections);
        let database = Database::new(settings.database);
        let guard = settings.first_sequence.map_or(String::new(), |first| {
            format!("WHERE {{schema}}.take_sequence($1, event.key, $14, {first})")
        });
        let function_name = settings.function.as_ref();
        let function_call =
            function_name.map_or(String::new(), |function| format!("{function}(event)"));
        let statement = database.sql(&format!(
            "SELECT {function_call} FROM {{schema}}.take_event({}, $1, $2, $3, $4, $5, $6, $7, $8::timestamptz, $9, $10, $11, \
             $12::jsonb, $13) event {guard}",
            settings.inbox
        ));
        let processed = database.processed(settings.name);
        let only_inserts = settings.inbox && function_call.is_empty() && guard.is_empty();
        Self {
            batched: only_inserts.then(|| {
                Box::new(BatchedInbox::new(
                    database.clone(),
                    processed.destination.clone(),
                    settings.timeout,
                ))
            }),
            processed,
            database,
            function: settings.function,
            inbox: settings.inbox,
            guards_sequence: settings.first_sequence.is_some(),
            statement,
            timeout: settings.timeout,
            pace: Pace::new(concurrency, settings.max_per_second),
        }
    }

    /// Replaces the rate limit of the settings by a minimum time between requests.
    #[must_use]
    pub fn with_interval(mut self, interval: Duration) -> Self {
        self.pace = self.pace.with_interval(interval);
        self
    }

    /// Checks that the schema, the privileges and the function exist. Does not call the function.
    pub async fn check(&self) -> Result<(), Failure> {
        self.database.maintain(self.check_rights()).await
    }

    async fn check_rights(&self) -> Result<(), Failure> {
        let database = &self.database;
        let mut tables = vec!["processed_events"];
        tables.extend(self.inbox.then_some("webhook_events"));
        tables.extend(self.guards_sequence.then_some("key_sequences"));
        let mut functions = vec!["commit_durably", "is_first", "take_event"];
        functions.extend(self.guards_sequence.then_some("take_sequence"));
        database.check(&tables, &functions).await?;
        let Some(function) = &self.function else {
            return Ok(());
        };
        let signature = database.sql(&format!("{function}({{schema}}.webhook_events)"));
        let connection = database.connection().await?;
        let privilege_query = "SELECT has_function_privilege(to_regprocedure($1), 'EXECUTE')";
        let parameters = [(&signature as _, Type::TEXT)];
        let row = with_timeout(
            STATEMENT_TIMEOUT,
            connection.query_typed_one(privilege_query, &parameters),
        )
        .await;
        let message = match connection.end(row)?.try_get(0)? {
            Some(true) => return Ok(()),
            Some(false) => format!("the role may not call {signature}\nhint: grant EXECUTE on it"),
            None => format!(
                "there is no function {signature}\n\
                 hint: create the function with this single argument, or correct `function`"
            ),
        };
        Err(Failure::unavailable(message))
    }
}

impl Deliver for Postgres {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        self.try_deliver_capturing(event, &mut ResponseCapture::default())
            .await
    }

    async fn try_deliver_capturing(
        &self,
        event: &Received<'_>,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        let effect = event.effect();
        let context = context_json(&event.context).map_err(FailedAttempt::unsent)?;
        if let Some(batched) = &self.batched
            && let Some(is_repeat) = batched.insert(event, &context).await
        {
            response.is_repeat = is_repeat?;
            return Ok(());
        }
        let sequence = self
            .guards_sequence
            .then(|| guard::sequence(event))
            .transpose()
            .map_err(FailedAttempt::unsent)?;
        let parameters: [(&(dyn ToSql + Sync), Type); 14] = [
            (&self.processed.destination, Type::TEXT),
            (&effect, Type::TEXT),
            (&event.group, Type::TEXT),
            (&event.tenant, Type::TEXT),
            (&event.source, Type::TEXT),
            (&event.id, Type::TEXT),
            (&event.kind, Type::TEXT),
            (&event.time, Type::TEXT),
            (&event.subject, Type::TEXT),
            (&event.content_type, Type::TEXT),
            (&event.traceparent, Type::TEXT),
            (&context, Type::TEXT),
            (&event.body, Type::BYTEA),
            (&sequence, Type::INT8),
        ];
        let connection = self.database.connection().await;
        let connection = connection.map_err(FailedAttempt::unreachable)?;
        let effect = connection.execute_typed(&self.statement, &parameters);
        let result = with_timeout(self.timeout, effect).await;
        response.is_repeat = connection.end(result)? == 0;
        Ok(())
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }

    fn processed(&self) -> Option<&Processed> {
        Some(&self.processed)
    }

    fn guards_sequence(&self) -> bool {
        self.guards_sequence
    }
}

/// Serializes the context for a `jsonb` column. A provider's id may contain U+0000, which `jsonb` rejects, so that
/// character is replaced with U+FFFD.
pub(crate) fn context_json(context: &Context<'_>) -> Result<String, Failure> {
    let text = serde_json::to_string(context);
    let text = text.map_err(|error| Failure::Permanent(error.to_string()))?;
    Ok(if text.contains(r"\u0000") {
        // Rewrite escaped backslashes first, so that one followed by `u0000` is not mistaken for U+0000.
        text.replace(r"\\", r"\u005c").replace(r"\u0000", r"\ufffd")
    } else {
        text
    })
}
