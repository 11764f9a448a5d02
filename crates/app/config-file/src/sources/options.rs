//! Validates a source's plugin options: each against its grammar, and all together by running a sample delivery.
//!
//! A problem is an error if it would make every delivery fail, or could let forged events in. Other problems are warnings,
//! because the source may still work.

use std::collections::BTreeMap;

use hookgate_config::schema::{NoEventId, RepeatPolicy};
use hookgate_ingest::tenants::{ReadySource, SourcePolicy};
use hookgate_plugin_host::grammar::Grammar;
use hookgate_plugin_host::manifest::OptionSpec;
use hookgate_plugin_host::{Manifest, TrialResult};

use super::missing_setting_error;
use super::trials::PassedTrials;
use crate::problem::{KeyPath, Problem, Severity, nearest_name_hint};
use crate::settings::SourceSettings;

/// Returns whether every source must set an option, because the plugin needs it or would accept other customers' events.
pub fn must_be_set(option: &OptionSpec) -> bool {
    let is_guard = option.guards.is_some() && option.guards_with.is_empty();
    (option.required || is_guard) && option.default.is_none()
}

/// Returns the risk if the source lacks an option that prevents forged events.
pub(super) fn unguarded_risk<'a>(
    source: &SourceSettings,
    option: &'a OptionSpec,
) -> Option<&'a str> {
    let value = source.options.get(&option.name).or(option.default.as_ref());
    let is_needed = option
        .guards_with
        .iter()
        .all(|secret| source.secrets.contains_key(secret));
    option
        .guards
        .as_deref()
        .filter(|_| is_needed && value.is_none_or(|value| value.trim().is_empty()))
}

/// Reports the options that the source must set, and does not.
pub(super) fn missing_options(
    source: &SourceSettings,
    manifest: &Manifest,
    path: &KeyPath,
) -> impl Iterator<Item = Problem> {
    manifest.options.iter().filter_map(|option| {
        let risk = unguarded_risk(source, option);
        let is_unset = option.default.is_none() && !source.options.contains_key(&option.name);
        if risk.is_none() && !(option.required && is_unset) {
            return None;
        }
        let path = path.then("options").then(&option.name);
        let example = format!("options.{} = \"…\"", option.name);
        let mut problem =
            missing_setting_error(path, &manifest.name, &option.description, &example);
        if let Some(risk) = risk {
            problem.what = format!("{}: without it {risk}", problem.what);
            problem.prevents_start = true;
        }
        Some(problem)
    })
}

/// Reports options that the manifest does not declare.
pub(super) fn unknown_options(
    source: &SourceSettings,
    manifest: &Manifest,
    path: &KeyPath,
) -> impl Iterator<Item = Problem> {
    let known_options = || manifest.options.iter().map(|option| option.name.as_str());
    let unknown_names = source
        .options
        .keys()
        .filter(move |name| !known_options().any(|k| k == *name));
    unknown_names.map(move |name| {
        let message = format!("the plugin `{}` has no option of that name", manifest.name);
        let problem = Problem::error(path.then("options").then(name), message).preventing_start();
        problem.hint(if name == "ordering_key" {
            "set `ordering_key` on the source itself, not among its options".to_owned()
        } else if manifest.options.is_empty() {
            "remove the option, because the plugin declares none".to_owned()
        } else {
            nearest_name_hint(name, "its options", known_options())
        })
    })
}

/// Reports option values that do not match their grammar.
pub(super) fn invalid_options(
    options: &BTreeMap<String, String>,
    manifest: &Manifest,
    policy: &SourcePolicy,
    path: &KeyPath,
) -> Vec<Problem> {
    let needs_id = (policy.no_event_id == NoEventId::Reject
        && policy.repeat != RepeatPolicy::Deliver)
        || options
            .get("signed")
            .is_some_and(|signed| signed.contains("{id}"));
    let problems = manifest.options.iter().filter_map(|option| {
        let value = options.get(&option.name)?;
        let path = path.then("options").then(&option.name);
        let is_list = matches!(option.grammar, Grammar::List { .. });
        if option.required
            && option.guards.is_none()
            && (value.is_empty() || is_list && value.trim().is_empty())
        {
            let message = format!(
                "this option is empty, but the plugin `{}` requires a value",
                manifest.name
            );
            return Some(Problem::error(path, message).hint(option.description.as_str()));
        }
        let grammar_error = option.grammar.check(value).err()?;
        let hint = match &grammar_error.suggestion {
            Some((configured, called, known)) => {
                nearest_name_hint(configured, called, known.iter().map(String::as_str))
            }
            None => option.description.clone(),
        };
        let is_needed = option.required
            || option.essential
            || option.guards.is_some()
            || (option.name == "id" && needs_id);
        let problem = if is_needed && !option.grammar.has_valid_alternative(value) {
            Problem::error(path, grammar_error.to_string())
        } else {
            Problem::mistake(path, grammar_error.to_string())
        };
        Some(problem.hint(hint))
    });
    problems.collect()
}

/// Runs a sample delivery through the plugin. This detects inconsistent options, with which genuine deliveries would be
/// rejected permanently.
pub(super) fn run_trial(
    source: &SourceSettings,
    ready: &ReadySource,
    path: &KeyPath,
    trials: &PassedTrials,
) -> Option<Problem> {
    if has_unapproved_key_set(source, ready) {
        let message = "keys may not be fetched from this URL";
        let hint = "the URL must be allowed by both the source's `key_hosts` and those of the plugin or preset";
        return Some(Problem::error(path.then("options").then("jwks"), message).hint(hint));
    }
    match trials.run(source, ready) {
        TrialResult::Passed | TrialResult::Unknown => None,
        TrialResult::Misconfigured(message) => Some(misconfiguration_problem(
            &message,
            ready.plugin.manifest(),
            path,
        )),
        TrialResult::Rejected(reason) => {
            let message = format!(
                "the plugin rejects its own sample, signed with this source's secrets: {reason}"
            );
            let hint = "`hookgate send` repeats this test; genuine deliveries may be rejected for the same reason";
            Some(Problem::warning(path.clone(), message).hint(hint))
        }
        TrialResult::Handshake { option, is_signed } => {
            let hint = "add a condition to `challenge_if` that only the handshake meets, such as `method=GET`, \
                `json:/type=ping`, or `body=` for an empty body";
            let path = path.then("options").then(option);
            let problem = if is_signed {
                Problem::error(
                    path,
                    "a sample event is mistaken for a handshake, so such events would get 200 and be lost",
                )
            } else {
                Problem::mistake(
                    path,
                    "a sample event is mistaken for a handshake if a proxy drops its signature: such events get 200 and are lost",
                )
            };
            Some(problem.hint(hint))
        }
        TrialResult::Failed(fault) => {
            let message = format!("the plugin's sample would get 500: {fault}");
            let hint = "genuine deliveries may fail in the same way: check the source's settings and the limits in \
                `[plugins]`";
            Some(Problem::warning(path.clone(), message).hint(hint))
        }
    }
}

/// Returns whether the `jwks` option of a JSON Web Token plugin is a URL that the source is not allowed to fetch.
fn has_unapproved_key_set(source: &SourceSettings, ready: &ReadySource) -> bool {
    let is_approved = |url: &str| match &ready.setup.remote {
        Some(remote) => remote.is_approved(url),
        // Commands that fetch no keys have no `remote`, even if hosts are approved.
        None => !source.key_hosts.is_empty(),
    };
    let non_empty_option = |name: &str| {
        ready
            .setup
            .options
            .get(name)
            .filter(|text| !text.is_empty())
    };
    let url = non_empty_option("algorithms").and(non_empty_option("jwks"));
    url.is_some_and(|url| url.starts_with("http") && !is_approved(url))
}

/// Converts a plugin's configuration error into a problem. The message usually starts with the name of the invalid key.
fn misconfiguration_problem(words: &str, manifest: &Manifest, path: &KeyPath) -> Problem {
    let (key, message) = words.split_once(' ').unwrap_or((words, "is invalid"));
    let options = path.then("options");
    if manifest.options.iter().any(|option| option.name == key) {
        Problem::error(options.then(key), format!("this option {message}"))
    } else if key == "public_url" {
        Problem::error(path.then(key), format!("this key {message}"))
    } else {
        Problem::error(options, format!("{key} {message}"))
    }
}

/// If `found` is an error and `known` has a warning for the same key, removes the warning so that the mistake is
/// reported only once. The error inherits the warning's hint if it has none.
pub(super) fn merge_with_warning(mut found: Problem, known: &mut Vec<Problem>) -> Problem {
    let is_same = |known: &Problem| known.severity == Severity::Warning && known.path == found.path;
    if let (Severity::Error, Some(at)) = (found.severity, known.iter().position(is_same)) {
        let warning = known.remove(at);
        found.hint = found.hint.or(warning.hint);
    }
    found
}
