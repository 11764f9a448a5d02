//! Implements `--json` for the commands whose result is a series of messages.

use std::io::Write;

use hookgate_message::escape;
use serde_json::{Value, json};

use super::{EXIT_FAILED, EXIT_OK};

/// The arguments of a command, and `--json`.
#[derive(Debug, clap::Args)]
pub struct WithJson<T: clap::Args> {
    #[command(flatten)]
    pub(super) command: T,
    /// Print the result as one JSON object
    #[arg(long)]
    pub(super) json: bool,
}

/// Runs a command, and returns its exit code. `work` writes text, and may add its results to a JSON object.
///
/// With `is_json`, that object is printed instead, also after a failure. It then has `ok`, and the lines of the text as
/// `messages`. Errors and progress stay on standard error.
pub(super) fn run(
    is_json: bool,
    out: &mut dyn Write,
    work: impl FnOnce(&mut dyn Write, &mut Value) -> u8,
) -> u8 {
    let mut report = json!({});
    if !is_json {
        return work(out, &mut report);
    }
    let mut text = Vec::<u8>::new();
    let code = work(&mut text, &mut report);
    report["ok"] = (code == EXIT_OK).into();
    report["messages"] = String::from_utf8_lossy(&text).lines().collect();
    match writeln!(out, "{}", escape::lines(&format!("{report:#}"))) {
        Ok(()) => code,
        Err(_) => code.max(EXIT_FAILED),
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory as _};

    use super::*;
    use crate::cli::Cli;

    /// The commands that report nothing, each with its actual job.
    const COMMANDS_WITHOUT_JSON: [(&str, &str); 11] = [
        ("completions", "prints a shell script"),
        ("destinations statements", "prints SQL"),
        ("history export", "always writes JSON"),
        ("init", "writes files, with instructions for a person"),
        ("man", "prints manual pages"),
        ("plugin export", "writes files"),
        ("plugin new", "writes files, with instructions for a person"),
        ("queue keys new", "prints shell commands"),
        ("record", "runs a proxy, and writes JSON files"),
        ("relay", "runs until it is stopped"),
        ("serve", "runs the gateway, and has `--log-format json`"),
    ];

    fn collect_without_json(parent: &Command, prefix: &str, found: &mut Vec<String>) {
        for command in parent.get_subcommands() {
            let path = format!("{prefix}{}", command.get_name());
            let mut flags = command.get_arguments();
            if !command.is_subcommand_required_set()
                && !flags.any(|flag| flag.get_long() == Some("json"))
            {
                found.push(path.clone());
            }
            collect_without_json(command, &format!("{path} "), found);
        }
    }

    #[test]
    fn every_reporting_command_has_a_json_flag() {
        let mut commands_without_json = Vec::new();
        collect_without_json(&Cli::command(), "", &mut commands_without_json);
        commands_without_json.sort();
        assert_eq!(
            commands_without_json,
            COMMANDS_WITHOUT_JSON.map(|(path, _)| path)
        );
    }

    #[test]
    fn a_failed_command_still_prints_one_object_with_its_messages() {
        let mut out = Vec::new();
        let code = run(true, &mut out, |out, report| {
            report["count"] = 1.into();
            writeln!(out, "one\ntwo").unwrap();
            EXIT_FAILED
        });
        assert_eq!(code, EXIT_FAILED);
        assert_eq!(
            serde_json::from_slice::<Value>(&out).unwrap(),
            json!({ "ok": false, "count": 1, "messages": ["one", "two"] })
        );
    }
}
