//! `hookgate-worker check`: validates the configuration, then checks the queues, the parking store and the databases.
//! It delivers no events.

use std::io::Write;

use hookgate_config::problem::{KeyPath, Problem, Problems};
use hookgate_parking::file::marker;

use super::source::ConfigSource;
use super::{CONFIG, CommandError, command_failure, runtime};
use crate::check;
use crate::config::history::check_history;
use crate::config::{Loaded, Program};
use crate::permissions::check_privileges;
use crate::relay::Relay;

pub(super) fn run(
    source: &ConfigSource,
    offline: bool,
    live: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let mut problems = match source.load_either(offline)? {
        Ok(mut loaded) if offline => {
            if let Program::Worker(worker) = &loaded.settings {
                loaded.problems.add_all(worker.unshared_store_warnings());
                loaded.document.locate(&mut loaded.problems);
            }
            loaded.problems
        }
        Ok(loaded) => check_backends(loaded, live)?,
        Err(problems) => problems,
    };
    problems.add_all(Vec::from_iter(
        hookgate_trace::problem().map(|message| Problem::warning(KeyPath::new(&[]), message)),
    ));
    problems.escalate();
    if problems.has_errors() {
        return Err((CONFIG, problems.to_string()));
    }
    if problems.iter().next().is_some() {
        writeln!(err, "{problems}").map_err(command_failure)?;
    }
    writeln!(out, "ok").map_err(command_failure)
}

fn check_backends(loaded: Loaded<Program>, live: bool) -> Result<Problems, CommandError> {
    let runtime = runtime()?;
    let mut problems = loaded.problems;
    problems.add_all(match &loaded.settings {
        Program::Worker(worker) => {
            let mut found_problems =
                runtime.block_on(worker.plan.check_remote(&worker.queues, "queue"));
            found_problems.extend(worker.history.as_ref().and_then(check_history));
            found_problems.extend(worker.unshared_store_warnings());
            found_problems.extend(worker.lost_directory_warnings());
            let directory = worker.plan.parking_directory();
            let lost_store_error =
                directory.and_then(|directory| marker::expect_not_lost(directory).err());
            found_problems.extend(
                lost_store_error
                    .map(|error| Problem::warning(KeyPath::new(&["parking"]), error.to_string())),
            );
            if live {
                found_problems
                    .extend(runtime.block_on(worker.plan.check_permissions(Some(&worker.queues))));
                let history = worker.history.as_ref();
                found_problems.extend(
                    history.and_then(|history| check_privileges("history", &history.location)),
                );
            }
            found_problems
        }
        Program::Relay(relay) => runtime.block_on(check_relay(relay, live)),
    });
    loaded.document.locate(&mut problems);
    Ok(problems)
}

async fn check_relay(relay: &Relay, live: bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Err(failure) = relay.outbox.check().await {
        problems.push(Problem::error(
            KeyPath::new(&["outbox", "database"]),
            failure.to_string(),
        ));
    }
    for (name, destination) in &relay.destinations {
        let key_path = KeyPath::new(&["destinations", name]);
        problems
            .extend(Box::pin(check::check_destination(&destination.call, &key_path, None)).await);
        if live && let Some(probes) = destination.call.probe().await {
            problems.extend(probes.problems(&key_path));
        }
    }
    problems
}
