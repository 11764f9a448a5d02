//! Measures the difference between a backend's clock and the local clock, using the timestamps in the backend's
//! responses.
//!
//! The result is a lower bound. A timestamp that lies anywhere between sending the request and receiving the response
//! counts as zero skew, however slow the call was.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// The most recently measured skew of one backend's clock.
#[derive(Debug)]
pub struct ClockSkew {
    backend: &'static str,
    /// The minimum number of milliseconds by which the backend's clock is ahead. Negative if it is behind.
    ahead_ms: AtomicI64,
}

impl ClockSkew {
    /// Creates a tracker for the named backend. The skew is zero until the first measurement.
    pub fn new(backend: &'static str) -> Self {
        Self {
            backend,
            ahead_ms: AtomicI64::new(0),
        }
    }

    /// Returns the backend's name in logs and metrics.
    pub fn backend(&self) -> &'static str {
        self.backend
    }

    /// Records the backend's timestamp `stamp`, which is accurate to `resolution`. By the local clock, the request was
    /// sent at `sent_at` and the response arrived at `received_at`. All times are in milliseconds since the Unix epoch.
    pub fn observe(&self, sent_at: u64, received_at: u64, stamp: u64, resolution: Duration) {
        let resolution = u64::try_from(resolution.as_millis()).unwrap_or(u64::MAX);
        let ahead_ms = stamp.saturating_sub(received_at);
        let behind_ms = sent_at.saturating_sub(stamp.saturating_add(resolution));
        let ms = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        self.ahead_ms
            .store(ms(ahead_ms) - ms(behind_ms), Ordering::Relaxed);
    }

    /// Returns the absolute skew that was measured at the last response.
    pub fn magnitude(&self) -> Duration {
        Duration::from_millis(self.ahead_ms.load(Ordering::Relaxed).unsigned_abs())
    }

    /// Returns the number of seconds by which the backend's clock was ahead. Negative if it was behind.
    pub fn ahead_seconds(&self) -> f64 {
        #[allow(
            clippy::cast_precision_loss,
            reason = "52 bits of milliseconds are enough for a metric"
        )]
        let ms = self.ahead_ms.load(Ordering::Relaxed) as f64;
        ms / 1000.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const EXACT_RESOLUTION: Duration = Duration::ZERO;

    #[test]
    fn a_timestamp_within_the_call_does_not_count_as_skew() {
        let skew = ClockSkew::new("redis");
        for stamp in [10_000, 10_900, 11_000] {
            skew.observe(10_000, 11_000, stamp, EXACT_RESOLUTION);
            assert_eq!(skew.magnitude(), Duration::ZERO);
        }
    }

    #[test]
    fn rounding_to_seconds_does_not_count_as_skew() {
        let skew = ClockSkew::new("sqs");
        skew.observe(10_999, 11_005, 10_000, SECOND);
        assert_eq!(skew.magnitude(), Duration::ZERO);
        skew.observe(12_500, 12_505, 10_000, SECOND);
        assert_eq!(
            (skew.magnitude(), skew.ahead_seconds()),
            (Duration::from_millis(1500), -1.5)
        );
    }

    #[test]
    fn a_fast_clock_is_distinguished_from_a_slow_one() {
        let skew = ClockSkew::new("redis");
        skew.observe(10_000, 10_010, 13_010, EXACT_RESOLUTION);
        assert_eq!((skew.magnitude(), skew.ahead_seconds()), (3 * SECOND, 3.0));
        skew.observe(10_000, 10_010, 7_000, EXACT_RESOLUTION);
        assert_eq!((skew.magnitude(), skew.ahead_seconds()), (3 * SECOND, -3.0));
    }
}
