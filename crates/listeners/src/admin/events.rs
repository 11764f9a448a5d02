//! The `/events` endpoint, which lists the events in the queue page by page, with optional filters.
//!
//! This module depends on HTTP only through the query string. The number of events read for one page is limited,
//! however few of them match the filters.

use hookgate_backend::queue::{Browse, QueueError, StoredMessage};
use hookgate_message::attribute;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::query::Query;

/// The maximum number of events on one page.
const PAGE: usize = 500;

/// The maximum number of events scanned for one page, so that a filter without matches does not read the whole queue.
const MAX_SCANNED: usize = 10_000;

/// The number of events read in one batch while filtering. It is small because each event may have the queue's maximum
/// message size.
const READ_BATCH_SIZE: usize = 100;

/// The query parameters that filter events, each with the message attribute that it is compared with.
const FILTERS: [(&str, &str); 3] = [
    ("source", attribute::SOURCE),
    ("type", attribute::TYPE),
    ("id", attribute::ID),
];

/// The paging and filter parameters of an `/events` request.
pub(super) struct EventQuery {
    after: u64,
    limit: usize,
    /// The attribute names and values that an event must have.
    filters: Vec<(&'static str, String)>,
}

impl EventQuery {
    /// Parses the query parameters `after`, `limit`, `source`, `type` and `id`. Other parameters are ignored.
    pub(super) fn parse(query: Query<'_>) -> Self {
        let filters = FILTERS.into_iter();
        Self {
            after: query.get("after").unwrap_or(0),
            limit: query.get("limit").unwrap_or(PAGE).min(PAGE),
            filters: filters
                .filter_map(|(name, attribute)| Some((attribute, query.get(name)?)))
                .collect(),
        }
    }

    fn matches(&self, stored: &StoredMessage) -> bool {
        self.filters.iter().all(|(name, value)| {
            let attributes = &stored.message.attributes;
            attributes
                .iter()
                .any(|(found, has)| found.as_ref() as &str == *name && has == value)
        })
    }
}

/// Returns the requested page as JSON: the events, the sequence number to continue after, whether more events follow,
/// the total number of events in the queue, and the id of this run of the gateway.
pub(super) fn page(queue: &dyn Browse, query: &EventQuery, run: Uuid) -> Result<Value, QueueError> {
    let mut found = Vec::new();
    let mut after = query.after;
    let mut read = 0;
    let mut has_more = true;
    while has_more && found.len() < query.limit && read < MAX_SCANNED {
        let batch_size = if query.filters.is_empty() {
            query.limit
        } else {
            READ_BATCH_SIZE
        };
        let stored = queue.list(after, batch_size)?;
        has_more = stored.len() == batch_size;
        read += stored.len();
        for stored in stored {
            if found.len() == query.limit {
                has_more = true;
                break;
            }
            after = stored.sequence;
            if query.matches(&stored) {
                found.push(event(&stored));
            }
        }
    }
    // A full page may still be the last page, so check whether another event follows.
    has_more = has_more && !queue.list(after, 1)?.is_empty();
    Ok(json!({
        "events": found,
        "next": after,
        "more": has_more,
        "total": queue.count()?,
        "queue": queue.summary(),
        "run": run,
    }))
}

/// Converts a message to JSON. The attributes become an object, and the body is the text as stored in the queue.
fn event(stored: &StoredMessage) -> Value {
    let message = &stored.message;
    let attributes: Map<_, _> = message
        .attributes
        .iter()
        .map(|(name, value)| (name.to_string(), json!(value)))
        .collect();
    let mut event = json!({
        "sequence": stored.sequence,
        "sent_at": stored.sent_at,
        "deduplication_id": message.deduplication_id,
        "group_id": message.group_id,
        "attributes": attributes,
        "body": String::from_utf8_lossy(&message.body),
    });
    if stored.receives > 0 {
        event["receives"] = stored.receives.into();
        event["visible_at"] = stored.visible_at.into();
    }
    event
}
