//! Reads the global routes and the routes of tenants.

use std::collections::{BTreeMap, HashSet};

use hookgate_config::problem::{KeyPath, nearest_of_few};
use hookgate_config::schema::{Destination, Route as Written};
use hookgate_engine::reshape::script::Script;
use hookgate_engine::routing::route::unmatched::{TenantRule, UnmatchedRules};
use hookgate_engine::routing::route::{FilteredRoute, LIST_SEPARATOR, Route, RouteIndex};
use hookgate_message::Name;
use hookgate_policy::outcome::ReshapeStep;
use hookgate_template::Format;

use super::file::{ParsedSections, is_in_tenant, table_of};
use super::loader::Loader;
use super::{pattern_lint, reshape};

/// The maximum length of the name of a tenant's destination.
const MAX_NAME_LENGTH: usize = 63;

/// The destinations that routes can name.
#[derive(Clone, Copy)]
struct RouteScope<'a> {
    /// The file with the tenants' destinations.
    file: &'a ParsedSections,
    /// For a tenant of the management API: the configuration file, which has the global destinations.
    outer: Option<&'a ParsedSections>,
}

impl RouteScope<'_> {
    fn global_destinations(&self) -> &BTreeMap<String, Destination> {
        &self.outer.unwrap_or(self.file).destinations
    }
}

/// Returns the valid routes with their places in the file. The global routes come first.
pub(super) fn read(
    file: &ParsedSections,
    loader: &mut Loader<'_>,
) -> Vec<(KeyPath, FilteredRoute)> {
    read_all(RouteScope { file, outer: None }, loader)
}

/// Like [`read`], for a tenant that is not in the configuration file `outer`.
pub(super) fn read_for_api_tenant(
    file: &ParsedSections,
    outer: &ParsedSections,
    loader: &mut Loader<'_>,
) -> Vec<(KeyPath, FilteredRoute)> {
    read_all(
        RouteScope {
            file,
            outer: Some(outer),
        },
        loader,
    )
}

/// Returns only a tenant's routes. `outer` is the configuration file, if the tenant is not in it.
pub(super) fn for_tenant(
    file: &ParsedSections,
    outer: Option<&ParsedSections>,
    tenant: &str,
    loader: &mut Loader<'_>,
) -> Vec<(KeyPath, FilteredRoute)> {
    let tenant_routes = file
        .tenants
        .get(tenant)
        .map_or(&[][..], |tenant_section| &tenant_section.routes);
    read_list(
        RouteScope { file, outer },
        Some(tenant),
        tenant_routes,
        loader,
    )
}

/// Returns only the global routes.
pub(super) fn read_global(
    file: &ParsedSections,
    loader: &mut Loader<'_>,
) -> Vec<(KeyPath, FilteredRoute)> {
    read_list(RouteScope { file, outer: None }, None, &file.routes, loader)
}

fn read_list(
    scope: RouteScope<'_>,
    owner: Option<&str>,
    list: &[Written],
    loader: &mut Loader<'_>,
) -> Vec<(KeyPath, FilteredRoute)> {
    let routes = list.iter().enumerate().filter_map(|(index, section)| {
        let key_path = table_of(owner).then("routes").element(index);
        let route = read_route(scope, (owner, section), &key_path, loader)?;
        pattern_lint::check(&route, owner.is_some(), &key_path, loader);
        let filter = section
            .when
            .as_ref()
            .map(|source| compile_filter(scope, source, &route, &key_path.then("when"), loader));
        Some((key_path, (route, filter)))
    });
    routes.collect()
}

/// Indexes routes that begin with the global ones. `file` has their tenants.
pub(super) fn build_index(
    file: &ParsedSections,
    routes: &[(KeyPath, FilteredRoute)],
) -> RouteIndex {
    let tenants = file.tenants.iter().map(|(name, tenant)| {
        let rule = TenantRule {
            unmatched: tenant.unmatched,
            has_destinations: !tenant.destinations.is_empty(),
        };
        (name.clone(), rule)
    });
    let mut index = RouteIndex::with_filters(routes.iter().map(|(_, route)| route.clone()));
    index.unmatched = UnmatchedRules {
        default: file.worker.unmatched,
        tenants: tenants.collect(),
    };
    index.global_routes = routes.partition_point(|(at, _)| !is_in_tenant(at));
    index.sources.shared.clone_from(&file.shared_sources);
    index
}

fn compile_filter(
    scope: RouteScope<'_>,
    source: &str,
    route: &Route,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Script {
    if route.to.is_empty() {
        loader.mistake(at.clone(), "this filter has no effect, because `to = []` does not keep an event from other routes\nhint: put the opposite condition on those routes");
    }
    let find_destination = |name: &String| {
        let tenant_destination = name
            .split_once('/')
            .and_then(|(tenant, name)| scope.file.tenants.get(tenant)?.destinations.get(name));
        tenant_destination.or(scope.global_destinations().get(name))
    };
    if route
        .to
        .iter()
        .filter_map(find_destination)
        .any(|to| to.first_sequence.is_some())
    {
        loader.warn(at.clone(), "a destination has `first_sequence`, so an excluded event leaves a gap that parks its key\nhint: exclude only whole keys");
    }
    // A stored route is applied even if it has an error. Its events must then be parked.
    let script = reshape::compile_script(
        scope.file,
        source,
        (Format::Condition, ReshapeStep::Filter),
        at,
        loader,
    )
    .unwrap_or_else(Script::invalid_filter);
    pattern_lint::check_filter(route, &script, at, loader);
    script
}

fn read_all(scope: RouteScope<'_>, loader: &mut Loader<'_>) -> Vec<(KeyPath, FilteredRoute)> {
    let file = scope.file;
    check_names(scope, loader);
    let tenant_routes = file
        .tenants
        .iter()
        .map(|(tenant, tenant_section)| (Some(tenant.as_str()), &tenant_section.routes));
    let mut routes = Vec::new();
    let mut expected = 0;
    for (owner, list) in std::iter::once((None, &file.routes)).chain(tenant_routes) {
        expected += list.len();
        routes.extend(read_list(scope, owner, list, loader));
    }
    let routed_destinations: HashSet<_> = routes
        .iter()
        .flat_map(|(_, (route, _))| &route.to)
        .collect();
    for unused in file.all_destinations().filter(|declared| {
        routes.len() == expected && !routed_destinations.contains(&declared.name)
    }) {
        let message =
            "no route uses this destination\nhint: add it to a route's `to` list, or remove it";
        // The API creates a destination before its route, and its routes may be all that use a global destination.
        if scope.outer.is_none() && (file.api.is_none() || unused.tenant.is_some()) {
            loader.error(unused.at, message);
        } else if scope.outer.is_some() {
            loader.warn(unused.at, message);
        }
    }
    routes
}

fn check_names(scope: RouteScope<'_>, loader: &mut Loader<'_>) {
    for (tenant, tenant_section) in &scope.file.tenants {
        let key_path = table_of(Some(tenant));
        let message = "this is not a valid name for a tenant\n\
            hint: use at most 63 lower-case letters, digits and hyphens, and do not start with a hyphen";
        loader.reject(
            key_path.clone(),
            Name::new(tenant).is_none().then_some(message),
        );
        for name in tenant_section.destinations.keys() {
            let key_path = key_path.then("destinations").then(name);
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
            let full_name = format!("{tenant}/{name}");
            if !(1..=MAX_NAME_LENGTH).contains(&name.len()) || !name.chars().all(is_allowed) {
                let message = "this is not a valid name for a tenant's destination\n\
                    hint: use at most 63 letters, digits, hyphens and underscores";
                loader.error(key_path, message);
            } else if scope.global_destinations().contains_key(&full_name) {
                loader.error(
                    key_path,
                    format!(
                        "a global destination is also called `{full_name}`\nhint: remove one of them"
                    ),
                );
            }
        }
    }
}

fn read_route(
    scope: RouteScope<'_>,
    (owner, section): (Option<&str>, &Written),
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Route> {
    if owner.is_some() && section.tenant.is_some() {
        let message = "a tenant's route matches only that tenant's events\n\
            hint: remove this key, or move the route to the global [[routes]]";
        loader.error(at.then("tenant"), message);
    }
    let missing = "this key is required\nhint: list the destinations, or write `to = []` to drop matching events";
    let names = loader.ok_or_report(&at.then("to"), section.to.as_ref().ok_or(missing))?;
    let tenant = owner
        .or(section.tenant.as_deref())
        .unwrap_or("*")
        .to_owned();
    let [source, kind] = [&section.source, &section.r#type].map(|patterns| {
        patterns.as_ref().map_or_else(
            || "*".into(),
            |all| all.as_slice().join(&LIST_SEPARATOR.to_string()),
        )
    });
    let mut destination_names = Vec::new();
    for name in names {
        // A stored route outlives the global destination that it names. Its events must then be parked, and not dropped.
        let missing = scope.outer.map(|_| format!("{tenant}/{name}"));
        destination_names.extend(
            loader
                .ok_or_report(&at.then("to"), resolve(scope, owner, &tenant, name))
                .or(missing),
        );
    }
    Some(Route {
        tenant,
        source,
        kind,
        to: destination_names,
    })
}

/// Returns the full name of a destination in a route's `to` list. `tenant` is the route's pattern for the tenant.
fn resolve(
    scope: RouteScope<'_>,
    owner: Option<&str>,
    tenant: &str,
    name: &str,
) -> Result<String, String> {
    let destinations_of = |tenant: &str| {
        scope
            .file
            .tenants
            .get(tenant)
            .map(|tenant_section| &tenant_section.destinations)
    };
    let owns_destination = |tenant: &str, name: &str| {
        destinations_of(tenant).is_some_and(|names| names.contains_key(name))
    };
    if let Some(owner) = owner.filter(|owner| owns_destination(owner, name)) {
        return Ok(format!("{owner}/{name}"));
    }
    if scope.global_destinations().contains_key(name) {
        return Ok(name.to_owned());
    }
    let escaped_name = name.escape_debug();
    match (
        name.split_once('/')
            .filter(|(other, name)| owns_destination(other, name)),
        owner,
    ) {
        (Some((other, _)), _) if other == tenant => Ok(name.to_owned()),
        (Some((other, _)), Some(owner)) => Err(format!(
            "`{escaped_name}` belongs to the tenant `{other}`, and cannot receive the events of `{owner}`\n\
             hint: add a destination under [tenants.{owner}.destinations], or share a global one"
        )),
        (Some((other, _)), None) => Err(format!(
            "`{escaped_name}` can receive only the events of the tenant `{other}`\n\
             hint: move this route to [[tenants.{other}.routes]]"
        )),
        (None, _) => {
            let tenant_destinations = owner
                .and_then(destinations_of)
                .into_iter()
                .flat_map(|names| names.keys());
            let hint = nearest_of_few(
                name,
                "destinations",
                tenant_destinations
                    .chain(scope.global_destinations().keys())
                    .map(String::as_str),
            );
            Err(format!(
                "there is no destination `{escaped_name}`\nhint: {hint}"
            ))
        }
    }
}
