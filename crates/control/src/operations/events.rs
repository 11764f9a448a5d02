//! A tenant's view of the history: its events, their timelines, and its rejected deliveries.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use data_encoding::BASE64;
use hookgate_config::units::{Moment, Period};
use hookgate_history::{self as history, EventSummary, Filter, HistoryStore, Order, State};
use hookgate_message::Message;
use hookgate_schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use uuid::Uuid;

use super::scope::{TenantScope, check_terms};
use crate::host::delivery::Wait;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::time::{self, SearchTime};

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

/// Selects events. An event must match every condition that is set.
#[derive(Default, Serialize, Deserialize, ToSchema, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventFilter {
    /// The name of the source. `*` matches any text.
    source: Option<String>,
    /// The event type. `*` matches any text.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The provider's id, or the `ce-id`.
    id: Option<String>,
    /// The ordering key, or the message group.
    key: Option<String>,
    /// The state at `destination`, or at any destination.
    state: Option<EventState>,
    /// A destination that has attempted or stored the event.
    destination: Option<String>,
    /// The earliest time of arrival. It may also be relative, as in `today`, `7d` or `2 hours ago`.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    since: Option<SearchTime>,
    /// The time before which the event arrived. The same date as in `since` selects that whole day.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    until: Option<SearchTime>,
    /// A JSON pointer that the source names in `search` and its value, as in `/data/customer=cus_123`.
    field: Option<String>,
    /// Any id or ordering key. If no event has that one, the value is used as `text`. A replay cannot have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) q: Option<String>,
    /// Text in the body, the type, an id or the idempotency key, in any letter case. Each request reads events for at most
    /// 2 seconds, so a page can be empty although more follow. A replay cannot have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
}

impl EventFilter {
    fn period(&self, now: u64) -> Period {
        let [since, until] = [&self.since, &self.until].map(|end| end.as_ref()?.resolve(now));
        Period::new(since, until)
    }

    /// Returns the warnings about the period.
    pub(crate) fn warnings(&self, now: u64) -> Vec<Finding> {
        [("since", &self.since), ("until", &self.until)]
            .into_iter()
            .filter_map(|(field, end)| time::warning(field, Moment::warning(end.as_ref()?.text()?)))
            .chain(time::warning("until", self.period(now).warning()))
            .collect()
    }

    pub(crate) fn restrict_to(self, scope: &TenantScope, now: u64) -> ApiResult<Filter> {
        let Period { since, until } = self.period(now);
        if self.q.is_some() || self.text.is_some() {
            return Err(ApiError::invalid(
                "filter",
                "`q` and `text` work only in a search\nhint: select the events by their id, key, type or time",
            ));
        }
        check_terms([
            ("source", &self.source),
            ("type", &self.kind),
            ("id", &self.id),
            ("key", &self.key),
            ("destination", &self.destination),
            ("field", &self.field),
        ])?;
        let field = self.field.map(|text| {
            let pair = text
                .split_once('=')
                .filter(|(pointer, _)| pointer.starts_with('/'));
            pair.map(|(pointer, value)| (pointer.to_owned(), value.to_owned()))
                .ok_or_else(|| {
                    ApiError::invalid("field", "write the value as /data/customer=cus_123")
                })
        });
        let destination = self
            .destination
            .map(|name| scope.named_destination("destination", &name));
        Ok(Filter {
            tenant: scope.only().map(str::to_owned),
            source: self.source,
            kind: self.kind,
            id: self.id,
            key: self.key,
            among: self.state.and_then(|_| scope.visible()),
            state: self.state.map(State::from),
            destination: destination.transpose()?,
            since,
            until,
            fields: Vec::from_iter(field.transpose()?),
        })
    }
}

/// Selects all events that the scope can see.
pub(super) fn whole_scope(scope: &TenantScope) -> Filter {
    Filter {
        tenant: scope.only().map(str::to_owned),
        ..Filter::default()
    }
}

impl From<Filter> for EventFilter {
    fn from(filter: Filter) -> Self {
        Self {
            source: filter.source,
            kind: filter.kind,
            id: filter.id,
            key: filter.key,
            state: filter.state.map(EventState::from),
            destination: filter.destination,
            since: filter.since.map(Timestamp).map(SearchTime::Stored),
            until: filter.until.map(Timestamp).map(SearchTime::Stored),
            field: (filter.fields.first()).map(|(pointer, value)| format!("{pointer}={value}")),
            q: None,
            text: None,
        }
    }
}

/// An event and its states.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Event {
    /// The id of the delivery that queued the event, by which its timeline is read.
    pub delivery: String,
    /// The time of arrival.
    pub received_at: Timestamp,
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
}

/// Removes the tenant from `TENANT/SOURCE`.
fn source_name(source: &str) -> String {
    source.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Removes the source from `TENANT/SOURCE`.
fn tenant_name(source: &str) -> String {
    source.split('/').next().unwrap_or_default().to_owned()
}

impl Event {
    /// `visible` is the result of [`TenantScope::visible`].
    pub(crate) fn new(mut event: EventSummary, visible: Option<&[String]>) -> Self {
        let mut state = Some(event.state);
        if let Some(visible) = visible.filter(|_| !event.destinations.is_empty()) {
            event.destinations.retain(|name, _| visible.contains(name));
            state = event.destinations.values().copied().min();
        }
        Self {
            delivery: event.delivery.to_string(),
            received_at: Timestamp(event.received_at),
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

/// A period for which the history may be incomplete, because its store was unavailable or its events were removed early.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Gap {
    /// The start of the period.
    pub start: Timestamp,
    /// The end of the period.
    pub end: Timestamp,
    /// True if the events were removed because of the tenant's share or its own retention. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
}

pub(super) fn gaps(gaps: &[history::Gap]) -> Vec<Gap> {
    let convert = |gap: &history::Gap| Gap {
        start: Timestamp(gap.from),
        end: Timestamp(gap.to),
        is_removed: false,
    };
    gaps.iter().map(convert).collect()
}

/// Returns the gaps of a search or a replay, and a warning if it reaches past the events that are kept.
pub(super) fn omissions(
    outages: &[history::Gap],
    removed: Option<history::RemovedPeriod>,
    filter: &Filter,
) -> (Vec<Gap>, Vec<Finding>) {
    let early = removed.filter(|period| period.is_early).map(|period| Gap {
        start: Timestamp(filter.since.unwrap_or(0)),
        end: Timestamp(period.before),
        is_removed: true,
    });
    let warning = removed.map(|period| Finding {
        field: String::new(),
        message: period.describe(filter),
        hint: None,
    });
    (
        early.into_iter().chain(gaps(outages)).collect(),
        Vec::from_iter(warning),
    )
}

/// Everything that is stored about an event.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Timeline {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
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

/// A request that the gateway did not accept. Only a sample is stored during a flood.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RejectedDelivery {
    /// The id that the sender received in the `hookgate-delivery` header.
    pub delivery: String,
    /// The time of arrival.
    pub received_at: Timestamp,
    /// The IP address from which the delivery came.
    pub sender: Option<String>,
    /// Empty, like `source`, if the path matched no source.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The HTTP status of the response.
    pub status: u64,
    /// The class of the cause.
    pub kind: String,
    /// The cause. A tenant token does not see the causes of server errors.
    pub reason: Option<String>,
    /// The change to the source that would make the signature match.
    pub hint: Option<String>,
    /// The other results of the diagnosis: `url`, `encoding`, `has_headers`, `near` and `odd_secret`, as in the log. A tenant
    /// token does not see the last two.
    pub diagnosis: BTreeMap<String, String>,
}

/// Returns the stored timeline of a delivery. Without one, the error says which events are no longer kept.
fn find(
    store: &mut HistoryStore,
    scope: &TenantScope,
    delivery: &str,
) -> ApiResult<history::Timeline> {
    let within = whole_scope(scope);
    if let Some(timeline) = store.timelines(delivery, &within, 1)?.0.pop() {
        return Ok(timeline);
    }
    Err(match store.removed_period(&within)? {
        Some(removed) => ApiError::new(
            StatusCode::NOT_FOUND,
            format!(
                "there is no such delivery\nhint: {}",
                removed.describe(&within)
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
    let visible = scope.visible();
    let mut timeline = find(store, scope, delivery)?;
    if let Some(visible) = &visible {
        (timeline.entries).retain(|entry| {
            entry
                .destination
                .as_ref()
                .is_none_or(|name| visible.contains(name))
        });
    }
    Ok(Timeline {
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
        gaps: gaps(&timeline.gaps),
    })
}

/// Returns the latest events, newest first.
pub(crate) fn recent(
    store: &mut HistoryStore,
    scope: &TenantScope,
    limit: usize,
) -> ApiResult<Vec<Event>> {
    let page = store.search(&whole_scope(scope), Order::NewestFirst, None, limit)?;
    let visible = scope.visible();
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
    let timeline = match store.timelines(delivery, &whole_scope(scope), 1) {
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

pub(crate) fn rejections(
    store: &mut HistoryStore,
    scope: &TenantScope,
    source: Option<&str>,
    (after, limit): (Option<Uuid>, usize),
) -> ApiResult<Vec<RejectedDelivery>> {
    let found =
        store.tenant_rejections(scope.only(), source, after.unwrap_or(Uuid::max()), limit)?;
    let convert = |stored: &Value| {
        let text = |pointer| Some(stored.pointer(pointer)?.as_str()?.to_owned());
        let status = stored["status"].as_u64().unwrap_or_default();
        let source = text("/source").unwrap_or_default();
        let fields = ["url", "encoding", "has_headers", "near", "odd_secret"];
        let shown = fields
            .into_iter()
            .take(if scope.is_restricted() { 3 } else { 5 });
        RejectedDelivery {
            diagnosis: shown
                .filter_map(|field| {
                    Some((
                        field.to_owned(),
                        stored["explanation"][field].as_str()?.to_owned(),
                    ))
                })
                .collect(),
            tenant: tenant_name(&source),
            delivery: text("/delivery").unwrap_or_default(),
            received_at: Timestamp(stored["received_at"].as_u64().unwrap_or_default()),
            source: source_name(&source),
            status,
            sender: text("/sender"),
            kind: text("/kind").unwrap_or_default(),
            reason: text("/reason").filter(|_| status < 500 || !scope.is_restricted()),
            hint: text("/explanation/would_fit"),
        }
    };
    Ok(found.iter().map(convert).collect())
}
