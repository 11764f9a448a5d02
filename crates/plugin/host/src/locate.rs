//! Reads the value at a locator, such as `json:/installation/id`, from an authenticated delivery.

mod alternative;

use std::borrow::Cow;

use bytes::Bytes;
use hookgate_net::body::multipart;
use http::HeaderValue;

pub(crate) use self::alternative::{Alternative, Condition, Operand};
use crate::delivery::{Delivery, Verification, redact, url};
use crate::json::{self, JsonValue};

/// The number of fields of a form or query that are searched.
const MAX_FIELDS: usize = 10_000;

/// The values at a locator.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Located {
    /// There is none, or only null, objects and lists.
    Nothing,
    /// There is one, which may be repeated.
    One(String),
    /// They differ.
    Several,
}

impl Located {
    fn from_values(mut values: impl Iterator<Item = Option<String>>) -> Self {
        let Some(first) = values.next() else {
            return Self::Nothing;
        };
        if values.all(|value| value == first) {
            first.map_or(Self::Nothing, Self::One)
        } else {
            Self::Several
        }
    }
}

/// Returns whether a value contains the token that authenticated its delivery.
pub(crate) fn has_token(value: &str, Verification { tokens, .. }: &Verification) -> bool {
    !tokens.is_empty()
        && (redact::body(&Bytes::from(value.to_owned()), tokens) != value
            || HeaderValue::try_from(value)
                .is_ok_and(|value| redact::contains_token(&value, tokens)))
}

/// Reads a locator. For an account, an item of a batch that lacks the value counts as having another one, and JSON in a form
/// counts only if it is the only field. Beside others, it may be text that a user has typed.
fn locate(locator: &str, delivery: &Delivery, body: &Bytes, is_account: bool) -> Located {
    let (kind, name) = locator.split_once(':').unwrap_or_default();
    let text = |value: &[u8]| Some(String::from_utf8_lossy(value).into_owned());
    let find_field = |fields: Fields<'_>| {
        let matching_fields = fields
            .iter()
            .filter(|(field, _)| **field == *name.as_bytes());
        Located::from_values(matching_fields.map(|(_, value)| text(value)))
    };
    let find_in_document = |document: &[u8]| locate_in_json(document, name, is_account);
    match kind {
        "header" => {
            let values = delivery.headers.get_all(name).iter();
            Located::from_values(values.map(|value| text(value.as_bytes())))
        }
        "query" => delivery.query().map_or(Located::Nothing, |query| {
            find_field(decode_pairs(query.as_bytes()))
        }),
        "form" if is_json(body) => Located::Nothing,
        "form" => find_field(form_fields(delivery, body)),
        _ if is_json(body) => find_in_document(body),
        // GitHub, Slack and Mandrill can send their JSON as a field of a form.
        _ => match &form_fields(delivery, body)[..] {
            [_, _, ..] if is_account => Located::Nothing,
            fields => fields
                .iter()
                .filter(|(_, value)| is_json(value))
                .map(|(_, value)| find_in_document(value))
                .find(|located| *located != Located::Nothing)
                .unwrap_or(Located::Nothing),
        },
    }
}

fn locate_in_json(document: &[u8], pointer: &str, is_account: bool) -> Located {
    let mut count = 0;
    let values = json::lookup_each(document, pointer).inspect(|_| count += 1);
    let located = Located::from_values(values.map(|value| match value {
        JsonValue::Text(text) | JsonValue::Number(text) => Some(text),
        JsonValue::Boolean(truth) => Some(truth.to_string()),
        JsonValue::Null | JsonValue::Raw(_) => None,
    }));
    let lacks_value =
        |end: usize| json::lookup_each(document, &pointer[..end + 2]).count() != count;
    match located {
        Located::One(_) if is_account && pointer.rfind("/*/").is_some_and(lacks_value) => {
            Located::Several
        }
        located => located,
    }
}

/// Decides by the content, because some providers declare the wrong media type.
fn is_json(text: &[u8]) -> bool {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    matches!(text.trim_ascii_start().first(), Some(b'{' | b'['))
}

/// Decoded names and values.
type Fields<'a> = Vec<(Cow<'a, [u8]>, Cow<'a, [u8]>)>;

fn decode_pairs(text: &[u8]) -> Fields<'_> {
    text.trim_ascii_end()
        .split(|byte| *byte == b'&')
        .take(MAX_FIELDS)
        .map(url::decode_pair)
        .collect()
}

fn form_fields<'a>(delivery: &Delivery, body: &'a Bytes) -> Fields<'a> {
    if !multipart::is_multipart(&delivery.headers) {
        return decode_pairs(body);
    }
    let fields = multipart::fields(&delivery.headers, body)
        .into_iter()
        .flatten();
    fields
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}
