//! `hookgate relay`: publishes the outbox of a database.

use std::io::Write;
use std::path::PathBuf;

use super::command_error::exit_code;
use crate::cli::worker::relay_config::RelayConfig;

/// The arguments of `relay`.
#[derive(Debug, clap::Args)]
pub struct RelayCommand {
    /// The relay's configuration: a file, or env:NAME for an environment variable that contains its text
    #[arg(long, value_name = "FILE", default_value = "relay.toml")]
    config: PathBuf,
}

/// Runs the relay until a signal stops it, and returns the exit code.
pub(super) fn run(command: &RelayCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(RelayConfig(&command.config).run(out), err)
}
