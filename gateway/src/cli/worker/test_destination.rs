//! The `destinations test` command: sends one sample event to an HTTP destination, and explains a failure.

use std::io::Write;

use hookgate_config::problem::nearest_name_hint;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::http::Http;
use hookgate_engine::reshape::Reshaper;
use hookgate_message::escape;
use hookgate_worker::hosted::WorkerPlan;
use hookgate_worker::sample;
use hookgate_worker::sample::SampleFailure;

use super::runtime;
use crate::cli::EXIT_CONFIG;
use crate::cli::command_error::CommandError;

/// Sends a sample event to one of a worker's destinations.
pub fn test_destination(
    plan: &WorkerPlan,
    name: &str,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let all_destinations = plan
        .routing
        .sorted()
        .into_iter()
        .map(|(name, to)| (name, &to.destination.call));
    let reshaper = plan
        .routing
        .get(name)
        .and_then(|to| to.declaration.reshaper.as_deref());
    send_sample(find(all_destinations, name)?, reshaper, out)
}

pub(super) fn find<'a>(
    all: impl Iterator<Item = (&'a str, &'a ConfiguredDestination)> + Clone,
    name: &str,
) -> Result<&'a Http, CommandError> {
    match all.clone().find(|(other, _)| *other == name) {
        Some((_, ConfiguredDestination::Http(http))) => Ok(http),
        Some((_, ConfiguredDestination::Unavailable(unavailable))) => Err(CommandError::Exit(
            EXIT_CONFIG,
            format!("error: {}", unavailable.reason),
        )),
        Some(_) => Err(CommandError::other(format!(
            "{name:?} is not an HTTP destination
hint: `hookgate check` tests the other kinds without writing to them"
        ))),
        None => {
            let hint = nearest_name_hint(name, "destinations", all.map(|(name, _)| name));
            Err(CommandError::other(format!(
                "there is no destination {name:?}
hint: {hint}"
            )))
        }
    }
}

pub(super) fn send_sample(
    http: &Http,
    reshaper: Option<&Reshaper>,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let id = sample::new_id();
    let signed = if http.is_signed() {
        "signed"
    } else {
        "unsigned"
    };
    writeln!(out, "sending the {signed} event {id} to {}", http.origin())
        .map_err(CommandError::other)?;
    let runtime = runtime()?;
    let result = runtime.block_on(sample::send(http, reshaper, &id));
    // A pending DNS lookup must not delay the exit.
    runtime.shutdown_background();
    let Some(SampleFailure {
        message,
        hint,
        consequence,
    }) = result.failure
    else {
        let status = result.status.unwrap_or_default();
        let elapsed = result.elapsed.as_millis();
        return writeln!(out, "ok: {status} in {elapsed} ms").map_err(CommandError::other);
    };
    Err(CommandError::other(format!(
        "{}\nhint: {hint}\nnote: after this result, the worker would {consequence}",
        escape::line(&message)
    )))
}
