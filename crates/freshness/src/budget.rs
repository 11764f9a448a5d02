//! Limits how many reads fall back to the primary, using a token bucket that refills with every read and over time.
//!
//! Over any period, the primary serves at most `BURST + share * reads + rate * seconds` reads. A read that a replica
//! serves only increments a counter and takes no lock. Projections limit their merges with the same kind of budget.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

/// The capacity of the bucket, in reads.
const BURST: f64 = 100.0;

#[derive(Debug)]
pub(crate) struct Budget {
    share: f64,
    rate: f64,
    reads: AtomicU64,
    bucket: Mutex<Bucket>,
}

#[derive(Debug)]
struct Bucket {
    credit: f64,
    /// The read count at the last refill. `at` is the time of that refill.
    reads: u64,
    at: Instant,
}

impl Budget {
    pub fn new(share: f64, rate: u32, now: Instant) -> Self {
        Self {
            share,
            rate: rate.into(),
            reads: AtomicU64::new(0),
            bucket: Mutex::new(Bucket {
                credit: BURST,
                reads: 0,
                at: now,
            }),
        }
    }

    /// Counts a read. Call this only after the read has been routed: if the reads of a burst were counted before they
    /// wait for a replica, their credit would overflow the bucket and be lost.
    pub fn count_read(&self) {
        self.reads.fetch_add(1, Relaxed);
    }

    /// Spends the credit for one read on the primary. Returns `false` if the budget is exhausted.
    pub fn take(&self, now: Instant) -> bool {
        self.take_above(0.0, now)
    }

    /// Like [`Self::take`], but for a read with an untrusted token. Any client can send such tokens, so these reads
    /// must leave half of the bucket for the others.
    pub fn take_for_untrusted(&self, now: Instant) -> bool {
        self.take_above(BURST / 2.0, now)
    }

    #[allow(clippy::cast_precision_loss, reason = "exact below 2^53 reads")]
    fn take_above(&self, reserve: f64, now: Instant) -> bool {
        let mut bucket = self.bucket.lock().unwrap_or_else(PoisonError::into_inner);
        let reads = self.reads.load(Relaxed);
        let earned_tokens = (reads - bucket.reads) as f64 * self.share
            + now.duration_since(bucket.at).as_secs_f64() * self.rate;
        let credit = (bucket.credit + earned_tokens).min(BURST);
        let is_allowed = credit >= reserve + 1.0;
        *bucket = Bucket {
            credit: credit - f64::from(is_allowed),
            reads,
            at: now.max(bucket.at),
        };
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Attempts `reads` reads and returns how many of them the budget allowed.
    fn count_allowed(budget: &Budget, reads: usize, take: impl Fn(&Budget) -> bool) -> usize {
        let allowed_reads = (0..reads).filter(|_| {
            let is_allowed = take(budget);
            budget.count_read();
            is_allowed
        });
        allowed_reads.count()
    }

    #[test]
    fn the_primary_budget_allows_its_burst_share_and_rate_and_is_capped() {
        let now = Instant::now();
        let budget = Budget::new(0.25, 30, now);
        assert_eq!(count_allowed(&budget, 10_001, |b| b.take(now)), 100 + 2500);
        let later = now + Duration::from_secs(2);
        assert_eq!((0..500).filter(|_| budget.take(later)).count(), 60);
        let next_day = now + Duration::from_hours(24);
        assert_eq!((0..500).filter(|_| budget.take(next_day)).count(), 100);
    }

    #[test]
    fn a_primary_share_of_one_rejects_no_read() {
        let now = Instant::now();
        assert_eq!(
            count_allowed(&Budget::new(1.0, 0, now), 10_000, |b| b.take(now)),
            10_000
        );
    }

    #[test]
    fn unverifiable_tokens_use_at_most_half_of_the_burst() {
        let now = Instant::now();
        let budget = Budget::new(0.0, 0, now);
        assert_eq!(
            count_allowed(&budget, 1000, |b| b.take_for_untrusted(now)),
            50
        );
        assert_eq!(count_allowed(&budget, 1000, |b| b.take(now)), 50);
    }
}
