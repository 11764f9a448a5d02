//! `hookgate sources recover`: asks a source's provider for the events that never arrived, and shows the progress.

use std::io::Write;
use std::time::{Duration, Instant};

use clap::Args;
use hookgate_api::{RecoveryCounts, RecoveryRun, RecoveryStatus, Timestamp, WebhookComparison};
use hookgate_config::units::Moment;
use hookgate_message::escape;
use hookgate_repair::restore::count_with_noun;
use http::Method;
use serde_json::json;

use super::{ApiArgs, ApiCommand, ObjectName, parse};
use crate::cli::admin_client::runtime;
use crate::cli::command_error::CommandError;
use crate::cli::times::{format_time, parse_time};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// The arguments of `sources recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The source's tenant and name
    #[arg(value_name = "TENANT/SOURCE")]
    source: ObjectName,
    /// Search back to this time, such as 2d or 2026-01-31
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Moment,
    /// Only count the missed events
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    api: ApiArgs,
}

fn summary(run: &RecoveryRun) -> String {
    let RecoveryCounts {
        undelivered,
        known,
        recovered,
        abandoned,
        waiting_until,
        ..
    } = run.counts;
    let verb = if run.dry_run {
        "would be recovered"
    } else {
        "recovered"
    };
    let wait_note =
        waiting_until.map(|end| format!("; waiting for a limit until {}", format_time(end.0)));
    format!(
        "{} not delivered: {recovered} {verb}, {known} already here, {abandoned} not recoverable{}",
        count_with_noun(undelivered, "event"),
        wait_note.unwrap_or_default()
    )
}

impl ApiCommand for RecoverArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.api.connect()?;
        let path = format!("{}/recovery", self.source.path("sources"));
        let request = json!({ "since": Timestamp(self.since.millis), "count_only": self.dry_run });
        let requested = |body| {
            let status = parse::<RecoveryStatus>(body)?;
            let run = status.requested.map(|run| (run, status.comparison));
            run.ok_or_else(|| {
                CommandError::other("the run has ended, because the source's `recover` has changed")
            })
        };
        let (mut run, mut comparison) = requested(client.call(Method::POST, &path, &request)?)?;
        let mut shown_at = Instant::now();
        let runtime = runtime()?;
        while run.finished_at.is_none() {
            runtime.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
            (run, comparison) = requested(client.get(&path)?)?;
            if shown_at.elapsed() >= PROGRESS_INTERVAL && run.finished_at.is_none() {
                writeln!(err, "so far, {}", summary(&run))?;
                shown_at = Instant::now();
            }
        }
        let mut document = json!(run);
        document["comparison"] = json!(comparison);
        client.print(&document, out, |out| writeln!(out, "{}", summary(&run)))?;
        let warnings = comparison.iter().flat_map(WebhookComparison::warnings);
        for warning in warnings.chain(run.counts.uncertainty_warning()) {
            writeln!(err, "warning: {}", escape::lines(&warning))?;
        }
        run.error
            .map_or(Ok(()), |error| Err(CommandError::other(error)))
    }
}
