//! `hookgate check`: reports all problems in a configuration and in its plugins, secrets and backends.

use std::io::Write;

use hookgate_config_file::Role;
use hookgate_service::CheckScope;

use super::{ConfigFile, EXIT_CONFIG, EXIT_OK};
use crate::cli::worker::relay_config::RelayConfig;

/// The arguments of `check`.
#[derive(Debug, clap::Args)]
pub struct CheckCommand {
    #[command(flatten)]
    file: ConfigFile,
    /// Check the configuration for this role, without the secrets and backends of the other
    #[arg(long, value_enum, default_value_t)]
    role: Role,
    /// Skip the checks that contact the claim store, the queue, databases or secrets in AWS
    #[arg(long)]
    offline: bool,
    /// Also try each call that is needed at run time, without touching events, and name any missing permission
    #[arg(long, conflicts_with = "offline")]
    live: bool,
    /// Print one JSON object: `ok`, and `problems` with `severity`, `path`, `line`, `what` and `hint`
    #[arg(long)]
    json: bool,
}

/// Prints the problems. Returns exit code 78 if any of them is an error.
pub(super) fn run(check: &CheckCommand, out: &mut dyn Write) -> u8 {
    let scope = if check.offline {
        CheckScope::Offline
    } else if check.live {
        CheckScope::Live
    } else {
        CheckScope::Online
    };
    let mut problems = match RelayConfig::find(&check.file.config) {
        Some(relay) => relay.check(check.offline, check.live),
        None => hookgate_service::check_role(&check.file.config, scope, check.role),
    };
    problems.escalate();
    let _ = if check.json {
        writeln!(out, "{}", problems.to_json())
    } else {
        writeln!(out, "{problems}")
    };
    if problems.has_errors() {
        EXIT_CONFIG
    } else {
        EXIT_OK
    }
}
