//! Shows which of the current routes match a stored event, and the requests that would deliver it.

use std::sync::Arc;

use hookgate_control::{DestinationPreview, EventPreview, RequestPreview, RoutePreview};
use maud::{Markup, html};

use crate::client::Result;
use crate::view::components::{badge, notice, table};
use crate::view::format::count;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, segment};

fn row(route: &RoutePreview) -> Markup {
    html! {
        tr {
            td { bdi { (route.name) } @if route.global { " " span.muted { "global" } } }
            td data-label="Result" { (badge(&route.result)) }
            td data-label="To" { @if route.to.is_empty() { span.muted { "Dropped" } } @else { bdi { (route.to.join(", ")) } } }
            td.wide data-label="Reason" { bdi { (route.reason) } }
        }
    }
}

fn request(request: &RequestPreview) -> Markup {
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

fn destination(destination: &DestinationPreview) -> Markup {
    let shown = destination.requests.len();
    html! {
        section.card.preview {
            h2 { "To " bdi { (destination.name) } }
            @if let Some(error) = &destination.error {
                (notice("bad", "the event would be parked", Some(error.as_str())))
            } @else if let Some(url) = &destination.refetch {
                p { "The requests depend on a refetch, which a preview does not make. Its URL is " code { bdi { (url) } } "." }
            } @else if destination.items == 0 {
                p.muted { "Nothing would be sent." }
            } @else if destination.items > shown {
                p.muted { "The first " (shown) " of " (destination.items) " requests." }
            }
            @for built in &destination.requests { (request(built)) }
        }
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/deliveries/{}", segment(&visit.object));
    let preview: EventPreview = visit.get(&format!("{path}/preview")).await?;
    let unrouted = if visit.is_operator() {
        "a provider's event is then parked"
    } else {
        "a provider's event is then parked, unless one of the operator's routes matches"
    };
    let body = html! {
        div.introduction { p { "How the current settings would deliver this event. Nothing is sent, and secrets are shown as ***." } }
        @if let Some(error) = &preview.error {
            (notice("warn", "there is no preview", Some(error.as_str())))
        } @else if preview.skipped {
            (notice("warn", "no route matches this type", Some("the event is skipped, and blocks nothing")))
        } @else if preview.routes.iter().all(|route| route.result == "skipped") {
            (notice("warn", "no route matches", Some(unrouted)))
        }
        @if !preview.routes.is_empty() {
            div.card.flush { (table(&["Route", "Result", "Destinations", "Reason"], html! { @for route in &preview.routes { (row(route)) } })) }
        }
        @for selected in &preview.destinations { (destination(selected)) }
    };
    let actions = html! { a.button href=(visit.link(&path)) { "Back to the event" } };
    Page::new("Preview", body).with_actions(actions).into()
}
