//! The `hookgate-worker` command line.
//!
//! Exit codes are the same as the gateway's: 0 success, 1 failure, 2 usage error, 78 configuration error.

mod admin_client;
mod check;
pub(crate) mod destinations;
mod init;
pub(crate) mod migrate;
pub(crate) mod parked;
pub(crate) mod plan;
pub(crate) mod source;
pub(crate) mod test_destination;

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use admin_client::forward;
use clap::{CommandFactory as _, Parser, Subcommand};
use hookgate_config::problem::Problems;
use hookgate_delivery::log_target;
use hookgate_destinations::ConfiguredDestination;
use hookgate_process::log::{LogFormat, LogSettings};
use hookgate_process::signals::StopSignals;
use http::Method;
use migrate::MigrateCommand;
use parked::{ParkedCommand, ReplayCommand};
use source::{ConfigFile, ConfigSource};
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::assembly::StartError;
use crate::config::reloadable::ReloadableFile;
use crate::reload::{self, FixedSettings};
use crate::{config, relay_process};

/// The exit code for success.
pub const OK: u8 = 0;
/// The exit code for a failure.
pub const FAILED: u8 = 1;
/// The exit code for a configuration error.
pub const CONFIG: u8 = 78;

const EXAMPLES: &str = "\
Examples:
  hookgate-worker run --to http://localhost:3000/hooks    deliver the queue of ./hookgate.toml
  hookgate-worker run --to postgres://localhost/shop      deliver it to a PostgreSQL table
  hookgate-worker init                                    write ./worker.toml
  hookgate-worker check && hookgate-worker run            check ./worker.toml, then run with it

HOOKGATE_LOG or RUST_LOG sets the log level.
Exit codes: 0 success, 1 failure, 2 usage error, 78 configuration error.";

/// Delivers events from the queue to their destinations, in order within each ordering key
#[derive(Parser)]
#[command(name = "hookgate-worker", version, after_help = EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
    /// The format of the log, which is written to standard error [default: json; text with --to]
    #[arg(long, global = true, value_name = "FORMAT")]
    log_format: Option<LogFormat>,
}

#[derive(Subcommand)]
enum Command {
    /// Write a commented configuration and a new signing secret. Queue settings are copied from hookgate.toml in the
    /// same directory
    Init {
        /// The configuration file to write
        #[arg(long, value_name = "FILE", default_value = source::WORKER_FILE)]
        config: PathBuf,
    },
    /// Check the configuration, the queue and the databases, and report all problems
    Check {
        #[command(flatten)]
        source: ConfigSource,
        /// Do not contact queues, databases or AWS
        #[arg(long)]
        offline: bool,
        /// Also try each call that is needed at run time, without touching events, and name any missing permission
        #[arg(long, conflicts_with = "offline")]
        live: bool,
    },
    /// Create Hookgate's tables in each database, or upgrade them to this release's schema version
    #[command(after_help = migrate::MIGRATE_HELP)]
    Migrate(MigrateCommand),
    /// Print the CREATE TABLE and MERGE statements of a destination that has `merge`
    Statements {
        /// The destination's name
        name: String,
        /// The configuration file, or env:NAME to read the configuration from an environment variable
        #[arg(long, value_name = "FILE", default_value = source::WORKER_FILE)]
        config: PathBuf,
    },
    /// Deliver events until SIGTERM or SIGINT. Changed destinations and routes are reloaded, immediately on SIGHUP
    #[command(after_help = EXAMPLES)]
    Run(ConfigSource),
    /// Publish the rows of the PostgreSQL outbox table to HTTP endpoints and SQS queues, until SIGTERM or SIGINT
    Relay {
        /// The configuration file, or env:NAME to read the configuration from an environment variable
        #[arg(long, value_name = "FILE", default_value = "relay.toml")]
        config: PathBuf,
    },
    /// Check that the running worker is alive, for health checks in images without a shell. The queue is not checked,
    /// because a restart would not fix a queue outage
    Health(ConfigFile),
    /// List the running worker's destinations, or pause, resume or test one
    #[command(subcommand)]
    Destinations(DestinationsCommand),
    /// Inspect, retry or drop parked events (events that failed permanently, and later events with the same ordering
    /// key)
    #[command(subcommand)]
    Parked(ParkedCommand<ConfigFile>),
    /// Redeliver parked events, in order within each key, and wait for the result
    Replay(ReplayCommand<ConfigFile>),
    /// Print a shell completion script
    Completions(hookgate_process::shell::Completions),
    /// Print the man page, or write the man pages of all commands
    Man(hookgate_process::shell::Manual),
}

#[derive(Subcommand)]
enum DestinationsCommand {
    /// List the destinations and their states: active, rate-limited, circuit-open or paused
    List(ConfigFile),
    /// Pause deliveries to a destination, for all workers and across restarts. Its events wait in its backlog
    Pause {
        /// The destination's name
        name: String,
        #[command(flatten)]
        file: ConfigFile,
    },
    /// Resume deliveries to a destination that is paused or whose circuit breaker is open
    Resume {
        /// The destination's name
        name: String,
        #[command(flatten)]
        file: ConfigFile,
    },
    /// Send a sample event of type hookgate.test to an HTTP destination, and explain a failure. No worker needs to run
    Test {
        /// The destination's name
        name: String,
        /// The configuration file, or env:NAME to read the configuration from an environment variable
        #[arg(long, value_name = "FILE", default_value = source::WORKER_FILE)]
        config: PathBuf,
    },
}

impl Cli {
    /// Starts logging to standard error. With `--to`, every delivered event is logged.
    pub fn start_log(&self) {
        let (format, level) = match &self.command {
            Command::Run(source) if source.to.is_some() => {
                (LogFormat::Text, "info,hookgate_consumer::work=debug")
            }
            Command::Parked(_) | Command::Replay(_) => (LogFormat::Json, "error"),
            _ => (LogFormat::Json, "info"),
        };
        let settings = LogSettings {
            format: self.log_format.unwrap_or(format),
            // Released configurations that set both variables expect the worker to use `HOOKGATE_LOG`.
            variables: ["HOOKGATE_LOG", "RUST_LOG"],
            default_filter: level,
            show_target: false,
            json_context: false,
        };
        if let Some(warning) = settings.init() {
            tracing::warn!(target: log_target::WORKER, "{warning}");
        }
    }

    /// Runs the command and returns its exit code.
    pub fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
        let command_result = match &self.command {
            Command::Init { config } => init::run(config, out),
            Command::Check {
                source,
                offline,
                live,
            } => check::run(source, *offline, *live, out, err),
            Command::Migrate(migrate) => migrate.run(out),
            Command::Statements { name, config } => print_statements(name, config, out),
            Command::Run(source) => run(source, out),
            Command::Relay { config } => run_relay(config, out),
            // Container health checks support only the exit codes 0 and 1.
            Command::Health(file) => forward(file, Method::GET, "/healthz", "", out)
                .map_err(|(_, message)| (FAILED, message)),
            Command::Destinations(DestinationsCommand::List(file)) => destinations::list(file, out),
            Command::Destinations(DestinationsCommand::Pause { name, file }) => {
                destinations::set_paused(file, name, true, out)
            }
            Command::Destinations(DestinationsCommand::Resume { name, file }) => {
                destinations::set_paused(file, name, false, out)
            }
            Command::Destinations(DestinationsCommand::Test { name, config }) => {
                test_destination::run(name, config, out, err)
            }
            Command::Parked(command) => command.run(out, err),
            Command::Replay(replay) => replay.run(out, err),
            Command::Completions(shell) => shell.run(Self::command(), out).map_err(command_failure),
            Command::Man(manual) => manual.run(Self::command(), out).map_err(command_failure),
        };
        match command_result {
            Ok(()) => OK,
            Err((code, message)) => {
                let _ = writeln!(err, "{}", message.trim_end());
                code
            }
        }
    }
}

/// An exit code and the error message to print.
pub type CommandError = (u8, String);

fn command_failure(error: impl std::fmt::Display) -> CommandError {
    (FAILED, format!("error: {error}"))
}

fn runtime() -> Result<Runtime, CommandError> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(command_failure)
}

fn print_statements(name: &str, path: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let loaded_config =
        config::load_worker(path).map_err(|problems| (CONFIG, problems.to_string()))?;
    destinations::statements(&loaded_config.settings.plan, name, out)
}

/// Installs the handler for SIGHUP, which otherwise ends the process.
fn install_hangup_handler(runtime: &Runtime) -> Result<Signal, CommandError> {
    let _context = runtime.enter();
    signal(SignalKind::hangup()).map_err(command_failure)
}

fn run(source: &ConfigSource, out: &mut dyn Write) -> Result<(), CommandError> {
    let runtime = runtime()?;
    let hangup = install_hangup_handler(&runtime)?;
    let (loaded, file) = source.load()?;
    hookgate_process::limits::raise_open_files();
    let _traces = hookgate_trace::start("hookgate-worker");
    let worker = loaded.settings;
    let stop = CancellationToken::new();
    log_problems(&loaded.problems);
    if source.to.is_some() {
        // `--to` is meant for development, so migrate automatically instead of requiring a separate command.
        for postgres in
            worker
                .plan
                .routing
                .iter()
                .filter_map(|(_, to)| match &to.destination.call {
                    ConfiguredDestination::Postgres(postgres) => Some(postgres),
                    _ => None,
                })
        {
            let migration_outcome = runtime
                .block_on(postgres.database.settings().migrate())
                .map_err(command_failure)?;
            tracing::info!(target: log_target::WORKER, "the schema `hookgate` {migration_outcome}");
        }
    }
    let queue = worker.queues.events.url.clone();
    let fixed_settings = FixedSettings::new(&worker);
    let on_listening = |at: SocketAddr| {
        tracing::info!(target: log_target::WORKER, queue, "taking events");
        announce_ready(&format!("admin http://{at}"), out);
    };
    let worker_future = worker.run(stop.clone(), on_listening, async |worker| match file {
        Some(file) => reload::watch_worker(file, fixed_settings, worker, hangup).await,
        None => reload::log_ignored_hangups(hangup).await,
    });
    run_until_signal(runtime, &stop, worker_future)
}

fn run_relay(path: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let runtime = runtime()?;
    let hangup = install_hangup_handler(&runtime)?;
    let mut file = ReloadableFile::new(path);
    let loaded = file
        .load_relay()
        .map_err(|problems| (CONFIG, problems.to_string()))?;
    log_problems(&loaded.problems);
    let stop = CancellationToken::new();
    let relay_future = relay_process::run(loaded.settings, file, hangup, stop.clone(), |at| {
        tracing::info!(target: log_target::WORKER, "publishing the outbox");
        announce_ready(&format!("admin http://{at}"), out);
    });
    run_until_signal(runtime, &stop, relay_future)
}

fn log_problems(problems: &Problems) {
    for problem in problems.iter() {
        tracing::warn!(target: log_target::WORKER, %problem, hint = problem.hint, "the configuration has a problem");
    }
}

/// Prints the line with a program's addresses, and tells systemd that the program is ready.
pub fn announce_ready(addresses: &str, out: &mut dyn Write) {
    let _ = writeln!(out, "ready: {addresses}").and_then(|()| out.flush());
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}

/// Runs until the first stop signal, then drains in-flight work. A second signal returns immediately.
fn run_until_signal(
    runtime: Runtime,
    stop: &CancellationToken,
    running: impl Future<Output = Result<(), StartError>>,
) -> Result<(), CommandError> {
    let result = runtime.block_on(async {
        let mut signals = StopSignals::new().map_err(command_failure)?;
        let second_signal = async {
            signals.next().await;
            tracing::info!(target: log_target::WORKER, "stopping: finishing or releasing in-flight events");
            stop.cancel();
            signals.next().await;
        };
        tokio::select! {
            result = running => result.map_err(command_failure),
            () = second_signal => Err(command_failure("stopped by a second signal: in-flight events will be redelivered")),
        }
    });
    // A pending DNS lookup must not delay the exit.
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    result.inspect(|()| tracing::info!(target: log_target::WORKER, "stopped"))
}
