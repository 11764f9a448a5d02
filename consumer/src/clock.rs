//! The wall clock, for the timestamps of parking records and staged rows.

use hookgate_process::clock::{Clock as _, SystemClock};

/// Returns the time in milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> u64 {
    SystemClock.wall_ms()
}
