//! Previews, creates, follows and cancels replay jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_api::{Replay, ReplayPreview, Timestamp};
use maud::{Markup, html};
use serde_json::json;

use super::{event, events, page_target, routing};
use crate::client::Result;
use crate::model::List;
use crate::view::components::{
    action_button, badge, confirmation, empty_state, field, notice, pager, render_gaps, table,
};
use crate::view::form::render_finding;
use crate::view::format::{count, number, rfc3339, time};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, with_query};

/// The maximum number of stopped keys that the page of a job lists.
const MAX_FAILURES: usize = 100;

fn render_filter<'a>(filter: impl IntoIterator<Item = (&'a str, &'a str)>) -> Markup {
    html! { @for (name, value) in filter { div { dt { "Filter: " (name) } dd.mono { bdi { (value) } } } } }
}

fn render_progress(job: &Replay) -> Markup {
    let done_count: u64 = job.counts.values().sum();
    html! { span { progress max=(job.total.max(1)) value=(done_count) aria-label="Progress" {} " " (number(done_count)) " of " (number(job.total)) } }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let jobs: List<Replay> = visit.get(&page_target(&visit, "/replays", &[])).await?;
    let rows = html! {
        @for job in &jobs.items {
            tr {
                td { a href=(visit.link(&format!("/replays/{}", job.id))) { "Replay " (job.id) } }
                td data-label="State" { (badge(&job.state)) }
                td data-label="Progress" { (render_progress(job)) }
                td data-label="To" { bdi { (job.to.as_deref().unwrap_or("The current routes")) } }
                td.clip data-label="Reason" { bdi { (job.reason) } }
                td data-label="Created" { (time(job.created_at)) }
            }
        }
    };
    let body = html! {
        div.card.flush data-refresh=(if jobs.items.iter().all(|job| job.finished_at.is_some()) { 10 } else { 2 }) {
            @if jobs.items.is_empty() {
                (empty_state("No replays yet", html! { "To send past events again, " a href=(visit.link("/events")) { "search for them" } " and choose Replay." }))
            } @else {
                (table(&["Job", "State", "Progress", "To", "Reason", "Created (UTC)"], rows))
            }
        }
        (pager(&visit, "/replays", &[], jobs.next.as_deref()))
    };
    Page::new("Replays", body).into()
}

fn replay_form(
    visit: &Visit,
    filter: &BTreeMap<&str, String>,
    destinations: &[&str],
    preview: &ReplayPreview,
) -> Markup {
    let filter_destination = filter.get("destination").map(String::as_str);
    let selected_name = filter_destination.map(|name| {
        name.rsplit('/')
            .next()
            .filter(|own| destinations.contains(own))
            .unwrap_or(name)
    });
    // Without a destination, the API would use that of the search.
    let has_routes = visit.is_operator() && filter_destination.is_none();
    html! {
        form.card.stack method="post" action=(visit.link("/replays")) {
            @for (name, value) in filter { input type="hidden" name=(name) value=(value); }
            label {
                span { "Send to" }
                select name="to" required[!has_routes] {
                    @if has_routes {
                        option value="" { "The current routes" }
                    } @else if selected_name.is_none() && destinations.len() > 1 {
                        option value="" { "Choose a destination" }
                    }
                    @for name in destinations.iter().copied().chain(selected_name.filter(|name| !destinations.contains(name))) {
                        option value=(name) selected[selected_name == Some(name)] { (name) }
                    }
                }
            }
            (field(visit, "reason", "Reason", "Stored with the job"))
            label.check {
                input type="checkbox" name="new_key" value="1";
                span { "Use new idempotency keys, so that the application processes the events again" }
            }
            div.actions { button.button.primary {
                // The destination that is chosen here decides how many of the pending events are left out.
                @if preview.pending > 0 { "Replay what is not waiting or parked" } @else { "Replay " (count(preview.events - preview.without_body, "event")) }
            } }
        }
    }
}

fn selected_filter(visit: &Visit) -> BTreeMap<&'static str, String> {
    let filter_fields = visit.fields.select(&events::FILTER).into_iter();
    filter_fields
        .map(|(name, value)| (name, value.to_owned()))
        .collect()
}

pub(crate) async fn preview(visit: Arc<Visit>) -> Result<Reply> {
    let mut filter = selected_filter(&visit);
    filter
        .entry("until")
        .or_insert_with(|| rfc3339(Timestamp(visit.now)));
    let destinations = match visit.tenant {
        Some(_) => routing::destination_names(&visit).await?,
        None => routing::global_destination_names(&visit).await,
    };
    let names: Vec<_> = destinations.iter().map(String::as_str).collect();
    // A tenant token must name a destination.
    let to =
        (names.first()).filter(|_| !visit.is_operator() && !filter.contains_key("destination"));
    let preview: ReplayPreview = visit
        .post(
            "/replays?dry_run=true",
            &json!({ "filter": filter, "to": to }),
        )
        .await?;
    // The job must select the previewed events: an age must not move, and later events must not be included.
    let until = preview.until.map(|end| end.min(Timestamp(visit.now)));
    for (name, end) in [("since", preview.since), ("until", until)] {
        filter.extend(end.map(|end| (name, rfc3339(end))));
    }
    let pairs: Vec<_> = filter
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    let body = html! {
        @for warning in &preview.warnings { (render_finding("warn", warning)) }
        (render_gaps(&preview.gaps))
        @if !preview.is_complete { (notice("warn", "there are more events than could be counted", Some("the job sends all of them"))) }
        @if preview.without_body > 0 { (notice("warn", &format!("{} cannot be sent", count(preview.without_body, "event")), Some("the history has no payload for them"))) }
        @if let Some(events @ 1..) = preview.still_live { (notice("warn", &format!("the selection has {} that the queue still has", count(events, "event")), Some("such an event may arrive twice"))) }
        @if let Some(events @ 1..) = preview.dropped { (notice("warn", &format!("the selection has {} that had been skipped or dropped", count(events, "event")), Some("the replay sends such an event too"))) }
        dl.card.facts {
            div { dt { "Selected" } dd { a href=(with_query(&visit.link("/events"), &pairs)) { (count(preview.events, "event")) } } }
            (render_filter(pairs.iter().copied()))
        }
        @if preview.events == 0 {
            div.card.flush { (empty_state("No event matches", html! { a href=(visit.link("/events")) { "Search again" } "." })) }
        } @else {
            (replay_form(&visit, &filter, &names, &preview))
        }
    };
    Page::new("New replay", body).into()
}

pub(crate) async fn create(visit: Arc<Visit>) -> Result<Reply> {
    let fields = &visit.fields;
    let filter = selected_filter(&visit);
    let settings = json!({ "filter": filter, "to": fields.get("to"), "reason": fields.get("reason"), "new_key": fields.get("new_key").is_some() });
    let job: Replay = visit.post("/replays", &settings).await?;
    Ok(Reply::Redirect(visit.link(&format!("/replays/{}", job.id))))
}

fn render_failures(visit: &Visit, job: &Replay) -> Markup {
    let all_failures = job.failures.as_deref().unwrap_or_default();
    let rows = html! {
        @for failure in all_failures {
            tr {
                td.clip { a href=(visit.link(&format!("/deliveries/{}", encode_path_segment(&failure.event.delivery)))) { bdi { (failure.event.provider_id) } } }
                td data-label="Destination" { bdi { (failure.destination) } }
                td.wide data-label="Response" { div.outcome { @if let Some(attempt) = &failure.attempt { (event::render_outcome(attempt)) } } }
            }
        }
    };
    html! { @if !all_failures.is_empty() { div.card.flush { (table(&["Event that stopped its key", "Destination", "Response"], rows)) } } }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/replays/{}", encode_path_segment(&visit.object));
    let job: Replay = visit
        .get(&format!("{path}?failures={MAX_FAILURES}"))
        .await?;
    let is_running = matches!(job.state.as_str(), "waiting" | "selecting" | "running");
    let body = html! {
        // A cancelled job ends only after its attempts in progress.
        div data-refresh=[job.finished_at.is_none().then_some(1)] data-progress {
            @for warning in &job.warnings { (render_finding("warn", warning)) }
            @if is_running && !job.waiting_for.is_empty() {
                (notice("warn", &format!("the job waits for {}", job.waiting_for.join(", ")), Some("it continues when the destination is resumed or recovers")))
            }
            dl.card.facts {
                div { dt { "State" } dd { (badge(&job.state)) } }
                div { dt { "Progress" } dd { (render_progress(&job)) } }
                @for (outcome, events) in job.counts.iter().filter(|(_, events)| **events > 0) { div { dt.capital { @if outcome == "pending" { "omitted" } @else { (outcome) } } dd { (number(*events)) } } }
            }
            (render_failures(&visit, &job))
            @if job.failures.as_ref().is_some_and(|failures| failures.len() == MAX_FAILURES) { p.muted { "Only the first " (MAX_FAILURES) " stopped keys are listed." } }
            dl.card.facts {
                div { dt { "To" } dd { bdi { (job.to.as_deref().unwrap_or("The current routes")) } } }
                div { dt { "Idempotency keys" } dd { @if job.new_key { "New" } @else { "Original" } } }
                div { dt { "Created (UTC)" } dd { (time(job.created_at)) } }
                div { dt { "By" } dd { bdi { (job.created_by) } } }
                @if !job.reason.is_empty() { div { dt { "Reason" } dd { bdi { (job.reason) } } } }
                (render_filter(json!(job.filter).as_object().into_iter().flatten().filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))))
            }
        }
    };
    let actions = html! {
        @if is_running && visit.can_act() {
            (confirmation("Cancel", "Stop this replay? It cannot be continued.", action_button(&visit.link(&path), "cancel", "Cancel the replay", "danger", &[])))
        }
    };
    Page::new(format!("Replay {}", job.id), body)
        .with_actions(actions)
        .into()
}

pub(crate) async fn cancel(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/replays/{}", encode_path_segment(&visit.object));
    visit
        .post::<Replay>(&format!("{path}/cancel"), &json!({}))
        .await?;
    Ok(Reply::Redirect(visit.link(&path)))
}
