//! The values of the keys of a source that select one of several behaviours.

use serde::{Deserialize, Serialize};

/// How a source's events are ordered in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ordering {
    /// Events with the same ordering key stay in order. An event without an ordering key is not ordered relative to any
    /// other.
    #[default]
    Key,
    /// All events of the source stay in order.
    Source,
    /// No order is guaranteed.
    None,
}

/// How to handle an authenticated event while the claim store is unreachable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClaimOutage {
    /// Respond with 503, so that the provider retries.
    #[default]
    Reject,
    /// Send the event without a claim, flagged as a possible duplicate, and settle it when the store has recovered.
    Forward,
}

/// The action to take if another owner still holds the claim after a delivery has waited for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InFlightPolicy {
    /// Ask the provider to retry later.
    Wait,
    /// Take over the claim, because the provider cannot be relied on to retry.
    TakeOver,
}

/// How to handle an authenticated event that has no id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NoEventId {
    /// Identify the event by the digest of its content.
    Hash,
    /// Reject the delivery, because the provider is expected to send an id.
    Reject,
}

/// How to handle an authenticated event that cannot be queued now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OverloadPolicy {
    /// Ask the provider to retry.
    Reject,
    /// Write the event to the payload store, and queue it later.
    Spill,
}

/// How to handle a delivery that is identical to an earlier one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RepeatPolicy {
    /// Treat the delivery as a duplicate.
    #[default]
    Duplicate,
    /// Treat every delivery as a new event. This is for providers that send the same "something changed" notification
    /// for each change.
    Deliver,
}

/// Whether an event is identified by its id alone, or also by its content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub enum SameIdPolicy {
    /// The id is the event key. A later delivery with the same id and different content is another event, and is sent
    /// under a key that is derived from both.
    #[default]
    #[serde(skip_deserializing)]
    Compared,
    /// Every event key is derived from both the id and the content.
    #[serde(rename = "distinct")]
    Distinct,
    /// The id alone identifies the event. A delivery with the same id is a duplicate even if its content differs.
    #[serde(rename = "duplicate")]
    Alone,
}

/// The policy for a delivery that a person manually requested from the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Redelivery {
    /// The delivery is a duplicate.
    Suppress,
    /// The event is queued again.
    Forward,
}

/// The form of a compressed body (one with a `Content-Encoding`) that the signature covers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SignedBody {
    /// The compressed bytes, as sent.
    #[default]
    Wire,
    /// The decompressed bytes.
    Decoded,
}

/// The format of a configured secret, which determines how it is decoded into a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyForm {
    /// The value's bytes are the key.
    #[default]
    Raw,
    /// `NAME:KEY`. The key is the text after the first colon, or the whole value if there is no colon.
    Named,
    /// The key in hexadecimal.
    Hex,
    /// The key in base64.
    Base64,
    /// The key in base64, with an optional prefix `whsec_` or `v1,whsec_`. One value may contain several keys,
    /// separated by `|`.
    Whsec,
    /// The key is the value in Unicode normalization form NFKD, which gives equivalent strings the same bytes.
    Nfkd,
    /// A Standard Webhooks public key: base64 with an optional prefix `whpk_`.
    Whpk,
    /// A public key in PEM format.
    Pem,
    /// A public key as a JSON Web Key.
    Jwk,
    /// The key is the SHA-1 digest of the value.
    Sha1,
    /// The key is the SHA-256 digest of the value.
    Sha256,
}

impl KeyForm {
    /// Returns the `NAME` of a value in the format `NAME:KEY`, or `None` if the key has no name. The name is not
    /// secret.
    pub fn name_of(self, value: &[u8]) -> Option<&str> {
        let colon = value.iter().position(|byte| *byte == b':')?;
        let name = std::str::from_utf8(&value[..colon]).ok();
        name.filter(|name| self == Self::Named && !name.is_empty())
    }

    /// Splits a configured value into individual secrets. During a rotation, some providers display several secrets as
    /// one string.
    pub fn split(self, value: &[u8]) -> Vec<&[u8]> {
        match self {
            Self::Whsec => value.split(|byte| *byte == b'|').collect(),
            _ => vec![value],
        }
    }
}
