//! Makes a busy worker leave a shard's totals free for part of the time.
//!
//! DynamoDB does not queue transactions: it cancels one that overlaps another. A worker that commits without a gap would
//! keep all others out, and it cannot detect them, because only the later transaction is cancelled.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A worker stays idle for one part of the time for this many parts in transactions.
const BUSY_TO_IDLE_RATIO: u32 = 3;

/// Idle time is taken in pauses of at least this length, so that a waiting worker's next attempt falls within one. Shorter
/// pauses would need more attempts, and DynamoDB bills each.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(200);

/// The maximum pause, which limits the effect of a stalled request.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Paces one worker's transactions on the totals of one shard.
#[derive(Default)]
pub(super) struct ShardPacer {
    /// The time at which the worker will have been idle long enough for its past transactions.
    idle_until: Mutex<Option<Instant>>,
}

impl ShardPacer {
    fn idle_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.idle_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Pauses if the worker has been too busy. Returns the time at which the next transaction starts.
    pub(super) async fn wait(&self) -> Instant {
        let idle_until = *self.idle_until();
        if let Some(end) = idle_until.filter(|end| *end >= Instant::now() + MIN_PAUSE) {
            tokio::time::sleep_until(end).await;
        }
        Instant::now()
    }

    /// Records a transaction that began at `start` and has just committed.
    pub(super) fn record_commit(&self, start: Instant) {
        let now = Instant::now();
        let mut idle_until = self.idle_until();
        let earlier_idle_time = idle_until.map_or(Duration::ZERO, |end| end - start);
        let pause = earlier_idle_time + (now - start) / BUSY_TO_IDLE_RATIO;
        *idle_until = Some(now + pause.min(MAX_PAUSE));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Runs 70 transactions with a gap after each. Returns the pauses in milliseconds.
    async fn pauses(transaction_ms: u64, gap_ms: u64) -> Vec<u128> {
        let pacer = ShardPacer::default();
        let mut pauses = Vec::new();
        for _ in 0..70 {
            let ready_at = Instant::now();
            let start = pacer.wait().await;
            pauses.push((start - ready_at).as_millis());
            sleep(Duration::from_millis(transaction_ms)).await;
            pacer.record_commit(start);
            sleep(Duration::from_millis(gap_ms)).await;
        }
        pauses.retain(|pause| *pause > 0);
        pauses
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_that_commits_without_a_gap_pauses_for_a_quarter_of_the_time() {
        assert_eq!(pauses(30, 0).await, [200; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_that_leaves_gaps_never_pauses() {
        assert!(pauses(30, 10).await.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_pause_after_a_stalled_request_is_limited() {
        assert_eq!(pauses(9000, 0).await, [1000; 69]);
    }
}
