//! Erases the notifications that name an erased event or tenant, or that may quote a response to one. Also
//! applies a tenant's retention to the operator's notifications about it.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use hookgate_message::{Message, Received};
use hookgate_process::clock::millis;
use serde::Deserialize;
use uuid::Uuid;

use super::HistoryStore;
use super::ranges::{ADD_ERASURE, Erasures};
use super::search::{EventSummary, Filter, Order};
use crate::database::{Access, Database, Scope, Value, parameter_list, row};
use crate::error::Result;
use crate::key;
use crate::record::{Record, StepKind};

/// The source of all notifications, and the tenant of those about global destinations.
const SYSTEM_NAME: &str = "_hookgate";

/// The number of notifications that are handled at once.
const PAGE_SIZE: usize = 500;

/// How far the time of a notification may be from that of the attempt that it reports, in milliseconds.
const TIME_TOLERANCE_MS: u64 = 1000;

/// The periods in which erased events have failed are rounded to this many milliseconds, which limits their number.
const MINUTE: u64 = 60_000;

/// How long the removal of expired notifications waits for readers. After that, a later checkpoint overwrites the rows.
const PURGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The times of the first and the last failed attempt, by destination.
type FailurePeriods = HashMap<String, (u64, u64)>;

/// The fields of a notification's body that show what it is about.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Topic {
    tenant: String,
    source: String,
    event_id: String,
    destination: String,
    error: String,
}

impl Topic {
    fn of(message: &Message) -> Self {
        Received::read(message)
            .ok()
            .and_then(|notification| serde_json::from_slice(&notification.body).ok())
            .unwrap_or_default()
    }

    fn event_marker(&self) -> String {
        event_marker(&format!("{}/{}", self.tenant, self.source), &self.event_id)
    }

    /// The report of a failing destination quotes a response without naming its event.
    fn quotes_unnamed_event(&self) -> bool {
        self.event_id.is_empty() && !self.error.is_empty()
    }
}

/// Returns a digest of an event's source and id. An erased range has it as its tenant, to identify later notifications.
pub(super) fn event_marker(source: &str, id: &str) -> String {
    format!(":{:x}", key::field_term(source, id))
}

/// Returns the tenant of the erased ranges in which erased events have failed at a destination.
fn failure_marker(destination: &str) -> String {
    event_marker(SYSTEM_NAME, destination)
}

/// Adds an erased range around each failed attempt of an erased event, because a later notification may quote its response.
pub(super) fn mark_erased_failures<'a>(
    database: &mut dyn Database,
    records: impl Iterator<Item = &'a Record>,
    erasures: &mut Erasures,
) -> Result<()> {
    let mut periods = BTreeSet::new();
    for record in records {
        if let Record::Step {
            event,
            tenant,
            at,
            step,
            ..
        } = record
            && step.kind == StepKind::Failed
            && erasures.covers_on_request(tenant, *event)
        {
            let start = at.saturating_sub(TIME_TOLERANCE_MS) / MINUTE * MINUTE;
            let end = (*at + TIME_TOLERANCE_MS + 1).next_multiple_of(MINUTE);
            periods.insert((failure_marker(&step.destination), start, end));
        }
    }
    if periods.is_empty() {
        return Ok(());
    }
    let mut ranges = Vec::new();
    for (marker, start, end) in periods {
        let first = key::first_key_at(start);
        let last = key::last_key_before(end);
        erasures.add(&marker, first..=last);
        ranges.push(row![last, first, &*marker, end]);
    }
    database.write(Scope::Catalog, &[(ADD_ERASURE, ranges)])
}

/// Adds an erased range for each of these new events that is a notification about an erased event or tenant.
pub(super) fn exclude_erased<'a>(
    database: &mut dyn Database,
    events: impl Iterator<Item = (Uuid, &'a Received<'a>)>,
    erasures: &mut Erasures,
) -> Result<()> {
    let notifications: Vec<(_, _, Topic)> = events
        .filter(|(_, event)| event.source == SYSTEM_NAME)
        .filter_map(|(key, event)| {
            Some((key, event.tenant, serde_json::from_slice(&event.body).ok()?))
        })
        .collect();
    for page in notifications.chunks(PAGE_SIZE) {
        let markers: Vec<Value> = page
            .iter()
            .map(|(_, _, topic)| topic.event_marker().as_str().into())
            .collect();
        let sql = format!(
            "SELECT tenant FROM {{erasures}} WHERE tenant IN ({})",
            parameter_list(markers.len())
        );
        let erasure_rows = database.query(Scope::Catalog, &sql, &markers)?;
        let mut ranges = Vec::new();
        for ((key, owner, topic), marker) in page.iter().zip(&markers) {
            if erasure_rows.iter().any(|row| row.0.contains(marker))
                || erasures.covers_on_request(&topic.tenant, *key)
                || (topic.quotes_unnamed_event()
                    && erasures.covers(&failure_marker(&topic.destination), *key))
            {
                erasures.add(owner, *key..=*key);
                ranges.push(row![*key, *key, *owner, key::time(*key)]);
            }
        }
        database.write(Scope::Catalog, &[(ADD_ERASURE, ranges)])?;
    }
    Ok(())
}

impl HistoryStore {
    /// Erases the notifications about one event of a tenant, or the operator's notifications about the whole tenant. The
    /// events must still have their attempts.
    pub(super) fn erase_notifications(
        &mut self,
        tenant: &str,
        event: Option<&EventSummary>,
        now: u64,
    ) -> Result<()> {
        let marker = event.map(|event| event_marker(&event.source, &event.id));
        let mut failures: Option<FailurePeriods> = None;
        let mut changed_partitions = BTreeSet::new();
        for owner in event.map(|_| tenant).into_iter().chain([SYSTEM_NAME]) {
            let filter = Filter {
                source: Some(SYSTEM_NAME.into()),
                ..Filter::for_tenant(owner)
            };
            let mut cursor = None;
            loop {
                let page = self.search(&filter, Order::OldestFirst, cursor, PAGE_SIZE)?;
                let keys: Vec<_> = page.events.iter().map(|event| event.delivery).collect();
                let mut erased = Vec::new();
                // This omits damaged notifications, which must not keep a tenant from being deleted.
                for (key, message) in self.messages(&keys)? {
                    let topic = Topic::of(&message);
                    if topic.tenant == tenant
                        && marker
                            .as_ref()
                            .is_none_or(|marker| *marker == topic.event_marker())
                    {
                        erased.push(key);
                    } else if topic.quotes_unnamed_event() {
                        let periods = match &mut failures {
                            Some(periods) => periods,
                            unread => unread.insert(self.failure_periods(tenant, event)?),
                        };
                        let time_ms = key::time(key);
                        let period = periods.get(&topic.destination);
                        if period.is_some_and(|&(first, last)| {
                            first <= time_ms + TIME_TOLERANCE_MS
                                && time_ms <= last + TIME_TOLERANCE_MS
                        }) {
                            erased.push(key);
                        }
                    }
                }
                if !erased.is_empty() {
                    let ranges = erased
                        .iter()
                        .map(|key| row![*key, *key, owner, now])
                        .collect();
                    changed_partitions.extend(self.delete_keys(&erased, ranges)?);
                }
                cursor = page.next;
                if cursor.is_none() {
                    break;
                }
            }
        }
        changed_partitions
            .into_iter()
            .try_for_each(|id| self.finish_erasure(id))
    }

    /// Removes the operator's notifications that are older than the retention of the tenant that they name. A tenant's own
    /// notifications expire like its other events.
    pub(crate) fn expire_notifications(
        &mut self,
        retentions: &HashMap<String, Duration>,
        now: u64,
    ) -> Result<()> {
        let cutoff = |max_age: &Duration| now.saturating_sub(millis(*max_age));
        let Some(latest) = retentions.values().map(cutoff).max().filter(|at| *at > 0) else {
            return Ok(());
        };
        let filter = Filter::for_tenant(SYSTEM_NAME).before(latest);
        let mut changed = BTreeSet::new();
        let mut cursor = None;
        loop {
            let page = self.search(&filter, Order::OldestFirst, cursor, PAGE_SIZE)?;
            let keys: Vec<_> = page.events.iter().map(|event| event.delivery).collect();
            let mut expired_keys = Vec::new();
            for (key, message) in self.messages(&keys)? {
                let max_age = retentions.get(&Topic::of(&message).tenant);
                if max_age.is_some_and(|max_age| key::time(key) < cutoff(max_age)) {
                    expired_keys.push(key);
                }
            }
            if !expired_keys.is_empty() {
                let ranges = expired_keys
                    .iter()
                    .map(|key| row![*key, *key, SYSTEM_NAME, now])
                    .collect();
                changed.extend(self.delete_keys(&expired_keys, ranges)?);
            }
            cursor = page.next;
            if cursor.is_none() {
                break;
            }
        }
        for id in changed {
            self.clean_up(id, PURGE_TIMEOUT)?;
        }
        Ok(())
    }

    /// Returns the periods in which one event, or any event of a tenant, has failed.
    fn failure_periods(
        &mut self,
        tenant: &str,
        event: Option<&EventSummary>,
    ) -> Result<FailurePeriods> {
        let sql = "SELECT destination, min(happened_at), max(happened_at) FROM {steps} WHERE kind = 'failed'
            AND event IN (SELECT event FROM {events} WHERE tenant = $1 AND event BETWEEN $2 AND $3) GROUP BY destination";
        let (low, high) = event.map_or((Uuid::nil(), Uuid::max()), |event| {
            (event.delivery, event.delivery)
        });
        self.transact(Access::Read, |database, partitions| {
            let mut periods = FailurePeriods::new();
            for partition in partitions.between(low, high) {
                for row in database.query(partition.scope(), sql, &row![tenant, low, high].0)? {
                    let period = periods
                        .entry(row.text(0)?.to_owned())
                        .or_insert((u64::MAX, 0));
                    *period = (
                        period.0.min(row.unsigned(1)?),
                        period.1.max(row.unsigned(2)?),
                    );
                }
            }
            Ok(periods)
        })
    }
}
