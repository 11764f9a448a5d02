//! Collects the names that users depend on: commands, flags, metrics and providers.

use std::collections::BTreeSet;

use hookgate_tests::cli;
use hookgate_tests::gateway::{Gateway, built_path};
use hookgate_tests::worker::Worker;
use tokio::process::Command;

use crate::setup;

/// Runs a command line such as `hookgate plugin --help` in an empty directory.
async fn output(line: &str) -> String {
    let directory = setup::directory();
    let mut words = line.split(' ');
    let mut command = Command::new(built_path(words.next().expect("a program")));
    command.args(words).current_dir(directory.path());
    cli::expect(&mut command, 0).await.stdout
}

/// The commands of earlier releases that the changelog declares as removed.
const REMOVED_COMMANDS: [&str; 2] = ["hookgate replay", "hookgate parked replay"];

/// The beginnings of the names that went with the program `hookgate-worker`, and with turning the backlog off.
const REMOVED_PREFIXES: [&str; 5] = [
    "hookgate migrate --revert",
    "metric hookgate_worker_backlog_enabled ",
    "hookgate-worker",
    "metric hookgate_worker_history_",
    "metric hookgate_worker_trace_",
];

/// Returns whether a name of an earlier release is a removed command, one of its flags, or a removed metric.
pub fn is_removed(name: &str) -> bool {
    let (command, _) = name.split_once(" --").unwrap_or((name, ""));
    REMOVED_COMMANDS.contains(&command)
        || REMOVED_PREFIXES.iter().any(|start| name.starts_with(start))
}

/// Returns every command, alone and with each of its long flags.
async fn commands_and_flags() -> Vec<String> {
    let mut names = Vec::new();
    let mut unvisited = vec!["hookgate".to_owned()];
    while let Some(command) = unvisited.pop() {
        let help = output(&format!("{command} --help")).await;
        let mut heading = "";
        for line in help.lines().filter(|line| !line.is_empty()) {
            let text = line.trim_start();
            let mut words = text.split(' ');
            // Descriptions and their continuation lines are indented further.
            match (line.len() - text.len(), heading) {
                (0, _) => heading = line,
                // `hookgate` itself has a heading for each group of commands.
                (2, _)
                    if !["Arguments:", "Options:", "Examples:", "Exit codes:"]
                        .contains(&heading)
                        && (heading == "Commands:" || command == "hookgate") =>
                {
                    let name = words.next().filter(|name| *name != "help");
                    unvisited.extend(name.map(|name| format!("{command} {name}")));
                }
                (2 | 6, _) if text.starts_with('-') => {
                    let flag = words.find(|word| word.starts_with("--"));
                    names.extend(flag.map(|flag| format!("{command} {flag}")));
                }
                _ => {}
            }
        }
        names.push(command);
    }
    names
}

/// Returns one line for each metric of the gateway and the worker.
pub async fn metrics(gateway: &Gateway, worker: &Worker) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for admin in [gateway.admin, worker.admin] {
        let response = hookgate_listeners::client::get(admin, "/metrics").await;
        let metrics = String::from_utf8_lossy(&response.expect("metrics").1).into_owned();
        let types = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("# TYPE "));
        names.extend(types.map(|name_and_type| format!("metric {name_and_type}")));
    }
    names
}

/// Returns one line for each name that this build offers.
pub async fn current_surface(gateway: &Gateway, worker: &Worker) -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(commands_and_flags().await);
    names.extend(metrics(gateway, worker).await);
    let providers = output("hookgate providers").await;
    let rows = providers
        .lines()
        .skip(1)
        .filter_map(|row| row.split_once("  "));
    names.extend(rows.map(|(name, _)| format!("provider {name}")));
    names
}
