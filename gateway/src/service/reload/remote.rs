//! What a running gateway has from AWS: rotated secrets are put in force, and what cannot be renewed is told.
//!
//! A rotation is no reload. It reads neither configuration nor plugins, and each source takes it or not by itself:
//! nobody's mistake may keep another's secret old, whose deliveries would be refused.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::Reloader;
use crate::config::aws_environment::AwsEnvironment;
use crate::config::s3_cache::LastGoodCopy;
use crate::config::secret::SecretRef;
use crate::readiness::HealthProblems;
use crate::service::ActiveConfig;
use crate::service::consumers::ConsumerListenerConfig;
use crate::telemetry::target;
use crate::tenants::{Source, Tenants};

/// The most troubles that are told one by one: an outage makes one for each secret.
const MAX_TOLD: usize = 20;

/// What was fetched, and what is wrong with it.
pub(super) struct AwsRefresher {
    pub fetched: AwsEnvironment,
    /// Why new values are not in force, by who would use them.
    unusable: BTreeMap<String, String>,
    /// The last good text while its copy is not written, and why.
    unsaved: Option<(Vec<u8>, String)>,
    /// True until AWS has first answered for the secrets. A later outage leaves every gateway ready.
    is_starting: bool,
}

impl AwsRefresher {
    /// Makes one of what a gateway was started on.
    pub(super) fn new(fetched: AwsEnvironment, file: &Path) -> Self {
        let mut remote = Self {
            fetched,
            unusable: BTreeMap::new(),
            unsaved: None,
            is_starting: true,
        };
        remote.fetched.secrets.take_changed();
        remote.save(file, remote.fetched.text().map(<[u8]>::to_vec));
        remote
    }

    /// Notes that all that was fetched is in force, and keeps a copy of a configuration from S3.
    pub(super) fn taken(&mut self, to: &Reloader) {
        self.unusable.clear();
        // They are in force already; this tells who has new ones.
        self.rotate(to);
        self.save(&to.file, self.fetched.text().map(<[u8]>::to_vec));
    }

    fn save(&mut self, file: &Path, text: Option<Vec<u8>>) {
        self.unsaved = LastGoodCopy::of(file).zip(text).and_then(|(copy, text)| {
            let why = copy.write(&text).err()?;
            Some((text, why))
        });
    }

    /// Tries again to write a copy that could not be written.
    pub(super) fn save_again(&mut self, file: &Path) {
        if let Some((text, _)) = self.unsaved.take() {
            self.save(file, Some(text));
        }
    }

    /// Puts the secrets in force that were fetched with another value, and returns whether there were any.
    pub(super) fn rotate(&mut self, to: &Reloader) -> bool {
        let (changed, live) = (self.fetched.secrets.take_changed(), to.live.load_full());
        let is_changed = |at: &SecretRef| at.at_aws().is_some_and(|at| changed.contains(at));
        let settings = &live.loaded.settings;
        let users = settings.sources.iter();
        let users = users.filter(|source| source.secrets.values().flatten().any(is_changed));
        let users = users.map(|source| (source.tenant.as_str(), source.name.as_str()));
        self.renew_sources(&users.collect(), &live, to);
        if settings.access_keys().any(is_changed) {
            let (consumers, found) = ConsumerListenerConfig::read(&live.loaded, &self.fetched);
            if self.takes(
                "[queue.listen]".into(),
                found.has_errors().then(|| found.to_string()),
            ) {
                consumers.hand_keys_to(&to.access_keys);
            }
        }
        for at in settings.fixed_secrets().filter(|at| is_changed(at)) {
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
        let (telemetry, before) = (&to.gateway.telemetry, to.gateway.tenants.load_full());
        let (loaded, keys) = (&live.loaded, live.keys.as_ref());
        let (renewed, _) = loaded.tenants(&live.registry, &self.fetched, telemetry, keys);
        let choose = |old: &Arc<Source>| {
            let (tenant, name) = old.names();
            let new = renewed.find(tenant, name).filter(|new| {
                let error = || new.state.as_ref().err().map(|why| why.reason.clone());
                users.contains(&(tenant, name))
                    && (self.takes(format!("/{tenant}/{name}"), error()) || old.state.is_err())
            });
            Arc::clone(new.unwrap_or(old))
        };
        to.serve(before.sources().map(choose).collect::<Tenants>());
    }

    /// Notes what came of a user's new secrets, and returns whether it takes them.
    fn takes(&mut self, user: String, error: Option<String>) -> bool {
        let Some(why) = error else {
            tracing::info!(target: target::RELOAD, "{user} takes a new secret");
            self.unusable.remove(&user);
            return true;
        };
        let trouble = format!("{user} cannot take its new secret, and stays as it was: {why}");
        self.unusable.insert(user, trouble);
        false
    }

    /// Tells what is wrong: at `/readyz` and in the metrics while it lasts, in the log when it begins and ends.
    pub(super) fn tell(&mut self, to: &Reloader) {
        let unsaved = self.unsaved.iter().map(|(_, why)| why);
        let own = unsaved.chain(self.unusable.values()).cloned();
        let mut all: Vec<_> = own.chain(self.fetched.troubles(&to.file)).collect();
        to.gateway.telemetry.refresh_troubles(all.len());
        if let Some(more @ 1..) = all.len().checked_sub(MAX_TOLD) {
            all.truncate(MAX_TOLD);
            all.push(format!(
                "{more} more secrets are in trouble: `hookgate check` names all"
            ));
        }
        let told = to.readiness.refresh_troubles();
        for trouble in all.iter().filter(|trouble| !told.all.contains(trouble)) {
            tracing::error!(target: target::RELOAD, "{trouble}");
        }
        if all.is_empty() && !told.all.is_empty() {
            tracing::info!(target: target::RELOAD, "all that comes from AWS is read again");
        }
        self.is_starting &= self.fetched.secrets.is_cut_off();
        let is_grave = self.is_starting;
        to.readiness
            .refresh_trouble(HealthProblems { all, is_grave });
    }
}
