//! Searches the history for events.

use std::sync::Arc;

use hookgate_api::{Event, EventState};
use maud::{Markup, html};

use super::page_target;
use crate::client::Result;
use crate::model::{List, TenantObject};
use crate::view::components::{badge, empty_state, field, pager, render_gaps, table};
use crate::view::form::render_finding;
use crate::view::format::{api_name, count, time};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, link, with_query};

/// The fields of a search, which have the names of the API's parameters.
pub(super) const FILTER: [&str; 10] = [
    "id",
    "source",
    "type",
    "state",
    "key",
    "account",
    "destination",
    "field",
    "since",
    "until",
];

/// The fields that a search has in addition to those of a replay.
const TEXT_FILTER_FIELDS: [&str; 2] = ["q", "text"];

const STATES: [&str; 7] = [
    "queued",
    "waiting",
    "parked",
    "delivered",
    "filtered",
    "dropped",
    "rerouted",
];

fn search_form(visit: &Visit) -> Markup {
    let has_more =
        !visit.fields.select(&FILTER[4..]).is_empty() || visit.fields.get("text").is_some();
    html! {
        form.filters role="search" {
            (field(visit, "q", "Find", if visit.tenant.is_some() { "Any id, key, type or text" } else { "Any id, key, text or tenant" }))
            (field(visit, "id", "Event id", "The provider's id"))
            (field(visit, "source", "Source", if visit.tenant.is_some() { "" } else { "tenant/source" }))
            (field(visit, "type", "Type", "github.*"))
            label {
                span { "State" }
                select name="state" {
                    option value="" { "Any" }
                    @for state in STATES { option selected[visit.fields.get("state") == Some(state)] { (state) } }
                }
            }
            @if visit.fields.get("live").is_some() { input type="hidden" name="live" value="1"; }
            div.actions { button.button.primary { "Search" } a.button href=(visit.link("/events")) { "Clear" } }
            details open[has_more] {
                summary { "More filters" }
                div.filters {
                    (field(visit, "key", "Ordering key", ""))
                    (field(visit, "account", "Account", ""))
                    (field(visit, "destination", "Destination", ""))
                    (field(visit, "text", "Text in the body", ""))
                    (field(visit, "field", "JSON field", "/customer=cus_123"))
                    (field(visit, "since", "From (UTC)", "2 hours ago"))
                    (field(visit, "until", "Until (UTC)", "2026-01-31 12:00"))
                }
            }
        }
    }
}

fn render_row(visit: &Visit, event: &Event) -> Markup {
    html! {
        tr {
            td.clip { a href=(visit.link(&format!("/deliveries/{}", encode_path_segment(&event.delivery)))) { bdi { (event.kind) } } }
            td data-label="State" { (badge(&event.state.map_or("accepted".into(), api_name))) }
            td data-label="Source" { (visit.source_name(&event.tenant, &event.source)) }
            td.clip.mono data-label="Id" { bdi { (event.provider_id) } }
            td.clip.mono data-label="Key" { bdi { (event.key.as_deref().unwrap_or_default()) } }
            td data-label="Received" { (time(event.received_at)) }
        }
    }
}

pub(super) fn rows(visit: &Visit, events: &[Event]) -> Markup {
    let headings = ["Type", "State", "Source", "Id", "Key", "Received (UTC)"];
    table(
        &headings,
        html! { @for event in events { (render_row(visit, event)) } },
    )
}

fn render_results(visit: &Visit, events: &List<Event>, filter_fields: &[(&str, &str)]) -> Markup {
    html! {
        @for warning in &events.warnings { (render_finding("warn", warning)) }
        (render_gaps(&events.gaps))
        div.card.flush {
            @if !events.items.is_empty() {
                (rows(visit, &events.items))
            } @else if events.next.is_some() {
                (empty_state("No event was found yet", "The search continues on the next page."))
            } @else if events.scan.is_some() {
                (empty_state("No event has this text", "Remove a filter, or widen the period."))
            } @else if filter_fields.is_empty() {
                (empty_state("No events yet", html! {
                    "Events appear here when a source accepts them. If a provider has sent one, look at the "
                    a href=(visit.link("/rejections")) { "rejections" } "."
                }))
            } @else {
                (empty_state("No event matches", "Values must match exactly, except that * matches any text in a source or a type. Remove a filter, or widen the period."))
            }
        }
        @if let Some(scan) = &events.scan {
            p.muted {
                "Searched " (count(scan.events, "event"))
                @if let Some(oldest) = scan.oldest { ", back to " (time(oldest)) " UTC" }
                @if events.next.is_some() { ". The next page searches older ones." } @else { ". There are no older ones." }
            }
            @if !scan.tenants.is_empty() {
                p.muted {
                    "The search also names a tenant, so it includes all events of "
                    @for (index, tenant) in scan.tenants.iter().enumerate() {
                        @if index > 0 { ", " }
                        a href=(link(Some(tenant), "/events")) { (tenant) }
                    }
                    ". To leave them out, use “Text in the body” under “More filters”."
                }
            }
        }
        (pager(visit, "/events", filter_fields, events.next.as_deref()))
    }
}

/// Returns the only result of a search for a delivery's id, or for the idempotency key of an event or of one of its items.
fn named_event<'a>(visit: &Visit, events: &'a List<Event>) -> Option<&'a Event> {
    let id = visit
        .fields
        .get("q")
        .filter(|_| visit.fields.get("live").is_none())?;
    match &events.items[..] {
        [only] if id.starts_with(&only.idempotency_key) || only.delivery == id => Some(only),
        _ => None,
    }
}

/// Returns the reason why a visitor who may act cannot replay events.
pub(super) async fn replay_obstacle(visit: &Visit) -> Option<Markup> {
    if visit.is_operator() {
        return None;
    }
    // A tenant token can replay only to the tenant's own destinations.
    match visit.get::<List<TenantObject>>("/destinations").await {
        Ok(destinations) => destinations.items.is_empty().then(|| {
            html! { p.muted { "Events can be replayed here only to a destination of your own, and you have none. An operator can replay them for you." } }
        }),
        Err(problem) => Some(html! { (problem) }),
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let mut filter_fields = visit.fields.select(&TEXT_FILTER_FIELDS);
    let has_text = !filter_fields.is_empty();
    filter_fields.extend(visit.fields.select(&FILTER));
    let is_live = visit.fields.get("live").is_some();
    let events: Result<List<Event>> = visit
        .get(&page_target(&visit, "/events", &filter_fields))
        .await;
    if let Some(event) = events
        .as_ref()
        .ok()
        .and_then(|events| named_event(&visit, events))
    {
        return Ok(Reply::Redirect(
            visit.link(&format!("/deliveries/{}", event.delivery)),
        ));
    }
    let items = events.as_ref().map_or(&[][..], |events| &events.items);
    let may_replay = visit.can_act() && events.is_ok();
    let mut obstacle = if may_replay {
        replay_obstacle(&visit).await
    } else {
        None
    };
    if may_replay && has_text && obstacle.is_none() {
        obstacle = Some(
            html! { p.muted { "A replay cannot select events by “Find” or by text. Open an event to replay it, or use only the other filters." } },
        );
    }
    let has_parked = visit.fields.get("state") == Some("parked")
        || items
            .iter()
            .any(|event| event.state == Some(EventState::Parked));
    let body = html! {
        (search_form(&visit))
        div data-refresh=[is_live.then_some(2)] {
            @match &events {
                Ok(events) => (render_results(&visit, events, &filter_fields)),
                Err(problem) => (problem),
            }
        }
        @if let Some(obstacle) = obstacle.as_ref().filter(|_| !items.is_empty()) { (obstacle) }
    };
    let events_url = visit.link("/events");
    let actions = html! {
        @if has_parked { a.button.primary href=(visit.link("/parked")) { "Open the parked keys" } }
        @if may_replay && obstacle.is_none() {
            a.button href=(with_query(&visit.link("/replays/new"), &filter_fields)) { "Replay these…" }
        }
        @if is_live {
            a.button.live href=(with_query(&events_url, &filter_fields)) { "Stop live tail" }
        } @else {
            a.button href=(with_query(&events_url, &[&filter_fields[..], &[("live", "1")]].concat())) { "Live tail" }
        }
    };
    Page::new("Events", body)
        .with_actions(actions)
        .with_status_of(&events)
        .into()
}
