//! Applies and checks a source's `keep_signature` key.

use std::collections::BTreeMap;

use hookgate_ingest::signatures::{KeptSignatures, is_credential};
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::delivery::EventPart;
use hookgate_plugin_host::manifest::SecretKind;

use crate::policy::ProviderFacts;
use crate::problem::{KeyPath, Problem};

/// Finds the places that the `token` option names.
pub(super) fn kept_signatures(
    manifest: &Manifest,
    options: &BTreeMap<String, String>,
) -> KeptSignatures {
    let token = options.get("token").map_or("", String::as_str);
    let option = manifest
        .options
        .iter()
        .find(|option| option.name == "token");
    let headers = option
        .into_iter()
        .flat_map(|option| option.grammar.headers(token));
    let parameters = token
        .split('|')
        .filter_map(|location| location.strip_prefix("query:"));
    KeptSignatures {
        token_headers: headers.filter_map(|name| name.parse().ok()).collect(),
        token_parameters: parameters.map(str::to_owned).collect(),
    }
}

/// Warns if an application will not be able to verify the kept signature.
pub(super) fn check(
    manifest: &Manifest,
    options: &BTreeMap<String, String>,
    source: &KeyPath,
) -> Option<Problem> {
    let is_set = |option| options.get(option).is_some_and(|value| !value.is_empty());
    let headers = manifest.signature_headers(options);
    let is_token_only = !manifest.secrets.is_empty()
        && manifest.key_hosts.is_empty()
        && manifest
            .secrets
            .iter()
            .all(|secret| secret.kind == SecretKind::Token);
    // The options of a generic plugin decide whether a time is signed, except that a JWT has its own expiry.
    let declares_option = |name| manifest.options.iter().any(|option| option.name == name);
    let has_timestamp = if declares_option("timestamp") {
        is_set("timestamp") || declares_option("algorithms")
    } else {
        ProviderFacts::from_manifest(manifest).signs_time()
    };
    let verify_ours = "remove this key, and make the application verify the signature of the destination's `secrets`";
    let (message, hint) = if is_token_only {
        (
            "this source is authenticated by a token, which is never kept",
            verify_ours,
        )
    } else if !headers.is_empty() && headers.iter().all(is_credential) {
        (
            "the provider uses the Authorization header, which is never kept",
            verify_ours,
        )
    } else if manifest
        .unsigned_parts(options)
        .into_iter()
        .any(|part| part == EventPart::Body)
    {
        (
            "the provider's signature does not cover the whole body, so anyone who reads a message can use it to forge events",
            verify_ours,
        )
    } else if has_timestamp {
        (
            "the provider's signature includes a timestamp, which will be too old after a retry or a replay: \
             libraries commonly reject it after 5 minutes",
            "if the library has a tolerance, set it above the worker's `retry.max_age`; or make the application \
             verify the signature of the destination's `secrets`, which is new for each attempt",
        )
    } else {
        return None;
    };
    Some(Problem::warning(source.then("keep_signature"), message).hint(hint))
}
