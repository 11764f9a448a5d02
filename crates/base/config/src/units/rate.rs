//! Parses a rate of events, such as `100` or `600/m`.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};

use super::{ambiguous_unit, parse_duration};

/// A smaller difference between two rates is an error of floating-point arithmetic.
const RATE_EPSILON: f64 = 1e-9;

/// A number of events per period of time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct EventRate {
    /// The number of events, from 0 to `u32::MAX`.
    pub events: f64,
    /// The period, which is greater than zero.
    pub period: Duration,
}

impl EventRate {
    /// Parses a number of events per second, or a number with a period, such as `600/m` or `30 per 10 minutes`.
    fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase().replace(" per ", "/");
        let (events, period) = text.split_once('/').unwrap_or((&text, "s"));
        let events = events.trim().parse().ok()?;
        let period = parse_duration(period).or_else(|| parse_duration(&format!("1{period}")))?;
        let is_valid = (0.0..=f64::from(u32::MAX)).contains(&events) && !period.is_zero();
        is_valid.then_some(Self { events, period })
    }

    /// Parses the limit of a replay or retry, which is stored as whole events per second, with 0 for no limit. A fraction
    /// is rounded down, so that the limit is never exceeded.
    pub fn parse_whole(text: &str) -> Result<u32, &'static str> {
        let rate: Self = text.parse()?;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the cast rounds down and saturates"
        )]
        match (rate.per_second() + RATE_EPSILON) as u32 {
            0 if rate.events > 0.0 => {
                Err("the rate must be at least 1 per second, or 0 for no limit")
            }
            whole => Ok(whole),
        }
    }

    /// Returns a warning, with a hint on its second line, if [`Self::parse_whole`] changes the rate.
    pub fn whole_warning(text: &str) -> Option<&'static str> {
        let rounding_loss =
            Self::parse(text)?.per_second() - f64::from(Self::parse_whole(text).ok()?);
        (rounding_loss > RATE_EPSILON)
            .then_some("the rate is rounded down to a whole number per second\nhint: for example, 100/m becomes 60/m")
    }

    /// Returns the average number of events per second.
    pub fn per_second(self) -> f64 {
        self.events / self.period.as_secs_f64()
    }
}

impl FromStr for EventRate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(advice) = ambiguous_unit(text) {
            return Err(advice);
        }
        Self::parse(text)
            .ok_or("write a number of events per second, such as 100, or a rate such as \"600/m\"")
    }
}

impl<'de> Deserialize<'de> for EventRate {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = toml::Value::deserialize(from)?;
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        text.parse()
            .map_err(|hint| de::Error::custom(format!("{value} is not a rate\nhint: {hint}")))
    }
}
