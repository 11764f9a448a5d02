//! Builds the entries of a routed event.

use std::time::Duration;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::guard;
use hookgate_delivery::parking::backlog::key::{AddReason, NewEntry};
use hookgate_delivery::parking::backlog::record::{BacklogEntry, EntryRoute, KeyRecord};
use hookgate_delivery::parking::backlog::route_check::RouteCheck;
use hookgate_message::Received;

use super::route_rules::RouteRules;
use crate::routing::Routing;
use crate::routing::changes::without;
use crate::routing::filter::FilterResult;

/// An event with its destinations, and the version of the routes that selected them.
pub(crate) struct RoutedEvent<'a, D> {
    pub routing: &'a Routing<D>,
    pub received: &'a Received<'a>,
    pub routed: &'a FilterResult<'a>,
}

/// Returns the reason for adding an event that comes from `record`. An operator's retry continues at the new destination.
pub(super) fn inherited_reason(record: &KeyRecord) -> AddReason {
    if record.is_waiting() {
        AddReason::Waiting(Duration::ZERO, None)
    } else {
        AddReason::Retry(record.rate, None)
    }
}

impl<D: Deliver> RoutedEvent<'_, D> {
    /// Like [`Self::entry`], for an event that comes after those in the key's `records`.
    pub fn entry_after(
        &self,
        records: &[KeyRecord],
        kept_event: &Event,
        destination: &str,
        reason: AddReason,
    ) -> NewEntry {
        let mut new_entry = self.entry(kept_event, destination, reason);
        let mut other_records = records
            .iter()
            .filter(|record| record.id.destination != destination)
            .peekable();
        if let Some(rules) = other_records
            .peek()
            .map(|record| RouteRules::new(self.routing, record))
            && other_records.any(|record| rules.is_moving_to(record, destination))
        {
            new_entry.entry.mark_behind_handover();
        }
        new_entry
    }

    /// Returns the entry for one destination. `kept_event` is the event as the store must hold it.
    pub fn entry(&self, kept_event: &Event, destination: &str, reason: AddReason) -> NewEntry {
        let Self {
            routing,
            received,
            routed,
        } = *self;
        let guarded_sequence = routing
            .get(destination)
            .filter(|to| to.destination.call.guards_sequence())
            .and_then(|_| guard::sequence(received).ok())
            .map(guard::sequence_position);
        let to_owned_names = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect();
        let mut matched_names = [&routed.selected[..], &routed.excluded].concat();
        matched_names.sort_unstable();
        let mut route = EntryRoute {
            others: to_owned_names(without(&routed.selected, &[destination])),
            matched: Some(to_owned_names(matched_names)),
            ..EntryRoute::of(received)
        };
        routing.note_undecided(&mut route, received, destination, &routed.undecided);
        let failed = match &reason {
            AddReason::Failed(failed) => Some(failed.clone()),
            AddReason::Waiting(..) | AddReason::InAttempt | AddReason::Retry(..) => None,
        };
        NewEntry {
            is_guarded: guarded_sequence.is_some(),
            position: guarded_sequence.unwrap_or_else(|| kept_event.sequence.clone()),
            entry: BacklogEntry {
                event: kept_event.clone(),
                added_at: wall_ms(),
                route,
                moved_from: None,
                failed,
            },
            reason,
            check: RouteCheck::new(&routing.source_routes(received.tenant, received.source)),
        }
    }
}
