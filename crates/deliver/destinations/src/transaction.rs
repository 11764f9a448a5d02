//! A destination that calls a Rust handler inside a PostgreSQL transaction.
//!
//! The transaction first inserts a row into `processed_events`, so that row and the handler's writes commit atomically.
//! The handler is not called for an event that already has a row.

#[cfg(test)]
mod tests;

use std::time::Duration;

use futures_util::future::BoxFuture;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Processed;
use hookgate_message::Received;
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::guard;
use hookgate_policy::outcome::FailedAttempt;
use hookgate_postgres_client::{Database, DatabaseSettings, with_timeout};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Transaction};

use crate::handler::Webhook;

/// The future that a transactional handler returns. Create it with `Box::pin(async move { … })`.
pub type Handling<'a> = BoxFuture<'a, Result<(), Failure>>;

/// A transactional handler with its database and timeout.
pub struct InTransaction<H> {
    handle: H,
    processed: Processed,
    database: Database,
    timeout: Duration,
    first: String,
    last: String,
    /// The statement that enforces the provider's sequence, if `first_sequence` is set.
    guard: Option<String>,
    pace: Pace,
}

impl<H> InTransaction<H>
where
    H: for<'a> Fn(Webhook, &'a Transaction<'a>) -> Handling<'a>,
{
    /// Creates a destination without connecting to its database.
    pub fn new(
        name: &str,
        database: DatabaseSettings,
        time_limit: Duration,
        first_sequence: Option<u32>,
        handle: H,
    ) -> Self {
        let pace = Pace::new(database.max_connections, 0);
        let database = Database::new(database);
        // Let the server abort the transaction of a frozen or disconnected worker. Otherwise its locks would be held
        // for hours.
        let first = format!(
            "SELECT {{schema}}.is_first($1, $2), set_config('idle_in_transaction_session_timeout', '{}', true)",
            time_limit.as_millis().max(1)
        );
        let select_processed_sql =
            "SELECT FROM {schema}.processed_events WHERE effect = $1 AND destination = $2";
        Self {
            first: database.sql(&first),
            last: database.sql(select_processed_sql),
            guard: first_sequence.map(|first| {
                database.sql(&format!(
                    "SELECT {{schema}}.take_sequence($1, $2, $3, {first})"
                ))
            }),
            processed: database.processed(name.to_owned()),
            database,
            handle,
            timeout: time_limit,
            pace,
        }
    }

    /// Runs the handler in a transaction. A transient failure of the handler is returned as `Ok(Err(..))` if the
    /// rollback succeeded, which shows that the connection can be reused.
    async fn transact(
        &self,
        client: &mut Client,
        event: &Received<'_>,
    ) -> Result<Result<(), Failure>, Failure> {
        let idempotency_key = event.effect();
        let row = [
            (&idempotency_key as _, Type::TEXT),
            (&self.processed.destination as _, Type::TEXT),
        ];
        let transaction = client.transaction().await?;
        let first = transaction.query_typed_one(&self.first, &row).await?;
        if first.try_get(0)? {
            if let Some(guard) = &self.guard {
                let sequence = guard::sequence(event)?;
                let key = [
                    row[1].clone(),
                    (&event.group as _, Type::TEXT),
                    (&sequence as _, Type::INT8),
                ];
                transaction.execute_typed(guard, &key).await?;
            }
            match (self.handle)(event.into(), &transaction).await {
                handler_error @ Err(Failure::Transient { .. }) => {
                    return Ok(transaction.rollback().await.map(|()| handler_error)?);
                }
                handled => handled?,
            }
            // Check that the transaction is still intact. COMMIT on an aborted transaction rolls back without reporting
            // an error.
            match transaction.execute_typed(&self.last, &row).await {
                Ok(0) => return Err(rollback_failure("rolled the transaction back")),
                Err(error) if error.code() == Some(&SqlState::IN_FAILED_SQL_TRANSACTION) => {
                    return Err(rollback_failure("ignored a statement that failed"));
                }
                found => found?,
            };
        }
        Ok(Ok(transaction.commit().await?))
    }
}

fn rollback_failure(reason: &str) -> Failure {
    Failure::Permanent(format!(
        "the handler {reason} and returned `Ok`: none of its writes were committed\n\
         hint: return the error, or use a savepoint around statements that may fail"
    ))
}

impl<H> Deliver for InTransaction<H>
where
    H: for<'a> Fn(Webhook, &'a Transaction<'a>) -> Handling<'a> + Send + Sync + 'static,
{
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        let connection = self.database.connection().await;
        let mut connection = connection.map_err(FailedAttempt::unreachable)?;
        let result = with_timeout(self.timeout, self.transact(&mut connection, event)).await;
        Ok(connection.end(result)??)
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }

    fn processed(&self) -> Option<&Processed> {
        Some(&self.processed)
    }

    fn guards_sequence(&self) -> bool {
        self.guard.is_some()
    }
}
