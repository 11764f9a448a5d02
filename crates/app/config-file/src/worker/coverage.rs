//! Compares the routes with the gateway's sources, which only `hookgate.toml` has in the same file.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use hookgate_config::problem::{KeyPath, Problem, nearest_of_few, similar_name};
use hookgate_config::schema::{RequestMode, Unmatched};
use hookgate_engine::reshape::script::Script;
use hookgate_engine::routing::route::source::EventSource;
use hookgate_engine::routing::route::{
    FilteredRoute, NOTIFICATION_PREFIX, Route, RouteIndex, SYSTEM_NAME, can_match,
};
use hookgate_message::pattern::matches_pattern;

use super::file::{ParsedSections, is_in_tenant};
use super::pattern_lint::{
    comparison_hint, name_pattern_hint, never_equal_warning, never_matches_warning,
    source_pattern_hint, type_pattern_hint,
};
use super::routes;

/// The properties of a source that routes depend on.
pub struct RoutedSource<'a> {
    /// The tenant's name.
    pub tenant: &'a str,
    /// The source's name.
    pub name: &'a str,
    /// See [`EventSource::is_namesake`].
    pub is_namesake: bool,
    /// The plugin's name, with which the type of each event starts.
    pub plugin: &'a str,
    /// False if every event has the type `PLUGIN.event`.
    pub has_types: bool,
    /// Whether messages keep the provider's signature.
    pub keeps_signature: bool,
    /// The source's table in the file.
    pub at: KeyPath,
}

impl<'a> RoutedSource<'a> {
    fn event_source(&self) -> EventSource<'a> {
        EventSource {
            tenant: self.tenant,
            name: self.name,
            is_namesake: self.is_namesake,
        }
    }
}

/// The sources whose tenant and name a route matches.
#[derive(Clone, Default)]
struct MatchedSources<'a> {
    sources: Vec<EventSource<'a>>,
    /// The plugins, each with whether any of its sources has types.
    plugins: BTreeMap<&'a str, bool>,
}

/// Warns of sources whose events would be parked, routes without a source, and destinations that will miss a signature.
pub(super) fn check(
    file: &ParsedSections,
    routes: &[(KeyPath, FilteredRoute)],
    sources: &[RoutedSource<'_>],
) -> Vec<Problem> {
    let index = routes::build_index(file, routes);
    let mut problems = Vec::new();
    let original_destinations = file
        .all_destinations()
        .filter(|to| to.section.request == Some(RequestMode::Original));
    let original_destinations: HashMap<_, _> = original_destinations
        .map(|to| (to.name, to.tenant))
        .collect();
    let mut matched_sources = vec![MatchedSources::default(); routes.len()];
    for source in sources {
        let mut is_routed = false;
        let mut original_destination = None;
        let is_received = source.name.contains('_');
        // At a global destination, the signature depends on the owner's source, which has its own warning.
        let may_miss_signature = |name: &&String| {
            let tenant = original_destinations.get(*name);
            tenant.is_some_and(|tenant| tenant.is_some() || !is_received)
        };
        for (position, route) in index.of_source(source.event_source()) {
            matched_sources[position]
                .sources
                .push(source.event_source());
            *matched_sources[position]
                .plugins
                .entry(source.plugin)
                .or_default() |= source.has_types;
            if route.kinds().any(|kind| can_match(kind, source.plugin)) {
                is_routed = true;
                original_destination =
                    original_destination.or(route.to.iter().find(may_miss_signature));
            }
        }
        if !is_routed {
            let message = "no route matches this source, so its events will be parked";
            problems.push(Problem::warning(source.at.clone(), message).hint(if file.is_api_tenant {
                "add a route that delivers or drops them".into()
            } else {
                format!("add [[tenants.{}.routes]] with `to = [\"NAME\"]`, or with `to = []` to drop them", source.tenant)
            }));
        }
        problems.extend(
            partial_routes_warning(&index, source).map(|problem| Problem {
                // The API adds a tenant's destinations before its routes.
                is_mistake: !file.is_api_tenant,
                ..problem
            }),
        );
        if let Some(name) = original_destination.filter(|_| is_received) {
            let message = format!(
                "the destination `{name}` has `request = \"original\"`, but a tenant's destination never gets the \
                 provider's signature from a shared source\nhint: let the application verify Hookgate's signature instead"
            );
            problems.push(Problem::warning(source.at.clone(), message));
        } else if let Some(name) = original_destination.filter(|_| !source.keeps_signature) {
            let message = format!(
                "the destination `{name}` has `request = \"original\"`, but this source's requests reach it without \
                 the provider's signature\nhint: if the application verifies that signature, set `keep_signature = true`"
            );
            problems.push(Problem::warning(source.at.then("keep_signature"), message));
        }
    }
    let tenants: BTreeSet<_> = sources.iter().map(|source| source.tenant).collect();
    if !tenants.is_empty() {
        for ((at, (route, filter)), matched) in routes.iter().zip(&matched_sources) {
            problems.extend(unused_pattern_warnings(
                file, at, route, matched, &tenants, sources,
            ));
            for kind in filter.iter().flat_map(Script::compared_types) {
                if !kind.starts_with(NOTIFICATION_PREFIX)
                    && comparison_hint(route, &kind).is_none()
                    && let Some(hint) = matched.type_hint(&kind)
                {
                    problems.push(
                        Problem::warning(at.then("when"), never_equal_warning(&kind)).hint(hint),
                    );
                }
            }
        }
    }
    problems
}

/// Returns whether every event of a source would park its key.
pub(super) fn is_unrouted(index: &RouteIndex, source: &RoutedSource<'_>) -> bool {
    let routes = index.of_source(source.event_source());
    let mut kinds = routes.flat_map(|(_, route)| route.provider_kinds());
    !kinds.any(|kind| can_match(kind, source.plugin))
        && !index.skips_unmatched(None, source.event_source(), source.plugin)
}

/// Returns a warning if only global routes select some of a source's types, and the others would park their keys although
/// `unmatched` is `skip`.
pub(super) fn partial_routes_warning(
    index: &RouteIndex,
    source: &RoutedSource<'_>,
) -> Option<Problem> {
    let RoutedSource {
        tenant,
        name,
        plugin,
        ..
    } = source;
    let source_routes = || index.of_source(source.event_source());
    let kinds = || source_routes().flat_map(|(_, route)| route.provider_kinds());
    // Only a `*` of a pattern can match this `*`.
    let every_type = format!("{plugin}.*");
    if !kinds().any(|kind| can_match(kind, plugin))
        || kinds().any(|kind| matches_pattern(kind, &every_type))
        || index.unmatched_for(None, tenant) == Unmatched::Park
        || index.skips_unmatched(None, source.event_source(), plugin)
    {
        return None;
    }
    let message = format!(
        "the source `{name}` has routes for only some event types, so an event of any other type will park its key and \
         block the later ones"
    );
    let hint = "add a route of the tenant for this source: global routes skip nothing for a tenant that has destinations";
    Some(Problem::warning(source.at.clone(), message).hint(hint))
}

/// Warns of each pattern that matches no event of any source, unless [`super::pattern_lint`] does.
fn unused_pattern_warnings(
    file: &ParsedSections,
    at: &KeyPath,
    route: &Route,
    matched: &MatchedSources<'_>,
    tenants: &BTreeSet<&str>,
    sources: &[RoutedSource<'_>],
) -> Vec<Problem> {
    if name_pattern_hint(&route.tenant).is_some() || route.provider_kinds().next().is_none() {
        return Vec::new();
    }
    let has_tenant = if route.tenant.contains('*') {
        tenants
            .iter()
            .any(|tenant| matches_pattern(&route.tenant, tenant))
    } else {
        tenants.contains(route.tenant.as_str())
    };
    if !has_tenant {
        // A tenant's route has no key `tenant`.
        let key_path = if is_in_tenant(at) {
            at.clone()
        } else {
            at.then("tenant")
        };
        let message = "this route can never match, because no such tenant has a source";
        let hint = nearest_of_few(
            &route.tenant,
            "tenants with sources",
            tenants.iter().copied(),
        );
        return vec![Problem::warning(key_path, message).hint(hint)];
    }
    let mut problems = Vec::new();
    for pattern in route.sources() {
        let is_used = matched
            .sources
            .iter()
            .any(|source| route.pattern_names_source(pattern, source.tenant, source.name))
            || (route.names_notifications() && matches_pattern(pattern, SYSTEM_NAME));
        if !is_used && source_pattern_hint(pattern).is_none() {
            problems.extend(missing_source_warning(file, at, route, pattern, sources));
        }
    }
    for pattern in route
        .provider_kinds()
        .filter(|pattern| type_pattern_hint(pattern).is_none())
    {
        if let Some(hint) = matched.type_hint(pattern) {
            let message = if file.is_api_tenant {
                format!(
                    "none of the route's current sources has the type `{}`",
                    pattern.escape_debug()
                )
            } else {
                never_matches_warning(&route.kind, pattern, "no source has such a type")
            };
            problems.push(Problem::warning(at.then("type"), message).hint(hint));
        }
    }
    problems
}

/// Warns of a pattern that names no source. The API adds a tenant's routes before their sources, so there only a likely mistake
/// gets a warning.
fn missing_source_warning(
    file: &ParsedSections,
    at: &KeyPath,
    route: &Route,
    pattern: &str,
    sources: &[RoutedSource<'_>],
) -> Option<Problem> {
    let shared_source = sources.iter().find(|source| {
        matches_pattern(&route.tenant, source.tenant)
            && source
                .name
                .split_once('_')
                .is_some_and(|(_, name)| matches_pattern(pattern, name))
    });
    let shared_hint = shared_source.map(|source| {
        let path = source.name.replace('_', "/");
        format!("the tenant knows the shared source as \"{path}\"")
    });
    let (message, hint) = if file.is_api_tenant {
        let names: Vec<_> = sources
            .iter()
            .map(|source| source.name.replace('_', "/"))
            .collect();
        let similar = similar_name(pattern, names.iter().map(String::as_str));
        (
            format!("the tenant has no source `{}` yet", pattern.escape_debug()),
            shared_hint.or(similar.map(|name| format!("add it next, unless you meant `{name}`")))?,
        )
    } else {
        (
            never_matches_warning(&route.source, pattern, "there is no such source"),
            shared_hint.unwrap_or_else(|| {
                "use the source's name, which is the last part of its URL".into()
            }),
        )
    };
    Some(Problem::warning(at.then("source"), message).hint(hint))
}

impl MatchedSources<'_> {
    /// Returns a hint if there are sources, and `pattern` matches none of their types.
    fn type_hint(&self, pattern: &str) -> Option<String> {
        let example_plugin = self.plugins.keys().next()?;
        let mut hint =
            format!("a type starts with the plugin's name, as in \"{example_plugin}.*\"");
        for (plugin, has_types) in self
            .plugins
            .iter()
            .filter(|(plugin, _)| can_match(pattern, plugin))
        {
            if *has_types || matches_pattern(pattern, &format!("{plugin}.event")) {
                return None;
            }
            hint = format!(
                "every event has the type \"{plugin}.event\", until the source sets the option `type`"
            );
        }
        Some(hint)
    }
}
