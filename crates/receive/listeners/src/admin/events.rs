//! The `/events` endpoint, which lists the events in the queue page by page, with optional filters.
//!
//! This module depends on HTTP only through the query string. The number of events read for one page is limited,
//! however few of them match the filters.

use hookgate_interfaces::queue::{Browse, QueueError, StoredMessage};
use hookgate_message::pattern::matches_pattern;
use hookgate_message::{attribute, selector};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::query::Query;

/// The maximum number of events on one page.
const PAGE_SIZE: usize = 500;

/// The maximum number of events scanned for one page, so that a filter without matches does not read the whole queue.
const MAX_SCANNED_EVENTS: usize = 10_000;

/// The number of events read in one batch while filtering. It is small because each event may have the queue's maximum
/// message size.
const READ_BATCH_SIZE: usize = 100;

/// The paging and filter parameters of an `/events` request.
pub(super) struct EventQuery {
    after: u64,
    limit: usize,
    tenant: Option<String>,
    /// A selector of sources.
    source: Option<String>,
    /// A pattern for the type.
    kind: Option<String>,
    id: Option<String>,
    /// The ordering key or the message group.
    key: Option<String>,
}

impl EventQuery {
    /// Parses the query parameters `after`, `limit`, `tenant`, `source`, `type`, `id` and `key`. Other parameters are ignored.
    pub(super) fn parse(query: Query<'_>) -> Self {
        Self {
            after: query.get("after").unwrap_or(0),
            limit: query.get("limit").unwrap_or(PAGE_SIZE).min(PAGE_SIZE),
            tenant: query.get("tenant"),
            source: query.get("source"),
            kind: query.get("type"),
            id: query.get("id"),
            key: query.get("key"),
        }
    }

    fn selects_all(&self) -> bool {
        [&self.tenant, &self.source, &self.kind, &self.id, &self.key]
            .into_iter()
            .all(Option::is_none)
    }

    fn matches(&self, StoredMessage { message, .. }: &StoredMessage) -> bool {
        let has_key = |key: &str| {
            message.group_id == key || message.attribute(attribute::SUBJECT) == Some(key)
        };
        let value = |name| message.attribute(name).unwrap_or_default();
        let tenant = self.tenant.as_deref();
        let sources = self
            .source
            .as_deref()
            .unwrap_or("*")
            .trim_start_matches('/');
        let source = value(attribute::SOURCE).trim_start_matches('/');
        ((tenant.is_none() && self.source.is_none()) || selector::matches(tenant, sources, source))
            && (self.kind.as_deref())
                .is_none_or(|kind| matches_pattern(kind, value(attribute::TYPE)))
            && self
                .id
                .as_deref()
                .is_none_or(|id| message.attribute(attribute::ID) == Some(id))
            && self.key.as_deref().is_none_or(has_key)
    }
}

/// Returns the requested page as JSON: the events, the sequence number to continue after, whether more events follow,
/// the total number of events in the queue, and the id of this run of the gateway.
pub(super) fn read_page(
    queue: &dyn Browse,
    query: &EventQuery,
    run: Uuid,
) -> Result<Value, QueueError> {
    let mut matching_events = Vec::new();
    let mut cursor = query.after;
    let mut scanned_count = 0;
    let mut has_more = true;
    while has_more && matching_events.len() < query.limit && scanned_count < MAX_SCANNED_EVENTS {
        let batch_size = if query.selects_all() {
            query.limit
        } else {
            READ_BATCH_SIZE
        };
        let stored = queue.list(cursor, batch_size)?;
        has_more = stored.len() == batch_size;
        scanned_count += stored.len();
        for stored in stored {
            if matching_events.len() == query.limit {
                has_more = true;
                break;
            }
            cursor = stored.sequence;
            if query.matches(&stored) {
                matching_events.push(event_json(&stored));
            }
        }
    }
    // A full page may still be the last page, so check whether another event follows.
    has_more = has_more && !queue.list(cursor, 1)?.is_empty();
    Ok(json!({
        "events": matching_events,
        "next": cursor,
        "more": has_more,
        "total": queue.count()?,
        "queue": queue.summary(),
        "run": run,
    }))
}

/// Converts a message to JSON. The attributes become an object, and the body is the text as stored in the queue.
fn event_json(stored: &StoredMessage) -> Value {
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
