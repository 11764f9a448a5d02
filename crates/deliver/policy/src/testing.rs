//! Sample events and a history for the tests of the worker's crates.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "only tests use this module"
)]

pub mod history;

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_message::{Message, attribute};
use http::StatusCode;

use crate::event::Event;
use crate::outcome::{Counting, FailedAttempt, FailureCause};

impl Event {
    /// Replaces `from` with `to` in all attribute values.
    #[must_use]
    pub fn with(mut self, from: &str, to: &str) -> Self {
        for (_, value) in &mut self.message.attributes {
            *value = value.replace(from, to);
        }
        self
    }

    /// Sets the time at which the gateway received a sample event.
    #[must_use]
    pub fn received(self, at: u64) -> Self {
        self.with("\"received_at\":1", &format!("\"received_at\":{at}"))
    }
}

/// Returns an event of the source `acme/orders`.
pub fn sample(group: &str, id: &str, sequence: u64) -> Event {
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

impl FailedAttempt {
    /// Creates the result of a 429 response with `Retry-After`.
    pub fn rate_limited(delay: Duration) -> Self {
        let failure = Failure::Unavailable {
            reason: "429".into(),
            after: Some(delay),
        };
        Self::http(
            failure,
            Counting::Never,
            FailureCause::Status(StatusCode::TOO_MANY_REQUESTS),
        )
    }
}

/// Returns an event with the ordering key `a` and the given provider sequence number.
pub fn numbered(id: &str, sequence: &str, in_queue: u64) -> Event {
    let replacement = format!(r#""sequence":"{sequence}","generation""#);
    let mut event = sample("a", id, in_queue).with("\"generation\"", &replacement);
    let subject = ("ce-subject".into(), "a".into());
    event.message.attributes.push(subject);
    event
}
