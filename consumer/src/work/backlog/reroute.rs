//! Moves an entry whose destination the routes no longer select.

use std::time::Duration;

use hookgate_message::Received;

use super::BacklogWorker;
use super::drain::EntryResult;
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::failpoint;
use crate::parking::backlog::key::{AddReason, Release};
use crate::parking::backlog::record::{
    BacklogId, BacklogState, EntryRoute, KeyRecord, PlacedEntry,
};
use crate::parking::{Parking, ParkingError};
use crate::routing::Routing;
use crate::work::delivery::unattempted;

/// How long an entry waits for another backlog of its key that is making progress.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// How long an entry waits for another backlog of its key that is parked or failing.
const LONG_WAIT: Duration = Duration::from_secs(5);

/// How long an entry in a shared store is not moved back to the destination that it came from. The worker that has moved
/// it may have newer routes.
const RETURN_DELAY: Duration = Duration::from_mins(1);

/// Returns whether a reload has routed entries of `record` to `name` instead of the record's destination.
pub(super) fn is_rerouted_to<D: Deliver>(
    routing: &Routing<D>,
    record: &KeyRecord,
    name: &str,
) -> bool {
    let is_rerouted = |route: &EntryRoute| {
        let names = routing.route_of(&route.tenant, &route.source, &route.kind);
        names.is_some_and(|names| {
            names.contains(&name)
                && !names.contains(&&*record.id.destination)
                && !route.others.iter().any(|other| other == name)
        })
    };
    is_rerouted(&record.route) || record.earlier_routes.iter().any(is_rerouted)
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

impl<D: Deliver, P: Parking> BacklogWorker<D, P> {
    /// Adds an entry to the backlogs of the destinations in `selected` that do not have the event yet. The caller holds
    /// the lease on `record`.
    pub(super) async fn reroute(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        received: &Received<'_>,
        selected: &[&str],
    ) -> Result<EntryResult, ParkingError> {
        let (backlog, stored) = (&self.runtime.backlog, &entry.entry);
        let before = &stored.route.others;
        let mut successors = selected.to_vec();
        successors.retain(|name| !before.iter().any(|other| other == name));
        if let Some(other) = self
            .blocking_backlog(record, entry, selected, &successors)
            .await?
        {
            return Ok(wait_for(record, &other));
        }
        let age = Duration::from_millis(wall_ms().saturating_sub(stored.added_at));
        let is_returning = stored
            .moved_from
            .as_deref()
            .is_some_and(|from| successors.contains(&from));
        if is_returning && backlog.store.is_shared() && age < RETURN_DELAY {
            return Ok(later(LONG_WAIT));
        }
        for name in &successors {
            let others = successors
                .iter()
                .filter(|other| *other != name)
                .map(|other| (*other).to_owned());
            let others = before.iter().cloned().chain(others).collect();
            let reason = match record.is_waiting() {
                true => AddReason::Waiting(Duration::ZERO, None),
                false => AddReason::Retry(record.rate, None),
            };
            let mut new = self.new_entry((&stored.event, received), name, others, reason);
            new.entry.moved_from = Some(record.id.destination.clone());
            let mut key = backlog.key(BacklogId::new(&record.id.key, name), None);
            key.refresh().await?;
            // A worker with other routes may be about to remove that copy, because this one exists.
            if key.is_stored_under_lease(&new).await? {
                return Ok(later(SHORT_WAIT + LONG_WAIT.mul_f64(fastrand::f64())));
            }
            key.add(&mut new, None).await?;
            self.notify_of(&key);
        }
        failpoint::here(failpoint::AFTER_REROUTE);
        Ok(match successors.is_empty() {
            true => EntryResult::Dropped,
            false => EntryResult::Rerouted,
        })
    }

    /// Returns another backlog of the key for which an entry has to wait before it leaves its own.
    async fn blocking_backlog(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        selected: &[&str],
        successors: &[&str],
    ) -> Result<Option<KeyRecord>, ParkingError> {
        let records = self.runtime.backlog.store.records(&record.id.key).await?;
        let (routing, position) = (self.work.routing.load(), &entry.position);
        let mut others = records.into_iter().filter(|other| other.id != record.id);
        Ok(match successors {
            // This copy is kept until the others are delivered, because the routes can change again.
            [] => others.find(|other| {
                selected.contains(&&*other.id.destination)
                    && other.first <= *position.max(&entry.entry.event.sequence)
            }),
            // Earlier events that move to the same destination go first.
            _ => others.find(|other| {
                other.first < *position
                    && successors
                        .iter()
                        .any(|name| is_rerouted_to(&routing, other, name))
            }),
        })
    }
}
