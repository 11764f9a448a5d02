//! Applies the rules of a retry to parked events without changing them, for a dry run.

use futures_util::future::BoxFuture;
use hookgate_backlog::command::rerouting::{Decision, RetryRules};
use hookgate_backlog::key::RemovalReason;
use hookgate_backlog::record::{KeyRecord, PlacedEntry};
use hookgate_message::Received;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;

use super::held::{owed_destinations, release_destinations};
use super::route_rules::RouteRules;
use crate::reshape::input::InputCache;
use crate::reshape::script::any_passes;
use crate::routing::Routing;
use crate::routing::changes::without;

/// Runs filters to their end, as the attempts at the destinations would.
struct Filters<'a, D> {
    routing: &'a Routing<D>,
    event: &'a Event,
    received: &'a Received<'a>,
}

impl<D: Deliver> Filters<'_, D> {
    /// Returns the destinations that the filters do not exclude, or `None` if a filter needs a body from the payload store.
    async fn apply(&self, names: &[&str]) -> Option<Vec<String>> {
        let cache = InputCache::default();
        let mut passed = Vec::new();
        for name in names {
            let filters = self.routing.filters(self.received, name);
            if self.event.is_large() && filters.iter().any(|filter| filter.reads_body) {
                return None;
            }
            // A filter that fails parks the event at its destination.
            if filters.is_empty()
                || any_passes(&filters, self.received, &cache)
                    .await
                    .unwrap_or(true)
            {
                passed.push((*name).to_owned());
            }
        }
        Some(passed)
    }

    async fn reroute_to(&self, names: &[&str]) -> Decision {
        // No worker loads a file whose routes name a missing destination.
        if !names.iter().all(|name| self.routing.has_destination(name)) {
            return Decision::Unknown;
        }
        self.apply(names)
            .await
            .map_or(Decision::Unknown, Decision::Rerouted)
    }
}

async fn decide_entry<D: Deliver>(
    routing: &Routing<D>,
    record: &KeyRecord,
    entry: &PlacedEntry,
) -> Decision {
    let event = &entry.entry.event;
    let message = event.whole();
    let Ok(received) = &Received::read_unresolved(&message) else {
        return Decision::Kept;
    };
    let filters = Filters {
        routing,
        event,
        received,
    };
    let rules = RouteRules::new(routing, record);
    if let Some(handover) = rules.handover(record, entry) {
        let is_already_copied =
            handover.removal == Some(RemovalReason::HandedOver) && handover.successors.is_empty();
        match filters.reroute_to(&handover.successors).await {
            _ if is_already_copied => return Decision::Kept,
            // The entry also stays, and no destination gets a copy.
            Decision::Rerouted(to) if to.is_empty() && handover.removal.is_none() => {}
            decision => return decision,
        }
    }
    if entry.entry.route.has_passed {
        return Decision::Kept;
    }
    let Some(passed) = filters.apply(&[&record.id.destination]).await else {
        return Decision::Unknown;
    };
    match rules.handover_if_excluded(record, entry, received) {
        Some(handover) if passed.is_empty() => filters.reroute_to(&handover.successors).await,
        Some(_) | None => Decision::Kept,
    }
}

async fn decide_held<D: Deliver>(
    routing: &Routing<D>,
    record: &KeyRecord,
    entry: &PlacedEntry,
) -> Decision {
    let event = &entry.entry.event;
    let done = &entry.entry.route.others;
    let message = event.whole();
    let Ok(received) = &Received::read_unresolved(&message) else {
        return Decision::Kept;
    };
    let failed = record
        .latest_failure(entry)
        .filter(|failed| failed.was_routed());
    let is_new = failed.is_none() && done.is_empty();
    let matched = match routing.route(received) {
        Some(names) => without(&names, done),
        None if is_new && routing.should_skip(received.tenant, received.source, received.kind) => {
            Vec::new()
        }
        None => return Decision::Kept,
    };
    let filters = Filters {
        routing,
        event,
        received,
    };
    let Some(mut selected) = filters.apply(&matched).await else {
        return Decision::Unknown;
    };
    let mut expected = owed_destinations(entry, done);
    let mut required = expected.clone();
    release_destinations(routing, &mut required, (event, received), done);
    expected.extend(failed.map(|failed| &*failed.destination));
    let left = without(
        &without(&expected, &[&done[..], &selected].concat()),
        &required,
    );
    if left.is_empty() && !(is_new && selected.is_empty()) {
        return Decision::Kept;
    }
    selected.retain(|name| !expected.contains(&name.as_str()));
    Decision::Rerouted(selected)
}

impl<D: Deliver> RetryRules for Routing<D> {
    fn may_reroute(&self, record: &KeyRecord) -> bool {
        let rules = RouteRules::new(self, record);
        let is_matched = |route| rules.is_matched(route, &record.id.destination);
        self.has_filters(&record.route.tenant)
            || !record.lists_all_routes()
            || !record.routes().all(is_matched)
    }

    fn decide_entry<'a>(
        &'a self,
        record: &'a KeyRecord,
        entry: &'a PlacedEntry,
    ) -> BoxFuture<'a, Decision> {
        if record.is_held() {
            Box::pin(decide_held(self, record, entry))
        } else {
            Box::pin(decide_entry(self, record, entry))
        }
    }
}
