//! One version of a worker's destinations, routes and retry policy. A reload replaces them together.

pub(crate) mod changes;
pub mod erased_accounts;
mod fan_out;
pub(crate) mod filter;
pub(crate) mod health;
pub mod moves;
pub mod route;
pub mod state;
pub mod tenant;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use changes::RouteHistory;
use hookgate_config::problem::KeyPath;
use hookgate_message::pattern::matches_pattern;
use hookgate_message::{MAX_MESSAGE, Received};
use hookgate_policy::backoff::Backoff;
use hookgate_policy::destination::{Deliver, Destination, Destinations};
use hookgate_rates::SharedRates;
use rpds::HashTrieMapSync;
use state::{DestinationLoad, StoredPause};
use tenant::{TenantMode, TenantRouting};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::reshape::Reshaper;
use crate::reshape::script::Script;
use crate::routing::route::source::EventSource;
use crate::routing::route::{Route, RouteIndex};
use crate::signature::without_owners_signature;

/// What a configuration file says about a destination, apart from its settings.
#[derive(Default)]
pub struct Declaration {
    /// The destination's table in the file. Empty if there is no file.
    pub at: KeyPath,
    /// Whether the destination belongs to a tenant.
    pub is_owned: bool,
    /// A digest of the settings and of the values of their secrets. A reload keeps a destination whose digest is the
    /// same.
    pub fingerprint: Vec<u8>,
    /// The reason why the destination's secrets cannot be used, if they cannot.
    pub error: Option<String>,
    /// `None` if the destination gets events unchanged.
    pub reshaper: Option<Box<Reshaper>>,
    /// How long the destination must fail before a notification is sent.
    pub notify_after: Option<Duration>,
}

/// Copies the settings that the engine applies as they are.
impl From<&hookgate_config::schema::Destination> for Declaration {
    fn from(settings: &hookgate_config::schema::Destination) -> Self {
        Self {
            notify_after: settings.notify_after,
            ..Self::default()
        }
    }
}

/// A destination that is in use.
pub struct ActiveDestination<D> {
    /// The client and its circuit breaker.
    pub destination: Destination<D>,
    /// The settings that the engine applies itself.
    pub declaration: Declaration,
    /// Whether the destination has had an attempt, or was seen paused.
    has_activity: AtomicBool,
    /// The latest error, and the destination's number of deliveries at that time.
    last_failure: Mutex<Option<(u64, String)>>,
    pub(crate) load: DestinationLoad,
    pub(crate) health: health::Health,
    /// The earliest time at which an expired key may probe the destination. It is locked during a probe.
    pub(crate) next_probe: tokio::sync::Mutex<Option<Instant>>,
    /// Whether the parking store records a pause.
    pub stored_pause: StoredPause,
    /// Its share of the memory for large bodies, with one permit for each byte.
    pub(crate) large_memory: OnceLock<Semaphore>,
}

impl<D: Deliver> ActiveDestination<D> {
    /// Makes the rate limits of the destination and of its `refetch` follow `rates`.
    pub(crate) fn share_rates(&self, name: &str, rates: &Arc<SharedRates>) {
        if let Some(pace) = self.destination.call.pace() {
            pace.share(rates, || name.to_owned());
        }
        let reshaper = self.declaration.reshaper.as_deref();
        if let Some(refetch) = reshaper.and_then(|reshaper| reshaper.refetch.as_ref()) {
            let pace = refetch.api.call.limits();
            pace.share(rates, || format!("{name} (refetch)"));
        }
    }

    /// Estimates the memory that one attempt needs besides a shared body of this size. Output that is larger than its input
    /// has a limit of its own, in `reshape::shares`.
    pub(crate) fn unshared_bytes(&self, size: usize) -> usize {
        let reshaper = self.declaration.reshaper.as_deref();
        let output_count = reshaper.map_or(0, |reshaper| {
            usize::from(reshaper.transform.is_some())
                + usize::from(reshaper.template.body.is_some())
        });
        let request = usize::from(output_count > 0 || self.destination.call.copies_body());
        let refetch = reshaper.and_then(|reshaper| reshaper.refetch.as_ref());
        size * (output_count + request)
            + refetch.map_or(0, |refetch| refetch.max_body.min(MAX_MESSAGE))
    }
}

impl<D> ActiveDestination<D> {
    /// Returns the event with which an attempt must start, if the destination may not get all of `event`.
    pub fn restrict<'a>(&self, event: &'a Received<'_>) -> Option<Box<Received<'a>>> {
        (self.declaration.is_owned).then(|| without_owners_signature(event))?
    }

    /// Returns whether the destination has metric series. A tenant's destination has none while it is idle.
    pub fn has_metrics(&self) -> bool {
        !self.declaration.is_owned || self.has_activity()
    }

    /// Returns whether the destination has had an attempt, a pause or an open circuit. The result stays true, so that
    /// the gauges return to zero when a pause ends.
    pub fn has_activity(&self) -> bool {
        if self.stored_pause.is_paused() || self.destination.breaker.is_open() {
            self.has_activity.store(true, Relaxed);
        }
        self.has_activity.load(Relaxed)
    }

    /// Returns whether the destination's `refetch` is held or its circuit is open, if it has one.
    pub fn is_refetch_suspended(&self) -> Option<bool> {
        Some(
            self.declaration
                .reshaper
                .as_ref()?
                .refetch
                .as_ref()?
                .api
                .breaker
                .is_blocking(),
        )
    }

    /// Records an attempt, with its error if it failed.
    pub fn attempted(&self, error: Option<String>) {
        self.has_activity.store(true, Relaxed);
        if let Some(error) = error {
            let deliveries = self.destination.breaker.deliveries();
            *self
                .last_failure
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = Some((deliveries, error));
        }
    }

    /// Returns the latest error, unless an event has been delivered since.
    pub fn current_error(&self) -> Option<String> {
        let last = self
            .last_failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let last =
            last.filter(|(deliveries, _)| *deliveries == self.destination.breaker.deliveries());
        last.map(|(_, error)| error)
    }
}

/// Destinations by name. The hasher has fixed keys, so that the simulation visits them in the same order in every run.
pub type ActiveDestinations<D> =
    HashMap<String, Arc<ActiveDestination<D>>, BuildHasherDefault<DefaultHasher>>;

/// Prepares destinations for use. One without a declaration is global.
pub fn activate<D>(
    destinations: Destinations<D>,
    mut declarations: BTreeMap<String, Declaration>,
) -> ActiveDestinations<D> {
    let active_destinations = destinations.into_iter().map(|(name, destination)| {
        let declaration = declarations.remove(&name).unwrap_or_else(|| Declaration {
            at: KeyPath::new(&["destinations", &name]),
            ..Declaration::default()
        });
        let active = ActiveDestination {
            destination,
            has_activity: AtomicBool::new(false),
            declaration,
            last_failure: Mutex::default(),
            load: DestinationLoad::default(),
            health: health::Health::default(),
            next_probe: tokio::sync::Mutex::default(),
            stored_pause: StoredPause::default(),
            large_memory: OnceLock::new(),
        };
        (name, Arc::new(active))
    });
    active_destinations.collect()
}

/// Replaces `new` by its predecessor if it is unchanged, which keeps its connections, limits and circuit breaker.
fn take_over<D>(new: &mut Arc<ActiveDestination<D>>, old: &Arc<ActiveDestination<D>>) {
    let old_declaration = &old.declaration;
    let new_declaration = &new.declaration;
    if old_declaration.error == new_declaration.error
        && old_declaration.fingerprint == new_declaration.fingerprint
    {
        *new = Arc::clone(old);
    } else {
        new.has_activity.fetch_or(old.has_activity(), Relaxed);
        new.stored_pause
            .apply(old.stored_pause.is_paused(), &new.destination.breaker);
    }
}

/// The destinations, the routes that select them, and the retry policy.
pub struct Routing<D> {
    /// The destinations and routes of the configuration file.
    destinations: Arc<ActiveDestinations<D>>,
    routes: Arc<RouteIndex>,
    history: RouteHistory,
    /// The names of the tenants that the file defines.
    pub file_tenants: Arc<HashSet<String>>,
    /// The tenants of the management API.
    tenants: HashTrieMapSync<String, TenantRouting<D>>,
    /// The names of those tenants' shared sources.
    tenants_shared_sources: Arc<BTreeSet<String>>,
    /// The retry policy.
    pub backoff: Backoff,
    /// Whether any destination enforces the provider's sequence.
    pub(crate) has_guard: bool,
    /// The number of reloads and changes of tenants before this version.
    pub(crate) version: u64,
    /// The names of the destinations that those reloads have removed.
    pub removed: Arc<HashSet<String>>,
    /// The names of the destinations, if this is an [outline](Self::outline).
    outlined: Option<Arc<HashSet<String>>>,
}

impl<D: Deliver> Routing<D> {
    /// Combines destinations, their declarations, routes and a retry policy.
    pub fn new(
        destinations: Destinations<D>,
        declarations: BTreeMap<String, Declaration>,
        routes: RouteIndex,
        backoff: Backoff,
    ) -> Self {
        let routes = Arc::new(routes);
        Self {
            has_guard: destinations.values().any(|to| to.call.guards_sequence()),
            destinations: Arc::new(activate(destinations, declarations)),
            history: RouteHistory::default().with_version(&routes, 0),
            routes,
            file_tenants: Arc::default(),
            tenants: HashTrieMapSync::new_sync(),
            tenants_shared_sources: Arc::default(),
            backoff,
            version: 0,
            removed: Arc::default(),
            outlined: None,
        }
    }

    /// Combines global destinations that get events unchanged with routes that have no filters.
    pub fn plain(destinations: Destinations<D>, routes: Vec<Route>, backoff: Backoff) -> Self {
        Self::new(
            destinations,
            BTreeMap::new(),
            RouteIndex::new(routes),
            backoff,
        )
    }

    /// Returns a routing that knows only the names of its destinations, for a dry run in a process without a worker. It assumes
    /// that a worker has seen the removal of any other destination.
    pub fn outline(routes: RouteIndex, destinations: HashSet<String>) -> Self {
        Self {
            outlined: Some(Arc::new(destinations)),
            ..Self::new(
                Destinations::default(),
                BTreeMap::new(),
                routes,
                Backoff::default(),
            )
        }
    }

    pub(crate) fn has_destination(&self, name: &str) -> bool {
        self.get(name).is_some()
            || self
                .outlined
                .as_ref()
                .is_some_and(|names| names.contains(name))
    }

    /// Finds a destination of the configuration file or of a tenant.
    pub fn get(&self, name: &str) -> Option<&Arc<ActiveDestination<D>>> {
        self.destinations
            .get(name)
            .or_else(|| self.owning_tenant(name)?.destinations.get(name))
    }

    /// Returns whether a destination exists, has been removed while this worker was running, or would belong to a tenant of
    /// the management API, whose routes are refreshed before any entry is parked.
    pub(crate) fn is_known_destination(&self, name: &str) -> bool {
        self.get(name).is_some()
            || self.removed.contains(name)
            || self.outlined.is_some()
            || self.owning_tenant(name).is_some()
    }

    /// Returns a tenant of the management API.
    pub fn tenant(&self, name: &str) -> Option<&TenantRouting<D>> {
        (!self.tenants.is_empty()).then(|| self.tenants.get(name))?
    }

    /// Returns the tenant of the management API to which a destination's name belongs, whether or not the destination exists.
    pub(crate) fn owning_tenant(&self, destination: &str) -> Option<&TenantRouting<D>> {
        self.tenant(destination.split_once('/')?.0)
            .filter(|_| !self.destinations.contains_key(destination))
    }

    /// Returns the next version, in which one tenant of the management API is replaced or removed.
    pub(crate) fn with_tenant(&self, name: &str, tenant: Option<TenantRouting<D>>) -> Self {
        let tenants = match tenant {
            Some(mut tenant) => {
                for (name, new) in &mut tenant.destinations {
                    if let Some(old) = self
                        .owning_tenant(name)
                        .and_then(|owner| owner.destinations.get(name))
                    {
                        take_over(new, old);
                    }
                }
                let old_tenant = self.tenant(name).unwrap_or(&tenant);
                tenant.history = old_tenant
                    .history
                    .with_version(&tenant.routes, self.version + 1);
                self.tenants.insert(name.to_owned(), tenant)
            }
            None => self.tenants.remove(name),
        };
        Self {
            tenants,
            ..self.next_version()
        }
    }

    /// Returns the next version, with other shared sources of the API's tenants, unless they are the current ones.
    pub(crate) fn with_shared_sources(&self, names: Arc<BTreeSet<String>>) -> Option<Self> {
        (names != self.tenants_shared_sources).then(|| Self {
            tenants_shared_sources: names,
            ..self.next_version()
        })
    }

    fn next_version(&self) -> Self {
        Self {
            destinations: Arc::clone(&self.destinations),
            routes: Arc::clone(&self.routes),
            history: self.history.clone(),
            file_tenants: Arc::clone(&self.file_tenants),
            tenants: self.tenants.clone(),
            tenants_shared_sources: Arc::clone(&self.tenants_shared_sources),
            backoff: self.backoff.clone(),
            has_guard: self.has_guard,
            version: self.version + 1,
            removed: Arc::clone(&self.removed),
            outlined: self.outlined.clone(),
        }
    }

    /// Returns the destinations with their names, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ActiveDestination<D>)> {
        let tenant_destinations = self
            .tenants
            .values()
            .flat_map(|tenant| &tenant.destinations);
        self.destinations
            .iter()
            .chain(tenant_destinations)
            .map(|(name, active)| (name.as_str(), &**active))
    }

    /// Returns the destinations in the order of their names.
    pub fn sorted(&self) -> Vec<(&str, &ActiveDestination<D>)> {
        let mut all_destinations: Vec<_> = self.iter().collect();
        all_destinations.sort_unstable_by_key(|(name, _)| *name);
        all_destinations
    }

    /// Returns the names of an event's destinations before filters apply, or `None` if no route matches.
    pub(crate) fn route(&self, event: &Received<'_>) -> Option<Vec<&str>> {
        self.route_of(event.tenant, event.source, event.kind)
    }

    /// Routes an event with these attributes.
    pub fn route_of(&self, tenant: &str, source: &str, kind: &str) -> Option<Vec<&str>> {
        route::select(
            self.matching_routes(tenant, source, kind)
                .map(|(route, _)| route),
        )
    }

    pub(crate) fn has_route(&self, tenant: &str, source: &str, kind: &str) -> bool {
        self.matching_routes(tenant, source, kind).next().is_some()
    }

    /// Returns whether no route matches an event, and `unmatched = "skip"` applies to it.
    pub(crate) fn should_skip(&self, tenant: &str, source: &str, kind: &str) -> bool {
        // A tenant of the file may have the name of a deleted one.
        let api_tenant = || {
            self.tenant(tenant)
                .filter(|own| own.mode != TenantMode::Discard)
        };
        !self.has_route(tenant, source, kind)
            && self.routes.skips_unmatched(
                api_tenant().map(|own| &*own.routes),
                self.event_source(tenant, source),
                kind,
            )
    }

    /// Describes a tenant's source for the routes. A tenant that this worker does not know may have any source.
    fn event_source<'a>(&self, tenant: &'a str, name: &'a str) -> EventSource<'a> {
        let is_shared =
            self.routes.sources.shared.contains(name) || self.tenants_shared_sources.contains(name);
        let is_admin_only = |own: &TenantRouting<D>| own.routes.sources.admin_only.contains(name);
        EventSource {
            tenant,
            name,
            is_namesake: is_shared
                && !self.file_tenants.contains(tenant)
                && !self.tenant(tenant).is_some_and(is_admin_only),
        }
    }

    fn matching_routes<'a, 'e>(
        &'a self,
        tenant: &'e str,
        source: &'e str,
        kind: &str,
    ) -> impl Iterator<Item = (&'a Route, Option<&'a Script>)> {
        let source = self.event_source(tenant, source);
        let tenant_routes = self
            .tenant(tenant)
            .map(|own| own.routes.matching(source, kind));
        self.routes
            .matching(source, kind)
            .chain(tenant_routes.into_iter().flatten())
    }

    /// Returns whether routes may send the events of other tenants than `tenant` to a destination.
    pub(crate) fn may_have_other_tenants(&self, destination: &str, tenant: &str) -> bool {
        let leads_there = |route: &&Route| route.to.iter().any(|name| name == destination);
        let api_tenants = || {
            (self.tenants.iter())
                .filter(|(name, own)| *name != tenant && own.mode != TenantMode::Discard)
        };
        // A worker with a file of its own does not know which tenants exist.
        let knows_tenants = self.file_tenants.contains(tenant) || self.tenant(tenant).is_some();
        let matches_others = |pattern: &str| {
            let mut names = self
                .file_tenants
                .iter()
                .chain(api_tenants().map(|(name, _)| name));
            pattern != tenant
                && (!knows_tenants
                    || names.any(|name| name != tenant && matches_pattern(pattern, name)))
        };
        let mut file_routes = self.routes.routes().iter().filter(leads_there);
        let mut api_routes = api_tenants().flat_map(|(_, own)| own.routes.routes());
        file_routes.any(|route| matches_others(&route.tenant))
            || api_routes.any(|route| leads_there(&route))
    }

    /// Returns whether any route can match an event of a provider.
    pub(crate) fn has_provider_routes(&self) -> bool {
        let tenant_routes = self.tenants.values().flat_map(|own| own.routes.routes());
        let mut routes = self.routes.routes().iter().chain(tenant_routes);
        routes.any(|route| route.provider_kinds().next().is_some())
    }

    /// Returns whether any route can match notifications.
    pub fn has_subscribers(&self) -> bool {
        self.routes.has_notification_routes
            || self
                .tenants
                .values()
                .any(|tenant| tenant.routes.has_notification_routes)
    }

    pub(crate) fn has_several_destinations(&self) -> bool {
        self.destinations.len() > 1 || !self.tenants.is_empty()
    }

    /// Returns each destination whose secrets cannot be used, unless that is already so in `before`.
    pub fn newly_unavailable(&self, before: Option<&Self>) -> Vec<(&str, &Declaration)> {
        let has_error = |active: &ActiveDestination<D>| active.declaration.error.is_some();
        let had_error = |name| {
            before
                .and_then(|before| before.get(name))
                .is_some_and(|old| has_error(old))
        };
        let all_destinations = self.sorted().into_iter();
        let all_destinations =
            all_destinations.filter(|(name, active)| has_error(active) && !had_error(name));
        all_destinations
            .map(|(name, active)| (name, &active.declaration))
            .collect()
    }

    /// Makes this the successor of `before`. Takes over the tenants of the management API, and each destination that is
    /// unchanged. A destination that works is also kept if its successor's secrets cannot be used.
    pub(crate) fn inherit(&mut self, before: &Self) {
        (self.version, self.tenants) = (before.version + 1, before.tenants.clone());
        self.tenants_shared_sources = Arc::clone(&before.tenants_shared_sources);
        self.history = before.history.with_version(&self.routes, self.version);
        let known_names = before.removed.iter().chain(before.destinations.keys());
        self.removed = Arc::new(
            known_names
                .filter(|name| !self.destinations.contains_key(*name))
                .cloned()
                .collect(),
        );
        for (name, new) in Arc::make_mut(&mut self.destinations) {
            match before.get(name) {
                Some(old) if old.declaration.error.is_none() && new.declaration.error.is_some() => {
                    *new = Arc::clone(old);
                }
                Some(old) => take_over(new, old),
                None => {}
            }
        }
    }
}
