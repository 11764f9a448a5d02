//! `parked retry --wait`: marks keys for retry and waits until they are unparked. The running workers deliver the events, so the
//! retry continues if this command is interrupted.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use hookgate_backlog::KeyState;
use hookgate_backlog::command::{Command, DetailedReport, Report, Row};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::ChangeArgs;
use super::pages::{PROGRESS_INTERVAL, Pages};
use super::print::{self, count};
use super::store::{ParkingAccess, outside_runtime};
use crate::cli::command_error::CommandError;
use crate::cli::worker::runtime;

/// The interval for polling the keys that are being retried.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The time without progress after which the command suggests possible causes.
const STALL_THRESHOLD: Duration = Duration::from_secs(15);

const NO_WORKER_MESSAGE: &str = "no worker is running here\nhint: start the worker first, or use `parked retry` without `--wait`";

/// The result of a retry, in the form that `--json` prints.
#[derive(Serialize)]
struct RetryReport {
    #[serde(flatten)]
    report: Report,
    /// The keys that failed again and are still parked.
    failed: Vec<Row>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<String>,
}

pub(super) fn retry_and_wait(
    change @ ChangeArgs {
        which: selection,
        common,
        plan,
        ..
    }: &ChangeArgs,
    mut command: Command,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let retry_report = runtime()?.block_on(async {
        let store = ParkingAccess::open(&common.config, command.changes()).await?;
        if command.changes() && store.is_stopped_worker() {
            return Err(CommandError::other(NO_WORKER_MESSAGE));
        }
        let destination = selection.resolve(&mut command, &store, err).await?;
        let mut pages = Pages::new(&store, destination.as_deref());
        let DetailedReport { report, plan, .. } = pages.change(&command, change, err).await?;
        let failed_keys = if report.changed {
            let mut warnings = Vec::new();
            outside_runtime(|| common.config.record(&command, &report.keys, &mut warnings));
            err.write_all(&warnings).map_err(CommandError::other)?;
            watch(&pages, &command, &report, err).await?
        } else {
            Vec::new()
        };
        Ok(RetryReport {
            report,
            failed: failed_keys,
            plan,
        })
    })?;
    let keys = retry_report.report.keys.len() as u64;
    let failed_count = retry_report.failed.len() as u64;
    print::print_buffered(out, |out| {
        match (common.json, retry_report.report.changed) {
            (true, _) => print::print_json(&retry_report, out),
            (false, false) => print::report(&command, &retry_report.report, &[], out),
            (false, true) => {
                print::print_table(&retry_report.failed, out)?;
                writeln!(
                    out,
                    "{} of {} unparked",
                    keys - failed_count,
                    count(keys, "key")
                )
            }
        }
    })?;
    plan.print_hint(retry_report.plan.as_deref().filter(|_| !common.json), err);
    match failed_count {
        0 => Ok(()),
        _ => Err(CommandError::other(format!(
            "{} parked again\nhint: `hookgate parked show` prints the errors",
            count(failed_count, "key")
        ))),
    }
}

/// Waits until the retry of every key has finished. Returns the keys that failed again.
async fn watch(
    pages: &Pages<'_>,
    command: &Command,
    report: &Report,
    err: &mut dyn Write,
) -> Result<Vec<Row>, CommandError> {
    let mut remaining_by_key: BTreeMap<_, _> = report
        .keys
        .iter()
        .map(|row| (row.key.clone(), row.events))
        .collect();
    let format_amount = |remaining_by_key: &BTreeMap<String, u64>| {
        format!(
            "{} of {}",
            count(remaining_by_key.values().sum(), "event"),
            count(remaining_by_key.len() as u64, "key")
        )
    };
    let mut reported_amount = format_amount(&remaining_by_key);
    let mut reported_at = Instant::now();
    let mut moved_at = Instant::now();
    let _ = writeln!(err, "retrying {reported_amount}");
    let mut list_command = Command::default();
    let mut failed = Vec::new();
    list_command.which.key.clone_from(&command.which.key);
    while !remaining_by_key.is_empty() {
        let page = pages.page(&list_command, None).await.map_err(|error| {
            error.followed_by("the retry continues without this command: see `parked list`")
        })?;
        // Workers retry keys in name order, so progress happens on the first page that has an unfinished key.
        let next = page.report.next.clone();
        if remove_finished_keys(&mut remaining_by_key, page.report, &mut failed) {
            list_command.after = next;
        } else {
            sleep(POLL_INTERVAL).await;
        }
        if reported_at.elapsed() >= PROGRESS_INTERVAL {
            reported_at = Instant::now();
            if std::mem::replace(&mut reported_amount, format_amount(&remaining_by_key))
                != reported_amount
            {
                moved_at = reported_at;
            }
            let hint = if moved_at.elapsed() >= STALL_THRESHOLD {
                "; check that a worker is running and the destination is up"
            } else {
                ""
            };
            let _ = writeln!(err, "{reported_amount} left{hint}");
        }
    }
    Ok(failed)
}

/// Removes the keys whose retry has finished, according to `page`, from `remaining`. Returns whether all retried keys on
/// the page have finished.
fn remove_finished_keys(
    remaining: &mut BTreeMap<String, u64>,
    page: Report,
    failed: &mut Vec<Row>,
) -> bool {
    // The API's `next` is not a key.
    let last = page.keys.last().map_or("", |row| &row.key);
    let later_keys = page
        .next
        .as_ref()
        .map(|_| remaining.split_off(&format!("{last}\0")));
    let page_keys = std::mem::replace(remaining, later_keys.unwrap_or_default());
    let count_before = remaining.len();
    for row in page
        .keys
        .into_iter()
        .filter(|row| page_keys.contains_key(&row.key))
    {
        match row.state {
            KeyState::Retry => drop(remaining.insert(row.key, row.events)),
            KeyState::Parked => failed.push(row),
        }
    }
    remaining.len() == count_before
}
