//! Formats a message for a `ReceiveMessage` response, with the requested attributes and the MD5 digests that SDKs
//! check.

use std::borrow::Cow;

use data_encoding::HEXLOWER;
use hookgate_interfaces::queue::consume::{QueueId, ReceivedMessage};
use hookgate_message::attribute::data_type;
use hookgate_plugin_host::crypto::sha256;
use md5::{Digest as _, Md5};
use serde_json::{Map, Value, json};

/// The supported system attributes (SQS API reference, ReceiveMessage). Other requested names are ignored: SQS has
/// system attributes that the embedded queues never set, and also accepts the names of queue attributes.
const SYSTEM_ATTRIBUTES: [&str; 7] = [
    "ApproximateFirstReceiveTimestamp",
    "ApproximateReceiveCount",
    "DeadLetterQueueSourceArn",
    "MessageDeduplicationId",
    "MessageGroupId",
    "SentTimestamp",
    "SequenceNumber",
];

/// Returns whether a requested name selects all attributes.
pub(super) fn selects_all(name: &str) -> bool {
    matches!(name, "All" | "*" | ".*")
}

/// Converts a message to JSON. `system` and `attributes` are the requested system and message attribute names. `arn` is
/// the ARN of the queue that dead letters come from.
pub(super) fn write(
    received: &ReceivedMessage,
    system: &[String],
    attributes: &[String],
    arn: &str,
) -> Value {
    let message = &received.stored.message;
    let mut json = json!({
        "MessageId": message_id(received),
        "ReceiptHandle": received.handle.text(),
        "MD5OfBody": HEXLOWER.encode(&Md5::digest(&message.body)),
        "Body": String::from_utf8_lossy(&message.body),
    });
    let system_values = system_attributes(received, system, arn);
    if !system_values.is_empty() {
        json["Attributes"] = Value::Object(system_values);
    }
    let mut selected_attributes: Vec<&(Cow<'_, str>, String)> = message
        .attributes
        .iter()
        .filter(|(name, _)| is_requested(name, attributes))
        .collect();
    if !selected_attributes.is_empty() {
        selected_attributes.sort_by(|(a, _), (b, _)| a.cmp(b));
        json["MD5OfMessageAttributes"] = json!(attributes_digest(&selected_attributes));
        let attribute_values = selected_attributes.into_iter().map(|(name, value)| {
            let value = json!({ "DataType": data_type(name), "StringValue": value });
            (name.to_string(), value)
        });
        json["MessageAttributes"] = Value::Object(attribute_values.collect());
    }
    json
}

/// Returns a message id that stays the same when the message is received again or moved to another queue.
fn message_id(received: &ReceivedMessage) -> String {
    let stored = &received.stored;
    let id_input = format!("{} {}", stored.sent_at, stored.message.deduplication_id);
    let digest = sha256(id_input.as_bytes());
    let mut id = [0; 16];
    id.copy_from_slice(&digest[..16]);
    uuid::Builder::from_custom_bytes(id).into_uuid().to_string()
}

fn system_attributes(
    received: &ReceivedMessage,
    requested: &[String],
    arn: &str,
) -> Map<String, Value> {
    let stored = &received.stored;
    let message = &received.stored.message;
    let value = |name: &str| match name {
        "ApproximateFirstReceiveTimestamp" => Some(received.first_received.to_string()),
        "ApproximateReceiveCount" => Some(stored.receives.to_string()),
        "DeadLetterQueueSourceArn" if received.handle.queue == QueueId::Dead => {
            Some(arn.to_owned())
        }
        // In a dead-letter queue, the original message id replaces the deduplication id (SQS developer guide, "Using
        // dead-letter queues").
        "MessageDeduplicationId" if received.handle.queue == QueueId::Dead => {
            Some(message_id(received))
        }
        "MessageDeduplicationId" => Some(message.deduplication_id.clone()),
        "MessageGroupId" => Some(message.group_id.clone()),
        "SentTimestamp" => Some(received.since.to_string()),
        // Padded to 20 digits as in SQS, so that sequence numbers can be compared as strings.
        "SequenceNumber" => Some(format!("{:020}", stored.sequence)),
        _ => None,
    };
    let selected = SYSTEM_ATTRIBUTES.into_iter().filter(|name| {
        requested
            .iter()
            .any(|requested| selects_all(requested) || requested == name)
    });
    let selected = selected.filter_map(|name| Some((name.to_owned(), json!(value(name)?))));
    selected.collect()
}

/// Returns whether the request selects an attribute: by `All` or a wildcard, by its name, or by a prefix written
/// as `PREFIX.*`.
fn is_requested(name: &str, requested: &[String]) -> bool {
    requested.iter().any(|requested| {
        selects_all(requested) || requested == name || {
            let prefix = requested.strip_suffix(".*");
            prefix.is_some_and(|prefix| name.starts_with(prefix))
        }
    })
}

/// Returns the MD5 digest of string attributes, which must be sorted by name (SQS developer guide, "Calculating the MD5
/// message digest for message attributes").
fn attributes_digest(sorted: &[&(Cow<'_, str>, String)]) -> String {
    /// The transport type byte of a string value.
    const STRING_TRANSPORT_TYPE: u8 = 1;
    let mut digest = Md5::new();
    let hash_with_length = |digest: &mut Md5, bytes: &[u8]| {
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        digest.update(length.to_be_bytes());
        digest.update(bytes);
    };
    for (name, value) in sorted {
        hash_with_length(&mut digest, name.as_bytes());
        hash_with_length(&mut digest, data_type(name).as_bytes());
        digest.update([STRING_TRANSPORT_TYPE]);
        hash_with_length(&mut digest, value.as_bytes());
    }
    HEXLOWER.encode(&digest.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_chosen_by_name_and_by_prefix() {
        let requested = |requested: &[&str]| {
            let requested: Vec<String> = requested.iter().map(|name| (*name).to_owned()).collect();
            ["ce-id", "hookgate"].map(|name| is_requested(name, &requested))
        };
        assert_eq!(requested(&[]), [false, false]);
        assert_eq!(requested(&["All"]), [true, true]);
        assert_eq!(requested(&[".*"]), [true, true]);
        assert_eq!(requested(&["*"]), [true, true]);
        assert_eq!(requested(&["ce-.*"]), [true, false]);
        assert_eq!(requested(&["hookgate", "other"]), [false, true]);
    }

    #[test]
    fn the_attribute_digest_follows_the_documented_encoding() {
        let attribute_pair = ("a".into(), "bc".to_owned());
        // The documented encoding, spelled out: md5(00000001 'a' 00000006 'String' 01 00000002 'bc').
        let expected = md5_of(b"\0\0\0\x01a\0\0\0\x06String\x01\0\0\0\x02bc");
        assert_eq!(attributes_digest(&[&attribute_pair]), expected);
    }

    fn md5_of(bytes: &[u8]) -> String {
        HEXLOWER.encode(&Md5::digest(bytes))
    }
}
