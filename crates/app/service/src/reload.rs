//! Reloads the configuration, plugins, destinations and secrets while the gateway serves.
//!
//! A reload first reads, validates and compiles everything, and then applies the result in one step. Deliveries in
//! flight finish with the configuration that they started with. A new error in any file rejects the whole change, and
//! is reported in the log, in the metrics and at `/readyz`. Listeners, backends and limits cannot be reloaded.

mod files;
mod remote;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_api::ControlSettings;
use hookgate_config::watch::{ReloadIntervals, WatchedFiles};
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::secret::SecretRef;
use hookgate_config_file::{LoadedConfig, Settings};
use hookgate_engine::pending_reload::PendingReload;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::Tenants;
use hookgate_listeners::readiness::Readiness;
use hookgate_listeners::sqs::AccessKeys;
use hookgate_plugin_host::Sandbox;
use hookgate_telemetry::target;
use remote::AwsRefresher;

use super::api::ApiService;
use super::backends::Backends;
use super::certificates::Certificates;
use super::change::{self, ReloadPolicy};
use super::compilers::compile;
use super::start::{self, StartInputs};
use super::worker::WorkerHost;
use super::{ActiveConfig, history};
use crate::watcher::Reload;

/// The interval between attempts to fetch secrets while the gateway is not ready because they are missing.
const SECRET_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The interval between attempts to write the last good copy of the configuration after a failure.
const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The maximum interval between checks of the certificates.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_hours(1);

/// Replaces the configuration of a running gateway.
pub(super) struct Reloader {
    file: PathBuf,
    pub pending: Arc<PendingReload>,
    sandbox: Arc<Sandbox>,
    live: Arc<ArcSwap<ActiveConfig>>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    access_keys: Arc<ArcSwap<AccessKeys>>,
    worker: Arc<WorkerHost>,
    certificates: Arc<Certificates>,
    api: Option<Arc<ApiService>>,
    last_attempt: Mutex<LastAttempt>,
}

/// The state of the last reload attempt, whether it succeeded or not.
struct LastAttempt {
    /// The digests of the watched files at the time of the attempt.
    files: WatchedFiles,
    /// The digests of the watched files when the active configuration was loaded.
    applied: WatchedFiles,
    /// The settings that determine which files are watched.
    settings: Settings,
    /// The configuration and secrets that were fetched from AWS.
    remote: AwsRefresher,
}

impl LastAttempt {
    fn scan_files(&self, file: &Path) -> WatchedFiles {
        files::snapshot(file, &self.settings, &self.files)
            .with_object(file, self.remote.fetched.text())
    }
}

impl Reloader {
    /// Creates the reloader for a gateway that was started with the configuration in `live`.
    pub(super) fn new(
        file: &Path,
        fetched: AwsEnvironment,
        sandbox: Arc<Sandbox>,
        live: Arc<ArcSwap<ActiveConfig>>,
        (gateway, worker, api): (
            Arc<Gateway<Backends>>,
            Arc<WorkerHost>,
            Option<Arc<ApiService>>,
        ),
        readiness: Arc<Readiness>,
        (access_keys, certificates): (Arc<ArcSwap<AccessKeys>>, Arc<Certificates>),
    ) -> Arc<Self> {
        let mut attempt = LastAttempt {
            files: WatchedFiles::default(),
            applied: WatchedFiles::default(),
            settings: live.load().loaded.settings.clone(),
            remote: AwsRefresher::new(fetched, file),
        };
        // The configuration may have changed while the gateway was starting.
        let config_files = live.load().loaded.snapshot.clone();
        attempt.applied =
            files::with_referenced_files(config_files, &attempt.settings, &attempt.files)
                .with_object(file, attempt.remote.fetched.text());
        // If the gateway started with the last good copy, record no files. The first poll then retries the S3 object
        // even if it has not changed.
        if readiness.reload_error().is_none() {
            attempt.files = attempt.applied.clone();
        }
        let reloader = Self {
            file: file.to_owned(),
            pending: worker.wait_for_reloads_of(file, &attempt.applied),
            sandbox,
            live,
            gateway,
            readiness,
            access_keys,
            worker,
            certificates,
            api,
            last_attempt: Mutex::new(attempt),
        };
        reloader.last_attempt().remote.report_problems(&reloader);
        Arc::new(reloader)
    }

    fn last_attempt(&self) -> MutexGuard<'_, LastAttempt> {
        self.last_attempt
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Validates and compiles everything, and then applies the result. Returns the number of sources. After an
    /// error, the previous configuration stays active.
    fn validate_and_apply(
        &self,
        loaded: LoadedConfig,
        fetched: &mut AwsEnvironment,
    ) -> Result<usize, String> {
        let old_config = self.live.load_full();
        let tenants = self.gateway.tenants.load().only_file_tenants();
        let telemetry = &self.gateway.telemetry;
        let inputs = StartInputs {
            role: old_config.loaded.settings.role,
            has_worker: self.worker.slot.get().is_some(),
            clock: &self.gateway.clock,
            telemetry,
            running: Some((&self.sandbox, &old_config, &tenants)),
        };
        let mut policy = ReloadPolicy {
            before: &old_config.registry,
            sources_before: &tenants,
            problems_before: &old_config.loaded.problems,
            worker: self.worker.slot.get(),
            object: fetched.text().map(<[u8]>::to_vec),
            warnings: old_config.loaded.problems.none(),
        };
        let gateway_parts = start::assemble_from(loaded, &inputs, fetched, &mut policy)?;
        self.certificates.check_added(&gateway_parts.certificates)?;
        change::validate_routes(
            &gateway_parts.loaded,
            &old_config.loaded,
            policy.object.as_deref(),
        )?;
        if let Some(retention) = self.gateway.messages.queue_limits.load().retention {
            let (short, _) = gateway_parts.loaded.check_claim_ttls(retention);
            if short.has_errors() {
                return Err(short.to_string());
            }
        }
        // The stores of the new configuration must find their pools. After an error, the caller applies the old databases again.
        let databases = gateway_parts
            .loaded
            .settings
            .worker
            .sections
            .apply_databases(fetched);
        for (name, _) in databases.iter().filter(|(_, result)| *result == Ok(true)) {
            tracing::info!(target: target::RELOAD, "the database `{name}` now uses a new URL or password");
        }
        if let Some((api, control)) = self.api.as_ref().zip(gateway_parts.control.as_ref()) {
            api.validate(control)?;
        }
        // This is the last step that can fail. It precedes the sources, so that a new source's events find their routes.
        if let Some(worker) = gateway_parts.worker {
            self.worker.apply(worker)?;
        }
        history::configure(&self.gateway.log.history, &gateway_parts.loaded, fetched);
        for problem in policy.warnings.iter() {
            tracing::warn!(target: target::RELOAD, "{problem}");
        }
        for name in gateway_parts.registry.names() {
            if let Some(file) = old_config.registry.file(name)
                && gateway_parts.registry.file(name).is_none()
            {
                let file = file.display();
                tracing::warn!(target: target::RELOAD, "the built-in plugin `{name}` is now used instead of {file}");
            }
        }
        if !gateway_parts.fixed.is_empty() {
            let sections = gateway_parts.fixed.join(", ");
            tracing::warn!(target: target::RELOAD, "changes in {sections} take effect at the next start");
        }
        for (tenant, name) in tenants.sources().map(|source| source.names()) {
            if gateway_parts.tenants.find(tenant, name).is_none() {
                tracing::warn!(target: target::RELOAD, "/{tenant}/{name} was removed, and now responds with 404");
            }
        }
        let count = gateway_parts.tenants.sources().count();
        self.replace_file_sources(&gateway_parts.tenants);
        gateway_parts.consumers.publish_keys(&self.access_keys);
        self.live.store(Arc::new(ActiveConfig {
            loaded: gateway_parts.loaded,
            registry: gateway_parts.registry,
            keys: gateway_parts.keys,
        }));
        if let Some((api, control)) = self.api.as_ref().zip(gateway_parts.control) {
            self.configure_api(api, control);
        }
        Ok(count)
    }

    /// Passes new settings of the control store to everything that connects to it.
    fn configure_api(&self, api: &ApiService, control: ControlSettings) {
        self.worker.stores.set_control(control.location.clone());
        api.configure(self.live.load_full(), control);
    }

    /// Replaces the sources of the configuration file.
    fn replace_file_sources(&self, file: &Tenants) {
        let gateway = &self.gateway;
        file.inherit_state(&gateway.tenants.load());
        gateway.tenants.rcu(|tenants| tenants.with_file(file));
        let all_tenants = gateway.tenants.load();
        gateway.telemetry.set_source_problems(
            all_tenants.unavailable_count(),
            all_tenants.forgeable_count(),
        );
    }
}

impl Reload for Reloader {
    /// The number of sources.
    type Summary = usize;

    fn intervals(&self) -> ReloadIntervals {
        let settings = &self.live.load().loaded.settings;
        let lacks_secrets = self.readiness.refresh_problems().is_severe;
        let retry_save = self
            .last_attempt()
            .remote
            .is_unsaved()
            .then_some(SAVE_RETRY_INTERVAL);
        ReloadIntervals {
            poll: settings.watch,
            refresh: lacks_secrets
                .then_some(SECRET_RETRY_INTERVAL)
                .or(settings.secret_refresh),
            idle: retry_save.or(Some(CERTIFICATE_CHECK_INTERVAL)),
        }
    }

    fn changed_files(&self) -> Option<WatchedFiles> {
        let mut attempt = self.last_attempt();
        attempt.remote.fetched.fetch_text(&self.file);
        let files = attempt.scan_files(&self.file);
        self.pending.record_poll(&files);
        (files != attempt.files).then_some(files)
    }

    fn on_hangup(&self) {
        tracing::info!(target: target::RELOAD, "SIGHUP: reading the configuration and the plugins");
        self.last_attempt().remote.fetched.fetch_text(&self.file);
    }

    /// Fetches the secrets from AWS again. This includes the secrets of a rejected change, which may have failed only
    /// because a secret was missing.
    fn refresh(&self) {
        let attempt = &mut *self.last_attempt();
        let settings = &self.live.load_full().loaded.settings;
        let all_secrets = settings.secrets().chain(attempt.settings.secrets());
        attempt.remote.fetched.fetch_secrets(settings, all_secrets);
        if attempt.remote.apply_changed_secrets(self) && self.readiness.reload_error().is_some() {
            attempt.files = WatchedFiles::default();
        }
    }

    fn report(&self, outcome: Result<usize, String>) {
        let is_applied = outcome.is_ok();
        match &outcome {
            Ok(sources) => tracing::info!(
                target: target::RELOAD,
                sources, "the configuration and the plugins were reloaded"
            ),
            Err(reason) => tracing::error!(
                target: target::RELOAD,
                "the files as they are now are refused; what was before holds\n{reason}"
            ),
        }
        self.readiness.set_reload_error(outcome.err());
        // Update the metric last, so that a client that sees the new count also finds the reason at `/readyz`.
        if let Some(worker) = self.worker.slot.get() {
            worker.count_reload(is_applied);
        }
        self.gateway.telemetry.count_reload(is_applied);
    }

    fn reload(&self) -> Result<usize, String> {
        let attempt = &mut *self.last_attempt();
        // Record the files' state before loading them, so that the next poll detects a change made during the reload.
        // The configuration names the other files, so it is recorded first, and they are recorded after it is parsed.
        let config_files = files::config_snapshot(&self.file, &attempt.files);
        let read_result = hookgate_config_file::read(&self.file, &attempt.remote.fetched);
        let is_valid = read_result
            .as_ref()
            .is_ok_and(|loaded| !loaded.problems.has_errors());
        let read_result = read_result.map(|loaded| loaded.for_role(attempt.settings.role));
        if is_valid && let Ok(loaded) = &read_result {
            attempt.settings = loaded.settings.clone();
        }
        attempt.files =
            files::with_referenced_files(config_files, &attempt.settings, &attempt.files)
                .with_object(&self.file, attempt.remote.fetched.text());
        self.pending.record_poll(&attempt.files);
        let remote = &mut attempt.remote;
        let outcome = match read_result {
            Ok(loaded) => compile(|| self.validate_and_apply(loaded, &mut remote.fetched)),
            Err(problems) => Err(problems.to_string()),
        };
        if outcome.is_ok() {
            remote.mark_applied(self);
        } else {
            remote.apply_changed_secrets(self);
        }
        let settings = &self.live.load_full().loaded.settings;
        if outcome.is_ok() {
            log_rotated_files(settings, &attempt.files, &attempt.applied);
            attempt.applied.clone_from(&attempt.files);
            self.pending.record_applied(&attempt.files);
        }
        remote
            .fetched
            .secrets
            .keep(settings.secrets().chain(attempt.settings.secrets()));
        outcome
    }

    /// Refreshes the certificates, retries writing the last good copy, and reports any AWS problems.
    fn after_step(&self) {
        let remote = &mut self.last_attempt().remote;
        let settings = &self.live.load_full().loaded.settings;
        self.certificates.refresh(settings, &remote.fetched);
        remote.retry_saving_copy(&self.file);
        remote.report_problems(self);
    }
}

/// Logs each source or listener with a secret file that has changed, in the same words as for a secret in AWS.
fn log_rotated_files(settings: &Settings, now: &WatchedFiles, before: &WatchedFiles) {
    let is_rotated =
        |at: &SecretRef| matches!(at, SecretRef::File(path) if now.has_changed(path, before));
    for source in settings.sources.as_slice() {
        if source.secrets.values().flatten().any(is_rotated) {
            let tenant = source.tenant.as_str();
            let name = source.name.as_str();
            tracing::info!(target: target::RELOAD, "/{tenant}/{name} now uses a new secret");
        }
    }
    if settings.access_keys().any(is_rotated) {
        tracing::info!(target: target::RELOAD, "[queue.listen] now uses a new secret");
    }
}
