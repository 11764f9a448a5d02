//! The part of a tenant's settings that shows and changes its SQS queue.

use axum::http::Method;
use hookgate_api::TenantQueue;
use maud::{Markup, html};
use serde_json::json;

use super::editor;
use crate::client::{ApiCall, Result};
use crate::view::components::{action_button, confirmation};
use crate::view::form::render_finding;
use crate::view::format::time;
use crate::view::layout::Reply;
use crate::visit::Visit;

fn describe_queue(name: Option<&str>) -> String {
    name.map_or_else(
        || "the shared queue".into(),
        |name| format!("the queue {name}"),
    )
}

/// Returns nothing if there is only one queue.
pub(super) async fn card(visit: &Visit, is_editable: bool) -> Result<Markup> {
    let (queue, etag): (TenantQueue, _) = visit.send(ApiCall::new(Method::GET, "/queue")).await?;
    let current_queue_name = queue.settings.name.as_deref();
    if queue.separate_queues.is_empty() && current_queue_name.is_none() {
        return Ok(Markup::default());
    }
    let url = visit.link("/settings");
    let separate_queues = queue.separate_queues.iter().map(|name| Some(name.as_str()));
    let other_queues = std::iter::once(None)
        .chain(separate_queues)
        .filter(|name| *name != current_queue_name);
    let move_to = |name: Option<&str>| {
        let fields = [("queue", name.unwrap_or_default()), ("etag", etag.as_str())];
        confirmation(
            &format!("Move to {}", describe_queue(name)),
            "The tenant's events keep their order. New ones wait until the current queue has no earlier ones, usually for over a minute.",
            action_button(&url, "queue", "Move the tenant", "primary", &fields),
        )
    };
    Ok(html! {
        section.card {
            h2 { "Queue" }
            @for warning in &queue.warnings { (render_finding("warn", warning)) }
            @if let Some(moving) = &queue.moving {
                p {
                    "The tenant is moving to " (describe_queue(current_queue_name)) ". Its events from " (time(moving.switches_at))
                    " on wait until " (describe_queue(moving.from.as_deref())) " has no earlier ones."
                }
            } @else {
                p { "The tenant uses " (describe_queue(current_queue_name)) "." }
                @if is_editable { div.actions { @for name in other_queues { (move_to(name)) } } }
            }
        }
    })
}

pub(super) async fn change(visit: &Visit) -> Result<Reply> {
    let name = visit.fields.get("queue").filter(|name| !name.is_empty());
    let call = ApiCall::new(Method::PUT, "/queue").with_json(&json!({ "name": name }));
    let etag = visit.fields.get("etag").unwrap_or("*");
    editor::change::<TenantQueue>(visit, call, "tenant", etag).await?;
    Ok(Reply::Redirect(visit.link("/settings")))
}
