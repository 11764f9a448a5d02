//! Reads the durations, sizes and rates of the worker's tables.

use std::time::Duration;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};

use crate::units::{EventRate, Size, Time};

/// Deserializes a duration or size. Appends `unit` first if `is_bare` says that the string may omit its unit.
fn quantity<'de, D: Deserializer<'de>, Q: DeserializeOwned>(
    from: D,
    is_bare: fn(&str) -> bool,
    unit: char,
) -> Result<Q, D::Error> {
    let mut value = toml::Value::deserialize(from)?;
    if let toml::Value::String(text) = &mut value
        && is_bare(text)
    {
        text.push(unit);
    }
    Q::deserialize(value).map_err(|error| D::Error::custom(error.message()))
}

/// Deserializes a duration. `"0"` needs no unit.
pub fn time<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    quantity(from, |text| text == "0", 's').map(|Time(time)| time)
}

/// Like [`time`], for an optional key.
pub fn optional_time<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    time(from).map(Some)
}

/// Deserializes a size. A string of digits without a unit is a number of bytes.
pub fn size<'de, D: Deserializer<'de>>(from: D) -> Result<Size, D::Error> {
    quantity(from, |text| text.parse::<u64>().is_ok(), 'B')
}

/// Longer intervals are reduced to this one, so that a timer cannot overflow.
const MAX_INTERVAL: Duration = Duration::from_hours(365 * 24);

/// A rate, as the time between two requests. Zero means no limit.
#[derive(Debug, Clone, Copy, Hash, Deserialize)]
#[serde(from = "EventRate")]
pub struct RequestRate(pub Duration);

impl From<EventRate> for RequestRate {
    fn from(rate: EventRate) -> Self {
        if rate.events <= 0.0 {
            return Self(Duration::ZERO);
        }
        let seconds = rate.per_second().recip().min(MAX_INTERVAL.as_secs_f64());
        Self(Duration::from_secs_f64(seconds))
    }
}
