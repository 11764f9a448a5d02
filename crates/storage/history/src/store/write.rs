//! Writes a batch of records. Writing a record again changes nothing.
//!
//! Rows are written in the order of their keys, so that the transactions of several processes do not deadlock.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_message::{METADATA_ONLY, Received};
use uuid::Uuid;

use super::accounts::{self, ACCOUNT_FIELD};
use super::ranges::Erasures;
use super::{HistoryStore, notifications};
use crate::database::{Access, Database, Row, Scope, row};
use crate::error::{HistoryError, Result};
use crate::key;
use crate::payload::Encoder;
use crate::record::{DeliveryRecord, EventRecord, Record, State, Step, StepKind, tenant_of};

const SET_QUEUED_AT: &str = "
    INSERT INTO {events} AS e {values} ON CONFLICT (event) DO UPDATE SET queued_at = excluded.queued_at WHERE e.queued_at = 0";

/// Follows [`State::replaces`]. A final state replaces an open one whatever their times, because clocks differ.
const UPSERT_STATE: &str = "
    INSERT INTO {states} AS s {values}
    ON CONFLICT (event, destination) DO UPDATE SET state = excluded.state, changed_at = excluded.changed_at
    WHERE s.state <> 'delivered' AND CASE WHEN excluded.state IN ('queued', 'waiting', 'parked')
        THEN s.state IN ('queued', 'waiting', 'parked') AND excluded.changed_at >= s.changed_at
        ELSE s.state IN ('queued', 'waiting', 'parked') OR excluded.changed_at >= s.changed_at OR excluded.state = 'delivered'
    END";

/// The records of one partition.
#[derive(Default)]
struct Batch<'a> {
    events: BTreeMap<Uuid, (&'a EventRecord, &'a Received<'a>)>,
    terms: BTreeSet<(i64, Uuid)>,
    /// The latest state of each event at each destination, with its time.
    states: BTreeMap<(Uuid, &'a str), (State, u64)>,
    /// The events whose state for all destinations is replaced by states for single ones.
    routed: BTreeSet<Uuid>,
    /// The events that were dropped for all destinations.
    dropped: BTreeSet<Uuid>,
    steps: Vec<Row>,
    deliveries: Vec<Row>,
}

/// Returns the provider's id, unless the `ce-id` starts with it.
fn other_provider_id<'a>(event: &'a Received<'_>) -> Option<&'a str> {
    event
        .context
        .id
        .as_deref()
        .filter(|id| *id != key::base_id(event.id))
}

fn event_row(key: Uuid, record: &EventRecord, event: &Received<'_>) -> Row {
    row![
        key,
        key::id_term(event.id),
        record.queued_at,
        record
            .message
            .object()
            .map_or(event.body.len(), |object| object.body_size) as u64,
        event.tenant,
        &*format!("{}/{}", event.tenant, event.source),
        event.kind,
        event.id,
        other_provider_id(event).unwrap_or_default(),
        event.subject.unwrap_or_default(),
        event.group,
        &*event.effect(),
    ]
}

impl<'a> Batch<'a> {
    fn add_event(&mut self, key: Uuid, record: &'a EventRecord, event: &'a Received<'a>) {
        let stored_entry = self.events.entry(key).or_insert((record, event));
        if stored_entry.0.queued_at == 0 {
            *stored_entry = (record, event);
        }
        // A search derives the term of any other group from the group's name.
        let has_own_term = key::group_value(event.group)
            .is_none_or(|value| Some(value) != event.subject && value != event.id);
        let keys = event
            .subject
            .into_iter()
            .chain(has_own_term.then_some(event.group))
            .map(key::key_term);
        let fields = record
            .fields
            .iter()
            .map(|(pointer, value)| key::field_term(pointer, value));
        let terms = keys
            .chain(other_provider_id(event).map(key::provider_id_term))
            .chain(
                event
                    .account()
                    .map(|account| key::field_term(ACCOUNT_FIELD, account)),
            )
            .chain(fields);
        self.terms.extend(terms.map(|term| (term, key)));
    }

    fn add_step(&mut self, event: Uuid, at: u64, serial: u32, step: &'a Step) {
        // A latency of 0 means that the step is not an attempt.
        let latency = step.latency.map_or(0, |latency| {
            u64::try_from(latency.as_micros())
                .unwrap_or(u64::MAX)
                .max(1)
        });
        self.steps.push(row![
            event,
            at,
            i64::from(serial),
            i64::from(step.status.unwrap_or(0)),
            latency,
            &*step.stored_kind(),
            &*step.destination,
            step.detail.as_bytes().to_vec(),
        ]);
        let Some(next) = step.state() else {
            return;
        };
        if !step.destination.is_empty() || next == State::Rerouted {
            self.routed.insert(event);
            if self
                .states
                .get(&(event, ""))
                .is_some_and(|(state, _)| !state.is_final())
            {
                self.states.remove(&(event, ""));
            }
            if step.destination.is_empty() {
                return;
            }
        } else if step.kind == StepKind::Dropped {
            self.dropped.insert(event);
        }
        let state = self
            .states
            .entry((event, &step.destination))
            .or_insert((State::Queued, at));
        if next.replaces(state.0) {
            *state = (next, at);
        }
    }

    fn add_delivery(&mut self, record: &DeliveryRecord) {
        self.deliveries.push(row![
            record.delivery,
            key::id_term(&record.id),
            i64::from(record.status),
            tenant_of(&record.source),
            &*record.source,
            &*record.id,
            record.rejection.clone(),
        ]);
    }

    fn write(
        mut self,
        database: &mut dyn Database,
        scope: Scope,
        encoder: &mut Encoder,
    ) -> Result<()> {
        let events = self
            .events
            .iter()
            .map(|(key, (record, event))| event_row(*key, record, event));
        let mut payloads = Vec::new();
        for key in database.insert_new(
            scope,
            &(
                "INSERT INTO {events} {values} ON CONFLICT DO NOTHING",
                events.collect(),
            ),
        )? {
            let (record, event) = self.events.remove(&key).ok_or(HistoryError::Damaged)?;
            // The body of a pointer message is added later.
            if !event.context.has_flag(METADATA_ONLY) && record.message.object().is_none() {
                payloads.push(row![key, encoder.encode(&record.message, &event.body)?]);
            }
            if !self.routed.contains(&key) {
                self.states.entry((key, "")).or_insert((State::Queued, 0));
            }
        }
        // The gateway knows the time of queueing, but a worker may have recorded the event first.
        let queued_events = self
            .events
            .iter()
            .filter(|(_, (record, _))| record.queued_at != 0);
        let queued_rows =
            queued_events.map(|(key, (record, event))| event_row(*key, record, event));
        let dropped = self.dropped.into_iter().map(|event| row![event]);
        let states = self
            .states
            .into_iter()
            .map(|((event, destination), (state, at))| row![event, destination, state.name(), at]);
        let terms = self
            .terms
            .into_iter()
            .map(|(term, event)| row![term, event]);
        let routed = self.routed.into_iter().map(|event| row![event]);
        database.write(
            scope,
            &[
                (SET_QUEUED_AT, queued_rows.collect()),
                (
                    "INSERT INTO {payloads} {values} ON CONFLICT DO NOTHING",
                    payloads,
                ),
                (
                    "INSERT INTO {terms} {values} ON CONFLICT DO NOTHING",
                    terms.collect(),
                ),
                (
                    "DELETE FROM {states} WHERE event {key} AND destination = '' AND state NOT IN ('dropped', 'filtered')",
                    routed.collect(),
                ),
                (UPSERT_STATE, states.collect()),
                ("UPDATE {states} SET state = 'dropped' WHERE event {key} AND state IN ('waiting', 'parked')", dropped.collect()),
                (
                    "INSERT INTO {steps} {values} ON CONFLICT DO NOTHING",
                    self.steps,
                ),
                (
                    "INSERT INTO {deliveries} {values} ON CONFLICT DO NOTHING",
                    self.deliveries,
                ),
            ],
        )
    }
}

/// A record with its key and its tenant. An event's message has been parsed.
struct KeyedRecord<'a> {
    key: Uuid,
    tenant: &'a str,
    record: &'a Record,
    event: Option<Received<'a>>,
}

impl<'a> KeyedRecord<'a> {
    /// Returns `None` for a message that is not in the gateway's format.
    fn from_record(record: &'a Record) -> Option<Self> {
        let (key, tenant, event) = match record {
            Record::Event(event) => {
                let event = Received::read_unresolved(&event.message).ok()?;
                (key::from_context(&event.context), event.tenant, Some(event))
            }
            Record::Delivery(delivery) => (delivery.delivery, tenant_of(&delivery.source), None),
            Record::Step { event, tenant, .. } => (*event, tenant.as_str(), None),
        };
        Some(Self {
            key,
            tenant,
            record,
            event,
        })
    }
}

impl HistoryStore {
    /// Stores records, except those that have been erased or whose partition has been removed.
    pub fn write(&mut self, records: &[Record]) -> Result<()> {
        let records: Vec<_> = records
            .iter()
            .filter_map(KeyedRecord::from_record)
            .collect();
        let keys = || records.iter().map(|record| record.key);
        let Some((lowest, highest)) = keys().min().zip(keys().max()) else {
            return Ok(());
        };
        self.database.check_space()?;
        let mut encoder = Encoder::new()?;
        self.transact(Access::Write, |database, partitions| {
            let mut erasures = Erasures::read(database, lowest, highest)?;
            let all_records = records.iter().map(|keyed| keyed.record);
            notifications::mark_erased_failures(database, all_records, &mut erasures)?;
            let events = records
                .iter()
                .filter_map(|record| Some((record.key, record.event.as_ref()?)));
            accounts::exclude_erased(database, events.clone(), &mut erasures)?;
            notifications::exclude_erased(database, events, &mut erasures)?;
            let mut batches = BTreeMap::<i64, Batch<'_>>::new();
            for KeyedRecord {
                key,
                tenant,
                record,
                event,
            } in &records
            {
                let Some(partition) = partitions
                    .containing(*key)
                    .filter(|_| !erasures.covers(tenant, *key))
                else {
                    continue;
                };
                let batch = batches.entry(partition.id).or_default();
                match (record, event) {
                    (Record::Event(record), Some(event)) => batch.add_event(*key, record, event),
                    (Record::Event(_), None) => {}
                    (Record::Delivery(record), _) => batch.add_delivery(record),
                    (
                        Record::Step {
                            at, serial, step, ..
                        },
                        _,
                    ) => batch.add_step(*key, *at, *serial, step),
                }
            }
            batches.into_iter().try_for_each(|(id, batch)| {
                batch.write(database, Scope::Partition(id), &mut encoder)
            })
        })
    }
}
