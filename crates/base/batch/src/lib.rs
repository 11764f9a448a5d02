//! Groups concurrent calls into batches, so that they share a request to SQS or a commit in PostgreSQL.
//!
//! Each batch runs in a task of its own, so a caller that gives up interrupts no other. Batches run concurrently, so a
//! caller that needs two calls in order must wait for the result of the first.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The rules by which calls with an input of type `T` are grouped.
pub struct BatchRules<T> {
    /// The number of calls that can be queued for a batch. Further callers wait in their own tasks.
    pub capacity: usize,
    /// The maximum number of calls in a batch.
    pub max_calls: usize,
    /// Returns the size of an input in bytes.
    pub size: fn(&T) -> usize,
    /// The maximum size of a batch with several calls.
    pub max_bytes: usize,
    /// The maximum number of batches in flight.
    pub max_in_flight: usize,
    /// How long an incomplete batch waits for more calls. It does not wait if no other batch is in flight.
    pub linger: Duration,
    /// Whether that wait also ends as soon as the other batches have finished.
    pub ends_linger_when_idle: bool,
}

/// One call of a batch.
pub struct PendingCall<T, R> {
    /// The caller's input.
    pub input: T,
    /// The channel for the result. It is closed if the caller has given up.
    pub reply: oneshot::Sender<R>,
}

/// Queues calls that have an input of type `T` and a result of type `R`.
pub struct Batcher<T, R>(mpsc::Sender<PendingCall<T, R>>);

impl<T, R> Clone for Batcher<T, R> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Send + 'static, R: Send + 'static> Batcher<T, R> {
    /// Spawns a task that runs `send` for each batch. After the last clone of the batcher is dropped, the queued calls are
    /// still sent, and the batches in flight finish.
    pub fn spawn<F>(
        rules: BatchRules<T>,
        send: impl Fn(Vec<PendingCall<T, R>>) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, mut queue) = mpsc::channel(rules.capacity);
        tokio::spawn(async move {
            let mut in_flight = JoinSet::new();
            let mut left_over = None;
            loop {
                // Wait before assembling the batch, so that the calls that arrive meanwhile can join it.
                if in_flight.len() >= rules.max_in_flight {
                    in_flight.join_next().await;
                }
                if left_over.is_none() {
                    left_over = queue.recv().await;
                }
                let Some(first) = left_over else { break };
                let mut batch = Vec::with_capacity(rules.max_calls.min(1 + queue.len()));
                batch.push(first);
                left_over = rules.fill(&mut batch, &mut queue, &mut in_flight).await;
                in_flight.spawn(send(batch));
            }
            in_flight.detach_all();
        });
        Self(sender)
    }

    /// Adds a call to a batch, and waits for its result. Returns `None` if the batch has ended without a result for it.
    pub async fn call(&self, input: T) -> Option<R> {
        let (reply, result) = oneshot::channel();
        self.0.send(PendingCall { input, reply }).await.ok()?;
        result.await.ok()
    }
}

impl<T> BatchRules<T> {
    /// Adds calls to `batch` until it must be sent. Returns a call that would have exceeded the size limit.
    async fn fill<R>(
        &self,
        batch: &mut Vec<PendingCall<T, R>>,
        queue: &mut mpsc::Receiver<PendingCall<T, R>>,
        in_flight: &mut JoinSet<()>,
    ) -> Option<PendingCall<T, R>> {
        self.wait_for_ready_callers(queue).await;
        while in_flight.try_join_next().is_some() {}
        let mut linger = pin!(self.linger(in_flight));
        let mut bytes: usize = batch.iter().map(|call| (self.size)(&call.input)).sum();
        while batch.len() < self.max_calls {
            // `recv` alone would yield after 128 calls, and so end the batch early.
            let next = if let Ok(next) = queue.try_recv() {
                next
            } else {
                tokio::select! {
                    biased;
                    next = queue.recv() => next?,
                    () = &mut linger => break,
                }
            };
            bytes += (self.size)(&next.input);
            if bytes > self.max_bytes {
                return Some(next);
            }
            batch.push(next);
        }
        None
    }

    /// Lets the runtime's other ready tasks run for as long as they add calls. Callers tend to wake together, and the
    /// first of them would otherwise have a batch to itself.
    async fn wait_for_ready_callers<R>(&self, queue: &mpsc::Receiver<PendingCall<T, R>>) {
        let mut queue_length = queue.len();
        while queue_length + 1 < self.max_calls {
            tokio::task::yield_now().await;
            if std::mem::replace(&mut queue_length, queue.len()) == queue_length {
                break;
            }
        }
    }

    /// Completes when an incomplete batch must be sent.
    async fn linger(&self, in_flight: &mut JoinSet<()>) {
        // Even a timer that is due immediately can take a millisecond.
        if in_flight.is_empty() || self.linger.is_zero() {
            return;
        }
        let deadline = Instant::now() + self.linger;
        if self.ends_linger_when_idle {
            while let Ok(Some(_)) = timeout_at(deadline, in_flight.join_next()).await {}
        } else {
            sleep_until(deadline).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    fn rules(max_in_flight: usize, ends_linger_when_idle: bool) -> BatchRules<usize> {
        BatchRules {
            capacity: 1000,
            max_calls: 10,
            size: |size| *size,
            max_bytes: 100,
            max_in_flight,
            linger: Duration::from_secs(5),
            ends_linger_when_idle,
        }
    }

    /// Makes calls with these sizes at once, and gives them up. Returns the length of each batch, and the second in which
    /// it finished. A batch takes one second.
    async fn run_batches(
        rules: BatchRules<usize>,
        sizes: &[usize],
        drops_batcher_early: bool,
    ) -> Vec<(usize, u64)> {
        let start = Instant::now();
        let (report, mut reports) = mpsc::unbounded_channel();
        let batcher = Batcher::<_, ()>::spawn(rules, move |batch| {
            let report = report.clone();
            async move {
                sleep(Duration::from_secs(1)).await;
                let elapsed_seconds = start.elapsed().as_secs();
                report.send((batch.len(), elapsed_seconds)).unwrap();
            }
        });
        for size in sizes {
            let call = tokio::task::unconstrained(batcher.call(*size));
            assert_eq!(call.now_or_never(), None);
        }
        if !drops_batcher_early {
            sleep(Duration::from_secs(60)).await;
        }
        drop(batcher);
        let mut batch_reports = Vec::new();
        while reports.recv_many(&mut batch_reports, 10).await > 0 {}
        batch_reports.sort_unstable();
        batch_reports
    }

    #[tokio::test(start_paused = true)]
    async fn batches_respect_the_limits_on_size_and_concurrency() {
        let finished = run_batches(rules(1, false), &[50, 50, 200, 1], false).await;
        assert_eq!(finished, [(1, 2), (1, 3), (2, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_batch_waits_only_if_another_is_in_flight() {
        for (ends_when_idle, second) in [(false, 6), (true, 2)] {
            let finished = run_batches(rules(2, ends_when_idle), &[1], false).await;
            assert_eq!(finished, [(1, 1)]);
            let finished = run_batches(rules(2, ends_when_idle), &[1; 13], false).await;
            assert_eq!(finished, [(3, second), (10, 1)]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_linger_a_batch_takes_all_queued_calls_and_never_waits() {
        let rules = BatchRules {
            max_calls: 256,
            linger: Duration::ZERO,
            ..rules(2, true)
        };
        let finished = run_batches(rules, &[0; 300], false).await;
        assert_eq!(finished, [(44, 1), (256, 1)]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn callers_that_wake_together_share_a_batch() {
        let batcher = Batcher::spawn(rules(2, true), |batch| async move {
            let length = batch.len();
            for call in batch {
                call.reply.send(length).unwrap();
            }
        });
        let callers = tokio::spawn(async move {
            let mut callers = JoinSet::new();
            for batcher in std::iter::repeat_n(batcher, 8) {
                callers.spawn(async move { batcher.call(1).await });
            }
            callers.join_all().await
        });
        assert_eq!(callers.await.unwrap(), [Some(8); 8]);
    }

    #[tokio::test(start_paused = true)]
    async fn dropping_the_batcher_loses_no_queued_call() {
        let finished = run_batches(rules(3, false), &[1; 13], true).await;
        assert_eq!(finished, [(3, 1), (10, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_panics_fails_only_its_own_calls() {
        let batcher = Batcher::spawn(rules(1, false), |batch| async move {
            for call in batch {
                assert_ne!(call.input, 100);
                call.reply.send(2 * call.input).unwrap();
            }
        });
        let results = join_all([100, 1, 2].map(|input| batcher.call(input))).await;
        assert_eq!(results, [None, Some(2), Some(4)]);
    }
}
