//! The one staged start: what the file says, TLS, the admin token, the sandbox, plugins, keys by URL, sources.
//!
//! A start, a check and a change of a running gateway take the same stages in the same order, so that none can drift from
//! the others. They differ in one thing, which is their [`ProblemPolicy`]: what becomes of the problems that a stage finds.
//! Backends and listeners come after these stages, for whoever wants them.

use std::path::Path;
use std::sync::Arc;

use hookgate_plugin_host::keys::KeyCache;
use hookgate_plugin_host::{Sandbox, SandboxError};
use hookgate_process::admin::AdminToken;
use hookgate_process::clock::SharedClock;
use tokio_rustls::TlsAcceptor;

use super::ActiveConfig;
use super::consumers::ConsumerListenerConfig;
use crate::config::aws_environment::AwsEnvironment;
use crate::config::{self, LoadedConfig, Problems};
use crate::providers::registry::Registry;
use crate::telemetry::SharedTelemetry;
use crate::tenants::Tenants;

/// A stage of the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StartStage {
    /// The file by itself.
    Configuration,
    /// The certificate and its key.
    Tls,
    /// The admin listener's token.
    AdminToken,
    /// Consumers' keys, and the certificate of their listener.
    Consumers,
    /// The plugins' files.
    Plugins,
    /// The fetcher of keys by URL.
    Keys,
    /// Sources, their secrets and options, each tried out with its sample.
    Sources,
}

/// The judge of the problems that the stages find: one each for serve, check and reload.
pub(super) trait ProblemPolicy {
    /// The error that ends the start.
    type Refusal;

    /// Judges what a stage found. A refusal ends the start.
    fn judge(&mut self, stage: StartStage, found: Problems) -> Result<(), Self::Refusal>;

    /// Ends a start whose file holds no text that could be understood.
    fn unreadable(&mut self, found: Problems) -> Self::Refusal;

    /// Ends a start that has no sandbox.
    fn no_sandbox(&mut self, error: &SandboxError) -> Self::Refusal;

    /// Judges the plugins themselves.
    fn judge_plugins(&mut self, _plugins: &Registry) -> Result<(), Self::Refusal> {
        Ok(())
    }

    /// Judges the sources themselves.
    fn judge_sources(&mut self, _tenants: &Tenants) -> Result<(), Self::Refusal> {
        Ok(())
    }
}

/// The inputs of the stages, beside the file.
pub(super) struct StartInputs<'a> {
    /// Time.
    pub clock: &'a SharedClock,
    /// Metrics.
    pub telemetry: &'a SharedTelemetry,
    /// The sandbox and what runs on it, where a gateway runs.
    pub running: Option<(&'a Arc<Sandbox>, &'a ActiveConfig)>,
}

/// A gateway's parts, but for backends and listeners.
pub(super) struct GatewayParts {
    /// The configuration.
    pub loaded: LoadedConfig,
    /// The TLS acceptor of the listener for providers.
    pub tls: Option<TlsAcceptor>,
    /// The token that the admin listener demands.
    pub admin_token: Option<AdminToken>,
    /// The consumers' listener, not opened yet.
    pub consumers: ConsumerListenerConfig,
    /// The sandbox that compiles and runs plugins.
    pub sandbox: Arc<Sandbox>,
    /// The plugins.
    pub registry: Registry,
    /// The fetcher of keys by URL.
    pub keys: Option<Arc<KeyCache>>,
    /// The sources.
    pub tenants: Tenants,
    /// The sections of the file that a running gateway cannot take, and has put back.
    pub fixed: Vec<&'static str>,
}

/// Takes the stages. A configuration in S3 has been fetched; its secrets are fetched here.
pub(super) fn assemble<P: ProblemPolicy>(
    file: &Path,
    given: &StartInputs<'_>,
    fetched: &mut AwsEnvironment,
    policy: &mut P,
) -> Result<GatewayParts, P::Refusal> {
    let mut loaded = config::read(file, fetched).map_err(|found| policy.unreadable(found))?;
    policy.judge(StartStage::Configuration, loaded.problems.clone())?;
    // A running gateway stays in its region: another may have other values under the same names.
    let in_force = given.running.map_or(&loaded, |(_, live)| &live.loaded);
    fetched.fetch_secrets(&in_force.settings, loaded.settings.secrets());
    // As the file has it, also where that is for the next start alone.
    let (tls, found) = loaded.tls();
    policy.judge(StartStage::Tls, found)?;
    let (admin_token, found) = loaded.admin_token(fetched);
    policy.judge(StartStage::AdminToken, found)?;
    let (consumers, found) = ConsumerListenerConfig::read(&loaded, fetched);
    policy.judge(StartStage::Consumers, found)?;
    let (sandbox, fixed) = if let Some((sandbox, live)) = given.running {
        let fixed = loaded.settings.keep_fixed(&live.loaded.settings);
        (Arc::clone(sandbox), fixed)
    } else {
        let sandbox = Sandbox::new(loaded.settings.plugin.clone());
        let sandbox = sandbox.map_err(|error| policy.no_sandbox(&error))?;
        (Arc::new(sandbox), Vec::new())
    };
    let (registry, found) = match given.running {
        Some((_, live)) => loaded.plugins_after(&sandbox, &live.registry),
        None => loaded.plugins(&sandbox),
    };
    policy.judge(StartStage::Plugins, found)?;
    policy.judge_plugins(&registry)?;
    let kept = given.running.and_then(|(_, live)| live.keys.clone());
    let (keys, found) = match kept {
        Some(keys) => (Some(keys), loaded.problems.none()),
        None => loaded.keys(given.clock, given.telemetry),
    };
    policy.judge(StartStage::Keys, found)?;
    let (tenants, found) = loaded.tenants(&registry, fetched, given.telemetry, keys.as_ref());
    policy.judge(StartStage::Sources, found)?;
    policy.judge_sources(&tenants)?;
    Ok(GatewayParts {
        loaded,
        tls,
        admin_token,
        consumers,
        sandbox,
        registry,
        keys,
        tenants,
        fixed,
    })
}
