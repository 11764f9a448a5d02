//! Builds the entries of a routed event.

use std::time::Duration;

use hookgate_backlog::key::{AddReason, NewEntry};
use hookgate_backlog::record::{BacklogEntry, EntryRoute, KeyRecord};
use hookgate_backlog::route_check::RouteCheck;
use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::guard;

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
pub(super) fn inherited_reason(record: &KeyRecord, failed: Option<FailureRecord>) -> AddReason {
    if record.is_waiting() {
        AddReason::Waiting(Duration::ZERO, None)
    } else {
        AddReason::Retry(record.rate, failed)
    }
}

impl<D: Deliver> RoutedEvent<'_, D> {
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
                is_parked_for_all: false,
            },
            reason,
            check: RouteCheck::new(&routing.source_routes(received.tenant, received.source)),
        }
    }
}
