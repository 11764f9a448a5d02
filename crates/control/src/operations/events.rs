//! A tenant's view of the history: its events and their timelines.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use data_encoding::BASE64;
use hookgate_config::units::{Moment, Period};
use hookgate_history::{self as history, EventSummary, Filter, HistoryStore, Order, State};
use hookgate_message::Message;
use hookgate_schema::api::Timestamp;
use hookgate_schema::parse_account;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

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
    /// Without a tenant in the path: the tenant's name. It need not exist any more.
    pub(super) tenant: Option<String>,
    /// The source, as `OWNER/SOURCE` or by its name. `*` matches any text. A shared source includes the events of bound accounts,
    /// but within one tenant a name alone is one of its own sources.
    source: Option<String>,
    /// The event type. `*` matches any text.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The provider's id, or the `ce-id`.
    id: Option<String>,
    /// The ordering key, or the message group.
    key: Option<String>,
    /// The provider's account, at a shared source.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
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
    /// A JSON pointer that the source names in `search` and its value, as in `/data/customer=cus_123`. Separate several
    /// with line feeds.
    field: Option<String>,
    /// Any id or ordering key. If no event has that one, the value is used as `text`, and in a search of all tenants also
    /// as a tenant's name or words of its display name. A replay cannot have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) q: Option<String>,
    /// Text in the body, the type or an id, in any letter case and however JSON escapes or spaces it, or an id that a destination
    /// got. Each request reads events for at most 2 seconds, so a page can be empty although more follow. A replay cannot have
    /// this field.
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
            .filter_map(|(field, end)| {
                time::field_warning(field, Moment::warning(end.as_ref()?.text()?))
            })
            .chain(time::field_warning("until", self.period(now).warning()))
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
            ("account", &self.account),
            ("destination", &self.destination),
            ("field", &self.field),
        ])?;
        let destination = self
            .destination
            .map(|name| scope.named_destination("destination", &name));
        let mut fields = self.field.as_deref().map_or(Ok(Vec::new()), parse_fields)?;
        if let Some(account) = self.account {
            let account = parse_account(account)
                .map_err(|error| ApiError::invalid("account", error.to_string()))?;
            fields.push((history::ACCOUNT_FIELD.into(), account));
        }
        Ok(Filter {
            tenant: scope.selected_tenant(self.tenant)?,
            source: self.source,
            kind: self.kind,
            id: self.id,
            key: self.key,
            among: self.state.and_then(|_| scope.visible_destinations()),
            state: self.state.map(State::from),
            destination: destination.transpose()?,
            since,
            until,
            fields,
            term: None,
        })
    }
}

/// Parses the value of `field`.
fn parse_fields(text: &str) -> ApiResult<Vec<(String, String)>> {
    let invalid = || ApiError::invalid("field", "write the value as /data/customer=cus_123");
    let parse_pair = |pair: &str| {
        let (pointer, value) = pair.split_once('=').ok_or_else(invalid)?;
        Ok((format!("/{pointer}"), value.to_owned()))
    };
    let pairs = text.strip_prefix('/').ok_or_else(invalid)?;
    pairs.split("\n/").map(parse_pair).collect()
}

/// Selects all events that the scope can see.
pub(super) fn scope_filter(scope: &TenantScope) -> Filter {
    Filter {
        tenant: scope.tenant_name().map(str::to_owned),
        ..Filter::default()
    }
}

impl From<Filter> for EventFilter {
    fn from(filter: Filter) -> Self {
        Self {
            tenant: None,
            source: filter.source,
            kind: filter.kind,
            id: filter.id,
            key: filter.key,
            state: filter.state.map(EventState::from),
            destination: filter.destination,
            since: filter.since.map(Timestamp).map(SearchTime::Stored),
            until: filter.until.map(Timestamp).map(SearchTime::Stored),
            account: (filter.fields.iter())
                .find(|(name, _)| name == history::ACCOUNT_FIELD)
                .map(|(_, account)| account.clone()),
            field: (filter.fields.iter())
                .filter(|(pointer, _)| pointer.starts_with('/'))
                .map(|(pointer, value)| format!("{pointer}={value}"))
                .reduce(|all, next| format!("{all}\n{next}")),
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
    /// The number of records that were lost in an outage. If it is 0, all were only written late. It counts the records of all
    /// tenants, so a tenant token sees at most 1.
    #[serde(default)]
    pub lost: u64,
}

pub(super) fn visible_gaps(gaps: &[history::Gap], scope: &TenantScope) -> Vec<Gap> {
    let max_lost = if scope.is_restricted() { 1 } else { u64::MAX };
    let to_api_gap = |gap: &history::Gap| Gap {
        start: Timestamp(gap.from),
        end: Timestamp(gap.to),
        is_removed: false,
        lost: gap.lost.min(max_lost),
    };
    gaps.iter().map(to_api_gap).collect()
}

/// Returns the gaps of a search or a replay, and a warning if it reaches past the events that are kept.
pub(super) fn gaps_and_warnings(
    outages: &[history::Gap],
    removed: Option<history::RemovedPeriod>,
    filter: &Filter,
    scope: &TenantScope,
) -> (Vec<Gap>, Vec<Finding>) {
    let early_removal_gap = removed.filter(|period| period.is_early).map(|period| Gap {
        start: Timestamp(filter.since.unwrap_or(0)),
        end: Timestamp(period.before),
        is_removed: true,
        lost: 0,
    });
    let warning = removed.map(|period| Finding {
        field: String::new(),
        message: period.describe(filter),
        hint: None,
    });
    (
        early_removal_gap
            .into_iter()
            .chain(visible_gaps(outages, scope))
            .collect(),
        Vec::from_iter(warning),
    )
}

/// The parts of a period that the history may lack.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GapList {
    /// The gaps, oldest first.
    pub gaps: Vec<Gap>,
    /// The time before which events are no longer kept, if the period reaches past it.
    pub removed_before: Option<Timestamp>,
}

pub(crate) fn gap_list(
    store: &mut HistoryStore,
    scope: &TenantScope,
    filter: &Filter,
) -> ApiResult<GapList> {
    let outages = store.gaps(filter.since.unwrap_or(0), filter.until.unwrap_or(u64::MAX))?;
    let removed = store.removed_period(filter)?;
    Ok(GapList {
        gaps: gaps_and_warnings(&outages, removed, filter, scope).0,
        removed_before: removed.map(|period| Timestamp(period.before)),
    })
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
