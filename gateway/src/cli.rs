//! The command line, which is a contract: commands, flags, exit codes.
//!
//! Commands write to what they are given and return an exit code; only `main` prints and exits.

mod admin_client;
mod check;
mod claims;
mod cursor;
mod dev;
mod events;
mod health;
mod help;
mod init;
mod json_lines;
mod listen;
mod output;
pub mod plugin;
mod providers;
mod queue;
mod record;
mod rejects;
mod replay;
mod send;
mod serve;
mod source;
mod table;

use std::io::Write;
use std::path::PathBuf;

use clap::{CommandFactory as _, Parser, Subcommand};
use hookgate_process::log::LogFormat;

use output::IgnoreBrokenPipe;

pub use json_lines::{JsonLines, wants_json};

/// Everything went well.
pub const OK: u8 = 0;
/// Something went wrong that is said on standard error.
pub const FAILED: u8 = 1;
/// The configuration is at fault (`EX_CONFIG` of sysexits.h).
pub const CONFIG: u8 = 78;

/// An edge webhook gateway: authenticates, deduplicates and queues every event before it answers.
#[derive(Debug, Parser)]
#[command(name = "hookgate", version, max_term_width = 100, after_help = help::HOOKGATE)]
pub struct Cli {
    /// Log format; set the level with RUST_LOG or HOOKGATE_LOG (default: info)
    #[arg(long, value_enum, default_value_t = LogFormat::Text, global = true)]
    pub log_format: LogFormat,
    /// What to do
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write a commented configuration with one source, and fresh secrets beside it
    #[command(after_help = help::INIT)]
    Init {
        /// The configuration file to write
        #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
        config: PathBuf,
    },
    /// Receive deliveries until SIGTERM or SIGINT; a second signal ends it at once, and SIGHUP has it read its files anew
    #[command(after_help = help::SERVE)]
    Serve(ConfigFile),
    /// Check a configuration, its plugins, its secrets and the backends that it names, and print every problem
    #[command(after_help = help::CHECK)]
    Check(check::CheckCommand),
    /// Ask a running gateway whether it is ready; 1 where it is not, with the reason
    #[command(after_help = help::HEALTH)]
    Health(health::HealthCommand),
    /// Look into the queue of a running gateway, through its admin listener
    #[command(subcommand, after_help = help::EVENTS)]
    Events(events::EventsCommand),
    /// See what a running gateway has refused and why, through its admin listener
    #[command(subcommand, after_help = help::REJECTS)]
    Rejects(rejects::RejectsCommand),
    /// Let consumers into the embedded queue
    #[command(subcommand, after_help = help::QUEUE)]
    Queue(queue::QueueCommand),
    /// Look into the claim store: what is known of an event, and let it be sent once more
    #[command(subcommand, after_help = help::CLAIMS)]
    Claims(claims::ClaimsCommand),
    /// Make what a stand-in for AWS lacks, for development and tests
    #[command(subcommand, after_help = help::DEV)]
    Dev(dev::DevCommand),
    /// Send a running gateway the sample of a source's plugin, signed with the source's secret
    #[command(after_help = help::SEND)]
    Send(send::SendCommand),
    /// Print the events that a running gateway queues, and post them to your application; takes none out of the queue
    #[command(after_help = help::LISTEN)]
    Listen(listen::ListenCommand),
    /// Stand in front of a running gateway, and keep each raw delivery as a file for `replay` and `plugin test`
    #[command(after_help = help::RECORD)]
    Record(record::RecordCommand),
    /// Send recorded deliveries to a running gateway again
    #[command(after_help = help::REPLAY)]
    Replay(replay::ReplayCommand),
    /// List the providers: the shipped ones, and those of the plugin directory
    #[command(after_help = help::PROVIDERS)]
    Providers(providers::ProvidersCommand),
    /// Build, inspect and test plugins
    #[command(subcommand, after_help = help::PLUGIN)]
    Plugin(plugin::PluginCommand),
    /// Print what a shell needs to complete these commands
    #[command(after_help = help::COMPLETIONS)]
    Completions(hookgate_process::shell::Completions),
    /// Print the manual page, or write those of all commands
    #[command(after_help = help::MAN)]
    Man(hookgate_process::shell::Manual),
}

/// The configuration to use.
#[derive(Debug, clap::Args)]
pub struct ConfigFile {
    /// The configuration: a file, s3://BUCKET/KEY, or env:NAME for a variable that holds its text
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    pub config: PathBuf,
}

/// Runs a command and returns its exit code. A reader of the output that leaves before the end changes neither.
pub fn run(command: Command, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    // These have no end but that.
    let is_endless = matches!(
        command,
        Command::Events(events::EventsCommand::Tail { .. }) | Command::Listen(_)
    );
    let out: &mut dyn Write = if is_endless {
        out
    } else {
        &mut IgnoreBrokenPipe::of(out)
    };
    match command {
        Command::Init { config } => init::run(&config, out, err),
        Command::Serve(file) => serve::run(&file.config, out, err),
        Command::Check(check) => check::run(&check, out),
        Command::Claims(command) => claims::run(&command, out, err),
        Command::Dev(command) => dev::run(&command, out, err),
        Command::Events(command) => events::run(&command, out, err),
        Command::Health(command) => health::run(&command, out, err),
        Command::Queue(command) => queue::run(&command, out, err),
        Command::Rejects(command) => rejects::run(&command, out, err),
        Command::Send(command) => send::run(&command, out, err),
        Command::Listen(command) => listen::run(&command, out, err),
        Command::Record(command) => record::run(&command, out, err),
        Command::Replay(command) => replay::run(&command, out, err),
        Command::Providers(command) => providers::run(&command, out, err),
        Command::Completions(command) => told(command.run(Cli::command(), out).map(|()| OK), err),
        Command::Man(command) => told(command.run(Cli::command(), out).map(|()| OK), err),
        Command::Plugin(command) => told(
            plugin::run(command, out, err).map(plugin::CommandOutcome::exit_code),
            err,
        ),
    }
}

/// Tells the error, if there is one, and returns the exit code.
fn told(ended: Result<u8, impl std::fmt::Display>, err: &mut dyn Write) -> u8 {
    ended.unwrap_or_else(|error| {
        let _ = writeln!(err, "error: {error}");
        FAILED
    })
}
