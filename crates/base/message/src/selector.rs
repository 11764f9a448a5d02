//! Decides which events an operator's selector of sources stands for.
//!
//! A selector is `OWNER/SOURCE` or a source's name, and `*` in it matches any text. It selects the events that arrived at
//! those URLs. A bound account's events have the source `TENANT/OWNER_SOURCE`, so a selector becomes patterns for that form too.

use crate::pattern::matches_pattern;

fn split(selector: &str) -> (&str, &str) {
    selector.split_once('/').unwrap_or(("*", selector))
}

/// Returns the pattern for the name by which `tenant` knows the selected sources. A name alone is one of the tenant's own,
/// as in its routes.
pub fn name_within(tenant: &str, selector: &str) -> String {
    match split(selector) {
        (owner, name) if matches_pattern(owner, tenant) => name.to_owned(),
        (owner, name) => format!("{owner}_{name}"),
    }
}

/// Returns the patterns of which the `TENANT/SOURCE` of a selected event matches at least one.
pub fn patterns(tenant: Option<&str>, selector: &str) -> Vec<String> {
    match (tenant, split(selector)) {
        (Some(tenant), _) => vec![format!("{tenant}/{}", name_within(tenant, selector))],
        (None, (tenant, name)) if name.contains('_') => vec![format!("{tenant}/{name}")],
        (None, (owner, name)) => vec![format!("{owner}/{name}"), format!("*/{owner}_{name}")],
    }
}

/// Returns whether an event whose source is `TENANT/SOURCE` is selected.
pub fn matches(tenant: Option<&str>, selector: &str, source: &str) -> bool {
    let patterns = patterns(tenant, selector);
    patterns
        .iter()
        .any(|pattern| matches_pattern(pattern, source))
}
