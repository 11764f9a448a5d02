//! Shows the health, backlog and circuit of destinations, and pauses, resumes and tests them.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_api::{
    Backlog, BacklogList, DestinationStatus, Health, LatestResults, ListedProblem, ProblemKind,
    TestResult,
};
use hookgate_config::schema::DestinationSettings;
use maud::{Markup, html};
use serde::de::IgnoredAny;
use serde_json::json;

use super::overview::problems;
use super::{event, setup};
use crate::client::{Problem, Result};
use crate::model::TenantObject;
use crate::view::components::{action_button, badge, empty_state, notice, table};
use crate::view::format::{number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, encode_path_segment, with_query};

/// The combined knowledge of the history and the parking store, either of which may be unavailable.
#[derive(Default)]
struct Destination {
    latest: LatestResults,
    backlog: Option<u64>,
    is_paused: bool,
    has_history: bool,
    problem: Option<ListedProblem>,
}

impl Destination {
    fn state(&self) -> &'static str {
        if self.is_paused {
            return "paused";
        }
        if let Some(problem) = &self.problem {
            return problems::state(problem.kind);
        }
        match &self.latest {
            latest if latest.failing && latest.status == Some(429) => "rate-limited",
            latest if latest.failing => "failing",
            _ if self.backlog > Some(0) || self.latest.name.ends_with("/(held)") => "waiting",
            _ if !self.has_history => "unknown",
            latest if latest.succeeded_at.is_some() => "healthy",
            latest if latest.failed_at.is_some() => "idle",
            _ => "unused",
        }
    }

    fn circuit_state(&self) -> &'static str {
        match self.latest.succeeded_at.or(self.latest.failed_at) {
            _ if self.latest.circuit_open => "Open",
            Some(_) => "Closed",
            None => "–",
        }
    }
}

/// Returns the destinations in the order of their names, with those that need attention first.
fn merge(
    health: Option<&Health>,
    backlogs: &[Backlog],
    problems: &[ListedProblem],
) -> Vec<Destination> {
    let unknown = |tenant: &Option<String>, name: &str| Destination {
        latest: LatestResults {
            tenant: tenant.clone(),
            name: name.to_owned(),
            ..LatestResults::default()
        },
        has_history: health.is_some(),
        ..Destination::default()
    };
    let mut by_name = BTreeMap::<&str, Destination>::new();
    for backlog in backlogs {
        let destination = Destination {
            backlog: Some(backlog.events),
            is_paused: backlog.paused_since.is_some(),
            ..unknown(&backlog.tenant, &backlog.name)
        };
        by_name.insert(&backlog.name, destination);
    }
    for latest in health.iter().flat_map(|health| &health.destinations) {
        let destination = by_name.entry(&latest.name).or_default();
        (destination.latest, destination.has_history) = (latest.clone(), true);
    }
    for problem in problems {
        let Some(name) = &problem.destination else {
            continue;
        };
        // A destination's own status shows the end of a pause sooner than the list of problems does.
        if problem.kind != ProblemKind::DestinationPaused {
            let entry = by_name.entry(name);
            let destination = entry.or_insert_with(|| unknown(&problem.tenant, name));
            destination.backlog = destination.backlog.or(problem.events);
            destination.problem = Some(problem.clone());
        }
    }
    let mut sorted_destinations: Vec<_> = by_name.into_values().collect();
    sorted_destinations
        .sort_by_key(|it| (it.problem.is_none() && !it.latest.failing, !it.is_paused));
    sorted_destinations
}

/// Describes the latest failure.
fn describe_failure(latest: &LatestResults) -> String {
    latest
        .status
        .map_or("No response".into(), |status| format!("HTTP {status}"))
}

fn render_row(visit: &Visit, destination: &Destination) -> Markup {
    let latest = &destination.latest;
    html! {
        tr {
            td { a href=(problems::destination_url(latest.tenant.as_deref(), &latest.name)) { bdi { (latest.name) } } @if latest.tenant.is_none() { " " span.muted { "global" } } }
            td data-label="Health" { (badge(destination.state())) }
            td data-label="Circuit" { (destination.circuit_state()) }
            td data-label="Backlog" { (destination.backlog.map_or("–".into(), number)) }
            td data-label="Last delivery" { @if latest.succeeded_at.or(latest.failed_at).is_some() { (time_ago(latest.succeeded_at, visit.now)) } @else { "–" } }
            td data-label="Last failure" { span { @if latest.failed_at.is_some() { (describe_failure(latest)) ", " (time_ago(latest.failed_at, visit.now)) } @else { "–" } } }
        }
    }
}

struct DestinationList {
    all: Vec<Destination>,
    /// The notices about stores that are unavailable.
    notices: Markup,
    /// Whether further destinations may be failing.
    has_more: bool,
}

/// Fails if neither the history nor the parking store has answered.
async fn read(visit: &Visit, backlogs: Result<&[Backlog]>) -> Result<DestinationList> {
    let health: Result<Health> = visit.get("/health").await;
    if let (Err(first), Err(_)) = (&health, &backlogs) {
        return Err(first.clone());
    }
    let errors: Vec<&Problem> = (health.as_ref().err().into_iter())
        .chain(backlogs.as_ref().err())
        .collect();
    let list = problems::about(visit, "destinations").await;
    let is_further_error = |problem: &ListedProblem| {
        problem.kind == ProblemKind::Unreadable
            && errors.iter().all(|error| error.detail != problem.message)
    };
    Ok(DestinationList {
        all: merge(
            health.as_ref().ok(),
            backlogs.as_ref().copied().unwrap_or_default(),
            list.as_ref().map_or(&[], |list| &list.items),
        ),
        notices: html! { @for error in &errors { (error) } (problems::render_notices(visit, &list, is_further_error)) },
        has_more: health.as_ref().is_ok_and(|health| health.has_more),
    })
}

fn render_empty_list(visit: &Visit, backlogs: &Result<BacklogList>) -> Markup {
    match (backlogs, &visit.tenant) {
        (Err(_), _) => empty_state("This list is incomplete", "The reason is above."),
        (Ok(list), Some(_)) if list.has_global_routes => empty_state(
            "This tenant's events go to the operator's destinations",
            "To also receive them at a URL of the tenant's own, add a destination, and then a route to it.",
        ),
        (Ok(_), Some(_)) => empty_state(
            "This tenant has no destinations",
            "A destination is the URL that events are delivered to. Add one, and then a route to it.",
        ),
        (Ok(_), None) => empty_state(
            "No destination needs attention",
            html! { a href="/console/tenants" { "Choose a tenant" } " to see all of its destinations." },
        ),
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let backlogs: Result<BacklogList> = visit.get("/backlogs").await;
    let items = backlogs.as_ref().map(|list| &list.items[..]);
    let DestinationList {
        all,
        notices,
        has_more,
    } = read(&visit, items.map_err(Problem::clone)).await?;
    let has_more = has_more || backlogs.as_ref().is_ok_and(|list| list.omitted.is_some());
    let body = html! {
        div data-refresh="5" {
            (notices)
            div.card.flush {
                @if all.is_empty() {
                    (render_empty_list(&visit, &backlogs))
                } @else {
                    (table(&["Name", "Health", "Circuit", "Backlog", "Last delivery", "Last failure"], html! { @for destination in &all { (render_row(&visit, destination)) } }))
                }
            }
            @if has_more {
                p.muted { "This list may leave out smaller backlogs and earlier failures. " a href="/console/tenants" { "Choose a tenant" } " to see all of its destinations." }
            }
        }
        @if visit.tenant.is_none() {
            p.muted { "This list has the global destinations, and those of tenants that are failing, are paused or have a backlog." }
        } @else if all.iter().any(|it| it.latest.tenant.is_none() || it.latest.name.ends_with("/(global)")) {
            p.muted { "A global destination is the operator's. It is listed while this tenant's events wait for it, and its backlog counts only those." }
        }
    };
    let add = setup::add_button(&visit, "destination", visit.can_edit().await);
    Page::new("Destinations", body).with_actions(add).into()
}

/// Shows the response of the latest failure, unless the history no longer has its event.
async fn latest_failure(visit: &Visit, latest: &LatestResults) -> Option<Markup> {
    let delivery = latest.delivery.as_deref()?;
    let timeline = event::fetch_timeline(visit, delivery).await.ok()?;
    let entry = timeline.entries.iter().rfind(|entry| {
        entry.kind == "failed" && entry.destination.as_ref() == Some(&latest.name)
    })?;
    Some(html! {
        section.card {
            h2 { "Latest failure" }
            div.outcome { (time_ago(Some(entry.at), visit.now)) (event::render_outcome(entry)) }
            p { a href=(visit.link(&format!("/deliveries/{}", encode_path_segment(delivery)))) { "Open the event" } }
        }
    })
}

/// Reads one status from the store, because the list of all may not show a pause yet. Fails if there is no such destination.
async fn fetch_status(visit: &Visit, path: &str) -> Result<Result<DestinationStatus>> {
    let status: Result<DestinationStatus> = visit.get(&format!("{path}/status")).await;
    match status {
        Err(problem) if matches!(problem.status, 403 | 404) => Err(problem),
        status => Ok(status),
    }
}

fn status_to_backlog(visit: &Visit, name: &str, status: &DestinationStatus) -> Backlog {
    Backlog {
        tenant: visit.tenant.clone(),
        name: name.to_owned(),
        events: status.backlog_events,
        paused_since: status.paused_since,
    }
}

/// Shows where events go, and the steps that change them first.
fn render_target(settings: &DestinationSettings) -> Markup {
    let (kind, address) = match (&settings.url, &settings.queue, &settings.kafka) {
        (Some(url), ..) => ("URL", url.clone()),
        (_, Some(queue), _) => ("SQS queue", queue.clone()),
        (.., Some(kafka)) => {
            let topic = kafka.topic.as_deref().unwrap_or_default();
            let brokers = kafka.brokers.as_deref().unwrap_or_default().join(", ");
            ("Kafka topic", format!("{topic} at {brokers}"))
        }
        _ => ("Target", "Set by the operator".into()),
    };
    let steps = [
        settings.refetch.as_ref().map(|_| "refetch".to_owned()),
        settings
            .transform
            .as_ref()
            .map(|name| format!("transform ({name})")),
        settings.template.as_ref().map(|_| "template".to_owned()),
    ];
    let steps: Vec<_> = steps.into_iter().flatten().collect();
    html! {
        div.whole { dt { (kind) } dd.mono { bdi { (address) } } @if address.ends_with("/***") { dd.muted { "The rest of the URL is hidden." } } }
        @if !steps.is_empty() { div.whole { dt { "Before sending" } dd { bdi { (steps.join(", then ")) } } } }
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let visit = &*visit;
    let path = format!("/destinations/{}", encode_path_segment(&visit.object));
    // The API does not show the settings of a global destination.
    let (object, name) = match &visit.tenant {
        Some(tenant) => (
            Some(
                visit
                    .get::<TenantObject<DestinationSettings>>(&path)
                    .await?,
            ),
            format!("{tenant}/{}", visit.object),
        ),
        None => (None, visit.object.clone()),
    };
    let status = fetch_status(visit, &path).await?;
    let next_attempt = status.as_ref().ok().and_then(|status| status.next_attempt);
    let backlog = status.map(|status| status_to_backlog(visit, &name, &status));
    let backlogs = backlog.as_ref().map(std::slice::from_ref);
    let DestinationList { all, notices, .. } =
        read(visit, backlogs.map_err(Problem::clone)).await?;
    let steps = setup::after_destination(visit).await;
    let destination = all
        .into_iter()
        .find(|found| found.latest.name == name)
        .unwrap_or_default();
    let latest = &destination.latest;
    let failure = latest_failure(visit, &destination.latest).await;
    let live = html! {
        (notices) (steps.unwrap_or_default())
        @if destination.is_paused {
            (notice("warn", "this destination is paused", Some("its events wait in the backlog until it is resumed")))
        } @else if latest.circuit_open {
            (notice("warn", "the circuit is open", Some("the gateway sends probes, and delivers the backlog in order as soon as one succeeds")))
        } @else if destination.state() == "rate-limited" {
            (notice("warn", "this destination is limiting requests", Some("events wait as long as its Retry-After header asks, up to 10 minutes at a time. To avoid that, lower the destination's rate")))
        } @else if let Some(problem) = &destination.problem {
            (problems::render_notice(visit, problem))
        }
        dl.card.facts {
            div { dt { "Health" } dd { (badge(destination.state())) } }
            div { dt { "Circuit" } dd { (destination.circuit_state()) } }
            div { dt { "Backlog" } dd { (destination.backlog.map_or("–".into(), number)) } }
            div { dt { "Last delivery" } dd { @if destination.has_history { (time_ago(latest.succeeded_at, visit.now)) } @else { "–" } } }
            @if let Some(at) = next_attempt { div { dt { "Next attempt" } dd { (event::render_future_time(at, visit.now)) } } }
            @if let Some(object) = &object { (render_target(&object.settings)) }
        }
        (failure.unwrap_or_default())
    };
    let body = html! { div data-refresh="2" { (live) } };
    let url = visit.link(&path);
    let destination_filter = [("destination", &visit.object)];
    let can_test = object
        .as_ref()
        .is_none_or(|object| object.settings.url.is_some());
    let actions = html! {
        a.button href=(with_query(&visit.link("/events"), &destination_filter)) { "Events" }
        @if visit.can_act() {
            @if object.is_some_and(|object| object.editable) { a.button href={ (url) "/edit" } { "Edit" } }
            @if can_test { (action_button(&url, "test", "Send a test event", "", &[])) }
            @if destination.is_paused { (action_button(&url, "resume", "Resume", "primary", &[])) } @else { (action_button(&url, "pause", "Pause", "", &[])) }
        }
    };
    Page::new(name, body).with_actions(actions).into()
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/destinations/{}", encode_path_segment(&visit.object));
    match visit.fields.get("action") {
        Some(action @ ("pause" | "resume")) => {
            visit
                .post::<IgnoredAny>(&format!("{path}/{action}"), &json!({}))
                .await?;
            let state = if action == "pause" {
                "paused"
            } else {
                "resumed"
            };
            Ok(Reply::Result(
                visit.link(&path),
                Message::done(&format!("the destination has been {state}")),
            ))
        }
        Some("test") => {
            let result: TestResult = visit.post(&format!("{path}/test"), &json!({})).await?;
            let message = if result.delivered {
                Message::done(&format!(
                    "the test event was delivered in {} ms",
                    result.latency_ms
                ))
            } else {
                let text = format!("the test failed: {}", result.error.unwrap_or_default());
                Message::new("bad", &text, result.hint.as_deref())
            };
            Ok(Reply::Result(visit.link(&path), message))
        }
        _ => Err(Problem::not_found("action")),
    }
}
