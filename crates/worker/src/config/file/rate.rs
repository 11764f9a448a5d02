//! The value of `max_per_second`.

use std::time::Duration;

use hookgate_config::units::EventRate;
use serde::Deserialize;

/// Longer intervals are reduced to this one, so that a timer cannot overflow.
const MAX_INTERVAL: Duration = Duration::from_hours(365 * 24);

/// A rate, as the time between two requests. Zero means no limit.
#[derive(Clone, Copy, Hash, Deserialize)]
#[serde(from = "EventRate")]
pub struct RequestRate(pub Duration);

impl From<EventRate> for RequestRate {
    fn from(rate: EventRate) -> Self {
        if rate.events <= 0.0 {
            return Self(Duration::ZERO);
        }
        let seconds = rate.per_second().recip().min(MAX_INTERVAL.as_secs_f64());
        Self(Duration::from_secs_f64(seconds))
    }
}
