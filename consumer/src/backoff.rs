//! How long to wait before the next attempt: exponential, bounded, with full jitter, so that many events that failed
//! together do not come back together.

use std::time::Duration;

use tokio_retry::strategy::{ExponentialBackoff, jitter};

/// When to try again, and how often.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    /// All attempts, the first one included.
    pub attempts: u32,
    /// The longest wait after the first attempt.
    pub first: Duration,
    /// The longest wait at all.
    pub most: Duration,
}

/// The longest that a destination's `Retry-After` is followed.
pub const MOST_ASKED: Duration = Duration::from_mins(10);

impl Default for Backoff {
    fn default() -> Self {
        Self {
            attempts: 8,
            first: Duration::from_millis(500),
            most: Duration::from_mins(1),
        }
    }
}

/// The retries after conflicts that use no attempt. The other transaction has ended within milliseconds.
pub(crate) const CONFLICTS: Backoff = Backoff {
    attempts: 32,
    first: Duration::from_millis(2),
    most: Duration::from_millis(100),
};

impl Backoff {
    /// Returns how long to wait after so many attempts. What the destination asked for is the least.
    pub fn wait(&self, attempts: u32, asked: Option<Duration>) -> Duration {
        let first = u64::try_from(self.first.as_millis()).unwrap_or(u64::MAX);
        let doubled = ExponentialBackoff::from_millis(2).factor(first);
        let mut bounds = std::iter::once(self.first).chain(doubled);
        let bound = bounds.nth(attempts.saturating_sub(1).min(u64::BITS) as usize);
        let jittered = jitter(bound.unwrap_or(self.most).min(self.most));
        asked.map_or(jittered, |asked| {
            asked.min(MOST_ASKED) + jittered.min(Duration::from_secs(1))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shortest and the longest of many waits, to the nearest second.
    fn range(attempts: u32, asked: Option<u64>) -> (u128, u128) {
        let backoff = Backoff {
            attempts: 5,
            first: Duration::from_secs(1),
            most: Duration::from_secs(10),
        };
        let waits = (0..2_000).map(|_| backoff.wait(attempts, asked.map(Duration::from_secs)));
        let waits = waits.map(|wait| (wait.as_millis() + 500) / 1_000);
        (waits.clone().min().unwrap(), waits.max().unwrap())
    }

    #[test]
    fn waits_double_up_to_the_bound_and_may_be_anything_below() {
        for (attempts, most) in [(1, 1), (2, 2), (3, 4), (4, 8), (5, 10), (u32::MAX, 10)] {
            assert_eq!(range(attempts, None), (0, most));
        }
    }

    #[test]
    fn what_the_destination_asks_for_is_the_least_and_has_a_bound() {
        assert_eq!(range(4, Some(30)), (30, 31));
        assert_eq!(range(1, Some(u64::MAX)), (600, 601));
    }
}
