//! Remembers a worker's latest routes, to establish what a change has done to an event that was routed before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hookgate_backlog::record::EntryRoute;
use hookgate_backlog::route_check::SourceRoutes;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;

use super::Routing;
use crate::routing::route::source::EventSource;
use crate::routing::route::{Route, RouteIndex, SYSTEM_NAME, select};

/// The number of versions that are kept, for the file and for each tenant of the management API.
const MAX_VERSIONS: usize = 8;

#[derive(Clone)]
struct RouteVersion {
    /// The first [`Routing::version`] with these routes.
    since: u64,
    loaded_at: u64,
    index: Arc<RouteIndex>,
}

/// The versions of the file's routes, or of one tenant's. The current one is last.
#[derive(Clone, Default)]
pub struct RouteHistory(Arc<[RouteVersion]>);

impl RouteHistory {
    /// Returns the history after `index` has been loaded. A change of filters alone is no new version.
    pub(super) fn with_version(&self, index: &Arc<RouteIndex>, since: u64) -> Self {
        let mut versions = self.0.to_vec();
        let index = Arc::clone(index);
        match versions.last_mut() {
            Some(last) if last.index.has_same_routes(&index) => last.index = index,
            _ => versions.push(RouteVersion {
                since,
                loaded_at: wall_ms(),
                index,
            }),
        }
        Self(versions[versions.len().saturating_sub(MAX_VERSIONS)..].into())
    }

    fn at_version(&self, version: u64) -> Option<&RouteVersion> {
        self.0.iter().rfind(|routes| routes.since <= version)
    }
}

/// The routes that applied to a tenant between two changes: the file's, and its own if the API defines it.
struct Period<'a>(Vec<&'a RouteVersion>);

impl<'a> Period<'a> {
    fn loaded_at(&self) -> u64 {
        self.0.iter().fold(0, |at, part| at.max(part.loaded_at))
    }

    fn routes(&self, tenant: &str) -> impl Iterator<Item = &'a Route> {
        let all_routes = self
            .0
            .iter()
            .flat_map(move |part| part.index.of_tenant(tenant));
        all_routes.map(|(_, route)| route)
    }

    /// Returns the routes that can match any event of a source.
    fn source_routes(&self, source: EventSource<'_>) -> impl Iterator<Item = &'a Route> {
        self.0
            .iter()
            .flat_map(move |part| part.index.of_source(source))
            .map(|(_, route)| route)
            .filter(move |route| source.name != SYSTEM_NAME || route.names_notifications())
    }

    /// Returns the destinations of an event's routes, sorted.
    fn matched_destinations(&self, source: EventSource<'_>, kind: &str) -> Vec<&'a str> {
        let matching_routes = self
            .source_routes(source)
            .filter(|route| route.matches_type(source.name, kind));
        let mut names = select(matching_routes).unwrap_or_default();
        names.sort_unstable();
        names
    }

    /// Returns the patterns for sources and types of a destination's routes.
    fn patterns(&self, tenant: &str, destination: &str) -> BTreeSet<(&'a str, &'a str)> {
        self.routes(tenant)
            .filter(|route| route.to.iter().any(|name| name == destination))
            .map(|route| (&*route.source, &*route.kind))
            .collect()
    }
}

/// The destinations that have taken the place of another for an event.
#[derive(Debug, Default)]
pub(crate) struct Replacement<'a> {
    pub successors: Vec<&'a str>,
    /// False if this worker has not seen the change. The successors may then have been added by an unrelated one.
    pub is_certain: bool,
}

/// Returns the names that are not in `known`.
pub(crate) fn without<'a>(names: &[&'a str], known: &[impl AsRef<str>]) -> Vec<&'a str> {
    let is_new = |name: &&str| !known.iter().any(|other| other.as_ref() == *name);
    names.iter().copied().filter(is_new).collect()
}

impl<D: Deliver> Routing<D> {
    fn histories(&self, tenant: &str) -> impl Iterator<Item = &RouteHistory> {
        let tenant_routing = self
            .tenant(tenant)
            .map(|tenant_routing| &tenant_routing.history);
        std::iter::once(&self.history).chain(tenant_routing)
    }

    /// Returns `None` if the tenant's routes in that version are not known.
    fn period(&self, tenant: &str, version: u64) -> Option<Period<'_>> {
        let parts = self
            .histories(tenant)
            .map(|history| history.at_version(version));
        parts.collect::<Option<_>>().map(Period)
    }

    /// Returns the known periods that began with `version` or later, in order.
    fn periods_from(&self, tenant: &str, version: u64) -> Vec<Period<'_>> {
        let all_versions = self.histories(tenant).flat_map(|history| history.0.iter());
        let period_starts: BTreeSet<_> = all_versions.map(|routes| routes.since).collect();
        let later_starts = period_starts.range(version..);
        later_starts
            .filter_map(|since| self.period(tenant, *since))
            .collect()
    }

    /// Returns whether a destination's routes for a tenant may have changed after `version`. Filters do not count.
    pub(crate) fn has_changed(&self, version: u64, tenant: &str, destination: &str) -> bool {
        self.period(tenant, version).is_none_or(|before| {
            self.periods_from(tenant, version + 1).iter().any(|after| {
                after.patterns(tenant, destination) != before.patterns(tenant, destination)
            })
        })
    }

    /// Returns whether this worker has seen a destination's routes for a tenant change after a time.
    pub(crate) fn has_changed_after(&self, time: u64, tenant: &str, destination: &str) -> bool {
        self.periods_from(tenant, 0).windows(2).any(|pair| {
            pair[1].loaded_at() > time
                && pair[0].patterns(tenant, destination) != pair[1].patterns(tenant, destination)
        })
    }

    /// Summarizes the current routes of a source.
    pub(crate) fn source_routes(&self, tenant: &str, source: &str) -> SourceRoutes<'_> {
        let period = self
            .period(tenant, self.version)
            .unwrap_or(Period(Vec::new()));
        let mut types_by_destination = BTreeMap::<_, BTreeSet<_>>::new();
        for route in period.source_routes(self.event_source(tenant, source)) {
            for name in &route.to {
                types_by_destination
                    .entry(name.as_str())
                    .or_default()
                    .extend(route.kinds());
            }
        }
        SourceRoutes::new(types_by_destination, period.loaded_at())
    }

    /// Returns whether a route with `to = []` matches an event.
    pub(crate) fn has_drop_route(&self, event: &EntryRoute) -> bool {
        self.matching_routes(&event.tenant, &event.source, &event.kind)
            .any(|(route, _)| route.to.is_empty())
    }

    /// Returns the replacement of `destination` for an event that was routed to it at the time `routed_at`. `known` are the
    /// destinations whose routes matched then, sorted.
    pub(crate) fn replacement(
        &self,
        event: &EntryRoute,
        known: &[&str],
        routed_at: u64,
        destination: &str,
    ) -> Replacement<'_> {
        let periods = self.periods_from(&event.tenant, 0);
        let source = self.event_source(&event.tenant, &event.source);
        let matched_by_period: Vec<_> = periods
            .iter()
            .map(|period| period.matched_destinations(source, &event.kind))
            .collect();
        let Some(current) = matched_by_period
            .last()
            .filter(|names| !names.contains(&destination))
        else {
            return Replacement::default();
        };
        let last_match = matched_by_period
            .iter()
            .rposition(|names| names.contains(&destination));
        let (before, change, is_certain) = match last_match {
            Some(index)
                if routed_at <= periods[index + 1].loaded_at()
                    || matched_by_period[..=index]
                        .iter()
                        .any(|names| names == known) =>
            {
                (&matched_by_period[index][..], index + 1, true)
            }
            // Another worker has routed the event since, with routes that this one has never had.
            Some(_) => (known, matched_by_period.len() - 1, false),
            None => (known, 0, false),
        };
        let mut successors = without(&matched_by_period[change], before);
        // A successor may have been replaced in turn.
        for pair in matched_by_period[change..].windows(2) {
            let removed_destinations = without(&pair[0], &pair[1]);
            let added_names = without(&pair[1], &pair[0]);
            if !added_names.is_empty()
                && successors
                    .iter()
                    .any(|name| removed_destinations.contains(name))
            {
                successors = without(&successors, &removed_destinations);
                successors.extend(added_names);
            }
        }
        Replacement {
            successors: current
                .iter()
                .copied()
                .filter(|name| successors.contains(name))
                .collect(),
            is_certain,
        }
    }
}
