//! Times, durations and rates, as the API writes and reads them.

use std::time::Duration;

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::api::{Timestamp, typed_text};
use hookgate_config::units::{EventRate, Moment, ambiguous_unit, parse_duration};
use hookgate_process::clock::millis;
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::finding::Finding;

/// One end of the period of a search.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum SearchTime {
    /// The valid text from a request, which may be relative to the current time.
    Typed(String),
    /// The time in a stored job.
    Stored(Timestamp),
}

impl SearchTime {
    /// Returns the text, if the time comes from a request.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Typed(text) => Some(text),
            Self::Stored(_) => None,
        }
    }

    pub fn resolve(&self, now: u64) -> Option<Moment> {
        match self {
            Self::Typed(text) => Moment::parse(text, now).ok(),
            Self::Stored(time) => Some(Moment::exact(time.0)),
        }
    }
}

impl<'de> Deserialize<'de> for SearchTime {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = typed_text(from)?;
        Moment::parse(&text, 0).map_err(de::Error::custom)?;
        Ok(Self::Typed(text))
    }
}

/// The rate limit of a replay or retry.
#[derive(Clone, Copy)]
pub(crate) struct JobRate {
    pub per_second: u32,
    warning: Option<&'static str>,
}

impl JobRate {
    pub fn warning(self) -> Option<Finding> {
        field_warning("rate", self.warning)
    }
}

impl<'de> Deserialize<'de> for JobRate {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = typed_text(from)?;
        Ok(Self {
            per_second: EventRate::parse_whole(&text).map_err(de::Error::custom)?,
            warning: EventRate::whole_warning(&text),
        })
    }
}

/// Attaches a parser's warning, if there is one, to a field of the request.
pub(crate) fn field_warning(field: &str, message: Option<&str>) -> Option<Finding> {
    message.map(|message| Problem::warning(KeyPath::new(&[field]), message).into())
}

/// Returns the time at which a duration such as `24h` ends. The error is a message for the client.
pub(crate) fn time_after_duration(
    now: u64,
    text: &str,
    max_days: u64,
) -> Result<Timestamp, String> {
    match parse_duration(text) {
        Some(duration) if duration <= Duration::from_hours(24 * max_days) => {
            Ok(Timestamp(now + millis(duration)))
        }
        Some(_) if max_days == 1 => Err("the value must be at most 24 hours".into()),
        Some(_) => Err(format!("the value must be at most {max_days} days")),
        None => {
            let hint = ambiguous_unit(text)
                .unwrap_or("write a number with a unit, such as \"12h\" or \"7days\"");
            Err(format!("the value is not a duration\nhint: {hint}"))
        }
    }
}
