//! Parses points in time, and the periods between them. The default time zone is UTC.

use std::time::{Duration, UNIX_EPOCH};

use super::{ambiguous_unit, parse_duration};

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

/// A point in time that a user has typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Milliseconds since the Unix epoch. Earlier times are 0.
    pub millis: u64,
    /// Whether the user named a day without a time of day.
    is_day: bool,
}

impl Moment {
    /// The last millisecond that RFC 3339 can express.
    pub const LAST: u64 = 253_402_300_799_999;

    /// Parses an [absolute](Self::parse_absolute) time, or one relative to `now`, such as `today`, `7d` or `2 hours ago`.
    pub fn parse(text: &str, now: u64) -> Result<Self, &'static str> {
        if let Some(advice) = ambiguous_unit(text) {
            return Err(advice);
        }
        let text = text.trim();
        let start_of_today = now - now % DAY;
        match text.to_ascii_lowercase().as_str() {
            "now" | "just now" => Some(Self::exact(now)),
            "yesterday" => Some(Self::day(start_of_today.saturating_sub(DAY))),
            "today" => Some(Self::day(start_of_today)),
            "tomorrow" => Some(Self::day(start_of_today + DAY)),
            lower => {
                let age = lower.strip_suffix(" ago").unwrap_or(lower);
                parse_duration(age).map(|age| Self::exact(now.saturating_sub(millis(age))))
            }
        }
        .or_else(|| Self::parse_absolute(text))
        .ok_or("write a time as 2026-01-31T12:00:00Z or as Unix time, a date as 2026-01-31 or today, or an age as 7d")
    }

    /// Parses a date with an optional time of day and offset, or Unix time in seconds or milliseconds.
    pub fn parse_absolute(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_uppercase();
        parse_unix_time(&text)
            .map(Self::exact)
            .or_else(|| parse_calendar_time(&text))
    }

    /// Returns a warning, with a hint on its second line, if a valid time may not mean what was intended.
    pub fn warning(text: &str) -> Option<&'static str> {
        (text.trim() == "0").then_some("`0` is an age, so it means now\nhint: leave the value out for no limit, or write `now`")
    }

    fn day(millis: u64) -> Self {
        Self {
            millis,
            is_day: true,
        }
    }

    /// Converts milliseconds since the Unix epoch.
    pub fn exact(millis: u64) -> Self {
        Self {
            millis,
            is_day: false,
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Accepts only times from 2001 to 2286, so that `3600`, `20260131` and `202601311200` are not mistaken for Unix time.
fn parse_unix_time(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    match whole.len() {
        _ if !is_digits(whole) || !is_digits(fraction) => None,
        10 => format!("{whole}{fraction:0<3.3}").parse().ok(),
        13 => whole.parse().ok(),
        _ => None,
    }
}

fn parse_calendar_time(text: &str) -> Option<Moment> {
    let (date, rest) = text.split_at_checked(10)?;
    if rest.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let rest = rest.strip_prefix(['T', '_']).unwrap_or(rest).trim_start();
    let zone = rest.trim_start_matches(|c| matches!(c, '0'..='9' | ':' | '.'));
    let time_of_day = rest.strip_suffix(zone)?;
    let full_clock = match time_of_day.split_once(':') {
        None if time_of_day.is_empty() => "00:00:00".to_owned(),
        None => return None,
        Some((hours, minutes)) if minutes.len() == 2 => format!("{hours:0>2}:{minutes}:00"),
        Some((hours, rest)) => format!("{hours:0>2}:{rest}"),
    };
    // humantime rejects years before 1970. Such a date is validated 2000 years later, when the calendar is the same.
    let (year, day) = date
        .split_at_checked(4)
        .filter(|(year, _)| is_digits(year))?;
    let year: u32 = year.parse().ok()?;
    let is_early = year < 1970;
    let year = if is_early { year + 2000 } else { year };
    let local_time = humantime::parse_rfc3339(&format!("{year}{day}T{full_clock}Z")).ok()?;
    let utc = to_utc(
        millis(local_time.duration_since(UNIX_EPOCH).ok()?),
        zone.trim(),
    )?;
    Some(Moment {
        millis: if is_early { 0 } else { utc.min(Moment::LAST) },
        is_day: time_of_day.is_empty(),
    })
}

/// Applies a zone such as `Z`, `UTC`, `+01:00` or `-0800`. The `+` may be missing, because in a query it becomes a space.
fn to_utc(local: u64, zone: &str) -> Option<u64> {
    let offset = zone
        .strip_prefix("UTC")
        .or_else(|| zone.strip_prefix("GMT"))
        .unwrap_or(zone)
        .trim_start();
    if offset.is_empty() || zone == "Z" {
        return Some(local);
    }
    let digits = offset.strip_prefix(['+', '-']).unwrap_or(offset);
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    let parse_below = |text: &str, limit| {
        text.parse::<u64>()
            .ok()
            .filter(|number| is_digits(text) && text.len() <= 2 && *number < limit)
    };
    let offset_ms = (parse_below(hours, 24)? * 60 + parse_below(minutes, 60)?) * MINUTE;
    Some(if offset.starts_with('-') {
        local + offset_ms
    } else {
        local.saturating_sub(offset_ms)
    })
}

/// The period that a search selects, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// The start, which is included.
    pub since: Option<u64>,
    /// The end, which is excluded.
    pub until: Option<u64>,
}

impl Period {
    /// A day stands for its start, except that the same day at both ends selects that whole day.
    pub fn new(since: Option<Moment>, until: Option<Moment>) -> Self {
        let end = |end: Moment| {
            if end.is_day && since == until {
                (end.millis + DAY).min(Moment::LAST)
            } else {
                end.millis
            }
        };
        Self {
            since: since.map(|start| start.millis),
            until: until.map(end),
        }
    }

    /// Returns a warning, with a hint on its second line, if nothing can be in the period.
    pub fn warning(self) -> Option<&'static str> {
        (self.since? >= self.until?).then_some(
            "the period does not end after its start, so nothing can match\n\
             hint: a date means the start of that day, and an age counts back from now",
        )
    }
}
