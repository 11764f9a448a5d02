//! Finds events by a filter, one page at a time.
//!
//! A search follows the index of its most selective condition in key order, and checks the other conditions by key. It
//! visits one partition after another until the page is full.

mod filter;
pub(crate) mod removed;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use uuid::Uuid;

use super::HistoryStore;
use super::gaps::{self, Gap};
use super::partitions::Partitions;
use super::rejections::RejectionFilter;
use crate::database::{Access, Database, Row, Scope, Value, parameter_list, row};
use crate::error::{HistoryError, Result};
use crate::key;
use crate::record::State;
pub use filter::Filter;
use filter::IndexEntry;
use removed::{RemovedPeriod, removed_period};

/// The maximum number of events in a page.
pub const MAX_PAGE: usize = 1000;

/// Excludes a message that the queue discarded as a copy of one that a worker has processed. A gateway sends such a
/// copy if it cannot tell whether an earlier delivery's message was queued.
const IS_NO_COPY: &str = "
    ((SELECT 1 FROM {states} s WHERE s.event = e.event AND s.destination = '' AND s.state = 'queued') IS NULL
     OR (SELECT 1 FROM {events} o WHERE o.id_term = e.id_term AND o.effect = e.effect
         AND (SELECT 1 FROM {states} s WHERE s.event = o.event AND s.state <> 'queued' LIMIT 1) = 1 LIMIT 1) IS NULL)";

/// The order of events by their arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The latest event is first.
    NewestFirst,
    /// The earliest event is first.
    OldestFirst,
}

/// An event and its states.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EventSummary {
    /// The id of the delivery that queued the event.
    pub delivery: Uuid,
    /// The time of arrival in milliseconds since the Unix epoch.
    pub received_at: u64,
    /// When the queue confirmed the event, if the gateway has recorded that.
    pub queued_at: Option<u64>,
    /// The source as `TENANT/SOURCE`.
    pub source: String,
    /// The event type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The `ce-id`.
    pub id: String,
    /// The provider's id, or else the `ce-id` without the digest of the content.
    pub provider_id: String,
    /// The ordering key.
    pub key: Option<String>,
    /// The message group, which the `parked` commands call the key.
    pub group: String,
    /// The idempotency key.
    pub effect: String,
    /// The size of the body.
    pub body_bytes: u64,
    /// The state of the event as a whole.
    pub state: State,
    /// The state at each destination.
    pub destinations: BTreeMap<String, State>,
}

impl EventSummary {
    /// Returns whether the event is waiting or parked, and may still go to `destination`, or to any destination. A replay
    /// leaves it out there, because it could overtake earlier events and would arrive again later.
    pub fn is_pending(&self, destination: Option<&str>) -> bool {
        let state_there = destination.and_then(|name| self.destinations.get(name));
        matches!(self.state, State::Waiting | State::Parked)
            && !state_there.is_some_and(|state| state.is_final())
    }

    /// Returns whether the routes or an operator have dropped the event for any destination.
    pub fn is_dropped(&self) -> bool {
        let mut states = self.destinations.values().chain([&self.state]);
        states.any(|state| *state == State::Dropped)
    }
}

/// A part of a search's result.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Page {
    /// The matching events.
    pub events: Vec<EventSummary>,
    /// The value of `after` for the next page, if more events match.
    pub next: Option<Uuid>,
    /// The gaps in the period that this page covers.
    pub gaps: Vec<Gap>,
    /// Set if that period reaches past the records that are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed: Option<RemovedPeriod>,
}

impl Page {
    /// Returns how many of these events have bodies that can be read at once, and at least one.
    pub fn batch_length(events: &[EventSummary]) -> usize {
        const BATCH_BYTES: u64 = 4 << 20;
        let mut bytes = 0;
        let within_limit = events.iter().take_while(|event| {
            bytes += event.body_bytes;
            bytes <= BATCH_BYTES
        });
        within_limit.count().max(1)
    }

    /// Extends the page by the one that follows it.
    pub fn append(&mut self, page: Self) {
        self.events.extend(page.events);
        self.next = page.next;
        self.removed = page.removed;
        for gap in page.gaps {
            if self.gaps.iter().all(|known| known.from != gap.from) {
                self.gaps.push(gap);
            }
        }
    }

    /// Ends the page after the events whose bodies can be read at once. Returns their deliveries.
    pub fn limit_to_batch(&mut self) -> Vec<Uuid> {
        let length = Self::batch_length(&self.events);
        if length < self.events.len() {
            self.events.truncate(length);
            self.next = self.events.last().map(|event| event.delivery);
        }
        self.events.iter().map(|event| event.delivery).collect()
    }
}

/// Returns the condition that excludes an event of a shared source's owner if `conditions` also select a tenant's copy of it.
/// `c` is that copy, which has the same time and so is in the same partition. The conditions have their own subquery, because
/// SQLite would otherwise follow their index instead of the id's.
fn has_no_selected_copy(conditions: &str) -> String {
    let term = key::field_term(key::COPY_FIELD.0, key::COPY_FIELD.1);
    format!(
        " AND (SELECT 1 FROM {{events}} c WHERE c.id_term = e.id_term AND c.effect = e.effect
             AND c.source = c.tenant || '/' || replace(e.source, '/', '_')
             AND (SELECT 1 FROM {{terms}} t WHERE t.term = {term} AND t.event = c.event) = 1
             AND (SELECT 1 FROM {{events}} e WHERE e.event = c.event {conditions}) = 1 LIMIT 1) IS NULL"
    )
}

/// One page's search.
pub(super) struct Search<'a> {
    pub filter: &'a Filter,
    pub order: Order,
    pub after: Option<Uuid>,
    pub limit: usize,
    /// Whether to include the messages that [`IS_NO_COPY`] and [`has_no_selected_copy`] exclude.
    pub has_copies: bool,
}

impl Search<'_> {
    /// Returns the keys between which the events are. Neither is included.
    fn range(&self) -> (Uuid, Uuid) {
        let low_key = key::last_key_before(self.filter.since.unwrap_or(0));
        let high_key = self.filter.until.map_or(Uuid::max(), key::first_key_at);
        match (self.after, self.order) {
            (None, _) => (low_key, high_key),
            (Some(after), Order::NewestFirst) => (low_key, high_key.min(after)),
            (Some(after), Order::OldestFirst) => (low_key.max(after), high_key),
        }
    }

    fn statement(
        &self,
        entry: Option<IndexEntry>,
        (low, high): (Uuid, Uuid),
    ) -> (String, Vec<Value>) {
        let mut parameters = vec![low.into(), high.into()];
        let (table, indexed) =
            entry.map_or(("{events}", String::new()), |(table, column, value)| {
                parameters.push(value);
                (table, format!("d.{column} = $3 AND"))
            });
        let mut conditions = self.filter.conditions(&mut parameters);
        if !self.has_copies {
            if self.filter.tenant.is_none() {
                conditions += &has_no_selected_copy(&conditions);
            }
            conditions.extend([" AND ", IS_NO_COPY]);
        }
        let direction = if self.order == Order::NewestFirst {
            "DESC"
        } else {
            "ASC"
        };
        let limit = self.limit;
        let sql = format!(
            "SELECT DISTINCT d.event FROM {table} d WHERE {indexed} d.event > $1 AND d.event < $2
             AND (SELECT 1 FROM {{events}} e WHERE e.event = d.event {conditions}) = 1 ORDER BY d.event {direction} LIMIT {limit}"
        );
        (sql, parameters)
    }

    /// Returns a query that tells whether a partition has an id at all. Most do not, and PostgreSQL takes longer to plan
    /// the whole statement than to run this one.
    fn existence_query(&self, (table, column, value): &IndexEntry) -> Option<(String, Value)> {
        let sql = format!("SELECT {column} FROM {table} WHERE {column} = $1 LIMIT 1");
        self.filter.id.is_some().then(|| (sql, value.clone()))
    }

    pub fn run(
        &self,
        database: &mut dyn Database,
        partitions: &Partitions,
    ) -> Result<Vec<EventSummary>> {
        let (low, high) = self.range();
        let mut events = Vec::new();
        for partition in self.apply_order(partitions.between(low, high).to_vec()) {
            let mut keys = Vec::new();
            let end = high.min(partitions.end_key(partition));
            for entry in self.filter.index_entries(database, partition.scope())? {
                if let Some((sql, value)) =
                    entry.as_ref().and_then(|entry| self.existence_query(entry))
                    && database
                        .query(partition.scope(), &sql, &[value])?
                        .is_empty()
                {
                    continue;
                }
                let (sql, parameters) = self.statement(entry, (low, end));
                for row in database.query(partition.scope(), &sql, &parameters)? {
                    keys.push(row.key(0)?);
                }
            }
            keys.sort_unstable();
            keys.dedup();
            let mut keys = self.apply_order(keys);
            keys.truncate(self.limit - events.len());
            events.extend(self.apply_order(summaries(database, partition.scope(), &keys)?));
            if events.len() == self.limit {
                break;
            }
        }
        Ok(events)
    }

    /// Puts a list that has its oldest item first in the search's order.
    fn apply_order<T>(&self, mut items: Vec<T>) -> Vec<T> {
        if self.order == Order::NewestFirst {
            items.reverse();
        }
        items
    }
}

fn summary_from_row(row: &Row) -> Result<EventSummary> {
    let optional_text = |column| {
        row.text(column)
            .map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()))
    };
    let delivery = row.key(0)?;
    let id = row.text(5)?;
    Ok(EventSummary {
        delivery,
        received_at: key::time(delivery),
        queued_at: Some(row.unsigned(1)?).filter(|at| *at != 0),
        body_bytes: row.unsigned(2)?,
        source: row.text(3)?.to_owned(),
        kind: row.text(4)?.to_owned(),
        id: id.to_owned(),
        provider_id: optional_text(6)?.unwrap_or_else(|| key::base_id(id).to_owned()),
        key: optional_text(7)?,
        group: row.text(8)?.to_owned(),
        effect: row.text(9)?.to_owned(),
        // The last of all states, which any stored one replaces.
        state: State::Rerouted,
        destinations: BTreeMap::new(),
    })
}

/// Reads the events with these keys from a partition, oldest first.
pub(super) fn summaries(
    database: &mut dyn Database,
    scope: Scope,
    keys: &[Uuid],
) -> Result<Vec<EventSummary>> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let list = parameter_list(keys.len());
    let keys = keys.iter().map(|key| Value::from(*key)).collect::<Vec<_>>();
    let sql = format!(
        "SELECT event, queued_at, body_bytes, source, kind, id, provider_id, subject, message_group, effect
         FROM {{events}} WHERE event IN ({list})"
    );
    let mut events = BTreeMap::new();
    for row in database.query(scope, &sql, &keys)? {
        events.insert(row.key(0)?, summary_from_row(&row)?);
    }
    for row in database.query(
        scope,
        &format!("SELECT event, destination, state FROM {{states}} WHERE event IN ({list})"),
        &keys,
    )? {
        let destination = row.text(1)?;
        let state = row.text(2)?.parse().map_err(|_| HistoryError::Damaged)?;
        if let Some(event) = events.get_mut(&row.key(0)?) {
            event.state = event.state.min(state);
            event
                .destinations
                .extend((!destination.is_empty()).then(|| (destination.to_owned(), state)));
        }
    }
    Ok(events.into_values().collect())
}

impl HistoryStore {
    /// Returns up to `limit` matching events that follow the event whose delivery is `after`. `limit` is at least 1, and
    /// at most [`MAX_PAGE`].
    pub fn search(
        &mut self,
        filter: &Filter,
        order: Order,
        after: Option<Uuid>,
        limit: usize,
    ) -> Result<Page> {
        if filter.term.is_some() {
            return Ok(self.find(filter, order, (after, limit), || false)?.0);
        }
        let limit = limit.clamp(1, MAX_PAGE);
        let search = Search {
            filter,
            order,
            after,
            limit: limit + 1,
            has_copies: false,
        };
        self.transact(Access::Read, |database, partitions| {
            let mut events = search.run(database, partitions)?;
            let next = events.get(limit).map(|_| events[limit - 1].delivery);
            events.truncate(limit);
            let (low, high) = match (search.range(), next, order) {
                (range, None, _) => range,
                ((_, high), Some(next), Order::NewestFirst) => (next, high),
                ((low, _), Some(next), Order::OldestFirst) => (low, next),
            };
            let gaps = gaps::overlapping_gaps(database, key::time(low), key::time(high))?;
            let since = key::time(low).max(filter.since.unwrap_or(0));
            let removed = removed_period(database, partitions, filter, since)?;
            Ok(Page {
                events,
                next,
                gaps,
                removed,
            })
        })
    }

    /// Returns the number of matching events, by reading all of them.
    pub fn count_events(&mut self, filter: &Filter) -> Result<u64> {
        let mut count = 0;
        let mut cursor = None;
        loop {
            let page = self.search(filter, Order::OldestFirst, cursor, MAX_PAGE)?;
            count += page.events.len() as u64;
            cursor = page.next;
            if cursor.is_none() {
                return Ok(count);
            }
        }
    }

    /// Returns the names of the tenants that have events. This reads one index entry for each tenant and partition.
    pub fn tenant_names(&mut self) -> Result<BTreeSet<String>> {
        let sql = "WITH RECURSIVE found (owner_name) AS (
                SELECT min(tenant) FROM {events}
                UNION ALL
                SELECT (SELECT min(tenant) FROM {events} WHERE tenant > owner_name) FROM found WHERE owner_name IS NOT NULL
            ) SELECT owner_name FROM found WHERE owner_name IS NOT NULL";
        self.transact(Access::Read, |database, partitions| {
            let mut names = BTreeSet::new();
            for partition in partitions.all() {
                for row in database.query(partition.scope(), sql, &[])? {
                    names.insert(row.text(0)?.to_owned());
                }
            }
            Ok(names)
        })
    }

    /// Returns whether the history shows that a tenant has had deliveries or replay jobs, even if they have been removed.
    pub fn has_seen(&mut self, tenant: &str) -> Result<bool> {
        let sql = "SELECT tenant FROM {health} WHERE tenant = $1 UNION ALL SELECT tenant FROM {erasures} WHERE tenant = $1 LIMIT 1";
        let filter = Filter::for_tenant(tenant);
        let rejections = RejectionFilter {
            tenant: Some(tenant.to_owned()),
            ..RejectionFilter::default()
        };
        Ok(!(self.read_activity(sql, &row![tenant])?.is_empty()
            && self
                .search(&filter, Order::NewestFirst, None, 1)?
                .events
                .is_empty()
            && self.rejections(&rejections, Uuid::max(), 1)?.is_empty()
            && self.tenant_replays(tenant, u64::MAX, 1)?.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::{Location, Retention};

    /// Returns the steps of SQLite's plans for a search.
    fn plan(store: &mut HistoryStore, filter: &Filter) -> Result<Vec<String>> {
        let search = Search {
            filter,
            order: Order::NewestFirst,
            after: None,
            limit: 1,
            has_copies: false,
        };
        store.transact(Access::Read, |database, partitions| {
            let scope = partitions.all()[0].scope();
            let mut steps = Vec::new();
            for entry in filter.index_entries(database, scope)? {
                let (sql, parameters) = search.statement(entry, search.range());
                let sql = format!("EXPLAIN QUERY PLAN {sql}");
                for row in database.query(scope, &sql, &parameters)? {
                    steps.push(row.text(3)?.to_owned());
                }
            }
            Ok(steps)
        })
    }

    #[test]
    fn sqlite_checks_the_conditions_of_a_search_by_key() {
        let directory = tempfile::tempdir().unwrap();
        let location = Location::Directory(directory.path().join("history"));
        let mut store = HistoryStore::create(&location).unwrap();
        let retention = Retention {
            max_age: Duration::from_hours(24),
            max_size: 1 << 30,
        };
        store.maintain(retention, 1_800_000_000_000).unwrap();
        for fields in [
            json!({ "type": "a" }),
            json!({ "type": "a", "tenant": "t" }),
            json!({ "source": "t/s", "state": "parked" }),
            json!({ "destination": "d" }),
            json!({ "state": "parked" }),
            json!({ "key": "k" }),
        ] {
            let filter = serde_json::from_value(fields.clone()).unwrap();
            let mut steps = plan(&mut store, &filter).unwrap();
            steps.retain(|step| step.starts_with("SEARCH") || step.starts_with("SCAN"));
            assert!(steps.len() > 1, "{fields}");
            let keys = ["event=?", "event>?", "id_term=?"];
            for step in steps {
                assert!(
                    keys.iter().any(|key| step.contains(key)),
                    "{fields}: {step}"
                );
            }
        }
    }
}
