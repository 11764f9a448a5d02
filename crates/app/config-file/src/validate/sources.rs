//! Validates the sources as far as possible without their plugins and secrets.

use std::path::Path;

use hookgate_config::schema::{Ordering, Redelivery, Source, parse_display_name};
use hookgate_ingest::tenants::{SourceHistory, TenantLimits};
use hookgate_message::Name;
use hookgate_plugin_host::json::is_pointer;
use hookgate_plugin_host::keys::HostPattern;
use hookgate_plugin_host::ordering::KeyLocator;

use super::{fixed_ttl, public_url};
use crate::accounts::AccountSetting;
use crate::problem::{KeyPath, Problem, Problems};
use crate::recover::UnreadRecovery;
use crate::senders::SenderSettings;
use crate::settings::{DEFAULT_TIME_TOLERANCE, SourceSettings, source_path};
use crate::units::Ttl;
use crate::{Config, SecretRefs};

/// The maximum number of JSON pointers in `search`.
const MAX_SEARCH_FIELDS: usize = 16;

pub(super) fn sources(
    config: &Config,
    directory: &Path,
    problems: &mut Problems,
) -> Vec<SourceSettings> {
    let mut all_sources = Vec::new();
    for (tenant, tenant_config) in &config.tenants {
        let tenant_path = KeyPath::new(&["tenants", tenant]);
        if let Some(Err(message)) = tenant_config
            .display_name
            .as_deref()
            .map(parse_display_name)
        {
            problems.add_new(Problem::error(tenant_path.then("display_name"), message));
        }
        let tenant_name = validate_name(
            tenant,
            &tenant_path,
            "; put any other text in `display_name`",
            problems,
        );
        for (source, written) in &tenant_config.sources {
            let path = source_path(tenant, source);
            // Check this before the name, which may add an error at the same path. A source that could not be parsed is
            // skipped, because further errors would only be consequences.
            if !problems.has_error_at(&path) {
                check_source(written, &path, problems);
                check_ordering_key(written, path.then("ordering_key"), problems);
                if let Some(Err(error)) = written.account.as_deref().map(AccountSetting::parse) {
                    problems.add_new(Problem::error(path.then("account"), error.to_string()));
                }
                check_search_fields(&written.search, &path.then("search"), problems);
            }
            if let Some(url) = &written.public_url {
                let route = format!("/in/{tenant}/{source}");
                let url_problem = public_url::check(url, &route, path.then("public_url"));
                problems.add_all(url_problem.into_iter().collect());
            }
            let source_name = validate_name(source, &path, "", problems);
            if let (Some(tenant), Some(name)) = (&tenant_name, source_name) {
                let default_ttl = config.store.claim_ttl;
                let recovery = UnreadRecovery::new(written, &path, directory, problems);
                let settings = source_settings(
                    tenant.clone(),
                    name,
                    written,
                    (
                        default_ttl,
                        crate::limits::effective_limits(&tenant_config.limits, &config.limits),
                    ),
                    SenderSettings::new(written, &path, directory, problems),
                    directory,
                );
                all_sources.push(SourceSettings {
                    recovery,
                    ..settings
                });
            }
        }
    }
    all_sources
}

/// Checks a name. `advice` is appended to the hint.
fn validate_name(
    text: &str,
    path: &KeyPath,
    advice: &str,
    problems: &mut Problems,
) -> Option<Name> {
    let name = Name::new(text);
    if name.is_none() {
        let hint = format!(
            "use at most 63 lower-case letters, digits and hyphens, and do not start with a hyphen{advice}"
        );
        problems.add_new(
            Problem::error(path.clone(), format!("{text:?} is not a valid name")).hint(hint),
        );
    }
    name
}

fn check_source(source: &Source, path: &KeyPath, problems: &mut Problems) {
    match source.plugin.as_deref() {
        None => problems.add_new(
            Problem::error(path.then("plugin"), "this key is required")
                .hint("set it to the name of the provider's plugin"),
        ),
        Some("") => problems.add_new(Problem::error(
            path.then("plugin"),
            "the plugin's name is empty",
        )),
        Some(_) => {}
    }
    for name in source
        .key_forms
        .keys()
        .filter(|name| !source.secrets.contains_key(*name))
    {
        let secret = path.then("secrets").then(name);
        // The secret may be missing only because its entry was invalid, which has already been reported.
        if !problems.has_error_at(&secret) && !problems.has_error_at(&path.then("secrets")) {
            let path = path.then("key_forms").then(name);
            problems.add_new(Problem::error(
                path,
                format!("the source has no secret {name:?}"),
            ));
        }
    }
    for host in source
        .key_hosts
        .iter()
        .filter(|host| HostPattern::new(host).is_none())
    {
        problems.add_new(
            Problem::error(
                path.then("key_hosts"),
                format!("{host:?} is not a valid host name"),
            )
            .hint("omit the scheme and port; only labels before the last two may be `*`"),
        );
    }
    for (key, time) in [
        ("max_age", source.max_age),
        ("content_ttl", source.content_ttl),
        ("expect_every", source.expect_every),
    ] {
        if time.is_some_and(|time| time.0.is_zero()) {
            problems.add_new(Problem::error(
                path.then(key),
                "the value must be greater than zero",
            ));
        }
    }
}

fn check_ordering_key(source: &Source, path: KeyPath, problems: &mut Problems) {
    match source.ordering_key.as_deref().map(KeyLocator::parse) {
        Some(Err(error)) => problems.add_new(Problem::error(path, error.to_string())),
        Some(Ok(Some(_))) if source.ordering != Ordering::Key => {
            problems.add_new(Problem::warning(
                path,
                "the ordering key has no effect on the order unless `ordering` is \"key\"",
            ));
        }
        _ => {}
    }
}

fn check_search_fields(pointers: &[String], path: &KeyPath, problems: &mut Problems) {
    if pointers.len() > MAX_SEARCH_FIELDS {
        let message = format!("the list must not have more than {MAX_SEARCH_FIELDS} pointers");
        return problems.add_new(Problem::error(path.clone(), message));
    }
    for pointer in pointers
        .iter()
        .filter(|pointer| pointer.is_empty() || !is_pointer(pointer))
    {
        let problem = Problem::error(path.clone(), format!("{pointer:?} is not a JSON pointer"));
        problems
            .add_new(problem.hint("start each name with a slash, as in \"/data/object/customer\""));
    }
}

fn source_settings(
    tenant: Name,
    name: Name,
    source: &Source,
    (default_ttl, limits): (Ttl, TenantLimits),
    senders: SenderSettings,
    directory: &Path,
) -> SourceSettings {
    let resolve_paths = |refs: &SecretRefs| refs.0.iter().map(|at| at.below(directory)).collect();
    SourceSettings {
        tenant,
        name,
        limits,
        senders,
        plugin: source.plugin.clone().unwrap_or_default(),
        secrets: source
            .secrets
            .iter()
            .map(|(name, refs)| (name.clone(), resolve_paths(refs)))
            .collect(),
        key_forms: source.key_forms.clone(),
        public_url: source.public_url.clone(),
        options: source
            .options
            .iter()
            .map(|(name, value)| (name.clone(), option_to_text(value)))
            .collect(),
        ordering: source.ordering,
        ordering_key: source
            .ordering_key
            .as_deref()
            .and_then(|text| KeyLocator::parse(text).ok()?),
        account: source
            .account
            .as_deref()
            .and_then(|text| AccountSetting::parse(text).ok()?),
        expect_every: source.expect_every.map(|time| time.0),
        recovery: None,
        signed_body: source.signed_body,
        max_age: source.max_age.map(|time| time.0),
        max_future: source
            .max_future
            .map_or(DEFAULT_TIME_TOLERANCE, |time| time.0),
        no_event_id: source.no_event_id,
        same_id_other_body: source.same_id_other_body,
        repeat: source.repeat,
        in_flight: source.in_flight,
        claim_outage: source.claim_outage,
        overload: source.overload,
        max_body: source.max_body.map(|size| size.0),
        redelivery: source.redelivery == Some(Redelivery::Forward),
        redelivery_after: source.redelivery_after.map(|time| time.0),
        claim_ttl: fixed_ttl(source.claim_ttl.unwrap_or(default_ttl)),
        content_ttl: source.content_ttl.map(|time| time.0),
        key_hosts: source
            .key_hosts
            .iter()
            .filter_map(|host| HostPattern::new(host))
            .collect(),
        sign_challenges: source.sign_challenges,
        allow_weak_key: source.allow_weak_key,
        keep_signature: source.keep_signature,
        history: SourceHistory {
            is_metadata_only: source.store_bodies == Some(false),
            fields: source.search.clone(),
        },
    }
}

fn option_to_text(value: &toml::Value) -> String {
    match value {
        toml::Value::String(text) => text.clone(),
        other => toml_to_json(other).to_string(),
    }
}

/// Converts a TOML value to JSON. Using the value's `Serialize` implementation would turn a date into a table.
fn toml_to_json(value: &toml::Value) -> serde_json::Value {
    match value {
        toml::Value::String(text) => text.as_str().into(),
        toml::Value::Integer(number) => (*number).into(),
        toml::Value::Float(number) => (*number).into(),
        toml::Value::Boolean(truth) => (*truth).into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(list) => list.iter().map(toml_to_json).collect(),
        toml::Value::Table(table) => table
            .iter()
            .map(|(key, value)| (key.clone(), toml_to_json(value)))
            .collect(),
    }
}
