//! Reads the payloads of several events at once, and adds those of large events.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use hookgate_message::{Message, Received};
use uuid::Uuid;

use super::HistoryStore;
use super::ranges::Erasures;
use crate::database::{Access, Row, Scope, Value, parameter_list, row};
use crate::error::{HistoryError, Result};
use crate::key;
use crate::payload::{self, Encoder, Payload};

/// The payloads of several events, by delivery id. An event whose payload is not stored is in neither field.
#[derive(Default)]
pub struct Payloads {
    /// The payloads that could be read.
    pub intact: HashMap<Uuid, Payload>,
    /// The events whose payloads are damaged.
    pub damaged: BTreeSet<Uuid>,
}

impl HistoryStore {
    /// Returns `columns` of the payloads of these events.
    pub(super) fn payload_rows(&mut self, columns: &str, events: &[Uuid]) -> Result<Vec<Row>> {
        self.query_events(&format!("SELECT {columns} FROM {{payloads}} WHERE"), events)
    }

    /// Completes a query with a condition that selects these events. There may be up to [`MAX_PAGE`](crate::MAX_PAGE) of them.
    pub(super) fn query_events(&mut self, query: &str, events: &[Uuid]) -> Result<Vec<Row>> {
        self.transact(Access::Read, |database, partitions| {
            let mut by_partition = BTreeMap::<i64, Vec<Value>>::new();
            for (event, partition) in events
                .iter()
                .filter_map(|event| Some((*event, partitions.containing(*event)?)))
            {
                by_partition
                    .entry(partition.id)
                    .or_default()
                    .push(event.into());
            }
            let mut rows = Vec::new();
            for (id, keys) in by_partition {
                let sql = format!("{query} event IN ({})", parameter_list(keys.len()));
                rows.extend(database.query(Scope::Partition(id), &sql, &keys)?);
            }
            Ok(rows)
        })
    }

    /// Adds the payload of an event that was recorded as a pointer. Does nothing if the event is not in the store.
    pub(crate) fn add_payload(&mut self, message: &Message) -> Result<()> {
        let event = Received::read(message).map_err(|_| HistoryError::Damaged)?;
        let key = key::from_context(&event.context);
        // Compressing takes long, and must not hold up other writers.
        let rows = vec![row![key, Encoder::new()?.encode(message, &event.body)?]];
        let insert = [(
            "INSERT INTO {payloads} {values} ON CONFLICT DO NOTHING",
            rows,
        )];
        self.database.check_space()?;
        self.transact(Access::Write, |database, partitions| {
            let Some(scope) = partitions
                .containing(key)
                .map(|partition| Scope::Partition(partition.id))
            else {
                return Ok(());
            };
            if Erasures::read(database, key, key)?.covers(event.tenant, key)
                || database
                    .query(
                        scope,
                        "SELECT event FROM {events} WHERE event = $1",
                        &[key.into()],
                    )?
                    .is_empty()
            {
                return Ok(());
            }
            database.write(scope, &insert)
        })
    }

    /// Returns how many of these events have a payload.
    pub fn count_payloads(&mut self, events: &[Uuid]) -> Result<usize> {
        Ok(self.payload_rows("event", events)?.len())
    }

    /// Returns the payloads of these events, without signatures.
    pub fn payloads(&mut self, events: &[Uuid]) -> Result<Payloads> {
        let mut payloads = Payloads::default();
        for row in self.payload_rows("event, payload", events)? {
            let event = row.key(0)?;
            if let Some((payload, _)) = row
                .bytes(1)
                .ok()
                .and_then(|stored| payload::decode(stored).ok())
            {
                payloads.intact.insert(event, payload);
            } else {
                payloads.damaged.insert(event);
            }
        }
        Ok(payloads)
    }

    /// Returns the messages of these events as they were queued, with their kept signatures. They must not be shown. A
    /// damaged message is omitted, so that it cannot hold up the others.
    pub fn messages(&mut self, events: &[Uuid]) -> Result<HashMap<Uuid, Message>> {
        let rows = self.payload_rows("event, payload", events)?;
        let parse_row =
            |row: &Row| Some((row.key(0).ok()?, payload::message(row.bytes(1).ok()?).ok()?));
        Ok(rows.iter().filter_map(parse_row).collect())
    }
}
