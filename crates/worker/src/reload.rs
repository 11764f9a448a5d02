//! Reloads the file of a running worker or relay of `hookgate-worker` when it changes, and on SIGHUP.
//!
//! Any error rejects the whole change, and the previous configuration stays active.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_config::problem::{Problem, Problems};
use hookgate_config::watch::WatchedFiles;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_worker_aws::sqs::QueueSettings;
use tokio::signal::unix::Signal;

use crate::assembly::StandaloneWorker;
use crate::assembly::instance::WorkerInstance;
use crate::config::reloadable::ReloadableFile;
use crate::watcher::{self, Reload, ReloadIntervals};

/// A log target that the manual lists.
const LOG_TARGET: &str = "hookgate_consumer::reload";

/// A running worker or relay.
pub(crate) trait Reloadable: Send + Sync + 'static {
    /// Loads and applies the file. After an error, nothing has changed.
    fn reload(&self, file: &mut ReloadableFile) -> Result<(), Problems>;

    /// Applies the secrets that were rotated in AWS, and returns their problems.
    fn rotate(&self, file: &mut ReloadableFile) -> Vec<Problem>;

    fn count_reload(&self, is_applied: bool);
}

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

struct RunningWorker {
    fixed: FixedSettings,
    worker: Arc<WorkerInstance>,
}

impl Reloadable for RunningWorker {
    fn reload(&self, file: &mut ReloadableFile) -> Result<(), Problems> {
        let loaded = file.load()?;
        log_problems(&loaded.problems);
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
                log_fixed_change(section);
            }
        }
        for failure in file.apply_databases() {
            tracing::error!(target: LOG_TARGET, "{failure}");
        }
        self.worker.reload(loaded.settings.plan);
        self.worker.history().configure(loaded.settings.history);
        Ok(())
    }

    fn rotate(&self, file: &mut ReloadableFile) -> Vec<Problem> {
        let Some((plan, problems)) = file.plan() else {
            return Vec::new();
        };
        self.worker.reload(plan);
        if let Some(history) = file.history() {
            self.worker.history().configure(Some(history));
        }
        problems
    }

    fn count_reload(&self, is_applied: bool) {
        self.worker.count_reload(is_applied);
    }
}

pub(crate) fn log_problems(problems: &Problems) {
    for problem in problems.iter() {
        tracing::warn!(target: LOG_TARGET, %problem, hint = problem.hint, "the configuration has a problem");
    }
}

pub(crate) fn log_fixed_change(section: &str) {
    tracing::warn!(target: LOG_TARGET, "changes in {section} take effect at the next start");
}

/// Applies changes to a running program.
pub(crate) struct Reloader<P> {
    file: Mutex<ReloadableFile>,
    program: P,
    pending: Arc<PendingReload>,
    /// The failures of the previous refresh, which are not logged again.
    failures: Mutex<Vec<String>>,
}

impl<P: Reloadable> Reloader<P> {
    pub fn new(file: ReloadableFile, program: P) -> Self {
        Self {
            pending: Arc::new(PendingReload::new(&file.path, &file.files)),
            file: file.into(),
            program,
            failures: Mutex::default(),
        }
    }

    /// Reloads the program whenever its file or its secrets change. Never returns.
    pub async fn watch(self, hangup: Signal) {
        let pending = Arc::clone(&self.pending);
        watcher::watch(Arc::new(self), pending, hangup).await;
    }
}

/// Reloads a worker. Never returns.
pub(crate) async fn watch_worker(
    file: ReloadableFile,
    fixed: FixedSettings,
    worker: Arc<WorkerInstance>,
    hangup: Signal,
) {
    let reloader = Reloader::new(file, RunningWorker { fixed, worker });
    reloader.program.worker.wait_for_reloads(&reloader.pending);
    reloader.watch(hangup).await;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<P: Reloadable> Reload for Reloader<P> {
    type Summary = ();

    fn intervals(&self) -> ReloadIntervals {
        lock(&self.file).intervals()
    }

    fn changed_files(&self) -> Option<WatchedFiles> {
        lock(&self.file).changes()
    }

    fn on_hangup(&self) {
        tracing::info!(target: LOG_TARGET, "SIGHUP: reading the configuration");
    }

    fn reload(&self) -> Result<(), String> {
        let mut file = lock(&self.file);
        let result = self.program.reload(&mut file);
        result.map_err(|problems| problems.to_string())?;
        self.pending.record_applied(&file.files);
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
        self.program.count_reload(outcome.is_ok());
    }

    fn refresh(&self) {
        let mut file = lock(&self.file);
        let has_new_secrets = file.refresh_secrets();
        let mut failures = file.apply_databases();
        if has_new_secrets {
            for problem in self.program.rotate(&mut file) {
                tracing::error!(target: LOG_TARGET, %problem, hint = problem.hint, "a rotated secret has a problem");
            }
        }
        failures.extend(file.failures());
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

/// Logs each SIGHUP of a worker that has no file to reload, which would otherwise end it.
pub(crate) async fn log_ignored_hangups(mut hangup: Signal) {
    while hangup.recv().await.is_some() {
        tracing::warn!(
            target: LOG_TARGET,
            "SIGHUP is ignored: a worker with `--to` must be restarted to read its configuration again"
        );
    }
}
