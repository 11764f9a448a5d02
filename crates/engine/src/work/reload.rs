//! Replaces the destinations and routes of a running worker.
//!
//! Leases and the order of events do not depend on the routing, so a reload neither releases nor repeats an event. An
//! attempt in progress finishes at the destination at which it started. An event that waits for a replaced destination
//! continues with its successor, and one that waits for a removed destination is parked. `backlog::route_rules` decides
//! whether a waiting event moves or stays after a route change.

use std::sync::Arc;

use hookgate_delivery::destination::Deliver;

use super::{LOG_TARGET, Processor};
use crate::routing::Routing;
use crate::routing::tenant::{TenantRouting, is_held};

impl<D: Deliver, P> Processor<D, P> {
    /// Applies `routing`. Calls must not overlap.
    pub fn reload(&self, mut routing: Routing<D>) {
        self.telemetry
            .unavailable_destinations(routing.newly_unavailable(None).len());
        routing.inherit(&self.routing.load());
        let routing = Arc::new(routing);
        let before = self.routing.swap(Arc::clone(&routing));
        for (name, old) in before.iter() {
            match routing.get(name) {
                Some(new) if std::ptr::eq(old, &raw const **new) => {}
                Some(_) => {
                    tracing::info!(target: LOG_TARGET, destination = name, "a destination has new settings or secrets");
                }
                None => {
                    tracing::warn!(
                        target: LOG_TARGET, destination = name,
                        "a destination was removed: events that are waiting for it will be parked"
                    );
                    self.telemetry.remove_destination(name);
                }
            }
        }
        self.reloaded.notify_waiters();
    }

    /// Replaces or removes one tenant of the management API. Calls must overlap neither each other nor reloads.
    pub fn replace_tenant(&self, name: &str, tenant: Option<TenantRouting<D>>) {
        if let Some(backlog) = &self.backlog {
            backlog.note_hold(name, is_held(tenant.as_ref()));
        }
        let routing = Arc::new(self.routing.load().with_tenant(name, tenant));
        let before = self.routing.swap(Arc::clone(&routing));
        let known = before
            .tenant(name)
            .into_iter()
            .flat_map(|old| old.destinations.keys());
        for removed in known.filter(|name| routing.get(name).is_none()) {
            self.telemetry.remove_destination(removed);
        }
        self.reloaded.notify_waiters();
    }
}
