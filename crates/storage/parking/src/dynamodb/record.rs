//! Defines the primary keys and attributes of the table's items.

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_backlog::ParkingError;

/// An item, or its primary key.
pub type Item = HashMap<String, AttributeValue>;

/// The maximum number of event bytes per item, which is well below DynamoDB's item size limit of 400 KB.
pub(super) const PART_BYTES: usize = 300 << 10;

/// How long a progress record is kept for an event that may be redelivered. This exceeds the maximum retention of a
/// queue and its dead-letter queue combined (14 days each).
const PROGRESS_TTL: Duration = Duration::from_hours(30 * 24);

pub(super) fn text_value(text: impl Into<String>) -> AttributeValue {
    AttributeValue::S(text.into())
}

pub(super) fn number_value(number: impl std::fmt::Display + Copy) -> AttributeValue {
    AttributeValue::N(number.to_string())
}

pub(super) fn key_partition(key: &str) -> String {
    format!("key#{key}")
}

pub(super) fn progress_key(idempotency_key: &str) -> Item {
    primary_key(&format!("done#{idempotency_key}"), "-")
}

/// Returns the primary key of an item.
pub fn primary_key(pk: &str, sk: &str) -> Item {
    [
        ("pk".to_owned(), text_value(pk)),
        ("sk".to_owned(), text_value(sk)),
    ]
    .into()
}

/// Reads an attribute. The error names the attribute if it is missing or has the wrong type.
pub fn read<'a, T>(
    item: &'a Item,
    name: &str,
    convert: impl Fn(&'a AttributeValue) -> Option<T>,
) -> Result<T, ParkingError> {
    item.get(name)
        .and_then(convert)
        .ok_or_else(|| ParkingError::damaged(format!("`{name}` is missing or has the wrong type")))
}

/// Converts a string attribute.
pub fn as_text(value: &AttributeValue) -> Option<&str> {
    value.as_s().ok().map(String::as_str)
}

/// Converts a number attribute.
pub fn as_number(value: &AttributeValue) -> Option<u64> {
    value.as_n().ok()?.parse().ok()
}

/// Converts a binary attribute.
pub fn as_bytes(value: &AttributeValue) -> Option<&[u8]> {
    value.as_b().ok().map(AsRef::as_ref)
}

/// Returns the expression attribute names for the DynamoDB reserved words that `expressions` use.
pub(super) fn attribute_names(expressions: &[&str]) -> HashMap<String, String> {
    let placeholders = ["#version", "#record"];
    let used_placeholders = placeholders
        .into_iter()
        .filter(|name| expressions.iter().any(|text| text.contains(name)));
    used_placeholders
        .map(|name| (name.to_owned(), name[1..].to_owned()))
        .collect()
}

pub(super) fn progress_item(idempotency_key: &str, done: &[String]) -> Result<Item, ParkingError> {
    let now = hookgate_policy::clock::wall_ms() / 1000;
    let mut item = progress_key(idempotency_key);
    item.insert("done".into(), text_value(serde_json::to_string(done)?));
    item.insert(
        "expires_at".into(),
        number_value(now + PROGRESS_TTL.as_secs()),
    );
    Ok(item)
}
