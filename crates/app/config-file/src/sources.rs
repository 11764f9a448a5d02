//! Builds the snapshot of all sources from the settings, plugins and secrets. This is the second stage of validation.
//!
//! A source with an error is included in the snapshot as unavailable, with the reason, and does not affect other
//! sources. Callers that only validate use the returned problems.

mod handshakes;
mod migration;
mod options;
mod payloads;
mod plugins;
mod previous;
mod secrets;
mod signatures;
mod trials;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use hookgate_ingest::tenants::{
    ReadySource, RejectionRate, SenderRules, Source, SourcePolicy, TenantQuota, Tenants,
    UnavailableSource,
};
use hookgate_plugin_host::keys::{HostPattern, KeyCache, RemoteKeys};
use hookgate_plugin_host::manifest::{Evidence, OptionSpec, SecretKind, SecretSpec};
use hookgate_plugin_host::{Manifest, Plugin, SourceSetup};
use hookgate_telemetry::Telemetry;

use super::LoadedConfig;
use super::Role;
use super::policy::{self, ProviderFacts};
use super::problem::{KeyPath, Problem, Problems, Severity, nearest_name_hint};
use super::secret::Environment;
use super::settings::{Settings, SourceSettings};
use secrets::SourceSecrets;

pub use migration::migrate_source;
pub use options::must_be_set;
pub use plugins::PluginCatalog;
pub use previous::PreviousSources;
pub use trials::PassedTrials;

impl LoadedConfig {
    /// Builds the snapshot of all sources and returns it with their problems. A source with an error is marked
    /// unavailable.
    pub fn tenants(
        &self,
        plugins: &impl PluginCatalog,
        environment: &impl Environment,
        telemetry: &Telemetry,
        keys: Option<&Arc<KeyCache>>,
    ) -> (Tenants, Problems) {
        let context = SourceContext { keys, telemetry };
        self.tenants_after(&PreviousSources::default(), plugins, environment, &context)
    }

    /// Like [`Self::tenants`], but keeps the previous sources that have not changed.
    pub fn tenants_after(
        &self,
        previous: &PreviousSources<'_>,
        plugins: &impl PluginCatalog,
        environment: &impl Environment,
        context: &SourceContext<'_>,
    ) -> (Tenants, Problems) {
        let mut sources = Vec::new();
        let mut changed_sources = Vec::new();
        for settings in self.settings.sources.iter() {
            match previous.find_unchanged_source(settings, plugins, environment) {
                Some(source) => sources.push(source),
                None => changed_sources.push(settings),
            }
        }
        let (built, problems) = self.build_sources(
            changed_sources.iter().copied(),
            plugins,
            environment,
            context,
        );
        for (mut source, settings) in built.into_iter().zip(changed_sources) {
            source.quota = previous.quota(settings).unwrap_or(source.quota);
            sources.push(Arc::new(source));
        }
        let tenants: Tenants = sources.into_iter().collect();
        let bindings = super::accounts::bindings(&self.settings.accounts, &tenants);
        (
            tenants.with_file_bindings(bindings),
            self.with_line_numbers(problems),
        )
    }

    /// Builds these sources, which need not be in the file.
    pub fn build_sources<'a>(
        &self,
        sources: impl IntoIterator<Item = &'a SourceSettings>,
        plugins: &impl PluginCatalog,
        environment: &impl Environment,
        context: &SourceContext<'_>,
    ) -> (Vec<Source>, Problems) {
        let mut problems = self.problems.none();
        let mut quotas = BTreeMap::new();
        let own_trials = PassedTrials::default();
        let trials = plugins.passed_trials().unwrap_or(&own_trials);
        let mut build_source = |settings: &SourceSettings| {
            let (mut state, mut policy, mut found) = prepare(
                settings,
                &self.settings,
                plugins,
                environment,
                context,
                trials,
            );
            if let Some(recovery) = &settings.recovery {
                policy.recovery = Some(recovery.read(&settings.path(), environment, &mut found));
                // Each reload reads the credential again.
                if let Ok(ready) = &mut state {
                    ready.secrets_digest = None;
                }
            }
            problems.add_all(found);
            let metrics = context.telemetry.source(&settings.tenant, &settings.name);
            let tenant = settings.tenant.clone();
            let name = settings.name.clone();
            let quota = quotas.entry(tenant.to_string());
            let quota = quota.or_insert_with(|| Arc::new(TenantQuota::new(settings.limits)));
            Source {
                quota: Arc::clone(quota),
                tenant,
                name,
                state,
                policy,
                metrics,
                tenant_version: 0.into(),
            }
        };
        let sources = sources.into_iter().map(&mut build_source).collect();
        (sources, problems)
    }
}

/// Services that all sources share.
pub struct SourceContext<'a> {
    /// The cache of keys that are fetched from URLs.
    pub keys: Option<&'a Arc<KeyCache>>,
    /// The metrics to which the sources are added.
    pub telemetry: &'a Telemetry,
}

type PreparedSource = (
    Result<ReadySource, UnavailableSource>,
    SourcePolicy,
    Vec<Problem>,
);

fn prepare(
    source: &SourceSettings,
    settings: &Settings,
    plugins: &impl PluginCatalog,
    environment: &impl Environment,
    context: &SourceContext<'_>,
    trials: &PassedTrials,
) -> PreparedSource {
    let path = source.path();
    let Some(plugin) = plugins.plugin(&source.plugin) else {
        let mut problems =
            vec![plugins.missing_plugin_problem(&source.plugin, path.then("plugin"))];
        problems.extend(secrets::unreadable_secret_errors(
            source,
            environment,
            &path,
        ));
        let policy = policy::policy(source, &ProviderFacts::default(), &settings.timing);
        return (Err(unavailable_source(&problems)), policy, problems);
    };
    let manifest = plugin.manifest();
    let provider = ProviderFacts::from_manifest(manifest);
    let mut policy = policy::policy(source, &provider, &settings.timing);
    let mut problems = check_manifest(source, manifest, &policy, &path);
    problems.extend(payloads::apply(&mut policy, source, manifest, settings));
    let mut options = with_defaults(manifest, source);
    problems.extend(super::accounts::check(
        source,
        (manifest, &options),
        policy.spills,
        settings,
    ));
    problems.extend(parking_store_problems(source, settings));
    let secrets = secrets::read(source, manifest, environment, &path, &mut problems);
    problems.extend(policy::check(source, &policy, &provider, &settings.timing));
    let senders = source
        .senders
        .rules(&path, settings.is_tls, environment)
        .map_err(|problem| problems.push(problem))
        .unwrap_or_default();
    let errors: Vec<_> = problems
        .iter()
        .filter(|p| p.severity == Severity::Error)
        .collect();
    if !errors.is_empty() {
        let mut specs = manifest.options.iter();
        let unavailable = UnavailableSource {
            is_forgeable: specs.any(|option| options::unguarded_risk(source, option).is_some()),
            ..unavailable_source(errors)
        };
        return (Err(unavailable), policy, problems);
    }
    options.extend(key_names(source, manifest, &options, environment));
    let digest = secrets.digest;
    let mut ready = ready_source(
        source,
        Arc::clone(&plugin),
        secrets,
        senders,
        options,
        context,
    );
    let found = options::run_trial(source, &ready, &path, trials)
        .map(|found| options::merge_with_warning(found, &mut problems));
    // Each reload repeats warnings, and reads certificate authorities again.
    let is_reusable = problems.is_empty() && found.is_none() && ready.senders.certificate.is_none();
    ready.secrets_digest = is_reusable.then_some(digest);
    let state = match &found {
        Some(error) if error.severity == Severity::Error => Err(unavailable_source([error])),
        _ => Ok(ready),
    };
    problems.extend(found);
    (state, policy, problems)
}

/// Warns of the keys whose state is kept in the parking store, if the gateway has none.
fn parking_store_problems(source: &SourceSettings, settings: &Settings) -> Vec<Problem> {
    let sections = &settings.worker.sections;
    let hint = match sections.parking_directory() {
        Some(_) if !sections.delivers() => {
            "add a destination, or set the workers' `parking.table` or `parking.database` here too"
        }
        Some(_) if settings.role == Role::Gateway => {
            "omit `--role`, or set `parking.table` or `parking.database`"
        }
        _ => return Vec::new(),
    };
    let message = |effect| format!("the gateway has no parking store, so {effect}");
    let silence = source.expect_every.map(|_| {
        let effect = "it sends no notification, counts only its own events, and starts the time again at a restart";
        Problem::warning(source.path().then("expect_every"), message(effect))
    });
    let recovery = source.recovery.as_ref().map(|_| {
        Problem::mistake(
            source.path().then("recover"),
            message("it recovers nothing"),
        )
    });
    let problems = silence.into_iter().chain(recovery);
    problems.map(|problem| problem.hint(hint)).collect()
}

pub(crate) fn unavailable_source<'a>(
    errors: impl IntoIterator<Item = &'a Problem>,
) -> UnavailableSource {
    let reason = |error: &Problem| match &error.hint {
        Some(hint) if hint.starts_with("did you mean") => {
            format!("{error} ({})", hint.lines().next().unwrap_or_default())
        }
        _ => error.to_string(),
    };
    let reasons: Vec<_> = errors.into_iter().map(reason).collect();
    UnavailableSource {
        reason: reasons.join("; "),
        is_forgeable: false,
    }
}

fn ready_source(
    source: &SourceSettings,
    plugin: Arc<dyn Plugin>,
    secrets: SourceSecrets,
    senders: SenderRules,
    options: BTreeMap<String, String>,
    context: &SourceContext<'_>,
) -> ReadySource {
    let signature_headers = plugin.manifest().signature_headers(&options);
    let kept_signatures = source
        .keep_signature
        .then(|| signatures::kept_signatures(plugin.manifest(), &options));
    let identity = policy::identity_rules(plugin.manifest(), &options, source);
    let does_sign = source.sign_challenges && signs_challenges(plugin.manifest(), &options);
    let challenge = plugin.manifest().challenge.clone().filter(|_| does_sign);
    let approved_hosts = source.key_hosts.clone();
    let certificates = plugin.manifest().certificates.clone();
    let manifest_hosts = plugin.manifest().key_hosts.iter();
    let manifest_hosts = manifest_hosts
        .filter_map(|host| HostPattern::new(host))
        .collect();
    let remote_keys = context.keys.filter(|_| !approved_hosts.is_empty());
    let label = format!("/{}/{}", source.tenant, source.name);
    let remote_keys = remote_keys.map(|keys| {
        RemoteKeys::new(
            Arc::clone(keys),
            &label,
            approved_hosts,
            manifest_hosts,
            certificates,
        )
    });
    let setup = SourceSetup {
        label,
        keys: secrets.keys,
        odd_secrets: secrets.oddities,
        options,
        public_url: source.public_url.clone(),
        remote: remote_keys,
        signed_body: source.signed_body.unwrap_or(plugin.manifest().signed_body),
        challenge,
        // This limits decompression before authentication, so the provider's default does not raise it.
        max_body: source.max_body,
        lines: Some(Box::new(context.telemetry.log_limiter())),
    };
    ReadySource {
        plugin,
        setup: Arc::new(setup),
        senders,
        signature_headers,
        kept_signatures,
        identity,
        long_until: AtomicU64::default(),
        rejections: RejectionRate::default(),
        secrets_digest: None,
    }
}

/// Returns the options that the plugin receives: the source's options merged over the manifest's defaults. A preset's
/// options are among those defaults.
pub(super) fn with_defaults(
    manifest: &Manifest,
    source: &SourceSettings,
) -> BTreeMap<String, String> {
    let configured_options = &source.options;
    let defaults = manifest.options.iter().filter_map(|option| {
        let default = option.default.clone()?;
        Some((option.name.clone(), default))
    });
    let configured_options = configured_options
        .iter()
        .map(|(name, value)| (name.clone(), value.clone()));
    defaults.chain(configured_options).collect()
}

/// Computes the options that the manifest declares with `names_of`, unless they are already set. Each lists the key
/// names found in the values of one secret.
fn key_names(
    source: &SourceSettings,
    manifest: &Manifest,
    configured: &BTreeMap<String, String>,
    environment: &impl Environment,
) -> BTreeMap<String, String> {
    let names = |secret: &str| {
        let key_form = manifest
            .secret(secret)
            .map(|spec| spec.form)
            .unwrap_or_default();
        let key_form = source.key_forms.get(secret).copied().unwrap_or(key_form);
        let values = source.secrets.get(secret).into_iter().flatten();
        let values = values.filter_map(|at| at.read(environment).ok());
        let names = values.filter_map(|value| key_form.name_of(value.expose()).map(str::to_owned));
        names.collect::<Vec<_>>().join(" ")
    };
    let options = manifest.options.iter();
    let options = options.filter(|option| !configured.contains_key(&option.name));
    let names_by_option =
        options.filter_map(|option| Some((option.name.clone(), names(option.names_of.as_ref()?))));
    names_by_option
        .filter(|(_, names)| !names.is_empty())
        .collect()
}

/// Checks the source against the manifest, and reports missing, unknown and invalid settings.
fn check_manifest(
    source: &SourceSettings,
    manifest: &Manifest,
    policy: &SourcePolicy,
    path: &KeyPath,
) -> Vec<Problem> {
    let plugin = &manifest.name;
    let mut problems = Vec::new();
    if manifest.needs_public_url && source.public_url.is_none() {
        let message = format!(
            "this key is required, because the provider of `{plugin}` signs the URL that it calls"
        );
        problems.push(
            Problem::error(path.then("public_url"), message)
                .hint("write the URL exactly as it is registered with the provider"),
        );
    }
    if manifest.evidence == Some(Evidence::Experimental) {
        let message = format!("`{plugin}` is experimental: its scheme could not be confirmed");
        let hint = format!(
            "test it with a real delivery; `hookgate plugin inspect {plugin}` shows which details are uncertain"
        );
        problems.push(Problem::note(path.then("plugin"), message).hint(hint));
    }
    problems.extend(check_key_hosts(source, manifest, path));
    let options = with_defaults(manifest, source);
    let does_sign = signs_challenges(manifest, &options);
    if does_sign && !source.sign_challenges {
        let message = format!(
            "the provider of `{plugin}` verifies the endpoint with a handshake, which will be rejected because the \
             response must contain a MAC"
        );
        let hint = "set `sign_challenges = true` to sign these responses with the source's secret";
        problems.push(Problem::mistake(path.then("sign_challenges"), message).hint(hint));
    }
    problems.extend(options::missing_options(source, manifest, path));
    problems.extend(options::unknown_options(source, manifest, path));
    problems.extend(options::invalid_options(&options, manifest, policy, path));
    problems.extend(handshakes::check(source, &options, manifest, path));
    if source.keep_signature {
        problems.extend(signatures::check(manifest, &options, path));
    }
    let id = source.options.get("id").map(String::as_str);
    if needs_repeat(manifest, id) && source.repeat.is_none() {
        let message = "this key is required, because without `options.id` a retry looks like a new event with equal content";
        let hint = "set `options.id` to the location of the event's id, such as \"json:/id\"; or set `repeat` to \"deliver\" if \
            equal deliveries can be separate events, or to \"duplicate\" if they are always retries";
        problems.push(
            Problem::error(path.then("repeat"), message)
                .hint(hint)
                .preventing_start(),
        );
    }
    problems.extend(missing_secrets(source, manifest, path));
    let known_secrets = || manifest.secrets.iter().map(|secret| secret.name.as_str());
    for name in source
        .secrets
        .keys()
        .filter(|name| manifest.secret(name).is_none())
    {
        let message = format!("the plugin `{plugin}` has no secret of that name");
        let problem = Problem::error(path.then("secrets").then(name), message);
        problems.push(problem.hint(nearest_name_hint(name, "its secrets", known_secrets())));
    }
    problems
}

/// Returns whether the response to a handshake contains a MAC. If the plugin has an `answer` option, this depends on
/// whether the option contains `{mac}`.
fn signs_challenges(manifest: &Manifest, options: &BTreeMap<String, String>) -> bool {
    let has_answer_option = manifest.options.iter().any(|known| known.name == "answer");
    let answer_template = options
        .get("answer")
        .map(String::as_str)
        .unwrap_or_default();
    manifest.challenge.is_some() && (!has_answer_option || answer_template.contains("{mac}"))
}

/// Returns whether a source must set `repeat`, because neither the provider nor its option `id` says what an event is.
pub fn needs_repeat(manifest: &Manifest, id: Option<&str>) -> bool {
    let option = manifest.options.iter().find(|option| option.name == "id");
    let id = id.or(option.and_then(|option| option.default.as_deref()));
    manifest.is_generic() && !manifest.thin && id.is_none_or(|id| id.trim().is_empty())
}

/// Checks `key_hosts`. Reports hosts that the plugin does not list, and an empty list if the plugin needs to fetch
/// keys.
fn check_key_hosts(source: &SourceSettings, manifest: &Manifest, path: &KeyPath) -> Vec<Problem> {
    let plugin = &manifest.name;
    let path = path.then("key_hosts");
    let manifest_hosts: Vec<_> = manifest
        .key_hosts
        .iter()
        .filter_map(|host| HostPattern::new(host))
        .collect();
    let host_list = manifest.key_hosts.join("\", \"");
    let is_token = |name: &String| {
        manifest
            .secret(name)
            .is_some_and(|it| it.kind == SecretKind::Token)
    };
    if source.key_hosts.is_empty()
        && !manifest_hosts.is_empty()
        && source.secrets.keys().all(is_token)
    {
        let message = format!(
            "this key is missing, but the plugin `{plugin}` must fetch keys to verify signatures"
        );
        let hint = format!(
            "write it as key_hosts = [\"{host_list}\"], or list only the hosts that you use"
        );
        // A plugin may accept an optional token instead of a signature.
        let is_required = |name: &String| manifest.secret(name).is_some_and(|spec| spec.required);
        let problem = if source.secrets.keys().all(is_required) {
            Problem::error(path, message)
        } else {
            Problem::warning(path, message)
        };
        return vec![problem.hint(&hint)];
    }
    let is_named = |host: &&HostPattern| !manifest_hosts.iter().any(|known| known.covers(host));
    let foreign_hosts = source.key_hosts.iter().filter(is_named);
    let problem = |host: &HostPattern| {
        let message = format!("the plugin `{plugin}` does not fetch keys from {host}");
        let hint = match host_list.as_str() {
            "" => "the plugin does not fetch any keys".into(),
            all => format!("the plugin fetches keys from \"{all}\""),
        };
        Problem::error(path.clone(), message).hint(&hint)
    };
    foreign_hosts.map(problem).collect()
}

fn missing_secrets(
    source: &SourceSettings,
    manifest: &Manifest,
    path: &KeyPath,
) -> impl Iterator<Item = Problem> {
    let unset_secrets = manifest
        .secrets
        .iter()
        .filter(|secret| secret.required && !source.secrets.contains_key(&secret.name));
    let errors = unset_secrets.map(|secret| {
        let path = path.then("secrets").then(&secret.name);
        let example = format!("secrets.{} = [\"env:NAME\"]", secret.name);
        missing_setting_error(path, &manifest.name, &secret.description, &example)
    });
    errors.chain(check_any_secret_set(source, manifest, path))
}

/// Checks that at least one secret is configured if all of the plugin's secrets are optional. No secret is needed if
/// the plugin fetches keys, or if the source sets an option that replaces secrets.
fn check_any_secret_set(
    source: &SourceSettings,
    manifest: &Manifest,
    path: &KeyPath,
) -> Option<Problem> {
    let specs = &manifest.secrets;
    let is_served = |spec: &SecretSpec| spec.required || source.secrets.contains_key(&spec.name);
    let fetches_keys = !manifest.key_hosts.is_empty();
    let configured = |option: &OptionSpec| source.options.contains_key(&option.name);
    let mut secret_replacements = manifest.options.iter().filter(|o| o.replaces_secrets);
    if secret_replacements.any(configured)
        || fetches_keys
        || specs.is_empty()
        || specs.iter().any(is_served)
    {
        return None;
    }
    let names: Vec<_> = specs.iter().map(|spec| spec.name.as_str()).collect();
    let names = names.join("`, `");
    let message = format!(
        "the plugin `{}` needs at least one of `{names}`",
        manifest.name
    );
    let hint = format!("write it as secrets.{} = [\"env:NAME\"]", specs[0].name);
    Some(Problem::error(path.then("secrets"), message).hint(hint))
}

/// Creates the error for a required secret or option that the source does not set.
fn missing_setting_error(path: KeyPath, plugin: &str, description: &str, example: &str) -> Problem {
    let message = format!("this key is required by the plugin `{plugin}`");
    let hint = format!("{description}\nwrite it as {example}");
    Problem::error(path, message).hint(hint.trim_start())
}
