//! The `hookgate` message attribute, which holds the details of a delivery (an inbound webhook request) that have no
//! CloudEvents attribute.

use std::borrow::Cow;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::body::Encoding;
use crate::borrowed;
use crate::message::{Message, attribute};

/// The format version of the `hookgate` attribute. A consumer that supports only an older version cannot safely
/// interpret the attribute.
pub const CONTEXT_VERSION: u32 = 1;

/// Flag: this message may be a duplicate. Either the event may have been sent before without the queue being able to
/// detect that, or the event cannot be distinguished from an earlier one.
pub const POSSIBLE_DUPLICATE: &str = "possible-duplicate";
/// Flag: the provider previously used the same id for an event with different content.
pub const SAME_ID: &str = "same-id";
/// Flag: the same content arrived under a different id minutes earlier, and the signature covers neither id.
pub const SAME_CONTENT: &str = "same-content";
/// Flag: some request headers were dropped because they did not fit in the message.
pub const HEADERS_CUT: &str = "headers-cut";
/// Flag: the history must not store the event's headers and body, because its source has `store_bodies = false`.
pub const METADATA_ONLY: &str = "metadata-only";
/// Flag: the event waited in the payload store before it was queued, so a later event may have overtaken it.
pub const SPILLED: &str = "spilled";
/// Flag: the gateway fetched the event from the provider, so its body may differ from the webhook's, and it has no signature.
pub const RECOVERED: &str = "recovered";
/// Flag: a replay job is sending this event from the history. No message in a queue has this flag.
pub const REPLAYED: &str = "replayed";

/// The key `kept` of the `hookgate` attribute: the headers and query parameters that are in the message only because its
/// source has `keep_signature`.
#[derive(Debug, Default, Deserialize)]
pub struct KeptNames {
    #[serde(default)]
    kept: Vec<String>,
}

impl KeptNames {
    /// Reads the names from a message. There are none if the gateway is of an earlier release.
    pub fn of(message: &Message) -> Self {
        let context = message.attribute(attribute::HOOKGATE).unwrap_or_default();
        serde_json::from_str(context).unwrap_or_default()
    }

    /// Returns whether a header or a query parameter must not be shown. A gateway of an earlier release does not name the
    /// signatures that it keeps, so this also considers the name itself.
    pub fn is_signature(&self, name: &str) -> bool {
        self.contains(name)
            || ["signature", "hmac"]
                .iter()
                .any(|part| name.to_ascii_lowercase().contains(part))
    }

    /// Returns whether a header or a query parameter is kept. The name is not case-sensitive.
    pub fn contains(&self, name: &str) -> bool {
        self.kept.iter().any(|kept| kept.eq_ignore_ascii_case(name))
    }
}

/// Returns the key `tenant_version` of the `hookgate` attribute: the version of the tenant's settings with which the
/// gateway accepted the event. Only the messages of tenants that the management API defines have one.
pub fn tenant_version(message: &Message) -> Option<u64> {
    #[derive(Deserialize)]
    struct Versioned {
        tenant_version: Option<u64>,
    }
    serde_json::from_str::<Versioned>(message.attribute(attribute::HOOKGATE)?)
        .ok()?
        .tenant_version
}

/// Returns the key `queue_epoch` of the `hookgate` attribute: the time from which the tenant's events have been sent to this
/// message's queue, in milliseconds since the Unix epoch. Only the messages of a tenant that has been moved to another queue
/// have one. A message follows all messages of its key that have a lower epoch, or none.
pub fn queue_epoch(message: &Message) -> Option<u64> {
    #[derive(Deserialize)]
    struct WithEpoch {
        queue_epoch: Option<u64>,
    }
    // Few messages have the key, and searching is much faster than parsing.
    let context = message.attribute(attribute::HOOKGATE);
    let context = context.filter(|context| context.contains("\"queue_epoch\""))?;
    serde_json::from_str::<WithEpoch>(context).ok()?.queue_epoch
}

/// Returns the key `sender` of the `hookgate` attribute: the IP address from which the delivery came. Only a gateway with a
/// history writes it.
pub fn sender(message: &Message) -> Option<IpAddr> {
    #[derive(Deserialize)]
    struct WithSender {
        sender: IpAddr,
    }
    Some(
        serde_json::from_str::<WithSender>(message.attribute(attribute::HOOKGATE)?)
            .ok()?
            .sender,
    )
}

/// The JSON in the `hookgate` message attribute, which describes the delivery (the inbound webhook request).
///
/// Unknown keys are ignored when the JSON is parsed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context<'a> {
    /// The format version. See [`CONTEXT_VERSION`].
    pub v: u32,
    /// The encoding of the message's body.
    pub encoding: Encoding,
    /// The time at which the request's headers arrived, in milliseconds since the Unix epoch.
    pub received_at: u64,
    /// The id that the gateway assigned to the delivery.
    pub delivery: Uuid,
    /// The plugin that authenticated the delivery.
    #[serde(borrow)]
    pub plugin: Plugin<'a>,
    /// Starts at 0 and increases when another message for the same event is explicitly requested.
    pub generation: u32,
    /// The idempotency key that consumers use to process the event only once.
    ///
    /// All copies of an event have the same key. Different events have different keys, even if they share an id. The
    /// key is empty in messages from release 0.1.0; see [`Received::effect`](crate::Received::effect).
    #[serde(borrow, skip_serializing_if = "str::is_empty", default)]
    pub effect: Cow<'a, str>,
    /// The provider's sequence value, which gives the event's position relative to other events.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "borrowed::option")]
    pub sequence: Option<Cow<'a, str>>,
    /// The provider's event id, exactly as it was sent.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "borrowed::option")]
    pub id: Option<Cow<'a, str>>,
    /// The parts of the event that the signature does not cover: `id`, `type`, `ordering`, or parts of the `body`.
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    #[serde(deserialize_with = "borrowed::list")]
    pub unsigned: Vec<Cow<'a, str>>,
    /// The request method, if it was not POST.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "borrowed::option")]
    pub method: Option<Cow<'a, str>>,
    /// The part of the request path after the source's name, including the leading `/`.
    #[serde(borrow, skip_serializing_if = "str::is_empty", default)]
    pub path: Cow<'a, str>,
    /// The query string without the leading `?`. Parameters that contain a token are omitted.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "borrowed::option")]
    pub query: Option<Cow<'a, str>>,
    /// The names and values of the forwarded request headers, in their original order.
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    #[serde(deserialize_with = "borrowed::pairs")]
    pub headers: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The names of the headers and query parameters that are in the message only because its source has `keep_signature`.
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    #[serde(deserialize_with = "borrowed::list")]
    pub kept: Vec<Cow<'a, str>>,
    /// The message's flags: any of [`POSSIBLE_DUPLICATE`], [`SAME_ID`], [`SAME_CONTENT`], [`HEADERS_CUT`],
    /// [`METADATA_ONLY`], [`SPILLED`], [`RECOVERED`] and [`REPLAYED`].
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    #[serde(deserialize_with = "borrowed::list")]
    pub flags: Vec<Cow<'a, str>>,
}

/// Identifies the provider plugin that authenticated a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plugin<'a> {
    /// The plugin's name, which is also the provider's name, such as `github`.
    #[serde(borrow)]
    pub name: Cow<'a, str>,
    /// The plugin's version, such as `0.1.0`.
    #[serde(borrow)]
    pub version: Cow<'a, str>,
}

impl Context<'_> {
    /// Converts the context into one that owns its data and no longer borrows from the message.
    pub fn into_owned(self) -> Context<'static> {
        let to_owned = |text: Cow<'_, str>| Cow::Owned(text.into_owned());
        let headers = self.headers.into_iter();
        Context {
            v: self.v,
            encoding: self.encoding,
            received_at: self.received_at,
            delivery: self.delivery,
            plugin: Plugin {
                name: to_owned(self.plugin.name),
                version: to_owned(self.plugin.version),
            },
            generation: self.generation,
            effect: to_owned(self.effect),
            sequence: self.sequence.map(to_owned),
            id: self.id.map(to_owned),
            unsigned: self.unsigned.into_iter().map(to_owned).collect(),
            method: self.method.map(to_owned),
            path: to_owned(self.path),
            query: self.query.map(to_owned),
            headers: headers
                .map(|(name, value)| (to_owned(name), to_owned(value)))
                .collect(),
            kept: self.kept.into_iter().map(to_owned).collect(),
            flags: self.flags.into_iter().map(to_owned).collect(),
        }
    }

    /// Returns the first value of one of the provider's headers. The name is not case-sensitive.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let matching_header = headers.find(|(other, _)| other.eq_ignore_ascii_case(name));
        matching_header.map(|(_, value)| &**value)
    }

    /// Returns whether the message carries this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|found| found == flag)
    }
}
