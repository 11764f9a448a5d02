//! The queue message type and its validation against the SQS limits.
//!
//! The ids, characters and size of every message are checked before it is sent. SQS rejects a whole batch, including
//! other tenants' entries, if one entry is invalid, and SQS emulators do not validate at all.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::text::is_queue_text;

/// The maximum size of an SQS message in bytes, counting the body and the attributes (Amazon SQS message quotas, 1 MiB
/// since August 2025).
pub const MAX_MESSAGE: usize = 1024 * 1024;

/// The maximum number of attributes in an SQS message (Amazon SQS message quotas).
pub const MAX_ATTRIBUTES: usize = 10;

/// The maximum length of a deduplication id or message group id in an SQS FIFO queue, in characters (SQS API reference,
/// SendMessage, `MessageDeduplicationId`).
pub const MAX_BROKER_ID: usize = 128;

/// The names of the message attributes.
pub mod attribute {
    /// The CloudEvents version, which is always `1.0`.
    pub const SPECVERSION: &str = "ce-specversion";
    /// The event's id: the text form of its [`Identity`](crate::Identity).
    pub const ID: &str = "ce-id";
    /// The tenant and source that received the event, as `/tenant/source`.
    pub const SOURCE: &str = "ce-source";
    /// The event type: the plugin's name, a dot, and the provider's event type, such as `github.push`.
    pub const TYPE: &str = "ce-type";
    /// The time at which the event occurred or, if that is unknown, the time at which it arrived.
    pub const TIME: &str = "ce-time";
    /// The ordering key. Events with the same key are kept in order.
    pub const SUBJECT: &str = "ce-subject";
    /// The `Content-Type` header of the webhook request.
    pub const CONTENT_TYPE: &str = "content-type";
    /// The W3C `traceparent`: Hookgate's if tracing is on, and otherwise that of the webhook request.
    pub const TRACEPARENT: &str = "traceparent";
    /// A [`Context`](crate::Context), serialized as JSON.
    pub const HOOKGATE: &str = "hookgate";
    /// The size of the object that holds the body. Only pointer messages have this attribute.
    pub const PAYLOAD_SIZE: &str = "ExtendedPayloadSize";

    /// Returns the SQS data type of an attribute.
    pub fn data_type(name: &str) -> &'static str {
        if name == PAYLOAD_SIZE {
            "Number"
        } else {
            "String"
        }
    }
}

/// A message in the form in which it is sent to the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The id that the queue uses to detect duplicates.
    pub deduplication_id: String,
    /// The message group. The queue preserves the order of messages within a group.
    pub group_id: String,
    /// The names and values of the message attributes. No value may be empty.
    pub attributes: Vec<(Cow<'static, str>, String)>,
    /// The message body, which must be non-empty text.
    #[serde(skip)]
    pub body: Bytes,
}

/// The reason why a message cannot be sent. A provider's request can cause only [`Self::TooLarge`].
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum MessageError {
    /// The message exceeds the queue's size limit.
    #[error("the message has {size} bytes, including attributes, but the queue's limit is {limit}")]
    TooLarge {
        /// The combined size of the body and the attributes, in bytes.
        size: usize,
        /// The queue's size limit, in bytes.
        limit: usize,
    },
    /// The message is malformed, which indicates a bug in the gateway.
    #[error("the message's {part} is not valid for the queue")]
    Invalid {
        /// The name of the invalid part of the message.
        part: &'static str,
    },
}

impl Message {
    /// Returns the size in bytes as SQS counts it: the body plus each attribute's name, type and value.
    pub fn size(&self) -> usize {
        let attribute_size =
            |(name, value): &(Cow<'static, str>, String)| name.len() + "String".len() + value.len();
        self.body.len() + self.attributes.iter().map(attribute_size).sum::<usize>()
    }

    /// Checks that the message is valid for SQS and no larger than `limit` bytes.
    pub fn check(&self, limit: usize) -> Result<(), MessageError> {
        let is_id = |id: &str| {
            (1..=MAX_BROKER_ID).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_graphic())
        };
        let invalid = |part| Err(MessageError::Invalid { part });
        if !is_id(&self.deduplication_id) {
            return invalid("deduplication id");
        }
        if !is_id(&self.group_id) {
            return invalid("group id");
        }
        if self.body.is_empty() || !is_queue_text(&self.body) {
            return invalid("body");
        }
        let is_value = |value: &str| !value.is_empty() && is_queue_text(value.as_bytes());
        if self.attributes.len() > MAX_ATTRIBUTES
            || !self.attributes.iter().all(|(_, value)| is_value(value))
        {
            return invalid("attributes");
        }
        match self.size() {
            size if size > limit => Err(MessageError::TooLarge { size, limit }),
            _ => Ok(()),
        }
    }

    /// Returns the body as text. Invalid UTF-8, which [`Self::check`] rejects, is replaced with U+FFFD.
    pub fn body_text(&self) -> Cow<'_, str> {
        // Only the strict conversion has a fast path for ASCII.
        std::str::from_utf8(&self.body)
            .map_or_else(|_| String::from_utf8_lossy(&self.body), Cow::Borrowed)
    }

    /// Returns the value of the attribute called `name`, if the message has it.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes
            .iter()
            .find(|(found, _)| found == name)
            .map(|(_, value)| value.as_str())
    }
}
