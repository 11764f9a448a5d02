//! A message that was pulled: the gateway's message, where it stands, and what proves that it may be deleted.
//!
//! Owned, so that it can wait, be parked and be read again; [`hookgate_message::Received`] borrows from it.

use hookgate_message::{Message, ReadError, Received, attribute};
use serde::{Deserialize, Serialize};

/// An event on its way to its effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The message, without its body.
    pub message: Message,
    /// Its body.
    pub body: String,
    /// Its place in the queue, or in the provider's order where that is guarded: text that compares as the number does.
    pub sequence: String,
    /// How often it was received.
    pub receives: u32,
    /// The text by which its effect is made once: the same over every receive and every copy.
    pub effect: String,
}

impl Event {
    /// Makes an event of what a queue gives out.
    pub fn new(mut message: Message, body: String, sequence: &str, receives: u32) -> Self {
        message.body = bytes::Bytes::new();
        let effect = match Received::read(&message) {
            Ok(received) => received.effect().into_owned(),
            // None of the gateway's: it is parked, and known by what the queue knows it by.
            Err(_) => message.deduplication_id.clone(),
        };
        Self {
            effect,
            message,
            body,
            // SQS's has 20 digits, and may one day have more.
            sequence: format!("{sequence:0>40}"),
            receives,
        }
    }

    /// Returns the key that keeps it in order.
    pub fn group(&self) -> &str {
        &self.message.group_id
    }

    /// Returns what it may hold of this process's memory, in bytes.
    pub fn size(&self) -> usize {
        self.message.size() + self.body.len()
    }

    /// Returns what it is known by over every receive.
    pub fn known_by(&self) -> &str {
        &self.effect
    }

    /// Returns an attribute's value.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.message.attribute(name)
    }

    /// For the log: the event's id.
    pub fn id(&self) -> &str {
        self.attribute(attribute::ID).unwrap_or("?")
    }

    /// Returns its source, as `/tenant/source`.
    pub fn source(&self) -> &str {
        self.attribute(attribute::SOURCE).unwrap_or("?")
    }

    /// Returns its type.
    pub fn kind(&self) -> &str {
        self.attribute(attribute::TYPE).unwrap_or("?")
    }

    /// Returns when the gateway received it, in ms since 1970; `None` for a foreign message.
    pub fn received_at(&self) -> Option<u64> {
        Some(Received::read(&self.message).ok()?.context.received_at)
    }

    /// Puts message and body together, for it to be read.
    pub fn whole(&self) -> Message {
        Message {
            body: self.body.clone().into(),
            ..self.message.clone()
        }
    }

    /// Reads a message that [`Self::whole`] made.
    pub fn read(message: &Message) -> Result<Received<'_>, ReadError> {
        Received::read(message)
    }
}

#[cfg(test)]
impl Event {
    /// Replaces a text in the attributes of a sample.
    pub(crate) fn with(mut self, from: &str, to: &str) -> Self {
        for (_, value) in &mut self.message.attributes {
            *value = value.replace(from, to);
        }
        self
    }

    pub(crate) fn received(self, at: u64) -> Self {
        self.with("\"received_at\":1", &format!("\"received_at\":{at}"))
    }
}

#[cfg(test)]
pub(crate) fn sample(group: &str, id: &str, sequence: u64) -> Event {
    let context = format!(
        r#"{{"v":1,"encoding":"identity","received_at":1,"delivery":"01900000-0000-7000-8000-000000000001",
        "plugin":{{"name":"hmac","version":"0.1.0"}},"generation":0,"effect":"effect of {id}"}}"#
    );
    let attributes = [
        (attribute::SPECVERSION, "1.0"),
        (attribute::ID, id),
        (attribute::SOURCE, "/acme/orders"),
        (attribute::TYPE, "hmac.paid"),
        (attribute::TIME, "2023-11-14T22:13:20Z"),
        (attribute::HOOKGATE, &context),
    ];
    let message = Message {
        deduplication_id: format!("acme.orders.{id}"),
        group_id: group.to_owned(),
        attributes: attributes
            .map(|(name, value)| (name.into(), value.to_owned()))
            .into(),
        body: bytes::Bytes::new(),
    };
    Event::new(message, format!("body of {id}"), &sequence.to_string(), 1)
}
