//! The commands. Exit codes as the gateway's: 0 well, 1 failed, 78 bad configuration.

mod admin_client;
mod check;
mod init;
mod migrate;
mod parked;
mod source;

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::{CommandFactory as _, Parser, Subcommand};
use hookgate_config::problem::{Problems, nearest};
use hookgate_process::log::{FilterModules, LogFormat, LogSettings};
use hookgate_process::signals::StopSignals;
use http::Method;
use tokio_util::sync::CancellationToken;

use crate::config;
use crate::destination::ConfiguredDestination;
use crate::worker::StartError;
use admin_client::{SOON, ask};
use migrate::MigrateCommand;
use parked::{ParkedCommand, ReplayCommand};
use source::{ConfigFile, ConfigSource};

/// Well.
pub const OK: u8 = 0;
/// Failed.
pub const FAILED: u8 = 1;
/// The configuration is wrong.
pub const CONFIG: u8 = 78;

const EXAMPLES: &str = "\
Examples:
  hookgate-worker run --to http://localhost:3000/hooks    the queue of ./hookgate.toml to your application
  hookgate-worker run --to postgres://localhost/shop      the same into a table of PostgreSQL
  hookgate-worker init                                    writes ./worker.toml
  hookgate-worker check && hookgate-worker run            as ./worker.toml says

HOOKGATE_LOG or RUST_LOG sets the log level. Exit codes: 0 well, 1 failed, 2 wrong usage, 78 bad configuration.";

/// Takes events from the queue to their destinations, in order per key
#[derive(Parser)]
#[command(name = "hookgate-worker", version, after_help = EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
    /// The form of the log, on standard error [default: json; text with --to]
    #[arg(long, global = true, value_name = "FORMAT")]
    log_format: Option<LogFormat>,
}

#[derive(Subcommand)]
enum Command {
    /// Write a commented configuration for the queue of the hookgate.toml beside it, and a fresh secret that signs
    Init {
        /// The configuration file to write
        #[arg(long, value_name = "FILE", default_value = source::WORKER)]
        config: PathBuf,
    },
    /// Tell everything that is wrong with the configuration, the queue and the databases
    Check {
        #[command(flatten)]
        source: ConfigSource,
        /// Ask neither queue nor databases
        #[arg(long)]
        offline: bool,
    },
    /// Make Hookgate's tables in each database, or bring them to this release's version
    Migrate(MigrateCommand),
    /// Print the table and the MERGE of a destination with `merge`
    Statements {
        /// The destination's name
        name: String,
        /// The configuration: a file, or an environment variable that holds its text, as env:NAME
        #[arg(long, value_name = "FILE", default_value = source::WORKER)]
        config: PathBuf,
    },
    /// Work until told to stop
    #[command(after_help = EXAMPLES)]
    Run(ConfigSource),
    /// Publish the rows of the outbox to HTTP and SQS, until told to stop
    Relay {
        /// The configuration: a file, or an environment variable that holds its text, as env:NAME
        #[arg(long, value_name = "FILE", default_value = "relay.toml")]
        config: PathBuf,
    },
    /// Ask whether the running worker lives, for health checks in images without a shell: not whether its queue answers,
    /// which no restart mends
    Health(ConfigFile),
    /// See the running worker's destinations, or resume one
    #[command(subcommand)]
    Destinations(DestinationsCommand),
    /// What failed for good: look at it, try it again, or drop it
    #[command(subcommand)]
    Parked(ParkedCommand),
    /// Send parked events again, in order within each key, and wait for the result
    Replay(ReplayCommand),
    /// Print what a shell needs to complete these commands
    Completions(hookgate_process::shell::Completions),
    /// Print the manual page, or write those of all commands
    Man(hookgate_process::shell::Manual),
}

#[derive(Subcommand)]
enum DestinationsCommand {
    /// List the destinations: active, circuit-open or paused
    List(ConfigFile),
    /// Call a destination again that answered 410, or whose circuit is open
    Resume {
        /// The destination's name
        name: String,
        #[command(flatten)]
        file: ConfigFile,
    },
}

impl Cli {
    /// Sends the log to standard error. With `--to` it has a line for each event.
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
            modules: FilterModules::default(),
        };
        if let Some(warning) = settings.init() {
            tracing::warn!("{warning}");
        }
    }

    /// Runs the command: the exit code.
    pub fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
        let ran = match &self.command {
            Command::Init { config } => init::run(config, out),
            Command::Check { source, offline } => check::run(source, *offline, out, err),
            Command::Migrate(migrate) => migrate.run(out),
            Command::Statements { name, config } => statements(name, config, out),
            Command::Run(source) => run(source, out),
            Command::Relay { config } => relay(config, out),
            // Container engines know no other codes than 0 and 1.
            Command::Health(file) => {
                forward(file, Method::GET, "/healthz", "", out).map_err(|(_, what)| (FAILED, what))
            }
            Command::Destinations(DestinationsCommand::List(file)) => {
                forward(file, Method::GET, "/destinations", "", out)
            }
            Command::Destinations(DestinationsCommand::Resume { name, file }) => {
                forward(file, Method::POST, "/destinations/resume", name, out)
            }
            Command::Parked(command) => command.run(out, err),
            Command::Replay(replay) => replay.run(out, err),
            Command::Completions(shell) => shell.run(Self::command(), out).map_err(failed),
            Command::Man(manual) => manual.run(Self::command(), out).map_err(failed),
        };
        match ran {
            Ok(()) => OK,
            Err((code, what)) => {
                let _ = writeln!(err, "{}", what.trim_end());
                code
            }
        }
    }
}

/// An exit code, and what to say.
type CommandError = (u8, String);

fn failed(error: impl std::fmt::Display) -> CommandError {
    (FAILED, format!("error: {error}"))
}

fn runtime() -> Result<tokio::runtime::Runtime, CommandError> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(failed)
}

/// Asks the running worker, and prints its answer.
fn forward(
    file: &ConfigFile,
    method: Method,
    path: &str,
    body: &str,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    // `/healthz` needs no token, and an outage of its secret store must not make a healthy worker fail its check.
    let endpoint = file.endpoint(path != "/healthz")?;
    let (status, says) = runtime()?.block_on(ask(&endpoint, method, path, body.into(), SOON))?;
    match status.is_success() {
        true => out.write_all(&says).map_err(failed),
        false => Err(failed(String::from_utf8_lossy(&says))),
    }
}

fn statements(name: &str, path: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let loaded = config::load_worker(path).map_err(|problems| (CONFIG, problems.to_string()))?;
    let merges = loaded
        .settings
        .0
        .destinations
        .iter()
        .filter_map(|(name, to)| match &to.call {
            ConfiguredDestination::Merge(merge) => Some((name.as_str(), merge)),
            _ => None,
        });
    let Some((_, merge)) = merges.clone().find(|(other, _)| *other == name) else {
        let hint = nearest(
            name,
            "destinations with `merge`",
            merges.map(|(name, _)| name),
        );
        return Err(failed(format!(
            "there is no destination {name:?} with `merge`\nhint: {hint}"
        )));
    };
    write!(out, "{}", merge.statements()).map_err(failed)
}

fn run(source: &ConfigSource, out: &mut dyn Write) -> Result<(), CommandError> {
    let loaded = source.load()?;
    let ((worker, access), stop, runtime) = (loaded.settings, CancellationToken::new(), runtime()?);
    warn_of(&loaded.problems);
    if source.to.is_some() {
        // Without a worker.toml it is a developer's database, and one command is enough.
        for table in worker.processed() {
            let migrated = runtime
                .block_on(table.database.settings().migrate())
                .map_err(failed)?;
            tracing::info!("the schema `hookgate` {migrated}");
        }
    }
    let queue = worker.queue.url.clone();
    let running = worker.run_with_access(access, stop.clone(), |at| {
        tracing::info!(queue, "taking events");
        ready(at, out);
    });
    until_signalled(runtime, &stop, running)
}

fn relay(path: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let loaded = config::load_relay(path).map_err(|problems| (CONFIG, problems.to_string()))?;
    warn_of(&loaded.problems);
    let stop = loaded.settings.stop.clone();
    let running = loaded.settings.run(|at| {
        tracing::info!("publishing the outbox");
        ready(at, out);
    });
    until_signalled(runtime()?, &stop, running)
}

fn warn_of(problems: &Problems) {
    for problem in problems.iter() {
        tracing::warn!(%problem, hint = problem.hint, "the configuration has a problem");
    }
}

fn ready(admin: SocketAddr, out: &mut dyn Write) {
    let _ = writeln!(out, "ready: admin http://{admin}").and_then(|()| out.flush());
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}

/// Works until the first signal and drains. A second signal ends it at once.
fn until_signalled(
    runtime: tokio::runtime::Runtime,
    stop: &CancellationToken,
    running: impl Future<Output = Result<(), StartError>>,
) -> Result<(), CommandError> {
    let ended = runtime.block_on(async {
        let mut signals = StopSignals::new().map_err(failed)?;
        let twice = async {
            signals.next().await;
            tracing::info!("stopping: what is at work is finished or given back");
            stop.cancel();
            signals.next().await;
        };
        tokio::select! {
            ended = running => ended.map_err(failed),
            () = twice => Err(failed("ended by a second signal: what was at work comes again")),
        }
    });
    // A name that is still being looked up must not hold up the end.
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    ended.inspect(|()| tracing::info!("stopped"))
}
