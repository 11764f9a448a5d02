//! The commands for destinations, except `test`.

use std::io::Write;
use std::time::Duration;

use hookgate_backlog::settings::BacklogSettings;
use hookgate_config::problem::nearest_name_hint;
use hookgate_destinations::ConfiguredDestination;
use hookgate_policy::clock::wall_ms;
use hookgate_worker::hosted::WorkerPlan;
use http::Method;

use super::admin_listener::{forward, send_request};
use super::parked::store::ParkingAccess;
use super::runtime;
use crate::cli::ConfigFile;
use crate::cli::command_error::CommandError;

/// The timeout for a request that makes the worker write to its parking store.
const STORE_TIMEOUT: Duration = Duration::from_secs(30);

/// Prints the running worker's destinations and their states.
pub fn list(file: &ConfigFile, out: &mut dyn Write) -> Result<(), CommandError> {
    forward(&file.endpoint()?, "/destinations", out)
}

/// Pauses or resumes a destination for all workers. If no worker can be reached, changes the parking store directly.
pub fn set_paused(
    file: &ConfigFile,
    name: &str,
    is_paused: bool,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let (path, state) = if is_paused {
        ("/destinations/pause", "paused")
    } else {
        ("/destinations/resume", "active")
    };
    let endpoint = file.endpoint()?;
    let result = runtime()?.block_on(async {
        let unreachable_error =
            match send_request(&endpoint, Method::POST, path, name.into(), STORE_TIMEOUT).await {
                Ok((status, result)) if status.is_success() => return Ok(result.into()),
                Ok((_, result)) => {
                    return Err(CommandError::other(String::from_utf8_lossy(&result)));
                }
                Err(error) => error,
            };
        let (Some(names), Ok(ParkingAccess::Store(parking))) = (
            file.destination_names(),
            ParkingAccess::open_local(file, true).await,
        ) else {
            return Err(unreachable_error);
        };
        if !names.iter().any(|known| known == name) {
            let hint = nearest_name_hint(name, "destinations", names.iter().map(String::as_str));
            return Err(CommandError::other(format!(
                "there is no destination {name:?}\nhint: {hint}"
            )));
        }
        let store = parking.backlog_store();
        if is_paused {
            BacklogSettings::pause_as_operator(&*store, name, wall_ms())
                .await
                .map_err(CommandError::other)?;
        } else {
            let mut settings = BacklogSettings::read(&*store)
                .await
                .map_err(CommandError::other)?;
            settings
                .set_paused(&*store, name, is_paused, wall_ms())
                .await
                .map_err(CommandError::other)?;
        }
        Ok(format!("{name}  {state}\n").into_bytes())
    })?;
    out.write_all(&result).map_err(CommandError::other)
}

/// Prints the SQL statements of a destination that has `merge`.
pub fn statements(plan: &WorkerPlan, name: &str, out: &mut dyn Write) -> Result<(), CommandError> {
    let merge_destinations =
        plan.routing
            .sorted()
            .into_iter()
            .filter_map(|(name, to)| match &to.destination.call {
                ConfiguredDestination::Merge(merge) => Some((name, merge)),
                _ => None,
            });
    let Some((_, merge)) = merge_destinations.clone().find(|(other, _)| *other == name) else {
        let hint = nearest_name_hint(
            name,
            "destinations with `merge`",
            merge_destinations.map(|(name, _)| name),
        );
        return Err(CommandError::other(format!(
            "there is no destination {name:?} with `merge`\nhint: {hint}"
        )));
    };
    write!(out, "{}", merge.statements()).map_err(CommandError::other)
}
