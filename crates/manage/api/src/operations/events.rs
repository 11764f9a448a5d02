//! A tenant's view of the history: its events and their timelines.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use data_encoding::BASE64;
use hookgate_config::schema::api::Timestamp;
use hookgate_history::{self as history, EventSummary, Filter, HistoryStore, Order, State};
use hookgate_message::Message;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::gaps::{Gap, visible_gaps};
use super::scope::TenantScope;
use crate::host::worker::Wait;
use crate::problem::{ApiError, ApiResult};

/// The state of an event at a destination.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum EventState {
    /// The event is in the queue.
    Queued,
    /// The event waits for an attempt.
    Waiting,
    /// The destination accepted the event.
    Delivered,
    /// The event was excluded from delivery.
    Filtered,
    /// The event's key is parked.
    Parked,
    /// The event was dropped.
    Dropped,
    /// The event was handed over to another destination.
    Rerouted,
}

macro_rules! convert_states {
    ($($from:ident => $to:ident),*) => {$(
        impl From<$from> for $to {
            fn from(state: $from) -> Self {
                match state {
                    $from::Queued => Self::Queued,
                    $from::Waiting => Self::Waiting,
                    $from::Delivered => Self::Delivered,
                    $from::Filtered => Self::Filtered,
                    $from::Parked => Self::Parked,
                    $from::Dropped => Self::Dropped,
                    $from::Rerouted => Self::Rerouted,
                }
            }
        }
    )*};
}

convert_states!(State => EventState, EventState => State);

/// An event and its states.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Event {
    /// The id of the delivery that queued the event, by which its timeline is read.
    pub delivery: String,
    /// The time of arrival.
    pub received_at: Timestamp,
    /// The time at which the queue confirmed the event, if that is recorded.
    pub queued_at: Option<Timestamp>,
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The event type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The `ce-id`.
    pub id: String,
    /// The provider's id of the event.
    pub provider_id: String,
    /// The ordering key.
    pub key: Option<String>,
    /// The message group, which is the `key` of parked keys.
    pub group: String,
    /// The key that all copies of the event share.
    pub idempotency_key: String,
    /// The size of the body.
    pub body_bytes: u64,
    /// The state of the event as a whole. It is missing if only destinations that the token does not see have the event.
    pub state: Option<EventState>,
    /// The state at each destination. A tenant's own is named `TENANT/NAME`.
    pub destinations: BTreeMap<String, EventState>,
    /// Only in a list with `requests=true`, and only if the request is stored.
    pub request: Option<StoredRequest>,
}

/// Removes the tenant from `TENANT/SOURCE`.
pub(super) fn source_name(source: &str) -> String {
    source.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Removes the source from `TENANT/SOURCE`.
pub(super) fn tenant_name(source: &str) -> String {
    source.split('/').next().unwrap_or_default().to_owned()
}

impl Event {
    /// `visible_destinations` is the result of [`TenantScope::visible_destinations`].
    pub(crate) fn new(mut event: EventSummary, visible: Option<&[String]>) -> Self {
        let mut state = Some(event.state);
        if let Some(visible) = visible.filter(|_| !event.destinations.is_empty()) {
            event.destinations.retain(|name, _| visible.contains(name));
            state = event.destinations.values().copied().min();
        }
        Self {
            delivery: event.delivery.to_string(),
            received_at: Timestamp(event.received_at),
            queued_at: event.queued_at.map(Timestamp),
            request: None,
            tenant: tenant_name(&event.source),
            source: source_name(&event.source),
            kind: event.kind,
            id: event.id,
            provider_id: event.provider_id,
            key: event.key,
            group: event.group,
            idempotency_key: event.effect,
            body_bytes: event.body_bytes,
            state: state.map(EventState::from),
            destinations: (event.destinations.into_iter())
                .map(|(name, state)| (name, state.into()))
                .collect(),
        }
    }
}

/// Everything that is stored about an event.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Timeline {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The `ce-id`, or nothing for a delivery that was not authenticated.
    #[serde(default)]
    pub id: String,
    /// Missing if only duplicates or rejections are stored.
    pub event: Option<Event>,
    /// Missing if the source has `store_bodies = false`.
    pub request: Option<StoredRequest>,
    /// The deliveries, attempts and changes of state, oldest first.
    pub entries: Vec<TimelineEntry>,
    /// The current reason for each destination at which the event waits. Missing if it does not wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<Wait>,
    /// The periods for which the history may be incomplete.
    pub gaps: Vec<Gap>,
}

/// The provider's request, without tokens and signatures. All of it is untrusted text.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct StoredRequest {
    /// The method, the path and the query.
    pub line: String,
    /// Each header as `NAME: VALUE`.
    pub headers: Vec<String>,
    /// The flags of the queue message.
    pub flags: Vec<String>,
    /// The body, if it is UTF-8.
    pub body: Option<String>,
    /// Any other body.
    pub body_base64: Option<String>,
}

impl From<history::Payload> for StoredRequest {
    fn from(payload: history::Payload) -> Self {
        let body = String::from_utf8(payload.body);
        Self {
            line: payload.request,
            headers: (payload.headers.iter())
                .map(|(name, value)| format!("{name}: {value}"))
                .collect(),
            flags: payload.flags,
            body_base64: body
                .as_ref()
                .err()
                .map(|error| BASE64.encode(error.as_bytes())),
            body: body.ok(),
        }
    }
}

/// A delivery, an attempt or a change of state.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TimelineEntry {
    /// The time of the entry.
    pub at: Timestamp,
    /// `received`, `queued`, `duplicate`, `rejected`, `delivered`, `failed`, `waiting`, `parked`, `dropped`, `rerouted`,
    /// `filtered`, `replayed`, `replay-skipped` or `replay-failed`.
    pub kind: String,
    /// The id of the provider's delivery.
    pub delivery: Option<String>,
    /// The IP address from which the delivery came.
    pub sender: Option<String>,
    /// The destination's name.
    pub destination: Option<String>,
    /// The replay job that made the attempt.
    pub replay: Option<u64>,
    /// The HTTP status of a rejection, or of an attempt's response.
    pub status: Option<u16>,
    /// The duration in milliseconds.
    pub latency_ms: Option<f64>,
    /// The start of the response's body, or the reason.
    pub detail: Option<String>,
}

impl TimelineEntry {
    pub(crate) fn new(entry: history::TimelineEntry, scope: &TenantScope) -> Self {
        // These details can name operators, other destinations, and the gateway's files or stores.
        let is_internal = match entry.what.as_str() {
            "rejected" => entry.status >= Some(500),
            kind => matches!(kind, "dropped" | "rerouted"),
        };
        let is_hidden = entry.detail.is_empty() || (is_internal && scope.is_restricted());
        Self {
            at: Timestamp(entry.at),
            kind: entry.what,
            delivery: entry.delivery.map(|id| id.to_string()),
            sender: entry.sender.map(|sender| sender.to_string()),
            destination: entry.destination,
            replay: entry.replay,
            status: entry.status,
            latency_ms: entry.latency_ms,
            detail: (!is_hidden).then_some(entry.detail),
        }
    }
}

/// Selects all events that the scope can see.
fn scope_filter(scope: &TenantScope) -> Filter {
    Filter {
        tenant: scope.tenant_name().map(str::to_owned),
        ..Filter::default()
    }
}

/// Returns the stored timeline of a delivery. Without one, the error says which events are no longer kept.
fn find(
    store: &mut HistoryStore,
    scope: &TenantScope,
    delivery: &str,
) -> ApiResult<history::Timeline> {
    let filter = scope_filter(scope);
    if let Some(timeline) = store.timelines(delivery, &filter, 1)?.0.pop() {
        return Ok(timeline);
    }
    Err(match store.removed_period(&filter)? {
        Some(removed) => ApiError::new(
            StatusCode::NOT_FOUND,
            format!(
                "there is no such delivery\nhint: {}",
                removed.describe(&filter)
            ),
        ),
        None => ApiError::not_found("delivery"),
    })
}

pub(crate) fn timeline(
    store: &mut HistoryStore,
    scope: &TenantScope,
    delivery: &str,
) -> ApiResult<Timeline> {
    Ok(visible_timeline(find(store, scope, delivery)?, scope))
}

/// The events that have an id.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TimelineList {
    /// The timelines of the newest 20.
    pub items: Vec<Timeline>,
    /// The number of all of them.
    pub total: usize,
}

pub(crate) fn timelines(
    store: &mut HistoryStore,
    scope: &TenantScope,
    id: &str,
    (tenant, source): (Option<String>, Option<String>),
) -> ApiResult<TimelineList> {
    let filter = Filter {
        tenant: scope.selected_tenant(tenant)?,
        source,
        ..Filter::default()
    };
    let (found, total) = store.timelines(id, &filter, history::MAX_TIMELINES)?;
    let convert = |timeline| visible_timeline(timeline, scope);
    Ok(TimelineList {
        items: found.into_iter().map(convert).collect(),
        total,
    })
}

fn visible_timeline(mut timeline: history::Timeline, scope: &TenantScope) -> Timeline {
    let visible = scope.visible_destinations();
    if let Some(visible) = &visible {
        (timeline.entries).retain(|entry| {
            entry
                .destination
                .as_ref()
                .is_none_or(|name| visible.contains(name))
        });
    }
    Timeline {
        id: timeline.id,
        tenant: tenant_name(&timeline.source),
        source: source_name(&timeline.source),
        event: timeline
            .event
            .map(|event| Event::new(event, visible.as_deref())),
        request: timeline.payload.map(StoredRequest::from),
        entries: (timeline.entries.into_iter())
            .map(|entry| TimelineEntry::new(entry, scope))
            .collect(),
        waiting: Vec::new(),
        gaps: visible_gaps(&timeline.gaps, scope),
    }
}

/// Returns the latest events, newest first.
pub(crate) fn recent_events(
    store: &mut HistoryStore,
    scope: &TenantScope,
    limit: usize,
) -> ApiResult<Vec<Event>> {
    let page = store.search(&scope_filter(scope), Order::NewestFirst, None, limit)?;
    let visible = scope.visible_destinations();
    let events = page.events.into_iter();
    Ok(events
        .map(|event| Event::new(event, visible.as_deref()))
        .collect())
}

/// Returns the message of the event to which a delivery belongs, unless its payload is not stored.
pub(crate) fn message(
    store: &mut HistoryStore,
    scope: &TenantScope,
    delivery: &str,
) -> ApiResult<Option<Message>> {
    let Some(event) = find(store, scope, delivery)?.event else {
        return Ok(None);
    };
    Ok(store.messages(&[event.delivery])?.into_values().next())
}

/// An event in the form of its queue message, without the signatures and tokens that a timeline masks.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct EventMessage {
    /// The message's deduplication id.
    pub deduplication_id: String,
    /// The message group.
    pub group_id: String,
    /// The message attributes.
    pub attributes: BTreeMap<String, String>,
    /// The message's body, even if the queue had only a pointer to it.
    pub body: String,
}

/// The message of a delivery's event.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct StoredMessage {
    /// Missing if the history does not have the payload, or it is damaged.
    pub message: Option<EventMessage>,
}

pub(crate) fn masked_message(
    store: &mut HistoryStore,
    scope: &TenantScope,
    delivery: &str,
) -> ApiResult<StoredMessage> {
    let timeline = match store.timelines(delivery, &scope_filter(scope), 1) {
        // A client would repeat its request after a server error.
        Err(history::HistoryError::Damaged) => return Ok(StoredMessage::default()),
        found => found?
            .0
            .pop()
            .ok_or_else(|| ApiError::not_found("delivery"))?,
    };
    let Some((event, shown)) = timeline.event.zip(timeline.payload) else {
        return Ok(StoredMessage::default());
    };
    let message = store.messages(&[event.delivery])?.into_values().next();
    Ok(StoredMessage {
        message: message.map(|message| without_credentials(message, &shown)),
    })
}

/// Keeps only the headers and the query that `shown` has.
fn without_credentials(mut message: Message, shown: &history::Payload) -> EventMessage {
    message.edit_context(|context| {
        if let Some(Value::Array(headers)) = context.get_mut("headers") {
            headers.retain(|pair| {
                shown
                    .headers
                    .iter()
                    .any(|(name, value)| pair[0] == **name && pair[1] == **value)
            });
        }
        if let Some(query) = context.get_mut("query") {
            *query = shown.request.split_once('?').map(|(_, query)| query).into();
        }
    });
    EventMessage {
        body: String::from_utf8_lossy(&message.body).into_owned(),
        attributes: message
            .attributes
            .into_iter()
            .map(|(name, value)| (name.into_owned(), value))
            .collect(),
        deduplication_id: message.deduplication_id,
        group_id: message.group_id,
    }
}
