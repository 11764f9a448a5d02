//! `hookgate dev`: what a stand-in for AWS lacks. In production Terraform makes it.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;

use super::{CONFIG, FAILED, OK, help};
use crate::config::aws_environment::AwsEnvironment;
use crate::config::{self, Settings};
use crate::service::backends::{Backends, CreatedResource};

/// The commands for development.
#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Make the table and the queues that the configuration names, where they are not there yet
    #[command(after_help = help::DEV_CREATE_TABLES)]
    CreateTables {
        /// The configuration that names them; it must have `aws.endpoint`
        #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
        config: PathBuf,
    },
}

/// Runs a command.
pub(super) fn run(command: &DevCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let DevCommand::CreateTables { config } = command;
    let settings = match config::open(config) {
        Ok(loaded) => loaded.settings,
        Err(problems) => {
            let _ = writeln!(err, "{problems}");
            return CONFIG;
        }
    };
    match create(&settings, out) {
        Ok(()) => OK,
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            FAILED
        }
    }
}

fn create(settings: &Settings, out: &mut dyn Write) -> Result<(), String> {
    if settings.aws_endpoint.is_none() {
        return Err("`aws.endpoint` is not set, and AWS itself is Terraform's\n\
                    hint: infra/ makes table and queues there; for a stand-in name its endpoint"
            .into());
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let secrets = AwsEnvironment::secrets_of(settings, settings.fixed_secrets());
    runtime.block_on(Backends::create(settings, &secrets, |created| {
        let _ = match created {
            CreatedResource::Table => writeln!(out, "the table is there"),
            CreatedResource::Queues => {
                writeln!(out, "the queue and its dead-letter queue are there")
            }
        };
    }))
}
