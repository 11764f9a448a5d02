//! Manages the retention of rows in `processed_events`, the table that records which events a destination has
//! processed.
//!
//! If a row is deleted while its event can still be redelivered, the event may be processed twice.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hookgate_config::units::format_duration;

use crate::failure::Failure;

/// How long after processing an event can be redelivered. The total is the sum of the times that a duplicate can wait
/// in each place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Horizon {
    /// The queue's retention period. Defaults to 14 days, the maximum that SQS allows.
    pub queue_retention: Duration,
    /// The dead-letter queue's retention period. Defaults to 14 days.
    pub dead_letter_retention: Duration,
    /// The longest time that a key stays parked. Defaults to 30 days.
    pub parking_age: Duration,
    /// The longest time for which a provider retries a webhook. Defaults to 23 days, the retry period of Amazon SNS.
    pub retry_window: Duration,
}

impl Default for Horizon {
    fn default() -> Self {
        let days = |days: u64| Duration::from_hours(days * 24);
        Self {
            queue_retention: days(14),
            dead_letter_retention: days(14),
            parking_age: days(30),
            retry_window: days(23),
        }
    }
}

impl Horizon {
    /// A horizon in which every duration is zero, for use when nothing has been observed.
    #[doc(hidden)]
    pub const ZERO: Self = Self {
        queue_retention: Duration::ZERO,
        dead_letter_retention: Duration::ZERO,
        parking_age: Duration::ZERO,
        retry_window: Duration::ZERO,
    };

    fn parts(&self) -> [Duration; 4] {
        [
            self.queue_retention,
            self.dead_letter_retention,
            self.parking_age,
            self.retry_window,
        ]
    }

    /// Returns the total time during which an event can be redelivered.
    #[doc(hidden)]
    pub fn sum(&self) -> Duration {
        let parts = self.parts().into_iter();
        parts.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Returns the field-by-field maximum of two horizons.
    #[doc(hidden)]
    #[must_use]
    pub fn max(&self, other: &Self) -> Self {
        Self {
            queue_retention: self.queue_retention.max(other.queue_retention),
            dead_letter_retention: self.dead_letter_retention.max(other.dead_letter_retention),
            parking_age: self.parking_age.max(other.parking_age),
            retry_window: self.retry_window.max(other.retry_window),
        }
    }

    /// Returns an error message that lists the durations if `ttl` is not longer than their sum.
    #[doc(hidden)]
    pub fn ttl_error(&self, ttl: Duration) -> Option<String> {
        let [queue, dead, parking, provider] = self.parts().map(format_in_days);
        (ttl <= self.sum()).then(|| {
            format!(
                "{} is not longer than the {} during which an event can be redelivered: {queue} in the queue + \
                 {dead} in the dead-letter queue + {parking} parked + {provider} of a provider's retries\n\
                 hint: raise `processed_ttl`, or lower the durations in `horizon` that are shorter in your setup",
                format_in_days(ttl),
                format_in_days(self.sum()),
            )
        })
    }
}

/// Formats a duration with days as the largest unit, so that readers can check the sum.
fn format_in_days(time: Duration) -> String {
    let days = time.as_secs() / 86_400;
    let remainder = Duration::from_secs(time.as_secs() % 86_400);
    let days = format!("{days}day{}", if days == 1 { "" } else { "s" });
    match (time == remainder, remainder.is_zero()) {
        (true, _) => format_duration(remainder),
        (false, true) => days,
        (false, false) => days + &format_duration(remainder),
    }
}

/// A handle to one destination's rows in `processed_events`.
#[derive(Clone)]
pub struct Processed {
    /// The table that holds the rows.
    pub table: Arc<dyn ProcessedTable>,
    /// The destination's name in the rows.
    pub destination: String,
}

/// The table `processed_events` of one database.
#[async_trait]
pub trait ProcessedTable: Send + Sync {
    /// Returns an error message if the TTL is too short. `seen` contains the observed queue retention periods and
    /// parking age.
    fn ttl_error(&self, seen: &Horizon) -> Option<String>;

    /// Deletes a destination's rows that are older than both the TTL and the horizon. Returns their number.
    async fn prune(&self, destination: &str, seen: &Horizon) -> Result<u64, Failure>;
}
