//! Shows which routes match stored events, and the requests that would deliver them, with the current or unsaved settings.

use std::sync::Arc;

use hookgate_api::{
    DestinationPreview, EventPreview, RequestPreview, RoutePreview, Trial, TriedEvent,
};
use maud::{Markup, html};

use crate::client::Result;
use crate::view::components::{badge, empty_state, notice, table};
use crate::view::form::render_finding;
use crate::view::format::{count, time};
use crate::view::layout::{Page, Reply};
use crate::view::wording::with_code;
use crate::visit::{Visit, encode_path_segment};

fn render_row(route: &RoutePreview) -> Markup {
    html! {
        tr {
            td { bdi { (route.name) } @if route.global { " " span.muted { "global" } } }
            td data-label="Result" { (badge(&route.result)) }
            td data-label="To" { @if route.to.is_empty() { span.muted { "Dropped" } } @else { bdi { (route.to.join(", ")) } } }
            td.wide data-label="Reason" { bdi { (with_code(&route.reason)) } }
        }
    }
}

fn render_request(request: &RequestPreview) -> Markup {
    let size = count(request.body_bytes as u64, "byte");
    html! {
        div.request {
            @if !request.url.is_empty() { p.mono { strong { (request.method) } " " bdi { (request.url) } } }
            dl.headers.mono {
                @for (name, value) in request.headers.iter().filter_map(|line| line.split_once(": ")) { dt { bdi { (name) } } dd { bdi { (value) } } }
            }
            @if let Some(body) = &request.body {
                // A browser drops a line break that directly follows this tag.
                pre.payload tabindex="0" role="group" aria-label="Body of the request" { "\n" (body) }
                @if body.len() < request.body_bytes { p.muted { "Only the start of " (size) " is shown." } }
            } @else {
                p.muted { "The body has " (size) " and is not text." }
            }
        }
    }
}

fn render_requests(destination: &DestinationPreview) -> Markup {
    let shown_count = destination.requests.len();
    html! {
        @if let Some(error) = &destination.error {
            (notice("bad", "the event would be parked", Some(error.as_str())))
        } @else if let Some(url) = &destination.refetch {
            p { "The requests depend on a refetch, which a preview does not make. Its URL is " code { bdi { (url) } } "." }
        } @else if destination.items == 0 {
            p.muted { "Nothing would be sent." }
        } @else if destination.items > shown_count {
            p.muted { "The first " (shown_count) " of " (destination.items) " requests." }
        }
        @for built in &destination.requests { (render_request(built)) }
    }
}

fn render_trial_event(visit: &Visit, tried: &TriedEvent, is_open: bool) -> Markup {
    let event = &tried.event;
    let has_result = |result: &&str| tried.routes.iter().any(|route| route.result == *result);
    let result = match &tried.destination {
        Some(destination) if destination.error.is_some() => "failed",
        _ if tried.parked => "parked",
        _ => ["failed", "matched", "filtered", "skipped"]
            .into_iter()
            .find(has_result)
            .unwrap_or("unknown"),
    };
    // Another route may take an event that the tried one does not select.
    let label = if result == "skipped" && !tried.skipped {
        "not selected"
    } else {
        result
    };
    html! {
        section.card.preview {
            p {
                (badge(label)) " "
                a href=(visit.link(&format!("/deliveries/{}", encode_path_segment(&event.delivery)))) target="_blank" { bdi { (event.kind) } } " "
                span.mono { bdi { (event.provider_id) } } " "
                span.muted { (time(event.received_at)) " UTC" }
            }
            @if let Some(error) = &tried.error { p.muted { "There is no result: " bdi { (error) } } }
            @if tried.parked { p { "No route would match, so the event would park its key." } }
            @if tried.skipped { p { "No route would match, so the event would be recorded as filtered." } }
            @for route in tried.routes.iter().filter(|route| route.result == result || tried.parked) {
                p.muted { "Route " bdi { (route.name) } ": " bdi { (with_code(&route.reason)) } }
            }
            @if let Some(destination) = &tried.destination {
                details open[is_open || result == "failed"] { summary { "Requests" } (render_requests(destination)) }
            }
        }
    }
}

/// Shows the results of a form's unsaved settings. The form's button leads to the id `trial`.
pub(super) fn render_trial(visit: &Visit, trial: &Trial) -> Markup {
    let first_routed_index = trial
        .items
        .iter()
        .position(|tried| tried.destination.is_some());
    html! {
        section id="trial" {
            h2 { "Results for " (count(trial.items.len() as u64, "recent event")) }
            p.muted { "Nothing has been saved or sent. Secrets are shown as ***." }
            @for warning in &trial.warnings { (render_finding("warn", warning)) }
            @if trial.items.is_empty() { div.card.flush { (empty_state("No events yet", "Try again when a source of this tenant has accepted one.")) } }
            @for (index, tried) in trial.items.iter().enumerate() { (render_trial_event(visit, tried, first_routed_index == Some(index))) }
        }
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/deliveries/{}", encode_path_segment(&visit.object));
    let preview: EventPreview = visit.get(&format!("{path}/preview")).await?;
    let body = html! {
        div.introduction { p { "How the current settings would deliver this event. Nothing is sent, and secrets are shown as ***." } }
        @if let Some(error) = &preview.error {
            (notice("warn", "there is no preview", Some(error.as_str())))
        } @else if preview.skipped {
            (notice("warn", "no route matches this type", Some("the event is skipped, and blocks nothing")))
        } @else if preview.parked {
            (notice("warn", "no route matches", Some("the event parks its key")))
        } @else if preview.routes.iter().all(|route| route.result == "skipped") {
            (notice("warn", "none of these routes matches", None))
        }
        @if !preview.routes.is_empty() {
            div.card.flush { (table(&["Route", "Result", "Destinations", "Reason"], html! { @for route in &preview.routes { (render_row(route)) } })) }
        }
        @for selected in &preview.destinations { section.card.preview { h2 { "To " bdi { (selected.name) } } (render_requests(selected)) } }
    };
    let actions = html! { a.button href=(visit.link(&path)) { "Back to the event" } };
    Page::new("Preview", body).with_actions(actions).into()
}
