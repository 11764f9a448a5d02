//! The filter with which an operator selects parked keys.

use std::time::UNIX_EPOCH;

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use serde::{Deserialize, Serialize};

use crate::clock::wall_ms;
use crate::event::Event;
use crate::route::fits;

/// Selects parked keys. A key must match all of the criteria that are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
pub struct KeyFilter {
    /// Select only this key, written as `parked list` prints it
    #[arg(long)]
    pub key: Option<String>,
    /// Select only keys of this source; `*` matches any text
    #[arg(long, value_name = "TENANT/SOURCE")]
    pub source: Option<String>,
    /// Select only keys whose first event has this type; `*` matches any text
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<String>,
    /// Select only keys parked at or after this time: 2026-01-31T12:00:00Z, 2026-01-31, or an age such as 7d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub since: Option<u64>,
    /// Select only keys parked before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<u64>,
}

/// Parses a timestamp, a date or an age into milliseconds since the Unix epoch. The default time zone is UTC.
pub fn parse_time(text: &str) -> Result<u64, &'static str> {
    let ms = |time: std::time::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    if let Some(ago) = hookgate_config::units::parse_duration(text.trim()) {
        return Ok(wall_ms().saturating_sub(ms(ago)));
    }
    let text = text.trim().to_ascii_uppercase().replacen(' ', "T", 1);
    let endings = ["", "Z", ":00Z", "T00:00:00Z"].iter();
    let at = endings
        .flat_map(|ending| {
            DateTime::from_str(
                &format!("{text}{ending}"),
                DateTimeFormat::DateTimeWithOffset,
            )
        })
        .find_map(|at| std::time::SystemTime::try_from(at).ok())
        .ok_or("write a time as 2026-01-31T12:00:00Z, a date as 2026-01-31, or an age as 7d")?;
    Ok(at.duration_since(UNIX_EPOCH).map_or(0, ms))
}

impl KeyFilter {
    pub(super) fn has_source(&self, event: &Event) -> bool {
        let (wanted, source) = (
            self.source.as_deref(),
            event.source().trim_start_matches('/'),
        );
        wanted.is_none_or(|wanted| fits(wanted.trim_start_matches('/'), source))
    }

    pub(super) fn has_kind(&self, event: &Event) -> bool {
        self.kind
            .as_deref()
            .is_none_or(|wanted| fits(wanted, event.kind()))
    }

    pub(super) fn has_time(&self, at: u64) -> bool {
        self.since.is_none_or(|since| at >= since) && self.until.is_none_or(|until| at < until)
    }

    /// Returns whether no criteria are set, so that all keys match.
    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_people_type_it() {
        for text in [
            "2026-01-31T00:00:00Z",
            "2026-01-31t00:00:00.000z",
            "2026-01-31 00:00:00",
            "2026-01-31 00:00",
            " 2026-01-31 ",
            "2026-01-31T01:00:00+01:00",
        ] {
            assert_eq!(parse_time(text), Ok(1_769_817_600_000), "{text}");
        }
        let then = parse_time("7d").unwrap();
        assert_eq!((wall_ms() - then) / 3_600_000, 7 * 24);
        for text in ["", "yesterday", "2026", "2026-02-30"] {
            assert!(
                parse_time(text).unwrap_err().starts_with("write a time"),
                "{text}"
            );
        }
    }
}
