//! Decides what the current routes mean for the stored entries of a key. Nothing here reads or writes the store.

use hookgate_backlog::key::RemovalReason;
use hookgate_backlog::record::{BacklogState, EntryRoute, KeyRecord, MAX_CLOCK_SKEW, PlacedEntry};
use hookgate_backlog::route_check::SourceRoutes;
use hookgate_message::{Message, Received};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;

use crate::reshape::input::InputCache;
use crate::routing::Routing;
use crate::routing::changes::{Replacement, without};
use crate::routing::filter::FilterResult;

/// How long before an entry was stored its event may have been routed, in milliseconds.
const ROUTING_MARGIN_MS: u64 = 60_000;

/// The error of an undecided entry that can be neither removed nor moved safely.
pub(super) const FILTERS_CHANGED_ERROR: &str = "the filters of several destinations changed while this event was waiting, and now send it elsewhere: \
    `parked retry` moves it there, possibly after later events or for a second time, and `parked skip` drops it";

/// The writes that an entry needs.
#[derive(Default)]
pub(super) struct Handover<'a> {
    /// The destinations that get a copy, unless their filters exclude it.
    pub successors: Vec<&'a str>,
    pub routed: FilterResult<'a>,
    /// `None` if the entry also stays.
    pub removal: Option<RemovalReason>,
}

/// One version of the routes, applied to the records of one key.
pub(super) struct RouteRules<'a, D> {
    pub routing: &'a Routing<D>,
    pub routes: SourceRoutes<'a>,
}

impl<'a, D: Deliver> RouteRules<'a, D> {
    /// `record` is any record of the key, because all events of a key have the same source.
    pub fn new(routing: &'a Routing<D>, record: &KeyRecord) -> Self {
        Self {
            routing,
            routes: routing.source_routes(&record.route.tenant, &record.route.source),
        }
    }

    fn matched_destinations(&self, route: &EntryRoute) -> Vec<&'a str> {
        let names = self
            .routing
            .route_of(&route.tenant, &route.source, &route.kind);
        names.unwrap_or_default()
    }

    pub fn is_matched(&self, route: &EntryRoute, destination: &str) -> bool {
        self.matched_destinations(route).contains(&destination)
    }

    /// Judges by the types that a record lists whether an entry could go to a destination for which `is_requested` is true.
    fn may_go_to(&self, record: &KeyRecord, is_requested: impl Fn(&str) -> bool) -> bool {
        let own_destination = &*record.id.destination;
        !record.lists_all_routes()
            || record.routes().any(|route| {
                let mut names = self.matched_destinations(route);
                if names.contains(&own_destination) {
                    names = without(&names, &record.served(route));
                }
                names
                    .iter()
                    .any(|name| *name != own_destination && is_requested(name))
            })
    }

    /// Returns whether a record may have entries to hand over.
    pub fn needs_review(&self, record: &KeyRecord) -> bool {
        let own_destination = &*record.id.destination;
        let is_unmatched = |route| !self.is_matched(route, own_destination);
        if record.is_held() {
            false
        } else if record.check.is_settled(&self.routes, own_destination) {
            // The destination's routes may have changed and changed back.
            !record.check.is_complete(&self.routes) && record.routes().any(is_unmatched)
        } else {
            // A record without a check needs no review while its routes still agree with it.
            !record.check.is_blank()
                || record.routes().any(is_unmatched)
                || self.may_go_to(record, |_| true)
        }
    }

    /// Returns whether another destination is settled, and its routes have not changed and changed back since.
    fn is_settled(&self, record: &KeyRecord, destination: &str) -> bool {
        let routed_at = record
            .oldest
            .min(wall_ms())
            .saturating_sub(ROUTING_MARGIN_MS);
        record.check.is_settled(&self.routes, destination)
            && (record.check.is_complete(&self.routes)
                || !self
                    .routing
                    .has_changed_after(routed_at, &record.route.tenant, destination))
    }

    /// Returns whether `destination` may have to wait for entries of another destination's record.
    pub fn may_precede(&self, record: &KeyRecord, destination: &str) -> bool {
        record.id.destination != destination
            && self.needs_review(record)
            && !self.is_settled(record, destination)
            && self.may_go_to(record, |name| name == destination)
    }

    /// Returns whether a record must be dealt with before `destination` gets an event of the key.
    pub fn blocks(&self, record: &KeyRecord, destination: &str) -> bool {
        if record.id.destination == destination {
            self.needs_review(record)
        } else {
            self.may_precede(record, destination)
        }
    }

    pub fn is_removed(&self, record: &KeyRecord) -> bool {
        !self.routing.has_destination(&record.id.destination)
    }

    /// Returns whether a record's entries stay where they are until an operator acts.
    pub fn needs_operator(&self, record: &KeyRecord) -> bool {
        record.state == BacklogState::Parked && (!record.is_suspended() || self.is_removed(record))
    }

    /// Returns whether the reason for a suspension may have ended. `records` include the key's parked records.
    pub fn may_resume(&self, record: &KeyRecord, records: &[KeyRecord]) -> bool {
        let own_destination = &*record.id.destination;
        let is_awaited = |other: &KeyRecord| {
            self.needs_operator(other)
                && other.check.is_complete(&self.routes)
                && self.may_precede(other, own_destination)
        };
        let can_deliver = self.routes.names(own_destination) && !records.iter().any(is_awaited);
        !self.needs_operator(record) && (can_deliver || self.needs_review(record))
    }

    fn replacement(&self, record: &KeyRecord, entry: &PlacedEntry) -> Replacement<'a> {
        let own_destination = &*record.id.destination;
        let route = &entry.entry.route;
        let known_names = match &route.matched {
            Some(names) => names.iter().map(String::as_str).collect(),
            None => [record.served(route), vec![own_destination]].concat(),
        };
        let mut found = if route.may_stand_for_others() {
            Replacement {
                successors: without(&self.matched_destinations(route), &known_names),
                is_certain: false,
            }
        } else {
            self.routing
                .replacement(route, &known_names, entry.entry.added_at, own_destination)
        };
        // An earlier review has made the copies, or has seen that none are needed.
        if !found.is_certain
            && (!route.may_stand_for_others() || self.is_matched(route, own_destination))
        {
            let is_settled = |name| record.check.is_settled(&self.routes, name);
            let is_done = is_settled(own_destination)
                || record.check.is_copied(&self.routes, &entry.position)
                || record.copied.as_ref().is_some_and(|range| {
                    range.contains(&self.routes, &entry.position, entry.entry.added_at)
                });
            found
                .successors
                .retain(|name| !is_done && !is_settled(name));
        }
        found
    }

    /// Returns whether an operator has asked to apply the current routes, and not those before a later change.
    fn is_reroute_requested(&self, record: &KeyRecord) -> bool {
        let retried_at = record
            .retried_at
            .filter(|_| record.state == BacklogState::Retry);
        retried_at.is_some_and(|time| {
            time <= wall_ms() + MAX_CLOCK_SKEW
                && !self.routing.has_changed_after(
                    time,
                    &record.route.tenant,
                    &record.id.destination,
                )
        })
    }

    /// Returns the destinations that get an undecided entry if its own destination's filters exclude it, or `None` if an
    /// operator has yet to approve them.
    pub fn handover_if_excluded(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        received: &Received<'_>,
    ) -> Option<Handover<'a>> {
        let routing = self.routing;
        let name = &*record.id.destination;
        let route = &entry.entry.route;
        if route.pending_filters.is_none() || routing.is_consistent(route, received, name) {
            return Some(Handover::default());
        }
        let routed = routing.filter_once(received, &entry.entry.event);
        let routed = routed.unwrap_or_default();
        let mut successors = without(&routed.selected, &record.served(route));
        successors
            .retain(|other| *other != name && !routing.is_unchanged_for(route, received, other));
        let is_approved = (record.failure_at(&entry.position))
            .is_some_and(|history| history.latest.error == FILTERS_CHANGED_ERROR);
        (successors.is_empty() || is_approved).then_some(Handover {
            successors,
            routed,
            removal: None,
        })
    }

    /// Returns `None` if an entry just stays.
    pub fn handover(&self, record: &KeyRecord, entry: &PlacedEntry) -> Option<Handover<'a>> {
        self.handover_with(record, entry, || entry.entry.event.whole())
    }

    /// Like [`Self::handover`], for an entry without its body. `message` returns the whole message, which filters may read.
    pub fn handover_with(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        message: impl FnOnce() -> Message,
    ) -> Option<Handover<'a>> {
        let own_destination = &*record.id.destination;
        let route = &entry.entry.route;
        let is_matched = self.is_matched(route, own_destination);
        if is_matched && !route.may_stand_for_others() {
            return None;
        }
        let Replacement {
            mut successors,
            is_certain,
        } = self.replacement(record, entry);
        let is_retry = !is_matched && self.is_reroute_requested(record);
        if successors.is_empty() && !is_retry {
            return None;
        }
        let message = message();
        let cache = InputCache::default();
        let received = Received::read_unresolved(&message).ok()?;
        let filter_result = self
            .routing
            .filter(&received, message.object().is_none().then_some(&cache))?;
        if !is_certain {
            successors = without(&successors, &filter_result.excluded);
        }
        if successors.is_empty()
            && is_retry
            && record.check.is_copied(&self.routes, &entry.position)
        {
            return Some(Handover {
                successors,
                routed: filter_result,
                removal: Some(RemovalReason::HandedOver),
            });
        }
        // A destination that this worker has never known may be in another worker's configuration.
        let is_dropped = self.routing.has_drop_route(route)
            || (self.is_removed(record) && self.routing.is_known_destination(own_destination));
        if successors.is_empty() && is_retry && (is_dropped || !self.routes.names(own_destination))
        {
            successors = without(&filter_result.selected, &record.served(route));
            // A destination that was undecided has had its own entry.
            let was_matched =
                |name: &str| route.matched.iter().flatten().any(|other| other == name);
            successors
                .retain(|name| !(filter_result.undecided.contains(name) && was_matched(name)));
        }
        let removal = if successors.is_empty() {
            Some((is_retry && is_dropped).then_some(RemovalReason::DroppedByRoutes)?)
        } else {
            let leaves_backlog = is_certain
                || is_retry
                || self.is_removed(record)
                || (route.may_stand_for_others() && !is_matched);
            leaves_backlog.then_some(RemovalReason::HandedOver)
        };
        Some(Handover {
            successors,
            routed: filter_result,
            removal,
        })
    }
}
