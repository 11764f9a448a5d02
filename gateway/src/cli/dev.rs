//! `hookgate dev`: creates the table and queues in an AWS emulator. In production, Terraform creates them.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;
use hookgate_service::backends::{Backends, CreatedResource};
use hookgate_settings::Settings;
use hookgate_settings::aws_environment::AwsEnvironment;

use super::admin_client::{AdminClientError, runtime};
use super::help;

/// The subcommands of `dev`.
#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Create the configured table and queues if they do not exist
    #[command(after_help = help::DEV_CREATE_TABLES)]
    CreateTables {
        /// The configuration, which must set `aws.endpoint`
        #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
        config: PathBuf,
    },
}

/// Runs a `dev` subcommand.
pub(super) fn run(command: &DevCommand, out: &mut dyn Write) -> Result<(), AdminClientError> {
    let DevCommand::CreateTables { config } = command;
    create(&hookgate_settings::open(config)?.settings, out).map_err(AdminClientError::other)
}

fn create(settings: &Settings, out: &mut dyn Write) -> Result<(), String> {
    if settings.aws_endpoint.is_none() {
        return Err("`aws.endpoint` is not set, and this command does not create resources in AWS itself\n\
            hint: for AWS, use the Terraform configuration in infra/; for an emulator, set `aws.endpoint`"
            .into());
    }
    let runtime = runtime().map_err(|error| error.to_string())?;
    let secrets = AwsEnvironment::secrets_of(settings, settings.fixed_secrets());
    runtime.block_on(Backends::create(settings, &secrets, |created| {
        let _ = match created {
            CreatedResource::Table => writeln!(out, "the table exists"),
            CreatedResource::Queues => {
                writeln!(out, "the queue and its dead-letter queue exist")
            }
        };
    }))
}
