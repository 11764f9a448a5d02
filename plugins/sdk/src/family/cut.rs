//! Rejects deliveries whose signed content could be split into fields in more than one way.
//!
//! The signed content is a concatenation of values. An attacker who captured a delivery could move bytes from the end
//! of one value to the start of the next without invalidating the signature. To prevent that, this module rejects:
//!
//! - a value that contains its own delimiter followed by something that could be the next value,
//! - a value next to the body that contains characters typical of a body,
//! - a body whose first bytes could be the end of the preceding value.

use super::options::TimeUnit;
use super::template::Piece;
use crate::{Rejection, delivery, time};

/// Number of bytes inspected at the start of the body.
const BEGINNING: u64 = 1024;

/// Checks the value `text` of the template piece at index `index`. Timestamps are skipped, because they are parsed in a
/// strict format elsewhere.
///
/// # Errors
///
/// Returns a malformed rejection if the value's start or end is ambiguous.
pub(super) fn check_value(
    template: &[Piece],
    index: usize,
    text: &[u8],
    unit: &TimeUnit,
) -> Result<(), Rejection> {
    let (before, from) = template.split_at(index);
    let [Piece::Located(_) | Piece::Id, rest @ ..] = from else {
        return Ok(());
    };
    let text = String::from_utf8_lossy(text);
    let is_ended = matches!(rest, [Piece::Literal(_), ..]);
    let could_end_elsewhere = match rest {
        [Piece::Literal(end), rest @ ..] => holds_next(&text, end, rest, unit),
        _ => false,
    };
    let follows_body = matches!(
        before,
        [.., Piece::Body] | [.., Piece::Body, Piece::Literal(_)]
    );
    // A value counts as adjacent to the body even with a timestamp in between, because a body can contain a timestamp
    // too.
    let mut adjacent = rest
        .iter()
        .take_while(|piece| !matches!(piece, Piece::Literal(_)));
    let touches_body = follows_body || adjacent.any(|piece| *piece == Piece::Body);
    if could_end_elsewhere
        || touches_body && holds_body(&text)
        || (is_ended || touches_body) && text.bytes().any(|byte| byte.is_ascii_control())
    {
        return Err(Rejection::malformed(
            "a signed value contains a control character, or text that could belong to the adjacent signed value",
        ));
    }
    Ok(())
}

/// Checks the start of the body if the template has no delimiter between the body and the preceding value.
///
/// # Errors
///
/// Returns a malformed rejection if the start of the body is ambiguous.
pub(super) fn check_body(template: &[Piece]) -> Result<(), Rejection> {
    let touches = template.windows(2).find_map(|pair| match pair {
        [before, Piece::Body] => Some(before),
        _ => None,
    });
    match touches {
        Some(Piece::Url) => check_behind_url(&delivery::external_url().unwrap_or_default()),
        Some(Piece::Target) => check_behind_url(&delivery::target()),
        Some(Piece::Timestamp) => check_beginning(ends_time),
        Some(Piece::Id | Piece::Located(_)) => check_beginning(ends_value),
        _ => Ok(()),
    }
}

/// Checks the boundary between a URL and a body that are signed with no delimiter between them.
///
/// # Errors
///
/// Returns a malformed rejection if the boundary is ambiguous.
pub fn check_behind_url(url: &str) -> Result<(), Rejection> {
    if !ends_as_url(url) {
        return Err(Rejection::malformed(
            "the URL contains text that could be the start of the body, which makes the signed content ambiguous",
        ));
    }
    check_beginning(ends_value)
}

fn check_beginning(ends: fn(u8) -> bool) -> Result<(), Rejection> {
    if begins_as_body(&delivery::body(0, BEGINNING), ends) {
        return Ok(());
    }
    Err(Rejection::malformed(
        "the body starts with text that could be the end of the preceding signed value",
    ))
}

/// Returns whether this byte could be an optional last character of a timestamp.
fn ends_time(byte: u8) -> bool {
    byte.is_ascii_digit() || b"Zz:.+-".contains(&byte)
}

/// Returns whether this byte could be the last one of a URL, id or nonce. Unlike prose, those contain no spaces.
fn ends_value(byte: u8) -> bool {
    byte.is_ascii_graphic()
}

/// Returns whether the URL is free of unescaped characters that could start a body.
fn ends_as_url(url: &str) -> bool {
    !url.contains(['{', '"', '<']) && !url.ends_with('[')
}

/// Returns whether `text` contains its delimiter `end`, followed by something that could be the next template value.
fn holds_next(text: &str, end: &str, rest: &[Piece], unit: &TimeUnit) -> bool {
    let parts: Vec<_> = text.split(end).collect();
    let after = parts.get(1..).unwrap_or_default();
    match rest {
        _ if after.is_empty() => false,
        [Piece::Timestamp, ..] => holds_time(after, end, unit),
        // Ids and timestamps may contain dots and colons, but not the characters that typically start a body.
        [Piece::Body, ..] => after
            .iter()
            .any(|part| part.contains(['{', '[', '<', '"', '='])),
        // A digest has a fixed length, so the boundary is unambiguous.
        [Piece::BodySha256] => false,
        _ => true,
    }
}

/// Returns whether any run of consecutive `parts`, joined with `end`, is a plausible signing time.
fn holds_time(parts: &[&str], end: &str, unit: &TimeUnit) -> bool {
    /// Real ids and timestamps have fewer parts. Checking every run in a longer list would be too expensive.
    const MOST: usize = 16;
    let could_be_time = |parts: &[&str]| {
        let time = unit.read(&parts.join(end));
        time.is_some_and(time::is_of_our_age)
    };
    parts.len() > MOST
        || (0..parts.len()).any(|from| {
            let rest = parts.get(from..).unwrap_or_default();
            (1..=rest.len()).any(|length| rest.get(..length).is_some_and(could_be_time))
        })
}

/// Returns whether `text` contains characters that occur in bodies but not in ids, timestamps or nonces: brackets,
/// quotes, or an equals sign that is not base64 padding.
fn holds_body(text: &str) -> bool {
    text.contains(['{', '}', '[', ']', '<', '>', '"']) || text.trim_end_matches('=').contains('=')
}

/// Returns whether the body starts with a JSON or XML document, a form field or plain text. Returns false if it starts
/// with bytes that could end the preceding value (according to `ends`) and a document follows directly. Forms pass
/// because they escape the characters that start a document, except for square brackets.
fn begins_as_body(body: &[u8], ends: fn(u8) -> bool) -> bool {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let body = body.trim_ascii_start();
    if matches!(body, [b'{' | b'[' | b'<' | b'"', ..]) {
        return true;
    }
    let sign = body.iter().position(|byte| b"{<\"".contains(byte));
    let before = sign.and_then(|at| body.get(..at));
    before.is_none_or(|moved| !moved.iter().all(|byte| ends(*byte)))
}

#[cfg(test)]
mod tests {
    use super::super::locator::Locator;
    use super::super::template;
    use super::*;

    /// Checks a value that is placed between the template fragments `before` and `after`.
    fn check(piece: Piece, value: &str, before: &str, after: &str) -> Result<(), Rejection> {
        let parse = |text: &str| match text {
            "" => Vec::new(),
            text => template::parse(text).unwrap(),
        };
        let mut template = parse(before);
        let index = template.len();
        template.push(piece);
        template.extend(parse(after));
        let unit = TimeUnit::parse("s rfc3339").unwrap();
        check_value(&template, index, value.as_bytes(), &unit)
    }

    fn nonce() -> Piece {
        Piece::Located(Locator::Header("x-nonce".into()))
    }

    #[test]
    fn a_value_with_ambiguous_boundaries_is_rejected() {
        for (value, before, after) in [
            ("a.b", "", ".{method}"),
            ("a\nb", "", ".{body}"),
            ("a.\nb", "", "\n{body}"),
            ("a;ts:1760000000", "", ";ts:{timestamp}"),
            ("a.1760000000.x", "", ".{timestamp}.{body}"),
            ("a:2025-10-09T08:53:20Z", "", ":{timestamp}:{body}"),
            ("a.{\"b\":1", "", ".{body}"),
            ("a.b", "", ".{body-sha256}.{method}"),
            ("1{\"b\":1", "", "{body}"),
            ("1a=2", "", "{body}"),
            ("a2025-10-09T08:53:20Z{\"b\":\"", "", "{timestamp}{body}"),
            ("b\"}.a", "{body}.", ".{timestamp}"),
            ("}a", "{body}", ""),
        ] {
            for piece in [nonce(), Piece::Id] {
                let result = check(piece, value, before, after);
                assert!(result.is_err(), "{before:?} {value:?} {after:?}");
            }
        }
    }

    #[test]
    fn a_value_with_unambiguous_boundaries_is_accepted() {
        for (value, before, after) in [
            ("a;b", "", ";ts:{timestamp}"),
            ("a.b", "", "{body}"),
            ("evt.1", "", ".{timestamp}.{body}"),
            ("2025-10-09T08:53:20Z", "", ":{body}"),
            ("a.b", "", ".{body-sha256}"),
            ("c2FsdA==", "", "{body}"),
            ("c2FsdA==", "{body}.", ".{timestamp}"),
            ("{}", "{method}.", ""),
            // These values are not next to the body. They are form or JSON fields, which may contain free text.
            ("a \"b\"\n=c", "", "{form:b}{secret}"),
            ("a \"b\"\n=c", "{form:a}", "{secret}{form:b}"),
            ("a=b", "", "{timestamp}"),
        ] {
            let result = check(nonce(), value, before, after);
            assert!(result.is_ok(), "{before:?} {value:?} {after:?}");
        }
        assert!(check(Piece::Timestamp, "12:30:00", "", ":{body}").is_ok());
    }

    #[test]
    fn a_body_must_have_a_recognizable_start() {
        for body in [
            "",
            "{\"a\":1}",
            " \r\n[1]",
            "\u{feff}<a/>",
            "a[]=1&b=%7B",
            "plain words {1}",
            "word",
            "\u{1}\u{2}{",
        ] {
            assert!(begins_as_body(body.as_bytes(), ends_value), "{body:?}");
        }
        for body in ["0{\"a\":1}", "Z[{}]", "x<a/>", "00\"a\"", "=={}", "q={}"] {
            assert!(!begins_as_body(body.as_bytes(), ends_value), "{body:?}");
        }
        for (body, is_one) in [
            ("payload={\"a\":1}", true),
            ("callback({})", true),
            ("0{}", false),
            ("7Z{}", false),
            ("+02:00{}", false),
        ] {
            assert_eq!(begins_as_body(body.as_bytes(), ends_time), is_one, "{body}");
        }
    }

    #[test]
    fn a_url_may_not_contain_the_start_of_a_body() {
        for url in ["https://h/p?a[]=1", "https://h/p?a=%7B%22"] {
            assert!(ends_as_url(url), "{url}");
        }
        for url in ["https://h/p?a={", "https://h/p?a=[", "https://h/p?a=\"1"] {
            assert!(!ends_as_url(url), "{url}");
        }
    }
}
