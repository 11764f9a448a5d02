//! The time limits of the delivery protocol, and the backoff between retries.

use std::time::Duration;

use hookgate_process::failpoint::timer;
use tokio::time::{Instant, sleep, timeout_at};

/// The time limits on which the delivery protocol's guarantees depend. Configured values are validated against each
/// other (see [`Timing::allows_lease`]). Tests construct their own values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    /// The timeout for one call to the claim store.
    pub claim_timeout: Duration,
    /// The timeout for one call to the queue.
    pub enqueue_timeout: Duration,
    /// How long the broker remembers a deduplication id (SQS FIFO: 300 s).
    pub window: Duration,
    /// The maximum tolerated difference between the clocks of two machines.
    pub skew: Duration,
    /// How long a failed settlement is retried.
    pub settle_for: Duration,
    /// The initial delay before a retry. The delay doubles with each retry, up to one second.
    pub backoff: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            claim_timeout: timer("claim-timeout", Duration::from_secs(1)),
            enqueue_timeout: timer("enqueue-timeout", Duration::from_secs(2)),
            window: Duration::from_secs(300),
            skew: Duration::from_secs(10),
            settle_for: Duration::from_secs(600),
            backoff: Duration::from_millis(50),
        }
    }
}

impl Timing {
    /// Returns the shortest lease that gives an owner enough time to claim an event and enqueue it.
    pub fn lease_floor(&self) -> Duration {
        self.claim_timeout + self.enqueue_timeout + Duration::from_secs(1)
    }

    /// Returns whether the lease, twice the clock skew and the enqueue timeout together take no more than half of the
    /// deduplication window.
    pub fn allows_lease(&self, lease: Duration) -> bool {
        lease + 2 * self.skew + self.enqueue_timeout <= self.window / 2
    }
}

/// Exponential backoff, capped at one second. Each wait lasts a random 50 to 100% of the current delay, so that callers
/// that failed together do not retry together.
pub(super) struct Backoff(Duration);

/// The deadline passed before the wait could start.
pub(super) struct DeadlineExceeded;

impl Backoff {
    pub(super) fn new(first: Duration) -> Self {
        Self(first)
    }

    pub(super) async fn wait(&mut self) {
        sleep(self.0.mul_f64(fastrand::f64().midpoint(1.0))).await;
        self.0 = (self.0 * 2).min(Duration::from_secs(1));
    }

    /// Waits for the next delay, but not past `deadline`. Fails if the deadline has already passed.
    pub(super) async fn wait_within_deadline(
        &mut self,
        deadline: Instant,
    ) -> Result<(), DeadlineExceeded> {
        if Instant::now() >= deadline {
            return Err(DeadlineExceeded);
        }
        let _ = timeout_at(deadline, self.wait()).await;
        Ok(())
    }
}
