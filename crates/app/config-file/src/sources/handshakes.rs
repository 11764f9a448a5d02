//! Warns about handshake options that have no effect, or that do not distinguish handshakes from events.

use std::collections::BTreeMap;

use hookgate_plugin_host::{HANDSHAKE_OPTIONS, Manifest};

use crate::problem::{KeyPath, Problem};
use crate::settings::SourceSettings;

/// Checks the handshake options of a generic plugin or its preset. `options` includes the preset's values, which are
/// reported only if the source changes a handshake option.
pub(super) fn check(
    source: &SourceSettings,
    options: &BTreeMap<String, String>,
    manifest: &Manifest,
    path: &KeyPath,
) -> Vec<Problem> {
    let declares_option = |name: &str| manifest.options.iter().any(|it| it.name == name);
    let mut problems = Vec::new();
    if !declares_option("probe") {
        return problems;
    }
    let sets_option = |name: &str| source.options.contains_key(name);
    let value = |name: &str| options.get(name).map_or("", String::as_str);
    let mut warn = |option: &str, message: &str, hint: &str| {
        problems.push(Problem::warning(path.then("options").then(option), message).hint(hint));
    };
    let challenge = value("challenge");
    let conditions = value("challenge_if");
    let echoes_challenge =
        value("answer").contains("{challenge}") || value("answer").contains("{mac}");
    // An empty `challenge` is the way to disable a preset's handshake, so only a missing one is a mistake.
    if echoes_challenge && !options.contains_key("challenge") {
        warn(
            "answer",
            "this handshake response is never sent, because it needs a challenge and `challenge` is not set",
            "set `challenge` to the location of the value, such as `json:/challenge`",
        );
    } else if sets_option("answer") && !HANDSHAKE_OPTIONS.iter().any(|it| options.contains_key(*it))
    {
        warn(
            "answer",
            "this handshake response is never sent, because no option defines which requests are handshakes",
            "add `probe`, `challenge_if` or `challenge`; to set the response to events, use `accepted_answer`",
        );
    }
    let changes_challenge = sets_option("challenge") || sets_option("challenge_if");
    let is_in_header = challenge.split('|').any(|it| it.starts_with("header:"));
    if changes_challenge && is_in_header && conditions.is_empty() {
        warn(
            "challenge",
            "this header may also appear on events, so an authenticated POST that has it is queued, even if it is a handshake",
            "add a condition to `challenge_if` that only the handshake meets, such as `method=GET` or `json:/type=ping`",
        );
    }
    // Providers often omit a signature from a handshake, but a token is usually part of every request.
    if !declares_option("token") || declares_option("algorithms") {
        return problems;
    }
    let mut words = conditions.split_ascii_whitespace();
    let is_read_method =
        words.any(|it| matches!(it, "method=GET" | "method=HEAD" | "method=OPTIONS"));
    if changes_challenge
        && challenge.is_empty()
        && !conditions.is_empty()
        && !echoes_challenge
        && !is_read_method
        && value("challenge_signed") != "true"
    {
        warn(
            "challenge_if",
            "without `challenge`, these conditions may also match events, so a matching request that has the token is queued",
            "set `challenge`; or require a value that only the handshake has, such as `json:/type=ping`, and set \
             `challenge_signed = \"true\"`",
        );
    }
    if sets_option("probe")
        && value("probe")
            .split_ascii_whitespace()
            .any(|it| it == "POST")
    {
        warn(
            "probe",
            "a POST without a body may be an event, so it is queued if it has the token",
            "remove POST, unless the provider sends its probe without the token",
        );
    }
    problems
}
