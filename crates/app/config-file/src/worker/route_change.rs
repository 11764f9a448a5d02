//! Finds the destinations whose backlogs a change of a tenant's routes may leave without a route.
//!
//! Only the routes' patterns are compared, because a backlog can have events of any type, and of sources that were deleted.

use std::collections::BTreeSet;

use hookgate_engine::routing::route::{LIST_SEPARATOR, Route};
use hookgate_message::pattern::matches_pattern;

use super::file::Tenant;
use super::sections::WorkerSections;

impl WorkerSections {
    /// Returns the full names of the destinations at which a change to a tenant of the management API may park waiting
    /// events. This method blocks.
    pub fn destinations_losing_routes(
        &self,
        tenant: &str,
        before: Tenant,
        after: Tenant,
    ) -> BTreeSet<String> {
        names_losing_routes(
            &self.routes_for(tenant, before),
            &self.routes_for(tenant, after),
        )
    }

    /// Returns a tenant's routes, and the global routes that match the tenant.
    fn routes_for(&self, tenant: &str, settings: Tenant) -> Vec<Route> {
        let index = self.unfiltered_routes(tenant, settings);
        index
            .of_tenant(tenant)
            .map(|(_, route)| with_local_names(route, tenant))
            .collect()
    }
}

/// Replaces each `OWNER/SOURCE` by the tenant's name for that source, so that patterns can be compared as text.
fn with_local_names(route: &Route, tenant: &str) -> Route {
    let patterns = route
        .sources()
        .map(|pattern| match pattern.split_once('/') {
            Some((owner, name)) if owner != tenant => format!("{owner}_{name}"),
            // With a wildcard, the name alone would also match other tenants' shared sources.
            Some((_, name)) if !name.contains('*') => name.to_owned(),
            _ => pattern.to_owned(),
        });
    Route {
        source: patterns
            .collect::<Vec<_>>()
            .join(&LIST_SEPARATOR.to_string()),
        ..route.clone()
    }
}

fn names_losing_routes(before: &[Route], after: &[Route]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for old in before {
        if after.contains(old) || is_replaced(old, before, after) {
            continue;
        }
        for name in &old.to {
            if !after
                .iter()
                .any(|new| new.to.contains(name) && list_covers(&new.source, &old.source))
            {
                names.insert(name.clone());
            }
        }
    }
    names
}

/// Returns whether every event that `old` matches gets a destination that it did not have before.
fn is_replaced(old: &Route, before: &[Route], after: &[Route]) -> bool {
    let previous_destinations: BTreeSet<&String> = before
        .iter()
        .filter(|other| relation_holds(other, old, lists_overlap))
        .flat_map(|other| &other.to)
        .collect();
    after
        .iter()
        .filter(|new| new.names_notifications() || !old.names_notifications())
        .filter(|new| relation_holds(new, old, list_covers))
        .flat_map(|new| &new.to)
        .any(|name| !previous_destinations.contains(name))
}

/// Returns whether a relation holds between the sources of two routes, and between their types.
fn relation_holds(first: &Route, second: &Route, relation: fn(&str, &str) -> bool) -> bool {
    let both_routes = |has: fn(&Route) -> bool| has(first) && has(second);
    (both_routes(Route::names_notifications)
        || both_routes(|route| route.provider_kinds().next().is_some()))
        && relation(&first.source, &second.source)
        && relation(&first.kind, &second.kind)
}

/// Returns whether the patterns `outer` match every text that the patterns `inner` match.
fn list_covers(outer: &str, inner: &str) -> bool {
    // Only a `*` of `outer` can match a `*` of `inner`.
    inner.split(LIST_SEPARATOR).all(|inner| {
        outer
            .split(LIST_SEPARATOR)
            .any(|outer| matches_pattern(outer, inner))
    })
}

fn lists_overlap(first: &str, second: &str) -> bool {
    first.split(LIST_SEPARATOR).any(|first| {
        second
            .split(LIST_SEPARATOR)
            .any(|second| overlaps(first, second))
    })
}

/// Returns whether some text matches both patterns.
fn overlaps(first: &str, second: &str) -> bool {
    fn pairs_match(mut pairs: impl Iterator<Item = (u8, u8)>) -> bool {
        pairs
            .find(|&(a, b)| a != b || a == b'*')
            .is_none_or(|(a, b)| a == b'*' || b == b'*')
    }
    if first.contains('*') && second.contains('*') {
        // Only the text before the first `*` and after the last one can conflict.
        pairs_match(first.bytes().zip(second.bytes()))
            && pairs_match(first.bytes().rev().zip(second.bytes().rev()))
    } else {
        matches_pattern(first, second) || matches_pattern(second, first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses comma-separated routes of the form `SOURCE TYPE DESTINATION...`.
    fn parse(text: &str) -> Vec<Route> {
        let route = |line: &str| {
            let mut words = line.split_whitespace().map(str::to_owned);
            let route = Route {
                tenant: "acme".into(),
                source: words.next().unwrap().replace('|', "\n"),
                kind: words.next().unwrap(),
                to: words.collect(),
            };
            with_local_names(&route, "acme")
        };
        text.split_terminator(',').map(route).collect()
    }

    #[test]
    fn a_destination_loses_its_route_unless_it_is_still_named_or_is_replaced() {
        for (before, after, expected) in [
            ("* * a b", "", "a b"),
            ("* * a", "* *", "a"),
            ("* * a b", "* * b", "a"),
            ("* * a", "shop * a", "a"),
            ("shop * a", "s* * a", ""),
            ("* * a", "* paid a", ""),
            ("shop * a, * paid a", "* paid a", ""),
            ("shop * a, git * a", "git * a", "a"),
            ("shop|git * a", "git * a", "a"),
            ("shop|git * a", "git|s* * a", ""),
            ("* * a", "* * b", ""),
            ("* * a", "* paid b", "a"),
            ("* * a, * paid b", "* * b, * paid b", "a"),
            ("s* * a, *p * b", "s* * b, *p * b", "a"),
            ("s* * a, g* * b", "s* * b, g* * b", ""),
            ("* hookgate.* a", "* * b", "a"),
            ("platform_git|shop * a", "platform/git|acme/shop * a", ""),
            ("* * a", "acme/* * a", "a"),
        ] {
            let names: Vec<_> = names_losing_routes(&parse(before), &parse(after))
                .into_iter()
                .collect();
            assert_eq!(names.join(" "), expected, "{before} -> {after}");
        }
    }
}
