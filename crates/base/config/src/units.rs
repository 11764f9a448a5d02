//! Parses times, durations, sizes and rates, for the configuration files, the flags and the API.
//!
//! A duration or size is a string with a unit. A bare number is rejected with a hint that shows the likely unit.

pub mod flag;
mod moment;
mod rate;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use bytesize::ByteSize;
use serde::de::{Deserialize, Deserializer, Error, Visitor};

pub use moment::{Moment, Period};
pub use rate::EventRate;

/// The longest accepted duration, about 1000 years. The limit prevents overflow when a duration is added to the current
/// time.
pub const MAX_DURATION: Duration = Duration::from_secs(1000 * 366 * 24 * 60 * 60);

/// A duration of at most [`MAX_DURATION`], written as `"300s"` or `"5m"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time(pub Duration);

/// A number of bytes, written as `"1MiB"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Size(pub usize);

/// A number of bytes per second, written as `"1KiB/s"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate(pub usize);

/// A duration, or `"auto"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ttl {
    /// The program chooses the duration.
    Auto,
    /// The configuration specifies the duration.
    Fixed(Duration),
}

impl Time {
    /// Creates a duration from whole seconds.
    pub const fn seconds(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }
}

/// A value that is written as a string with a unit.
trait Quantity: Sized {
    const EXPECTED: &'static str;
    /// The unit to suggest when the configuration has a bare number.
    const UNIT: &'static str;
    const EXAMPLES: &'static str;

    fn parse(text: &str) -> Option<Self>;
}

/// Parses a duration such as `5m` or `2 Hours`. Units ignore case, but `M` is rejected as ambiguous.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if ambiguous_unit(text).is_some() {
        return None;
    }
    let text = text.trim().to_ascii_lowercase();
    // humantime panics if a sum of several parts is exactly 2^64 seconds.
    std::panic::catch_unwind(|| humantime::parse_duration(&text).ok()).ok()?
}

/// Splits text wherever a run of letters starts or ends.
pub fn split_letter_runs(text: &str) -> impl Iterator<Item = &str> {
    text.as_bytes()
        .chunk_by(|a, b| a.is_ascii_alphabetic() == b.is_ascii_alphabetic())
        .flat_map(str::from_utf8)
}

/// Returns the advice for a duration, age or rate that has the unit `M`.
pub fn ambiguous_unit(text: &str) -> Option<&'static str> {
    split_letter_runs(text)
        .any(|word| word == "M")
        .then_some("`M` is ambiguous: write `m` for minutes, or `months` for months")
}

impl Quantity for Time {
    const EXPECTED: &'static str = "a duration";
    const UNIT: &'static str = "s";
    const EXAMPLES: &'static str = "\"500ms\" or \"5m\"";

    fn parse(text: &str) -> Option<Self> {
        let duration = parse_duration(text)?;
        (duration <= MAX_DURATION).then_some(Self(duration))
    }
}

impl Quantity for Size {
    const EXPECTED: &'static str = "a size";
    const UNIT: &'static str = "B";
    const EXAMPLES: &'static str = "\"512KiB\" or \"1MiB\"";

    fn parse(text: &str) -> Option<Self> {
        let size: ByteSize = text.parse().ok()?;
        usize::try_from(size.as_u64()).ok().map(Self)
    }
}

impl Quantity for Rate {
    const EXPECTED: &'static str = "a rate";
    const UNIT: &'static str = "B/s";
    const EXAMPLES: &'static str = "\"512B/s\" or \"1KiB/s\"";

    fn parse(text: &str) -> Option<Self> {
        Size::parse(text.strip_suffix("/s")?).map(|size| Self(size.0))
    }
}

impl Quantity for Ttl {
    const EXPECTED: &'static str = "a duration or \"auto\"";
    const UNIT: &'static str = Time::UNIT;
    const EXAMPLES: &'static str = "\"12h\" or \"20days\"";

    fn parse(text: &str) -> Option<Self> {
        match text {
            "auto" => Some(Self::Auto),
            _ => Time::parse(text).map(|time| Self::Fixed(time.0)),
        }
    }
}

struct QuantityVisitor<Q>(std::marker::PhantomData<Q>);

impl<Q: Quantity> QuantityVisitor<Q> {
    fn missing_unit_error<E: Error>(number: impl fmt::Display) -> E {
        let unit = Q::UNIT;
        let examples = Q::EXAMPLES;
        E::custom(format!(
            "{number} has no unit\nhint: write \"{number}{unit}\", or use another unit, as in {examples}"
        ))
    }
}

impl<Q: Quantity> Visitor<'_> for QuantityVisitor<Q> {
    type Value = Q;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, such as {}", Q::EXPECTED, Q::EXAMPLES)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Q, E> {
        if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
            return Err(Self::missing_unit_error(text));
        }
        Q::parse(text).ok_or_else(|| {
            let examples = format!("write it as {}", Q::EXAMPLES);
            let hint = ambiguous_unit(text).filter(|_| Q::UNIT == Time::UNIT);
            let hint = hint.unwrap_or(&examples);
            E::custom(format!("{text:?} is not {}\nhint: {hint}", Q::EXPECTED))
        })
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Q, E> {
        Err(Self::missing_unit_error(number))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Q, E> {
        Err(Self::missing_unit_error(number))
    }
}

macro_rules! deserialize_with_unit {
    ($($quantity:ty),*) => {$(
        impl<'de> Deserialize<'de> for $quantity {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                from.deserialize_any(QuantityVisitor::<Self>(std::marker::PhantomData))
            }
        }
    )*};
}

deserialize_with_unit!(Time, Size, Rate, Ttl);

/// Formats a duration in the syntax of the configuration file.
pub fn format_duration(duration: Duration) -> String {
    // Durations under ten minutes are shown in seconds, the usual unit for leases and the deduplication window.
    match duration.subsec_nanos() {
        0 if duration.as_secs() < 600 => format!("{}s", duration.as_secs()),
        _ => humantime::format_duration(duration)
            .to_string()
            .replace(' ', ""),
    }
}
