//! Warns of a route's patterns and filters that cannot match, whichever sources exist.

use hookgate_config::problem::KeyPath;
use hookgate_engine::notify::notification::NotificationKind;
use hookgate_engine::reshape::script::Script;
use hookgate_engine::routing::route::{LIST_SEPARATOR, NOTIFICATION_PREFIX, Route, SYSTEM_NAME};
use hookgate_message::pattern::matches_pattern;

use super::loader::Loader;

const EMPTY_LIST_MESSAGE: &str =
    "give at least one pattern, or leave the setting out to match everything";

/// The GitHub events that always have an action, which the plugin appends to the type.
const GITHUB_EVENTS_WITH_ACTION: &str = "branch_protection_rule check_run check_suite code_scanning_alert commit_comment \
    dependabot_alert deploy_key deployment deployment_review deployment_status discussion discussion_comment installation \
    installation_repositories issue_comment issues label marketplace_purchase member membership merge_group meta milestone \
    organization package projects_v2 projects_v2_item pull_request pull_request_review pull_request_review_comment \
    pull_request_review_thread registry_package release repository repository_dispatch secret_scanning_alert \
    security_advisory sponsorship star team watch workflow_job workflow_run";

pub(super) fn check(route: &Route, is_owned: bool, at: &KeyPath, loader: &mut Loader<'_>) {
    let unmatchable = |list: &str, reason: &str, hint_for: fn(&str) -> Option<String>| {
        let messages = list.split(LIST_SEPARATOR).filter_map(|pattern| {
            let hint = hint_for(pattern)?;
            let message = never_matches_warning(list, pattern, reason);
            Some(format!("{message}\nhint: {hint}"))
        });
        messages.collect::<Vec<_>>()
    };
    if !is_owned {
        let reason = "no tenant can have such a name";
        for message in unmatchable(&route.tenant, reason, name_pattern_hint) {
            loader.mistake(at.then("tenant"), message);
        }
    }
    let source_hint = |pattern: &str| list_hint(pattern).or_else(|| source_pattern_hint(pattern));
    for message in unmatchable(&route.source, "no source can have such a name", source_hint) {
        loader.mistake(at.then("source"), message);
    }
    // A provider may send any type, so this is only likely to be a mistake.
    for message in unmatchable(&route.kind, "no source has such a type", type_pattern_hint) {
        loader.warn(at.then("type"), message);
    }
    let reason = "no notification has such a type";
    for message in unmatchable(&route.kind, reason, notification_pattern_hint) {
        loader.mistake(at.then("type"), message);
    }
    if route.names_notifications() && !route.names_source(&route.tenant, SYSTEM_NAME) {
        loader.mistake(at.then("source"), "this route matches no notification\nhint: remove this key, and compare `body.source` in `when`");
    }
}

pub(super) fn check_filter(route: &Route, filter: &Script, at: &KeyPath, loader: &mut Loader<'_>) {
    for warning in filter.warnings() {
        loader.warn(at.clone(), warning);
    }
    for kind in filter.compared_types() {
        if let Some(hint) = comparison_hint(route, &kind) {
            loader.warn(
                at.clone(),
                format!("{}\nhint: {hint}", never_equal_warning(&kind)),
            );
        }
    }
}

pub(super) fn never_equal_warning(kind: &str) -> String {
    format!(
        "`event.type` is never `{}` in this route",
        kind.escape_debug()
    )
}

/// Returns a hint if no event of a route can have exactly this type.
pub(super) fn comparison_hint(route: &Route, kind: &str) -> Option<String> {
    if kind.contains('*') {
        Some("a comparison has no wildcard, so use `event.type.startswith(…)`".into())
    } else if type_pattern_hint(kind).is_some() {
        Some("compare the whole type, as in 'github.push' or 'github.issues.opened'".into())
    } else if kind.starts_with(NOTIFICATION_PREFIX) && !route.matches_type(SYSTEM_NAME, kind)
        || !route.matches_type("", kind)
    {
        Some("add it to the route's `type`".into())
    } else {
        notification_pattern_hint(kind)
    }
}

/// Returns the warning about one of the patterns in `list`.
pub(super) fn never_matches_warning(list: &str, pattern: &str, reason: &str) -> String {
    if list == pattern {
        format!("this route can never match, because {reason}")
    } else {
        format!(
            "the pattern `{}` can never match, because {reason}",
            pattern.escape_debug()
        )
    }
}

/// Returns a hint if a string was meant as a list.
fn list_hint(pattern: &str) -> Option<String> {
    if pattern.is_empty() {
        return Some(EMPTY_LIST_MESSAGE.into());
    }
    let items = pattern
        .split([',', ';', '|', ' '])
        .map(|item| item.trim_matches(['[', ']', '"', '\'']));
    let items: Vec<_> = items.filter(|item| !item.is_empty()).collect();
    (items.len() > 1 || pattern.starts_with('['))
        .then(|| format!("write several patterns as a list, such as {items:?}"))
}

fn notification_pattern_hint(pattern: &str) -> Option<String> {
    let types = NotificationKind::TYPES;
    (pattern.starts_with(NOTIFICATION_PREFIX)
        && !types.iter().any(|kind| matches_pattern(pattern, kind)))
    .then(|| list_hint(pattern).unwrap_or_else(|| format!("the types are {}", types.join(", "))))
}

/// Returns a hint if a pattern for providers' types is a mistake.
pub(super) fn type_pattern_hint(pattern: &str) -> Option<String> {
    // Some providers have spaces in their types, as in `Order Created`.
    let has_several_types = pattern.split(' ').filter(|word| word.contains('.')).count() > 1;
    let plugin = pattern.split(['.', '*']).next().unwrap_or_default();
    if pattern.starts_with(NOTIFICATION_PREFIX) {
        None
    } else if pattern.contains(['?', '{', '^', '$', '\\', '%', '!'])
        || [".+", ".(", ".[", "..*"]
            .iter()
            .any(|part| pattern.contains(part))
    {
        Some(
            "`*` is the only wildcard; use a list for several types, or a filter to exclude some"
                .into(),
        )
    } else if pattern.is_empty() || pattern.contains([',', ';', '|', '"']) || has_several_types {
        list_hint(pattern).or_else(|| Some("remove the punctuation".into()))
    } else if pattern.trim() != pattern {
        Some(format!("write {:?}", pattern.trim()))
    } else if let Some(event) = pattern.strip_prefix("github.")
        && GITHUB_EVENTS_WITH_ACTION
            .split(' ')
            .any(|name| name == event)
    {
        Some(format!(
            "this type ends with the event's action, so write \"{pattern}.*\""
        ))
    } else if pattern.ends_with('.') {
        Some(format!("write \"{}*\"", pattern.escape_debug()))
    } else if plugin == pattern || plugin.contains(char::is_uppercase) || pattern.starts_with('.') {
        Some(
            "a type starts with the plugin's name in lower case and a dot, as in \"github.*\""
                .into(),
        )
    } else {
        None
    }
}

/// Like [`name_pattern_hint`], but allows `OWNER/SOURCE` and `OWNER_SOURCE`.
pub(super) fn source_pattern_hint(pattern: &str) -> Option<String> {
    let has_two_names = |pattern: &str, separator| {
        pattern.split_once(separator).is_some_and(|(owner, name)| {
            name_pattern_hint(owner)
                .or(name_pattern_hint(name))
                .is_none()
        })
    };
    let path = normalize(pattern);
    if !has_two_names(&path, '/') {
        name_pattern_hint(pattern).filter(|_| !has_two_names(pattern, '_'))
    } else if path
        .split('/')
        .next()
        .is_some_and(|owner| owner.contains('*'))
    {
        Some("write the whole name of the source's owner, or only the source's name".into())
    } else {
        (path != pattern).then(|| format!("write \"{path}\""))
    }
}

fn normalize(pattern: &str) -> String {
    pattern.trim().trim_matches('/').to_ascii_lowercase()
}

/// Returns a hint if no tenant or source can have a name that matches `pattern`.
pub(super) fn name_pattern_hint(pattern: &str) -> Option<String> {
    let is_valid_pattern = |pattern: &str| {
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '*';
        !pattern.is_empty() && pattern.chars().all(is_allowed)
    };
    if is_valid_pattern(pattern) || pattern == SYSTEM_NAME {
        return None;
    }
    let normalized = normalize(pattern);
    Some(match normalized.split_once('/') {
        None if is_valid_pattern(&normalized) => format!("write \"{normalized}\""),
        Some((tenant, source)) if is_valid_pattern(tenant) && is_valid_pattern(source) => {
            format!(
                "the tenant \"{tenant}\" and the source \"{source}\" have separate keys, `tenant` and `source`"
            )
        }
        _ => "names have only lower-case letters, digits and hyphens, and `*` is the only wildcard"
            .into(),
    })
}
