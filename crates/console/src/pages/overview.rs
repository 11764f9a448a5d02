//! The first page: what needs attention, the charts, and the queue.

use std::sync::Arc;

use hookgate_control::{
    Activity, Backlog, Health, LatestResults, ParkedKey, QueueStatus, RecoveryProblem,
    SilentSource, Tenant, TenantState, Usage,
};
use maud::{Markup, Render, html};

use super::destinations::{self, Destination};
use super::{parked, setup, usage};
use crate::client::Result;
use crate::model::List;
use crate::view::chart::{Chart, Series, queue_gauge};
use crate::view::components::{badge, empty_state, notice, render_gaps};
use crate::view::format::{count, duration, number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link, with_query};

/// The maximum number of problems of each kind that are listed.
const MAX_SHOWN_PROBLEMS: usize = 5;

const PERIODS: [(&str, &str); 3] = [
    ("hour", "Last hour"),
    ("day", "24 hours"),
    ("week", "7 days"),
];

const CHARTS: [Chart; 3] = [
    Chart {
        title: "Deliveries from providers",
        series: &[
            Series {
                label: "Accepted",
                class: "accepted",
                value: |counts| Some(counts.accepted),
            },
            Series {
                label: "Duplicate",
                class: "duplicate",
                value: |counts| Some(counts.duplicate),
            },
            Series {
                label: "Rejected",
                class: "rejected",
                value: |counts| Some(counts.rejected),
            },
        ],
        format: number,
        is_stacked: true,
    },
    Chart {
        title: "Attempts at destinations",
        series: &[
            Series {
                label: "Delivered",
                class: "delivered",
                value: |counts| Some(counts.delivered),
            },
            Series {
                label: "Failed",
                class: "rejected",
                value: |counts| Some(counts.failed),
            },
        ],
        format: number,
        is_stacked: true,
    },
    Chart {
        title: "Time from arrival to delivery",
        series: &[
            Series {
                label: "Median",
                class: "accepted",
                value: |counts| counts.latency_p50_ms,
            },
            Series {
                label: "95th percentile",
                class: "mark",
                value: |counts| counts.latency_p95_ms,
            },
        ],
        format: duration,
        is_stacked: false,
    },
];

fn attention_item(
    state: &str,
    name: &str,
    description: impl Render,
    (url, action): (String, &str),
) -> Markup {
    html! { li { (badge(state)) div { a href=(url) { bdi { (name) } span.action { (action) } } p { (description) } } } }
}

fn destination_item(visit: &Visit, destination: &Destination) -> Markup {
    let latest = &destination.latest;
    let description = html! {
        @if latest.failing { (destinations::describe_failure(latest)) ", " (time_ago(latest.failed_at, visit.now)) ". " }
        @if let Some(events @ 1..) = destination.backlog { (count(events, "event")) " waiting." }
    };
    attention_item(
        destination.state(),
        &latest.name,
        description,
        (destination.url(), "Open the destination"),
    )
}

fn key_item(visit: &Visit, key: &ParkedKey) -> Markup {
    let error = key.events.first().and_then(|event| event.error.as_deref());
    let description = html! { (count(key.count, "event")) ", parked " (time_ago(Some(key.since), visit.now)) @if let Some(error) = error { ": " bdi { (error) } } };
    attention_item(
        "parked",
        &key.key,
        description,
        (parked::url(&key.tenant, &key.key), "Retry or skip"),
    )
}

fn source_item(visit: &Visit, source: &LatestResults) -> Markup {
    let name = visit.source_name(source.tenant.as_deref().unwrap_or_default(), &source.name);
    let description = html! { "The latest delivery was rejected as " (source.cause.as_deref().unwrap_or_default()) ", " (time_ago(source.failed_at, visit.now)) "." };
    let url = link(
        source.tenant.as_deref(),
        &with_query("/rejections", &[("source", &source.name)]),
    );
    attention_item("rejecting", &name, description, (url, "See the cause"))
}

fn silent_item(visit: &Visit, source: &SilentSource) -> Markup {
    let description =
        html! { "It has accepted no event since " (time_ago(Some(source.since), visit.now)) "." };
    let url = link(Some(&source.tenant), &format!("/sources/{}", source.name));
    let name = visit.source_name(&source.tenant, &source.name);
    attention_item("silent", &name, description, (url, "Open the source"))
}

fn recovery_item(visit: &Visit, problem: &RecoveryProblem) -> Markup {
    // The source's page shows the hint.
    let message = problem.message.lines().next().unwrap_or_default();
    let description = html! { "Recovery reports: " bdi { (message) } "." };
    let url = link(Some(&problem.tenant), &format!("/sources/{}", problem.name));
    let name = visit.source_name(&problem.tenant, &problem.name);
    attention_item("incomplete", &name, description, (url, "Open the source"))
}

fn render_attention_list(
    visit: &Visit,
    health: &Result<Health>,
    backlogs: &Result<List<Backlog>>,
    keys: &Result<List<ParkedKey>>,
    silent: &[SilentSource],
    recovery: &Result<List<RecoveryProblem>>,
) -> Markup {
    let recovery_problems: Vec<_> = recovery.iter().flat_map(|list| &list.items).collect();
    let mut unhealthy_destinations = destinations::merge_health_and_backlogs(health, backlogs);
    unhealthy_destinations
        .retain(|destination| matches!(destination.state(), "failing" | "rate-limited" | "paused"));
    let rejecting_sources: Vec<_> = health
        .iter()
        .flat_map(|health| &health.sources)
        .filter(|source| source.failing)
        .collect();
    let parked_keys: Vec<_> = keys.iter().flat_map(|keys| &keys.items).collect();
    let more_links = [
        (
            unhealthy_destinations.len() > MAX_SHOWN_PROBLEMS,
            "/destinations",
            "More destinations",
        ),
        (
            keys.as_ref().is_ok_and(|keys| keys.next.is_some()),
            "/parked",
            "More parked keys",
        ),
        (
            rejecting_sources.len() > MAX_SHOWN_PROBLEMS,
            "/rejections",
            "More rejections",
        ),
    ];
    html! {
        section.card.attention {
            h2 { "Needs attention" }
            @if unhealthy_destinations.is_empty() && rejecting_sources.is_empty() && parked_keys.is_empty() && silent.is_empty() && recovery_problems.is_empty() {
                p.muted {
                    @if health.is_err() || keys.is_err() || recovery.is_err() {
                        "This list is incomplete, for the reason above."
                    } @else if keys.as_ref().is_ok_and(|keys| keys.next.is_some()) {
                        "The search for parked keys has not finished."
                    } @else {
                        "Nothing. No destination is failing, no key is parked, and no source is rejecting deliveries, silent or known to miss events."
                    }
                }
            } @else {
                ul {
                    @for destination in unhealthy_destinations.iter().take(MAX_SHOWN_PROBLEMS) { (destination_item(visit, destination)) }
                    @for key in parked_keys { (key_item(visit, key)) }
                    @for source in rejecting_sources.iter().take(MAX_SHOWN_PROBLEMS) { (source_item(visit, source)) }
                    @for source in silent.iter().take(MAX_SHOWN_PROBLEMS) { (silent_item(visit, source)) }
                    @for problem in recovery_problems.iter().take(MAX_SHOWN_PROBLEMS) { (recovery_item(visit, problem)) }
                }
            }
            @if silent.len() > MAX_SHOWN_PROBLEMS { p.muted { "And " (count((silent.len() - MAX_SHOWN_PROBLEMS) as u64, "more silent source")) "." } }
            @if recovery_problems.len() > MAX_SHOWN_PROBLEMS { p.muted { "Recovery reports " (count((recovery_problems.len() - MAX_SHOWN_PROBLEMS) as u64, "more problem")) "." } }
            @for (_, path, label) in more_links.iter().filter(|(has_more, ..)| *has_more) { a.more href=(visit.link(path)) { (label) } }
        }
    }
}

fn queue_card(queue: &QueueStatus) -> Markup {
    let (state, meaning) = match queue.pressure.as_str() {
        _ if queue.disk_problem.is_some() => ("full", "Events get 503 for lack of disk space."),
        "open" => ("accepting", "Backpressure is off."),
        "shared" => (
            "limited",
            "The busiest tenants are limited to a fair share.",
        ),
        _ => (
            "full",
            "New events get 429, so that their providers retry later.",
        ),
    };
    html! {
        section.card.chart {
            h2 { "Queue" }
            dl.legend {
                div { dt.accepted { "Depth" } dd { (queue.depth.map_or("Unknown".into(), number)) } }
                div { dt.mark { "Low water" } dd { (number(queue.low_water)) } }
                div { dt.rejected { "High water" } dd { (number(queue.high_water)) } }
            }
            (queue_gauge(queue))
            p { (badge(state)) " " (meaning) }
            @match queue.spilled_events.zip(queue.spilled_seconds) {
                Some((0, _)) => p { "The spill is empty." },
                Some((events, seconds)) => p { (badge("waiting")) " " (count(events, "event")) " in the spill, the oldest for " (duration(seconds * 1000)) "." },
                None => {},
            }
            p.muted { "Fair shares apply from the low water mark, and 429 from the high one. Backlogs do not count." }
        }
    }
}

/// Says what to do while no deliveries arrive.
async fn render_first_steps(visit: &Visit) -> Markup {
    if let Some(steps) = setup::render_setup_steps(visit).await {
        return steps;
    }
    let has_no_tenant = |all: List<Tenant>| all.items.is_empty();
    if visit.tenant.is_none() && visit.get("/tenants?limit=1").await.is_ok_and(has_no_tenant) {
        let advice = html! { "A tenant is a customer or a team, with its own sources, destinations and events." };
        return html! { div.card.flush { (empty_state("Welcome to Hookgate", html! { (advice) br; (setup::add_button(visit, "tenant", visit.is_admin())) })) } };
    }
    let advice = if visit.tenant.is_some() {
        html! { "Give the URL of " a href=(visit.link("/sources")) { "a source" } " to its provider, or choose a longer period." }
    } else {
        html! { a href="/console/tenants" { "Choose a tenant" } " to find the URLs of its sources, or choose a longer period." }
    };
    html! { div.card.flush { (empty_state("No deliveries in this period", advice)) } }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let (tenant, queue) = match visit.tenant {
        Some(_) => (Some(visit.get::<Tenant>("").await?), None),
        None => (None, Some(visit.get::<QueueStatus>("/queue").await?)),
    };
    let period = visit.fields.get("period").unwrap_or("hour");
    // A store that has just failed is not asked again, because each call may wait for a timeout.
    let fetch_history = async {
        let activity: Result<Activity> = visit
            .get(&with_query("/activity", &[("period", period)]))
            .await;
        let health: Result<Health> = match &activity {
            Ok(_) => visit.get("/health").await,
            Err(problem) => Err(problem.clone()),
        };
        let tenant_usage = match visit.tenant {
            Some(_) => visit.get::<Usage>("/usage").await.ok(),
            None => None,
        };
        (activity, health, tenant_usage)
    };
    let fetch_parking = async {
        let backlogs: Result<List<Backlog>> = visit.get("/backlogs").await;
        let keys: Result<List<ParkedKey>> = match &backlogs {
            Ok(_) => {
                visit
                    .get(&format!("/parked?limit={MAX_SHOWN_PROBLEMS}"))
                    .await
            }
            Err(problem) => Err(problem.clone()),
        };
        (backlogs, keys)
    };
    // A tenant's page has already read the control store.
    let control_store_problem = async {
        match visit.tenant {
            Some(_) => None,
            None => visit.get::<List<Tenant>>("/tenants?limit=1").await.err(),
        }
    };
    let ((activity, health, tenant_usage), (backlogs, keys), control_store_problem) =
        tokio::join!(fetch_history, fetch_parking, control_store_problem);
    let silent = super::silence::silent_sources(&visit).await;
    let recovery: Result<List<RecoveryProblem>> = visit.get("/recovery-problems").await;
    let has_traffic = |Activity { total, .. }: &Activity| {
        total.accepted + total.duplicate + total.rejected + total.delivered + total.failed > 0
    };
    let advice = match &activity {
        Ok(activity) if has_traffic(activity) => Markup::default(),
        Ok(_) => render_first_steps(&visit).await,
        Err(_) => setup::render_setup_steps(&visit).await.unwrap_or_default(),
    };
    let body = html! {
        div data-refresh="5" {
            @if let Some(tenant) = tenant.filter(|tenant| tenant.state != TenantState::Active) {
                (notice("warn", &format!("this tenant is {}", tenant.state.name()), Some("its events are not delivered")))
            }
            @if let Some(problem) = queue.as_ref().and_then(|queue| queue.disk_problem.as_ref()) { (notice("bad", problem, None)) }
            @for problem in control_store_problem.iter().chain(health.as_ref().err()).chain(keys.as_ref().err()).chain(recovery.as_ref().err()) { (problem) }
            @if let Some(tenant_usage) = &tenant_usage { (usage::render_limit_warnings(tenant_usage)) }
            (advice)
            (render_attention_list(&visit, &health, &backlogs, &keys, &silent, &recovery))
            @if let Ok(activity) = &activity { (render_gaps(&activity.gaps)) }
            div.charts {
                @if let Ok(activity) = &activity { @for chart in &CHARTS { (chart.draw(activity)) } }
                @if let Some(queue) = &queue { (queue_card(queue)) }
            }
            @if let Some(tenant_usage) = &tenant_usage { (usage::card(tenant_usage)) }
        }
    };
    let periods = html! {
        nav.segments aria-label="Period" {
            @for (name, label) in PERIODS {
                a href=(visit.link(&format!("?period={name}"))) aria-current=[(name == period).then_some("true")] { (label) }
            }
        }
    };
    Page::new("Overview", body).with_actions(periods).into()
}
