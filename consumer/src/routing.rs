//! One version of a worker's destinations, routes and retry policy. A reload replaces them together.

pub(crate) mod state;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hookgate_config::problem::KeyPath;
use hookgate_message::Received;

use crate::backoff::Backoff;
use crate::destination::{Deliver, Destination, Destinations};
use crate::route::{Route, RouteIndex};
use state::{DestinationLoad, StoredPause};

/// What a configuration file says about a destination, apart from its settings.
#[derive(Default)]
pub(crate) struct Declaration {
    /// The destination's table in the file. Empty if there is no file.
    pub at: KeyPath,
    /// Whether the destination belongs to a tenant.
    pub is_owned: bool,
    /// A digest of the settings and of the values of their secrets. A reload keeps a destination whose digest is the
    /// same.
    pub fingerprint: Vec<u8>,
    /// The reason why the destination's secrets cannot be used, if they cannot.
    pub error: Option<String>,
}

/// A destination that is in use.
pub(crate) struct ActiveDestination<D> {
    pub destination: Destination<D>,
    pub declaration: Declaration,
    /// Whether the destination has metric series. A tenant's destination gets them with its first attempt.
    has_metrics: AtomicBool,
    /// The latest error, and the destination's number of deliveries at that time.
    last_failure: Mutex<Option<(u64, String)>>,
    pub load: DestinationLoad,
    pub stored_pause: StoredPause,
}

impl<D> ActiveDestination<D> {
    pub fn has_metrics(&self) -> bool {
        self.has_metrics.load(Relaxed) || self.stored_pause.is_paused()
    }

    /// Records an attempt, with its error if it failed.
    pub fn attempted(&self, error: Option<String>) {
        self.has_metrics.store(true, Relaxed);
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

/// The destinations, the routes that select them, and the retry policy.
pub(crate) struct Routing<D> {
    destinations: HashMap<String, Arc<ActiveDestination<D>>>,
    routes: RouteIndex,
    pub backoff: Backoff,
    /// Whether any destination enforces the provider's sequence.
    pub has_guard: bool,
    /// The number of reloads before this version.
    pub version: u64,
    /// The names of the destinations that those reloads have removed.
    pub removed: HashSet<String>,
}

impl<D: Deliver> Routing<D> {
    pub fn new(
        destinations: Destinations<D>,
        mut declarations: BTreeMap<String, Declaration>,
        routes: Vec<Route>,
        backoff: Backoff,
    ) -> Self {
        let has_guard = destinations.values().any(|to| to.call.guards_sequence());
        let destinations = destinations.into_iter().map(|(name, destination)| {
            let declaration = declarations.remove(&name).unwrap_or_else(|| Declaration {
                at: KeyPath::new(&["destinations", &name]),
                ..Declaration::default()
            });
            let active = ActiveDestination {
                destination,
                has_metrics: AtomicBool::new(!declaration.is_owned),
                declaration,
                last_failure: Mutex::default(),
                load: DestinationLoad::default(),
                stored_pause: StoredPause::default(),
            };
            (name, Arc::new(active))
        });
        Self {
            destinations: destinations.collect(),
            routes: RouteIndex::new(routes),
            backoff,
            has_guard,
            version: 0,
            removed: HashSet::new(),
        }
    }

    pub fn get(&self, name: &str) -> Option<&Arc<ActiveDestination<D>>> {
        self.destinations.get(name)
    }

    /// Returns the destinations with their names, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ActiveDestination<D>)> + Clone {
        self.destinations
            .iter()
            .map(|(name, active)| (name.as_str(), &**active))
    }

    /// Returns the destinations in the order of their names.
    pub fn sorted(&self) -> Vec<(&str, &ActiveDestination<D>)> {
        let mut all: Vec<_> = self.iter().collect();
        all.sort_unstable_by_key(|(name, _)| *name);
        all
    }

    /// Returns the names of an event's destinations, or `None` if no route matches.
    pub fn route(&self, event: &Received<'_>) -> Option<Vec<&str>> {
        self.route_of(event.tenant, event.source, event.kind)
    }

    /// Like [`Self::route`], for an event with these attributes.
    pub fn route_of(&self, tenant: &str, source: &str, kind: &str) -> Option<Vec<&str>> {
        self.routes.destinations(tenant, source, kind)
    }

    pub fn has_several_destinations(&self) -> bool {
        self.destinations.len() > 1
    }

    /// Returns `retry.max_age`, if any destination has that limit.
    pub fn max_age(&self) -> Option<Duration> {
        self.iter()
            .find_map(|(_, to)| to.destination.call.max_age())
    }

    /// Returns each destination whose secrets cannot be used, unless that is already so in `before`.
    pub fn newly_unavailable(&self, before: Option<&Self>) -> Vec<(&str, &Declaration)> {
        let has_error = |active: &ActiveDestination<D>| active.declaration.error.is_some();
        let had_error = |name| {
            before
                .and_then(|before| before.get(name))
                .is_some_and(|old| has_error(old))
        };
        let all = self.sorted().into_iter();
        let all = all.filter(|(name, active)| has_error(active) && !had_error(name));
        all.map(|(name, active)| (name, &active.declaration))
            .collect()
    }

    /// Makes this the successor of `before`. Takes over each destination that is unchanged, with its connections, limits
    /// and circuit breaker. A destination that works is also kept if its successor's secrets cannot be used.
    pub fn inherit(&mut self, before: &Self) {
        self.version = before.version + 1;
        let known = before.removed.iter().chain(before.destinations.keys());
        self.removed = known
            .filter(|name| !self.destinations.contains_key(*name))
            .cloned()
            .collect();
        for (name, new) in &mut self.destinations {
            let Some(old) = before.get(name) else {
                continue;
            };
            let (was, is) = (&old.declaration, &new.declaration);
            let is_kept = match (&was.error, &is.error) {
                (None, Some(_)) => true,
                (before, now) => before == now && was.fingerprint == is.fingerprint,
            };
            if is_kept {
                *new = Arc::clone(old);
            } else {
                new.has_metrics.fetch_or(old.has_metrics(), Relaxed);
                new.stored_pause
                    .apply(old.stored_pause.is_paused(), &new.destination.breaker);
            }
        }
    }
}
