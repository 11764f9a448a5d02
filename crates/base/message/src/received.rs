//! Parses a queue message into the fields that a consumer needs.

use std::borrow::Cow;

use crate::body::NotBase64;
use crate::context::{CONTEXT_VERSION, Context};
use crate::message::{Message, attribute};
use crate::pointer::POINTER_VERSION;

/// An event parsed from a queue message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Received<'a> {
    /// The event's id (`ce-id`). It is unique within the source, and all copies of the event share it.
    pub id: &'a str,
    /// The tenant that the event belongs to.
    pub tenant: &'a str,
    /// The name of the source (the tenant's webhook endpoint) that received the event.
    pub source: &'a str,
    /// The event type: the plugin's name, a dot, and the provider's event type, such as `github.push`.
    pub kind: &'a str,
    /// The time at which the event occurred or, if that is unknown, the time at which it arrived (RFC 3339, UTC).
    pub time: &'a str,
    /// The ordering key. Events with the same key are kept in order.
    pub subject: Option<&'a str>,
    /// The message group. The queue preserves the order of messages within a group.
    pub group: &'a str,
    /// The `Content-Type` header of the webhook request.
    pub content_type: Option<&'a str>,
    /// The W3C `traceparent`: Hookgate's if tracing is on, and otherwise that of the webhook request.
    pub traceparent: Option<&'a str>,
    /// Further details of the webhook request, from the `hookgate` attribute.
    pub context: Context<'a>,
    /// The body of the webhook request, exactly as the gateway received it.
    pub body: Cow<'a, [u8]>,
}

/// The reason why a queue message could not be parsed as a Hookgate event.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A required attribute is missing. Contains the attribute's name.
    #[error("the message has no attribute `{0}`, so the gateway did not write it")]
    Missing(&'static str),
    /// `ce-source` is not `/tenant/source`.
    #[error("the attribute `ce-source` is `{0}`, not `/tenant/source`")]
    Source(String),
    /// The `hookgate` attribute is not valid JSON for a [`Context`].
    #[error("the attribute `hookgate` cannot be read")]
    Context(#[source] serde_json::Error),
    /// The message is a pointer, or was written by a newer gateway in a version that this crate does not support.
    #[error("the attribute `hookgate` has version {}, {}", .0, version_advice(*.0))]
    Version(u32),
    /// The body does not match the encoding that the message declares.
    #[error(transparent)]
    Body(#[from] NotBase64),
}

fn version_advice(version: u32) -> String {
    match version {
        POINTER_VERSION => {
            "so the body is a pointer: fetch its object from the payload store".into()
        }
        _ => format!(
            "but this consumer supports only versions up to {POINTER_VERSION}: upgrade the consumer"
        ),
    }
}

impl<'a> Received<'a> {
    /// Parses a queue message and decodes its body. Fails for a pointer message; see [`Message::with_object`].
    pub fn read(message: &'a Message) -> Result<Self, ReadError> {
        Self::parse(message, false)
    }

    /// Like [`Self::read`], but also accepts a pointer message, for which the event's body is empty.
    pub fn read_unresolved(message: &'a Message) -> Result<Self, ReadError> {
        Self::parse(message, message.object().is_some())
    }

    fn parse(message: &'a Message, is_pointer: bool) -> Result<Self, ReadError> {
        let required_attribute = |name| message.attribute(name).ok_or(ReadError::Missing(name));
        let path = required_attribute(attribute::SOURCE)?;
        let names = path
            .strip_prefix('/')
            .and_then(|path| path.split_once('/'))
            .filter(|(tenant, source)| !tenant.is_empty() && !source.is_empty());
        let (tenant, source) = names.ok_or_else(|| ReadError::Source(path.to_owned()))?;
        let context = parse_context(required_attribute(attribute::HOOKGATE)?, is_pointer)?;
        Ok(Self {
            id: required_attribute(attribute::ID)?,
            tenant,
            source,
            kind: required_attribute(attribute::TYPE)?,
            time: required_attribute(attribute::TIME)?,
            subject: message.attribute(attribute::SUBJECT),
            group: &message.group_id,
            content_type: message.attribute(attribute::CONTENT_TYPE),
            traceparent: message.attribute(attribute::TRACEPARENT),
            body: context
                .encoding
                .decode(if is_pointer { b"" } else { &message.body })?,
            context,
        })
    }
}

impl Received<'_> {
    /// Returns the idempotency key that a consumer should use to process the event only once. The key is unique across
    /// all sources.
    ///
    /// Messages from release 0.1.0 do not contain a key. For those, the key is built from the tenant, source, id and
    /// generation.
    pub fn effect(&self) -> Cow<'_, str> {
        if !self.context.effect.is_empty() {
            return Cow::Borrowed(&self.context.effect);
        }
        let tenant = self.tenant;
        let source = self.source;
        let id = self.id;
        format!("/{tenant}/{source}/{id}~{}", self.context.generation).into()
    }
}

/// Parses the `hookgate` attribute. An unsupported version takes precedence over the errors that it may have caused.
fn parse_context(json: &str, is_pointer: bool) -> Result<Context<'_>, ReadError> {
    let context = serde_json::from_str::<Context<'_>>(json);
    let Version { v } = match &context {
        Ok(context) => Version { v: context.v },
        Err(_) => serde_json::from_str(json).map_err(ReadError::Context)?,
    };
    if v > CONTEXT_VERSION && !is_pointer {
        return Err(ReadError::Version(v));
    }
    context.map_err(ReadError::Context)
}

/// Only the version field of the `hookgate` attribute, which can be parsed even if the rest of the format has changed.
#[derive(serde::Deserialize)]
struct Version {
    v: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTEXT: &str = r#"{"v":1,"encoding":"base64","received_at":1,
        "delivery":"01900000-0000-7000-8000-000000000001","plugin":{"name":"github","version":"0.1.0"},
        "generation":0,"unsigned":["id"],"headers":[["x-a","\"b\""]],"flags":["same-id"],"new":1}"#;

    fn message(attributes: &[(&'static str, &str)]) -> Message {
        let attributes = attributes.iter();
        Message {
            deduplication_id: "d".into(),
            group_id: "g".into(),
            attributes: attributes
                .map(|(name, value)| ((*name).into(), (*value).to_owned()))
                .collect(),
            body: "/w==".into(),
        }
    }

    fn valid_attributes() -> [(&'static str, &'static str); 5] {
        [
            ("ce-id", "e1"),
            ("ce-source", "/acme/gh"),
            ("ce-type", "github.push"),
            ("ce-time", "2023-11-14T22:13:20.123Z"),
            ("hookgate", CONTEXT),
        ]
    }

    #[test]
    fn parsing_keeps_the_bytes_and_ignores_unknown_keys() {
        let message = message(&valid_attributes());
        let received = Received::read(&message).unwrap();
        assert_eq!((received.tenant, received.source), ("acme", "gh"));
        assert_eq!((&*received.body, received.id), (&b"\xff"[..], "e1"));
        assert_eq!(received.context.headers[0].1, "\"b\"");
        assert!(received.context.has_flag(crate::SAME_ID));
        assert!(!received.context.has_flag(crate::HEADERS_CUT));
    }

    #[test]
    fn payload_pointers_and_bodies_are_never_confused() {
        let original = message(&valid_attributes());
        let location = crate::ObjectLocation {
            bucket: "b".into(),
            key: "k".into(),
        };
        let object = crate::ObjectDigest {
            size: 4,
            sha256: "00".into(),
            body_size: 1,
        };
        let pointer = original.clone().into_pointer(&location, &object);
        assert_eq!(
            pointer.body,
            r#"["software.amazon.payloadoffloading.PayloadS3Pointer",{"s3BucketName":"b","s3Key":"k"}]"#
        );
        assert_eq!(
            (pointer.object(), pointer.object_location()),
            (Some(object), Some(location))
        );
        assert!(matches!(
            Received::read(&pointer),
            Err(ReadError::Version(2))
        ));
        assert!(Received::read_unresolved(&pointer).unwrap().body.is_empty());

        let fake_pointer = Message {
            body: pointer.body.clone(),
            ..original.clone()
        };
        assert_eq!(fake_pointer.object_location(), None);
        let resolved_message = pointer.with_object(original.body.clone());
        assert_eq!(
            Received::read(&resolved_message).unwrap(),
            Received::read(&original).unwrap()
        );
    }

    #[test]
    fn a_malformed_message_is_rejected_with_a_reason() {
        for (name, value, reason) in [
            (
                "ce-id",
                None,
                "the message has no attribute `ce-id`, so the gateway did not write it",
            ),
            (
                "ce-source",
                Some("acme"),
                "the attribute `ce-source` is `acme`, not `/tenant/source`",
            ),
            (
                "hookgate",
                Some("{}"),
                "the attribute `hookgate` cannot be read",
            ),
            (
                "hookgate",
                Some(r#"{"v":3,"encoding":7}"#),
                "the attribute `hookgate` has version 3, but this consumer supports only versions up to 2: upgrade \
                 the consumer",
            ),
        ] {
            let attributes = valid_attributes().into_iter().filter_map(|(found, was)| {
                if found == name {
                    value.map(|value| (found, value))
                } else {
                    Some((found, was))
                }
            });
            let message = message(&attributes.collect::<Vec<_>>());
            assert_eq!(Received::read(&message).unwrap_err().to_string(), reason);
        }
        let mut message = message(&valid_attributes());
        message.body = "?".into();
        assert!(Received::read(&message).is_err());
    }
}
