//! `hookgate check`: every problem of a configuration at once, its plugins, secrets and backends included.

use std::io::Write;
use std::path::PathBuf;

use super::{CONFIG, OK};
use crate::service::{self, CheckScope};

/// The arguments of `check`.
#[derive(Debug, clap::Args)]
pub struct CheckCommand {
    /// The configuration: a file, s3://BUCKET/KEY, or env:NAME for a variable that holds its text
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
    /// Leave store, queue and secrets at AWS alone: check only what can be told without them
    #[arg(long)]
    offline: bool,
    /// Print one JSON object: `ok`, and `problems` with `severity`, `path`, `line`, `what` and `hint`
    #[arg(long)]
    json: bool,
}

/// Prints the problems; 78 where any is an error.
pub(super) fn run(check: &CheckCommand, out: &mut dyn Write) -> u8 {
    let reach = match check.offline {
        true => CheckScope::Offline,
        false => CheckScope::Live,
    };
    let problems = service::check(&check.config, reach);
    let _ = match check.json {
        true => writeln!(out, "{}", problems.to_json()),
        false => writeln!(out, "{problems}"),
    };
    if problems.has_errors() { CONFIG } else { OK }
}
