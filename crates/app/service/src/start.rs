//! The startup stages: configuration file, TLS, admin token, consumers' keys, sandbox, plugins, key cache, sources
//! and destinations.
//!
//! Starting, checking and reloading run the same stages in the same order, so that their behavior cannot diverge. They
//! differ only in their [`ProblemPolicy`], which decides how to handle the problems that a stage finds. Callers that
//! need backends and listeners open them afterwards.

use std::path::Path;
use std::sync::Arc;

use hookgate_api::ControlSettings;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::sources::{PreviousSources, SourceContext};
use hookgate_config_file::{LoadedConfig, Problems, Role, WorkerParts};
use hookgate_ingest::tenants::Tenants;
use hookgate_plugin_host::keys::KeyCache;
use hookgate_plugin_host::{Sandbox, SandboxError};
use hookgate_process::admin::AdminToken;
use hookgate_process::clock::SharedClock;
use hookgate_providers::registry::Registry;
use hookgate_telemetry::SharedTelemetry;
use hookgate_tls::ServerCertificate;
use hookgate_worker::hosted::WorkerPlan;

use super::ActiveConfig;
use super::consumers::ConsumerListenerConfig;

/// A startup stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StartStage {
    /// Parses and validates the configuration file.
    Configuration,
    /// Loads the listeners' certificates.
    Tls,
    /// Reads the admin listener's token.
    AdminToken,
    /// Reads the access keys of the consumers' listener.
    Consumers,
    /// Reads the keys and the token of the management API.
    Api,
    /// Reads the secrets of the control store's database. It is reported only if they alone are unusable.
    ControlDatabase,
    /// Loads the plugin files.
    Plugins,
    /// Creates the cache of verification keys that are fetched from URLs.
    Keys,
    /// Builds each source from its secrets and options, and tests it with a sample delivery.
    Sources,
    /// Reads the secrets of the worker's queue and parking store.
    Worker,
    /// Builds each destination from its secrets and settings.
    Destinations,
}

/// Decides how to handle the problems that the startup stages find. Serving, checking and reloading each have one
/// policy.
pub(super) trait ProblemPolicy {
    /// The error that aborts the remaining stages.
    type Refusal;

    /// Handles the problems that a stage found. Returning an error aborts the remaining stages.
    fn validate(&mut self, stage: StartStage, found: Problems) -> Result<(), Self::Refusal>;

    /// Returns the error for a configuration file that cannot be read or parsed.
    fn unreadable_config_error(&mut self, found: Problems) -> Self::Refusal;

    /// Returns the error for a plugin sandbox that cannot be created.
    fn sandbox_error(&mut self, error: &SandboxError) -> Self::Refusal;

    /// Examines the loaded plugins. Returning an error aborts the remaining stages.
    fn validate_plugins(&mut self, _plugins: &Registry) -> Result<(), Self::Refusal> {
        Ok(())
    }

    /// Examines the finished sources. Returning an error rejects the configuration.
    fn validate_sources(&mut self, _tenants: &Tenants) -> Result<(), Self::Refusal> {
        Ok(())
    }

    /// Examines the worker's destinations and their problems. Returning an error rejects the configuration.
    fn validate_destinations(
        &mut self,
        _plan: &WorkerPlan,
        found: Problems,
    ) -> Result<(), Self::Refusal> {
        self.validate(StartStage::Destinations, found)
    }
}

/// The inputs of the startup stages, other than the configuration file.
pub(super) struct StartInputs<'a> {
    /// The part of the configuration that this process runs.
    pub role: Role,
    /// Whether a worker is running, which then needs a plan even from a configuration without routes.
    pub has_worker: bool,
    /// The gateway's clock.
    pub clock: &'a SharedClock,
    /// The gateway's metrics.
    pub telemetry: &'a SharedTelemetry,
    /// During a reload, the sandbox, the active configuration and the sources of the running gateway.
    pub running: Option<(&'a Arc<Sandbox>, &'a ActiveConfig, &'a Tenants)>,
}

/// The result of the startup stages: all parts of a gateway except the backends and listeners.
pub(super) struct GatewayParts {
    /// The parsed configuration.
    pub loaded: LoadedConfig,
    /// The listeners' certificates, by name.
    pub certificates: Vec<(String, ServerCertificate)>,
    /// The token that the admin listener requires, if any.
    pub admin_token: Option<AdminToken>,
    /// The settings of the consumers' listener, which is not open yet.
    pub consumers: ConsumerListenerConfig,
    /// The settings of the control store, if the management API is on.
    pub control: Option<ControlSettings>,
    /// The reason why the secrets of the control store's database are unusable, if they are. The store is then unreachable.
    pub control_database_error: Option<String>,
    /// The sandbox that compiles and runs plugins.
    pub sandbox: Arc<Sandbox>,
    /// The loaded plugins.
    pub registry: Registry,
    /// The cache of verification keys that are fetched from URLs.
    pub keys: Option<Arc<KeyCache>>,
    /// The sources of all tenants.
    pub tenants: Tenants,
    /// The worker's plan and queues, if this process runs a worker.
    pub worker: Option<WorkerParts>,
    /// The configuration sections that have changed but cannot be reloaded. They were reset to their active values.
    pub fixed: Vec<&'static str>,
}

/// Runs the startup stages. A configuration in S3 must already be in `fetched`. This function fetches the secrets.
pub(super) fn assemble<P: ProblemPolicy>(
    file: &Path,
    inputs: &StartInputs<'_>,
    fetched: &mut AwsEnvironment,
    policy: &mut P,
) -> Result<GatewayParts, P::Refusal> {
    let loaded_config = hookgate_config_file::read(file, fetched)
        .map_err(|found| policy.unreadable_config_error(found))?;
    assemble_from(loaded_config.for_role(inputs.role), inputs, fetched, policy)
}

/// Like [`assemble`], for a configuration that has already been read and reduced to the role.
pub(super) fn assemble_from<P: ProblemPolicy>(
    mut loaded: LoadedConfig,
    inputs: &StartInputs<'_>,
    fetched: &mut AwsEnvironment,
    policy: &mut P,
) -> Result<GatewayParts, P::Refusal> {
    policy.validate(StartStage::Configuration, loaded.problems.clone())?;
    // A reload fetches secrets from the region that the gateway started with, because the same names may have different
    // values in another region.
    let effective_config = inputs.running.map_or(&loaded, |(_, live, _)| &live.loaded);
    fetched.fetch_secrets(&effective_config.settings, loaded.settings.secrets());
    let (certificates, found) = loaded.certificates(fetched, inputs.clock.wall_ms() / 1000);
    policy.validate(StartStage::Tls, found)?;
    let (admin_token, found) = loaded.admin_token(fetched);
    policy.validate(StartStage::AdminToken, found)?;
    let (consumers, found) = ConsumerListenerConfig::read(&loaded, fetched);
    policy.validate(StartStage::Consumers, found)?;
    let (sandbox, fixed) = if let Some((sandbox, live, _)) = inputs.running {
        let fixed_settings = loaded
            .settings
            .restore_fixed_settings(&live.loaded.settings);
        (Arc::clone(sandbox), fixed_settings)
    } else {
        let sandbox = Sandbox::new(loaded.settings.plugin.clone());
        let sandbox = sandbox.map_err(|error| policy.sandbox_error(&error))?;
        (Arc::new(sandbox), Vec::new())
    };
    inputs
        .telemetry
        .set_show_idle_sources(loaded.settings.idle_metrics);
    let (control, control_database_error) = control_settings(&loaded, fetched, policy)?;
    let (registry, found) = match inputs.running {
        Some((_, live, _)) => loaded.plugins_after(&sandbox, &live.registry),
        None => loaded.plugins(&sandbox),
    };
    policy.validate(StartStage::Plugins, found)?;
    policy.validate_plugins(&registry)?;
    let existing_keys = inputs.running.and_then(|(_, live, _)| live.keys.clone());
    let (keys, found) = match existing_keys {
        Some(keys) => (Some(keys), loaded.problems.none()),
        None => loaded.keys(inputs.clock, inputs.telemetry),
    };
    policy.validate(StartStage::Keys, found)?;
    let previous_sources = inputs
        .running
        .map(|(_, live, tenants)| PreviousSources::new(&live.loaded.settings.sources, tenants));
    let context = SourceContext {
        keys: keys.as_ref(),
        telemetry: inputs.telemetry,
    };
    let (tenants, found) = loaded.tenants_after(
        &previous_sources.unwrap_or_default(),
        &registry,
        fetched,
        &context,
    );
    policy.validate(StartStage::Sources, found)?;
    policy.validate_sources(&tenants)?;
    let mut worker = None;
    if inputs.has_worker
        || (inputs.role != Role::Gateway && loaded.settings.worker.sections.delivers())
    {
        let (parts, found) = loaded.worker(fetched);
        match &parts {
            Some(parts) => policy.validate_destinations(&parts.plan, found)?,
            None => policy.validate(StartStage::Worker, found)?,
        }
        worker = parts;
    }
    Ok(GatewayParts {
        loaded,
        certificates,
        admin_token,
        consumers,
        control,
        control_database_error,
        sandbox,
        registry,
        keys,
        tenants,
        worker,
        fixed,
    })
}

/// Returns the values of [`GatewayParts::control`] and [`GatewayParts::control_database_error`].
fn control_settings<P: ProblemPolicy>(
    loaded: &LoadedConfig,
    fetched: &AwsEnvironment,
    policy: &mut P,
) -> Result<(Option<ControlSettings>, Option<String>), P::Refusal> {
    let (control, found) = loaded.control(fetched);
    if control.is_none()
        && let Some(unreachable) = loaded.unreachable_control(fetched)
    {
        let reason = found.to_string();
        policy.validate(StartStage::ControlDatabase, found)?;
        return Ok((Some(unreachable), Some(reason)));
    }
    policy.validate(StartStage::Api, found)?;
    Ok((control, None))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use hookgate_api::ControlStore;

    use super::*;
    use crate::ServePolicy;

    #[test]
    fn an_unreadable_database_password_is_an_outage_but_an_unreadable_key_stops_the_start() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let file = path("hookgate.toml");
        let text = "[api]\nencryption_keys = ['file:key']\ndatabase = 'main'\n\
            [databases.main]\nurl = 'postgres://user@127.0.0.1:1/main'\npassword = 'file:password'\n";
        fs::write(&file, text).unwrap();
        let aws_environment = AwsEnvironment::with_config_text(&file);
        let loaded = hookgate_config_file::read(&file, &aws_environment).unwrap();
        let start = || control_settings(&loaded, &aws_environment, &mut ServePolicy).ok();
        assert!(start().is_none());

        fs::write(
            path("key"),
            "3f9a1c7e5b2d48069e1fa7c3b58d2046c1e7f93a0b5d6284",
        )
        .unwrap();
        let (control, reason) = start().unwrap();
        assert!(reason.unwrap().contains("databases.main.password"));
        let unreachable_location = control.unwrap().location;
        assert!(ControlStore::open_existing(&unreachable_location).is_err());

        fs::write(path("password"), "secret").unwrap();
        let (control, reason) = start().unwrap();
        assert_eq!(reason, None);
        // A running process rejects settings that move the store.
        assert_eq!(
            control.unwrap().location.to_string(),
            unreachable_location.to_string()
        );
    }
}
