//! Collects everything that is stored about an event into one timeline.

use std::collections::BTreeMap;

use hookgate_message::selector;
use serde::Serialize;
use uuid::Uuid;

use super::HistoryStore;
use super::gaps::{self, Gap};
use super::partitions::Partitions;
use super::search::{EventSummary, Filter, MAX_PAGE, Order, Search, summaries};
use crate::database::{Access, Database, Row, Value};
use crate::error::{HistoryError, Result};
use crate::key;
use crate::payload::{self, Payload};
use crate::record::{State, tenant_of};

/// The maximum number of timelines that are shown for one id.
pub const MAX_TIMELINES: usize = 20;

/// The total size of their bodies after which no further timeline is read.
const MAX_BODY_BYTES: usize = 24 << 20;

const SELECT_DELIVERIES: &str = "SELECT delivery, source, id, status, rejection FROM {deliveries}";

/// An event's deliveries, attempts and changes of state.
#[derive(Debug, Clone, Serialize)]
pub struct Timeline {
    /// The source as `TENANT/SOURCE`, or nothing for a request to an unknown source.
    pub source: String,
    /// The `ce-id`, or nothing for a delivery that was not authenticated.
    pub id: String,
    /// The event, unless only duplicates or rejections of it are stored.
    pub event: Option<EventSummary>,
    /// The request, unless the source has `store_bodies = false`.
    pub payload: Option<Payload>,
    /// The entries, oldest first.
    pub entries: Vec<TimelineEntry>,
    /// The gaps that may have lost some of the entries.
    pub gaps: Vec<Gap>,
}

/// One line of a [`Timeline`].
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct TimelineEntry {
    /// The time in milliseconds since the Unix epoch.
    pub at: u64,
    /// `received`, `queued`, `duplicate`, `rejected`, `delivered`, `failed`, `waiting`, `parked`, `dropped`,
    /// `rerouted`, `replayed`, `replay-skipped` or `replay-failed`.
    pub what: String,
    /// The replay job that made the attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay: Option<u64>,
    /// The id of the provider's delivery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Uuid>,
    /// The address from which the delivery came.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender: Option<std::net::IpAddr>,
    /// The destination.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// The HTTP status of a rejection or of an attempt's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The duration of an attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<f64>,
    /// The start of the response's body, or the reason.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

/// The records of one event, before its steps and its payload are read.
#[derive(Default)]
pub(super) struct EventRecords {
    pub source: String,
    pub id: String,
    /// The messages that have the event's idempotency key. The queue passes on only one of them.
    pub messages: Vec<EventSummary>,
    /// The duplicates and rejections.
    pub deliveries: Vec<TimelineEntry>,
}

impl EventRecords {
    pub fn keys(&self) -> impl Iterator<Item = Uuid> {
        let deliveries = self.deliveries.iter().filter_map(|entry| entry.delivery);
        self.messages
            .iter()
            .map(|message| message.delivery)
            .chain(deliveries)
    }
}

/// A duplicate or a rejection, with its source and its event's id.
type StoredDelivery = (String, String, TimelineEntry);

fn stored_delivery(row: &Row) -> Result<StoredDelivery> {
    let delivery = row.key(0)?;
    let status = Some(row.unsigned(3)?).filter(|status| *status != 0);
    let rejection: serde_json::Value = serde_json::from_slice(row.bytes(4)?).unwrap_or_default();
    let cause_parts: Vec<_> = ["kind", "reason"]
        .iter()
        .filter_map(|field| rejection[field].as_str())
        .collect();
    let entry = TimelineEntry {
        at: key::time(delivery),
        what: if status.is_some() {
            "rejected"
        } else {
            "duplicate"
        }
        .into(),
        delivery: Some(delivery),
        sender: rejection["sender"]
            .as_str()
            .and_then(|text| text.parse().ok()),
        status,
        detail: cause_parts.join(": "),
        ..TimelineEntry::default()
    };
    Ok((row.text(1)?.to_owned(), row.text(2)?.to_owned(), entry))
}

/// Reads from a store within one transaction.
pub(super) struct Lookup<'a> {
    pub database: &'a mut dyn Database,
    pub partitions: &'a Partitions,
}

impl Lookup<'_> {
    /// Finds the events that have `id` as their `ce-id`, the provider's id, or the id of one of their deliveries. Only
    /// the tenant and the source of `within` apply. The newest event is first.
    pub fn find(&mut self, id: &str, within: &Filter) -> Result<Vec<EventRecords>> {
        let mut matching_events = self.find_records_with_id(id, within, (None, None))?;
        if let Ok(delivery) = id.parse::<Uuid>()
            && let Some(partition) = self.partitions.containing(delivery)
        {
            let message = summaries(self.database, partition.scope(), &[delivery])?.pop();
            let rows = self.database.query(
                partition.scope(),
                &format!("{SELECT_DELIVERIES} WHERE delivery = $1"),
                &[delivery.into()],
            )?;
            let matching_delivery = rows.first().map(stored_delivery).transpose()?;
            let source_and_id = message
                .as_ref()
                .map(|message| (&message.source, &message.id))
                .or(matching_delivery
                    .as_ref()
                    .map(|(source, id, _)| (source, id)));
            if let Some((source, id)) =
                source_and_id.map(|(source, id)| (source.clone(), id.clone()))
            {
                let own_source = Filter {
                    tenant: Some(tenant_of(&source).to_owned()),
                    source: Some(source),
                    ..Filter::default()
                };
                let related_events = self
                    .find_records_with_id(&id, &own_source, (message, matching_delivery))?
                    .into_iter();
                let mut related_events = related_events.filter(|event| {
                    event.keys().any(|key| key == delivery)
                        && source_matches_filter(&event.source, within)
                });
                matching_events.retain(|event| event.keys().all(|key| key != delivery));
                matching_events.extend(related_events.next());
            }
        }
        matching_events.sort_by_key(|event| std::cmp::Reverse(event.keys().min()));
        Ok(matching_events)
    }

    /// Groups the newest messages and deliveries that have an event's id, together with two that are already known.
    fn find_records_with_id(
        &mut self,
        id: &str,
        within: &Filter,
        known: (Option<EventSummary>, Option<StoredDelivery>),
    ) -> Result<Vec<EventRecords>> {
        let mut messages = Vec::from_iter(known.0);
        let mut deliveries = Vec::from_iter(known.1);
        if !id.is_empty() {
            let filter = Filter {
                id: Some(id.to_owned()),
                tenant: within.tenant.clone(),
                source: within.source.clone(),
                ..Filter::default()
            };
            let search = Search {
                filter: &filter,
                order: Order::NewestFirst,
                after: None,
                limit: MAX_PAGE,
                has_copies: true,
            };
            messages.extend(search.run(self.database, self.partitions)?);
            let mut id_terms: Vec<_> = messages
                .iter()
                .map(|message| &*message.id)
                .chain([id])
                .map(key::id_term)
                .collect();
            id_terms.sort_unstable();
            id_terms.dedup();
            for term in id_terms {
                deliveries.extend(self.deliveries(term, within)?);
            }
            deliveries.retain(|(source, other, _)| {
                source_matches_filter(source, within)
                    && (other == id
                        || key::base_id(other) == id
                        || messages
                            .iter()
                            .any(|message| message.id == *other && message.source == *source))
            });
        }
        messages.sort_by_key(|message| message.delivery);
        messages.dedup_by_key(|message| message.delivery);
        deliveries.sort_by_key(|(_, _, entry)| entry.delivery);
        deliveries.dedup_by_key(|(_, _, entry)| entry.delivery);
        Ok(group_by_event(messages, deliveries))
    }

    fn deliveries(&mut self, id_term: i64, within: &Filter) -> Result<Vec<StoredDelivery>> {
        let source = within.qualified_source().unwrap_or_default();
        let mut found = Vec::new();
        for partition in self.partitions.all().iter().rev() {
            let sql = format!(
                "{SELECT_DELIVERIES} WHERE id_term = $1 AND $2 IN ('', source) ORDER BY delivery DESC LIMIT {}",
                MAX_PAGE - found.len()
            );
            for row in self.database.query(
                partition.scope(),
                &sql,
                &[id_term.into(), source.as_str().into()],
            )? {
                found.push(stored_delivery(&row)?);
            }
        }
        Ok(found)
    }

    fn query(&mut self, event: Uuid, sql: &str) -> Result<Vec<Row>> {
        let partition = self
            .partitions
            .containing(event)
            .ok_or(HistoryError::Damaged)?;
        self.database
            .query(partition.scope(), sql, &[Value::from(event)])
    }

    /// Returns the entries of one message, and its payload.
    pub fn entries(
        &mut self,
        message: &EventSummary,
    ) -> Result<(Vec<TimelineEntry>, Option<Payload>)> {
        let (payload, signatures) = match self
            .query(
                message.delivery,
                "SELECT payload FROM {payloads} WHERE event = $1",
            )?
            .first()
        {
            Some(row) => payload::decode(row.bytes(0)?)
                .map(|(payload, signatures)| (Some(payload), signatures))?,
            None => (None, hookgate_mask::Masker::default()),
        };
        let sql = "SELECT happened_at, kind, destination, status, latency, detail FROM {steps} WHERE event = $1 ORDER BY happened_at, serial";
        let mut steps = Vec::new();
        for row in self.query(message.delivery, sql)? {
            let latency = std::time::Duration::from_micros(row.unsigned(4)?);
            let kind = row.text(1)?;
            let (base_kind, replay) = kind.split_once(' ').unwrap_or((kind, ""));
            steps.push(TimelineEntry {
                // The worker's clock may be behind the gateway's.
                at: row.unsigned::<u64>(0)?.max(message.received_at),
                what: base_kind.to_owned(),
                replay: replay.parse().ok(),
                delivery: None,
                sender: None,
                destination: Some(row.text(2)?.to_owned()).filter(|name| !name.is_empty()),
                status: Some(row.unsigned(3)?).filter(|status| *status != 0),
                latency_ms: (!latency.is_zero())
                    .then(|| (latency.as_secs_f64() * 1e6).round() / 1e3),
                detail: signatures
                    .mask(&String::from_utf8_lossy(row.bytes(5)?))
                    .into(),
            });
        }
        // A worker can start before the gateway has seen the queue's confirmation.
        let queued_at = message
            .queued_at
            .unwrap_or(0)
            .min(steps.first().map_or(u64::MAX, |step| step.at));
        let start = [
            ("received", 0, Some(message.delivery)),
            ("queued", queued_at, None),
        ]
        .map(|(base_kind, at, delivery)| TimelineEntry {
            at: at.max(message.received_at),
            what: base_kind.into(),
            sender: delivery
                .and(payload.as_ref())
                .and_then(|payload| payload.sender),
            delivery,
            ..TimelineEntry::default()
        });
        Ok((start.into_iter().chain(steps).collect(), payload))
    }

    fn timeline(&mut self, records: EventRecords) -> Result<Timeline> {
        let times = || records.keys().map(key::time);
        let gaps = gaps::overlapping_gaps(
            self.database,
            times().min().unwrap_or(0),
            times().max().unwrap_or(0),
        )?;
        let mut entries = Vec::new();
        let mut shown_message = None::<(EventSummary, Option<Payload>)>;
        for message in records.messages {
            let (own, payload) = self.entries(&message)?;
            entries.extend(own);
            if shown_message.is_none() || message.state != State::Queued {
                shown_message = Some((message, payload));
            }
        }
        entries.extend(records.deliveries);
        entries.sort_by_key(|entry| entry.at);
        let (event, payload) = shown_message.unzip();
        Ok(Timeline {
            source: records.source,
            id: records.id,
            event,
            payload: payload.flatten(),
            entries,
            gaps,
        })
    }
}

fn source_matches_filter(source: &str, filter: &Filter) -> bool {
    let tenant = filter.tenant.as_deref();
    tenant.is_none_or(|wanted| wanted == tenant_of(source))
        && (filter.source.as_deref()).is_none_or(|wanted| selector::matches(tenant, wanted, source))
}

/// Groups sorted messages by their idempotency keys. A delivery belongs to the latest event with its id that arrived
/// before it, or else to the first.
fn group_by_event(
    messages: Vec<EventSummary>,
    deliveries: Vec<StoredDelivery>,
) -> Vec<EventRecords> {
    let mut by_id = BTreeMap::<(String, String), Vec<EventRecords>>::new();
    let new_event_records = |(source, id): &(String, String)| EventRecords {
        source: source.clone(),
        id: id.clone(),
        ..EventRecords::default()
    };
    for message in messages {
        let name = (message.source.clone(), message.id.clone());
        let mut event = new_event_records(&name);
        let events = by_id.entry(name).or_default();
        if let Some(known) = events
            .iter_mut()
            .rfind(|event| event.messages[0].effect == message.effect)
        {
            known.messages.push(message);
        } else {
            event.messages.push(message);
            events.push(event);
        }
    }
    for (source, id, entry) in deliveries {
        let events = by_id
            .entry((source, id))
            .or_insert_with_key(|name| vec![new_event_records(name)]);
        let earlier_count = events.partition_point(|event| {
            event
                .messages
                .first()
                .is_some_and(|first| Some(first.delivery) < entry.delivery)
        });
        events[earlier_count.saturating_sub(1)]
            .deliveries
            .push(entry);
    }
    by_id.into_values().flatten().collect()
}

impl HistoryStore {
    /// Returns the timelines of the newest `limit` events that have `id` as their `ce-id`, the provider's id or a
    /// delivery's id, and the number of such events. Only the tenant and the source of `within` apply.
    pub fn timelines(
        &mut self,
        id: &str,
        within: &Filter,
        limit: usize,
    ) -> Result<(Vec<Timeline>, usize)> {
        self.transact(Access::Read, |database, partitions| {
            let mut lookup = Lookup {
                database,
                partitions,
            };
            let found = lookup.find(id, within)?;
            let count = found.len();
            let mut timelines = Vec::new();
            let mut bytes = 0;
            for records in found.into_iter().take(limit) {
                let timeline = lookup.timeline(records)?;
                bytes += timeline
                    .payload
                    .as_ref()
                    .map_or(0, |payload| payload.body.len());
                timelines.push(timeline);
                if bytes > MAX_BODY_BYTES {
                    break;
                }
            }
            Ok((timelines, count))
        })
    }
}
