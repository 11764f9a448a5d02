//! Runs a relay with its admin listener. A reload replaces the whole relay, once its attempts in progress have ended.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_config::problem::{KeyPath, Problem, Problems};
use hookgate_config::watch::{ReloadIntervals, WatchedFiles};
use hookgate_config_file::worker::relay::reloadable::ReloadableFile;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_outbox_relay::Relay;
use hookgate_policy::log_target;
use hookgate_process::admin::AdminAccess;
use hookgate_worker::admin;
use hookgate_worker::admin::AdminRoutes;
use hookgate_worker::check::check_destination;
use hookgate_worker::hosted::StartError;
use tokio::signal::unix::Signal;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::watcher;
use crate::watcher::Reload;

/// The state that outlasts reloads.
struct RelayProcess {
    current: watch::Sender<Arc<Relay>>,
    admin: SocketAddr,
    access: AdminAccess,
    stop: CancellationToken,
    file: Mutex<ReloadableFile>,
    pending: Arc<PendingReload>,
    /// The failures of the previous refresh, which are not logged again.
    failures: Mutex<Vec<String>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Logs each problem as a warning.
pub fn log_problems(problems: &Problems) {
    for problem in problems.iter() {
        tracing::warn!(target: log_target::WORKER, %problem, hint = problem.hint, "the configuration has a problem");
    }
}

impl RelayProcess {
    fn relay(&self) -> Arc<Relay> {
        Arc::clone(&self.current.borrow())
    }

    /// Loads and applies the file. After an error, nothing has changed.
    fn apply(&self, file: &mut ReloadableFile) -> Result<(), Problems> {
        let loaded = file.load()?;
        log_problems(&loaded.problems);
        let previous = self.relay();
        let relay = Relay {
            telemetry: Arc::clone(&previous.telemetry),
            stop: self.stop.child_token(),
            ..loaded.settings
        };
        if relay.admin != self.admin
            || relay.access.hosts != self.access.hosts
            || relay.access.token.is_some() != self.access.token.is_some()
        {
            tracing::warn!(target: log_target::WORKER, "changes in [admin] take effect at the next start");
        }
        for (name, destination) in &relay.destinations {
            let before = previous.destinations.get(name);
            if before.is_some_and(|before| before.breaker.is_paused()) {
                destination.breaker.pause();
            }
        }
        self.current.send_replace(Arc::new(relay));
        previous.stop.cancel();
        Ok(())
    }
}

impl Reload for RelayProcess {
    type Summary = ();

    fn intervals(&self) -> ReloadIntervals {
        lock(&self.file).intervals()
    }

    fn changed_files(&self) -> Option<WatchedFiles> {
        lock(&self.file).changes()
    }

    fn on_hangup(&self) {
        tracing::info!(target: log_target::WORKER, "SIGHUP: reading the configuration");
    }

    fn reload(&self) -> Result<(), String> {
        let mut file = lock(&self.file);
        self.apply(&mut file)
            .map_err(|problems| problems.to_string())?;
        self.pending.record_applied(&file.files);
        Ok(())
    }

    fn report(&self, outcome: Result<(), String>) {
        match &outcome {
            Ok(()) => tracing::info!(target: log_target::WORKER, "the configuration was reloaded"),
            Err(problems) => tracing::error!(
                target: log_target::WORKER,
                "the changed configuration was rejected, and the previous one stays active\n{problems}"
            ),
        }
        self.relay().telemetry.reloaded(outcome.is_ok());
    }

    fn refresh(&self) {
        let mut file = lock(&self.file);
        if file.refresh_secrets()
            && let Err(problems) = self.apply(&mut file)
        {
            for problem in problems.iter() {
                tracing::error!(target: log_target::WORKER, %problem, hint = problem.hint, "a rotated secret has a problem");
            }
        }
        let failures = file.failures();
        let mut logged = lock(&self.failures);
        for failure in failures.iter().filter(|failure| !logged.contains(failure)) {
            tracing::error!(target: log_target::WORKER, "{failure}");
        }
        *logged = failures;
    }
}

/// Publishes rows until `stop` is cancelled, then drains. Calls `on_listening` with the admin listener's address.
pub async fn run(
    mut relay: Relay,
    file: ReloadableFile,
    hangup: Signal,
    stop: CancellationToken,
    on_listening: impl FnOnce(SocketAddr),
) -> Result<(), StartError> {
    let mut access = std::mem::take(&mut relay.access);
    access.generate_tokens(&relay.token_directories);
    let listener = admin::listen(relay.admin, on_listening).await?;
    relay.stop = stop.child_token();
    let process = Arc::new(RelayProcess {
        admin: relay.admin,
        current: watch::Sender::new(Arc::new(relay)),
        access,
        stop,
        pending: Arc::new(PendingReload::new(&file.path, &file.files)),
        file: file.into(),
        failures: Mutex::default(),
    });
    let mut tasks = JoinSet::new();
    let pending = Arc::clone(&process.pending);
    tasks.spawn(watcher::watch(Arc::clone(&process), pending, hangup));
    let admin_process = Arc::clone(&process);
    tasks.spawn(admin::serve(listener, move |request| {
        let process = Arc::clone(&admin_process);
        async move {
            let relay = process.relay();
            let routes =
                AdminRoutes::for_relay(&process.stop, &relay.telemetry, &relay.destinations);
            routes.respond(&process.access, request).await
        }
    }));
    while !process.stop.is_cancelled() {
        process.relay().run().await;
    }
    Ok(())
}

/// Returns the problems of the outbox and the destinations. With `live`, it also tries their permissions.
pub async fn check(relay: &Relay, live: bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Err(failure) = relay.outbox.check().await {
        problems.push(Problem::error(
            KeyPath::new(&["outbox", "database"]),
            failure.to_string(),
        ));
    }
    for (name, destination) in &relay.destinations {
        let key_path = KeyPath::new(&["destinations", name]);
        problems.extend(Box::pin(check_destination(&destination.call, &key_path, None)).await);
        if live && let Some(probes) = destination.call.probe().await {
            problems.extend(probes.problems(&key_path));
        }
    }
    problems
}
