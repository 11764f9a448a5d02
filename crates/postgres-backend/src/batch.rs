//! Runs one statement for all calls that are waiting, so that they share a round trip and a commit.
//!
//! A call waits only while other statements are running. Each statement runs in a task of its own, so a
//! caller that gives up interrupts neither the other callers nor a slow search for the primary.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backend::store::StoreError;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_postgres::Row;

use crate::client::{Client, Parameter, interrupted};

/// The size at which a statement takes no further calls, so that it finishes well within its timeout.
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

/// A call, and the channel for its result.
type Queued<C> = (C, oneshot::Sender<Result<Row, StoreError>>);

/// Queues the calls of one statement.
pub(crate) struct Batcher<C>(mpsc::Sender<Queued<C>>);

impl<C: Call> Batcher<C> {
    /// Starts a task that runs up to `max_running` statements at a time, and ends when the batcher is dropped.
    pub(crate) fn start(client: &Arc<Client>, statement: &str, max_running: u32) -> Self {
        let (sender, mut receiver) = mpsc::channel(C::MAX_CALLS);
        let client = Arc::clone(client);
        let sql: Arc<str> = client.database.sql(statement).into();
        let permits = Arc::new(Semaphore::new(max_running as usize));
        tokio::spawn(async move {
            while let Ok(permit) = Arc::clone(&permits).acquire_owned().await
                && let Some(first) = receiver.recv().await
            {
                if !C::LINGER.is_zero() && receiver.len() + 1 < C::MAX_CALLS {
                    drop(timeout(C::LINGER, permits.acquire_many(max_running - 1)).await);
                }
                let calls = fill_batch(first, &mut receiver);
                let client = Arc::clone(&client);
                let sql = Arc::clone(&sql);
                tokio::spawn(async move {
                    run(&client, &sql, calls).await;
                    drop(permit);
                });
            }
        });
        Self(sender)
    }

    pub(crate) async fn call(&self, call: C) -> Result<Row, StoreError> {
        let (sender, reply) = oneshot::channel();
        // If this fails, `sender` is dropped, which is reported below.
        let _ = self.0.send((call, sender)).await;
        reply.await.unwrap_or_else(|_| Err(interrupted()))
    }
}

fn fill_batch<C: Call>(
    first: Queued<C>,
    receiver: &mut mpsc::Receiver<Queued<C>>,
) -> Vec<Queued<C>> {
    let mut bytes = first.0.size();
    let mut calls = vec![first];
    while calls.len() < C::MAX_CALLS
        && bytes < MAX_BYTES
        && let Ok(next) = receiver.try_recv()
    {
        bytes += next.0.size();
        calls.push(next);
    }
    calls
}

async fn run<C: Call>(client: &Client, sql: &str, queued: Vec<Queued<C>>) {
    let connection = client.connection().await;
    let mut calls = Vec::with_capacity(queued.len());
    let mut replies = Vec::with_capacity(queued.len());
    for (call, reply) in queued {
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
