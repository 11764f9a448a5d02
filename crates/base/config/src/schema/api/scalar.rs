//! The times and numbers that a request can write in several ways.

use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;
use utoipa::ToSchema;

use crate::units::Moment;

/// A time as in RFC 3339. Responses use UTC. A request may also have an offset, only a date, or Unix time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ToSchema)]
#[schema(value_type = String, format = DateTime)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Converts a column, in which 0 stands for a missing time.
    pub fn optional(millis: u64) -> Option<Self> {
        (millis != 0).then_some(Self(millis))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_rfc3339_millis(
            UNIX_EPOCH + Duration::from_millis(self.0.min(Moment::LAST)),
        ))
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let time = Moment::parse_absolute(&typed_text(from)?);
        time.map(|time| Self(time.millis)).ok_or_else(|| {
            de::Error::custom("the value must be a time, such as \"2026-01-31T12:00:00Z\"")
        })
    }
}

/// Reads a string, or another value as its JSON text.
pub fn typed_text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(from)? {
        Value::String(text) => text,
        other => other.to_string(),
    })
}

/// A whole number, or a string. A number with a fraction is converted to a string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "the value must be a non-negative number or a string"
)]
pub enum NumberOrText {
    /// A whole number.
    Number(u32),
    /// A string.
    Text(#[serde(deserialize_with = "text_or_fraction")] String),
}

/// A fraction is stored as a string.
fn text_or_fraction<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    match Value::deserialize(from)? {
        Value::Number(number) if number.is_f64() => Ok(number.to_string()),
        other => String::deserialize(other).map_err(de::Error::custom),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fraction_is_stored_as_a_string() {
        let parse_json = |json| serde_json::from_str::<NumberOrText>(json).ok();
        assert_eq!(parse_json("0.5"), Some(NumberOrText::Text("0.5".into())));
        assert_eq!(parse_json("2"), Some(NumberOrText::Number(2)));
        assert_eq!(parse_json("true"), None);
    }
}
