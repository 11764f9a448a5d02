//! Processes one event: routes it, delivers it to each of its destinations or adds it to their backlogs, and parks it
//! if delivery fails permanently. The result determines whether the event's message may be acknowledged.
//!
//! Failed attempts are retried. While a destination's circuit breaker is open, its events wait without using up their
//! attempts. An event that fails permanently is parked durably, together with its key, before its message is
//! acknowledged.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `pipeline` | The steps of an event from the queue. Start here |
//! | [`backlog`] | Passes an event to its destinations, and delivers the events that have to wait |
//! | `owed` | Reads the destinations of an event that was routed before it was received |
//! | `attempts`, [`items`] | The attempts at one destination, and the requests of one attempt |
//! | `fair_budget`, `shared_message` | The shares of memory and slots, and the one copy of each body |
//! | [`live_routing`], `store`, [`large`] | Access to the routing, the parking store and the payload store |

mod attempts;
pub mod backlog;
pub(crate) mod fair_budget;
pub mod items;
pub mod large;
pub mod live_routing;
pub(crate) mod owed;
pub(crate) mod pipeline;
pub(crate) mod queue_switches;
pub(crate) mod rate;
pub(crate) mod report;
mod shared_message;
mod store;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use backlog::{BacklogRuntime, BacklogWorker};
use hookgate_backlog::kept::KeptBodies;
use hookgate_backlog::{Parking, ParkingError};
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use hookgate_rates::SharedRates;
use items::ItemSender;
use large::LargeBodies;
use live_routing::LiveRouting;
use store::StoreAccess;
use tokio_util::sync::CancellationToken;

use crate::limits::Limits;
use crate::routing::Routing;
use crate::routing::tenant::{TenantRouting, is_held};
use crate::telemetry::Telemetry;

/// The exclusive right to process an event. Losing the lease interrupts waiting, but not an attempt in progress.
pub trait WorkLease: Sync {
    /// Returns a token that is cancelled shortly after the lease is lost.
    fn cancellation(&self) -> &CancellationToken;

    /// Returns whether the lease is valid right now.
    fn is_valid(&self) -> impl Future<Output = bool> + Send;

    /// Completes when the event should wait in the backlog instead. It is polled only between attempts.
    fn deferred(&self, _waiting: Waiting<'_>) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

/// An event's wait for its next attempt.
#[derive(Clone, Copy)]
pub struct Waiting<'a> {
    /// The backoff delay before the attempt.
    pub(crate) delay: Duration,
    /// Whether an attempt has failed since the event was received or read from the backlog.
    pub(crate) has_failed: bool,
    /// The circuit breaker of the destination.
    pub breaker: &'a Breaker,
}

/// The state that all deliveries of a worker share.
pub struct Processor<D> {
    /// The current destinations and routes.
    pub routing: LiveRouting<D>,
    /// The parking store.
    pub parking: Parking,
    /// The backlogs in the parking store.
    pub backlog: Arc<BacklogRuntime>,
    /// The bodies of large events.
    pub large: LargeBodies,
    /// This worker's parts of the destinations' rate limits.
    pub(crate) rates: Arc<SharedRates>,
    /// The progress of events that a transform has split.
    sent_batches: items::SentBatches,
    /// The metrics and the history.
    pub telemetry: Arc<Telemetry>,
    /// Cancelled to start shutdown. It interrupts waiting, but not attempts in progress.
    pub stop: CancellationToken,
}

impl<D: Deliver> Processor<D> {
    /// Creates a processor without a payload store.
    pub fn new(
        routing: Routing<D>,
        parking: Parking,
        telemetry: Arc<Telemetry>,
        stop: CancellationToken,
        limits: &Limits,
    ) -> Self {
        let rates = Arc::default();
        for (name, active) in routing.iter() {
            active.share_rates(name, &rates);
        }
        Self {
            rates,
            routing: LiveRouting::new(routing),
            backlog: BacklogRuntime::new(Arc::clone(&parking), limits),
            parking,
            large: LargeBodies::default(),
            sent_batches: items::SentBatches::default(),
            telemetry,
            stop,
        }
    }

    /// Waits for `delay`. Returns `None` as soon as the worker stops.
    async fn sleep(&self, delay: Duration) -> Option<()> {
        self.stop
            .run_until_cancelled(tokio::time::sleep(delay))
            .await
    }

    fn store(&self) -> StoreAccess<'_> {
        StoreAccess {
            parking: &self.parking,
            backlog: &self.backlog.backlog,
            large: &self.large,
            telemetry: &self.telemetry,
        }
    }

    /// Returns the sender for events that a destination reshapes.
    pub fn items(&self) -> ItemSender<'_, D> {
        ItemSender {
            routing: &self.routing,
            store: self.store(),
            sent_batches: &self.sent_batches,
        }
    }

    pub(crate) fn backlog_worker(self: &Arc<Self>) -> BacklogWorker<D> {
        BacklogWorker {
            work: Arc::clone(self),
            runtime: Arc::clone(&self.backlog),
        }
    }

    /// Returns the copies of large bodies, if there is a payload store.
    pub fn kept_bodies(&self) -> Option<Arc<KeptBodies>> {
        self.large.kept_bodies.clone()
    }

    /// Sets whether the destinations' rate limits apply to all workers together. That needs a shared parking store.
    pub fn share_rates(&self, is_shared: bool) {
        let store = &self.backlog.backlog.store;
        self.rates.set_enabled(is_shared && store.is_shared());
    }

    /// Applies `routing`. Calls must not overlap.
    ///
    /// Leases and the order of events do not depend on the routing, so a reload neither releases nor repeats an event. An
    /// attempt in progress finishes at the destination at which it started. An event that waits for a replaced destination
    /// continues with its successor, and one that waits for a removed destination is parked. `backlog::route_rules` decides
    /// whether a waiting event moves or stays after a route change.
    pub fn reload(&self, mut routing: Routing<D>) {
        self.telemetry
            .unavailable_destinations(routing.newly_unavailable(None).len());
        routing.inherit(&self.routing.load());
        for (name, active) in routing.iter() {
            active.share_rates(name, &self.rates);
        }
        let routing = Arc::new(routing);
        let old_routing = self.routing.current.swap(Arc::clone(&routing));
        for (name, old) in old_routing.iter() {
            match routing.get(name) {
                Some(new) if std::ptr::eq(old, &raw const **new) => {}
                Some(_) => {
                    tracing::info!(target: log_target::EVENTS, destination = name, "a destination has new settings or secrets");
                }
                None => {
                    tracing::warn!(
                        target: log_target::EVENTS, destination = name,
                        "a destination was removed: events that are waiting for it will be parked"
                    );
                    self.telemetry.remove_destination(name);
                }
            }
        }
        self.routing.reloaded.notify_waiters();
    }

    /// Replaces the names of the shared sources of the API's tenants. Calls must overlap neither each other nor other changes.
    pub fn replace_shared_sources(&self, names: Arc<BTreeSet<String>>) {
        if let Some(routing) = self.routing.load().with_shared_sources(names) {
            self.routing.current.store(Arc::new(routing));
            self.routing.reloaded.notify_waiters();
        }
    }

    /// Replaces or removes one tenant of the management API. Calls must overlap neither each other nor reloads.
    pub fn replace_tenant(&self, name: &str, tenant: Option<TenantRouting<D>>) {
        self.backlog
            .record_tenant_hold(name, is_held(tenant.as_ref()));
        for (name, active) in tenant.iter().flat_map(|tenant| &tenant.destinations) {
            active.share_rates(name, &self.rates);
        }
        let routing = Arc::new(self.routing.load().with_tenant(name, tenant));
        let old_routing = self.routing.current.swap(Arc::clone(&routing));
        let known_names = old_routing
            .tenant(name)
            .into_iter()
            .flat_map(|old| old.destinations.keys());
        for removed in known_names.filter(|name| routing.get(name).is_none()) {
            self.telemetry.remove_destination(removed);
        }
        self.routing.reloaded.notify_waiters();
    }
}

/// An error that interrupted the processing of an event. The event's message must not be acknowledged.
#[derive(Debug, thiserror::Error)]
pub enum WorkError {
    /// The worker is shutting down or has lost its lease on the event.
    #[error("processing of the event was cancelled")]
    Stopping,
    /// The parking store failed.
    #[error(transparent)]
    Parking(#[from] ParkingError),
}

/// The result of processing an event. Each of its destinations has received it, or has it in its backlog, so its message may be
/// deleted.
#[derive(Debug, PartialEq, Eq)]
pub struct WorkOutcome {
    /// The names of the destinations, or that of the held backlog. Empty if the matching routes drop the event.
    pub at: Vec<String>,
    /// Whether the parking store has a progress record for the event.
    pub is_noted: bool,
}
