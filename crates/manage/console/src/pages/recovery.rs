//! Shows the recovery of a source's missed events, and starts a run.

use std::sync::Arc;

use hookgate_api::{RecoveryRun, RecoveryStatus, Timestamp, WebhookComparison};
use maud::{Markup, html};
use serde_json::json;

use crate::client::{Problem, Result};
use crate::view::components::{action_button, notice};
use crate::view::format::{count, rfc3339, time, time_ago};
use crate::view::layout::Reply;
use crate::visit::{Visit, encode_path_segment, with_query};

/// The periods that the form offers, in hours.
const PERIOD_CHOICES: [(u64, &str); 5] = [
    (1, "The last hour"),
    (24, "The last day"),
    (72, "The last 3 days"),
    (168, "The last 7 days"),
    (720, "The last 30 days"),
];

fn source_path(visit: &Visit) -> String {
    format!("/sources/{}", encode_path_segment(&visit.object))
}

fn render_warning(text: &str) -> Markup {
    match text.split_once("\nhint: ") {
        Some((message, hint)) => notice("warn", message, Some(hint)),
        None => notice("warn", text, None),
    }
}

fn render_comparison(comparison: &WebhookComparison) -> Markup {
    html! {
        div.whole {
            dt { "Event types" }
            dd {
                @if comparison.warnings().next().is_none() { "The latest run found no type that the routes name and the webhook lacks." }
                @for warning in comparison.warnings() { (render_warning(&warning)) }
            }
        }
    }
}

fn render_run_details(visit: &Visit, title: &str, run: &RecoveryRun) -> Markup {
    let counts = run.counts;
    html! {
        div.whole {
            dt { (title) }
            dd {
                @if run.finished_at.is_some() { @if run.error.is_some() { "Failed " } @else { "Finished " } (time_ago(run.finished_at, visit.now)) ". " } @else { "In progress. " }
                (count(counts.undelivered, "event")) " not delivered since " (time(run.since)) " UTC: "
                (counts.recovered) @if run.dry_run { " can be recovered, " } @else { " recovered, " }
                (counts.known) " already here, " (counts.abandoned) " not recoverable."
                @if let Some(end) = counts.waiting_until { " Waiting for a limit until " (time(end)) " UTC." }
                @if let Some(warning) = counts.uncertainty_warning() { (render_warning(&warning)) }
                @if let Some(error) = &run.error { (render_warning(error)) }
            }
        }
    }
}

/// Offers to recover the events that a finished run has counted, from the same start.
fn render_counted_recovery(visit: &Visit, run: &RecoveryRun) -> Markup {
    let url = visit.link(&format!("{}/recovery", source_path(visit)));
    let label = format!("Recover {}", count(run.counts.recovered, "counted event"));
    html! {
        @if run.dry_run && run.finished_at.is_some() && run.counts.recovered > 0 {
            div.whole { dt { "Next step" } dd { (action_button(&url, "recover", &label, "primary", &[("since", &rfc3339(run.since))])) } }
        }
    }
}

/// Returns the state of the source's recovery, which changes while the page is open.
pub(super) async fn render_status(visit: &Visit, can_start: bool) -> Markup {
    let status: Result<RecoveryStatus> =
        visit.get(&format!("{}/recovery", source_path(visit))).await;
    html! {
        @match &status {
            Err(problem) => (problem),
            Ok(status) => dl.card.facts {
                @if let Some(run) = &status.scheduled { (render_run_details(visit, "Latest scheduled run", run)) }
                @if let Some(run) = &status.requested { (render_run_details(visit, "Latest requested run", run)) }
                @if let Some(run) = status.requested.as_ref().filter(|_| can_start) { (render_counted_recovery(visit, run)) }
                @if let Some(comparison) = &status.comparison { (render_comparison(comparison)) }
                div.whole { dt { "Turned on" } dd { (time_ago(status.enabled_at, visit.now)) } }
            },
        }
    }
}

pub(super) fn form(visit: &Visit) -> Markup {
    let chosen_hours = visit.fields.get("hours").unwrap_or("24");
    html! {
        form.card.stack method="post" action=(visit.link(&format!("{}/recovery", source_path(visit)))) {
            label {
                span { "Ask the provider for the events that were missed in" }
                select name="hours" { @for (hours, name) in PERIOD_CHOICES { option value=(hours) selected[hours.to_string() == chosen_hours] { (name) } } }
            }
            div.actions {
                button.button name="action" value="count" { "Count them" }
                button.button.primary name="action" value="recover" { "Recover them" }
            }
        }
    }
}

pub(crate) async fn start(visit: Arc<Visit>) -> Result<Reply> {
    let hours = visit
        .fields
        .get("hours")
        .and_then(|hours| hours.parse::<u32>().ok());
    let start_of_period = |hours| {
        rfc3339(Timestamp(
            visit.now.saturating_sub(u64::from(hours) * 3_600_000),
        ))
    };
    let since = visit
        .fields
        .get("since")
        .map(str::to_owned)
        .or(hours.map(start_of_period));
    let request = json!({
        "since": since.ok_or_else(|| Problem::invalid("hours", "choose a period"))?,
        "count_only": visit.fields.get("action") != Some("recover"),
    });
    let _: RecoveryStatus = visit
        .post(&format!("{}/recovery", source_path(&visit)), &request)
        .await?;
    Ok(Reply::Redirect(with_query(
        &visit.link(&source_path(&visit)),
        &visit.fields.select(&["hours"]),
    )))
}
