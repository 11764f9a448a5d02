//! Converts the times that providers send to the forms that the date filters take.

use minijinja::Value;

use crate::decimal::to_number;

const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// The year 9999 in seconds, and 1978 in milliseconds.
const MAX_SECONDS: f64 = 253_402_300_800.0;

/// Returns Unix seconds or RFC 3339 text, if the value is a time.
pub(crate) fn normalize(value: &Value) -> Value {
    let value = to_number(value);
    let text = value.as_str().map(str::trim);
    let number = text.map_or_else(
        || f64::try_from(value.clone()).ok(),
        |text| text.parse().ok(),
    );
    match (number.filter(|number| number.is_finite()), text) {
        (Some(milliseconds), _) if milliseconds > MAX_SECONDS => (milliseconds / 1000.0).into(),
        (Some(seconds), Some(_)) => seconds.into(),
        (None, Some(text)) => to_rfc_3339(text).map_or_else(|| text.into(), Value::from),
        _ => value,
    }
}

fn to_rfc_3339(text: &str) -> Option<String> {
    let words: Vec<_> = text.split_whitespace().take(7).collect();
    let (date, time, zone) = match words[..] {
        [date] if date.len() == "2000-01-01".len() => (date.into(), "00:00", ""),
        // GitLab sends this form.
        [date, time, zone] => (date.into(), time, zone),
        // Twilio, email and HTTP use RFC 2822.
        [_, day, month, year, time, zone] | [day, month, year, time, zone] => {
            let month = MONTHS.iter().position(|name| *name == month)? + 1;
            (format!("{year}-{month:02}-{day:0>2}"), time, zone)
        }
        _ => return None,
    };
    let zone = if matches!(zone, "UTC" | "GMT") {
        "Z"
    } else {
        zone
    };
    Some(format!("{date}T{time}{zone}"))
}
