//! Combines calls that are ready at the same time into one statement.
//!
//! The first caller lets the runtime's other ready tasks join it, and then runs the statement for all of them. A batch
//! waits neither for a timer nor for another batch, so it cannot make a distant server slower.

use std::sync::{Mutex, PoisonError};

use tokio::sync::{mpsc, oneshot};

/// The maximum number of calls in a batch.
const MAX_CALLS: usize = 64;

type JoinedCall<T, R> = (T, oneshot::Sender<R>);

/// Holds the sender of the latest batch, which accepts calls until it is full or starts.
pub struct StatementBatcher<T, R>(Mutex<Option<mpsc::Sender<JoinedCall<T, R>>>>);

impl<T, R> Default for StatementBatcher<T, R> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T, R> StatementBatcher<T, R> {
    /// Adds `input` to a batch, and returns its result. `run` returns a result for each input in order, or none at all.
    ///
    /// After `None`, the caller must run its own statement: no other call has joined, `run` has returned no results, or
    /// the first caller was cancelled. The batch may have been applied, so that statement must be idempotent.
    pub async fn call<F>(&self, input: T, run: impl FnOnce(Vec<T>) -> F) -> Option<R>
    where
        F: Future<Output = Vec<R>>,
    {
        let (reply, result) = oneshot::channel();
        if let Some(mut batch) = self.join((input, reply)) {
            tokio::task::yield_now().await;
            batch.close();
            let mut calls = Vec::new();
            while batch.recv_many(&mut calls, MAX_CALLS).await > 0 {}
            if calls.len() > 1 {
                let (inputs, replies): (Vec<_>, Vec<_>) = calls.into_iter().unzip();
                // Only one caller of each batch needs room for this large future.
                for (result, reply) in Box::pin(run(inputs)).await.into_iter().zip(replies) {
                    let _ = reply.send(result);
                }
            }
        }
        result.await.ok()
    }

    /// Returns the batch if this call is its first.
    fn join(&self, mut call: JoinedCall<T, R>) -> Option<mpsc::Receiver<JoinedCall<T, R>>> {
        let mut latest_batch = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(batch) = &*latest_batch {
            call = batch.try_send(call).err()?.into_inner();
        }
        let (sender, batch) = mpsc::channel(MAX_CALLS);
        latest_batch.insert(sender).try_send(call).ok()?;
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, pending, ready};

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;

    use super::*;

    /// Returns each input with the size of its batch.
    fn sizes(inputs: Vec<usize>) -> Ready<Vec<(usize, usize)>> {
        let size = inputs.len();
        ready(inputs.into_iter().map(|input| (input, size)).collect())
    }

    #[tokio::test]
    async fn concurrent_calls_share_bounded_batches_and_a_single_call_runs_alone() {
        let batcher = StatementBatcher::default();
        let results = join_all((0..70).map(|n| batcher.call(n, sizes))).await;
        for (n, result) in results.into_iter().enumerate() {
            assert_eq!(result, Some((n, if n < 64 { 64 } else { 6 })));
        }
        assert_eq!(batcher.call(0, sizes).await, None);
    }

    #[tokio::test]
    async fn a_stuck_batch_delays_no_other_and_its_cancellation_releases_its_callers() {
        for has_started in [false, true] {
            let batcher = StatementBatcher::default();
            let [mut first, mut second] = [0, 1].map(|n| Box::pin(batcher.call(n, |_| pending())));
            assert_eq!((&mut first).now_or_never(), None);
            assert_eq!((&mut second).now_or_never(), None);
            if has_started {
                assert_eq!((&mut first).now_or_never(), None);
                let later_results = join_all([2, 3].map(|n| batcher.call(n, sizes))).await;
                assert_eq!(later_results, [Some((2, 2)), Some((3, 2))]);
            }
            drop(first);
            assert_eq!(second.await, None);
        }
    }
}
