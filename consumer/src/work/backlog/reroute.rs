//! Moves an entry whose destination the routes no longer select.

use std::time::Duration;

use hookgate_message::{Message, Received};
use hookgate_payloads::PayloadError;

use super::BacklogWorker;
use super::drain::EntryResult;
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::failpoint;
use crate::parking::backlog::key::{AddReason, Release};
use crate::parking::backlog::record::{
    BacklogEntry, BacklogId, BacklogState, KeyRecord, PlacedEntry,
};
use crate::parking::{Parking, ParkingError};
use crate::reshape::input::InputCache;
use crate::reshape::script::any_passes;
use crate::routing::Routing;
use crate::routing::filter::FilterResult;
use crate::work::WorkLease;
use crate::work::delivery::unattempted;

/// How long an entry waits for another backlog of its key that is making progress.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// How long an entry waits for another backlog of its key that is parked or failing.
const LONG_WAIT: Duration = Duration::from_secs(5);

/// How long an entry in a shared store is not moved back to the destination that it came from. The worker that has moved
/// it may have newer routes.
const RETURN_DELAY: Duration = Duration::from_mins(1);

/// How long an entry that has no new destination waits for its message to reach the remaining ones. The message may be
/// gone, because a crash can leave its progress record behind.
const DISPATCH_GRACE: Duration = Duration::from_mins(2);

/// The error of an undecided entry that can be neither removed nor moved safely.
const FILTERS_CHANGED: &str = "the filters of several destinations changed while this event was waiting, and now send it elsewhere: \
    `parked retry` moves it there, possibly after later events or for a second time, and `parked skip` drops it";

/// Returns whether a reload has routed entries of `record` to `name` instead of the record's destination.
fn is_rerouted_to<D: Deliver>(routing: &Routing<D>, record: &KeyRecord, name: &str) -> bool {
    record.routes().any(|route| {
        let names = routing.route_of(&route.tenant, &route.source, &route.kind);
        names.is_some_and(|names| {
            names.contains(&name)
                && !names.contains(&&*record.id.destination)
                && !record.served(route).contains(&name)
        })
    })
}

/// Returns the backlog that is moving to the destination `name`, behind which an event for `selected` has to wait.
pub(crate) fn predecessor<'a, D: Deliver>(
    routing: &Routing<D>,
    selected: &[&str],
    records: &'a [KeyRecord],
    name: &str,
) -> Option<&'a KeyRecord> {
    records.iter().find(|record| {
        !selected.contains(&&*record.id.destination) && is_rerouted_to(routing, record, name)
    })
}

fn later(delay: Duration) -> EntryResult {
    EntryResult::Kept(Release::Later(delay, None))
}

/// Returns the result for an entry of `record` that has to wait for the backlog `other`.
fn wait_for(record: &KeyRecord, other: &KeyRecord) -> EntryResult {
    match other.state {
        BacklogState::Parked if !record.is_waiting() => {
            let mut failed = unattempted(format!(
                "the routes no longer send this event to `{}`, and it has to wait for the key's parked events at `{}`",
                record.id.destination, other.id.destination
            ));
            failed.destination.clone_from(&record.id.destination);
            EntryResult::Kept(Release::Parked(failed))
        }
        BacklogState::Parked => later(LONG_WAIT),
        _ if other.lease.is_none() && other.due > wall_ms() + 1000 => later(LONG_WAIT),
        _ => later(SHORT_WAIT),
    }
}

/// Returns whether an entry that its filters exclude would move to one of `selected`, and no operator has asked for that yet.
/// Later events of its key have not waited for it there.
fn needs_approval(record: &KeyRecord, entry: &PlacedEntry, selected: &[&str]) -> bool {
    let route = &entry.entry.route;
    let served = record.served(route);
    let is_approved = record
        .failure_at(&entry.position)
        .is_some_and(|history| history.latest.error == FILTERS_CHANGED);
    route.pending_filters.is_some()
        && !is_approved
        && selected.iter().any(|name| !served.contains(name))
}

impl<D: Deliver, P: Parking> BacklogWorker<D, P> {
    /// Routes an entry again, and moves it. `excluded_by` is the digest of its own destination's filters, if they exclude it.
    pub(super) async fn leave(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        (message, received): (&Message, &Received<'_>),
        excluded_by: Option<u64>,
        lease: &impl WorkLease,
    ) -> Result<EntryResult, ParkingError> {
        let (routing, name) = (self.work.routing.load_full(), &*record.id.destination);
        if !lease.lasts().await {
            return Ok(EntryResult::Kept(Release::Unchanged));
        }
        // The verdict may be that of filters which have been replaced since.
        if excluded_by.is_some_and(|digest| digest != routing.filters_digest(received, name)) {
            return Ok(later(SHORT_WAIT));
        }
        let is_filtered = excluded_by.is_some();
        if is_filtered && routing.is_consistent(&entry.entry.route, received, name) {
            self.work.telemetry.filtered(received, &[name]);
            return Ok(EntryResult::Filtered);
        }
        let Some(routed) = self.filter_fully(&routing, message, received).await else {
            return Ok(later(LONG_WAIT));
        };
        let (selected, excluded) = (&routed.selected, &routed.excluded);
        // The routes have changed again.
        if selected.contains(&name) {
            return Ok(later(SHORT_WAIT));
        }
        if is_filtered && needs_approval(record, entry, selected) {
            let mut failed = unattempted(FILTERS_CHANGED.into());
            failed.destination.clone_from(&record.id.destination);
            return Ok(EntryResult::Kept(Release::Parked(failed)));
        }
        let (result, telemetry) = (
            self.reroute(record, entry, received, &routing, &routed)
                .await?,
            &self.work.telemetry,
        );
        match result {
            EntryResult::Kept(_) => {}
            _ if is_filtered => telemetry.filtered(received, &[name]),
            _ if selected.is_empty() && excluded.is_empty() => {
                telemetry.history.dropped_by_routes(&entry.entry.event);
            }
            _ => {
                telemetry.history.rerouted(&entry.entry.event, name);
                telemetry.filtered(received, excluded);
            }
        }
        Ok(match result {
            EntryResult::Dropped if !excluded.is_empty() => EntryResult::Filtered,
            other => other,
        })
    }

    /// Decides all filters, because an entry could otherwise move back and forth between destinations that both exclude it. A
    /// destination whose filter fails stays undecided, and parks the event. Returns `None` if the entry has to wait.
    async fn filter_fully<'a>(
        &self,
        routing: &'a Routing<D>,
        message: &Message,
        received: &Received<'_>,
    ) -> Option<FilterResult<'a>> {
        let cache = InputCache::default();
        let mut result = routing.filter(received, message.object().is_none().then_some(&cache))?;
        if result.undecided.is_empty() {
            return Some(result);
        }
        // Slow filters must not hold all the memory for large bodies.
        let share = match message.object() {
            Some(_) => self.runtime.large_reroutes.acquire().await.ok(),
            None => None,
        };
        let fetched = match self.work.fetch(message, share).await {
            Ok(fetched) => fetched,
            Err(PayloadError::Unavailable { .. }) => return None,
            Err(_) => return Some(result),
        };
        let event =
            Received::read(fetched.as_ref().map_or(message, |fetched| &fetched.message)).ok()?;
        for name in std::mem::take(&mut result.undecided) {
            match any_passes(&routing.filters(&event, name), &event, &cache).await {
                Ok(true) => {}
                Ok(false) => {
                    result.selected.retain(|other| *other != name);
                    result.excluded.push(name);
                }
                Err(_) => result.undecided.push(name),
            }
        }
        Some(result)
    }

    /// Adds an entry to the backlogs of the selected destinations that do not have the event yet. The caller holds
    /// the lease on `record`.
    async fn reroute(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        received: &Received<'_>,
        routing: &Routing<D>,
        routed: &FilterResult<'_>,
    ) -> Result<EntryResult, ParkingError> {
        let (backlog, stored) = (&self.runtime.backlog, &entry.entry);
        let age = Duration::from_millis(wall_ms().saturating_sub(stored.added_at));
        let unreached = self.unreached(stored, &routed.selected).await?;
        if age < DISPATCH_GRACE && !unreached.is_empty() {
            return Ok(later(LONG_WAIT));
        }
        let mut others = backlog.store.records(&record.id.key).await?;
        let current = others.extract_if(.., |other| other.id == record.id).next();
        let served = current.as_ref().unwrap_or(record).served(&stored.route);
        let mut before = served.clone();
        before.retain(|name| !unreached.contains(name));
        let mut successors = routed.selected.clone();
        successors.retain(|name| !before.contains(name));
        if let Some(other) = self.earlier_backlog(others, stored, &successors).await? {
            return Ok(wait_for(record, &other));
        }
        let is_returning = stored
            .moved_from
            .as_deref()
            .is_some_and(|from| successors.contains(&from));
        if is_returning && backlog.store.is_shared() && age < RETURN_DELAY {
            return Ok(later(LONG_WAIT));
        }
        let (id, kind) = (&record.id, &stored.route.kind);
        // A copy that a successor already has must not be removed in reliance on this one, once it has been found there.
        self.record_departures(&id.key, kind, &[&id.destination])
            .await?;
        for (index, name) in successors.iter().enumerate() {
            // After a crash, the later successors might never get their entries.
            let others = before.iter().chain(&successors[..index]);
            let others = others.map(|other| (*other).to_owned()).collect();
            let reason = match record.is_waiting() {
                true => AddReason::Waiting(Duration::ZERO, None),
                false => AddReason::Retry(record.rate, None),
            };
            let Ok(event) = self.work.keep(&stored.event).await else {
                return Ok(later(LONG_WAIT));
            };
            let mut new = self.new_entry((&event, received), name, others, reason);
            routing.note_undecided(&mut new.entry.route, received, name, &routed.undecided);
            new.entry.moved_from = Some(record.id.destination.clone());
            let mut key = backlog.key(BacklogId::new(&record.id.key, name), None);
            key.refresh().await?;
            // A worker with other routes may be about to remove that copy, because this one exists.
            if key.is_stored_under_lease(&new).await? {
                return Ok(later(SHORT_WAIT + LONG_WAIT.mul_f64(fastrand::f64())));
            }
            key.add(&mut new, None).await?;
            self.work
                .telemetry
                .history
                .waiting(&stored.event, name, false);
            self.notify_of(&key);
        }
        let records = self
            .record_departures(&id.key, kind, &[&id.destination])
            .await?;
        // Of two entries that rely on each other and leave at the same time, at least one notices it here.
        if records
            .iter()
            .any(|current| current.id == *id && current.served(&stored.route) != served)
        {
            return Ok(later(SHORT_WAIT));
        }
        failpoint::here(failpoint::AFTER_REROUTE);
        Ok(match successors.is_empty() {
            true => EntryResult::Dropped,
            false => EntryResult::Rerouted,
        })
    }

    /// If an entry names all of the destinations `selected`, returns those that the event's message has yet to reach. An
    /// entry that is added there later would not learn that this one has left.
    async fn unreached<'a>(
        &self,
        entry: &BacklogEntry,
        selected: &[&'a str],
    ) -> Result<Vec<&'a str>, ParkingError> {
        let lacking = |names: &[String]| -> Vec<_> {
            selected
                .iter()
                .copied()
                .filter(|name| !names.iter().any(|other| other == name))
                .collect()
        };
        if !lacking(&entry.route.others).is_empty() {
            return Ok(Vec::new());
        }
        let done = self.work.parking.done(entry.event.known_by()).await?;
        Ok(if done.is_empty() {
            Vec::new()
        } else {
            lacking(&done)
        })
    }

    /// Returns one of the backlogs `others` that begins with an earlier event and also moves to one of `successors`.
    async fn earlier_backlog(
        &self,
        mut others: Vec<KeyRecord>,
        entry: &BacklogEntry,
        successors: &[&str],
    ) -> Result<Option<KeyRecord>, ParkingError> {
        let routing = self.work.routing.load_full();
        others.retain(|other| {
            successors
                .iter()
                .any(|name| is_rerouted_to(&routing, other, name))
        });
        for other in others {
            // Positions cannot be compared, because only one of the destinations may enforce the provider's sequence.
            let first = self
                .runtime
                .backlog
                .store
                .entries(&other.id, &other.first, 1)
                .await?;
            if first
                .iter()
                .any(|first| first.entry.event.sequence < entry.event.sequence)
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }

    /// Records departures for a redelivered event. Its entries may name destinations that are not `done`, and that it will
    /// now never reach because they are no longer `selected`.
    pub(crate) async fn record_unreached(
        &self,
        key: &str,
        kind: &str,
        selected: &[&str],
        done: &[String],
    ) -> Result<(), ParkingError> {
        let records = self.runtime.backlog.store.records(key).await?;
        let routes = records.iter().flat_map(KeyRecord::routes);
        let unreached: Vec<_> = routes
            .filter(|route| route.kind == kind)
            .flat_map(|route| &route.others)
            .filter(|name| !done.contains(name) && !selected.contains(&name.as_str()))
            .map(String::as_str)
            .collect();
        if !unreached.is_empty() {
            self.record_departures(key, kind, &unreached).await?;
        }
        Ok(())
    }

    /// Records in all backlogs of a key that events of the type `kind` have departed from `destinations`, and from those
    /// that the backlogs of `destinations` know of. Returns the key's records.
    async fn record_departures(
        &self,
        key: &str,
        kind: &str,
        destinations: &[&str],
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        let backlog = &self.runtime.backlog;
        // Another copy of an event can move to a new backlog meanwhile, so only a pass without a write is conclusive.
        loop {
            let records = backlog.store.records(key).await?;
            let left = records
                .iter()
                .filter(|record| destinations.contains(&&*record.id.destination));
            let mut names = destinations.to_vec();
            names.extend(left.flat_map(|record| record.departed_from(kind)));
            let mut has_written = false;
            for record in &records {
                let mut other = backlog.key(record.id.clone(), Some(record.clone()));
                has_written |= other.add_departures(&names, kind).await?;
            }
            if !has_written {
                return Ok(records);
            }
        }
    }
}
