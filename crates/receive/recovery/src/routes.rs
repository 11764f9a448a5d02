//! Finds the event types that the routes expect from one source, and from no other.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_engine::routing::route::Route;
use hookgate_ingest::tenants::{Source, Tenants};
use hookgate_message::pattern::matches_pattern;

use crate::subscription::Subscription;

/// The maximum number of missing types that are stored and shown.
const MAX_MISSING_TYPES: usize = 20;

/// Returns the current routes that name types and deliver their events. It may omit those of the tenants that its argument rejects.
pub type RouteReader = Arc<dyn Fn(&dyn Fn(&str) -> bool) -> Vec<Route> + Send + Sync>;

/// Returns whether a route gets events from a source's URL, for its owner or for a tenant with accounts at it.
fn is_fed_by(route: &Route, source: &Source, tenants: &Tenants) -> bool {
    let (owner, name) = source.names();
    let is_for_owner = matches_pattern(&route.tenant, owner) && route.names_source(owner, name);
    is_for_owner
        || tenants
            .received_name(&route.tenant, source)
            .is_some_and(|name| route.names_source(&route.tenant, name))
}

/// Returns the routes' type patterns that match nothing which the source's webhook sends.
pub(super) fn missing_types(
    routes: &RouteReader,
    source: &Source,
    subscription: &Subscription,
    tenants: &Tenants,
) -> Vec<String> {
    // The plugin of an unavailable source is not known.
    let is_other_webhook = |other: &Source| {
        let ready = other.state.as_ref().ok();
        other.names() != source.names()
            && ready.is_none_or(|ready| ready.plugin.manifest().name == subscription.plugin)
    };
    let has_other_webhook = |route: &Route| {
        tenants
            .sources()
            .any(|other| is_other_webhook(other) && is_fed_by(route, other, tenants))
    };
    let has_events = |tenant: &str| {
        tenant == source.tenant.as_str() || tenants.received_name(tenant, source).is_some()
    };
    let routes = routes(&has_events).into_iter();
    let mut missing_types = BTreeSet::new();
    for route in routes.filter(|route| is_fed_by(route, source, tenants)) {
        let lacking: Vec<_> = route
            .kinds()
            .filter(|pattern| subscription.lacks(pattern))
            .collect();
        if !lacking.is_empty() && !has_other_webhook(&route) {
            missing_types.extend(lacking.into_iter().map(str::to_owned));
        }
    }
    missing_types.into_iter().take(MAX_MISSING_TYPES).collect()
}
