//! Compares the routes with the gateway's sources, which only `hookgate.toml` has in the same file.

use std::collections::{BTreeSet, HashSet};

use hookgate_config::problem::{KeyPath, Problem, nearest_of_few};
use hookgate_net::forward::RequestMode;

use super::file::File;
use super::routes::impossible_name;
use crate::route::{FilteredRoute, Route, RouteIndex, fits};

/// The properties of a source that routes depend on.
pub struct RoutedSource<'a> {
    /// The tenant's name.
    pub tenant: &'a str,
    /// The source's name.
    pub name: &'a str,
    /// The plugin's name, with which the type of each event starts.
    pub plugin: &'a str,
    /// Whether messages keep the provider's signature.
    pub keeps_signature: bool,
    /// The source's table in the file.
    pub at: KeyPath,
}

/// Warns of sources without a route, routes without a source, and destinations that will miss a signature.
pub(super) fn check(
    file: &File,
    routes: Vec<(KeyPath, FilteredRoute)>,
    sources: &[RoutedSource<'_>],
) -> Vec<Problem> {
    let (places, routes): (Vec<_>, Vec<_>) = routes
        .into_iter()
        .map(|(at, (route, _))| (at, route))
        .unzip();
    let (index, mut problems) = (RouteIndex::new(routes.clone()), Vec::new());
    let originals = file
        .all_destinations()
        .filter(|to| to.written.request == Some(RequestMode::Original));
    let originals: HashSet<_> = originals.map(|to| to.name).collect();
    // For each route, the plugins of the sources whose tenant and name it matches.
    let mut plugins = vec![BTreeSet::new(); routes.len()];
    for source in sources {
        let (mut is_routed, mut original) = (false, None);
        for (position, route) in index
            .of_tenant(source.tenant)
            .filter(|(_, route)| fits(&route.source, source.name))
        {
            plugins[position].insert(source.plugin);
            if can_match(&route.kind, source.plugin) {
                is_routed = true;
                original = original.or(route.to.iter().find(|name| originals.contains(*name)));
            }
        }
        if !is_routed {
            let what = format!(
                "no route matches this source, so its events will be parked\n\
                 hint: add [[tenants.{}.routes]] with `to = [\"NAME\"]`, or with `to = []` to drop them",
                source.tenant
            );
            problems.push(Problem::warning(source.at.clone(), what));
        }
        if let Some(name) = original.filter(|_| !source.keeps_signature) {
            let what = format!(
                "the destination `{name}` has `request = \"original\"`, but this source's requests reach it without \
                 the provider's signature\nhint: if the application verifies that signature, set `keep_signature = true`"
            );
            problems.push(Problem::warning(source.at.then("keep_signature"), what));
        }
    }
    let tenants: BTreeSet<_> = sources.iter().map(|source| source.tenant).collect();
    for ((at, route), plugins) in places.iter().zip(&routes).zip(&plugins) {
        problems.extend(unmatched(at, route, plugins, &tenants));
    }
    problems
}

/// Returns whether `pattern` can match a type that starts with the plugin's name and a dot.
fn can_match(pattern: &str, plugin: &str) -> bool {
    let prefix = format!("{plugin}.");
    match pattern.split_once('*') {
        Some((head, _)) => head.starts_with(&prefix) || prefix.starts_with(head),
        None => pattern.starts_with(&prefix),
    }
}

/// Returns a warning if a route matches no event of any source.
fn unmatched(
    at: &KeyPath,
    route: &Route,
    plugins: &BTreeSet<&str>,
    tenants: &BTreeSet<&str>,
) -> Option<Problem> {
    let is_reported = [&route.tenant, &route.source]
        .iter()
        .any(|pattern| impossible_name(pattern).is_some());
    if is_reported
        || route.names_notifications()
        || tenants.is_empty()
        || plugins.iter().any(|plugin| can_match(&route.kind, plugin))
    {
        return None;
    }
    let has_tenant = match route.tenant.contains('*') {
        true => tenants.iter().any(|tenant| fits(&route.tenant, tenant)),
        false => tenants.contains(route.tenant.as_str()),
    };
    let (key, reason, hint) = match plugins.first() {
        Some(plugin) => (
            "type",
            "no source has such a type",
            format!("a type starts with the plugin's name, as in \"{plugin}.*\""),
        ),
        None if has_tenant => (
            "source",
            "there is no such source",
            "use the name in [tenants.TENANT.sources.SOURCE]".into(),
        ),
        None => (
            "tenant",
            "no such tenant has a source",
            nearest_of_few(
                &route.tenant,
                "tenants with sources",
                tenants.iter().copied(),
            ),
        ),
    };
    // A tenant's route has no key `tenant`.
    let is_owned = at.keys().first().is_some_and(|table| table == "tenants");
    let at = if is_owned && key == "tenant" {
        at.clone()
    } else {
        at.then(key)
    };
    Some(Problem::warning(at, format!("this route can never match, because {reason}")).hint(hint))
}
