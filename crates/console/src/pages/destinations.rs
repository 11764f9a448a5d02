//! Shows the health, backlog and circuit of destinations, and pauses, resumes and tests them.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_control::{Backlog, DestinationStatus, Health, LatestResults, ManagedBy, TestResult};
use hookgate_schema::DestinationSettings;
use maud::{Markup, html};
use serde::de::IgnoredAny;
use serde_json::json;

use super::{event, setup};
use crate::client::{Problem, Result};
use crate::model::{List, TenantObject};
use crate::view::components::{action_button, badge, empty_state, notice, table};
use crate::view::format::{number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, link, with_query};

/// The combined knowledge of the history and the parking store, either of which may be unavailable.
#[derive(Default)]
pub(super) struct Destination {
    pub latest: LatestResults,
    pub backlog: Option<u64>,
    is_paused: bool,
    has_history: bool,
}

impl Destination {
    pub fn state(&self) -> &'static str {
        match &self.latest {
            _ if self.is_paused => "paused",
            _ if self.latest.name.ends_with("/(held)") => "waiting",
            _ if !self.has_history => "unknown",
            latest if latest.failing && latest.status == Some(429) => "rate-limited",
            LatestResults { failing: true, .. } => "failing",
            LatestResults {
                succeeded_at: Some(_),
                ..
            } => "healthy",
            _ if self.backlog > Some(0) => "waiting",
            _ => "unused",
        }
    }

    pub fn url(&self) -> String {
        let LatestResults { tenant, name, .. } = &self.latest;
        match name.split_once('/').filter(|_| tenant.is_some()) {
            Some((tenant, "(held)")) => link(Some(tenant), "/events?state=waiting"),
            Some((tenant, "(global)")) => link(Some(tenant), "/destinations"),
            Some((tenant, name)) => link(
                Some(tenant),
                &format!("/destinations/{}", encode_path_segment(name)),
            ),
            None => link(
                None,
                &format!("/destinations/{}", encode_path_segment(name)),
            ),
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
pub(super) fn merge_health_and_backlogs(
    health: &Result<Health>,
    backlogs: &Result<List<Backlog>>,
) -> Vec<Destination> {
    let mut by_name = BTreeMap::<&str, Destination>::new();
    for backlog in backlogs.iter().flat_map(|backlogs| &backlogs.items) {
        let latest = LatestResults {
            tenant: backlog.tenant.clone(),
            name: backlog.name.clone(),
            ..LatestResults::default()
        };
        let is_paused = backlog.paused_since.is_some();
        let has_history = health.is_ok();
        by_name.insert(
            &backlog.name,
            Destination {
                latest,
                backlog: Some(backlog.events),
                is_paused,
                has_history,
            },
        );
    }
    for latest in health.iter().flat_map(|health| &health.destinations) {
        let destination = by_name.entry(&latest.name).or_default();
        (destination.latest, destination.has_history) = (latest.clone(), true);
    }
    let mut sorted_destinations: Vec<_> = by_name.into_values().collect();
    sorted_destinations
        .sort_by_key(|destination| (!destination.latest.failing, !destination.is_paused));
    sorted_destinations
}

/// Describes the latest failure.
pub(super) fn describe_failure(latest: &LatestResults) -> String {
    latest
        .status
        .map_or("No response".into(), |status| format!("HTTP {status}"))
}

fn render_row(visit: &Visit, destination: &Destination) -> Markup {
    let latest = &destination.latest;
    html! {
        tr {
            td { a href=(destination.url()) { bdi { (latest.name) } } @if latest.tenant.is_none() { " " span.muted { "global" } } }
            td data-label="Health" { (badge(destination.state())) }
            td data-label="Circuit" { (destination.circuit_state()) }
            td data-label="Backlog" { (destination.backlog.map_or("–".into(), number)) }
            td data-label="Last delivery" { @if latest.succeeded_at.or(latest.failed_at).is_some() { (time_ago(latest.succeeded_at, visit.now)) } @else { "–" } }
            td data-label="Last failure" { span { @if latest.failed_at.is_some() { (describe_failure(latest)) ", " (time_ago(latest.failed_at, visit.now)) } @else { "–" } } }
        }
    }
}

/// Also returns the notices about stores that are unavailable. Fails if neither has answered.
async fn read(
    visit: &Visit,
    backlogs: Result<List<Backlog>>,
) -> Result<(Vec<Destination>, Markup)> {
    let health = visit.get("/health").await;
    let problems: Vec<&Problem> = health
        .as_ref()
        .err()
        .into_iter()
        .chain(backlogs.as_ref().err())
        .collect();
    match problems[..] {
        [first, _] => Err(first.clone()),
        _ => Ok((
            merge_health_and_backlogs(&health, &backlogs),
            html! { @for problem in problems { (problem) } },
        )),
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let (all, notices) = read(&visit, visit.get("/backlogs").await).await?;
    let body = html! {
        div data-refresh="5" {
            (notices)
            div.card.flush {
                @if !all.is_empty() {
                    (table(&["Name", "Health", "Circuit", "Backlog", "Last delivery", "Last failure"], html! { @for destination in &all { (render_row(&visit, destination)) } }))
                } @else if visit.tenant.is_some() {
                    (empty_state("This tenant has no destinations", "A destination is the URL that events are delivered to. Add one, and then a route to it."))
                } @else {
                    (empty_state("No destination needs attention", html! { a href="/console/tenants" { "Choose a tenant" } " to see all of its destinations." }))
                }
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

fn status_to_backlogs(visit: &Visit, name: &str, status: &DestinationStatus) -> List<Backlog> {
    let backlog = Backlog {
        tenant: visit.tenant.clone(),
        name: name.to_owned(),
        events: status.backlog_events,
        paused_since: status.paused_since,
    };
    List {
        items: vec![backlog],
        next: None,
        scan: None,
        gaps: Vec::new(),
        warnings: Vec::new(),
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
        div.whole { dt { (kind) } dd.mono { bdi { (address) } } }
        @if !steps.is_empty() { div.whole { dt { "Before sending" } dd { bdi { (steps.join(", then ")) } } } }
    }
}

async fn details_page(visit: &Visit, message: Markup) -> Result<Reply> {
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
    let backlogs = status.map(|status| status_to_backlogs(visit, &name, &status));
    let (all, notices) = read(visit, backlogs).await?;
    let steps = setup::after_destination(visit).await;
    let destination = all
        .into_iter()
        .find(|found| found.latest.name == name)
        .unwrap_or_default();
    let latest = &destination.latest;
    let failure = latest_failure(visit, &destination.latest).await;
    let body = html! {
        (message) (notices) (steps.unwrap_or_default())
        @if destination.is_paused {
            (notice("warn", "this destination is paused", Some("its events wait in the backlog until it is resumed")))
        } @else if latest.circuit_open {
            (notice("warn", "the circuit is open", Some("Hookgate sends probes, and delivers the backlog in order as soon as one succeeds")))
        } @else if destination.state() == "rate-limited" {
            (notice("warn", "this destination is limiting requests", Some("events wait as long as its Retry-After header asks, up to 10 minutes at a time. To avoid that, lower the destination's rate")))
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
    let url = visit.link(&path);
    let destination_filter = [("destination", &visit.object)];
    let can_test = object
        .as_ref()
        .is_none_or(|object| object.settings.url.is_some());
    let actions = html! {
        a.button href=(with_query(&visit.link("/events"), &destination_filter)) { "Events" }
        @if visit.can_act() {
            @if object.is_some_and(|object| object.managed_by == ManagedBy::Api) { a.button href={ (url) "/edit" } { "Edit" } }
            @if can_test { (action_button(&url, "test", "Send a test event", "", &[])) }
            @if destination.is_paused { (action_button(&url, "resume", "Resume", "primary", &[])) } @else { (action_button(&url, "pause", "Pause", "", &[])) }
        }
    };
    Page::new(name, body).with_actions(actions).into()
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    details_page(&visit, Markup::default()).await
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/destinations/{}", encode_path_segment(&visit.object));
    match visit.fields.get("action") {
        Some(action @ ("pause" | "resume")) => {
            visit
                .post::<IgnoredAny>(&format!("{path}/{action}"), &json!({}))
                .await?;
            Ok(Reply::Redirect(visit.link(&path)))
        }
        Some("test") => {
            let result: TestResult = visit.post(&format!("{path}/test"), &json!({})).await?;
            let message = if result.delivered {
                notice(
                    "good",
                    &format!("the test event was delivered in {} ms", result.latency_ms),
                    None,
                )
            } else {
                notice(
                    "bad",
                    &format!("the test failed: {}", result.error.unwrap_or_default()),
                    result.hint.as_deref(),
                )
            };
            details_page(&visit, message).await
        }
        _ => Err(Problem::not_found("action")),
    }
}
