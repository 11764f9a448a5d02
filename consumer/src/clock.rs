//! The wall clock, for the timestamps of parking records and staged rows.

use std::time::Duration;

use hookgate_process::clock::{Clock as _, SystemClock};

/// Returns the time in milliseconds since the Unix epoch.
#[cfg(not(test))]
pub(crate) fn wall_ms() -> u64 {
    SystemClock.wall_ms()
}

/// Returns the time in milliseconds since the Unix epoch. It advances with tokio's clock if a test has paused that.
#[cfg(test)]
pub(crate) fn wall_ms() -> u64 {
    static START: std::sync::LazyLock<(u64, std::time::Instant)> =
        std::sync::LazyLock::new(|| (SystemClock.wall_ms(), std::time::Instant::now()));
    START.0
        + milliseconds(
            tokio::time::Instant::now()
                .into_std()
                .saturating_duration_since(START.1),
        )
}

pub(crate) fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
