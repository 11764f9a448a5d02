//! The core data types: a delivery (one inbound request), a plugin's verdict on it, and the event that it carries.
//!
//! This module contains only data. It performs no I/O, reads no clock, and does not depend on HTTP servers, the plugin
//! runtime or storage backends, so any other module may use it.

pub mod redact;
pub mod url;

use bytes::Bytes;
use hookgate_message::Response;
use http::{HeaderMap, Method};
use serde::{Deserialize, Serialize};

/// One complete HTTP request from a provider, exactly as it was received.
#[derive(Debug, Clone, Default)]
pub struct Delivery {
    /// The id that the gateway assigned to this delivery. It appears in logs, in the queue message and in the response.
    pub id: uuid::Uuid,
    /// The time at which the request head arrived, as Unix time in milliseconds.
    pub received_at: u64,
    /// The request's method.
    pub method: Method,
    /// Path and query as received.
    pub target: String,
    /// The part of the path after the source's name, including the leading `/`. Empty if the path ends with the name.
    pub rest: String,
    /// All request headers, in the order received.
    pub headers: HeaderMap,
    /// The body, neither decoded nor decompressed.
    pub body: Bytes,
}

impl Delivery {
    /// Returns the raw query, without its `?`.
    pub fn query(&self) -> Option<&str> {
        self.target.split_once('?').map(|(_, query)| query)
    }
}

/// A plugin's decision about a delivery. A rejection is a verdict, not an error.
#[derive(Debug, Clone, PartialEq)]
pub enum Verdict {
    /// The delivery is authentic and carries this event.
    Accept(Event),
    /// The delivery is a handshake (a provider's check of the endpoint). The gateway responds immediately, and never
    /// deduplicates or queues it.
    Respond(Response),
    /// The delivery is rejected.
    Reject(Rejection),
}

/// An authenticated event, as described by the plugin. Timestamps are Unix time in milliseconds.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Event {
    /// The provider's id for the event. The source's configuration decides whether it is used to identify the event.
    pub id: Option<String>,
    /// Events with the same ordering key must stay in order.
    pub ordering_key: Option<String>,
    /// The provider's name for the type of event.
    pub event_type: Option<String>,
    /// The time at which the delivery was signed.
    pub signed_at: Option<u64>,
    /// The time at which the event occurred.
    pub occurred_at: Option<u64>,
    /// The provider's sequence number for the event.
    pub sequence: Option<String>,
    /// The response that the provider requires, if it differs from the source's default response.
    pub response: Option<Response>,
    /// Additional values that distinguish events that have identical bodies and no id.
    pub extra: Vec<(String, String)>,
}

impl EventPart {
    /// Returns the name of this part in manifests and queue messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Type => "type",
            Self::Ordering => "ordering",
            Self::Body => "body",
        }
    }
}

/// A part of an event that a signature may or may not cover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventPart {
    /// The event id.
    Id,
    /// The event type.
    Type,
    /// The ordering key.
    Ordering,
    /// Some or all of the body.
    Body,
}

/// The host's record of how a delivery was authenticated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verification {
    /// The digest of the verified content that the plugin declared for use instead of the body, if any.
    pub content: Option<[u8; 32]>,
    /// Whether a verified message included the body or a digest of the body.
    pub holds_body: bool,
    /// Whether a verified message included both the body and, separately, the event id.
    pub holds_id: bool,
    /// Whether a verified message included the URL, or its path and query.
    pub holds_url: bool,
    /// The tokens that authenticated the delivery. They are secrets and must not be forwarded.
    pub tokens: Vec<CarriedSecret>,
    /// The signatures that are in the body but cover neither the body nor its content. Like a token, such a signature
    /// would also authenticate a forged body.
    pub reusable_signatures: Vec<CarriedSecret>,
    /// The digest of the signed message, if the manifest declares that the provider uses each signature for one body.
    pub nonce: Option<[u8; 32]>,
    /// The decompressed body, if the request was compressed and could be decompressed. Deduplication compares this
    /// form.
    pub decoded: Option<Bytes>,
}

impl Verification {
    /// Returns whether the whole body was verified. If only individual fields were verified, the result depends on
    /// `unsigned`, because only the plugin's manifest states whether the body can contain other fields.
    pub fn covers_body(&self, unsigned: &[EventPart]) -> bool {
        self.holds_body || (self.content.is_some() && !unsigned.contains(&EventPart::Body))
    }
}

/// A secret that was sent in a delivery. It is never printed, and is zeroed on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct CarriedSecret(pub zeroize::Zeroizing<Vec<u8>>);

impl std::fmt::Debug for CarriedSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("…")
    }
}

/// The rejection of a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The category, which is reported to the sender.
    pub kind: RejectKind,
    /// The detailed reason. It is logged for the operator and never sent to the sender.
    pub reason: String,
}

impl Rejection {
    /// Creates a rejection.
    pub fn new(kind: RejectKind, reason: impl Into<String>) -> Self {
        Self {
            kind,
            reason: reason.into(),
        }
    }
}

/// The category of a rejection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RejectKind {
    /// The request has no signature in a known format.
    MissingSignature,
    /// The signature does not match.
    BadSignature,
    /// The signed timestamp is too old or too far in the future.
    Stale,
    /// The request does not have the format that the provider uses.
    Malformed,
    /// The provider does not use this HTTP method.
    Method,
    /// The provider does not use this content type.
    Media,
    /// The delivery is authentic, but lacks the event id that the source requires.
    NoEventId,
}

impl RejectKind {
    /// Returns the kind's name in logs, metrics and `plugin test`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MissingSignature => "missing-signature",
            Self::BadSignature => "bad-signature",
            Self::Stale => "stale",
            Self::Malformed => "malformed",
            Self::Method => "method",
            Self::Media => "media",
            Self::NoEventId => "no-event-id",
        }
    }
}
