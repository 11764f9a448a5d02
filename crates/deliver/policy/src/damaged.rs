//! Replaces a damaged event by a placeholder, so that its key is parked, and operators can list and skip it.
//!
//! The placeholder has no body, and its context has another attribute's name. No release can therefore route or send it.

use std::borrow::Cow;

use hookgate_message::{Message, attribute};
use serde::de::DeserializeOwned;

use crate::event::Event;
use crate::failure_record::FailureRecord;

/// The attribute that marks a placeholder, and holds the event's unverified context.
const MARKER_ATTRIBUTE: &str = "hookgate-damaged";

/// The error with which a damaged event is parked.
pub const DAMAGED_ERROR: &str = "this event is damaged in the queue or the parking store, and cannot be sent: `parked skip` continues its key, \
    and the history may have a copy to replay; for a parking file, then run `hookgate repair`";

/// Reads the JSON at the start of a damaged record, if that is still possible.
pub fn salvage<T: DeserializeOwned>(stored: &[u8]) -> Option<T> {
    serde_json::Deserializer::from_str(&String::from_utf8_lossy(stored))
        .into_iter()
        .next()?
        .ok()
}

/// Returns the event that replaces a damaged one, with any attributes that could be salvaged.
pub fn placeholder(salvaged: Option<Event>, key: &str, position: &str) -> Event {
    let (idempotency_key, mut attributes) = salvaged.map_or_else(
        || (format!("damaged:{key}:{position}"), Vec::new()),
        |event| (event.effect, event.message.attributes),
    );
    match attributes
        .iter_mut()
        .find(|(name, _)| name == attribute::HOOKGATE)
    {
        Some((name, _)) => *name = MARKER_ATTRIBUTE.into(),
        None => attributes.push((MARKER_ATTRIBUTE.into(), "{}".into())),
    }
    Event {
        message: Message {
            deduplication_id: idempotency_key.clone(),
            group_id: key.to_owned(),
            attributes,
            body: bytes::Bytes::new(),
        },
        body: String::new(),
        sequence: position.to_owned(),
        receives: 1,
        effect: idempotency_key,
    }
}

/// Returns the failure record of a damaged event.
pub fn failure() -> FailureRecord {
    FailureRecord {
        error: DAMAGED_ERROR.into(),
        ..FailureRecord::default()
    }
}

impl Event {
    /// Returns whether this is the placeholder of a damaged event.
    pub fn is_damaged(&self) -> bool {
        self.attribute(MARKER_ATTRIBUTE).is_some()
    }

    /// Returns the message with its context, even if it is damaged. The result serves only to identify the event.
    pub fn unverified_message(&self) -> Cow<'_, Message> {
        let mut message = Cow::Borrowed(&self.message);
        if let Some(index) = message
            .attributes
            .iter()
            .position(|(name, _)| name == MARKER_ATTRIBUTE)
        {
            message.to_mut().attributes[index].0 = attribute::HOOKGATE.into();
        }
        message
    }
}
