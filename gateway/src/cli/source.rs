//! Shared code for commands that act on a source: resolves its name, loads its plugin and secrets, and finds the
//! gateway's address.

use std::sync::Arc;

use hookgate_ingest::tenants::{Source, SourcePolicy, Tenants};
use hookgate_net::address::connectable;
use hookgate_net::client::endpoint::Endpoint;
use hookgate_plugin_host::{Sandbox, SandboxError, SourceSetup, WasmPlugin};
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_providers::registry::Registry;
use hookgate_settings::aws_environment::AwsEnvironment;
use hookgate_settings::problem::nearest;
use hookgate_settings::tls::TlsListener;
use hookgate_settings::{LoadedConfig, Problems, Settings};

/// Maximum number of sources listed in the hint for an unknown source.
const MAX_LISTED: usize = 20;

/// An error in selecting or loading a source, or in locating its gateway.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error("{0}")]
    Config(Problems),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("there is no source `{source}`\nhint: {hint}", source = .0, hint = .1)]
    Unknown(String, String),
    #[error("specify the source to send to, as TENANT/SOURCE\nhint: {0}")]
    SourceRequired(String),
    #[error("the source is unavailable: {0}")]
    Unavailable(String),
    #[error("TLS: {0}")]
    Tls(String),
    #[error(
        "`--to {0}` is not a valid address\nhint: write it as http://HOST:PORT or https://HOST:PORT"
    )]
    Address(String),
}

/// Returns the selected source as TENANT/SOURCE: `named` if given, or else the only configured source.
pub(super) fn resolve_name(
    named: Option<&str>,
    settings: &Settings,
) -> Result<String, SourceError> {
    let all = settings.sources.iter();
    let mut all: Vec<_> = all.map(|s| format!("{}/{}", s.tenant, s.name)).collect();
    match named {
        Some(named) if all.iter().any(|one| one == named) => Ok(named.into()),
        Some(named) => Err(SourceError::Unknown(named.into(), known(named, all))),
        None if all.len() == 1 => Ok(all.remove(0)),
        None => Err(SourceError::SourceRequired(known("", all))),
    }
}

/// Returns a hint that suggests a source with a similar name, or lists the sources if none is similar.
fn known(named: &str, mut all: Vec<String>) -> String {
    all.sort_unstable();
    let hint = nearest(named, "sources", all.iter().map(String::as_str));
    if all.len() <= MAX_LISTED || !hint.starts_with("sources: ") {
        return hint;
    }
    let omitted = all.len() - MAX_LISTED;
    format!(
        "sources: {}, and {omitted} more",
        all[..MAX_LISTED].join(", ")
    )
}

/// Returns the endpoint at which the gateway receives deliveries: `to` if given, or else the configured listen address.
pub(super) fn gateway(to: Option<&str>, settings: &Settings) -> Result<Endpoint, SourceError> {
    let certificate = settings.own_certificate(TlsListener::Ingress);
    let proxy_protocol = to.is_none()
        && settings.proxies.proxy_protocol
        && settings
            .proxies
            .ranges
            .contains(connectable(settings.listen).ip());
    let (url, certificate) = if let Some(to) = to {
        // `--to` may name a different gateway, so an unreadable local certificate is not an error.
        (to.to_owned(), certificate.ok().flatten())
    } else {
        let certificate = certificate.map_err(|error| SourceError::Tls(error.to_string()))?;
        let scheme = if certificate.is_some() {
            "https"
        } else {
            "http"
        };
        (
            format!("{scheme}://{}", connectable(settings.listen)),
            certificate,
        )
    };
    match Endpoint::from_url(&url, certificate) {
        Ok((destination, target)) if target == "/" => Ok(Endpoint {
            proxy_protocol,
            ..destination
        }),
        _ => Err(SourceError::Address(url)),
    }
}

/// The sources of a configuration, with their plugins and secrets loaded as in the gateway.
pub(super) struct ConfiguredSources<'a> {
    loaded: &'a LoadedConfig,
    registry: Registry,
    tenants: Tenants,
    /// The environment from which the sources' secrets are read.
    pub secrets: AwsEnvironment,
    /// Kept alive because dropping the sandbox stops the clock that enforces the plugins' time limit.
    _sandbox: Sandbox,
}

/// A source whose plugin and secrets loaded without errors.
pub(super) struct UsableSource<'a> {
    pub plugin: &'a WasmPlugin,
    pub setup: &'a Arc<SourceSetup>,
    pub policy: &'a SourcePolicy,
}

impl<'a> ConfiguredSources<'a> {
    /// Compiles the plugins and reads the secrets.
    pub(super) fn new(loaded: &'a LoadedConfig) -> Result<Self, SourceError> {
        let sandbox = Sandbox::new(loaded.settings.plugin.clone())?;
        let (registry, _) = loaded.plugins(&sandbox);
        let clock: SharedClock = Arc::new(SystemClock);
        let telemetry = Arc::default();
        let (keys, _) = loaded.keys(&clock, &telemetry);
        let secrets =
            AwsEnvironment::secrets_of(&loaded.settings, loaded.settings.source_secrets());
        let (tenants, _) = loaded.tenants(&registry, &secrets, &telemetry, keys.as_ref());
        Ok(Self {
            loaded,
            registry,
            tenants,
            secrets,
            _sandbox: sandbox,
        })
    }

    /// Returns a source by its name, TENANT/SOURCE, even if it is unavailable.
    pub(super) fn find(&self, name: &str) -> Result<&Arc<Source>, SourceError> {
        let found = name.split_once('/');
        let Some(source) = found.and_then(|(tenant, name)| self.tenants.find(tenant, name)) else {
            resolve_name(Some(name), &self.loaded.settings)?;
            return Err(unexplained());
        };
        Ok(source)
    }

    /// Returns a source by its name, TENANT/SOURCE.
    pub(super) fn get(&self, name: &str) -> Result<UsableSource<'_>, SourceError> {
        let source = self.find(name)?;
        let ready = source.state.as_ref();
        let ready = ready.map_err(|state| SourceError::Unavailable(state.reason.clone()))?;
        let plugin = self.registry.get(&ready.plugin.manifest().name);
        Ok(UsableSource {
            plugin: plugin.ok_or_else(unexplained)?,
            setup: &ready.setup,
            policy: &source.policy,
        })
    }
}

fn unexplained() -> SourceError {
    SourceError::Unavailable("run `hookgate check` for the reason".into())
}
