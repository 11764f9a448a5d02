//! Defines the primary keys and attributes of the table's items, and splits large events across several items.

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::{
    FailureRecord, Key, KeyState, ParkedEvent, ParkingError, checksum, split_body,
};
use serde::{Deserialize, Serialize};

pub(super) type Item = HashMap<String, AttributeValue>;

/// The maximum number of event bytes per item, which is well below DynamoDB's item size limit of 400 KB.
pub(super) const PART_BYTES: usize = 300 << 10;

/// How long a progress record is kept for an event that may be redelivered. This exceeds the maximum retention of a
/// queue and its dead-letter queue combined (14 days each).
const PROGRESS_TTL: Duration = Duration::from_hours(30 * 24);

/// The mutable part of a parked event.
#[derive(Serialize, Deserialize)]
pub(super) struct EventState {
    pub(super) parked_at: u64,
    pub(super) failed: Option<FailureRecord>,
    pub(super) done: Vec<String>,
}

pub(super) fn text_value(text: impl Into<String>) -> AttributeValue {
    AttributeValue::S(text.into())
}

pub(super) fn number_value(number: impl std::fmt::Display + Copy) -> AttributeValue {
    AttributeValue::N(number.to_string())
}

pub(super) fn key_partition(key: &str) -> String {
    format!("key#{key}")
}

pub(super) fn parked_key_primary_key(group: &str) -> Item {
    primary_key("keys", group)
}

/// Returns the key of a parked key's marker. It sorts directly before the key's backlog records.
pub(super) fn marker_primary_key(group: &str) -> Item {
    primary_key(&key_partition(group), "k#")
}

pub(super) fn event_primary_key(group: &str, sequence: &str) -> Item {
    primary_key(&key_partition(group), &format!("e#{sequence}"))
}

pub(super) fn part_primary_key(group: &str, sequence: &str, part: usize) -> Item {
    primary_key(&key_partition(group), &format!("p#{sequence}#{part:03}"))
}

pub(super) fn progress_key(idempotency_key: &str) -> Item {
    primary_key(&format!("done#{idempotency_key}"), "-")
}

pub(super) fn primary_key(pk: &str, sk: &str) -> Item {
    [
        ("pk".to_owned(), text_value(pk)),
        ("sk".to_owned(), text_value(sk)),
    ]
    .into()
}

/// Serializes an event as JSON without the body, followed by a newline and the body.
pub(super) fn pack_event(event: &Event) -> Result<Vec<u8>, ParkingError> {
    let event_without_body = Event {
        body: String::new(),
        ..event.clone()
    };
    checksum::encode(&event_without_body, Some(&event.body)).map(String::into_bytes)
}

pub(super) fn unpack_event(packed: &[u8]) -> Result<Event, ParkingError> {
    let (head, body) = split_body(checksum::verified(packed)?)?;
    Ok(Event {
        body: body.to_owned(),
        ..serde_json::from_slice(head)?
    })
}

/// Reads an attribute. The error names the attribute if it is missing or has the wrong type.
pub(super) fn read<'a, T>(
    item: &'a Item,
    name: &str,
    convert: impl Fn(&'a AttributeValue) -> Option<T>,
) -> Result<T, ParkingError> {
    item.get(name)
        .and_then(convert)
        .ok_or_else(|| ParkingError::damaged(format!("`{name}` is missing or has the wrong type")))
}

pub(super) fn as_text(value: &AttributeValue) -> Option<&str> {
    value.as_s().ok().map(String::as_str)
}

pub(super) fn as_number(value: &AttributeValue) -> Option<u64> {
    value.as_n().ok()?.parse().ok()
}

pub(super) fn as_bytes(value: &AttributeValue) -> Option<&[u8]> {
    value.as_b().ok().map(AsRef::as_ref)
}

pub(super) fn is_acknowledged(item: &Item) -> Result<bool, ParkingError> {
    read(item, "acknowledged", |value| value.as_bool().ok().copied())
}

pub(super) fn parked_key(item: &Item) -> Result<Key, ParkingError> {
    let state = match read(item, "state", as_text)? {
        "retry" => KeyState::Retry,
        _ => KeyState::Parked,
    };
    Ok(Key {
        state,
        since: read(item, "since", as_number)?,
        rate: u32::try_from(read(item, "rate", as_number)?).unwrap_or(u32::MAX),
        shares_rate: item.get("shares_rate") == Some(&AttributeValue::Bool(true)),
        events: read(item, "events", as_number)?,
    })
}

/// Returns the expression attribute names for the DynamoDB reserved words that `expressions` use.
pub(super) fn attribute_names(expressions: &[&str]) -> HashMap<String, String> {
    let placeholders = [
        "#state", "#until", "#worker", "#rate", "#version", "#record",
    ];
    let used_placeholders = placeholders
        .into_iter()
        .filter(|name| expressions.iter().any(|text| text.contains(name)));
    used_placeholders
        .map(|name| (name.to_owned(), name[1..].to_owned()))
        .collect()
}

pub(super) fn progress_item(idempotency_key: &str, done: &[String]) -> Result<Item, ParkingError> {
    let now = hookgate_delivery::clock::wall_ms() / 1000;
    let mut item = progress_key(idempotency_key);
    item.insert("done".into(), text_value(serde_json::to_string(done)?));
    item.insert(
        "expires_at".into(),
        number_value(now + PROGRESS_TTL.as_secs()),
    );
    Ok(item)
}

impl EventState {
    /// Serializes the mutable part of an event for the `state` attribute of its first item.
    pub(super) fn encode(parked: &ParkedEvent) -> Result<AttributeValue, ParkingError> {
        let state = Self {
            parked_at: parked.parked_at,
            failed: parked.failed.clone(),
            done: parked.done.clone(),
        };
        Ok(text_value(serde_json::to_string(&state)?))
    }
}

/// Splits an event into items. All mutable attributes are in the first item.
pub(super) fn event_items(parked: &ParkedEvent) -> Result<Vec<Item>, ParkingError> {
    let group = parked.event.group();
    let sequence = parked.event.sequence.as_str();
    let packed_event = pack_event(&parked.event)?;
    let parts = packed_event.len().div_ceil(PART_BYTES);
    let mut items = Vec::new();
    for (n, part) in packed_event.chunks(PART_BYTES).enumerate() {
        let mut item = match n {
            0 => event_primary_key(group, sequence),
            part => part_primary_key(group, sequence, part),
        };
        item.insert("event".into(), AttributeValue::B(Blob::new(part)));
        if n == 0 {
            let acknowledged = AttributeValue::Bool(parked.acknowledged);
            item.insert(
                "known_by".into(),
                text_value(parked.event.idempotency_key()),
            );
            item.insert("parts".into(), number_value(parts));
            item.insert("state".into(), EventState::encode(parked)?);
            item.insert("acknowledged".into(), acknowledged);
        }
        items.push(item);
    }
    Ok(items)
}
