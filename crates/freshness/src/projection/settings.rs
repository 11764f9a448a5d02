//! The bounds of waiting, of lag, and of the write model's load.
//!
//! They are checked once, at the start. No setting makes a read wait for more than 500 ms.

use std::time::Duration;

use crate::error::StartError;
use crate::settings::within;

/// A longer wait would only hide a projection that is too slow.
const LONGEST_WAIT: Duration = Duration::from_millis(500);

/// The bounds of a [`Projection`](super::Projection). Change fields of [`Settings::default`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Settings {
    /// The longest that a read waits for the projection. Default, and at most, 500 ms.
    pub max_wait: Duration,
    /// The lag past which the alarm is raised. Default 1 minute; 1 ms to 1 hour.
    pub max_lag: Duration,
    /// The time between two questions for the lag. Default 1 s; 1 ms to 1 minute.
    pub poll_interval: Duration,
    /// The time after which a merge, or a question for the lag, has failed. Default 1 s; 1 ms to 1 minute.
    pub timeout: Duration,
    /// The share of all reads that are merged at most. Default 0.1; 0 to 1.
    pub merge_share: f64,
    /// The merges a second beyond that share. Default 100.
    pub merge_rate: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_wait: LONGEST_WAIT,
            max_lag: Duration::from_mins(1),
            poll_interval: Duration::from_secs(1),
            timeout: Duration::from_secs(1),
            merge_share: 0.1,
            merge_rate: 100,
        }
    }
}

impl Settings {
    pub(super) fn check(&self) -> Result<(), StartError> {
        let (millisecond, minute) = (Duration::from_millis(1), Duration::from_mins(1));
        within("max_wait", self.max_wait, Duration::ZERO, LONGEST_WAIT)?;
        within("max_lag", self.max_lag, millisecond, 60 * minute)?;
        within("poll_interval", self.poll_interval, millisecond, minute)?;
        within("timeout", self.timeout, millisecond, minute)?;
        within("merge_share", self.merge_share, 0.0, 1.0)
    }
}
