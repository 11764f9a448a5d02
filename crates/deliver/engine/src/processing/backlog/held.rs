//! Routes the events of the held backlog, and lets a key that is parked there continue when its first event has a route.
//!
//! Only an operator's retry skips an event that has been parked, or releases a destination that it is owed to.

use hookgate_backlog::ParkingError;
use hookgate_backlog::held::progress_key;
use hookgate_backlog::key::{KeyBacklog, Release, RemovalReason};
use hookgate_backlog::record::{BacklogId, BacklogState, EntryRoute, KeyRecord, PlacedEntry};
use hookgate_backlog::route_check::RouteCheck;
use hookgate_interfaces::payloads::PayloadError;
use hookgate_message::Received;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failpoint;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::unrouted::{NO_ROUTE_ERROR, NOT_SKIPPED_ERROR, unrouted_error};

use super::BacklogWorker;
use super::entry::{RoutedEvent, inherited_reason};
use super::settle::EntryResult;
use crate::processing::report::{unattempted_failure, unattempted_failure_at};
use crate::routing::Routing;
use crate::routing::changes::without;
use crate::routing::tenant::is_held;

const LATER: EntryResult = EntryResult::Kept(Release::Later(RETRY_DELAY, None));

/// Returns the destinations that earlier routes have selected for a held event, and that are not in `done`.
pub(super) fn owed_destinations<'a>(entry: &'a PlacedEntry, done: &[String]) -> Vec<&'a str> {
    let failed = entry.entry.failed.as_ref();
    without(
        &failed
            .map(FailureRecord::owed_destinations)
            .unwrap_or_default(),
        done,
    )
}

/// Removes those of the `owed` destinations that an operator's retry leaves out.
pub(super) fn release_destinations<D: Deliver>(
    routing: &Routing<D>,
    owed: &mut Vec<&str>,
    (event, received): (&Event, &Received<'_>),
    done: &[String],
) {
    if !owed.is_empty()
        && let Some(routed) = routing.filter_once(received, event)
    {
        let known_names = [&owed[..], &routed.undecided].concat();
        let is_replaced = !without(&without(&routed.selected, &known_names), done).is_empty();
        let is_released = is_replaced || routing.has_drop_route(&EntryRoute::of(received));
        let routes = routing.source_routes(received.tenant, received.source);
        owed.retain(|name| routes.names(name) || (!is_released && routing.has_destination(name)));
    }
}

/// Parks a held event. Its failure keeps naming the destinations that it is owed to.
pub(super) fn parked_result(
    record: &KeyRecord,
    entry: &PlacedEntry,
    mut failed: FailureRecord,
) -> EntryResult {
    if entry.entry.failed.as_ref() != Some(&failed) {
        failed.keep_owed(&owed_destinations(entry, &entry.entry.route.others));
    }
    if let Some(earlier) = record
        .latest_failure(entry)
        .filter(|_| !failed.was_routed())
    {
        failed.destination.clone_from(&earlier.destination);
    }
    EntryResult::Kept(Release::Parked(failed))
}

impl<D: Deliver> BacklogWorker<D> {
    /// Returns whether a key is parked in the held backlog for a reason that has ended.
    pub(crate) fn may_continue(&self, record: &KeyRecord) -> bool {
        let parked = record.held_failure();
        let Some((failed, event)) = parked.filter(|_| record.state == BacklogState::Parked) else {
            return false;
        };
        let routing = self.work.routing.load();
        if is_held(routing.tenant(&event.tenant)) {
            false
        } else if failed.has_no_route() {
            routing.has_route(&event.tenant, &event.source, &event.kind)
        } else if failed.awaits_routes() {
            let routes = routing.source_routes(&event.tenant, &event.source);
            let owed = failed.owed_destinations();
            !owed.is_empty() && owed.iter().all(|name| routes.names(name))
        } else {
            failed.is_expiry()
                && (routing.get(&failed.destination))
                    .is_some_and(|to| to.health.delivered_at() > failed.last_at)
        }
    }

    pub(super) async fn continue_held_key(&self, key: &mut KeyBacklog) -> Result<(), ParkingError> {
        key.resume_held(|record| self.may_continue(record)).await?;
        self.notify_of(key);
        Ok(())
    }

    /// Adds a held event to the backlogs of its destinations. The caller has the lease on `record`.
    pub(super) async fn route_held_event(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        received: &Received<'_>,
    ) -> Result<EntryResult, ParkingError> {
        let routing = &*self.work.routing.load_full();
        let event = &entry.entry.event;
        let park = |failed| Ok(parked_result(record, entry, failed));
        if self.work.large.cannot_copy(event) {
            return park(unattempted_failure(PayloadError::NotConfigured.to_string()));
        }
        let mut done = self
            .work
            .parking
            .read_progress(&progress_key(event))
            .await?;
        let served = without(&record.served(&entry.entry.route), &done);
        done.extend(served.into_iter().map(str::to_owned));

        let mut required = owed_destinations(entry, &done);
        if !record.is_waiting() {
            release_destinations(routing, &mut required, (event, received), &done);
        }
        let routes = routing.source_routes(received.tenant, received.source);
        if let Some(name) = required.iter().find(|name| !routes.names(name)) {
            let others = without(&required, &[name]);
            return park(unattempted_failure_at(name, unrouted_error(name, &others)));
        }
        let is_owed = !required.is_empty();
        required.extend(routing.route(received).unwrap_or_default());
        let names: Vec<_> = required
            .into_iter()
            .map(str::to_owned)
            .chain(done.clone())
            .collect();
        let routed = if is_owed {
            Some(routing.selected_earlier(received, &names))
        } else {
            routing.filter_once(received, event)
        };
        let Some(routed) = &routed else {
            return Ok(self.unmatched_result(record, entry, &done));
        };
        let routed_event = RoutedEvent {
            routing,
            received,
            routed,
        };
        self.copy_held_event(record, entry, &routed_event, done, is_owed)
            .await
    }

    fn unmatched_result(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        done: &[String],
    ) -> EntryResult {
        let was_routed = record
            .latest_failure(entry)
            .is_some_and(FailureRecord::was_routed);
        let was_parked = entry.entry.is_parked_for_all || entry.entry.added_at <= record.parked_at;
        let error = if was_routed || !self.work.routing.should_skip(&entry.entry.event, done) {
            NO_ROUTE_ERROR
        } else if was_parked && record.is_waiting() {
            NOT_SKIPPED_ERROR
        } else {
            return EntryResult::Removed(RemovalReason::Unmatched);
        };
        parked_result(record, entry, unattempted_failure(error.into()))
    }

    /// `is_owed` says that earlier routes have selected some of the destinations.
    async fn copy_held_event(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        routed_event: &RoutedEvent<'_, D>,
        mut done: Vec<String>,
        is_owed: bool,
    ) -> Result<EntryResult, ParkingError> {
        let RoutedEvent {
            received, routed, ..
        } = *routed_event;
        let event = &entry.entry.event;
        let telemetry = &self.work.telemetry;
        let pending_destinations = without(&routed.selected, &done);
        let Some(_space) = self.runtime.reserve_copies(event, &pending_destinations) else {
            return Ok(LATER);
        };
        for name in &pending_destinations {
            let Ok(kept_event) = self.work.large.keep(event).await else {
                return Ok(LATER);
            };
            let id = BacklogId::new(&record.id.key, name);
            let mut key = self.runtime.backlog.key(id, None);
            done.push((*name).to_owned());
            key.refresh().await?;
            let reason = inherited_reason(record, record.latest_failure(entry).cloned());
            let mut new_entry = routed_event.entry(&kept_event, name, reason);
            if is_owed {
                new_entry.check = RouteCheck::default();
            }
            key.add_with_progress(&mut new_entry, Some((&progress_key(event), &done)))
                .await?;
            telemetry.history.waiting(event, name, false);
            self.notify_of(&key);
        }
        telemetry.record_filtered(received, &without(&routed.excluded, &done));
        self.record_left_out(entry, &done, !pending_destinations.is_empty());
        // A step at a single destination also ends the state for all of them.
        if pending_destinations.is_empty() && !done.is_empty() && entry.entry.is_parked_for_all {
            telemetry.history.unparked(event);
        }
        failpoint::here(failpoint::AFTER_REROUTE);
        Ok(EntryResult::Removed(
            if done.is_empty() && routed.excluded.is_empty() {
                RemovalReason::DroppedByRoutes
            } else {
                RemovalReason::Routed
            },
        ))
    }

    /// Ends a routed event's history at the destinations that its failure names, and that are not in `done`.
    fn record_left_out(&self, entry: &PlacedEntry, done: &[String], has_new_destination: bool) {
        let history = &self.work.telemetry.history;
        let Some(failed) = entry.entry.failed.as_ref().filter(|it| it.was_routed()) else {
            return;
        };
        let mut names = failed.owed_destinations();
        let is_rerouted = names.is_empty()
            || (has_new_destination && done.iter().any(|name| !names.contains(&name.as_str())));
        if names.is_empty() {
            names.push(&failed.destination);
        }
        for name in without(&names, done) {
            if is_rerouted {
                history.rerouted(&entry.entry.event, name);
            } else {
                history.dropped_at(&entry.entry.event, name);
            }
        }
    }
}
