//! Defines the command line. Commands, flags and exit codes stay compatible between releases.
//!
//! Each command writes to the writers that it is given and returns an exit code. Only `main` connects those writers to
//! the standard streams and exits the process.

mod admin_client;
mod api;
mod audit;
mod backup;
mod check;
mod claims;
mod command_error;
mod control_store;
mod cursor;
mod dev;
mod events;
mod health;
mod help;
mod history;
mod init;
mod json_lines;
mod json_report;
mod listen;
mod operator;
mod output;
mod overview;
mod payload;
mod plan;
pub mod plugin;
mod progress;
mod providers;
mod queue;
mod ready;
mod record;
mod recovery;
#[cfg(test)]
mod reference;
mod rejects;
mod relay;
mod routes;
mod send;
mod serve;
mod source;
mod status;
mod stored_tenants;
mod stores;
mod table;
mod times;
mod worker;

use std::io::Write;
use std::path::{Path, PathBuf};

use api::ApiCommand as _;
use clap::{CommandFactory as _, Parser, Subcommand};
use command_error::exit_code;
use hookgate_process::log::LogFormat;
use hookgate_worker::hosted::DEFAULT_PARKING_DIRECTORY;
pub use json_lines::{JsonLines, wants_json};
use json_report::WithJson;
use output::IgnoreBrokenPipe;

/// Exit code for success.
pub const EXIT_OK: u8 = 0;
/// Exit code for a failure. The reason is printed to standard error.
pub const EXIT_FAILED: u8 = 1;
/// Exit code for a command that is to be repeated later (`EX_TEMPFAIL` in sysexits.h).
const EXIT_TRY_AGAIN: u8 = 75;
/// Exit code for a configuration error (`EX_CONFIG` in sysexits.h).
pub const EXIT_CONFIG: u8 = 78;

const DEFAULT_CONFIG: &str = "hookgate.toml";

/// An edge webhook gateway that authenticates, deduplicates and queues every event before it responds.
#[derive(Debug, Parser)]
#[command(name = "hookgate", version, max_term_width = 100, help_template = overview::HELP_TEMPLATE, after_help = help::HOOKGATE)]
pub struct Cli {
    /// Log format; set the level with RUST_LOG or HOOKGATE_LOG (default: info)
    #[arg(long, value_enum, default_value_t = LogFormat::Text, global = true)]
    pub log_format: LogFormat,
    /// The command to run
    #[command(subcommand)]
    pub command: Command,
}

/// The top-level commands of `hookgate`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a commented configuration file for one provider and your application, and new secrets in the same directory
    #[command(after_help = help::INIT)]
    Init(init::InitCommand),
    /// Receive webhooks and deliver their events until SIGTERM or SIGINT; SIGHUP reloads the configuration
    #[command(after_help = help::SERVE)]
    Serve(serve::ServeCommand),
    /// Publish the rows of a PostgreSQL outbox table to HTTP endpoints and SQS queues, until SIGTERM or SIGINT
    #[command(after_help = help::RELAY)]
    Relay(relay::RelayCommand),
    /// Check a configuration and its plugins, secrets and backends, and print every problem
    #[command(after_help = help::CHECK)]
    Check(check::CheckCommand),
    /// Check whether a running gateway is ready; if not, print the reason and exit with 1
    #[command(after_help = help::HEALTH)]
    Health(health::HealthCommand),
    /// Show the sources, queue, destinations and parked keys of a running gateway
    #[command(after_help = help::STATUS)]
    Status(status::StatusCommand),
    /// Copy all stores on this machine to a directory, whether or not the gateway is running
    #[command(after_help = help::BACKUP)]
    Backup(WithJson<backup::BackupCommand>),
    /// Verify a backup and restore its stores, while the gateway is stopped
    #[command(after_help = recovery::RESTORE_HELP)]
    Restore(WithJson<recovery::RestoreCommand>),
    /// Keep all that is intact in a damaged queue, parking file or history, and list what is lost
    #[command(after_help = recovery::REPAIR_HELP)]
    Repair(WithJson<recovery::RepairCommand>),
    /// Continue after the loss of a store
    #[command(subcommand, after_help = stores::HELP, mut_subcommands(|command| command.after_help(stores::HELP)))]
    Stores(stores::StoresCommand),
    /// Inspect the queue of a running gateway through its admin listener
    #[command(subcommand, after_help = help::EVENTS)]
    Events(events::EventsCommand),
    /// Search past events, show what became of one, or replay, export or erase them
    #[command(subcommand, after_help = help::HISTORY)]
    History(history::HistoryCommand),
    /// List, show or cancel the jobs that `history replay` has created
    #[command(subcommand, after_help = help::REPLAYS)]
    Replays(history::replays::ReplaysCommand),
    /// Show which deliveries were rejected and why
    #[command(subcommand, alias = "rejections", after_help = help::REJECTS)]
    Rejects(rejects::RejectsCommand),
    /// Inspect, retry, skip or drop parked events (events that failed permanently, and later events with the same key)
    #[command(subcommand, after_help = help::PARKED, mut_subcommands(|command| command.after_help(help::PARKED)))]
    Parked(worker::ParkedCommand),
    /// List, create, pause, delete, export or apply tenants, or set their limits, through the management API
    #[command(subcommand, after_help = help::TENANTS, mut_subcommands(help::for_tenants))]
    Tenants(api::tenants::TenantsCommand),
    /// List, create, change or delete a tenant's sources through the management API
    #[command(subcommand, after_help = help::SOURCES, mut_subcommands(|command| command.after_help(help::SOURCES)))]
    Sources(api::objects::SourcesCommand),
    /// List, pause, resume or test destinations, or create, change or delete a tenant's through the management API
    #[command(subcommand, after_help = help::DESTINATIONS, mut_subcommands(|command| command.after_help(help::DESTINATIONS)))]
    Destinations(worker::DestinationsCommand),
    /// Test the routes with an event, or list, create, change or delete a tenant's routes through the management API
    #[command(subcommand, after_help = help::ROUTES, mut_subcommands(routes::with_help))]
    Routes(routes::RoutesCommand),
    /// Bind the accounts of a shared source to tenants
    #[command(subcommand, after_help = help::ACCOUNTS, mut_subcommands(|command| command.after_help(help::ACCOUNTS)))]
    Accounts(api::accounts::AccountsCommand),
    /// List, create or revoke the tokens of the management API
    #[command(subcommand, after_help = help::TOKENS, mut_subcommands(|command| command.after_help(help::TOKENS)))]
    Tokens(api::tokens::TokensCommand),
    /// Create Hookgate's tables in each PostgreSQL database, or upgrade them to this release's schema version
    #[command(after_help = help::MIGRATE)]
    Migrate(WithJson<worker::MigrateCommand>),
    /// Manage consumers' access to the embedded queue
    #[command(subcommand, after_help = help::QUEUE)]
    Queue(queue::QueueCommand),
    /// Show an event's claim (its deduplication record), or allow the event to be queued again
    #[command(subcommand, after_help = help::CLAIMS)]
    Claims(claims::ClaimsCommand),
    /// Create resources in an AWS emulator, for development and tests
    #[command(subcommand, after_help = help::DEV)]
    Dev(dev::DevCommand),
    /// Send a sample event to a running gateway, signed with the source's secret
    #[command(after_help = help::SEND)]
    Send(send::SendCommand),
    /// Print the events that a local or remote gateway accepts, and post copies to your application
    #[command(alias = "forward", after_help = help::LISTEN)]
    Listen(listen::ListenCommand),
    /// Run a proxy in front of a gateway and save each raw delivery as a file for `record send` and `plugin test`
    #[command(after_help = help::RECORD)]
    Record(record::RecordCommand),
    /// List the built-in providers and those in the plugin directory
    #[command(after_help = help::PROVIDERS)]
    Providers(providers::ProvidersCommand),
    /// Build, inspect, test and upload plugins
    #[command(subcommand, alias = "plugins", after_help = help::PLUGIN)]
    Plugin(plugin::AnyPluginCommand),
    /// Print a shell completion script
    #[command(after_help = help::COMPLETIONS)]
    Completions(hookgate_process::shell::Completions),
    /// Print the manual page, or write the pages of all commands to a directory
    #[command(after_help = help::MAN)]
    Man(hookgate_process::shell::Manual),
}

/// The `--config` argument that several commands share.
#[derive(Debug, clap::Args)]
pub struct ConfigFile {
    /// The configuration: a file, s3://BUCKET/KEY, or env:NAME for an environment variable that contains its text
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CONFIG)]
    pub config: PathBuf,
}

/// Returns whether there is no configuration, but the default parking directory of a Rust `Consumer`.
fn is_consumer(config: &Path) -> bool {
    config == Path::new(DEFAULT_CONFIG)
        && !config.exists()
        && Path::new(DEFAULT_PARKING_DIRECTORY).is_dir()
}

/// Runs a command and returns its exit code. If the reader closes the output early, the command still finishes and
/// returns the same exit code.
pub fn run(command: Command, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    // These commands run until their output is closed, so they must see the broken pipe.
    let is_endless = matches!(
        command,
        Command::Events(events::EventsCommand::Tail { .. }) | Command::Listen(_)
    ) || matches!(&command, Command::History(command) if command.is_streaming());
    let out: &mut dyn Write = if is_endless {
        out
    } else {
        &mut IgnoreBrokenPipe::new(out)
    };
    match command {
        Command::Init(command) => init::run(&command, out, err),
        Command::Status(command) => status::run(&command, out, err),
        Command::Backup(WithJson { command, json }) => {
            json_report::run(json, out, |out, report| {
                backup::run(&command, report, out, err)
            })
        }
        Command::Serve(command) => serve::run(&command, out, err),
        Command::Relay(command) => relay::run(&command, out, err),
        Command::Restore(WithJson { command, json }) => {
            json_report::run(json, out, |out, _| recovery::restore(&command, out, err))
        }
        Command::Repair(WithJson { command, json }) => {
            json_report::run(json, out, |out, report| {
                recovery::repair(&command, report, out, err)
            })
        }
        Command::Stores(command) => stores::run(&command, out, err),
        Command::Parked(command) => worker::run_parked(&command, out, err),
        Command::Destinations(command) => worker::run_destinations(&command, out, err),
        Command::Tenants(command) => command.run(out, err),
        Command::Sources(command) => command.run(out, err),
        Command::Routes(command) => routes::run(&command, out, err),
        Command::Accounts(command) => command.run(out, err),
        Command::Tokens(command) => command.run(out, err),
        Command::Migrate(WithJson { command, json }) => {
            json_report::run(json, out, |out, _| worker::migrate(&command, out, err))
        }
        Command::Check(check) => check::run(&check, out),
        Command::Claims(command) => claims::run(&command, out, err),
        Command::Dev(command) => dev::run(&command, out, err),
        Command::Events(command) => events::run(&command, out, err),
        Command::Health(command) => health::run(&command, out, err),
        Command::History(command) => history::run(&command, out, err),
        Command::Replays(command) => history::replays::run(&command, out, err),
        Command::Queue(command) => queue::run(&command, out, err),
        Command::Rejects(command) => rejects::run(&command, out, err),
        Command::Send(command) => send::run(&command, out, err),
        Command::Listen(command) => listen::run(&command, out, err),
        Command::Record(command) => record::run(&command, out, err),
        Command::Providers(command) => exit_code(providers::run(&command, out), err),
        Command::Completions(command) => {
            report_result(command.run(Cli::command(), out).map(|()| EXIT_OK), err)
        }
        Command::Man(command) => {
            report_result(command.run(Cli::command(), out).map(|()| EXIT_OK), err)
        }
        Command::Plugin(command) => command.run(out, err),
    }
}

/// Prints the error, if any, and returns the exit code.
fn report_result(result: Result<u8, impl std::fmt::Display>, err: &mut dyn Write) -> u8 {
    result.unwrap_or_else(|error| {
        let _ = writeln!(err, "error: {error}");
        EXIT_FAILED
    })
}
