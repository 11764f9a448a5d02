//! The running gateway: started in stages, looked after and changed while it serves, drained when it is told to stop.
//!
//! Knows all parts and puts them together; the parts know nothing of it. Output and exit codes are the caller's: the
//! command line, or another program that runs a gateway by [`Service`] or tries a configuration by [`check()`].

pub(crate) mod backends;
mod change;
mod check;
mod consumers;
mod monitor;
mod process_limits;
mod reload;
mod start;

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_plugin_host::SandboxError;
use hookgate_plugin_host::keys::KeyCache;
use hookgate_process::admin::AdminAccess;
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_process::signals::StopSignals;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::config::aws_environment::AwsEnvironment;
use crate::config::s3_cache::LastGoodCopy;
use crate::config::{LoadedConfig, Problems, Severity};
use crate::http::admin::AdminHandler;
use crate::http::{self, Ingress};
use crate::pipeline::Gateway;
use crate::providers::registry::Registry;
use crate::readiness::Readiness;
use crate::telemetry::{SharedTelemetry, Telemetry, target};
use crate::tenants::Tenants;
use backends::{BackendFindings, Backends};
use consumers::ConsumerListenerConfig;
use monitor::Monitor;
use reload::Reloader;
use start::{GatewayParts, ProblemPolicy, StartInputs, StartStage};

pub use check::{CheckScope, check};

/// The time that running events have to finish once no more are accepted. An unsettled claim is safe.
const DRAIN: Duration = Duration::from_secs(30);

/// The time that reading and compiling files may still take at the end, so that a hung disk cannot keep the process.
const ENDING: Duration = Duration::from_secs(5);

/// The configuration and plugins in force. A reload swaps them whole.
struct ActiveConfig {
    /// The configuration.
    pub loaded: LoadedConfig,
    /// The plugins.
    pub registry: Registry,
    /// The fetcher of keys by URL.
    pub keys: Option<Arc<KeyCache>>,
}

/// The reason that a gateway does not serve, or did not stop in order.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The configuration does not fit.
    #[error("{0}")]
    Configuration(Problems),
    /// Something else went wrong.
    #[error("{0}")]
    Failed(String),
    /// A second signal ended the drain before the deliveries at work had finished.
    #[error("ended by a second signal")]
    Hurried,
}

impl ServiceError {
    fn because(error: &dyn Display) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Where a gateway listens.
#[derive(Debug)]
pub struct Addresses {
    /// For providers.
    pub ingress: String,
    /// For operators.
    pub admin: String,
    /// True if the listener for providers speaks TLS.
    pub is_tls: bool,
    /// The URL for consumers, where there is a listener for them.
    pub queue: Option<String>,
}

/// A started gateway that does not listen yet.
///
/// ```no_run
/// use hookgate::service::Service;
///
/// let service = Service::start("hookgate.toml".as_ref())?;
/// service.serve(|at| println!("deliveries go to {}", at.ingress))?;
/// # Ok::<(), hookgate::service::Refusal>(())
/// ```
///
/// # Limits
///
/// A service acts for its whole process: it switches core dumps off, raises the limit on open files, and handles SIGTERM,
/// SIGINT and SIGHUP. It blocks on a runtime of its own, so call it from a plain thread: in an asynchronous task it panics.
pub struct Service {
    runtime: Runtime,
    live: Arc<ArcSwap<ActiveConfig>>,
    tls: Option<TlsAcceptor>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    /// The findings of the first look at the live backends.
    look: BackendFindings,
    reload: Arc<Reloader>,
    access: AdminAccess,
    consumers: ConsumerListenerConfig,
}

/// A start refuses what is wrong with the configuration; a plugin or a source that is of no use keeps no other from
/// working, and is told.
struct ServePolicy;

impl ProblemPolicy for ServePolicy {
    type Refusal = ServiceError;

    fn judge(&mut self, stage: StartStage, found: Problems) -> Result<(), ServiceError> {
        let refuses = match stage {
            StartStage::Configuration
            | StartStage::Tls
            | StartStage::AdminToken
            | StartStage::Consumers
            | StartStage::Keys => true,
            StartStage::Plugins | StartStage::Sources => false,
        };
        if refuses && found.has_errors() {
            return Err(ServiceError::Configuration(found));
        }
        log(&found);
        Ok(())
    }

    fn unreadable(&mut self, found: Problems) -> ServiceError {
        ServiceError::Configuration(found)
    }

    fn no_sandbox(&mut self, error: &SandboxError) -> ServiceError {
        ServiceError::because(error)
    }
}

fn log(problems: &Problems) {
    for problem in problems.iter() {
        match problem.severity {
            Severity::Error => tracing::error!(target: target::SERVE, "{problem}"),
            Severity::Warning => tracing::warn!(target: target::SERVE, "{problem}"),
            Severity::Note => tracing::info!(target: target::SERVE, "{problem}"),
        }
    }
}

/// Returns the parts to start on, and why an object in S3 was refused, if it was.
///
/// A restart takes no object that a running gateway would refuse: the last good copy goes before one that cannot be
/// read, has errors, or breaks sources.
fn first_parts(
    file: &Path,
    given: &StartInputs<'_>,
    fetched: &mut AwsEnvironment,
) -> Result<(GatewayParts, Option<String>), ServiceError> {
    let new = start::assemble(file, given, fetched, &mut ServePolicy);
    let text = fetched.text().map(<[u8]>::to_vec);
    let objection = |before: &Tenants| match &new {
        Ok(new) => change::judge_sources(&new.tenants, before, text.as_deref()).err(),
        Err(refusal) => Some(refusal.to_string()),
    };
    let is_sound = new
        .as_ref()
        .is_ok_and(|new| new.tenants.unavailable() == 0 && new.tenants.sources().next().is_some());
    if !is_sound
        && let Some(copy) = LastGoodCopy::of(file)
        && let Some(kept) = copy.read().filter(|kept| Some(kept) != text.as_ref())
    {
        fetched.hold(kept);
        if let Ok(old) = start::assemble(file, given, fetched, &mut ServePolicy)
            && let Some(why) = objection(&old.tenants)
        {
            let copy = copy.path.display();
            tracing::error!(target: target::SERVE, "starting on the last good copy, {copy}\n{why}");
            return Ok((old, text.and(Some(why))));
        }
        if let (Ok(_), Some(text)) = (&new, text) {
            // Once more, since the copy's turn may have fetched newer secrets.
            fetched.hold(text);
            return Ok((
                start::assemble(file, given, fetched, &mut ServePolicy)?,
                None,
            ));
        }
    }
    Ok((new?, None))
}

impl Service {
    /// Takes all stages of a start but the listeners.
    pub fn start(file: &Path) -> Result<Self, ServiceError> {
        // Before any secret is read.
        process_limits::shield();
        let clock: SharedClock = Arc::new(SystemClock);
        let telemetry: SharedTelemetry = Arc::new(Telemetry::default());
        let given = StartInputs {
            clock: &clock,
            telemetry: &telemetry,
            running: None,
        };
        let mut fetched = AwsEnvironment::text_of(file);
        let (parts, refused) = first_parts(file, &given, &mut fetched)?;
        fetched.secrets.keep(parts.loaded.settings.secrets());
        let tenants = parts.tenants;
        telemetry.sources(tenants.unavailable(), tenants.forgeable());
        let settings = &parts.loaded.settings;
        let access = AdminAccess {
            hosts: settings.admin_hosts.clone(),
            token: parts.admin_token,
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .build();
        let runtime = runtime.map_err(|error| ServiceError::because(&error))?;
        let (backends, look) = runtime.block_on(async {
            let opened =
                Backends::open(&settings.backend, &fetched, &clock, &settings.timing).await;
            let opened = opened.map_err(|error| ServiceError::because(&error))?;
            let look = opened.look().await;
            Ok((opened, look))
        })?;
        // An error that no retry can mend refuses the start; any other may pass.
        let problems = monitor::problems(&parts.loaded, &look, |found| !found.passes);
        if problems.has_errors() {
            return Err(ServiceError::Configuration(problems));
        }
        log(&problems);
        let mut gateway = Gateway::new(backends, clock, telemetry, settings.timing.clone());
        gateway.pressure.limit(settings.pressure.clone());
        gateway.tenants.store(Arc::new(tenants));
        let gateway = Arc::new(gateway);
        let live = Arc::new(ArcSwap::from_pointee(ActiveConfig {
            loaded: parts.loaded,
            registry: parts.registry,
            keys: parts.keys,
        }));
        let readiness = Arc::new(Readiness::default());
        readiness.refuse(refused);
        let reload = Reloader::new(
            file,
            fetched,
            parts.sandbox,
            Arc::clone(&live),
            Arc::clone(&gateway),
            Arc::clone(&readiness),
            Arc::clone(&parts.consumers.keys),
        );
        Ok(Self {
            runtime,
            live,
            tls: parts.tls,
            gateway,
            readiness,
            look,
            reload,
            access,
            consumers: parts.consumers,
        })
    }

    /// Serves until SIGTERM or SIGINT, then drains. Calls `tell` once all listeners are open.
    pub fn serve(mut self, tell: impl FnOnce(&Addresses)) -> Result<(), ServiceError> {
        let access = std::mem::take(&mut self.access);
        let consumers = std::mem::take(&mut self.consumers);
        let served = self.serve_all(access, consumers, tell);
        let served = self.runtime.block_on(served);
        self.runtime.shutdown_timeout(ENDING);
        served
    }

    async fn serve_all(
        &self,
        access: AdminAccess,
        consumers: ConsumerListenerConfig,
        tell: impl FnOnce(&Addresses),
    ) -> Result<(), ServiceError> {
        let settings = self.live.load().loaded.settings.clone();
        let ingress = http::listen(settings.listen, "server.listen").await;
        let ingress = ingress.map_err(|error| ServiceError::because(&error))?;
        let admin = http::listen(settings.admin_listen, "admin.listen").await;
        let admin = admin.map_err(|error| ServiceError::because(&error))?;
        let (clock, telemetry) = (&self.gateway.clock, &self.gateway.telemetry);
        let consumed = self.gateway.backend.consumed();
        let consumers = consumers.open(consumed, clock, telemetry).await;
        let consumers = consumers.map_err(|error| ServiceError::because(&error))?;
        let hangup = signal(SignalKind::hangup()).map_err(|error| ServiceError::because(&error))?;
        let signals = StopSignals::new().map_err(|error| ServiceError::because(&error))?;
        tell(&Addresses {
            ingress: at(&ingress),
            admin: at(&admin),
            is_tls: self.tls.is_some(),
            queue: consumers.as_ref().map(consumers::BoundListener::url),
        });
        let reload = tokio::spawn(Arc::clone(&self.reload).watch(hangup));
        let mut limits = settings.http.clone();
        limits.max_connections = process_limits::raise_file_limit(limits.max_connections);
        let of_queue = limits.clone();
        let consumers = consumers.map(|opened| opened.serve(of_queue, Arc::clone(telemetry)));
        let served = self
            .serve_on([ingress, admin], limits, access, signals)
            .await;
        reload.abort();
        // Told twice, it waits for nobody.
        let waits = !matches!(served, Err(ServiceError::Hurried));
        if let Some(consumers) = consumers.filter(|_| waits) {
            consumers.stop().await;
        }
        served
    }

    async fn serve_on(
        &self,
        [ingress, admin]: [TcpListener; 2],
        limits: http::ConnectionLimits,
        access: AdminAccess,
        mut signals: StopSignals,
    ) -> Result<(), ServiceError> {
        let readiness = Arc::clone(&self.readiness);
        let settings = self.live.load().loaded.settings.clone();
        readiness.set(true);
        let monitor = Monitor::new(
            Arc::clone(&self.live),
            Arc::clone(&self.gateway),
            Arc::clone(&readiness),
        );
        monitor.take(&self.look);
        let telemetry = || Arc::clone(&self.gateway.telemetry);
        let (stop_ingress, ingress_stopped) = watch::channel(());
        let (stop_admin, admin_stopped) = watch::channel(());
        let deliveries = tokio::spawn(http::serve(
            ingress,
            self.tls.clone(),
            Arc::new(Ingress::new(Arc::clone(&self.gateway), limits.clone())),
            limits.clone(),
            telemetry(),
            closed(ingress_stopped),
        ));
        let operators = tokio::spawn(http::serve(
            admin,
            None,
            Arc::new(AdminHandler::new(
                Arc::clone(&self.gateway),
                Arc::clone(&readiness),
                access,
            )),
            limits,
            telemetry(),
            closed(admin_stopped),
        ));
        tokio::select! {
            () = signals.next() => {}
            () = monitor.watch() => {}
            () = self.gateway.telemetry.sum_up() => {}
        }
        tracing::info!(
            target: target::SERVE,
            delay = ?settings.drain_delay,
            hint = "a second signal (Ctrl-C, SIGTERM) ends the process at once",
            "draining"
        );
        readiness.set(false);
        let drained = async {
            tokio::time::sleep(settings.drain_delay).await;
            drop(stop_ingress);
            let _ = deliveries.await;
            self.gateway.drain(DRAIN).await
        };
        let drained = tokio::select! {
            drained = drained => drained,
            () = signals.next() => {
                // Never closed, or a disk that hangs would keep the process.
                std::mem::forget(Arc::clone(&self.gateway));
                return Err(ServiceError::Hurried);
            }
        };
        drop(stop_admin);
        let _ = operators.await;
        tracing::info!(target: target::SERVE, settled = drained, "stopped");
        Ok(())
    }
}

/// Returns where a listener is.
fn at(listener: &TcpListener) -> String {
    listener
        .local_addr()
        .map_or_else(|_| "?".into(), |address| address.to_string())
}

/// Resolves once the sender is gone.
async fn closed(mut channel: watch::Receiver<()>) {
    while channel.changed().await.is_ok() {}
}
