//! A look into the queue: a page of its events, those that fit a filter, and how many stand there.
//!
//! Knows nothing of HTTP but a query's text. What is read at once is bounded, however few events fit.

use hookgate_message::attribute;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::query::Query;
use crate::queue::{Browse, QueueError, StoredMessage};

/// The most events that one page shows.
const PAGE: usize = 500;

/// The most events that are looked at for one page: a filter that nothing fits must not read a whole queue at once.
const MOST_READ: usize = 10_000;

/// Events that are in memory at once while a filter is applied: each may be as large as the queue takes.
const READ_AT_ONCE: usize = 100;

/// The attributes that a filter can name, by their names in a query.
const FILTERS: [(&str, &str); 3] = [
    ("source", attribute::SOURCE),
    ("type", attribute::TYPE),
    ("id", attribute::ID),
];

/// What an operator wants to see of the queue.
pub(super) struct EventQuery {
    after: u64,
    limit: usize,
    /// The attributes that an event must have, and their values.
    wanted: Vec<(&'static str, String)>,
}

impl EventQuery {
    /// Reads a request's query: `after`, `limit`, `source`, `type`, `id`. Anything else is not looked at.
    pub(super) fn of(query: Query<'_>) -> Self {
        let filters = FILTERS.into_iter();
        Self {
            after: query.get("after").unwrap_or(0),
            limit: query.get("limit").unwrap_or(PAGE).min(PAGE),
            wanted: filters
                .filter_map(|(name, attribute)| Some((attribute, query.get(name)?)))
                .collect(),
        }
    }

    fn fits(&self, held: &StoredMessage) -> bool {
        self.wanted.iter().all(|(name, value)| {
            let attributes = &held.message.attributes;
            attributes
                .iter()
                .any(|(found, has)| found.as_ref() as &str == *name && has == value)
        })
    }
}

/// Returns the page that was asked for: its events, the place it ends at, whether more stand after that place, how many
/// stand in the whole queue, and the run of the gateway that answers.
pub(super) fn page(queue: &dyn Browse, asked: &EventQuery, run: Uuid) -> Result<Value, QueueError> {
    let mut found = Vec::new();
    let (mut after, mut read, mut more) = (asked.after, 0, true);
    while more && found.len() < asked.limit && read < MOST_READ {
        let at_once = if asked.wanted.is_empty() {
            asked.limit
        } else {
            READ_AT_ONCE
        };
        let held = queue.list(after, at_once)?;
        more = held.len() == at_once;
        read += held.len();
        for held in held {
            if found.len() == asked.limit {
                more = true;
                break;
            }
            after = held.sequence;
            if asked.fits(&held) {
                found.push(event(&held));
            }
        }
    }
    // A page that is full may be the last one.
    more = more && !queue.list(after, 1)?.is_empty();
    Ok(json!({
        "events": found,
        "next": after,
        "more": more,
        "total": queue.count()?,
        "queue": queue.summary(),
        "run": run,
    }))
}

/// Returns a message as JSON: attributes by name, the body as the text that the queue holds.
fn event(held: &StoredMessage) -> Value {
    let message = &held.message;
    let attributes: Map<_, _> = message
        .attributes
        .iter()
        .map(|(name, value)| (name.to_string(), json!(value)))
        .collect();
    let mut event = json!({
        "sequence": held.sequence,
        "sent_at": held.sent_at,
        "deduplication_id": message.deduplication_id,
        "group_id": message.group_id,
        "attributes": attributes,
        "body": String::from_utf8_lossy(&message.body),
    });
    if held.receives > 0 {
        event["receives"] = held.receives.into();
        event["visible_at"] = held.visible_at.into();
    }
    event
}
