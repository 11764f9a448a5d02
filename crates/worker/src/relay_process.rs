//! Runs a relay with its admin listener. A reload replaces the whole relay, once its attempts in progress have ended.

use std::net::SocketAddr;
use std::sync::Arc;

use hookgate_config::problem::{Problem, Problems};
use hookgate_parking::any::AnyParking;
use hookgate_process::admin::{AdminAccess, TokenDirectories};
use tokio::signal::unix::Signal;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin::{self, AdminRoutes};
use crate::config::reloadable::ReloadableFile;
use crate::error::StartError;
use crate::relay::Relay;
use crate::reload::{Reloadable, Reloader, log_fixed_change, log_problems};

/// The state that outlasts reloads.
struct RelayProcess {
    current: watch::Sender<Arc<Relay>>,
    admin: SocketAddr,
    access: AdminAccess,
    stop: CancellationToken,
}

impl RelayProcess {
    fn relay(&self) -> Arc<Relay> {
        Arc::clone(&self.current.borrow())
    }
}

impl Reloadable for Arc<RelayProcess> {
    fn reload(&self, file: &mut ReloadableFile) -> Result<(), Problems> {
        let loaded = file.load_relay()?;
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
            log_fixed_change("[admin]");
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

    fn rotate(&self, file: &mut ReloadableFile) -> Vec<Problem> {
        let problems = self.reload(file).err();
        problems.iter().flat_map(Problems::iter).cloned().collect()
    }

    fn count_reload(&self, is_applied: bool) {
        self.relay().telemetry.reloaded(is_applied);
    }
}

/// Publishes rows until `stop` is cancelled, then drains. Calls `on_listening` with the admin listener's address.
pub(crate) async fn run(
    mut relay: Relay,
    file: ReloadableFile,
    hangup: Signal,
    stop: CancellationToken,
    on_listening: impl FnOnce(SocketAddr),
) -> Result<(), StartError> {
    let mut access = std::mem::take(&mut relay.access);
    access.generate_tokens(&TokenDirectories {
        configuration: Some(relay.directory.clone()),
        ..TokenDirectories::default()
    });
    let listener = admin::listen(relay.admin, on_listening).await?;
    relay.stop = stop.child_token();
    let process = Arc::new(RelayProcess {
        admin: relay.admin,
        current: watch::Sender::new(Arc::new(relay)),
        access,
        stop,
    });
    let mut tasks = JoinSet::new();
    tasks.spawn(Reloader::new(file, Arc::clone(&process)).watch(hangup));
    let admin_process = Arc::clone(&process);
    tasks.spawn(admin::serve(listener, move |request| {
        let process = Arc::clone(&admin_process);
        async move {
            let relay = process.relay();
            let routes = AdminRoutes::<AnyParking> {
                stop: &process.stop,
                telemetry: &relay.telemetry,
                destinations: admin::list_destinations(&relay.destinations),
                parking: None,
                backlog: None,
                kept: None,
                rules: None,
                source: "the database",
            };
            routes.respond(&process.access, request).await
        }
    }));
    while !process.stop.is_cancelled() {
        process.relay().run().await;
    }
    Ok(())
}
