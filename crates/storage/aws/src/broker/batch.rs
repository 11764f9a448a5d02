//! Combines concurrent queue operations into batch requests. Each caller waits for the result of its entry, so the
//! messages of one ordering key are still deleted one at a time.

use std::time::Duration;

use hookgate_batch::{BatchRules, Batcher};
use hookgate_policy::broker::BrokerError;
use tokio::sync::Semaphore;

/// The maximum time that a batch waits for more entries. A batch waits only while another request is in flight.
const LINGER: Duration = Duration::from_millis(1);

/// The result for one entry of a batch.
pub(crate) type EntryResult = Result<(), BrokerError>;

/// Batches calls of one SQS operation.
pub(crate) struct BatchedOperation<T>(Batcher<T, EntryResult>);

impl<T: Send + 'static> BatchedOperation<T> {
    /// Spawns the task that sends batches. `send` must return one result per entry, in the same order.
    pub fn start<F>(send: impl Fn(Vec<T>) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Vec<EntryResult>> + Send + 'static,
    {
        let rules = BatchRules {
            // There are never more calls than messages in flight.
            capacity: Semaphore::MAX_PERMITS,
            max_calls: hookgate_aws_client::MAX_SQS_BATCH_ENTRIES,
            size: |_| 0,
            max_bytes: usize::MAX,
            max_in_flight: usize::MAX,
            linger: LINGER,
            ends_linger_when_idle: true,
        };
        Self(Batcher::spawn(rules, move |batch| {
            let calls = batch.into_iter().map(|call| (call.input, call.reply));
            let (entries, replies): (Vec<_>, Vec<_>) = calls.unzip();
            let results = send(entries);
            async move {
                for (reply, result) in replies.into_iter().zip(results.await) {
                    let _ = reply.send(result);
                }
            }
        }))
    }

    /// Adds an entry to the next batch and waits for the entry's result.
    pub async fn call(&self, entry: T) -> EntryResult {
        let result = self.0.call(entry).await;
        result.unwrap_or_else(|| Err(BrokerError::Unavailable("no response".into())))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_are_batched_and_get_their_own_results_and_a_single_call_does_not_wait() {
        let batches = BatchedOperation::start(|entries: Vec<u32>| async move {
            sleep(Duration::from_secs(1)).await;
            let result = |n| Err(BrokerError::Lost(format!("{n} of {}", entries.len())));
            entries.iter().map(result).collect()
        });
        for (n, result) in join_all((0..23).map(|n| batches.call(n)))
            .await
            .into_iter()
            .enumerate()
        {
            let expected = format!(" {n} of {}", if n < 20 { 10 } else { 3 });
            assert!(result.unwrap_err().to_string().ends_with(&expected));
        }
        let started_at = Instant::now();
        batches.call(0).await.unwrap_err();
        assert_eq!(started_at.elapsed(), Duration::from_secs(1));
    }
}
