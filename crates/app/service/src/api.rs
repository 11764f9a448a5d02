//! Runs the management API in this process: follows the control store, and finishes the deletion of tenants.

pub(super) mod check;
mod deletion;
mod host;
mod moves;
mod providers;
pub(super) mod records;

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, UNIX_EPOCH};

use hookgate_api::{Api, ControlSettings, Follower, Host as _};
use hookgate_config_file::{Role, Severity};
use hookgate_console::Console;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::StoreContact;
use hookgate_listeners::readiness::{HealthProblems, Readiness};
use hookgate_plugin_host::Sandbox;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_telemetry::target;
use hookgate_worker::hosted::ParkingHandle;
use host::TenantHost;
use records::ControlRecords;
use tokio::runtime::Runtime;
use tokio::time::sleep;

use super::backends::Backends;
use super::problems::ProblemFinder;
use super::worker::WorkerHost;
use super::{ActiveConfig, ServiceError};

/// The interval at which problems are reported and deletions are continued.
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval at which the file's tenants are recorded again. Another gateway or a restore may have changed the record.
const RECORD_INTERVAL: Duration = Duration::from_secs(30);

/// The management API, and the tenants that it defines.
pub(super) struct ApiService {
    pub handler: Arc<Api>,
    /// Serves the listener, and passes the requests under `/api` to `handler`.
    pub console: Arc<Console>,
    pub follower: Follower,
    host: Arc<TenantHost>,
    records: ControlRecords,
}

impl ApiService {
    /// Applies all tenants of the control store or of its snapshot, if the API is on. This function blocks.
    pub fn start(
        active: &Arc<ActiveConfig>,
        control: Option<ControlSettings>,
        sandbox: &Arc<Sandbox>,
        gateway: &Arc<Gateway<Backends>>,
        (worker, remote_parking): (&WorkerHost, Option<ParkingHandle>),
        problems: &Arc<ProblemFinder>,
        runtime: &Runtime,
    ) -> Result<Option<Arc<Self>>, ServiceError> {
        let settings = &active.loaded.settings;
        let Some((api, control)) = settings.api.as_ref().zip(control) else {
            return Ok(None);
        };
        let parking = worker
            .slot
            .get()
            .map(ParkingHandle::from_worker)
            .or_else(|| remote_parking.clone());
        let (records, expected) = runtime.block_on(ControlRecords::read(settings, parking));
        let snapshot = api.directory.join(match settings.role {
            Role::Worker => hookgate_api::WORKER_SNAPSHOT_FILE,
            Role::All | Role::Gateway => hookgate_api::SNAPSHOT_FILE,
        });
        let host = Arc::new(TenantHost::new(
            Arc::clone(active),
            control,
            Arc::clone(sandbox),
            gateway,
            &worker.slot,
            remote_parking,
            Arc::clone(problems),
        ));
        gateway
            .binding_status
            .rcu(|status| status.with_contact(StoreContact::NeverRead));
        let clock = Arc::clone(&gateway.clock);
        let metrics = gateway.telemetry.control_metrics();
        let follower = Follower::start(
            Arc::clone(&host) as _,
            snapshot,
            expected,
            Arc::clone(&clock),
            metrics.clone(),
        );
        let follower = follower.map_err(|error| ServiceError::from_error(&error))?;
        worker.set_follower(follower.clone());
        let handler = Arc::new(Api::new(
            Arc::clone(&host) as _,
            follower.clone(),
            Arc::clone(&clock),
            metrics.clone(),
        ));
        let service = Arc::new(Self {
            console: Arc::new(Console::new(Arc::clone(&handler), clock, metrics)),
            handler,
            follower,
            host,
            records,
        });
        service.record_file_tenants();
        Ok(Some(service))
    }

    /// Records the file's tenants in the control store, except in a worker, whose file need not have all. This method blocks.
    fn record_file_tenants(&self) {
        let role = self.host.context.load().active.loaded.settings.role;
        if role != Role::Worker
            && !self.follower.is_unreachable()
            && let Err(error) = self.handler.record_file_tenants()
        {
            tracing::warn!(target: target::SERVE, %error, "the file's tenants cannot be recorded in the control store yet");
        }
    }

    /// Rejects a reload that would move the store, take over a tenant or an account of the API, or drop a key that tenants need.
    /// If the store is unreachable, the reload is accepted. This method blocks.
    pub fn validate(&self, control: &ControlSettings) -> Result<(), String> {
        let old_settings = self.host.settings();
        if control.location.to_string() != old_settings.location.to_string() {
            return Err(format!(
                "the control store cannot move from {} to {} without a restart",
                old_settings.location, control.location
            ));
        }
        let has_new_names = control.file_tenants.iter().any(|(name, document)| {
            let old_document = old_settings.file_tenants.get(name);
            old_document.is_none_or(|known| known.all_accounts().ne(document.all_accounts()))
        });
        if !has_new_names && old_settings.keys.ids().eq(control.keys.ids()) {
            return Ok(());
        }
        let mut errors = check::problems(control);
        errors.retain(|problem| problem.severity == Severity::Error);
        if !errors.is_empty() {
            let old_problems = check::problems(&old_settings);
            errors.retain(|error| !old_problems.contains(error));
        }
        errors
            .first()
            .map_or(Ok(()), |error| Err(error.to_string()))
    }

    /// Applies a reload. The tenants are built again in the background. This method blocks.
    pub fn configure(&self, active: Arc<ActiveConfig>, control: ControlSettings) {
        if control.audit_retention < self.host.settings().audit_retention {
            let now = Duration::from_millis(SystemClock.wall_ms());
            let cutoff = UNIX_EPOCH + now.saturating_sub(control.audit_retention);
            tracing::warn!(
                target: target::RELOAD,
                "`api.audit_retention` was shortened, so the audit records from before {} are deleted",
                humantime::format_rfc3339_seconds(cutoff)
            );
        }
        self.host.configure(active, control);
        self.follower.rebuild();
        self.record_file_tenants();
    }

    /// Sets the defaults of `api.ingress_url` and `api.console_url`.
    pub fn set_default_urls(&self, ingress: String, api: String) {
        self.host.listener_url.get_or_init(|| ingress);
        self.host.api_listener_url.get_or_init(|| api);
    }

    /// Passes the state of the control store to `/readyz` and the history.
    pub fn report(&self, gateway: &Gateway<Backends>, readiness: &Readiness) {
        let context = self.host.context.load();
        let settings = &context.active.loaded.settings;
        let mut problems = self.follower.problems();
        let is_severe = settings.role != Role::Worker
            && settings.sources.is_empty()
            && !self.follower.has_loaded();
        if is_severe {
            problems.push(
                "this gateway has no sources until it has loaded the tenants of the management API"
                    .into(),
            );
        }
        readiness.set_control_problems(HealthProblems {
            all: problems,
            is_severe,
        });
        // The history is usually in the same database, where new tables would make a restore fail.
        let is_shared = settings.api.as_ref().is_some_and(|api| api.is_shared);
        gateway
            .log
            .history
            .await_restore(is_shared && self.follower.is_unreachable());
    }

    /// Lets the API read the history's tenants as soon as it responds, and again after it has moved.
    async fn read_history_tenants(&self) {
        if self.host.context.load().active.loaded.settings.role == Role::Worker {
            return;
        }
        let mut reader_thread: Option<JoinHandle<()>> = None;
        loop {
            if reader_thread.as_ref().is_none_or(JoinHandle::is_finished) {
                let handler = Arc::clone(&self.handler);
                // Unlike a blocking task, a thread cannot delay the exit.
                reader_thread = thread::Builder::new()
                    .spawn(move || handler.read_history_tenants())
                    .ok();
            }
            sleep(RECORD_INTERVAL).await;
        }
    }

    /// Reports problems, records the control store, and finishes deletions and moves. Never returns.
    pub async fn watch(self: &Arc<Self>, gateway: &Gateway<Backends>, readiness: &Readiness) {
        let report = async {
            loop {
                self.report(gateway, readiness);
                sleep(TICK_INTERVAL).await;
            }
        };
        let record = async {
            loop {
                sleep(RECORD_INTERVAL).await;
                let service = Arc::clone(self);
                let _ = tokio::task::spawn_blocking(move || service.record_file_tenants()).await;
            }
        };
        tokio::join!(
            report,
            record,
            self.read_history_tenants(),
            deletion::run(self, gateway),
            moves::run(self, gateway),
            self.records.maintain(&self.follower)
        );
    }
}
