//! Shows one parked key, stops its retry, and skips or drops its events.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{ParkedEvent, ParkedKey};
use maud::{Markup, html};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::plan;
use crate::client::{ApiCall, Problem, Result};
use crate::model::List;
use crate::view::components::{action_button, badge, confirmation, empty_state, notice, table};
use crate::view::format::{count, number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, link, with_query};

/// The fields that select the events, which have the names of the API's parameters.
const FILTER: [&str; 2] = ["key", "destination"];

pub(super) fn url(tenant: &str, key: &str) -> String {
    url_at(tenant, key, None)
}

/// Returns the page of a key's events at one destination, or at all.
pub(super) fn url_at(tenant: &str, key: &str, destination: Option<&str>) -> String {
    let mut query = vec![("key", key)];
    query.extend(destination.map(|name| ("destination", name)));
    link(Some(tenant), &with_query("/parked/key", &query))
}

/// Returns the provider's ordering key, if the key's name has only its digest.
pub(super) fn hidden_ordering_key(name: &str, subject: Option<&str>) -> Option<String> {
    let ordering_key = percent_decode_str(subject?).decode_utf8_lossy();
    (!name.ends_with(&*ordering_key)).then(|| ordering_key.into_owned())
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

fn change_request(action: &str, filter: &[(&str, &str)]) -> Value {
    json!({ "action": action, "filter": filter.iter().copied().collect::<Value>() })
}

/// Describes the events that an action removes from a key.
fn describe_removal(action: &str, key: &ParkedKey) -> String {
    let places = match &key.destinations[..] {
        [] => "all destinations".into(),
        names => names.join(", "),
    };
    let id = key.events.first().map_or("", |event| &event.id);
    match (action, key.skipped_items.first()) {
        ("skip", Some(item)) => format!(
            "item {} of {} of the event {id} at {}",
            item.number, item.count, item.destination
        ),
        ("skip", None) => format!("the event {id} at {places}"),
        _ => format!("{} at {places}", count(key.count, "event")),
    }
}

/// Returns a phrase such as `drop 2 events and move 1 event`, unless the routes do neither. Each number says whether its events move.
pub(super) fn describe_rerouting(groups: &[(bool, u64)]) -> Option<String> {
    let parts = [("drop", false), ("move", true)].map(|(verb, is_moved)| {
        let selected = groups.iter().filter(|group| group.0 == is_moved);
        let events = selected.map(|(_, events)| events).sum();
        (events > 0).then(|| format!("{verb} {}", count(events, "event")))
    });
    parts
        .into_iter()
        .flatten()
        .reduce(|one, other| format!("{one} and {other}"))
}

/// Says what the routes do with the events that follow a skipped one.
fn rerouting_after_skip(key: &ParkedKey) -> Option<String> {
    let rerouting = key.rerouting.as_ref()?;
    let groups: Vec<_> = rerouting
        .events
        .iter()
        .map(|it| (it.to.is_some(), it.count))
        .collect();
    let certain = describe_rerouting(&groups).map(|text| format!("then {text}"));
    let possible = (rerouting.unexamined > 0).then(|| {
        format!(
            "may drop or move {} that could not be examined",
            count(rerouting.unexamined, "event")
        )
    });
    let parts: Vec<_> = certain.into_iter().chain(possible).collect();
    Some(format!("the current routes {}", parts.join(", and ")))
}

/// Shows the question for `skip` or `drop` as a dry run answers it, unless the action would remove nothing.
async fn removal_question(visit: &Visit, action: &str, filter: &[(&str, &str)]) -> Markup {
    let (label, button, consequence) = match action {
        "skip" => (
            "Skip",
            "Skip the event",
            "without delivering it, and retry the others",
        ),
        _ => ("Drop", "Drop all events", "without delivering anything"),
    };
    let call = ApiCall::new(Method::POST, "/parked").with_json(&change_request(action, filter));
    let (found, id) = match plan::dry_run::<List<ParkedKey>>(visit, call).await {
        Ok(result) => result,
        Err(problem) => return plan::question(label, "", &Err(problem), |_| Markup::default()),
    };
    html! {
        @if let Some(key) = found.items.first() {
            @let hidden = [filter, &[(plan::FIELD, &id)]].concat();
            // An update closes a question whose markup has changed, so one that was opened for an earlier failure does not stay open.
            @let button = html! {
                @if let Some(text) = rerouting_after_skip(key) { (notice("warn", &text, None)) }
                div data-error=[key.events.first().and_then(|event| event.error.as_ref())] {
                    (action_button(&visit.link("/parked/key"), action, button, "danger", &hidden))
                }
            };
            (confirmation(label, &format!("Remove {} {consequence}?", describe_removal(action, key)), button))
        }
    }
}

async fn render_actions(visit: &Visit, key: &ParkedKey) -> Markup {
    let filter = visit.fields.select(&FILTER);
    // Skipping concerns only the destination at which the first event has failed.
    let failed_at = key
        .events
        .first()
        .and_then(|event| event.destination.as_deref());
    let failed_at = failed_at.filter(|name| key.destinations.iter().any(|other| other == name));
    let mut skip_filter = vec![("key", key.key.as_str())];
    skip_filter.extend(
        failed_at
            .or(visit.fields.get("destination"))
            .map(|name| ("destination", name)),
    );
    html! {
        (removal_question(visit, "drop", &filter).await)
        (removal_question(visit, "skip", &skip_filter).await)
        @if key.retrying {
            (action_button(&visit.link("/parked/key"), "stop", "Stop retrying", "", &filter))
        } @else {
            (action_button(&visit.link("/parked"), "all", "Retry", "primary", &filter))
        }
    }
}

/// Lists each destination's failure, if the key is parked for several.
async fn render_destinations(visit: &Visit, key: &ParkedKey) -> Result<Markup> {
    if key.destinations.len() < 2 {
        return Ok(Markup::default());
    }
    let mut parts = Vec::new();
    for name in &key.destinations {
        let query = [
            ("key", key.key.as_str()),
            ("destination", name),
            ("events", "0"),
        ];
        let found: List<ParkedKey> = visit.get(&with_query("/parked", &query)).await?;
        parts.extend(found.items.into_iter().map(|part| (name, part)));
    }
    let rows = html! {
        @for (name, part) in &parts {
            @let first = part.events.first().cloned().unwrap_or_default();
            tr {
                td { a href=(url_at(&key.tenant, &key.key, Some(name))) { bdi { (name) } } }
                td data-label="Events" { (number(part.count)) }
                td.clip.mono data-label="First event" { bdi { (first.id) } }
                td.wide data-label="Error" { samp { (first.error.unwrap_or_default()) } }
            }
        }
    };
    Ok(
        html! { div.card.flush { (table(&["Parked for", "Events", "First event", "Error"], rows)) } },
    )
}

fn chosen_key(visit: &Visit) -> Result<&str> {
    visit
        .fields
        .get("key")
        .ok_or_else(|| Problem::not_found("key"))
}

async fn render_key(visit: &Visit, key: &ParkedKey) -> Result<Markup> {
    let all_events = with_query(&visit.link("/events"), &[("key", &key.key)]);
    Ok(html! {
        dl.card.facts {
            div { dt { "State" } dd { (render_state(key)) } }
            div { dt { "Source" } dd { (key.source) } }
            @if let Some(text) = hidden_ordering_key(&key.key, key.subject.as_deref()) { div { dt { "Ordering key" } dd { bdi { (text) } } } }
            @if let Some(name) = visit.fields.get("destination") {
                div { dt { "Only at" } dd { bdi { (name) } " " a href=(url(&key.tenant, &key.key)) { "Show all destinations" } } }
            }
            div { dt { "Events" } dd { (number(key.count)) } }
            div { dt { "Parked" } dd { (time_ago(Some(key.since), visit.now)) } }
        }
        (render_destinations(visit, key).await?)
        div.card.flush { (table(&["Type", "Id", "Destination", "Attempts", "Error"], html! { @for event in &key.events { (event_row(visit, key, event)) } })) }
        @if (key.events.len() as u64) < key.count {
            p.muted { "These are the first " (key.events.len()) " of " (count(key.count, "event")) ". " a href=(all_events) { "Search for all of them" } "." }
        }
        p.muted {
            @if lacks_route(key) {
                "Change " a href=(visit.link("/routes")) { "the routes" } " so that they deliver, skip or drop this type"
            } @else {
                "Fix the cause at the destination"
            }
            ", then retry."
        }
    })
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let name = chosen_key(&visit)?;
    let target = with_query("/parked", &visit.fields.select(&FILTER));
    let matching_keys: List<ParkedKey> = visit.get(&target).await?;
    let key = matching_keys.items.first();
    let body = html! {
        div data-refresh=[key.is_some_and(|key| key.retrying).then_some(1)] data-progress {
            @if let Some(key) = key {
                (render_key(&visit, key).await?)
            } @else {
                @let title = if visit.fields.get("destination").is_some() { "This key is not parked for this destination" } else { "This key is not parked" };
                div.card.flush { (empty_state(title, html! {
                    a href=(with_query(&visit.link("/events"), &[("key", name)])) { "Its events" } " show what became of them."
                })) }
            }
        }
    };
    let buttons = match key.filter(|_| visit.can_act()) {
        Some(key) => render_actions(&visit, key).await,
        None => Markup::default(),
    };
    Page::new(name, body).with_actions(buttons).into()
}

fn describe_result(action: &str, key: &ParkedKey) -> Message {
    match action {
        "stop" => Message::done("the retry has been stopped"),
        "skip" if !key.skipped_items.is_empty() => Message::new(
            "good",
            &format!(
                "the failed item was skipped: {}",
                describe_removal(action, key)
            ),
            Some("the other items of its event are delivered in order"),
        ),
        _ => Message::new(
            "good",
            &format!("removed {}", describe_removal(action, key)),
            rerouting_after_skip(key).as_deref(),
        ),
    }
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let name = chosen_key(&visit)?;
    let action = visit.fields.get("action").unwrap_or_default();
    let call = match action {
        "stop" => ApiCall::new(Method::POST, "/parked"),
        "skip" | "drop" => plan::confirmed(&visit, Method::POST, "/parked"),
        _ => return Err(Problem::not_found("action")),
    };
    let filter = visit.fields.select(&FILTER);
    let call = call.with_json(&change_request(action, &filter));
    let (changed, _): (List<ParkedKey>, _) = visit.send(call).await.map_err(plan::explain)?;
    let unchanged = || {
        Message::new(
            "warn",
            "nothing was changed",
            Some("someone else may have been first"),
        )
    };
    let message = changed
        .items
        .first()
        .map_or_else(unchanged, |key| describe_result(action, key));
    // After a removal, the key may still be parked for other destinations.
    let query = if action == "stop" {
        filter
    } else {
        vec![("key", name)]
    };
    Ok(Reply::Result(
        with_query(&visit.link("/parked/key"), &query),
        message,
    ))
}
