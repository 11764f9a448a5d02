//! The commands that take a relay's file.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use hookgate_config::problem::{KeyPath, Problem, Problems};
use hookgate_config_file::worker::relay::reloadable::ReloadableFile;
use hookgate_config_file::worker::{MigrationTargets, relay};
use hookgate_policy::log_target;
use hookgate_process::signals::StopSignals;
use hookgate_worker::admin::AdminEndpoint;
use hookgate_worker::hosted::StartError;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::admin_listener::forward;
use super::runtime;
use super::test_destination::{find, send_sample};
use crate::cli::command_error::CommandError;
use crate::cli::ready::announce_ready;

/// The location of a relay's configuration: a file, or `env:NAME`.
#[derive(Debug, Clone, Copy)]
pub struct RelayConfig<'a>(pub &'a Path);

impl<'a> RelayConfig<'a> {
    /// Returns `None` unless the configuration has `[outbox]`.
    pub fn find(path: &'a Path) -> Option<Self> {
        relay::is_relay(path).then_some(Self(path))
    }

    /// Publishes the outbox until SIGTERM or SIGINT.
    pub fn run(self, out: &mut dyn Write) -> Result<(), CommandError> {
        let runtime = runtime()?;
        // Without a handler, SIGHUP would end the process.
        let hangup = runtime.block_on(async { signal(SignalKind::hangup()) });
        let hangup = hangup.map_err(CommandError::other)?;
        let mut file = ReloadableFile::new(self.0);
        let loaded = file.load()?;
        hookgate_service::relay::log_problems(&loaded.problems);
        let stop = CancellationToken::new();
        let relay =
            hookgate_service::relay::run(loaded.settings, file, hangup, stop.clone(), |at| {
                tracing::info!(target: log_target::WORKER, "publishing the outbox");
                announce_ready(&format!("admin http://{at}"), out);
            });
        run_until_signal(runtime, &stop, relay)
    }

    /// Returns the problems of the file and, unless `offline` is set, those of the outbox and the destinations.
    pub fn check(self, offline: bool, live: bool) -> Problems {
        let mut loaded = match relay::load(self.0, offline) {
            Ok(loaded) => loaded,
            Err(problems) => return problems,
        };
        if !offline {
            loaded.problems.add_all(match runtime() {
                Ok(runtime) => {
                    runtime.block_on(hookgate_service::relay::check(&loaded.settings, live))
                }
                Err(error) => vec![Problem::error(KeyPath::default(), error.to_string())],
            });
            loaded.document.locate(&mut loaded.problems);
        }
        loaded.problems
    }

    /// Returns the relay's databases.
    pub fn migration_targets(self) -> Result<MigrationTargets, CommandError> {
        relay::load_migration_targets(self.0).map_err(CommandError::Config)
    }

    /// Returns how to reach the running relay.
    pub fn endpoint(self) -> Result<AdminEndpoint, CommandError> {
        relay::load_endpoint(self.0, true).map_err(CommandError::Config)
    }

    /// Checks that the running relay responds. Its database is not checked, because a restart would not fix an outage.
    pub fn check_liveness(self, out: &mut dyn Write) -> Result<(), CommandError> {
        // `/healthz` needs no token, and an outage of its secret store must not make a healthy relay fail its check.
        let endpoint = relay::load_endpoint(self.0, false)?;
        forward(&endpoint, "/healthz", out)
    }

    /// Sends a sample event to one of the relay's destinations.
    pub fn test_destination(self, name: &str, out: &mut dyn Write) -> Result<(), CommandError> {
        let loaded = relay::load(self.0, false)?;
        let destinations = loaded.settings.destinations.iter();
        let destinations = destinations.map(|(name, to)| (name.as_str(), &to.call));
        send_sample(find(destinations, name)?, None, out)
    }
}

/// Runs until the first stop signal, then drains in-flight work. A second signal returns immediately.
fn run_until_signal(
    runtime: Runtime,
    stop: &CancellationToken,
    running: impl Future<Output = Result<(), StartError>>,
) -> Result<(), CommandError> {
    let result = runtime.block_on(async {
        let mut signals = StopSignals::new().map_err(CommandError::other)?;
        let second_signal = async {
            signals.next().await;
            tracing::info!(target: log_target::WORKER, "stopping: finishing or releasing in-flight events");
            stop.cancel();
            signals.next().await;
        };
        tokio::select! {
            result = running => result.map_err(CommandError::other),
            () = second_signal => Err(CommandError::other("stopped by a second signal: in-flight events will be redelivered")),
        }
    });
    // A pending DNS lookup must not delay the exit.
    runtime.shutdown_timeout(Duration::from_secs(1));
    result.inspect(|()| tracing::info!(target: log_target::WORKER, "stopped"))
}
