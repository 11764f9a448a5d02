//! Computes the delay before a retry: capped exponential backoff with full jitter, so that events that failed together
//! are not retried together.

use std::time::Duration;

use tokio_retry::strategy::ExponentialBackoff;

/// The retry policy: how many attempts to make and how long to wait between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    /// The maximum number of attempts, including the first.
    pub attempts: u32,
    /// The maximum delay after the first attempt. It doubles with each further attempt.
    pub first: Duration,
    /// The upper limit for the doubled delay.
    pub most: Duration,
}

/// The longest `Retry-After` delay that is honoured. Longer delays are reduced to this value.
pub const MOST_ASKED: Duration = Duration::from_mins(10);

/// The default of `retry.max_age`.
pub const MAX_AGE: Duration = Duration::from_hours(72);

impl Default for Backoff {
    fn default() -> Self {
        Self {
            attempts: 8,
            first: Duration::from_millis(500),
            most: Duration::from_mins(1),
        }
    }
}

/// The retry policy for transaction conflicts. These retries do not count as attempts, and the delays are short because
/// the other transaction usually finishes within milliseconds.
pub const CONFLICT_BACKOFF: Backoff = Backoff {
    attempts: 32,
    first: Duration::from_millis(2),
    most: Duration::from_millis(100),
};

impl Backoff {
    /// Returns the delay after `attempts` failed attempts. If the destination requested a delay (`retry_after`), the result
    /// is that delay, capped at [`MOST_ASKED`], plus up to one second of jitter.
    pub fn wait(&self, attempts: u32, retry_after: Option<Duration>) -> Duration {
        let first = u64::try_from(self.first.as_millis()).unwrap_or(u64::MAX);
        let exponential = ExponentialBackoff::from_millis(2).factor(first);
        let mut delay_bounds = std::iter::once(self.first).chain(exponential);
        let bound = delay_bounds.nth(attempts.saturating_sub(1).min(u64::BITS) as usize);
        let jittered_delay = bound
            .unwrap_or(self.most)
            .min(self.most)
            .mul_f64(fastrand::f64());
        retry_after.map_or(jittered_delay, |retry_after| {
            retry_after.min(MOST_ASKED) + jittered_delay.min(Duration::from_secs(1))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples many delays and returns the shortest and the longest, rounded to seconds.
    fn delay_range(attempts: u32, retry_after: Option<u64>) -> (u128, u128) {
        let backoff = Backoff {
            attempts: 5,
            first: Duration::from_secs(1),
            most: Duration::from_secs(10),
        };
        let waits =
            (0..2_000).map(|_| backoff.wait(attempts, retry_after.map(Duration::from_secs)));
        let waits = waits.map(|wait| (wait.as_millis() + 500) / 1_000);
        (waits.clone().min().unwrap(), waits.max().unwrap())
    }

    #[test]
    fn delays_double_up_to_the_maximum_with_full_jitter() {
        for (attempts, max_delay) in [(1, 1), (2, 2), (3, 4), (4, 8), (5, 10), (u32::MAX, 10)] {
            assert_eq!(delay_range(attempts, None), (0, max_delay));
        }
    }

    #[test]
    fn retry_after_sets_the_minimum_delay_and_is_capped() {
        assert_eq!(delay_range(4, Some(30)), (30, 31));
        assert_eq!(delay_range(1, Some(u64::MAX)), (600, 601));
    }
}
