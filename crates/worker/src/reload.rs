//! Reloads the `worker.toml` of a running `hookgate-worker` when it changes, and on SIGHUP.
//!
//! Any error rejects the whole change, and the previous configuration stays active.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_config::watch::WatchedFiles;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_worker_aws::sqs::QueueSettings;
use tokio::signal::unix::Signal;

use crate::assembly::StandaloneWorker;
use crate::assembly::instance::WorkerInstance;
use crate::config::reloadable::ReloadableFile;
use crate::watcher::{self, Reload, ReloadIntervals};

/// The released log target.
const LOG_TARGET: &str = "hookgate_consumer::reload";

/// The settings of `[queue]` and `[admin]` that cannot be reloaded and that a [`WorkerInstance`] does not know.
pub(crate) struct FixedSettings {
    queues: (QueueSettings, Option<QueueSettings>, Option<String>),
    separate: BTreeMap<String, (QueueSettings, Option<QueueSettings>)>,
    admin: (Option<SocketAddr>, Vec<String>, bool),
}

impl FixedSettings {
    pub fn new(worker: &StandaloneWorker<ConfiguredDestination>) -> Self {
        let queues = worker.queues.clone();
        let access = &worker.access;
        Self {
            queues: (
                queues.events,
                queues.dead_letters,
                queues.key.map(|key| key.id),
            ),
            separate: queues.separate,
            admin: (worker.admin, access.hosts.clone(), access.token.is_some()),
        }
    }
}

/// Applies changes to a running worker.
struct Reloader {
    file: Mutex<ReloadableFile>,
    fixed: FixedSettings,
    worker: Arc<WorkerInstance>,
    pending: Arc<PendingReload>,
    /// The failures of the previous refresh, which are not logged again.
    failures: Mutex<Vec<String>>,
}

/// Reloads the worker whenever its file or its secrets change. Never returns.
pub(crate) async fn watch(
    file: ReloadableFile,
    fixed: FixedSettings,
    worker: Arc<WorkerInstance>,
    hangup: Signal,
) {
    let pending = Arc::new(PendingReload::new(&file.path, &file.files));
    worker.wait_for_reloads(&pending);
    let reloader = Reloader {
        file: file.into(),
        fixed,
        worker,
        pending: Arc::clone(&pending),
        failures: Mutex::default(),
    };
    watcher::watch(Arc::new(reloader), pending, hangup).await;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Reload for Reloader {
    type Summary = ();

    fn intervals(&self) -> ReloadIntervals {
        let [poll, refresh] = lock(&self.file).intervals();
        ReloadIntervals {
            poll,
            refresh,
            idle: None,
        }
    }

    fn changed_files(&self) -> Option<WatchedFiles> {
        lock(&self.file).changes()
    }

    fn on_hangup(&self) {
        tracing::info!(target: LOG_TARGET, "SIGHUP: reading the configuration");
    }

    fn reload(&self) -> Result<(), String> {
        let loaded = lock(&self.file).load().map_err(|error| error.to_string())?;
        for problem in loaded.problems.iter() {
            tracing::warn!(target: LOG_TARGET, %problem, hint = problem.hint, "the configuration has a problem");
        }
        let now = FixedSettings::new(&loaded.settings);
        let (has_other_limits, has_other_parking) =
            self.worker.fixed_changes(&loaded.settings.plan);
        for (section, differs) in [
            (
                "[queue]",
                has_other_limits
                    || now.queues != self.fixed.queues
                    || now.separate != self.fixed.separate,
            ),
            ("[parking]", has_other_parking),
            (
                "[payloads]",
                self.worker.has_other_payloads(&loaded.settings.plan),
            ),
            ("[admin]", now.admin != self.fixed.admin),
        ] {
            if differs {
                tracing::warn!(target: LOG_TARGET, "changes in {section} take effect at the next start");
            }
        }
        self.worker.reload(loaded.settings.plan);
        self.pending.record_applied(&lock(&self.file).files);
        self.worker.history().configure(loaded.settings.history);
        Ok(())
    }

    fn report(&self, outcome: Result<(), String>) {
        match &outcome {
            Ok(()) => tracing::info!(target: LOG_TARGET, "the configuration was reloaded"),
            Err(problems) => tracing::error!(
                target: LOG_TARGET,
                "the changed configuration was rejected, and the previous one stays active\n{problems}"
            ),
        }
        self.worker.count_reload(outcome.is_ok());
    }

    fn refresh(&self) {
        let mut file = lock(&self.file);
        if let Some((plan, problems)) = file.refresh_secrets() {
            for problem in problems {
                tracing::error!(target: LOG_TARGET, %problem, hint = problem.hint, "a rotated secret has a problem");
            }
            self.worker.reload(plan);
            if let Some(history) = file.history() {
                self.worker.history().configure(Some(history));
            }
        }
        let failures = file.failures();
        let mut logged_failures = lock(&self.failures);
        for failure in failures
            .iter()
            .filter(|failure| !logged_failures.contains(failure))
        {
            tracing::error!(target: LOG_TARGET, "{failure}");
        }
        *logged_failures = failures;
    }
}

/// Logs each SIGHUP of a program that has nothing to reload, which would otherwise end it.
pub(crate) async fn log_ignored_hangups(mut hangup: Signal, program: &'static str) {
    while hangup.recv().await.is_some() {
        tracing::warn!(
            target: LOG_TARGET,
            "SIGHUP is ignored: {program} must be restarted to read its configuration again"
        );
    }
}
