//! Gives commands access to the parking store: a DynamoDB table, a PostgreSQL database, a stopped worker's file, the
//! admin listener of the running worker that has the file open, or the management API.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::history::WorkerHistory;
use hookgate_delivery::parking::command::{
    Audit, Command, CommandKind, DetailedReport, RelatedStores, SkipUnit, scope_of,
};
use hookgate_delivery::parking::{Parking as _, ParkingError};
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_parking::file::FileParking;
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::print::count;
use crate::cli::admin_client::{COMMAND_TIMEOUT, send_request};
use crate::cli::source::{RemoteParking, WorkerLocator};
use crate::cli::{CommandError, command_failure};
use crate::config::admin::AdminEndpoint;

/// The interval between progress lines.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) enum ParkingAccess {
    Store(AnyParking),
    Worker(Box<AdminEndpoint>),
    Remote(Arc<dyn RemoteParking>),
}

impl ParkingAccess {
    pub async fn open(config: &impl WorkerLocator, writes: bool) -> Result<Self, CommandError> {
        if let Some(remote) = outside_runtime(|| config.remote_parking())? {
            return Ok(Self::Remote(remote));
        }
        let (settings, proxy) = outside_runtime(|| config.parking())?;
        let open_result = match &settings {
            ParkingSettings::File(directory) => {
                if !writes {
                    hide_panics_of_redb();
                }
                FileParking::open_for_command(directory, writes).map(AnyParking::File)
            }
            remote => AnyParking::open(remote, proxy).await,
        };
        match open_result {
            Err(ParkingError::InUse(_)) => Ok(Self::Worker(
                outside_runtime(|| config.endpoint(true))?.into(),
            )),
            opened => opened.map(Self::Store).map_err(command_failure),
        }
    }

    /// Returns whether the store is the file of a worker that is not running.
    pub fn is_stopped_worker(&self) -> bool {
        matches!(self, Self::Store(AnyParking::File(_)))
    }

    pub async fn page(
        &self,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        history: &WorkerHistory,
    ) -> Result<DetailedReport, CommandError> {
        let report = match (self, destination) {
            (Self::Store(parking), _) => {
                let related_stores = RelatedStores {
                    history: history.clone(),
                    kept: None,
                };
                let scope = scope_of(destination);
                let page =
                    Box::pin(command.page_in(parking, scope, unit, &related_stores, wall_ms()));
                return page.await.map_err(command_failure);
            }
            (Self::Remote(remote), _) => {
                let remote = Arc::clone(remote);
                let command = command.clone();
                let destination = destination.map(str::to_owned);
                let page = move || remote.page(&command, destination.as_deref(), unit);
                return spawn_blocking(page).await.map_err(command_failure)?;
            }
            // An older worker, which would remove all items of a split event, rejects this path.
            (Self::Worker(worker), _) if command.what == CommandKind::Skip => {
                return post(worker, "/parked/skip-page", &(destination, unit, command)).await;
            }
            (Self::Worker(worker), None) => post(worker, "/parked/page", command).await?,
            // An older worker would ignore an additional field, and change the events of all destinations.
            (Self::Worker(worker), Some(name)) => {
                post(worker, "/parked/destination-page", &(name, command)).await?
            }
        };
        Ok(DetailedReport {
            report,
            skipped: Vec::new(),
        })
    }

    pub async fn audit(&self, limit: usize) -> Result<Vec<Audit>, CommandError> {
        match self {
            Self::Store(parking) => parking.audit(limit).await.map_err(command_failure),
            Self::Worker(worker) => post(worker, "/parked/audit", &limit).await,
            Self::Remote(remote) => outside_runtime(|| remote.audit(limit)),
        }
    }

    /// Runs a command page by page, up to its limit, and prints progress to `err`.
    pub async fn run(
        &self,
        (command, destination): (&Command, Option<&str>),
        unit: SkipUnit,
        history: &WorkerHistory,
        err: &mut dyn Write,
    ) -> Result<DetailedReport, CommandError> {
        let mut full_report = DetailedReport::default();
        let mut rest = command.clone();
        let started_at = Instant::now();
        let mut ticks = interval_at(started_at + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let progress = count(full_report.report.keys.len() as u64, "key");
            let report_progress = || {
                let _ = writeln!(err, "{progress} after {} s", started_at.elapsed().as_secs());
            };
            match with_progress(
                self.page(&rest, destination, unit, history),
                &mut ticks,
                report_progress,
            )
            .await
            {
                Ok(page) => full_report.extend(page),
                Err((code, message)) if full_report.report.changed => {
                    return Err((
                        code,
                        format!(
                            "{}\n{progress} changed before this error: see `parked audit`",
                            message.trim_end()
                        ),
                    ));
                }
                Err(error) => return Err(error),
            }
            rest.after.clone_from(&full_report.report.next);
            rest.limit = command
                .limit
                .map(|limit| limit.saturating_sub(full_report.report.keys.len()));
            if rest.after.is_none() || rest.limit == Some(0) {
                return Ok(full_report);
            }
        }
    }
}

/// Runs a call of a [`WorkerLocator`] on another thread. It may block on a runtime of its own to fetch secrets from AWS.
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

/// Awaits `work` and calls `report_progress` on every tick until it completes.
async fn with_progress<T>(
    work: impl Future<Output = T>,
    ticks: &mut Interval,
    mut report_progress: impl FnMut(),
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticks.tick() => report_progress(),
        }
    }
}

/// Posts a command to the running worker and parses the JSON response.
async fn post<T: DeserializeOwned>(
    worker: &AdminEndpoint,
    path: &str,
    request: &impl Serialize,
) -> Result<T, CommandError> {
    let body = serde_json::to_vec(request).map_err(command_failure)?;
    match send_request(worker, Method::POST, path, body, COMMAND_TIMEOUT).await? {
        (StatusCode::OK, body) => serde_json::from_slice(&body).map_err(command_failure),
        (StatusCode::NOT_FOUND, _) => Err(command_failure(
            "the running worker is older than this command\n\
             hint: restart the worker with this release, or run the command from the worker's release",
        )),
        (_, body) => Err(command_failure(format!(
            "the worker returned an error: {}",
            String::from_utf8_lossy(&body)
        ))),
    }
}
