//! Shows one parked key, and retries, skips or drops its events.

use std::sync::Arc;

use hookgate_control::{ParkedEvent, ParkedKey};
use maud::{Markup, html};
use serde_json::json;

use crate::client::{Problem, Result};
use crate::model::List;
use crate::view::components::{action_button, badge, confirmation, empty_state, notice, table};
use crate::view::format::{count, number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link, with_query};

pub(super) fn url(tenant: &str, key: &str) -> String {
    link(Some(tenant), &with_query("/parked/key", &[("key", key)]))
}

pub(super) fn render_state(key: &ParkedKey) -> Markup {
    badge(if key.retrying { "retrying" } else { "parked" })
}

fn event_row(visit: &Visit, key: &ParkedKey, event: &ParkedEvent) -> Markup {
    html! {
        tr {
            td.clip { a href=(with_query(&visit.link("/events"), &[("source", &key.source), ("id", &event.id)])) { bdi { (event.kind) } } }
            td.clip.mono data-label="Id" { bdi { (event.id) } }
            td data-label="Destination" { bdi { (event.destination.as_deref().unwrap_or("–")) } }
            td data-label="Attempts" { (event.attempts.unwrap_or(0)) }
            td.wide data-label="Error" {
                @if let Some(error) = &event.error { samp { (error) } } @else { span.muted { "Waits for an earlier event" } }
            }
        }
    }
}

fn lacks_route(key: &ParkedKey) -> bool {
    let error = key.events.first().and_then(|event| event.error.as_ref());
    error.is_some_and(|error| error.starts_with("no route "))
}

fn render_actions(visit: &Visit, key: &ParkedKey) -> Markup {
    let url = visit.link("/parked/key");
    let hidden_fields = [("key", key.key.as_str())];
    let button = |action, label, class| action_button(&url, action, label, class, &hidden_fields);
    let question = format!(
        "Remove {} of this key without delivering anything?",
        count(key.count, "event")
    );
    let is_at_destination = key.events.iter().any(|event| event.destination.is_some());
    if lacks_route(key) && !is_at_destination && !visit.is_operator() {
        return button("retry", "Retry", "primary");
    }
    // An update closes a question whose markup has changed, so one that was opened for an earlier failure does not stay open.
    let first = key.events.first();
    let skip_button = html! {
        div data-event=[first.map(|event| &event.id)] data-error=[first.and_then(|event| event.error.as_ref())] {
            (button("skip", "Skip the event", "danger"))
        }
    };
    html! {
        (confirmation("Drop", &question, button("drop", "Drop all events", "danger")))
        (confirmation("Skip", "Remove the event that failed without delivering it, and retry the others? If one item of a split event failed, only that item is removed.", skip_button))
        @if key.retrying { (button("stop", "Stop retrying", "")) } @else { (button("retry", "Retry", "primary")) }
    }
}

fn chosen_key(visit: &Visit) -> Result<&str> {
    visit
        .fields
        .get("key")
        .ok_or_else(|| Problem::not_found("key"))
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let name = chosen_key(&visit)?;
    let matching_keys: List<ParkedKey> =
        visit.get(&with_query("/parked", &[("key", name)])).await?;
    let key = matching_keys.items.first();
    let body = html! {
        div data-refresh=[key.is_some_and(|key| key.retrying).then_some(1)] data-progress {
            @if visit.fields.get("unchanged").is_some() {
                (notice("warn", "nothing was changed", Some("someone else may have been first, or these events are not yours to remove")))
            }
            @if visit.fields.get("item").is_some() {
                (notice("warn", "the failed item was skipped", Some("the other items of its event are delivered in order")))
            }
            @if let Some(key) = key {
                dl.card.facts {
                    div { dt { "State" } dd { (render_state(key)) } }
                    div { dt { "Source" } dd { (key.source) } }
                    div { dt { "Events" } dd { (number(key.count)) } }
                    div { dt { "Parked" } dd { (time_ago(Some(key.since), visit.now)) } }
                }
                div.card.flush { (table(&["Type", "Id", "Destination", "Attempts", "Error"], html! { @for event in &key.events { (event_row(&visit, key, event)) } })) }
                p.muted {
                    @if lacks_route(key) {
                        "Change " a href=(visit.link("/routes")) { "the routes" } " so that they deliver, skip or drop this type"
                    } @else {
                        "Fix the cause at the destination"
                    }
                    ", then retry. The events are delivered in order."
                }
            } @else {
                div.card.flush { (empty_state("This key is not parked", html! {
                    a href=(with_query(&visit.link("/events"), &[("key", name)])) { "Its events" } " show what became of them."
                })) }
            }
        }
    };
    let buttons = key
        .filter(|_| visit.can_act())
        .map(|key| render_actions(&visit, key));
    Page::new(name, body)
        .with_actions(buttons.unwrap_or_default())
        .into()
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let key = chosen_key(&visit)?;
    let request_body = json!({ "action": visit.fields.get("action"), "filter": { "key": key } });
    let changed_keys: List<ParkedKey> = visit.post("/parked", &request_body).await?;
    let notice_parameter = match changed_keys.items.first() {
        None => "&unchanged=1",
        Some(key) if key.skipped_items.is_empty() => "",
        Some(_) => "&item=1",
    };
    Ok(Reply::Redirect(
        visit.link(&with_query("/parked/key", &[("key", key)])) + notice_parameter,
    ))
}
