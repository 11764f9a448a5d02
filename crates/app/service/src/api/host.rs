//! Validates and runs the tenants of the management API, with this process's plugins, gateway and worker.

mod ingest;
mod parked;
mod plugins;
mod problems;
mod recovery;
mod worker;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering::Release;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_api::{
    ControlSettings, Host, Location, Provider, QueueChoices, SkippedObjects, TenantChange,
    TenantConfig, TenantState, Validation,
};
use hookgate_config::schema::{BoundAccounts, QueueAssignment};
use hookgate_config_file::api::ApiSettings;
use hookgate_config_file::api_tenant::ApiTenant;
use hookgate_config_file::sources::{PassedTrials, migrate_source};
use hookgate_config_file::{LoadedConfig, Role, Severity};
use hookgate_engine::routing::tenant::TenantMode;
use hookgate_history::Recorder;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{
    BindingStatus, BoundTenant, Source, StoreContact, TenantQuota, Tenants,
};
use hookgate_listeners::admin::WorkerSlot;
use hookgate_message::Name;
use hookgate_plugin_host::{Plugin as _, Sandbox};
use hookgate_providers::registry::Registry;
use hookgate_providers::uploads::{Upload, Uploads};
use hookgate_telemetry::{Telemetry, target};
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use plugins::TenantPlugins;

use super::providers;
use crate::ActiveConfig;
use crate::backends::Backends;
use crate::problems::ProblemFinder;

/// One version of the configuration, with the built-in plugins that tenants have needed since.
pub(super) struct TenantContext {
    pub active: Arc<ActiveConfig>,
    control: Arc<ControlSettings>,
    sandbox: Arc<Sandbox>,
    plugins: Mutex<Registry>,
    providers: OnceLock<Vec<Provider>>,
    trials: PassedTrials,
}

pub(super) struct TenantHost {
    pub context: ArcSwap<TenantContext>,
    /// The follower's thread holds this host, and must not keep the databases of the gateway and the worker open.
    gateway: Weak<Gateway<Backends>>,
    pub worker: Weak<OnceLock<WorkerInstance>>,
    /// The parking store, if its workers are other processes.
    remote_parking: Option<ParkingHandle>,
    uploads: ArcSwap<Uploads>,
    /// The upload that was last checked, so that it need not be compiled again.
    staged: Mutex<Option<Arc<Upload>>>,
    pub listener_url: OnceLock<String>,
    pub api_listener_url: OnceLock<String>,
    /// Each tenant's latest quota. It outlasts the sources, so that deleting them does not refill it.
    quotas: Mutex<HashMap<Name, Arc<TenantQuota>>>,
    /// The names of the shared sources of the API's tenants.
    shared_sources: Arc<ArcSwap<BTreeSet<String>>>,
    problems: Arc<ProblemFinder>,
    /// The tenants that are moving to another queue, with the times of their switches.
    pub moves: Mutex<HashMap<String, u64>>,
}

impl TenantContext {
    fn new(
        active: Arc<ActiveConfig>,
        control: ControlSettings,
        sandbox: Arc<Sandbox>,
        compiled: &Registry,
    ) -> Self {
        Self {
            plugins: Mutex::new(active.registry.fork(compiled)),
            active,
            control: Arc::new(control),
            sandbox,
            providers: OnceLock::new(),
            trials: PassedTrials::default(),
        }
    }

    fn plugins(&self) -> std::sync::MutexGuard<'_, Registry> {
        self.plugins.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TenantHost {
    pub fn new(
        active: Arc<ActiveConfig>,
        control: ControlSettings,
        sandbox: Arc<Sandbox>,
        gateway: &Arc<Gateway<Backends>>,
        worker: &WorkerSlot,
        remote_parking: Option<ParkingHandle>,
        problems: Arc<ProblemFinder>,
    ) -> Self {
        Self {
            context: ArcSwap::from_pointee(TenantContext::new(
                active,
                control,
                sandbox,
                &Registry::default(),
            )),
            gateway: Arc::downgrade(gateway),
            worker: Arc::downgrade(worker),
            remote_parking,
            uploads: ArcSwap::default(),
            staged: Mutex::default(),
            listener_url: OnceLock::new(),
            api_listener_url: OnceLock::new(),
            quotas: Mutex::default(),
            shared_sources: Arc::clone(&problems.tenants.shared_sources),
            problems,
            moves: Mutex::default(),
        }
    }

    pub fn configure(&self, active: Arc<ActiveConfig>, control: ControlSettings) {
        let old_context = self.context.load_full();
        let context = TenantContext::new(
            active,
            control,
            Arc::clone(&old_context.sandbox),
            &old_context.plugins(),
        );
        self.context.store(Arc::new(context));
    }

    /// Returns a configured URL, or else that of its listener.
    fn url(
        &self,
        configured: fn(&ApiSettings) -> &Option<String>,
        listener: &OnceLock<String>,
    ) -> String {
        let context = self.context.load();
        let api = context.active.loaded.settings.api.as_ref();
        let url = api
            .and_then(|api| configured(api).as_ref())
            .or(listener.get());
        url.cloned().unwrap_or_default()
    }

    fn recorder(&self) -> Option<Recorder> {
        Some(self.gateway.upgrade()?.log.history.clone())
    }

    /// Returns the plugins with which tenants are built now.
    fn plugins(&self) -> TenantPlugins {
        TenantPlugins {
            context: self.context.load_full(),
            uploads: self.uploads.load_full(),
        }
    }

    /// Parses a tenant, with the names of all shared sources.
    fn parse_tenant(&self, loaded: &LoadedConfig, config: &TenantConfig) -> ApiTenant {
        let mut tenant = loaded.api_tenant(config);
        let shared_sources = &mut tenant.source_rules.shared;
        shared_sources.extend(self.shared_sources.load().iter().cloned());
        tenant
    }

    /// Tells the gateway where to send a tenant's events.
    fn assign_queue(
        &self,
        gateway: &Gateway<Backends>,
        tenant: &str,
        queue: Option<&QueueAssignment>,
    ) {
        let queues = &gateway.pressure.queues;
        if let Some(name) = queue.and_then(|queue| queue.current.queue.as_ref())
            && !queues.names().contains(name)
        {
            tracing::error!(target: target::RELOAD, tenant, queue = name, "a tenant's queue is not configured, so the shared queue is used");
        }
        // The embedded queue continues after the stored positions by itself.
        let is_embedded = gateway.backend.embedded_queues().is_some();
        queues.assign(tenant, queue.filter(|_| !is_embedded));
        let mut moves = self.moves.lock().unwrap_or_else(PoisonError::into_inner);
        match queue.filter(|queue| queue.previous.is_some()) {
            Some(queue) => moves.insert(tenant.to_owned(), queue.current.since),
            None => moves.remove(tenant),
        };
    }

    /// Changes what the gateway knows about the bindings. A worker has none, and must not decide for spilled events.
    fn update_bindings(&self, update: impl Fn(&BindingStatus) -> BindingStatus) {
        let role = self.context.load().active.loaded.settings.role;
        if let Some(gateway) = self.gateway.upgrade().filter(|_| role != Role::Worker) {
            gateway.binding_status.rcu(|status| update(status));
        }
    }

    fn keep_quota(&self, tenant: &Name, quota: Option<&Arc<TenantQuota>>, exists: bool) {
        let mut quotas = self.quotas.lock().unwrap_or_else(PoisonError::into_inner);
        match quota {
            Some(quota) => drop(
                quotas
                    .insert(tenant.clone(), Arc::clone(quota))
                    .inspect(|before| quota.inherit_state(before)),
            ),
            None if !exists => drop(quotas.remove(tenant)),
            None => {}
        }
    }
}

/// Returns the running sources that `config` skips, followed by the `built` ones. They all share one quota.
fn with_kept_sources(
    running: &Tenants,
    tenant: &Name,
    config: &TenantConfig,
    built: Vec<Source>,
) -> Vec<Arc<Source>> {
    let kept_sources = running
        .managed_sources(tenant)
        .filter(|source| config.skips_source(source.name.as_str()));
    let mut sources: Vec<_> = kept_sources.cloned().collect();
    for mut source in built {
        if let Some(first) = sources.first() {
            source.quota = Arc::clone(&first.quota);
        }
        sources.push(Arc::new(source));
    }
    sources
}

/// Replaces a tenant's sources and accounts.
fn replace_tenant(
    gateway: &Gateway<Backends>,
    tenant: &Name,
    sources: &[Arc<Source>],
    accounts: Option<&Arc<BoundTenant>>,
    version: u64,
) {
    for source in sources {
        source.tenant_version.store(version, Release);
    }
    sources
        .iter()
        .cloned()
        .collect::<Tenants>()
        .inherit_state(&gateway.tenants.load());
    let old_tenants = gateway
        .tenants
        .rcu(|tenants| tenants.with_managed(tenant, sources, accounts.cloned()));
    let now = gateway.tenants.load();
    for removed in old_tenants
        .managed_sources(tenant)
        .filter(|old| now.find(tenant.as_str(), old.name.as_str()).is_none())
    {
        gateway.telemetry.remove_source(&removed.metrics);
    }
}

impl Host for TenantHost {
    fn settings(&self) -> Arc<ControlSettings> {
        Arc::clone(&self.context.load().control)
    }

    fn ingress_url(&self) -> String {
        self.url(|api| &api.ingress_url, &self.listener_url)
    }

    fn console_url(&self) -> String {
        self.url(|api| &api.console_url, &self.api_listener_url)
    }

    fn providers(&self) -> Vec<Provider> {
        let TenantPlugins { context, uploads } = self.plugins();
        let installed_providers =
            (context.providers).get_or_init(|| providers::describe_all(&context.active.registry));
        let uploaded_providers = uploads
            .0
            .keys()
            .filter_map(|name| uploads.provider(name, &*context)?.ok());
        let mut all_providers: Vec<_> = uploaded_providers
            .map(|plugin| providers::describe(plugin.manifest().clone()))
            .collect();
        all_providers.extend_from_slice(installed_providers);
        all_providers.sort_by(|a, b| a.name.cmp(&b.name));
        all_providers.dedup_by(|a, b| a.name == b.name);
        all_providers
    }

    fn provider_names(&self) -> Vec<String> {
        let TenantPlugins { context, uploads } = self.plugins();
        let is_usable = |name: &&str| matches!(uploads.provider(name, &*context), Some(Ok(_)));
        let mut names = context.active.registry.provider_names();
        names.extend(uploads.0.keys().map(String::as_str).filter(is_usable));
        names.into_iter().map(str::to_owned).collect()
    }

    fn provider(&self, name: &str) -> Option<Provider> {
        let TenantPlugins { context, uploads } = self.plugins();
        Some(providers::describe(
            match uploads.provider(name, &*context) {
                Some(Ok(plugin)) => plugin.manifest().clone(),
                _ => context.active.registry.manifest(name)?,
            },
        ))
    }

    fn migrate_source(&self, source: &mut hookgate_config::schema::SourceSettings) -> bool {
        let TenantPlugins { context, uploads } = self.plugins();
        let name = source.plugin.as_deref().unwrap_or_default();
        let manifest = match uploads.provider(name, &*context) {
            Some(plugin) => plugin.ok().map(|plugin| plugin.manifest().clone()),
            None => context.active.registry.manifest(name),
        };
        manifest
            .inspect(|manifest| migrate_source(source, manifest, &context.active.loaded.settings))
            .is_some()
    }

    fn history(&self) -> (u64, Option<Location>) {
        self.recorder()
            .map(|recorder| recorder.location())
            .unwrap_or_default()
    }

    fn is_opening_history(&self) -> bool {
        self.recorder()
            .is_some_and(|recorder| recorder.is_opening())
    }

    fn queues(&self, tenant: &str) -> QueueChoices {
        let Some(gateway) = self.gateway.upgrade() else {
            return QueueChoices::default();
        };
        let queues = &gateway.pressure.queues;
        let context = self.context.load();
        QueueChoices {
            separate: queues.names().to_vec(),
            in_file: queues.queue_in_file(tenant).map(str::to_owned),
            has_worker: context.active.loaded.settings.worker.sections.delivers(),
        }
    }

    fn validate(&self, config: &TenantConfig) -> Validation {
        let plugins = self.plugins();
        let queue = self
            .gateway
            .upgrade()
            .map(|gateway| gateway.messages.queue_limits.load_full())
            .unwrap_or_default();
        let loaded = &plugins.context.active.loaded;
        let mut tenant = self.parse_tenant(loaded, config);
        let sources = plugins.sources(config, &mut tenant, &Telemetry::default());
        loaded.tenant_plan(config, &mut tenant);
        if let Some(retention) = queue.retention {
            tenant
                .problems
                .extend(loaded.check_claim_ttls_for(&tenant.sources, retention).0);
        }
        let source_ttls = sources
            .iter()
            .flat_map(|source| [source.policy.claim_ttl, source.policy.content_ttl]);
        Validation {
            problems: tenant.problems.iter().cloned().collect(),
            claim_ttl: source_ttls
                .chain(loaded.settings.claim_ttl)
                .fold(queue.claims_live, Duration::max),
        }
    }

    fn report_reading(&self, started_at: Option<Duration>) {
        let contact = started_at.map_or(StoreContact::Lost, StoreContact::ReadAt);
        self.update_bindings(|status| status.with_contact(contact));
    }

    fn set_shared_sources(&self, names: &BTreeSet<String>) -> bool {
        self.shared_sources.store(Arc::new(names.clone()));
        if let Some(worker) = self.worker.upgrade().as_deref().and_then(OnceLock::get) {
            worker.set_shared_sources(self.shared_sources.load_full());
        }
        let context = self.context.load();
        !context.active.loaded.settings.worker.sections.delivers()
    }

    fn set_unapplied_tenants(&self, tenants: &BTreeMap<String, BoundAccounts>) {
        self.update_bindings(|status| status.with_unreadable(tenants));
    }

    fn can_keep(&self, tenant: &str, objects: &SkippedObjects) -> bool {
        let Some(((gateway, worker), name)) = self
            .gateway
            .upgrade()
            .zip(self.worker.upgrade())
            .zip(Name::new(tenant))
        else {
            return false;
        };
        let role = self.context.load().active.loaded.settings.role;
        let tenants = gateway.tenants.load();
        let sources = tenants.managed_sources(&name).filter(|source| {
            source.state.is_ok() && objects.sources.contains(source.name.as_str())
        });
        let has_destinations = match worker.get() {
            Some(worker) => worker.kept_parts(tenant, &objects.destinations).is_some(),
            // In another role, the worker may be about to start.
            None => role == Role::Gateway || objects.destinations.is_empty(),
        };
        has_destinations && (role == Role::Worker || sources.count() == objects.sources.len())
    }

    fn apply(
        &self,
        TenantChange {
            config,
            state,
            version,
            history_retention,
            queue,
            former,
        }: TenantChange,
    ) {
        let plugins = self.plugins();
        let loaded = &plugins.context.active.loaded;
        let mut tenant = self.parse_tenant(loaded, &config);
        let settings = std::mem::take(&mut tenant.sources);
        self.problems.tenants.set(&config, state);
        if let Some((recorder, api)) = self.recorder().zip(loaded.settings.api.as_ref()) {
            let retention = history_retention.or(api.default_history_retention());
            let tenant_exists = state.is_some_and(|state| !state.is_deleted());
            recorder.set_tenant_retention(&config.name, retention.filter(|_| tenant_exists));
        }
        // The worker is first, so that a new source's events find their routes.
        if let Some(worker) = self.worker.upgrade().as_deref().and_then(OnceLock::get) {
            // The worker may have started since the names last changed.
            worker.set_shared_sources(self.shared_sources.load_full());
            if let Some(skipped) = &config.skipped
                && let Some(kept) = worker.kept_parts(&config.name, &skipped.destinations)
            {
                tenant.kept = kept;
            }
            worker
                .erased_accounts()
                .add(&former.accounts, former.deleted_at);
            worker.queue_moves().assign(&config.name, queue.as_ref());
            let mode = state.map(|state| match state {
                TenantState::Active => TenantMode::Deliver,
                TenantState::Paused | TenantState::Disabled => TenantMode::Hold,
                TenantState::Deleting | TenantState::Deleted => TenantMode::Discard,
            });
            match mode {
                Some(mode) => worker.set_tenant(
                    &config.name,
                    loaded.tenant_plan(&config, &mut tenant),
                    mode,
                    version,
                ),
                None => worker.remove_tenant(&config.name),
            }
        }
        let gateway = self
            .gateway
            .upgrade()
            .filter(|_| loaded.settings.role != Role::Worker);
        if let Some((gateway, name)) = gateway.zip(Name::new(&config.name)) {
            self.assign_queue(&gateway, &config.name, queue.as_ref());
            self.update_bindings(|status| {
                status.with_deletion((&name, version), &former.accounts, former.deleted_at)
            });
            let mut sources = Vec::new();
            if state.is_some_and(TenantState::is_enabled) {
                tenant.sources = settings;
                let built_sources = plugins.sources(&config, &mut tenant, &gateway.telemetry);
                sources = with_kept_sources(&gateway.tenants.load(), &name, &config, built_sources);
            }
            // A disabled tenant keeps its accounts, so that their events wait for it.
            let quota = sources.first().map(|source| &source.quota);
            let accounts = tenant.accounts.as_ref();
            let accounts = accounts.map(|holder| holder.bound_tenant(quota, version));
            self.keep_quota(
                &name,
                quota.or(accounts.as_ref().map(|bound| &bound.quota)),
                state.is_some_and(|state| !state.is_deleted()),
            );
            replace_tenant(&gateway, &name, &sources, accounts.as_ref(), version);
        }
        let errors = tenant
            .problems
            .iter()
            .filter(|problem| problem.severity == Severity::Error);
        for problem in errors.filter(|problem| {
            problem
                .path
                .keys()
                .first()
                .is_some_and(|table| table == "tenants")
        }) {
            tracing::error!(target: target::RELOAD, "a tenant of the management API has a problem: {problem}");
        }
    }
}
