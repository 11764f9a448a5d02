//! Formats numbers, durations and times. All times are in UTC, as in the logs and the API.

use std::time::{Duration, UNIX_EPOCH};

use hookgate_api::Timestamp;
use maud::{Markup, html};

/// Groups the digits by thousands.
pub(crate) fn number(value: u64) -> String {
    match value {
        ..1000 => value.to_string(),
        _ => format!("{},{:03}", number(value / 1000), value % 1000),
    }
}

/// Returns a number with a noun, such as `1 event` or `2 events`.
pub(crate) fn count(value: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        number(value),
        if value == 1 { "" } else { "s" }
    )
}

/// Formats a size in the largest unit that fits.
pub(crate) fn bytes(size: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| size >> shift > 0) {
        Some((shift, unit)) => {
            let tenths = size.saturating_mul(10) >> shift;
            format!("{}.{} {unit}", tenths / 10, tenths % 10)
        }
        None => count(size, "byte"),
    }
}

/// Formats milliseconds in the largest unit that fits.
pub(crate) fn duration(millis: u64) -> String {
    match millis {
        ..1000 => format!("{millis} ms"),
        1000..10_000 if millis % 1000 >= 100 => {
            format!("{}.{} s", millis / 1000, millis % 1000 / 100)
        }
        1000..120_000 => format!("{} s", millis / 1000),
        120_000..7_200_000 => format!("{} min", millis / 60_000),
        7_200_000..172_800_000 => format!("{} h", millis / 3_600_000),
        _ => format!("{} days", millis / 86_400_000),
    }
}

/// Returns a time such as `2026-01-31T12:00:00.000Z`.
pub(crate) fn rfc3339(time: Timestamp) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time.0)).to_string()
}

/// Returns a part of [`rfc3339`], with a space for the `T`.
pub(crate) fn time_part(time: Timestamp, range: std::ops::Range<usize>) -> String {
    rfc3339(time)
        .get(range)
        .unwrap_or_default()
        .replace('T', " ")
}

pub(crate) fn time(time: Timestamp) -> Markup {
    html! { time datetime=(rfc3339(time)) title=(rfc3339(time)) { (time_part(time, 0..19)) } }
}

/// Shows how long ago something happened, or `Never`.
pub(crate) fn time_ago(time: Option<Timestamp>, now: u64) -> Markup {
    html! {
        @if let Some(time) = time {
            time datetime=(rfc3339(time)) title=(rfc3339(time)) {
                @match now.saturating_sub(time.0) / 1000 {
                    0 => "just now",
                    seconds => { (duration(seconds * 1000)) " ago" },
                }
            }
        } @else {
            span.muted { "Never" }
        }
    }
}

/// Turns a message of the API, which starts in lower case, into a sentence. A value such as `hmac-sha1` keeps its case.
pub(crate) fn to_sentence(message: &str) -> String {
    let mut text = format!("{}.", message.trim_end_matches('.'));
    let is_value = message
        .bytes()
        .take_while(|byte| *byte != b' ')
        .any(|byte| byte.is_ascii_digit());
    if let Some(first) = text.get_mut(..1).filter(|_| !is_value) {
        first.make_ascii_uppercase();
    }
    text
}

/// Turns the name of a setting, such as `recover.api_url`, into a label.
pub(crate) fn setting_label(name: &str) -> String {
    let words = name.split(['.', '_']).map(|word| match word {
        "api" | "tls" | "ttl" | "url" => word.to_uppercase(),
        _ => word.to_owned(),
    });
    let sentence = to_sentence(&words.collect::<Vec<_>>().join(" "));
    sentence.trim_end_matches('.').to_owned()
}

/// Returns the name that the API gives a value of an enum, or an empty string for `None`.
pub(crate) fn api_name(value: impl serde::Serialize) -> String {
    serde_json::json!(value).as_str().unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_formatting_does_not_capitalize_a_leading_value() {
        assert_eq!(
            ["wait 1 s", "hmac-sha1 or hmac-md5."].map(to_sentence),
            ["Wait 1 s.", "hmac-sha1 or hmac-md5."]
        );
    }

    #[test]
    fn numbers_and_durations_are_readable() {
        assert_eq!(
            [0, 999, 1000, 1_002_003].map(number),
            ["0", "999", "1,000", "1,002,003"]
        );
        assert_eq!(
            [999, 1050, 2500, 90_000, 600_000, 259_200_000].map(duration),
            ["999 ms", "1 s", "2.5 s", "90 s", "10 min", "3 days"]
        );
    }
}
