//! Parses and evaluates the option `challenge_if`, which distinguishes handshakes from events.
//!
//! An event that is mistaken for a handshake is lost, so an ambiguous or unreadable value never meets a condition.

use super::locator::{self, Given, Locator};
use super::options;
use crate::{Json, JsonError, Rejection, delivery};

/// A condition that a request must meet to be a handshake.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// The request has this HTTP method.
    Method(String),
    /// The entire body equals this text, which may be empty.
    Body(String),
    /// The locator finds this value.
    Is(Locator, String),
    /// The locator finds a different value, or no value.
    IsNot(Locator, String),
    /// The locator finds a value other than a JSON object or array.
    Present(Locator),
    /// The locator finds no value.
    Absent(Locator),
}

impl Condition {
    /// Reads the space-separated conditions in `challenge_if`.
    pub(super) fn read_all() -> Result<Vec<Self>, Rejection> {
        let text = options::text("challenge_if").unwrap_or_default();
        let all = split(&text).into_iter().map(Self::parse);
        all.collect::<Result<_, _>>()
            .map_err(|problem| options::wrong("challenge_if", problem))
    }

    fn parse(text: &str) -> Result<Self, &'static str> {
        let parse_locator = |text| word(text).and_then(Locator::parse);
        if let Some(denied) = text.strip_prefix('!') {
            return match denied.split_once('=') {
                Some((at, value)) => Ok(Self::IsNot(parse_locator(at)?, value.into())),
                None => parse_locator(denied).map(Self::Absent),
            };
        }
        match text.split_once('=') {
            Some(("method", method)) => Ok(Self::Method(word(method)?.into())),
            Some(("body", body)) => Ok(Self::Body(body.into())),
            Some((at, value)) => Ok(Self::Is(Locator::parse(at)?, value.into())),
            None => parse_locator(text).map(Self::Present),
        }
    }

    /// Returns whether the condition requires a specific value, such as the type of a handshake.
    pub(super) fn requires_value(&self) -> bool {
        match self {
            Self::Is(..) => true,
            Self::Body(text) => !text.is_empty(),
            _ => false,
        }
    }

    /// Returns whether the condition requires the absence of something that events have.
    pub(super) fn requires_absence(&self) -> bool {
        match self {
            Self::Absent(_) | Self::IsNot(..) => true,
            Self::Body(text) => text.is_empty(),
            _ => false,
        }
    }

    /// Returns whether the current request meets the condition.
    pub(super) fn holds(&self) -> bool {
        let find = |locator: &Locator| locator.find(Given::nothing());
        match self {
            Self::Method(method) => delivery::method() == *method,
            Self::Body(text) => delivery::body(0, text.len() as u64 + 1) == text.as_bytes(),
            Self::Is(locator, value) => matches!(find(locator), Ok(Some(found)) if found == *value),
            Self::IsNot(locator, value) => match find(locator) {
                Ok(Some(found)) => found != *value,
                Ok(None) => !may_be_hidden(locator),
                Err(_) => false,
            },
            Self::Present(locator) => matches!(find(locator), Ok(Some(_))),
            Self::Absent(locator) => matches!(find(locator), Ok(None)) && !may_be_hidden(locator),
        }
    }
}

/// Returns whether a field that was not found could still be present, because the body is invalid JSON or has a content
/// encoding that may not have been decoded.
fn may_be_hidden(locator: &Locator) -> bool {
    let is_coded = || !matches!(delivery::header("content-encoding"), Ok(None));
    match locator {
        _ if delivery::body_length() == 0 => false,
        Locator::Json(at) => {
            let start = delivery::body(0, 64);
            matches!(Json::Body.value(at), Err(JsonError::Malformed))
                && (is_coded() || start.iter().any(|byte| b"{[".contains(byte)))
        }
        Locator::Form(_) => is_coded(),
        _ => false,
    }
}

fn word(text: &str) -> Result<&str, &'static str> {
    if text.bytes().any(|byte| byte.is_ascii_whitespace()) {
        return Err("contains a word that is not a condition");
    }
    Ok(text)
}

/// Splits the option into conditions. A word that does not start a condition is part of the preceding value.
fn split(text: &str) -> Vec<&str> {
    let begins = |text: &str| {
        text.starts_with("method=")
            || text.starts_with("body=")
            || locator::begins(text.strip_prefix('!').unwrap_or(text))
    };
    let mut parts = Vec::new();
    let mut from = 0;
    for (at, byte) in text.bytes().enumerate() {
        if byte.is_ascii_whitespace() && begins(text.get(at + 1..).unwrap_or_default()) {
            parts.push(text.get(from..at).unwrap_or_default().trim_ascii());
            from = at + 1;
        }
    }
    parts.push(text.get(from..).unwrap_or_default());
    parts.retain(|part| !part.trim_ascii().is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_tests_a_method_a_value_or_presence() {
        let header = |name: &str| Locator::Header(name.into());
        let cases = [
            ("method=OPTIONS", Condition::Method("OPTIONS".into())),
            ("header:A=b=c", Condition::Is(header("A"), "b=c".into())),
            ("!header:A=b", Condition::IsNot(header("A"), "b".into())),
            ("body=", Condition::Body(String::new())),
            ("form:a", Condition::Present(Locator::Form("a".into()))),
            ("!header:A", Condition::Absent(header("A"))),
        ];
        for (text, condition) in cases {
            assert_eq!(Condition::parse(text), Ok(condition));
        }
        for text in ["", "!", "GET", "method:GET", "!header:", "cookie:a=b"] {
            assert!(Condition::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_value_may_contain_spaces() {
        assert_eq!(
            split("json:/type=url verification"),
            ["json:/type=url verification"]
        );
        assert_eq!(
            split(" json:/type=url verification  !header:X-A method=POST"),
            ["json:/type=url verification", "!header:X-A", "method=POST"]
        );
        assert!(split(" ").is_empty());
        for text in [
            "method=GET POST",
            "header:X-A x",
            "!header:X-A x",
            "!header:X-A methd=GET",
        ] {
            assert!(Condition::parse(text).is_err(), "{text:?}");
        }
    }
}
