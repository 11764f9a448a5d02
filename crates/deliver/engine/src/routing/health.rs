//! Tracks for how long this worker's attempts at a destination have been failing. Times are in milliseconds since the Unix
//! epoch.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Failures that are further apart are unrelated. It is longer than the longest `Retry-After`.
pub(crate) const MAX_FAILURE_GAP: u64 = 15 * 60_000;

/// Failed attempts without a delivery between them.
#[derive(Debug, Clone)]
pub(crate) struct FailureStreak {
    pub first_at: u64,
    pub last_at: u64,
    pub error: Option<String>,
    /// Whether a 410 response has paused the destination.
    pub is_gone: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Health {
    delivered_at: AtomicU64,
    streak: Mutex<Option<FailureStreak>>,
}

impl Health {
    fn lock_streak(&self, now: u64) -> MutexGuard<'_, Option<FailureStreak>> {
        let mut streak = self.streak.lock().unwrap_or_else(PoisonError::into_inner);
        streak.take_if(|streak| {
            streak.last_at < self.delivered_at() || streak.last_at + MAX_FAILURE_GAP < now
        });
        streak
    }

    pub fn delivered(&self, now: u64) {
        self.delivered_at.store(now, Relaxed);
    }

    pub fn delivered_at(&self) -> u64 {
        self.delivered_at.load(Relaxed)
    }

    pub fn failed(&self, now: u64, error: Option<String>, is_gone: bool) {
        let mut streak = self.lock_streak(now);
        let (first_at, was_gone) = streak
            .as_ref()
            .map_or((now, false), |streak| (streak.first_at, streak.is_gone));
        *streak = Some(FailureStreak {
            first_at,
            last_at: now,
            error,
            is_gone: is_gone || was_gone,
        });
    }

    /// Returns the failures if they span at least `duration`, or have paused the destination.
    pub fn failing_for(&self, duration: u64, now: u64) -> Option<FailureStreak> {
        self.lock_streak(now).clone().filter(|streak| {
            streak.is_gone || streak.last_at.saturating_sub(streak.first_at) >= duration
        })
    }

    /// Forgets the attempts that are later than `now`, because they cannot be compared with those after the clock was set back.
    pub fn rewind(&self, now: u64) {
        let mut streak = self.lock_streak(now);
        // A destination that a 410 response has paused gets no further attempt that could start a new streak.
        streak.take_if(|streak| streak.first_at.max(streak.last_at) > now && !streak.is_gone);
        if let Some(streak) = streak.as_mut() {
            streak.last_at = streak.last_at.min(now);
        }
        if self.delivered_at() > now {
            self.delivered_at.store(0, Relaxed);
        }
    }

    /// Forgets the failures before a delivery that another worker has made.
    pub fn recovered_elsewhere(&self, at: u64) {
        let mut streak = self.lock_streak(at);
        streak.take_if(|streak| streak.last_at <= at);
        if let Some(streak) = streak.as_mut().filter(|streak| streak.first_at <= at) {
            streak.first_at = streak.last_at;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_by_any_worker_or_a_long_gap_ends_a_failure_streak() {
        let is_failing = |between: fn(&Health), last| {
            let health = Health::default();
            health.failed(10, None, false);
            between(&health);
            health.failed(last, None, false);
            health.failing_for(50, last).is_some()
        };
        assert!(is_failing(|_| {}, 60));
        assert!(!is_failing(|_| {}, 59) && !is_failing(|_| {}, MAX_FAILURE_GAP + 11));
        assert!(!is_failing(|health| health.delivered(20), 60));
        assert!(!is_failing(|health| health.recovered_elsewhere(20), 60));
    }
}
