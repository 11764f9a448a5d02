//! Builds the queue message for an event. The message format is defined in [`hookgate_message`].

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use hookgate_interfaces::identity::{EventKey, event_id};
use hookgate_message::{
    CONTEXT_VERSION, Context, Encoding, HEADERS_CUT, MAX_ATTRIBUTES, METADATA_ONLY, Message,
    NONCHARACTERS, Name, POSSIBLE_DUPLICATE, Plugin, RECOVERED, SAME_CONTENT, SAME_ID, SPILLED,
    attribute, is_queue_text,
};
use hookgate_plugin_host::delivery::{CarriedSecret, Delivery, Event, EventPart, redact};
use hookgate_trace::Trace;
use http::header::CONNECTION;
use http::{HeaderName, HeaderValue, Method};
use serde::Serialize;

use crate::signatures::KeptSignatures;

/// The maximum size of the `hookgate` attribute in bytes, unless a long path, query or kept signature requires more.
/// Headers that exceed the limit are omitted, and the `headers-cut` flag is set.
const MAX_CONTEXT_BYTES: usize = 8 * 1024;

/// The minimum space for headers in the `hookgate` attribute, in bytes, regardless of the length of the path and query.
const MIN_HEADER_BYTES: usize = 1024;

/// The header by which workers detect loops.
static VIA: HeaderName = HeaderName::from_static(hookgate_message::header::VIA);

/// The header that only the gateway may set.
static ACCOUNT: HeaderName = HeaderName::from_static(hookgate_message::header::ACCOUNT);

/// No worker sends a longer value of [`VIA`].
const MAX_VIA_LENGTH: usize = 128;

/// The inputs from which a queue message is built.
#[derive(Debug, Clone)]
pub struct Envelope<'a> {
    /// The delivery that was accepted.
    pub delivery: &'a Delivery,
    /// The event that the plugin extracted from the delivery.
    pub event: &'a Event,
    /// The event's key.
    pub key: &'a EventKey,
    /// The tenant and the source that receive the event. The default is those of its key.
    pub recipient: Option<(&'a Name, &'a Name)>,
    /// The provider's account that the event belongs to.
    pub account: Option<&'a str>,
    /// The message group id from the event's claim.
    pub group_id: &'a str,
    /// The plugin's name, which is also the provider's name.
    pub plugin: &'a str,
    /// The plugin's version.
    pub plugin_version: &'a str,
    /// Starts at 0 and increases each time the event is deliberately sent again.
    pub generation: u32,
    /// The idempotency key that consumers use to process the event only once.
    pub idempotency_key: String,
    /// The warnings for consumers.
    pub flags: Flags,
    /// The headers that carry this source's signatures.
    pub signature_headers: &'a [HeaderName],
    /// Set if the message keeps the provider's signature.
    pub kept_signatures: Option<&'a KeptSignatures>,
    /// The parts of the event, other than the body, that the signature does not cover.
    pub unsigned: &'a [EventPart],
    /// Whether the signature covers the entire body.
    pub is_body_signed: bool,
    /// The query parameters that contain a token or a signature, and are omitted from the message unless they are
    /// kept signatures.
    pub hidden_parameters: &'a [String],
    /// The secret tokens that authenticated the delivery, which are redacted from the message.
    pub tokens: &'a [CarriedSecret],
    /// The version of the tenant's settings, if the management API defines them.
    pub tenant_version: Option<u64>,
    /// The time from which the tenant has used the message's queue, if it has been moved.
    pub queue_epoch: Option<u64>,
    /// The sender's address, if the message is to have it.
    pub sender: Option<IpAddr>,
    /// The delivery's trace, which replaces the sender's.
    pub trace: Option<Trace>,
}

/// The warnings that a message carries for consumers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the flags are independent of each other"
)]
pub struct Flags {
    /// The event may have been sent before, and the queue may not have deduplicated this message.
    pub possible_duplicate: bool,
    /// An earlier event with different content has the same id.
    pub same_id: bool,
    /// The same content recently arrived under a different id, and the signature does not cover the id.
    pub same_content: bool,
    /// The history must not store the headers and the body.
    pub metadata_only: bool,
    /// The event comes from the spill.
    pub spilled: bool,
    /// The gateway has fetched the event from the provider.
    pub recovered: bool,
}

impl Envelope<'_> {
    /// Builds the message. The caller must still check it against the queue's size limit.
    pub fn message(&self) -> Message {
        let (body, encoding) = Encoding::encode(redact::body(&self.delivery.body, self.tokens));
        let event = self.event;
        let (tenant, source) = self
            .recipient
            .unwrap_or((self.key.tenant(), self.key.source()));
        let mut attributes = Vec::with_capacity(MAX_ATTRIBUTES);
        attributes.extend([
            (attribute::SPECVERSION.into(), "1.0".to_owned()),
            (attribute::ID.into(), self.key.public_id().to_owned()),
            (
                attribute::SOURCE.into(),
                ["/", tenant.as_str(), "/", source.as_str()].concat(),
            ),
            (attribute::TYPE.into(), self.event_type()),
            (
                attribute::TIME.into(),
                rfc3339(event.occurred_at.unwrap_or(self.delivery.received_at)),
            ),
        ]);
        let mut add_optional_attribute = |name: &'static str, value: Option<String>| {
            attributes.extend(
                value
                    .filter(|v| !v.is_empty())
                    .map(|value| (name.into(), value)),
            );
        };
        add_optional_attribute(
            attribute::SUBJECT,
            event
                .ordering_key
                .as_deref()
                .and_then(sanitize_attribute_text),
        );
        add_optional_attribute(attribute::CONTENT_TYPE, self.header("content-type"));
        add_optional_attribute(
            attribute::TRACEPARENT,
            self.trace.map(Trace::traceparent).or_else(|| {
                self.header("traceparent")
                    .filter(|value| is_traceparent(value))
            }),
        );
        add_optional_attribute(attribute::HOOKGATE, Some(self.context_json(encoding)));
        Message {
            deduplication_id: self.key.deduplication_id(self.generation),
            group_id: self.group_id.to_owned(),
            attributes,
            body,
        }
    }

    /// Updates a message that was built earlier with everything that the claim decides.
    pub fn update(&self, mut message: Message) -> Message {
        message.deduplication_id = self.key.deduplication_id(self.generation);
        self.group_id.clone_into(&mut message.group_id);
        if let Some((_, id)) = message
            .attributes
            .iter_mut()
            .find(|(name, _)| name == attribute::ID)
        {
            self.key.public_id().clone_into(id);
        }
        let flag_states = [
            (self.flags.possible_duplicate, POSSIBLE_DUPLICATE),
            (self.flags.same_id, SAME_ID),
            (self.flags.spilled, SPILLED),
        ];
        message.edit_context(|context| {
            context.insert("generation".into(), self.generation.into());
            context.insert("effect".into(), self.idempotency_key.as_str().into());
            if let Some(epoch) = self.queue_epoch {
                context.insert("queue_epoch".into(), epoch.into());
            }
            if let Some(serde_json::Value::Array(flags)) = context.get_mut("flags") {
                for (is_set, flag) in flag_states {
                    if is_set && !flags.iter().any(|known| known == flag) {
                        flags.push(flag.into());
                    }
                }
            }
        });
        message
    }

    fn event_type(&self) -> String {
        let kind = self
            .event
            .event_type
            .as_deref()
            .and_then(sanitize_attribute_text);
        [self.plugin, ".", kind.as_deref().unwrap_or("event")].concat()
    }

    fn header(&self, name: &str) -> Option<String> {
        let value = self.delivery.headers.get(name)?;
        value.to_str().ok().map(str::to_owned)
    }

    /// Builds the JSON of the `hookgate` attribute in one pass. Headers that would exceed the size limit are omitted.
    fn context_json(&self, encoding: Encoding) -> String {
        const LONGEST_SUFFIX: &str = r#"],"flags":["possible-duplicate","same-id","same-content","headers-cut","metadata-only","spilled"]}"#;
        let event = self.event;
        let delivery = self.delivery;
        let sequence = event.sequence.as_deref().and_then(sanitize_attribute_text);
        let id = event.id.as_deref().and_then(sanitize_provider_id);
        let is_present = |label: &EventPart| match label {
            EventPart::Id => event.id.is_some(),
            EventPart::Type => event.event_type.is_some(),
            EventPart::Ordering => event.ordering_key.is_some(),
            EventPart::Body => false,
        };
        let unsigned = self.unsigned.iter().copied().filter(is_present);
        let body = (!self.is_body_signed && !delivery.body.is_empty()).then_some(EventPart::Body);
        let query = delivery.query();
        let hidden_parameters = match self.kept_signatures {
            Some(_) if self.is_token_signature() => &[],
            Some(kept) => &kept.token_parameters[..],
            None => self.hidden_parameters,
        };
        let query = query.map(|query| redact::query(query, self.tokens, hidden_parameters));
        let context = Context {
            v: CONTEXT_VERSION,
            encoding,
            received_at: self.delivery.received_at,
            delivery: self.delivery.id,
            plugin: Plugin {
                name: self.plugin.into(),
                version: self.plugin_version.into(),
            },
            generation: self.generation,
            effect: self.idempotency_key.as_str().into(),
            sequence: sequence.map(Cow::from),
            id,
            unsigned: unsigned
                .chain(body)
                .map(|label| label.name().into())
                .collect(),
            method: Some(delivery.method.as_str().into())
                .filter(|_| delivery.method != Method::POST),
            path: delivery.rest.as_str().into(),
            query: query.filter(|query| !query.is_empty()),
            headers: Vec::new(),
            kept: Vec::new(),
            flags: Vec::new(),
        };
        let mut json = Vec::with_capacity(1024);
        write_json(&mut json, &context);
        json.pop();
        if let Some(version) = self.tenant_version {
            json.extend_from_slice(b",\"tenant_version\":");
            write_json(&mut json, &version);
        }
        if let Some(epoch) = self.queue_epoch {
            json.extend_from_slice(b",\"queue_epoch\":");
            write_json(&mut json, &epoch);
        }
        if let Some(sender) = self.sender {
            json.extend_from_slice(b",\"sender\":");
            write_json(&mut json, &sender);
        }
        self.write_kept_names(&mut json);
        // The path and query are part of the event's content and are never truncated. The limit applies only to the
        // headers.
        let limit = MAX_CONTEXT_BYTES.max(json.len() + MIN_HEADER_BYTES);
        json.extend_from_slice(b",\"headers\":[");
        let is_truncated = self.write_headers(&mut json, limit - LONGEST_SUFFIX.len());
        let flags = [
            (self.flags.possible_duplicate, POSSIBLE_DUPLICATE),
            (self.flags.same_id, SAME_ID),
            (self.flags.same_content, SAME_CONTENT),
            (is_truncated, HEADERS_CUT),
            (self.flags.metadata_only, METADATA_ONLY),
            (self.flags.recovered, RECOVERED),
        ];
        let flags = flags.into_iter().filter(|(set, _)| *set);
        json.extend_from_slice(b"],\"flags\":");
        write_json(&mut json, &flags.map(|(_, flag)| flag).collect::<Vec<_>>());
        json.push(b'}');
        // `serde_json` always produces valid UTF-8.
        String::from_utf8(json).unwrap_or_default()
    }

    /// Returns whether the value that the source's `token` option names is a signature of the body.
    fn is_token_signature(&self) -> bool {
        self.is_body_signed
    }

    fn is_kept_signature(&self, header: &HeaderName) -> bool {
        self.kept_signatures.is_some_and(|kept| {
            kept.should_keep_header(header, self.signature_headers, self.is_token_signature())
        })
    }

    /// Appends the key `kept`, which tells the history what it must not show.
    fn write_kept_names(&self, json: &mut Vec<u8>) {
        if self.kept_signatures.is_some() {
            let headers = self
                .delivery
                .headers
                .keys()
                .filter(|name| self.is_kept_signature(name))
                .map(HeaderName::as_str);
            json.extend_from_slice(b",\"kept\":");
            write_json(
                json,
                &headers
                    .chain(self.hidden_parameters.iter().map(String::as_str))
                    .collect::<Vec<_>>(),
            );
        }
    }

    /// Appends `[name,value]` for each header that may be forwarded, until `json` would exceed `limit` bytes. Kept
    /// signatures are always appended. Returns whether headers were omitted because of the limit.
    fn write_headers(&self, json: &mut Vec<u8>, mut limit: usize) -> bool {
        let headers = &self.delivery.headers;
        let start = json.len();
        if let Some(account) = self.account {
            write_json(json, &(ACCOUNT.as_str(), account));
        }
        let write_header = |json: &mut Vec<u8>, name: &HeaderName, value| {
            if json.len() > start {
                json.push(b',');
            }
            write_json(json, &(name.as_str(), header_text(value)));
        };
        let visible_headers = || {
            headers
                .iter()
                .filter(|(_, value)| !redact::contains_token(value, self.tokens))
        };
        // This header precedes the others, because a loop would never end if it were omitted.
        let via = headers.get(&VIA).filter(|value| {
            value.len() <= MAX_VIA_LENGTH && !redact::contains_token(value, self.tokens)
        });
        let via = via.filter(|_| !self.signature_headers.contains(&VIA));
        if let Some(value) = via {
            write_header(json, &VIA, value);
        }
        if self.kept_signatures.is_some() {
            for (name, value) in visible_headers().filter(|(name, _)| self.is_kept_signature(name))
            {
                write_header(json, name, value);
            }
            limit = limit.max(json.len() + MIN_HEADER_BYTES);
        }
        // `Connection` can name further hop-by-hop headers (RFC 9110, 7.6.1).
        let hop_by_hop = headers.get_all(CONNECTION).iter();
        let hop_by_hop = hop_by_hop.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
        let hop_by_hop = hop_by_hop.map(<[u8]>::trim_ascii);
        let hop_by_hop = hop_by_hop.filter(|name| !name.eq_ignore_ascii_case(b"keep-alive"));
        let hop_by_hop: HashSet<_> = hop_by_hop
            .filter_map(|name| HeaderName::from_bytes(name).ok())
            .collect();
        for (name, value) in visible_headers() {
            if self.signature_headers.contains(name)
                || redact::is_withheld(name)
                || hop_by_hop.contains(name)
                || (via.is_some() && *name == VIA)
                || *name == ACCOUNT
                || self.is_kept_signature(name)
            {
                continue;
            }
            let length_before = json.len();
            write_header(json, name, value);
            if json.len() > limit {
                json.truncate(length_before);
                return true;
            }
        }
        false
    }
}

/// Appends `value` as JSON. This cannot fail, because strings and numbers always serialize and writing to a `Vec`
/// always succeeds.
fn write_json(json: &mut Vec<u8>, value: &impl Serialize) {
    let _ = serde_json::to_writer(json, value);
}

/// Converts a header value to text that SQS accepts, replacing invalid UTF-8 and noncharacters with U+FFFD.
fn header_text(value: &HeaderValue) -> Cow<'_, str> {
    let text = String::from_utf8_lossy(value.as_bytes());
    if text.is_ascii() || !text.contains(NONCHARACTERS) {
        return text;
    }
    text.replace(NONCHARACTERS, "\u{fffd}").into()
}

/// Returns a provider's id unchanged if SQS accepts its characters and it is at most 1024 bytes long. Otherwise returns
/// its digest.
fn sanitize_provider_id(id: &str) -> Option<Cow<'_, str>> {
    const MAX_LENGTH: usize = 1024;
    if id.len() <= MAX_LENGTH && is_queue_text(id.as_bytes()) {
        return Some(id.into()).filter(|_| !id.is_empty());
    }
    sanitize_attribute_text(id).map(Cow::Owned)
}

/// Makes provider-supplied text safe for a message attribute. As with event ids, text that SQS cannot carry is replaced
/// by its digest.
fn sanitize_attribute_text(text: &str) -> Option<String> {
    event_id(text).map(String::from)
}

fn rfc3339(ms: u64) -> String {
    // RFC 3339 cannot represent years after 9999. Clamp the time, so that an invalid timestamp from a plugin does not
    // fail the delivery.
    const MAX_RFC3339_MS: u64 = 253_402_300_799_999;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(MAX_RFC3339_MS)))
        .to_string()
}

/// Returns whether `value` is a W3C Trace Context `traceparent`: four groups of 2, 32, 16 and 2 lowercase hex digits,
/// separated by hyphens.
fn is_traceparent(value: &str) -> bool {
    let is_hex_of_length = |part: &str, length: usize| {
        part.len() == length
            && part
                .bytes()
                .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
    };
    let mut parts = value.split('-');
    let mut next = |length| {
        parts
            .next()
            .is_some_and(|part| is_hex_of_length(part, length))
    };
    next(2) && next(32) && next(16) && next(2) && parts.next().is_none()
}

#[cfg(test)]
mod tests;
