//! Finds the event types that the routes expect from one source, and from no other.

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hookgate_api::Follower;
use hookgate_config::schema::Patterns;
use hookgate_engine::routing::route::Route;
use hookgate_ingest::tenants::{Source, Tenants};
use hookgate_message::pattern::matches_pattern;

use super::subscription::Subscription;
use crate::ActiveConfig;
use crate::problems::routes::written_route;

/// The maximum number of missing types that are stored and shown.
const MAX_MISSING_TYPES: usize = 20;

/// Reads the current routes of the file and of the management API. A gateway without a worker has them too.
#[derive(Clone)]
pub(crate) struct RouteReader {
    pub config: Arc<ArcSwap<ActiveConfig>>,
    pub follower: Option<Follower>,
}

/// Returns a route if it names types and delivers their events.
fn typed_route(
    tenant: &str,
    [source, kind]: [&Option<Patterns>; 2],
    to: Option<&Vec<String>>,
) -> Option<Route> {
    let route = written_route(tenant, [source, kind], to);
    (kind.is_some() && !route.to.is_empty()).then_some(route)
}

/// Returns whether a route gets events from a source's URL, for its owner or for a tenant with accounts at it.
fn is_fed_by(route: &Route, source: &Source, tenants: &Tenants) -> bool {
    let (owner, name) = source.names();
    let is_for_owner = matches_pattern(&route.tenant, owner) && route.names_source(owner, name);
    is_for_owner
        || tenants
            .received_name(&route.tenant, source)
            .is_some_and(|name| route.names_source(&route.tenant, name))
}

impl RouteReader {
    fn routes_of(&self, source: &Source, tenants: &Tenants) -> Vec<Route> {
        let config = self.config.load();
        let file_routes = config.loaded.settings.worker.sections.written_routes();
        let file_routes = file_routes.filter_map(|(tenant, route)| {
            typed_route(tenant, [&route.source, &route.r#type], route.to.as_ref())
        });
        let has_events = |tenant: &str| {
            tenant == source.tenant.as_str() || tenants.received_name(tenant, source).is_some()
        };
        let api_routes = self
            .follower
            .iter()
            .flat_map(|follower| follower.typed_routes(has_events))
            .filter_map(|(tenant, route)| {
                typed_route(&tenant, [&route.source, &route.r#type], route.to.as_ref())
            });
        file_routes
            .chain(api_routes)
            .filter(|route| is_fed_by(route, source, tenants))
            .collect()
    }

    /// Returns the routes' type patterns that match nothing which the source's webhook sends.
    pub(super) fn missing_types(
        &self,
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
        let mut missing_types = BTreeSet::new();
        for route in self.routes_of(source, tenants) {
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
}
