//! Shows one event: its timeline with the responses, its headers and its payload.

use std::sync::Arc;

use bytesize::ByteSize;
use hookgate_api::{
    Event, EventState, StoredRequest, Timeline, TimelineEntry, Timestamp, Wait, WaitReason,
};
use maud::{Markup, html};

use super::{events, parked};
use crate::client::{Problem, Result};
use crate::view::components::{action_button, badge, empty_state, render_gaps};
use crate::view::format::{api_name, count, duration, rfc3339, time, time_part};
use crate::view::layout::{Page, Reply};
use crate::view::payload;
use crate::visit::{Visit, encode_path_segment, link, with_query};

/// The number of entries that are shown at each end of a long timeline.
const ENTRIES_AT_EACH_END: usize = 50;

pub(super) async fn fetch_timeline(visit: &Visit, delivery: &str) -> Result<Timeline> {
    visit
        .get(&format!("/deliveries/{}", encode_path_segment(delivery)))
        .await
}

/// Shows an entry's status, latency and response.
pub(super) fn render_outcome(entry: &TimelineEntry) -> Markup {
    html! {
        @if let Some(status) = entry.status { span { "HTTP " (status) } }
        @if let Some(sender) = &entry.sender { span.muted { "from " (sender) } }
        @if let Some(latency) = entry.latency_ms { span.muted { (format!("{latency:.0} ms")) } }
        @if let Some(detail) = &entry.detail { samp tabindex="0" { (detail) } }
    }
}

fn render_timeline_entries(timeline: &Timeline) -> Markup {
    let all_entries = &timeline.entries;
    let omitted_count = timeline
        .entries
        .len()
        .saturating_sub(2 * ENTRIES_AT_EACH_END);
    html! {
        ol.timeline {
            @for (index, entry) in all_entries.iter().enumerate() {
                @if omitted_count > 0 && index == ENTRIES_AT_EACH_END { li.muted { (count(omitted_count as u64, "step")) " not shown" } }
                @if !(ENTRIES_AT_EACH_END..ENTRIES_AT_EACH_END + omitted_count).contains(&index) {
                    li {
                        (badge(&entry.kind))
                        @if let Some(destination) = &entry.destination { bdi { (destination) } }
                        @if let Some(job) = entry.replay { span.muted { "replay " (job) } }
                        (render_outcome(entry))
                        time.muted datetime=(rfc3339(entry.at)) { (time_part(entry.at, 5..23)) }
                    }
                }
            }
        }
    }
}

fn render_event_details(visit: &Visit, event: &Event) -> Markup {
    let search_url = |name, value: &str| {
        link(
            Some(&event.tenant),
            &with_query("/events", &[(name, value)]),
        )
    };
    html! {
        dl.card.facts {
            div { dt { "State" } dd { (badge(&event.state.map_or("accepted".into(), api_name))) } }
            div { dt { "Source" } dd { a href=(search_url("source", &event.source)) { (visit.source_name(&event.tenant, &event.source)) } } }
            div { dt { "Received (UTC)" } dd { (time(event.received_at)) } }
            div { dt { "Size" } dd { (ByteSize(event.body_bytes)) } }
            div { dt { "Event id" } dd.mono { bdi { (event.provider_id) } } }
            @if let Some(key) = &event.key { div { dt { "Ordering key" } dd.mono { a href=(search_url("key", key)) { bdi { (key) } } } } }
            div { dt { "Idempotency key" } dd.mono { (event.idempotency_key) } }
            @for (name, state) in &event.destinations { div { dt { "At " bdi { (name) } } dd { (badge(&api_name(state))) } } }
        }
    }
}

/// Shows a time in the future, and how far away it is.
pub(super) fn render_future_time(at: Timestamp, now: u64) -> Markup {
    html! { (time(at)) " UTC, in " (duration(at.0.saturating_sub(now).next_multiple_of(1000))) }
}

fn render_wait_reason(visit: &Visit, event: &Event, wait: &Wait) -> Markup {
    let explanation = match wait.reason {
        WaitReason::Queued => "It is still in the queue, from which a worker delivers it.",
        WaitReason::TenantPaused => {
            "The tenant is paused or disabled, so the event waits until the tenant is resumed."
        }
        WaitReason::DestinationPaused => {
            "The destination is paused, so the event waits until the destination is resumed."
        }
        WaitReason::BehindParked => {
            "An earlier event of its key is parked, and must be retried or skipped first."
        }
        WaitReason::BehindEarlier => "An earlier event of its key must be delivered first.",
        WaitReason::InFlight => "A worker is attempting it now.",
        WaitReason::Retry => "Its last attempt failed, and it will be retried.",
        WaitReason::CircuitOpen => {
            "The destination keeps failing, so its circuit is open. Delivery continues when a probe succeeds."
        }
        WaitReason::RateLimited => "The destination is limiting requests with HTTP 429.",
        WaitReason::Backlog => {
            "It waits for its turn in the backlog, within the destination's limits on rate and concurrency."
        }
        WaitReason::Unknown => "The reason is unknown, because the parking store cannot be read.",
    };
    let destination = wait.destination.as_ref();
    html! {
        div.notice.warn role="status" {
            strong {
                "This event is waiting"
                @if let Some(name) = destination.filter(|name| !name.ends_with("/(held)")) { " for " bdi { (name) } }
                "."
            }
            " " (explanation)
            @if let Some(until) = wait.until { " The next attempt is not before " (render_future_time(until, visit.now)) "." }
            @if wait.reason == WaitReason::BehindParked { " " a href=(parked::url(&event.tenant, &event.group)) { "See the parked key" } }
        }
    }
}

fn render_request(mut request: StoredRequest) -> Markup {
    html! {
        section.card { h2 { "Payload" } (payload::show(&take_body(&mut request))) }
        section.card {
            h2 { "Request" }
            p.mono { bdi { (request.line) } }
            dl.headers.mono {
                @for (name, value) in request.headers.iter().filter_map(|line| line.split_once(": ")) { dt { bdi { (name) } } dd { bdi { (value) } } }
            }
            @if !request.flags.is_empty() { p { "Flags: " (request.flags.join(", ")) } }
            p.muted { "Signatures and tokens are never shown." }
        }
    }
}

fn render_actions(visit: &Visit, event: &Event, has_body: bool, can_replay: bool) -> Markup {
    let is_parked = event.state == Some(EventState::Parked);
    let since = rfc3339(event.received_at);
    let until = rfc3339(Timestamp(event.received_at.0 + 1));
    let event_filter = [
        ("source", &event.source),
        ("id", &event.id),
        ("since", &since),
        ("until", &until),
    ];
    html! {
        @if is_parked {
            a.button href=(parked::url(&event.tenant, &event.group)) { "Open the parked key" }
            @if visit.can_act() { (action_button(&link(Some(&event.tenant), "/parked"), "all", "Retry", "primary", &[("key", &event.group)])) }
        }
        @if has_body {
            a.button href=(visit.link(&format!("/deliveries/{}/payload", encode_path_segment(&event.delivery)))) { "Download" }
            a.button href=(link(Some(&event.tenant), &format!("/deliveries/{}/preview", encode_path_segment(&event.delivery)))) { "Preview" }
            @if can_replay { a.button.primary[!is_parked] href=(link(Some(&event.tenant), &with_query("/replays/new", &event_filter))) { "Replay…" } }
        }
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let mut timeline = fetch_timeline(&visit, &visit.object).await?;
    let stored_request = timeline.request.take();
    let event = timeline.event.as_ref();
    let has_body = stored_request.is_some();
    let obstacle = if has_body {
        events::replay_obstacle(&visit).await
    } else {
        None
    };
    let can_replay = visit.can_act() && obstacle.is_none();
    let buttons = event.map(|event| render_actions(&visit, event, has_body, can_replay));
    let body = html! {
        (render_gaps(&timeline.gaps))
        @if let Some(event) = event {
            @for wait in &timeline.waiting { (render_wait_reason(&visit, event, wait)) }
            (render_event_details(&visit, event))
            @if let Some(obstacle) = obstacle { (obstacle) }
        }
        div.columns {
            section.card { h2 { "Timeline (UTC)" } (render_timeline_entries(&timeline)) }
            div {
                @match (stored_request, event) {
                    (Some(stored_request), _) => (render_request(stored_request)),
                    (None, Some(_)) => div.card.flush { (empty_state("The payload is not stored", "This source does not store bodies, so the event cannot be replayed.")) },
                    (None, None) => div.card.flush { (empty_state("No event is stored", "This delivery was rejected, or repeated an event that the history no longer has.")) },
                }
            }
        }
    };
    let title = match event {
        Some(event) => event.kind.clone(),
        None => format!(
            "Delivery to {}",
            visit.source_name(&timeline.tenant, &timeline.source)
        ),
    };
    Page::new(title, body)
        .with_actions(buttons.unwrap_or_default())
        .into()
}

pub(crate) async fn download(visit: Arc<Visit>) -> Result<Reply> {
    let timeline = fetch_timeline(&visit, &visit.object).await?;
    let (event, mut request) = timeline
        .event
        .zip(timeline.request)
        .ok_or_else(|| Problem::not_found("payload"))?;
    Ok(Reply::Download(
        format!("{}.payload", encode_path_segment(&event.delivery)),
        take_body(&mut request),
    ))
}

fn take_body(request: &mut StoredRequest) -> Vec<u8> {
    if let Some(text) = request.body.take() {
        return text.into_bytes();
    }
    let body_base64 = request.body_base64.take().unwrap_or_default();
    data_encoding::BASE64
        .decode(body_base64.as_bytes())
        .unwrap_or_default()
}
