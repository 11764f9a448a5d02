//! The first page: what needs attention, the charts, and the queue.

pub(super) mod problems;

use std::sync::Arc;

use hookgate_api::{Activity, ProblemList, QueueStatus, Tenant, Usage};
use maud::{Markup, html};

use super::{setup, usage};
use crate::client::Result;
use crate::model::List;
use crate::view::chart::{Chart, Series, queue_gauge};
use crate::view::components::{badge, empty_state, notice, render_gaps};
use crate::view::format::{count, duration, number};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, with_query};

/// The maximum number of problems of each kind that are listed at first.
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
            "New events are spilled if their source spills. The others get 429, so that their providers retry later.",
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
            p.muted { "Fair shares apply from the low water mark, and all tenants are limited from the high one. Backlogs do not count." }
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
    if let Some(tenant) = tenant.filter(|tenant| tenant.state.is_deleted()) {
        let message = format!("this tenant is {}", tenant.state.name());
        let body = notice("warn", &message, Some("its events are not delivered"));
        return Page::new("Overview", body).into();
    }
    let period = visit.fields.get("period").unwrap_or("hour");
    let can_expand = visit.fields.get("problems") != Some("all");
    let limit = if can_expand {
        MAX_SHOWN_PROBLEMS
    } else {
        problems::MAX_PROBLEMS
    };
    let list: Result<ProblemList> = visit.get(&format!("/problems?limit={limit}")).await;
    let activity: Result<Activity> = visit
        .get(&with_query("/activity", &[("period", period)]))
        .await;
    let is_listed = |message: &str| {
        let mut listed = list.iter().flat_map(|list| &list.items);
        listed.any(|problem| problem.message == message)
    };
    let activity_error = activity.as_ref().err().filter(|it| !is_listed(&it.detail));
    let tenant_usage = match visit.tenant {
        Some(_) => visit.get::<Usage>("/usage").await.ok(),
        None => None,
    };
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
            @if let Some(error) = activity_error { (error) }
            (advice)
            (problems::render_list(&visit, &list, can_expand))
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
