//! Gives commands access to the parking store: a DynamoDB table, a PostgreSQL database, a stopped worker's file, the
//! admin listener of the running worker that has the file open, or the management API.

use std::sync::Arc;

use hookgate_backlog::ParkingError;
use hookgate_backlog::command::{
    Audit, Command, DetailedReport, RelatedStores, SkipUnit, scope_of,
};
use hookgate_migrate::parking::old_keys;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_policy::clock::wall_ms;
use hookgate_worker::admin::AdminEndpoint;
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;

use crate::cli::ConfigFile;
use crate::cli::command_error::CommandError;
use crate::cli::worker::admin_listener::{COMMAND_TIMEOUT, send_request};
use crate::cli::worker::locator::ParkingLocation;
use crate::cli::worker::remote_parking::ApiParking;

pub(crate) enum ParkingAccess {
    Store(AnyParking),
    Worker(Box<AdminEndpoint>),
    Remote(Arc<ApiParking>),
}

impl ParkingAccess {
    pub async fn open(location: &ParkingLocation, writes: bool) -> Result<Self, CommandError> {
        match outside_runtime(|| location.remote_parking())? {
            Some(remote) => Ok(Self::Remote(remote.into())),
            None => Self::open_local(&location.file, writes).await,
        }
    }

    /// Opens the store that a configuration names, without the management API.
    pub async fn open_local(config: &ConfigFile, writes: bool) -> Result<Self, CommandError> {
        let (settings, proxy) = outside_runtime(|| config.parking())?;
        let open_result = match &settings {
            ParkingSettings::File(directory) => {
                if !writes {
                    hide_panics_of_redb();
                }
                Box::pin(old_keys::open_file_for_command(directory, writes)).await
            }
            remote => AnyParking::open(remote, proxy).await,
        };
        match open_result {
            Err(ParkingError::InUse(_)) => {
                Ok(Self::Worker(outside_runtime(|| config.endpoint())?.into()))
            }
            opened => opened.map(Self::Store).map_err(CommandError::other),
        }
    }

    /// Returns whether the store is the file of a worker that is not running.
    pub fn is_stopped_worker(&self) -> bool {
        matches!(self, Self::Store(AnyParking::File(_)))
    }

    /// Runs a command on one page of keys. `plan` is that of the page's dry run, which only the management API has.
    pub async fn page(
        &self,
        (command, destination): (&Command, Option<&str>),
        unit: SkipUnit,
        related: &RelatedStores,
        plan: Option<String>,
    ) -> Result<DetailedReport, CommandError> {
        match self {
            Self::Store(parking) => {
                (old_keys::expect_no_old_keys(parking).await).map_err(CommandError::other)?;
                let scope = scope_of(destination);
                let store = parking.backlog_store();
                let page = Box::pin(command.page_in(&store, scope, unit, related, wall_ms()));
                page.await.map_err(CommandError::other)
            }
            Self::Remote(remote) => {
                let remote = Arc::clone(remote);
                let command = command.clone();
                let destination = destination.map(str::to_owned);
                let page =
                    move || remote.page(&command, destination.as_deref(), unit, plan.as_deref());
                spawn_blocking(page).await.map_err(CommandError::other)?
            }
            Self::Worker(worker) => {
                post(worker, "/parked/command", &(destination, unit, command)).await
            }
        }
    }

    pub async fn audit(&self, limit: usize) -> Result<Vec<Audit>, CommandError> {
        match self {
            Self::Store(parking) => parking
                .backlog_store()
                .audit_records(limit)
                .await
                .map_err(CommandError::other),
            Self::Worker(worker) => post(worker, "/parked/audit", &limit).await,
            Self::Remote(remote) => outside_runtime(|| remote.audit(limit)),
        }
    }
}

/// Runs a call that reads the configuration on another thread. It may block on a runtime of its own to fetch secrets from AWS.
pub(super) fn outside_runtime<T: Send>(call: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(call).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Suppresses redb's panic output, so that it does not precede the error message about a damaged file.
fn hide_panics_of_redb() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if panic
            .location()
            .is_none_or(|at| !at.file().contains("/redb"))
        {
            previous_hook(panic);
        }
    }));
}

/// Posts a command to the running worker and parses the JSON response.
async fn post<T: DeserializeOwned>(
    worker: &AdminEndpoint,
    path: &str,
    request: &impl Serialize,
) -> Result<T, CommandError> {
    let body = serde_json::to_vec(request).map_err(CommandError::other)?;
    match send_request(worker, Method::POST, path, body, COMMAND_TIMEOUT).await? {
        (StatusCode::OK, body) => serde_json::from_slice(&body).map_err(CommandError::other),
        (StatusCode::NOT_FOUND, _) => Err(CommandError::other(
            "the running worker is older than this command\n\
             hint: restart the worker with this release, or run the command from the worker's release",
        )),
        (_, body) => Err(CommandError::other(format!(
            "the worker returned an error: {}",
            String::from_utf8_lossy(&body)
        ))),
    }
}
