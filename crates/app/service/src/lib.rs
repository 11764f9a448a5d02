//! Runs a gateway and its worker: starts it in stages, monitors and reloads it while it serves, and drains it at shutdown.
//!
//! This module assembles all other components, and none of them depends on it. Output and exit codes are left to the
//! caller. The caller is the command line, or another program that runs a gateway with [`Service`] or validates a
//! configuration with [`check()`].

mod api;
pub mod backends;
mod backlog_limit;
mod certificates;
mod change;
mod check;
mod compilers;
mod consumers;
mod erasure;
mod history;
mod monitor;
mod payloads;
pub mod preview;
mod problems;
mod process_limits;
mod rate_sharing;
mod rejecting;
pub mod relay;
mod reload;
mod serving;
mod silence;
mod start;
pub mod stores;
mod unused_bodies;
mod usage;
mod watcher;
mod worker;

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::ApiService;
pub use api::records::expected_control_store;
use arc_swap::ArcSwap;
use backends::{BackendFindings, Backends};
use certificates::Certificates;
pub use check::{CheckScope, check, check_role};
use consumers::ConsumerListenerConfig;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::s3_cache::LastGoodCopy;
use hookgate_config_file::{LoadedConfig, Problems, Role, Severity, WorkerParts};
use hookgate_ingest::pipeline::{Gateway, GatewayBuilder};
use hookgate_listeners::readiness::Readiness;
use hookgate_payloads::PayloadStore;
use hookgate_plugin_host::SandboxError;
use hookgate_plugin_host::keys::KeyCache;
use hookgate_process::admin::AdminAccess;
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_providers::registry::Registry;
use hookgate_repair::replacement::expect_finished;
use hookgate_telemetry::{SharedTelemetry, Telemetry, target};
use hookgate_worker::hosted::ParkingHandle;
use problems::ProblemFinder;
use reload::Reloader;
use start::{GatewayParts, ProblemPolicy, StartInputs, StartStage};
use stores::{StoreGuard, StorePair};
use tokio::runtime::Runtime;
use worker::WorkerHost;

/// How long shutdown waits for files that are still being read or compiled, so that a hung disk cannot prevent the
/// exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration and plugins that are currently in use. A reload replaces them together.
struct ActiveConfig {
    /// The parsed configuration.
    pub loaded: LoadedConfig,
    /// The loaded plugins.
    pub registry: Registry,
    /// The cache of verification keys that are fetched from URLs.
    pub keys: Option<Arc<KeyCache>>,
}

/// The reason why a gateway failed to start or did not shut down cleanly.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The configuration has errors.
    #[error("{0}")]
    Configuration(Problems),
    /// Any other failure, such as a backend or a listener that could not be opened.
    #[error("{0}")]
    Failed(String),
    /// A second signal interrupted the drain before the deliveries in flight had finished.
    #[error("ended by a second signal")]
    ForcedShutdown,
}

impl ServiceError {
    fn from_error(error: &dyn Display) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The addresses of a gateway's listeners.
#[derive(Debug)]
pub struct Addresses {
    /// The address of the listener that receives deliveries from providers. Empty in the worker role.
    pub ingress: String,
    /// The address of the admin listener.
    pub admin: String,
    /// Whether the listener that receives deliveries uses TLS.
    pub is_tls: bool,
    /// The URL of the SQS-compatible listener for consumers, if one is configured.
    pub queue: Option<String>,
    /// The URL of the management API's listener, if it is on.
    pub api: Option<String>,
}

/// A gateway that has been initialized but is not listening yet.
///
/// ```no_run
/// use hookgate_service::Service;
///
/// let service = Service::start("hookgate.toml".as_ref())?;
/// service.serve(|at| println!("deliveries go to {}", at.ingress))?;
/// # Ok::<(), hookgate_service::ServiceError>(())
/// ```
///
/// # Limits
///
/// A service affects the whole process: it disables core dumps, raises the limit on open files, and handles SIGTERM,
/// SIGINT and SIGHUP. It blocks on its own Tokio runtime, so call it from an ordinary thread. It panics if called from
/// an asynchronous task.
pub struct Service {
    runtime: Runtime,
    live: Arc<ArcSwap<ActiveConfig>>,
    certificates: Arc<Certificates>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    /// The findings from inspecting the backends at startup.
    backend_findings: BackendFindings,
    reload: Arc<Reloader>,
    access: AdminAccess,
    consumers: ConsumerListenerConfig,
    worker: Arc<WorkerHost>,
    api: Option<Arc<ApiService>>,
    problems: Arc<ProblemFinder>,
    /// The shared parking store, if the workers are other processes.
    remote_parking: Result<Option<ParkingHandle>, backlog_limit::UnusableStore>,
}

/// The policy for starting a gateway. Errors in the configuration abort the start. A broken plugin or source, or a
/// destination with an unusable secret, is only logged, so that the others still work.
struct ServePolicy;

impl ProblemPolicy for ServePolicy {
    type Refusal = ServiceError;

    fn validate(&mut self, stage: StartStage, found: Problems) -> Result<(), ServiceError> {
        let stops_start = match stage {
            StartStage::Configuration
            | StartStage::Tls
            | StartStage::AdminToken
            | StartStage::Consumers
            | StartStage::Api
            | StartStage::Worker
            | StartStage::Keys => true,
            StartStage::Sources => found.iter().any(|problem| problem.prevents_start),
            StartStage::ControlDatabase | StartStage::Plugins | StartStage::Destinations => false,
        };
        if stops_start && found.has_errors() {
            return Err(ServiceError::Configuration(found));
        }
        log_problems(&found);
        Ok(())
    }

    fn unreadable_config_error(&mut self, found: Problems) -> ServiceError {
        ServiceError::Configuration(found)
    }

    fn sandbox_error(&mut self, error: &SandboxError) -> ServiceError {
        ServiceError::from_error(error)
    }
}

fn log_problems(problems: &Problems) {
    for problem in problems.iter() {
        match problem.severity {
            Severity::Error => tracing::error!(target: target::SERVE, "{problem}"),
            Severity::Warning => tracing::warn!(target: target::SERVE, "{problem}"),
            Severity::Note => tracing::info!(target: target::SERVE, "{problem}"),
        }
    }
}

/// Assembles the gateway's parts at startup. If a configuration in S3 was rejected, also returns the reason.
///
/// A restart must not accept a configuration that a running gateway would reject. If the S3 object cannot be read, has
/// errors or breaks sources, the gateway starts with its last good copy instead.
fn assemble_initial_parts(
    file: &Path,
    inputs: &StartInputs<'_>,
    fetched: &mut AwsEnvironment,
) -> Result<(GatewayParts, Option<String>), ServiceError> {
    let new_parts = start::assemble(file, inputs, fetched, &mut ServePolicy);
    let text = fetched.text().map(<[u8]>::to_vec);
    let rejection_reason = |before: &GatewayParts| match &new_parts {
        Ok(new_parts) => {
            let database_error = new_parts
                .control_database_error
                .clone()
                .filter(|_| before.control_database_error.is_none());
            change::validate_sources(&new_parts.tenants, &before.tenants, text.as_deref())
                .err()
                .or(database_error)
        }
        Err(error) => Some(error.to_string()),
    };
    let is_valid = new_parts.as_ref().is_ok_and(|new_parts| {
        new_parts.tenants.unavailable_count() == 0
            && new_parts.tenants.sources().next().is_some()
            && new_parts.control_database_error.is_none()
    });
    if !is_valid
        && let Some(copy) = LastGoodCopy::for_file(file)
        && let Some(kept) = copy.read().filter(|kept| Some(kept) != text.as_ref())
    {
        fetched.set_text(kept);
        if let Ok(old) = start::assemble(file, inputs, fetched, &mut ServePolicy)
            && let Some(reason) = rejection_reason(&old)
        {
            let copy = copy.path.display();
            tracing::error!(
                target: target::SERVE,
                "starting with the last good copy of the configuration, {copy}\n{reason}"
            );
            return Ok((old, text.and(Some(reason))));
        }
        if let (Ok(_), Some(text)) = (&new_parts, text) {
            // Assemble the new configuration again, because trying the copy may have fetched newer secrets.
            fetched.set_text(text);
            return Ok((
                start::assemble(file, inputs, fetched, &mut ServePolicy)?,
                None,
            ));
        }
    }
    Ok((new_parts?, None))
}

/// Opens and inspects the claim store and the queue, and migrates the other local stores.
async fn open_backends(
    loaded: &LoadedConfig,
    fetched: &AwsEnvironment,
    clock: &SharedClock,
) -> Result<(Backends, BackendFindings), ServiceError> {
    let settings = &loaded.settings;
    if let Some(pair) = StorePair::from_settings(settings, fetched) {
        pair.expect_queue()
            .await
            .map_err(|error| ServiceError::from_error(&error))?;
        stores::expect_no_stranded_events(settings, &pair, fetched)
            .await
            .map_err(|error| ServiceError::from_error(&error))?;
    }
    let open_result = Backends::open(&settings.backend, fetched, clock, &settings.timing).await;
    let opened_backends = open_result.map_err(|error| ServiceError::from_error(&error))?;
    let backend_findings = opened_backends.inspect().await;
    // Only a permanent error aborts the start. A temporary error, such as an outage, becomes a warning.
    let mut problems = monitor::problems(loaded, &backend_findings, |found| !found.is_transient);
    problems.add_all(stores::damaged_record_problems(settings));
    if problems.has_errors() {
        return Err(ServiceError::Configuration(problems));
    }
    log_problems(&problems);
    // Only now is it certain that no other process has this data directory.
    stores::migrate_local(settings);
    Ok((opened_backends, backend_findings))
}

/// Opens the worker, if this process has one, and checks that the parking store belongs to the queue. `shared` is the
/// store of workers in other processes.
fn open_worker(
    parts: Option<WorkerParts>,
    gateway: &GatewayBuilder<Backends>,
    pair: Option<StorePair>,
    shared: Option<ParkingHandle>,
    runtime: &Runtime,
) -> Result<Arc<WorkerHost>, ServiceError> {
    let embedded = gateway.backend.embedded_queues();
    let stores = StoreGuard::new(pair, embedded.clone());
    let worker = WorkerHost::new(
        embedded,
        stores,
        gateway.log.history.clone(),
        runtime.handle().clone(),
    );
    match parts {
        Some(parts) => worker.apply(parts).map_err(ServiceError::Failed)?,
        None => runtime
            .block_on(worker.stores.start_without_worker(shared))
            .map_err(|error| ServiceError::from_error(&error))?,
    }
    Ok(Arc::new(worker))
}

/// Applies the settings of the payload store and backpressure to a new gateway.
fn build_gateway(
    mut gateway: GatewayBuilder<Backends>,
    loaded: &LoadedConfig,
    fetched: &AwsEnvironment,
) -> Gateway<Backends> {
    let settings = &loaded.settings;
    for problem in stores::prepare_directories(settings) {
        tracing::warn!(target: target::SERVE, hint = problem.hint.as_deref(), "{problem}");
    }
    // In the worker role the gateway's queue is in memory, and must not receive the spill.
    let payloads = settings
        .payload_location(fetched)
        .filter(|_| settings.role != Role::Worker);
    gateway.payloads = payloads
        .map(|location| PayloadStore::new(location, gateway.telemetry.payloads.errors.clone()));
    gateway.pressure.set_limits(settings.pressure.clone());
    for queue in settings.backend.queue.separate_queues() {
        gateway.pressure.add_queue(&queue.name, &queue.tenants);
    }
    gateway.build()
}

impl Service {
    /// Runs all startup stages and opens the backends, but does not open the listeners.
    pub fn start(file: &Path) -> Result<Self, ServiceError> {
        Self::start_role(file, Role::All)
    }

    /// Like [`Self::start`], for a process that runs only one part of the configuration.
    pub fn start_role(file: &Path, role: Role) -> Result<Self, ServiceError> {
        // This must happen before any secret is read.
        process_limits::protect_process_memory();
        let clock: SharedClock = Arc::new(SystemClock);
        let telemetry: SharedTelemetry = Arc::new(Telemetry::default());
        let inputs = StartInputs {
            role,
            has_worker: false,
            clock: &clock,
            telemetry: &telemetry,
            running: None,
        };
        let mut aws = AwsEnvironment::with_config_text(file);
        let (mut parts, refused) = assemble_initial_parts(file, &inputs, &mut aws)?;
        expect_finished(&parts.loaded.settings)
            .map_err(|error| ServiceError::from_error(&error))?;
        let parking_settings = backlog_limit::remote_store(&mut parts.loaded, &mut aws);
        aws.secrets.keep(parts.loaded.settings.secrets());
        let tenants = parts.tenants;
        telemetry.set_source_problems(tenants.unavailable_count(), tenants.forgeable_count());
        let settings = &parts.loaded.settings;
        let certificates = Certificates::new(settings, parts.certificates, &clock, &telemetry);
        let access = AdminAccess::new(settings.admin_hosts.clone(), parts.admin_token);
        let runtime = Runtime::new().map_err(|error| ServiceError::from_error(&error))?;
        let (backends, backend_findings) =
            runtime.block_on(open_backends(&parts.loaded, &aws, &clock))?;
        let timing = settings.timing.clone();
        let builder = GatewayBuilder::new(Arc::new(backends), clock, telemetry, timing);
        let proxy = settings.secrets_at.proxy.clone();
        let remote_parking = parking_settings.map(|parking_settings| {
            runtime.block_on(Box::pin(ParkingHandle::open(&parking_settings?, proxy)))
        });
        let pair = stores::guarded_pair(settings, &aws, parts.control.as_ref());
        let shared = || remote_parking.clone().unwrap_or_default();
        let worker = open_worker(parts.worker, &builder, pair, shared(), &runtime)?;
        let gateway = Arc::new(build_gateway(builder, &parts.loaded, &aws));
        gateway.tenants.store(Arc::new(tenants));
        let live_config = Arc::new(ArcSwap::from_pointee(ActiveConfig {
            loaded: parts.loaded,
            registry: parts.registry,
            keys: parts.keys,
        }));
        let readiness = Arc::new(Readiness::default());
        readiness.set_reload_error(refused);
        let problems = ProblemFinder::new(&gateway, &worker, shared(), &live_config, &readiness);
        let api = ApiService::start(
            &live_config.load(),
            parts.control,
            &parts.sandbox,
            &gateway,
            (&worker, shared()),
            &problems,
            &runtime,
        )?;
        if let Some(api) = &api {
            api.report(&gateway, &readiness);
        }
        // The report has decided whether the history may be created.
        history::configure(&gateway.log.history, &live_config.load().loaded, &aws);
        let reload = Reloader::new(
            file,
            aws,
            parts.sandbox,
            Arc::clone(&live_config),
            (Arc::clone(&gateway), Arc::clone(&worker), api.clone()),
            Arc::clone(&readiness),
            (Arc::clone(&parts.consumers.keys), Arc::clone(&certificates)),
        );
        Ok(Self {
            runtime,
            live: live_config,
            certificates,
            gateway,
            readiness,
            backend_findings,
            reload,
            access,
            consumers: parts.consumers,
            worker,
            api,
            problems,
            remote_parking,
        })
    }

    /// Serves until SIGTERM or SIGINT, then drains. Calls `on_listening` with the addresses once all listeners are open.
    pub fn serve(mut self, on_listening: impl FnOnce(&Addresses)) -> Result<(), ServiceError> {
        let _traces = hookgate_trace::start();
        let mut access = std::mem::take(&mut self.access);
        access.generate_tokens(&self.live.load().loaded.settings.admin_token_directories);
        let consumers = std::mem::take(&mut self.consumers);
        self.runtime
            .block_on(self.gateway.log.history.wait_until_open());
        let serve_result = self.serve_all(access, consumers, on_listening);
        let serve_result = self.runtime.block_on(serve_result);
        self.runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        serve_result
    }
}
