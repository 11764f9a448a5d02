//! Parses and prints the times in commands.

use std::time::{Duration, UNIX_EPOCH};

use hookgate_config::units::{Moment, flag};
use hookgate_process::clock::{Clock as _, SystemClock};

pub(super) fn parse_time(text: &str) -> Result<Moment, &'static str> {
    flag::time(text, SystemClock.wall_ms())
}

pub(super) fn format_time(ms: u64) -> String {
    // RFC 3339 ends with the year 9999.
    humantime::format_rfc3339_millis(
        UNIX_EPOCH + Duration::from_millis(ms.min(253_402_300_799_999)),
    )
    .to_string()
}
