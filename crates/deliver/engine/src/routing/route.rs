//! Selects an event's destinations by matching its tenant, source and type against patterns in which `*` matches any
//! text.

pub mod source;
pub mod unmatched;

use std::collections::HashMap;

use hookgate_message::pattern::matches_pattern;
use source::{EventSource, SourceRules};
use unmatched::UnmatchedRules;

use crate::reshape::script::Script;

/// The source of notifications, and the tenant of those that concern no tenant. It is not a valid name for either.
pub const SYSTEM_NAME: &str = "_hookgate";

/// Separates the patterns of a list in the fields of [`Route`], which are released as strings.
pub const LIST_SEPARATOR: char = '\n';

/// The start of the type of each notification.
pub const NOTIFICATION_PREFIX: &str = "hookgate.";

/// A routing rule. An event is delivered to the destinations of all routes that match it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// A pattern for the tenant's name.
    pub tenant: String,
    /// A pattern for the source's name or for `OWNER/SOURCE`, or several on separate lines.
    pub source: String,
    /// A pattern for the event type, or several on separate lines.
    pub kind: String,
    /// The names of the destinations. Use an empty list to acknowledge and drop matching events.
    pub to: Vec<String>,
}

impl Route {
    /// Creates a route that sends all events to one destination.
    pub fn all_to(name: &str) -> Self {
        Self {
            tenant: "*".into(),
            source: "*".into(),
            kind: "*".into(),
            to: vec![name.into()],
        }
    }

    /// Returns the source patterns.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        self.source.split(LIST_SEPARATOR)
    }

    /// Returns the type patterns.
    pub fn kinds(&self) -> impl Iterator<Item = &str> {
        self.kind.split(LIST_SEPARATOR)
    }

    /// Returns the type patterns that are not for notifications.
    pub fn provider_kinds(&self) -> impl Iterator<Item = &str> {
        self.kinds()
            .filter(|kind| !kind.starts_with(NOTIFICATION_PREFIX))
    }

    /// Returns whether the route can match notifications. A route for all types does not.
    pub fn names_notifications(&self) -> bool {
        self.kinds()
            .any(|kind| kind.starts_with(NOTIFICATION_PREFIX))
    }

    /// Returns whether a pattern of this route matches a tenant's source.
    ///
    /// `OWNER/SOURCE` matches the events of that URL. A route for many tenants also knows the shared source `OWNER_SOURCE` as
    /// `SOURCE`, so that it keeps matching an account's events once the account is bound.
    pub fn pattern_names_source(&self, pattern: &str, tenant: &str, source: &str) -> bool {
        if source == SYSTEM_NAME {
            return matches_pattern(pattern, source);
        }
        let (owner, name) = source.split_once('_').unwrap_or((tenant, source));
        match pattern.split_once('/') {
            Some((named_owner, pattern)) => named_owner == owner && matches_pattern(pattern, name),
            None => {
                matches_pattern(pattern, source)
                    || (self.tenant.contains('*') && matches_pattern(pattern, name))
            }
        }
    }

    /// Returns whether any source pattern matches a tenant's source.
    pub fn names_source(&self, tenant: &str, source: &str) -> bool {
        self.sources()
            .any(|pattern| self.pattern_names_source(pattern, tenant, source))
    }

    /// Like [`Self::names_source`], but a global route does not match a namesake by its name.
    pub fn matches_source(&self, source: EventSource<'_>, is_global: bool) -> bool {
        self.sources()
            .filter(|pattern| !(is_global && source.is_namesake && *pattern == source.name))
            .any(|pattern| self.pattern_names_source(pattern, source.tenant, source.name))
    }

    /// Returns whether a type pattern matches. A notification matches only patterns that are meant for notifications.
    pub fn matches_type(&self, source: &str, kind: &str) -> bool {
        self.kinds().any(|pattern| {
            matches_pattern(pattern, kind)
                && (source != SYSTEM_NAME || pattern.starts_with(NOTIFICATION_PREFIX))
        })
    }

    #[cfg(test)]
    fn matches(&self, tenant: &str, source: &str, kind: &str) -> bool {
        matches_pattern(&self.tenant, tenant)
            && self.names_source(tenant, source)
            && self.matches_type(source, kind)
    }
}

/// Returns the destinations of all matching routes, in order and without duplicates. Returns `None` if no route
/// matches.
#[cfg(test)]
fn destinations<'a>(
    routes: &'a [Route],
    tenant: &str,
    source: &str,
    kind: &str,
) -> Option<Vec<&'a str>> {
    select(
        routes
            .iter()
            .filter(|route| route.matches(tenant, source, kind)),
    )
}

/// Returns the destinations of the matching routes, in order and without duplicates, or `None` if there are no routes.
pub(crate) fn select<'a>(matching: impl Iterator<Item = &'a Route>) -> Option<Vec<&'a str>> {
    let mut matches = matching.peekable();
    matches.peek()?;
    let mut selected_names: Vec<&str> = Vec::new();
    for name in matches.flat_map(|route| &route.to) {
        if !selected_names.contains(&name.as_str()) {
            selected_names.push(name);
        }
    }
    Some(selected_names)
}

/// A route with its `when`.
pub type FilteredRoute = (Route, Option<Script>);

/// Routes, indexed so that an event is compared only with the routes that can apply to its tenant.
#[derive(Default)]
pub struct RouteIndex {
    routes: Vec<Route>,
    /// The filters, by the position of their routes.
    pub(crate) filters: HashMap<usize, Script>,
    pub(crate) has_notification_routes: bool,
    /// The rules for events that no route matches.
    pub unmatched: UnmatchedRules,
    /// The sources of the file, or of the tenant, that has these routes.
    pub sources: SourceRules,
    /// The number of global routes, which precede those of tenants.
    pub global_routes: usize,
    /// The positions of the routes that name one tenant, by tenant.
    by_tenant: HashMap<String, Vec<usize>>,
    /// The positions of the routes whose tenant pattern contains `*`.
    shared: Vec<usize>,
}

impl RouteIndex {
    /// Returns all routes.
    pub(crate) fn routes(&self) -> &[Route] {
        &self.routes
    }

    /// Indexes routes that have no filters.
    pub fn new(routes: Vec<Route>) -> Self {
        let mut index = Self::default();
        for (position, route) in routes.iter().enumerate() {
            if route.tenant.contains('*') {
                index.shared.push(position);
            } else {
                index
                    .by_tenant
                    .entry(route.tenant.clone())
                    .or_default()
                    .push(position);
            }
        }
        index.has_notification_routes = routes.iter().any(Route::names_notifications);
        Self { routes, ..index }
    }

    /// Indexes routes together with their filters.
    pub fn with_filters(routes: impl IntoIterator<Item = FilteredRoute>) -> Self {
        let (routes, filters): (Vec<_>, Vec<_>) = routes.into_iter().unzip();
        let filters = filters
            .into_iter()
            .enumerate()
            .filter_map(|(position, filter)| Some((position, filter?)));
        Self {
            filters: filters.collect(),
            ..Self::new(routes)
        }
    }

    /// Compares the routes, but not their filters.
    pub(crate) fn has_same_routes(&self, other: &Self) -> bool {
        self.routes == other.routes
    }

    /// Returns the position and the route of each route that matches the tenant, in order.
    pub fn of_tenant<'a>(&'a self, tenant: &str) -> impl Iterator<Item = (usize, &'a Route)> {
        let mut tenant_positions = self
            .by_tenant
            .get(tenant)
            .map_or(&[][..], Vec::as_slice)
            .iter()
            .peekable();
        let shared_positions = self
            .shared
            .iter()
            .filter(move |position| matches_pattern(&self.routes[**position].tenant, tenant));
        let mut shared_positions = shared_positions.peekable();
        std::iter::from_fn(move || {
            let position = match (tenant_positions.peek(), shared_positions.peek()) {
                (Some(own), Some(earlier)) if earlier < own => shared_positions.next(),
                (Some(_), _) => tenant_positions.next(),
                (None, _) => shared_positions.next(),
            };
            position.map(|&position| (position, &self.routes[position]))
        })
    }

    /// Returns the position and the route of each route that matches a source, in order.
    pub fn of_source<'a>(
        &'a self,
        source: EventSource<'_>,
    ) -> impl Iterator<Item = (usize, &'a Route)> {
        self.of_tenant(source.tenant)
            .filter(move |(position, route)| {
                route.matches_source(source, *position < self.global_routes)
            })
    }

    /// Returns the routes that match an event's attributes, in order, with their filters.
    pub fn matching<'a>(
        &'a self,
        source: EventSource<'_>,
        kind: &str,
    ) -> impl Iterator<Item = (&'a Route, Option<&'a Script>)> {
        self.of_source(source)
            .filter(move |(_, route)| route.matches_type(source.name, kind))
            .map(|(position, route)| (route, self.filters.get(&position)))
    }
}

/// Returns whether `pattern` can match a type that starts with the plugin's name and a dot.
pub fn can_match(pattern: &str, plugin: &str) -> bool {
    pattern
        .strip_prefix(plugin)
        .is_some_and(|rest| rest.starts_with('.'))
        || pattern
            .split_once('*')
            .is_some_and(|(head, _)| plugin.starts_with(head))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_list_matches_like_its_patterns_and_its_wildcard_excludes_notifications() {
        let route = Route {
            source: "shop\n*e".into(),
            kind: "*.parked\nhookgate.source.*".into(),
            ..Route::all_to("app")
        };
        for (source, kind, expected) in [
            ("shop", "hmac.parked", true),
            ("stripe", "stripe.parked", true),
            ("github", "github.parked", false),
            ("shop", "hmac.paid", false),
            (SYSTEM_NAME, "hookgate.source.rejecting", true),
            (SYSTEM_NAME, "hookgate.key.parked", false),
        ] {
            assert_eq!(
                route.matches("acme", source, kind),
                expected,
                "{source} {kind}"
            );
        }
    }

    #[test]
    fn a_source_pattern_selects_a_url_and_a_shared_name_excludes_namesakes() {
        let sources = [
            ("platform", "stripe", false),
            ("acme", "platform_stripe", false),
            ("acme", "other_stripe", false),
            ("acme", "stripe", true),
            ("platform", SYSTEM_NAME, false),
        ];
        for (pattern, is_global, expected) in [
            ("platform/stripe", true, [1, 1, 0, 0, 0]),
            ("platform/*", true, [1, 1, 0, 0, 0]),
            ("platform_stripe", true, [0, 1, 0, 0, 0]),
            ("acme/stripe", true, [0, 0, 0, 1, 0]),
            ("stripe", true, [1, 1, 1, 0, 0]),
            ("stripe", false, [1, 1, 1, 1, 0]),
            ("*", true, [1, 1, 1, 1, 1]),
        ] {
            let route = Route {
                source: pattern.into(),
                ..Route::all_to("app")
            };
            let matched = sources.map(|(tenant, name, is_namesake)| {
                let source = EventSource {
                    tenant,
                    name,
                    is_namesake,
                };
                u8::from(route.matches_source(source, is_global))
            });
            assert_eq!(matched, expected, "{pattern} {is_global}");
        }
    }

    #[test]
    fn all_matching_routes_apply_and_no_match_differs_from_no_destinations() {
        let route = |source: &str, to: &[&str]| Route {
            tenant: "*".into(),
            source: source.into(),
            kind: "*".into(),
            to: to.iter().map(|name| (*name).to_owned()).collect(),
        };
        let routes = [
            route("gh", &["a", "b"]),
            route("g*", &["b", "c"]),
            route("noise", &[]),
        ];
        let destinations_for = |source| destinations(&routes, "t", source, "k");
        assert_eq!(destinations_for("gh"), Some(vec!["a", "b", "c"]));
        assert_eq!(destinations_for("noise"), Some(vec![]));
        assert_eq!(destinations_for("stripe"), None);
    }

    #[test]
    fn the_index_selects_the_same_destinations_in_the_same_order_as_a_scan() {
        let mut rng = fastrand::Rng::with_seed(7);
        let mut random_pattern = || {
            rng.choice(["a", "ab", "b", "a*", "*b", "*"])
                .unwrap()
                .to_owned()
        };
        for count in (0..8).cycle().take(400) {
            let route = |n: usize| Route {
                tenant: random_pattern(),
                source: random_pattern(),
                kind: random_pattern(),
                to: vec![(n % 5).to_string()],
            };
            let routes: Vec<_> = (0..count).map(route).collect();
            let index = RouteIndex::new(routes.clone());
            for tenant in ["a", "ab", "b", "c"] {
                let linear_scan_result = destinations(&routes, tenant, "ab", "a");
                let source = EventSource {
                    tenant,
                    name: "ab",
                    is_namesake: false,
                };
                assert_eq!(
                    select(index.matching(source, "a").map(|(route, _)| route)),
                    linear_scan_result,
                    "{tenant} {routes:?}"
                );
            }
        }
    }
}
