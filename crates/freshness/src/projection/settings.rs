//! A projection's limits on waiting time, lag and load on the write model.
//!
//! The settings are validated once, at startup. No setting can make a read wait longer than 500 ms.

use std::time::Duration;

use crate::error::StartError;
use crate::settings::check_range;

/// The upper limit for `max_wait`. A longer wait would only hide the fact that a projection is too slow.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// The settings of a [`Projection`](super::Projection). Start from [`Settings::default`] and change individual fields.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Settings {
    /// The maximum time that a read waits for the projection to catch up. Defaults to 500 ms, which is also the upper
    /// limit.
    pub max_wait: Duration,
    /// The lag above which the alarm is raised. Defaults to 1 minute. Allowed range: 1 ms to 1 hour.
    pub max_lag: Duration,
    /// The interval between lag queries. Defaults to 1 s. Allowed range: 1 ms to 1 minute.
    pub poll_interval: Duration,
    /// The timeout for a merge or a lag query. Defaults to 1 s. Allowed range: 1 ms to 1 minute.
    pub timeout: Duration,
    /// The maximum fraction of all reads that may be served by a merge. Defaults to 0.1. Allowed range: 0 to 1.
    pub merge_share: f64,
    /// The number of merges per second that are allowed in addition to `merge_share`. Defaults to 100.
    pub merge_rate: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_wait: MAX_WAIT,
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
        let millisecond = Duration::from_millis(1);
        let minute = Duration::from_mins(1);
        check_range("max_wait", self.max_wait, Duration::ZERO, MAX_WAIT)?;
        check_range("max_lag", self.max_lag, millisecond, 60 * minute)?;
        check_range("poll_interval", self.poll_interval, millisecond, minute)?;
        check_range("timeout", self.timeout, millisecond, minute)?;
        check_range("merge_share", self.merge_share, 0.0, 1.0)
    }
}
