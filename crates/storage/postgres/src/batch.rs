//! Runs one statement for all calls that are waiting, so that they share a round trip and a commit.
//!
//! A call waits only while other statements are running. A caller that gives up does not interrupt a slow search for the
//! primary.

use std::sync::Arc;
use std::time::Duration;

use hookgate_batch::{BatchRules, Batcher, PendingCall};
use hookgate_interfaces::store::StoreError;
use tokio_postgres::Row;

use crate::client::{Client, Parameter, interrupted_error};

/// The maximum size of a statement with several calls, so that it finishes well within its timeout.
const MAX_BYTES: usize = 4 << 20;

/// One caller's input to a statement that returns one row for each call, in the same order.
pub(crate) trait Call: Sized + Send + Sync + 'static {
    /// The maximum number of calls in one statement, and of calls that are queued for the next one.
    const MAX_CALLS: usize;

    /// How long a batch that is not full waits for the running statements, and meanwhile for more calls.
    const LINGER: Duration = Duration::ZERO;

    /// Returns the statement's parameters.
    fn parameters(calls: &[Self]) -> Vec<Parameter<'_>>;

    /// Returns the call's size in bytes, if it can be large.
    fn size(&self) -> usize {
        0
    }

    /// Returns whether the call may no longer be sent. It then fails with [`StoreError::Refused`].
    fn is_expired(&self) -> bool {
        false
    }
}

/// Queues the calls of one statement.
pub(crate) struct BatchedStatement<C>(Batcher<C, Result<Row, StoreError>>);

impl<C: Call> BatchedStatement<C> {
    /// Starts a task that runs up to `max_in_flight` statements at a time, and ends when this value is dropped.
    pub(crate) fn start(client: &Arc<Client>, statement: &str, max_in_flight: usize) -> Self {
        let client = Arc::clone(client);
        let sql: Arc<str> = client.database.sql(statement).into();
        let rules = BatchRules {
            capacity: C::MAX_CALLS,
            max_calls: C::MAX_CALLS,
            size: C::size,
            max_bytes: MAX_BYTES,
            max_in_flight,
            linger: C::LINGER,
            ends_linger_when_idle: true,
        };
        Self(Batcher::spawn(rules, move |batch| {
            let client = Arc::clone(&client);
            let sql = Arc::clone(&sql);
            async move { run(&client, &sql, batch).await }
        }))
    }

    pub(crate) async fn call(&self, call: C) -> Result<Row, StoreError> {
        let result = self.0.call(call).await;
        result.unwrap_or_else(|| Err(interrupted_error()))
    }
}

async fn run<C: Call>(
    client: &Client,
    sql: &str,
    batch: Vec<PendingCall<C, Result<Row, StoreError>>>,
) {
    let connection = client.connection().await;
    let mut calls = Vec::with_capacity(batch.len());
    let mut replies = Vec::with_capacity(batch.len());
    for PendingCall { input: call, reply } in batch {
        if call.is_expired() {
            let _ = reply.send(Err(StoreError::Refused("the call has expired".into())));
        // A claim that nobody waits for any more would only make the provider's retry wait for its lease.
        } else if !reply.is_closed() {
            calls.push(call);
            replies.push(reply);
        }
    }
    let result = match connection {
        Ok(connection) => client.run(connection, sql, &C::parameters(&calls)).await,
        Err(error) => Err(error),
    };
    match result {
        Ok(rows) => {
            for (row, reply) in rows.into_iter().zip(replies) {
                let _ = reply.send(Ok(row));
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}
