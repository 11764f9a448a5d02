//! Times and durations, as the API writes and reads them.

use std::time::{Duration, UNIX_EPOCH};

use hookgate_config::units::parse_duration;
use hookgate_process::clock::millis;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use utoipa::ToSchema;

/// The last millisecond that RFC 3339 can express.
const LAST: u64 = 253_402_300_799_999;

/// A time in UTC, as in RFC 3339.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ToSchema)]
#[schema(value_type = String, format = DateTime)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Converts a column, in which 0 stands for a missing time.
    pub(crate) fn optional(millis: u64) -> Option<Self> {
        (millis != 0).then_some(Self(millis))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_rfc3339_millis(
            UNIX_EPOCH + Duration::from_millis(self.0.min(LAST)),
        ))
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let time = humantime::parse_rfc3339(&String::deserialize(from)?).ok();
        let time = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        time.map(|time| Self(millis(time))).ok_or_else(|| {
            de::Error::custom("the value must be a time in UTC, such as \"2026-01-31T12:00:00Z\"")
        })
    }
}

/// Returns the time at which a duration such as `24h` ends. The error is a message for the client.
pub(crate) fn after(now: u64, text: &str, max_days: u64) -> Result<Timestamp, String> {
    match parse_duration(text.trim()) {
        Some(duration) if duration <= Duration::from_hours(24 * max_days) => Ok(Timestamp(now + millis(duration))),
        Some(_) if max_days == 1 => Err("the value must be at most 24 hours".into()),
        Some(_) => Err(format!("the value must be at most {max_days} days")),
        None => Err("the value is not a duration\nhint: write a number with a unit, such as \"12h\" or \"7days\"".into()),
    }
}
