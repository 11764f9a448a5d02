//! Applies secrets that were rotated in AWS, and reports secrets or configuration that cannot be refreshed.
//!
//! A rotation is not a reload: it reads neither the configuration nor the plugins, and it succeeds or fails separately
//! for each source. Otherwise, an error in one source could leave another source with an outdated secret, and that
//! source would reject its deliveries.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use hookgate_config_file::api::ApiSettings;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::s3_cache::LastGoodCopy;
use hookgate_config_file::secret::SecretRef;
use hookgate_config_file::sources::{PreviousSources, SourceContext};
use hookgate_ingest::tenants::{Source, Tenants};
use hookgate_listeners::readiness::HealthProblems;
use hookgate_telemetry::target;

use super::Reloader;
use crate::consumers::ConsumerListenerConfig;
use crate::{ActiveConfig, history};

/// The maximum number of problems that are reported individually. An outage causes one problem for every secret.
const MAX_REPORTED_PROBLEMS: usize = 20;

/// The configuration and secrets that were fetched from AWS, and the current problems with them.
pub(super) struct AwsRefresher {
    pub fetched: AwsEnvironment,
    /// For each source or listener that could not use its new secret, a message with the reason.
    unusable: BTreeMap<String, String>,
    /// If the last good copy of the configuration could not be written, its text and the error message.
    unsaved: Option<(Vec<u8>, String)>,
    /// True until the secrets have first been fetched from AWS. The gateway is not ready until then, but a later outage
    /// does not affect readiness.
    is_starting: bool,
}

impl AwsRefresher {
    /// Creates a refresher from the values fetched at startup, and saves a copy of a configuration from S3.
    pub(super) fn new(fetched: AwsEnvironment, file: &Path) -> Self {
        let mut remote = Self {
            fetched,
            unusable: BTreeMap::new(),
            unsaved: None,
            is_starting: true,
        };
        remote.fetched.secrets.take_changed();
        remote.save_last_good_copy(file, remote.fetched.text().map(<[u8]>::to_vec));
        remote
    }

    /// Records that a reload has applied all fetched values, and saves a copy of a configuration from S3.
    pub(super) fn mark_applied(&mut self, to: &Reloader) {
        self.unusable.clear();
        // The reload has already applied the secrets. This call logs which sources have a new secret.
        self.apply_changed_secrets(to);
        self.save_last_good_copy(&to.file, self.fetched.text().map(<[u8]>::to_vec));
    }

    fn save_last_good_copy(&mut self, file: &Path, text: Option<Vec<u8>>) {
        self.unsaved = LastGoodCopy::for_file(file)
            .zip(text)
            .and_then(|(copy, text)| {
                let reason = copy.write(&text).err()?;
                Some((text, reason))
            });
    }

    /// Returns whether the last good copy of the configuration could not be written.
    pub(super) fn is_unsaved(&self) -> bool {
        self.unsaved.is_some()
    }

    /// Retries writing the last good copy of the configuration, if the previous attempt failed.
    pub(super) fn retry_saving_copy(&mut self, file: &Path) {
        if let Some((text, _)) = self.unsaved.take() {
            self.save_last_good_copy(file, Some(text));
        }
    }

    /// Applies the secrets whose values have changed, and returns whether there were any.
    pub(super) fn apply_changed_secrets(&mut self, to: &Reloader) -> bool {
        let changed = self.fetched.secrets.take_changed();
        let live_config = to.live.load_full();
        let is_changed = |at: &SecretRef| at.at_aws().is_some_and(|at| changed.contains(at));
        let settings = &live_config.loaded.settings;
        for (name, result) in settings.worker.sections.apply_databases(&self.fetched) {
            let user = format!("the database `{name}`");
            if result == Ok(false) {
                self.unusable.remove(&user);
            } else {
                self.record_rotation_result(user, result.err());
            }
        }
        let affected_sources = settings.sources.iter();
        let affected_sources =
            affected_sources.filter(|source| source.references().any(is_changed));
        let affected_sources =
            affected_sources.map(|source| (source.tenant.as_str(), source.name.as_str()));
        self.renew_sources(&affected_sources.collect(), &live_config, to);
        if settings.access_keys().any(is_changed) {
            let (consumers, found) =
                ConsumerListenerConfig::read(&live_config.loaded, &self.fetched);
            if self.record_rotation_result(
                "[queue.listen]".into(),
                found.has_errors().then(|| found.to_string()),
            ) {
                consumers.publish_keys(&to.access_keys);
            }
        }
        if settings.worker.secrets.iter().any(is_changed) {
            self.renew_destinations(&live_config, to);
        }
        if settings.worker.history_secrets.iter().any(is_changed) {
            history::configure(&to.gateway.log.history, &live_config.loaded, &self.fetched);
        }
        if let Some(api) = &to.api
            && settings
                .api
                .iter()
                .flat_map(ApiSettings::secrets)
                .any(is_changed)
        {
            let (control, found) = live_config.loaded.control(&self.fetched);
            let control = control
                .ok_or_else(|| found.to_string())
                .and_then(|control| api.validate(&control).map(|()| control));
            self.record_rotation_result(
                "[api]".into(),
                control.map(|control| to.configure_api(api, control)).err(),
            );
        }
        let is_fixed = |at: &SecretRef| {
            settings
                .backend_database_secrets()
                .all(|reloaded| reloaded != at)
        };
        for at in settings
            .fixed_secrets()
            .filter(|at| is_changed(at) && is_fixed(at))
        {
            tracing::warn!(target: target::RELOAD, "the new value of {at} takes effect at the next start");
        }
        !changed.is_empty()
    }

    fn renew_sources(
        &mut self,
        users: &BTreeSet<(&str, &str)>,
        live: &ActiveConfig,
        to: &Reloader,
    ) {
        if users.is_empty() {
            return;
        }
        let telemetry = &to.gateway.telemetry;
        let old_tenants = to.gateway.tenants.load().only_file_tenants();
        let loaded = &live.loaded;
        let keys = live.keys.as_ref();
        let previous = PreviousSources::new(&loaded.settings.sources, &old_tenants);
        let context = SourceContext { keys, telemetry };
        let (renewed, _) = loaded.tenants_after(&previous, &live.registry, &self.fetched, &context);
        let renewed_or_old = |old: &Arc<Source>| {
            let (tenant, name) = old.names();
            let new = renewed.find(tenant, name).filter(|new| {
                let error = || new.state.as_ref().err().map(|reason| reason.reason.clone());
                users.contains(&(tenant, name))
                    && (self.record_rotation_result(format!("/{tenant}/{name}"), error())
                        || old.state.is_err())
            });
            Arc::clone(new.unwrap_or(old))
        };
        let sources: Tenants = old_tenants.sources().map(renewed_or_old).collect();
        to.replace_file_sources(&sources.with_file_bindings(old_tenants.file_bindings()));
    }

    /// Rebuilds the destinations. The worker keeps each one that is unchanged, or whose new secret is unusable.
    fn renew_destinations(&mut self, live: &ActiveConfig, to: &Reloader) {
        let Some(worker) = to.worker.slot.get() else {
            return;
        };
        let (parts, found) = live.loaded.worker(&self.fetched);
        let error = match parts {
            Some(parts) => {
                let newly_unavailable = parts.plan.newly_unavailable(Some(worker));
                let error = (!newly_unavailable.is_empty()).then(|| newly_unavailable.join("\n"));
                to.worker.apply(parts).err().or(error)
            }
            None => Some(found.to_string()),
        };
        self.record_rotation_result("a destination".into(), error);
    }

    /// Records whether `user`, a source, destination, database or listener, can use its new secrets. Returns `true` if it can.
    fn record_rotation_result(&mut self, user: String, error: Option<String>) -> bool {
        let Some(reason) = error else {
            tracing::info!(target: target::RELOAD, "{user} now uses a new secret");
            self.unusable.remove(&user);
            return true;
        };
        let problem = format!("{user} cannot use its new secret, and is left unchanged: {reason}");
        self.unusable.insert(user, problem);
        false
    }

    /// Reports the current problems at `/readyz` and in the metrics. Logs each problem when it first appears, and logs
    /// once more when all are resolved.
    pub(super) fn report_problems(&mut self, to: &Reloader) {
        let unsaved = self.unsaved.iter().map(|(_, reason)| reason);
        let local_problems = unsaved.chain(self.unusable.values()).cloned();
        let mut all_problems: Vec<_> = local_problems
            .chain(self.fetched.problems(&to.file))
            .collect();
        to.gateway
            .telemetry
            .set_refresh_problems(all_problems.len());
        if let Some(omitted @ 1..) = all_problems.len().checked_sub(MAX_REPORTED_PROBLEMS) {
            all_problems.truncate(MAX_REPORTED_PROBLEMS);
            all_problems.push(format!(
                "{omitted} more secrets have problems: `hookgate check` lists all of them"
            ));
        }
        let reported_problems = to.readiness.refresh_problems();
        for problem in all_problems
            .iter()
            .filter(|problem| !reported_problems.all.contains(problem))
        {
            tracing::error!(target: target::RELOAD, "{problem}");
        }
        if all_problems.is_empty() && !reported_problems.all.is_empty() {
            tracing::info!(target: target::RELOAD, "all problems with the configuration and secrets from AWS are resolved");
        }
        let live_config = to.live.load();
        self.is_starting = self.is_starting
            && self
                .fetched
                .secrets
                .is_cut_off(live_config.loaded.settings.secrets_for_readiness());
        let is_severe = self.is_starting;
        to.readiness.set_refresh_problems(HealthProblems {
            all: all_problems,
            is_severe,
        });
    }
}
