//! Keeps the states and the routes of all tenants, which a gateway without a worker has nowhere else.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use arc_swap::ArcSwap;
use hookgate_api::{Follower, TenantConfig, TenantState};
use hookgate_config::schema::Patterns;
use hookgate_engine::routing::route::source::EventSource;
use hookgate_engine::routing::route::{LIST_SEPARATOR, Route, RouteIndex, can_match};
use hookgate_recovery::RouteReader;

use crate::ActiveConfig;

/// Converts a route's `source`, `type` and `to` as they are written. `tenant` is a pattern.
fn written_route(
    tenant: &str,
    [source, kind]: [&Option<Patterns>; 2],
    to: Option<&Vec<String>>,
) -> Route {
    let join = |patterns: &Patterns| patterns.as_slice().join(&LIST_SEPARATOR.to_string());
    Route {
        tenant: tenant.to_owned(),
        source: source.as_ref().map_or_else(|| "*".into(), join),
        kind: kind.as_ref().map_or_else(|| "*".into(), join),
        to: to.cloned().unwrap_or_default(),
    }
}

/// Reads the routes of the file and of the management API, for recovery. A gateway without a worker has them too.
pub(crate) fn route_reader(
    config: Arc<ArcSwap<ActiveConfig>>,
    follower: Option<Follower>,
) -> RouteReader {
    let typed_route = |tenant: &str, patterns: [&Option<Patterns>; 2], to: Option<&Vec<String>>| {
        let route = written_route(tenant, patterns, to);
        (patterns[1].is_some() && !route.to.is_empty()).then_some(route)
    };
    Arc::new(move |has_events| {
        let config = config.load();
        let file_routes = config.loaded.settings.worker.sections.written_routes();
        let file_routes = file_routes.filter_map(|(tenant, route)| {
            typed_route(tenant, [&route.source, &route.r#type], route.to.as_ref())
        });
        let api_routes = follower
            .iter()
            .flat_map(|follower| follower.typed_routes(has_events))
            .filter_map(|(tenant, route)| {
                typed_route(&tenant, [&route.source, &route.r#type], route.to.as_ref())
            });
        file_routes.chain(api_routes).collect()
    })
}

/// A tenant of the management API.
struct ManagedTenant {
    state: TenantState,
    routes: Vec<Route>,
    /// The sources that its tokens cannot change.
    admin_only: BTreeSet<String>,
}

pub(crate) struct TenantDirectory {
    pub(super) config: Arc<ArcSwap<ActiveConfig>>,
    /// The names of the shared sources of the API's tenants.
    pub shared_sources: Arc<ArcSwap<BTreeSet<String>>>,
    managed: Mutex<HashMap<String, Arc<ManagedTenant>>>,
    /// The file's routes, and the configuration from which they are.
    file_routes: Mutex<(Weak<ActiveConfig>, Arc<RouteIndex>)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TenantDirectory {
    pub(super) fn new(config: Arc<ArcSwap<ActiveConfig>>) -> Self {
        Self {
            config,
            shared_sources: Arc::default(),
            managed: Mutex::default(),
            file_routes: Mutex::default(),
        }
    }

    /// Replaces a tenant of the management API. Without a state, removes it.
    pub fn set(&self, config: &TenantConfig, state: Option<TenantState>) {
        let Some(state) = state else {
            return drop(lock(&self.managed).remove(&config.name));
        };
        let routes = config.routes().into_iter().map(|route| {
            let patterns = [&route.source, &route.r#type];
            written_route(&config.name, patterns, route.to.as_ref())
        });
        let tenant = ManagedTenant {
            state,
            routes: routes.collect(),
            admin_only: config.admin_only_sources.clone(),
        };
        lock(&self.managed).insert(config.name.clone(), Arc::new(tenant));
    }

    /// Returns a tenant of the management API. The file may have taken over the name of a deleted one.
    fn managed(&self, name: &str) -> Option<Arc<ManagedTenant>> {
        let managed = lock(&self.managed);
        let tenant = managed.get(name)?;
        (!tenant.state.is_deleted()).then(|| Arc::clone(tenant))
    }

    /// Returns the state of a tenant that the management API defines.
    pub(super) fn state(&self, name: &str) -> Option<TenantState> {
        Some(self.managed(name)?.state)
    }

    /// Returns the names and the states of the tenants that the management API defines or has deleted.
    pub(super) fn states(&self) -> Vec<(String, TenantState)> {
        let managed = lock(&self.managed);
        let states = managed.iter().map(|(name, it)| (name.clone(), it.state));
        states.collect()
    }

    fn file_routes(&self) -> Arc<RouteIndex> {
        let config = self.config.load_full();
        let mut cached = lock(&self.file_routes);
        if cached.0.as_ptr() != Arc::as_ptr(&config) {
            let routes = config.loaded.settings.worker.sections.written_routes();
            let routes = routes.map(|(tenant, route)| {
                written_route(tenant, [&route.source, &route.r#type], route.to.as_ref())
            });
            let index = Arc::new(RouteIndex::new(routes.collect()));
            *cached = (Arc::downgrade(&config), index);
        }
        Arc::clone(&cached.1)
    }

    /// Returns whether `test` holds for any route that applies to a tenant. Its second argument is true for the file's.
    fn any_route(&self, tenant: &str, test: impl Fn(&Route, bool) -> bool) -> bool {
        let own_routes = |own: Arc<ManagedTenant>| own.routes.iter().any(|it| test(it, false));
        self.managed(tenant).is_some_and(own_routes)
            || (self.file_routes().of_tenant(tenant)).any(|(_, route)| test(route, true))
    }

    /// Returns whether any route can match an event of a tenant's source.
    pub(super) fn has_route(&self, (tenant, name): (&str, &str), plugin: &str) -> bool {
        let config = self.config.load();
        let shared_in_file = config.loaded.settings.worker.sections.shared_sources();
        let is_shared = shared_in_file.contains(name) || self.shared_sources.load().contains(name);
        let source = EventSource {
            tenant,
            name,
            is_namesake: is_shared
                && (self.managed(tenant)).is_some_and(|own| !own.admin_only.contains(name)),
        };
        // Only a tenant of the API has namesakes, and the file's routes for such a tenant are global.
        self.any_route(tenant, |route, is_in_file| {
            route.matches_source(source, is_in_file)
                && route.kinds().any(|kind| can_match(kind, plugin))
        })
    }

    /// Returns whether any route sends a tenant's events to a global destination.
    pub fn has_global_routes(&self, tenant: &str) -> bool {
        let config = self.config.load();
        let sections = &config.loaded.settings.worker.sections;
        self.any_route(tenant, |route, _| {
            route.provider_kinds().next().is_some()
                && (sections.global_destinations()).any(|name| route.to.contains(name))
        })
    }
}
