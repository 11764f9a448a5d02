//! Records the destinations of an event that waits in a worker without a backlog.
//!
//! Such an event stays in the queue, so a progress record under a key of its own lists them. After a redelivery, a worker
//! with other routes then knows which destinations are owed the event.

use std::time::Duration;

use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::unrouted::unrouted_error;
use hookgate_delivery::parking::{FailureRecord, Parking, ParkingError, is_finished};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::{Received, tenant_version};
use tokio::time::sleep;

use crate::processing::live_routing::{has_been_held, source_of};
use crate::processing::report::unattempted_failure_at;
use crate::processing::{Processor, WorkError, WorkLease};
use crate::routing::Routing;
use crate::routing::changes::without;
use crate::routing::tenant::TenantMode;

/// How long a delivery runs before its destinations are recorded, and the minimum time between updates.
const RECORD_AFTER: Duration = Duration::from_secs(1);

fn owed_record_key(event: &Event) -> String {
    ReservedKey::OwedDestinations(event.idempotency_key()).encode()
}

/// The difference between an event's recorded destinations and its routes.
struct RouteComparison {
    selected: Vec<String>,
    /// The recorded destinations to which no route matches the event.
    unmatched: Vec<String>,
    /// Whether the routes select a new destination, which replaces the unmatched ones.
    has_successor: bool,
}

impl RouteComparison {
    fn new<D: Deliver>(routing: &Routing<D>, event: &Event, recorded: &[String]) -> Self {
        let message = event.whole();
        let filter_result = Received::read_unresolved(&message)
            .ok()
            .and_then(|received| routing.filter_once(&received, event))
            .unwrap_or_default();
        let matched_names = [&filter_result.selected[..], &filter_result.excluded].concat();
        let mut unmatched = recorded.to_vec();
        unmatched.retain(|name| !matched_names.contains(&name.as_str()));
        let added_names = without(&filter_result.selected, recorded);
        Self {
            has_successor: !without(&added_names, &filter_result.undecided).is_empty(),
            selected: filter_result
                .selected
                .into_iter()
                .map(str::to_owned)
                .collect(),
            unmatched,
        }
    }

    fn into_owed(mut self) -> Vec<String> {
        if !self.has_successor {
            self.selected.append(&mut self.unmatched);
        }
        self.selected
    }
}

/// Runs a delivery without a backlog, and keeps a record of its destinations while it has to wait.
pub(super) async fn with_owed_record<D: Deliver, P: Parking, T>(
    work: &Processor<D, P>,
    event: &Event,
    lease: &impl WorkLease,
    delivery: impl Future<Output = Result<T, WorkError>>,
) -> Result<T, WorkError> {
    let mut routing = work.routing.load_full();
    let mut may_exist = event.receives > 1;
    let record = async {
        let mut recorded_destinations = Vec::new();
        loop {
            sleep(RECORD_AFTER).await;
            let owed_destinations =
                RouteComparison::new(&routing, event, &recorded_destinations).into_owed();
            let version = routing.version;
            // Holding the routing during a long wait would keep its destinations alive after a reload.
            drop(routing);
            if owed_destinations != recorded_destinations {
                may_exist = true;
                let key = owed_record_key(event);
                let write_progress = || work.parking.progress(&key, &owed_destinations);
                let _ = work
                    .store()
                    .retry(event.group(), lease, write_progress)
                    .await;
                recorded_destinations = owed_destinations;
            }
            let reloaded = work.routing.reloaded.notified();
            if work.routing.load().version == version {
                reloaded.await;
            }
            routing = work.routing.load_full();
        }
    };
    let result = tokio::select! {
        biased;
        result = delivery => result?,
        never = record => never,
    };
    if may_exist {
        // A record that is left behind can at worst repeat the event.
        let _ = work.parking.forget(&owed_record_key(event)).await;
    }
    Ok(result)
}

/// Returns the failure with which to park a redelivered event that has lost a route while it was waiting.
pub(crate) async fn lost_route_failure<D: Deliver, P: Parking>(
    work: &Processor<D, P>,
    event: &Event,
    done: &[String],
) -> Result<Option<FailureRecord>, ParkingError> {
    let tenant_mode = work
        .routing
        .known_mode(source_of(event).0, tenant_version(&event.message));
    if is_finished(done) || has_been_held(event, done) || tenant_mode == Some(TenantMode::Discard) {
        return Ok(None);
    }
    let mut owed_destinations = work.parking.done(&owed_record_key(event)).await?;
    if owed_destinations.is_empty() {
        return Ok(None);
    }
    let mut routes = RouteComparison::new(&work.routing.load(), event, &owed_destinations);
    routes.unmatched.retain(|name| !done.contains(name));
    if routes.has_successor {
        for name in &routes.unmatched {
            work.telemetry.history.rerouted(event, name);
        }
        return Ok(None);
    }
    Ok(routes.unmatched.first().map(|name| {
        owed_destinations.retain(|other| other != name && !done.contains(other));
        unattempted_failure_at(name, unrouted_error(name, &owed_destinations))
    }))
}
