//! Runs one statement for all calls that are waiting, so that they share a round trip and a commit.
//!
//! A call waits only while the maximum number of statements is running. Each statement runs in a task of its own, so a
//! caller that gives up interrupts neither the other callers nor a slow search for the primary.

use std::sync::Arc;

use hookgate_backend::store::StoreError;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::client::{Client, Reply, interrupted};

/// The maximum number of calls in one statement, and of calls that are queued for the next one.
const MAX_CALLS: usize = 256;

type ReplySender = oneshot::Sender<Result<Reply, StoreError>>;

/// A row of input, and the channel for its result.
type BatchedCall = (String, ReplySender);

/// Queues calls for a statement that returns one row for each row of its input, in the same order.
pub(crate) struct Batcher(mpsc::Sender<BatchedCall>);

impl Batcher {
    /// Starts a task that runs up to `max_running` statements at a time, and ends when the batcher is dropped.
    pub(crate) fn start(client: &Arc<Client>, statement: &str, max_running: usize) -> Self {
        let (sender, mut receiver) = mpsc::channel(MAX_CALLS);
        let client = Arc::clone(client);
        let sql: Arc<str> = client.sql(statement).into();
        let permits = Arc::new(Semaphore::new(max_running));
        tokio::spawn(async move {
            while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
                let mut calls = Vec::new();
                if receiver.recv_many(&mut calls, MAX_CALLS).await == 0 {
                    return;
                }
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

    pub(crate) async fn call(&self, row: String) -> Result<Reply, StoreError> {
        let (sender, reply) = oneshot::channel();
        // If this fails, `sender` is dropped, which is reported below.
        let _ = self.0.send((row, sender)).await;
        reply.await.unwrap_or_else(|_| Err(interrupted()))
    }
}

async fn run(client: &Client, sql: &str, calls: Vec<BatchedCall>) {
    let connection = client.connection().await;
    // A claim that nobody waits for any more would only make the provider's retry wait for its lease.
    let waiting = calls.into_iter().filter(|(_, reply)| !reply.is_closed());
    let (input, replies): (Vec<_>, Vec<_>) = waiting.unzip();
    let result = match connection {
        Ok(connection) => client.run(connection, sql, &input).await,
        Err(error) => Err(error),
    };
    match result {
        Ok(rows) => {
            for (row, reply) in rows.iter().zip(replies) {
                let _ = reply.send(Reply::from_row(row));
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}
