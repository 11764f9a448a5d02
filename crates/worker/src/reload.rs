//! Reloads the `worker.toml` of a running `hookgate-worker` when it changes, and on SIGHUP.
//!
//! Any error rejects the whole change, and the previous configuration stays active.

use std::net::SocketAddr;
use std::sync::Arc;

use hookgate_config::watch::{SETTLED, WatchedFiles};
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_process::clock::after;
use hookgate_worker_aws::sqs::QueueSettings;
use tokio::signal::unix::Signal;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::assembly::StandaloneWorker;
use crate::assembly::instance::WorkerInstance;
use crate::config::reloadable::ReloadableFile;

/// The released log target.
const LOG_TARGET: &str = "hookgate_consumer::reload";

/// The settings of `[queue]` and `[admin]` that cannot be reloaded and that a [`WorkerInstance`] does not know.
pub(crate) struct FixedSettings {
    queues: (QueueSettings, Option<QueueSettings>, Option<String>),
    separate: Vec<(QueueSettings, Option<QueueSettings>)>,
    admin: (Option<SocketAddr>, Vec<String>, bool),
}

impl FixedSettings {
    pub fn of(worker: &StandaloneWorker<ConfiguredDestination>) -> Self {
        let (queues, access) = (worker.queues.clone(), &worker.access);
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

/// Watches for changes and applies them to a running worker.
pub(crate) struct Reloader {
    file: ReloadableFile,
    fixed: FixedSettings,
    worker: Arc<WorkerInstance>,
    /// The changed files at the previous poll.
    changed: Option<WatchedFiles>,
    /// The failures of the previous refresh, which are not logged again.
    failures: Vec<String>,
}

impl Reloader {
    pub fn new(file: ReloadableFile, fixed: FixedSettings, worker: Arc<WorkerInstance>) -> Self {
        Self {
            file,
            fixed,
            worker,
            changed: None,
            failures: Vec::new(),
        }
    }

    /// Polls the files and the secrets in AWS for changes, and reloads immediately on SIGHUP.
    pub async fn watch(mut self, mut hangup: Signal) {
        let (mut polled, mut refreshed) = (Instant::now(), Instant::now());
        let pending = Arc::new(PendingReload::new(&self.file.path));
        self.worker.follow_file(&pending);
        let mut stamp = None;
        loop {
            if self.changed.is_none() {
                pending.finish(stamp);
            }
            let [watch, refresh] = self.file.intervals();
            let watch = watch.map(|every| {
                if self.changed.is_some() {
                    every.min(SETTLED)
                } else {
                    every
                }
            });
            let step: fn(&mut Self) = tokio::select! {
                _ = hangup.recv() => {
                    tracing::info!(target: LOG_TARGET, "SIGHUP: reading the configuration");
                    Self::reload
                }
                now = pending.next_poll(watch, polled, self.changed.is_some()) => {
                    stamp = now;
                    polled = Instant::now();
                    Self::poll
                }
                () = after(refresh, refreshed) => {
                    refreshed = Instant::now();
                    Self::refresh
                }
            };
            // Each step may block on the disk or on AWS.
            let ran = spawn_blocking(move || {
                step(&mut self);
                self
            });
            match ran.await {
                Ok(reloader) => self = reloader,
                Err(error) => {
                    return tracing::error!(target: LOG_TARGET, %error, "the configuration can no longer be reloaded");
                }
            }
        }
    }

    fn poll(&mut self) {
        let now = self.file.changes();
        // If two consecutive polls see the same content, the files are no longer being written.
        match now.is_some() && now == self.changed {
            true => self.reload(),
            false => self.changed = now,
        }
    }

    fn reload(&mut self) {
        self.changed = None;
        let loaded = match self.file.load() {
            Ok(loaded) => loaded,
            Err(problems) => {
                tracing::error!(
                    target: LOG_TARGET,
                    "the changed configuration was rejected, and the previous one stays active\n{problems}"
                );
                return self.worker.count_reload(false);
            }
        };
        for problem in loaded.problems.iter() {
            tracing::warn!(target: LOG_TARGET, %problem, hint = problem.hint, "the configuration has a problem");
        }
        let now = FixedSettings::of(&loaded.settings);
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
        self.worker.history().configure(loaded.settings.history);
        tracing::info!(target: LOG_TARGET, "the configuration was reloaded");
        self.worker.count_reload(true);
    }

    /// Applies secrets that were rotated in AWS.
    fn refresh(&mut self) {
        if let Some((plan, problems)) = self.file.refresh() {
            for problem in problems {
                tracing::error!(target: LOG_TARGET, %problem, hint = problem.hint, "a rotated secret has a problem");
            }
            self.worker.reload(plan);
            if let Some(history) = self.file.history() {
                self.worker.history().configure(Some(history));
            }
        }
        let failures = self.file.failures();
        for failure in failures
            .iter()
            .filter(|failure| !self.failures.contains(failure))
        {
            tracing::error!(target: LOG_TARGET, "{failure}");
        }
        self.failures = failures;
    }
}

/// Logs each SIGHUP of a program that has nothing to reload, which would otherwise end it.
pub(crate) async fn ignore(mut hangup: Signal, program: &'static str) {
    while hangup.recv().await.is_some() {
        tracing::warn!(
            target: LOG_TARGET,
            "SIGHUP is ignored: {program} must be restarted to read its configuration again"
        );
    }
}
