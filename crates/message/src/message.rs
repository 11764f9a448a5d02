//! A message as a queue takes it, and what a queue refuses.
//!
//! Every message is checked (ids, characters, size) before a queue sees it: SQS refuses a whole batch for one bad entry,
//! other tenants' entries included, and stand-ins do not check at all.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::text::is_queue_text;

/// The largest message of SQS, body and attributes together, in bytes
/// (Amazon SQS message quotas, 1 MiB since August 2025).
pub const MAX_MESSAGE: usize = 1024 * 1024;

/// The most attributes of a message of SQS (Amazon SQS message quotas).
pub const MAX_ATTRIBUTES: usize = 10;

/// The longest deduplication or group id of SQS FIFO, in characters
/// (SQS API reference, SendMessage, `MessageDeduplicationId`).
pub const MAX_BROKER_ID: usize = 128;

/// The names of attributes.
pub mod attribute {
    /// The version of CloudEvents: 1.0.
    pub const SPECVERSION: &str = "ce-specversion";
    /// The event's id: the text of its identity.
    pub const ID: &str = "ce-id";
    /// `/tenant/source`.
    pub const SOURCE: &str = "ce-source";
    /// The plugin's name, a dot, and the provider's name for what happened.
    pub const TYPE: &str = "ce-type";
    /// When it happened, or else arrived.
    pub const TIME: &str = "ce-time";
    /// The ordering key: events that share one stay in order.
    pub const SUBJECT: &str = "ce-subject";
    /// The delivery's own.
    pub const CONTENT_TYPE: &str = "content-type";
    /// The delivery's own (W3C Trace Context).
    pub const TRACEPARENT: &str = "traceparent";
    /// The JSON of a [`Context`](crate::Context).
    pub const HOOKGATE: &str = "hookgate";
}

/// A message as the queue takes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The id by which the broker recognises copies.
    pub deduplication_id: String,
    /// The group within which the broker keeps the order.
    pub group_id: String,
    /// Name and value of each attribute, none empty.
    pub attributes: Vec<(Cow<'static, str>, String)>,
    /// The body: text, never empty.
    #[serde(skip)]
    pub body: Bytes,
}

/// Why a message cannot be sent. Nothing but its size depends on what a provider sends.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum MessageError {
    /// Larger than the queue takes.
    #[error("the message has {size} bytes, attributes included; the queue takes {limit}")]
    TooLarge {
        /// Body and attributes together, in bytes.
        size: usize,
        /// The most the queue takes, in bytes.
        limit: usize,
    },
    /// Not what a queue takes at all: a fault of the gateway.
    #[error("the message's {part} is not what the queue takes")]
    Invalid {
        /// The part at fault.
        part: &'static str,
    },
}

impl Message {
    /// Counts body and attributes together, as SQS does: names, types and values.
    pub fn size(&self) -> usize {
        let attribute =
            |(name, value): &(Cow<'static, str>, String)| name.len() + "String".len() + value.len();
        self.body.len() + self.attributes.iter().map(attribute).sum::<usize>()
    }

    /// Checks whether a queue that takes `limit` bytes takes this message.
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

    /// Returns the value of an attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes
            .iter()
            .find(|(found, _)| found == name)
            .map(|(_, value)| value.as_str())
    }
}
