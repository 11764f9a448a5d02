//! Detects a flood of rejected requests at one source, and counts those since its latest genuine delivery.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use hookgate_telemetry::OutcomeLabel;

/// The milliseconds in which one rejection drains from the bucket, which allows 100 per second.
const REJECTION_COST_MS: u64 = 10;

/// The level above which the source is flooded. The bucket holds twice as much, so the state ends a second after the flood.
const FLOOD_THRESHOLD: u64 = 100 * REJECTION_COST_MS;

/// A leaky bucket that each rejection fills, and each other request drains. A few forged requests therefore cannot slow down
/// a busy source. Times are milliseconds on the monotonic clock.
#[derive(Debug, Default)]
pub struct RejectionRate {
    /// The time at which the bucket is empty, or 0 if it is known to be. A healthy source then reads no clock and writes nothing.
    empty_at: AtomicU64,
    /// The fields of the current [`RejectionStreak`].
    streak_deliveries: AtomicU64,
    streak_since: AtomicU64,
}

/// The deliveries that a source has rejected since it last accepted one from its provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RejectionStreak {
    /// Their number.
    pub deliveries: u64,
    /// The arrival of the first, in milliseconds since the Unix epoch.
    pub since: u64,
}

impl RejectionRate {
    /// Continues or ends the streak with a request's outcome. A test event is no request, so it does neither.
    pub fn record_outcome(&self, outcome: OutcomeLabel, received_at: u64) {
        match outcome {
            OutcomeLabel::Handshake | OutcomeLabel::InFlight => {}
            OutcomeLabel::Accepted | OutcomeLabel::Duplicate => {
                // Unlike a write, a read does not move the cache line between cores.
                if self.streak_deliveries.load(Relaxed) > 0 {
                    self.streak_deliveries.store(0, Relaxed);
                }
            }
            OutcomeLabel::Rejected
            | OutcomeLabel::TooLarge
            | OutcomeLabel::TooSlow
            | OutcomeLabel::Unavailable
            | OutcomeLabel::PluginFault
            | OutcomeLabel::Overloaded => {
                if self.streak_deliveries.fetch_add(1, Relaxed) == 0 {
                    self.streak_since.store(received_at, Relaxed);
                }
            }
        }
    }

    /// Returns the current streak, if the latest request was rejected.
    pub fn streak(&self) -> Option<RejectionStreak> {
        let deliveries = self.streak_deliveries.load(Relaxed);
        (deliveries > 0).then(|| RejectionStreak {
            deliveries,
            since: self.streak_since.load(Relaxed),
        })
    }

    pub(super) fn inherit_streak(&self, before: &Self) {
        if let Some(streak) = before.streak() {
            self.streak_since.store(streak.since, Relaxed);
            self.streak_deliveries.store(streak.deliveries, Relaxed);
        }
    }

    pub(crate) fn is_flood(&self, now: impl Fn() -> u64) -> bool {
        let empty_at = self.empty_at.load(Relaxed);
        empty_at > 0 && empty_at > now() + FLOOD_THRESHOLD
    }

    pub(crate) fn record(&self, is_rejected: bool, now: impl Fn() -> u64) {
        let _ = self.empty_at.fetch_update(Relaxed, Relaxed, |empty_at| {
            let now = (is_rejected || empty_at > 0).then(&now)?;
            Some(match is_rejected {
                true => (empty_at.max(now) + REJECTION_COST_MS).min(now + 2 * FLOOD_THRESHOLD),
                false if empty_at > now + REJECTION_COST_MS => empty_at - REJECTION_COST_MS,
                false => 0,
            })
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_begins_after_100_rejections_and_ends_a_second_after_the_last() {
        let rate = RejectionRate::default();
        for count in 0..1000 {
            assert_eq!(rate.is_flood(|| 5000), count > 100);
            rate.record(true, || 5000);
        }
        assert!(rate.is_flood(|| 5999) && !rate.is_flood(|| 6000));
    }

    #[test]
    fn rejections_that_are_slow_or_no_majority_are_not_a_flood() {
        let slow_rate = RejectionRate::default();
        let mixed_rate = RejectionRate::default();
        for count in 0..1000 {
            slow_rate.record(true, || count * REJECTION_COST_MS);
            mixed_rate.record(count % 2 == 0, || 0);
            assert!(
                !slow_rate.is_flood(|| count * REJECTION_COST_MS) && !mixed_rate.is_flood(|| 0)
            );
        }
    }
}
