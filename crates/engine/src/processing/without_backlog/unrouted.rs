//! Keeps an event owed to the destinations whose routes were deleted while it waited in a worker without a backlog.
//! Its key is parked for all destinations until a route returns. A key that an outage has parked there continues likewise,
//! when the destination accepts another event.

use std::collections::HashMap;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::parking::backlog::record::{EntryRoute, RetryRate};
use hookgate_delivery::parking::command::Change;
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{FailureRecord, ParkedEvent, Parking, ParkingError};
use hookgate_message::Received;

use crate::processing::Processor;
use crate::processing::live_routing::source_of;
use crate::routing::Routing;
use crate::routing::changes::without;
use crate::routing::tenant::is_held;

/// The maximum number of new parked keys that one round reads, so that they do not delay operators' retries.
const READS_PER_ROUND: usize = 100;

/// The rate of a retry that a worker starts, which is too high to limit anything. It tells a worker with other routes that no
/// operator has asked to apply them, and a key's record has no other field for that.
const AUTOMATIC_RETRY_RATE: u32 = 999_999_999;

/// The routes for which a parked key waits.
struct AwaitedRoutes {
    event: EntryRoute,
    destinations: Vec<String>,
}

impl AwaitedRoutes {
    fn have_returned<D: Deliver>(&self, routing: &Routing<D>) -> bool {
        let routes = routing.source_routes(&self.event.tenant, &self.event.source);
        !is_held(routing.tenant(&self.event.tenant))
            && self.destinations.iter().all(|name| routes.names(name))
    }

    fn from_parked(parked: &ParkedEvent) -> Option<Self> {
        let failed = parked
            .failed
            .as_ref()
            .filter(|failed| failed.awaits_routes())?;
        Some(Self {
            event: EntryRoute::of(&Received::read_unresolved(&parked.event.message).ok()?),
            destinations: failed
                .owed_destinations()
                .into_iter()
                .map(str::to_owned)
                .collect(),
        })
        .filter(|awaited| !awaited.destinations.is_empty())
    }
}

/// The reason why a key is parked for all destinations.
struct ParkingCause {
    awaited: Option<AwaitedRoutes>,
    /// The failure, if an outage has outlasted the retries.
    expiry: Option<FailureRecord>,
    /// Whether a tenant of the management API can see and retry the key.
    is_visible_to_tenant: bool,
}

impl ParkingCause {
    fn new<D: Deliver>(parked: &ParkedEvent, routing: &Routing<D>) -> Self {
        let tenant = routing.tenant(source_of(&parked.event).0);
        Self {
            awaited: AwaitedRoutes::from_parked(parked),
            expiry: parked.failed.clone().filter(FailureRecord::is_expiry),
            is_visible_to_tenant: tenant.is_some_and(|tenant| {
                let destinations: Vec<_> = tenant.destinations.keys().cloned().collect();
                parked.concerns_only(&destinations)
            }),
        }
    }

    /// Returns the reason why the key can continue, if it can.
    fn end<D: Deliver>(&self, routing: &Routing<D>) -> Option<&'static str> {
        if (self.awaited.as_ref()).is_some_and(|awaited| awaited.have_returned(routing)) {
            return Some("a route has returned");
        }
        let expiry = self.expiry.as_ref()?;
        (routing.get(&expiry.destination)?.health.delivered_at() > expiry.last_at)
            .then_some("the destination accepts events again")
    }
}

/// Caches the causes by key and parking time, so that a poll does not read every parked key's first event.
#[derive(Default)]
pub(crate) struct ParkingCauses(HashMap<(String, u64), ParkingCause>);

impl ParkingCauses {
    /// Returns whether only an operator can retry a key, or `None` if its cause has not been read.
    pub(crate) fn needs_operator(&self, key: &(String, u64)) -> Option<bool> {
        Some(!self.0.get(key)?.is_visible_to_tenant)
    }
}

/// Returns the destinations that a retry must not leave out, even if no route matches the event to them.
pub(crate) fn required_destinations<D: Deliver>(
    routing: &Routing<D>,
    parked: &ParkedEvent,
    done: &[String],
    rate: RetryRate,
) -> Vec<String> {
    let mut owed_destinations = without(&parked.owed_destinations(), done);
    if owed_destinations.is_empty() {
        return Vec::new();
    }
    let message = parked.event.whole();
    if rate.per_second != AUTOMATIC_RETRY_RATE
        && let Ok(received) = Received::read_unresolved(&message)
        && let Some(routed) = routing.filter_once(&received, &parked.event)
    {
        let known_names = [&owed_destinations[..], &routed.undecided].concat();
        let is_replaced = !without(&without(&routed.selected, &known_names), done).is_empty();
        let is_released = is_replaced || routing.has_drop_route(&EntryRoute::of(&received));
        let routes = routing.source_routes(received.tenant, received.source);
        owed_destinations
            .retain(|name| routes.names(name) || (!is_released && routing.has_destination(name)));
    }
    owed_destinations.into_iter().map(str::to_owned).collect()
}

/// Marks the keys whose route or destination has returned for retry. `keys` are those that are parked for all destinations.
/// Returns whether some are left for the next round.
pub(crate) async fn resume_keys<D: Deliver, P: Parking>(
    work: &Processor<D, P>,
    keys: Vec<(String, u64)>,
    causes: &mut ParkingCauses,
) -> Result<bool, ParkingError> {
    let view = ParkedView::for_all(&*work.parking);
    let end_of = |cause: &ParkingCause| cause.end(&work.routing.load());
    let mut known_causes = std::mem::take(&mut causes.0);
    let mut unread_keys = Vec::new();
    for key in keys {
        match known_causes.remove(&key) {
            Some(cause) if end_of(&cause).is_none() => drop(causes.0.insert(key, cause)),
            _ => unread_keys.push(key),
        }
    }
    // A key that cannot be read must not always come before the others.
    fastrand::shuffle(&mut unread_keys);
    let has_more = unread_keys.len() > READS_PER_ROUND;
    for key in unread_keys.into_iter().take(READS_PER_ROUND) {
        let Some(first) = view.first(&key.0).await? else {
            continue;
        };
        let cause = ParkingCause::new(&first, &work.routing.load());
        if let Some(reason) = end_of(&cause) {
            let mut change = Change::retry_for(&first.event, wall_ms());
            change.audit.rate = AUTOMATIC_RETRY_RATE;
            change.audit.reason = reason.into();
            view.change(&change).await?;
        } else {
            causes.0.insert(key, cause);
        }
    }
    Ok(has_more)
}
