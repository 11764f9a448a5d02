//! Converts the parsed configuration to [`Settings`], and collects every problem that can be found without plugins or
//! secrets.

mod api;
mod backends;
mod public_url;
mod sources;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use data_encoding::HEXLOWER_PERMISSIVE;
use hookgate_aws_client::AwsSettings;
use hookgate_net::fetch::FetchSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_plugin_host::SandboxLimits;
use hookgate_process::admin::TokenDirectories;
use hookgate_providers::registry::PinnedDigests;

use super::problem::{KeyPath, Problem, Problems, nearest_name_hint};
use super::settings::{
    PluginDirectory, Role, Settings, SourceSettings, WorkerQueue, WorkerSettings,
};
use super::units::Ttl;
use super::{Config, limits, listen, senders, sizes, tls};
use crate::worker::file::Payloads;

/// Validates the configuration and returns its settings. The settings must not be used if an error was added to
/// `problems`.
pub(super) fn validate(mut config: Config, directory: &Path, problems: &mut Problems) -> Settings {
    let aws_proxy = super::proxy::read("aws", config.aws.proxy.as_deref(), directory, problems);
    let worker = WorkerSettings::take(&mut config, directory, aws_proxy.clone());
    let config = &config;
    check_limits_not_zero(config, problems);
    let queue_region = config
        .queue
        .sqs
        .url
        .as_deref()
        .and_then(hookgate_aws_client::queue_region);
    let backend = backends::backend_settings(config, &worker.sections, directory, problems);
    let aws = AwsSettings {
        proxy: aws_proxy,
        ..config.aws.unchecked_settings(queue_region, directory)
    };
    let worker_queue = WorkerQueue::new(&backend.queue, &worker.sections);
    let payloads = match &config.payloads {
        Some(written) => written
            .location(directory, aws.clone())
            .map_err(|problem| problems.add_new(problem))
            .ok(),
        None => match worker_queue.database() {
            Some(database) => Some(PayloadLocation::Postgres {
                name: database.name().to_owned(),
                database: None,
            }),
            None => backend.queue_directory().map(Payloads::default_location),
        },
    };
    let server = &config.server;
    let settings = Settings {
        role: Role::All,
        admin_token_directories: TokenDirectories {
            queue: backend.queue_directory().map(Path::to_owned),
            parking: worker.sections.parking_directory(),
            configuration: Some(directory.to_owned()),
        },
        api: api::settings(config, &worker, directory, problems),
        worker_queue,
        worker,
        listen: address(&config.server.listen, "server", problems),
        admin_listen: address(&config.admin.listen, "admin", problems),
        admin_hosts: config.admin.hosts.clone(),
        admin_token: config.admin.token.as_ref().map(|at| at.below(directory)),
        idle_metrics: config.admin.idle_metrics,
        is_tls: server.tls_certificate.is_some()
            || !server.certificates.is_empty()
            || server.acme.is_some(),
        certificates: tls::certificates(config, directory, problems),
        acme: server
            .acme
            .as_ref()
            .map(|acme| acme.settings(&backend, directory, problems)),
        proxies: senders::trusted_proxies(server, problems),
        http: http_limits(config),
        drain_delay: config.server.drain_delay.0,
        plugin_directory: PluginDirectory::new(directory, config.plugins.directory.as_deref()),
        pins: pinned_digests(config, problems),
        watch: Some(config.plugins.watch.0).filter(|every| !every.is_zero()),
        plugin: plugin_limits(config, directory),
        backend,
        pressure: backends::pressure_limits(config, problems),
        consumers: listen::consumer_settings(config, directory, problems),
        fetch: fetch_settings(config, directory, problems),
        aws_endpoint: config.aws.endpoint.clone(),
        payloads,
        directory: directory.to_owned(),
        secrets_at: aws,
        secret_refresh: config.aws.secret_refresh(),
        claim_ttl: fixed_ttl(config.store.claim_ttl),
        timing: backends::timing(config, problems),
        tenant_retentions: limits::retentions(config),
        max_message: config.queue.max_message.0,
        sources: sources::sources(config, directory, problems).into(),
        accounts: super::accounts::validate_file_accounts(config, problems).into(),
    };
    validate_across_sections(config, &settings, problems);
    settings
}

fn validate_across_sections(config: &Config, settings: &Settings, problems: &mut Problems) {
    backends::check_store_ttl(config, &settings.timing, problems);
    if settings.payloads.is_none() {
        problems.add_all(sizes::size_limit_conflict(config).into_iter().collect());
    }
    validate_limits(config, settings, problems);
    limits::warn_of_unshared_rates(settings, problems);
    if settings.api.is_none() {
        check_queue_tenants(config, problems);
    }
    validate_related_settings(settings, problems);
    api::validate_related_settings(settings, problems);
    crate::worker_parts::validate(settings, problems);
}

/// Validates the sources and limits in `config`, which has only a tenant of the management API. The defaults come from `settings`.
pub(super) fn api_tenant(
    mut config: Config,
    settings: &Settings,
    problems: &mut Problems,
) -> Vec<SourceSettings> {
    let Some(api) = &settings.api else {
        return Vec::new();
    };
    limits::warn_of_separate_file(settings, &limits::parking_limits(&config), problems);
    (config.limits, config.store.claim_ttl) = (
        api.default_limits.clone(),
        settings.claim_ttl.map_or(Ttl::Auto, Ttl::Fixed),
    );
    validate_limits(&config, settings, problems);
    sources::sources(&config, &api.base, problems)
}

fn validate_limits(config: &Config, settings: &Settings, problems: &mut Problems) {
    // With a payload store, the limit of a source may exceed that of the server.
    let max_body = settings
        .payloads
        .as_ref()
        .map_or(settings.http.max_body, |_| usize::MAX);
    let tenants = config
        .tenants
        .iter()
        .map(|(name, tenant)| (name.as_str(), &tenant.limits));
    limits::validate(&config.limits, tenants, max_body, problems);
    let sections = &settings.worker.sections;
    if !sections.delivers() && sections.parking_directory().is_some() {
        limits::warn_of_unread_parking(config, problems);
    }
    let history = sections.unavailable_history();
    limits::validate_retention(
        config,
        history.map(|history| history.retention.max_age),
        problems,
    );
}

fn validate_related_settings(settings: &Settings, problems: &mut Problems) {
    let http = &settings.http;
    if http.memory_budget < http.max_body {
        let message = format!(
            "{} bytes is less than `server.max_body` ({} bytes): the largest body would always get 503",
            http.memory_budget, http.max_body
        );
        problems.add_new(Problem::error(
            KeyPath::new(&["server", "memory_budget"]),
            message,
        ));
    }
    if settings.listen == settings.admin_listen && settings.listen.port() != 0 {
        let message = "the address is the same as `server.listen`";
        problems.add_new(
            Problem::error(KeyPath::new(&["admin", "listen"]), message)
                .hint("give the admin listener a different port"),
        );
    }
    if settings.sources.is_empty() && settings.api.is_none() && !problems.has_errors() {
        let message = "there are no sources, so every delivery will get 404";
        problems.add_new(
            Problem::warning(KeyPath::new(&["tenants"]), message)
                .hint("add a section such as [tenants.TENANT.sources.SOURCE]"),
        );
    }
}

fn check_queue_tenants(config: &Config, problems: &mut Problems) {
    for (name, queue) in &config.queue.sqs.separate {
        for tenant in queue
            .tenants
            .iter()
            .filter(|tenant| !config.tenants.contains_key(*tenant))
        {
            let key_path = KeyPath::new(&["queue", "sqs", "separate", name, "tenants"]);
            let hint =
                nearest_name_hint(tenant, "tenants", config.tenants.keys().map(String::as_str));
            problems.add_new(
                Problem::mistake(key_path, format!("there is no tenant {tenant:?}")).hint(hint),
            );
        }
    }
}

fn fixed_ttl(ttl: Ttl) -> Option<Duration> {
    match ttl {
        Ttl::Auto => None,
        Ttl::Fixed(ttl) => Some(ttl),
    }
}

fn pinned_digests(config: &Config, problems: &mut Problems) -> PinnedDigests {
    let mut pins = PinnedDigests::new();
    for (name, text) in &config.plugins.pinned {
        let digest = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
        match digest.and_then(|digest| digest.try_into().ok()) {
            Some(digest) => {
                pins.insert(name.clone(), digest);
            }
            None => problems.add_new(
                Problem::error(
                    KeyPath::new(&["plugins", "pinned"]).then(name),
                    "the value is not a SHA-256 digest of 64 hexadecimal digits",
                )
                .hint("`sha256sum FILE` prints the digest"),
            ),
        }
    }
    pins
}

fn fetch_settings(config: &Config, directory: &Path, problems: &mut Problems) -> FetchSettings {
    let mut addresses = HashMap::new();
    for (host, text) in &config.fetch.addresses {
        let path = KeyPath::new(&["fetch", "addresses"]).then(host);
        match text.parse() {
            Ok(address) => {
                addresses.insert(host.to_ascii_lowercase(), address);
            }
            Err(_) => problems.add_new(
                Problem::error(path, format!("{text:?} is not an address and port"))
                    .hint("write it as \"10.0.0.1:443\" or \"[fd00::1]:443\""),
            ),
        }
    }
    let authorities = config.fetch.certificate_authorities.as_ref();
    FetchSettings {
        certificate_authorities: authorities.map(|path| directory.join(path)),
        addresses,
        proxy: super::proxy::read("fetch", config.fetch.proxy.as_deref(), directory, problems),
    }
}

/// Reports limits that are zero, which would block every request.
fn check_limits_not_zero(config: &Config, problems: &mut Problems) {
    let server = &config.server;
    let plugins = &config.plugins;
    let zero_checks = [
        ("server", "max_body", server.max_body() == 0),
        ("server", "max_header_bytes", server.max_header_bytes.0 == 0),
        ("server", "max_headers", server.max_headers == 0),
        (
            "server",
            "header_timeout",
            server.header_timeout.0.is_zero(),
        ),
        (
            "server",
            "idle_timeout",
            server.idle_timeout.is_some_and(|time| time.0.is_zero()),
        ),
        ("server", "body_timeout", server.body_timeout.0.is_zero()),
        ("server", "max_connections", server.max_connections == 0),
        ("server", "max_requests", server.max_requests == 0),
        ("plugins", "fuel", plugins.fuel == 0),
        ("plugins", "memory", plugins.memory.0 == 0),
        ("plugins", "wall_clock", plugins.wall_clock.0.is_zero()),
        ("plugins", "concurrent_calls", plugins.concurrent_calls == 0),
        ("plugins", "output", plugins.output.0 == 0),
        ("queue", "max_message", config.queue.max_message.0 == 0),
    ];
    for (section, key, _) in zero_checks.iter().filter(|(_, _, is_zero)| *is_zero) {
        let path = KeyPath::new(&[section, key]);
        problems.add_new(Problem::error(path, "the value must be greater than zero"));
    }
}

fn address(text: &str, section: &str, problems: &mut Problems) -> SocketAddr {
    text.parse().unwrap_or_else(|_| {
        let problem = Problem::error(
            KeyPath::new(&[section, "listen"]),
            format!("{text:?} is not an IP address and a port"),
        );
        problems
            .add_new(problem.hint(
                "write it as \"0.0.0.0:8080\" or \"[::]:8080\"; host names are not resolved",
            ));
        SocketAddr::from(([127, 0, 0, 1], 0))
    })
}

fn http_limits(config: &Config) -> hookgate_net::limits::ConnectionLimits {
    let server = &config.server;
    let defaults = hookgate_net::limits::ConnectionLimits::default();
    // Released configurations raise `header_timeout` to keep a load balancer's idle connections open, so the default
    // idle timeout is never shorter than `header_timeout`.
    let idle_timeout = defaults.idle_timeout.max(server.header_timeout.0);
    hookgate_net::limits::ConnectionLimits {
        max_body: server.max_body(),
        max_header_bytes: server.max_header_bytes.0,
        max_headers: server.max_headers,
        header_timeout: server.header_timeout.0,
        idle_timeout: server.idle_timeout.map_or(idle_timeout, |time| time.0),
        body_timeout: server.body_timeout.0,
        min_body_rate: server.min_body_rate.0,
        max_connections: server.max_connections,
        max_connections_per_address: server.max_connections_per_address,
        max_requests: server.max_requests,
        memory_budget: server.memory_budget.0,
        ..defaults
    }
}

fn plugin_limits(config: &Config, directory: &Path) -> SandboxLimits {
    let plugins = &config.plugins;
    SandboxLimits {
        fuel: plugins.fuel,
        memory: plugins.memory.0,
        output: plugins.output.0,
        wall_clock: plugins.wall_clock.0,
        concurrent_calls: plugins.concurrent_calls,
        cache: plugins.cache.as_ref().map(|cache| directory.join(cache)),
        max_body: config.server.max_body(),
        ..SandboxLimits::new(plugins.runtimes)
    }
}
