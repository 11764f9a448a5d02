//! A message received from the queue, with its sequence number and receive count.
//!
//! [`Event`] owns its data, so it can be buffered, parked and read again. [`hookgate_message::Received`] is the parsed
//! view that borrows from a message.

use hookgate_message::{
    CONTEXT_VERSION, Context, Encoding, Message, Plugin, ReadError, Received, attribute,
    queue_epoch,
};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// An event that was received from the queue and is waiting to be delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The queue message, with an empty body.
    pub message: Message,
    /// The message body, as encoded in the queue.
    pub body: String,
    /// The event's position in the queue, or in the provider's order if a destination enforces that order. The number
    /// is zero-padded, so that string order matches numeric order.
    pub sequence: String,
    /// The number of times that the message has been received from the queue.
    pub receives: u32,
    /// The idempotency key, which is the same for every receive and every copy of the event.
    pub effect: String,
}

impl Event {
    /// Creates an event from a received queue message.
    pub fn new(mut message: Message, body: String, sequence: &str, receives: u32) -> Self {
        message.body = bytes::Bytes::new();
        // Only the worker may name a copy, because it deletes that copy later.
        message
            .attributes
            .retain(|(name, _)| name != hookgate_interfaces::payloads::KEPT_ATTRIBUTE);
        let idempotency_key = match Received::read_unresolved(&message) {
            Ok(received) => received.effect().into_owned(),
            // The gateway did not write this message, so it will be parked. Its deduplication id is unique only within its key.
            Err(_) => format!("{}/{}", message.group_id, message.deduplication_id),
        };
        let epoch = queue_epoch(&message);
        let mut event = Self {
            effect: idempotency_key,
            message,
            body,
            // SQS sequence numbers have 20 digits today. Pad to 40 in case they grow.
            sequence: format!("{sequence:0>40}"),
            receives,
        };
        if let Some(epoch) = epoch {
            event.set_epoch(epoch);
        }
        event
    }

    /// Replaces the leading digits of a new event's position, because the sequence numbers of two queues are not comparable.
    pub fn set_epoch(&mut self, epoch: u64) {
        let sequence_suffix = self.sequence.get(15..).unwrap_or_default();
        self.sequence = format!("{epoch:015}{sequence_suffix}");
    }

    /// Returns the message group id, which is the key within which events are ordered.
    pub fn group(&self) -> &str {
        &self.message.group_id
    }

    /// Returns the approximate memory usage in bytes.
    pub fn size(&self) -> usize {
        self.message.size() + self.body.len()
    }

    /// Returns whether the body is a pointer to the payload store.
    pub fn is_large(&self) -> bool {
        self.message.object().is_some()
    }

    /// Returns the idempotency key, which identifies the event across receives.
    pub fn idempotency_key(&self) -> &str {
        &self.effect
    }

    /// Returns the value of a message attribute.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.message.attribute(name)
    }

    /// Returns the event's id for logging, or `?` if the attribute is missing.
    pub fn id(&self) -> &str {
        self.attribute(attribute::ID).unwrap_or("?")
    }

    /// Returns the event's source as `/tenant/source`, or `?` if the attribute is missing.
    pub fn source(&self) -> &str {
        self.attribute(attribute::SOURCE).unwrap_or("?")
    }

    /// Returns the names of the event's tenant and source, even if its context cannot be read. Both are empty if it names none.
    pub fn tenant_and_source(&self) -> (&str, &str) {
        let path = self.source().trim_start_matches('/');
        path.split_once('/').unwrap_or_default()
    }

    /// Returns the event's type, or `?` if the attribute is missing.
    pub fn kind(&self) -> &str {
        self.attribute(attribute::TYPE).unwrap_or("?")
    }

    /// Returns when the gateway received the event, in milliseconds since the Unix epoch. Returns `None` if the message
    /// is not in the gateway's format.
    pub fn received_at(&self) -> Option<u64> {
        Some(
            Received::read_unresolved(&self.message)
                .ok()?
                .context
                .received_at,
        )
    }

    /// Returns a copy of the message that includes the body, for use with [`Self::read`].
    pub fn whole(&self) -> Message {
        Message {
            body: self.body.clone().into(),
            ..self.message.clone()
        }
    }

    /// Parses a message returned by [`Self::whole`].
    pub fn read(message: &Message) -> Result<Received<'_>, ReadError> {
        Received::read(message)
    }
}

/// Returns the context of an event that no gateway has received. It is the same for the same arguments.
pub fn synthetic_context<'a>(
    plugin: &'a str,
    idempotency_key: &'a str,
    received_at: u64,
) -> Context<'a> {
    let hash = digest(&SHA256, idempotency_key.as_bytes());
    let delivery = hash.as_ref().first_chunk().copied().unwrap_or_default();
    Context {
        v: CONTEXT_VERSION,
        encoding: Encoding::Identity,
        received_at,
        delivery: uuid::Builder::from_custom_bytes(delivery).into_uuid(),
        plugin: Plugin {
            name: plugin.into(),
            version: env!("CARGO_PKG_VERSION").into(),
        },
        generation: 0,
        effect: idempotency_key.into(),
        sequence: None,
        id: None,
        unsigned: Vec::new(),
        method: None,
        path: "".into(),
        query: None,
        headers: Vec::new(),
        kept: Vec::new(),
        flags: Vec::new(),
    }
}
