//! `hookgate parked`, `hookgate destinations` and `hookgate migrate`.

mod admin_listener;
mod destinations;
mod locator;
pub(super) mod migrate;
mod parked;
pub(super) mod relay_config;
mod remote_parking;
mod test_destination;

use std::io::Write;

use clap::{Args, Subcommand};
use hookgate_api::CommandRecord;
pub use parked::ParkedCommand;
use relay_config::RelayConfig;
use test_destination::test_destination;
use tokio::runtime::Runtime;

use super::api::objects::{DESTINATIONS, ObjectCommand};
use super::api::{self, ApiCommand as _, ApiOptions};
use super::command_error::{CommandError, exit_code};
use super::operator::operator;
use super::{ConfigFile, json_report, status};

/// The subcommands of `destinations`.
#[derive(Debug, Subcommand)]
pub enum DestinationsCommand {
    /// List the destinations of the running worker, or with --api of the fleet, and their states: active, rate-limited, circuit-open or paused
    List {
        /// List this tenant's destinations and their URLs through the management API instead
        #[arg(value_parser = api::parse_name)]
        tenant: Option<String>,
        #[command(flatten)]
        options: ApiOptions,
        #[command(flatten)]
        file: ConfigFile,
    },
    /// The subcommands that all objects of the management API have
    #[command(flatten)]
    Object(ObjectCommand),
    /// Pause deliveries to a destination, for all workers and across restarts. Its events wait in its backlog
    Pause(DestinationAction),
    /// Resume deliveries to a destination that is paused or whose circuit breaker is open
    Resume(DestinationAction),
    /// Send a sample event of type hookgate.test to an HTTP destination, and explain a failure. For one in the file, nothing needs to run
    Test(DestinationAction),
    /// Print the CREATE TABLE and MERGE statements of a destination that has `merge`
    Statements(NamedDestination),
}

/// The arguments of a command for one destination.
#[derive(Debug, Args)]
pub struct NamedDestination {
    /// The destination's name, which is TENANT/NAME for a tenant's destination
    name: String,
    #[command(flatten)]
    file: ConfigFile,
}

/// The arguments of a command for one destination, which the management API may define.
#[derive(Debug, Args)]
pub struct DestinationAction {
    #[command(flatten)]
    named: NamedDestination,
    #[command(flatten)]
    options: ApiOptions,
}

/// The arguments of `migrate`.
#[derive(Debug, Args)]
pub struct MigrateCommand {
    #[command(flatten)]
    file: ConfigFile,
    #[command(flatten)]
    options: migrate::MigrateOptions,
}

fn runtime() -> Result<Runtime, CommandError> {
    Runtime::new().map_err(CommandError::other)
}

/// Returns the error for `--json` with a report that is only text.
pub(super) fn no_json() -> CommandError {
    CommandError::other(
        "a relay and a Rust `Consumer` report this only as text\nhint: omit `--json`",
    )
}

pub(super) fn run_parked(command: &ParkedCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(command.run(out, err), err)
}

pub(super) fn run_destinations(
    command: &DestinationsCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let (action, DestinationAction { named, options }) = match command {
        DestinationsCommand::List {
            tenant: Some(tenant),
            options,
            file,
        } => {
            let list_result = api::destinations::list(tenant, options, &file.config, out);
            return exit_code(list_result, err);
        }
        DestinationsCommand::List { options, file, .. }
            if options.is_json()
                && !options.address.is_requested_for_worker(&file.config)
                && file.is_standalone() =>
        {
            return exit_code(Err(no_json()), err);
        }
        DestinationsCommand::List { options, file, .. }
            if options.is_json() || options.address.is_requested_for_worker(&file.config) =>
        {
            return exit_code(status::print_destinations(options, &file.config, out), err);
        }
        DestinationsCommand::List { file, .. } => {
            return exit_code(destinations::list(file, out), err);
        }
        DestinationsCommand::Object(command) => return (command, DESTINATIONS).run(out, err),
        DestinationsCommand::Statements(NamedDestination { name, file }) => {
            return exit_code(
                file.plan()
                    .and_then(|plan| destinations::statements(&plan, name, out)),
                err,
            );
        }
        DestinationsCommand::Pause(arguments) => ("pause", arguments),
        DestinationsCommand::Resume(arguments) => ("resume", arguments),
        DestinationsCommand::Test(arguments) => ("test", arguments),
    };
    let NamedDestination { name, file } = named;
    if !api::destinations::is_requested(name, options, &file.config) {
        // A worker on this machine knows the API's destinations too, and needs no token of the API.
        let run_command = |out: &mut dyn Write, err: &mut dyn Write| {
            if matches!(command, DestinationsCommand::Test(_)) {
                return match RelayConfig::find(&file.config) {
                    Some(relay) => relay.test_destination(name, out),
                    None => test_destination(&file.plan()?, name, out),
                };
            }
            let is_paused = matches!(command, DestinationsCommand::Pause(_));
            destinations::set_paused(file, name, is_paused, out)?;
            let (tenant, own_name) = name.split_once('/').unzip();
            let record = CommandRecord {
                who: &operator(None),
                action: if is_paused { "pause" } else { "resume" },
                tenant,
                object: &format!("destinations/{}", own_name.unwrap_or(name)),
                detail: "",
            };
            file.audit(&[record], err);
            Ok(())
        };
        if options.is_json() {
            return json_report::run(true, out, |out, _| exit_code(run_command(out, err), err));
        }
        let result = run_command(out, err);
        if result.is_ok() || !api::destinations::may_be_in_api(name, &file.config) {
            return exit_code(result, err);
        }
    }
    let result = api::destinations::run(action, name, options, &file.config, out);
    exit_code(result, err)
}

pub(super) fn migrate(command: &MigrateCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(command.file.migrate(&command.options, out), err)
}
