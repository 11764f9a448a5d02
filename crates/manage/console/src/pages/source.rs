//! Shows one source: the URL for its provider, its secrets, and its latest deliveries as they arrive.

use std::sync::Arc;

use axum::http::StatusCode;
use hookgate_api::{Event, Health, RejectedDelivery, TestDelivery};
use hookgate_config::schema::SourceSettings;
use hookgate_config::schema::api::Secret;
use maud::{Markup, html};
use serde_json::json;

use super::schema_form::label;
use super::source_form::rotation::removal_button;
use super::source_form::{provider, provider_notes};
use super::{events, recovery, rejections, silence};
use crate::client::{Problem, Result};
use crate::model::{List, TenantObject};
use crate::view::components::{action_button, confirmation, empty_state};
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, encode_path_segment, with_query};

const TEST_QUESTION: &str = "The provider's sample event reaches the destinations like a real one. This does not test the secret.";

fn secret_state(values: &[Secret]) -> Markup {
    html! {
        @if values.is_empty() { "Not set" }
        @for value in values {
            div { @match (value, value.expires_at()) {
                (Secret::Reference(secret), _) => { "Read from " code { (secret.reference) } },
                (_, Some(end)) => { "A previous value is accepted until " (time(end)) " UTC" },
                (_, None) => "Stored",
            } }
        }
    }
}

/// Shows the latest events, and the rejections since the provider's latest accepted delivery.
async fn render_recent_deliveries(visit: &Visit) -> Result<Markup> {
    let query = [("source", visit.object.as_str()), ("limit", "5")];
    let accepted_events: List<Event> = visit.get(&with_query("/events", &query)).await?;
    let mut rejected: List<RejectedDelivery> =
        visit.get(&with_query("/rejections", &query)).await?;
    // Unlike the events, the health leaves out test events, which do not show that the secret is right.
    let health: Health = visit.get("/health").await?;
    let results = health.sources.iter().find(|it| it.name == visit.object);
    let last_accepted_at = results.and_then(|results| results.succeeded_at);
    rejected
        .items
        .retain(|rejection| Some(rejection.received_at) > last_accepted_at);
    Ok(html! {
        @if !rejected.items.is_empty() { h2 { "Rejected deliveries" } div.card.flush { (rejections::rows(visit, &rejected.items)) } }
        @if !accepted_events.items.is_empty() {
            h2 { "Latest events" } div.card.flush { (events::rows(visit, &accepted_events.items)) }
        } @else if rejected.items.is_empty() {
            div.card.flush { (empty_state("Waiting for the first delivery", "Enter the URL at the provider, or send a test event. It appears here within seconds.")) }
        }
    })
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/sources/{}", encode_path_segment(&visit.object));
    let source: TenantObject<SourceSettings> = visit.get(&path).await?;
    let can_edit = source.editable;
    let plugin = source.settings.plugin.unwrap_or_default();
    let secrets = source.settings.secrets.unwrap_or_default();
    let provider = provider(&visit, &plugin).await;
    let deliveries = render_recent_deliveries(&visit).await;
    let silence_notice = silence::silence_warning(&visit).await;
    let suggestion = silence::suggestion(&visit).await;
    let recovery = match source.settings.recover {
        Some(_) => Some(recovery::render_status(&visit, visit.is_admin() || can_edit).await),
        None => None,
    };
    let url = visit.link(&path);
    let body = html! {
        div #silence data-live { (silence_notice) }
        div.columns {
            section.card {
                h2 { "URL for the provider" }
                div.row { code #source-url .selectable { (source.url.as_deref().unwrap_or_default()) } button.button type="button" data-copy="source-url" { "Copy" } }
                @match &provider { Ok(provider) => div.muted { (provider_notes(provider)) }, Err(problem) => (problem) }
            }
            dl.card.facts {
                div.whole { dt { "Provider" } dd { bdi { (plugin) } } }
                div.whole {
                    dt { "Silent after" }
                    dd { (source.settings.expect_every.as_deref().unwrap_or("Not set")) @if let Some(text) = &suggestion { div.muted { (text) } } }
                }
                @for secret in provider.iter().flat_map(|provider| &provider.secrets) {
                    @let values = secrets.get(&secret.name).map_or(&[][..], Vec::as_slice);
                    div.whole {
                        dt { (label(&secret.name)) }
                        dd.row {
                            div { (secret_state(values)) }
                            @if can_edit {
                                @for value in values { (removal_button(&visit, &secret.name, value)) }
                                a.button href=(with_query(&format!("{url}/rotate"), &[("secret", &secret.name)])) { @if values.is_empty() { "Set…" } @else { "Rotate…" } }
                            }
                        }
                    }
                }
            }
        }
        @if recovery.is_some() { h2 { "Recovery of missed events" } }
        @if recovery.is_some() && (visit.is_admin() || can_edit) { (recovery::form(&visit)) }
        div data-refresh=(if deliveries.is_ok() { 2 } else { 10 }) { @if let Some(recovery) = &recovery { (recovery) } @match &deliveries { Ok(markup) => (markup), Err(problem) => (problem) } }
    };
    let actions = html! {
        a.button href=(with_query(&visit.link("/events"), &[("source", &source.name)])) { "Events" }
        @if visit.is_admin() || can_edit {
            (confirmation("Send a test event", TEST_QUESTION, action_button(&url, "test", "Send", "primary", &[])))
        }
        @if can_edit { a.button href={ (url) "/edit" } { "Edit" } }
    };
    Page::new(
        format!(
            "{}/{}",
            visit.tenant.as_deref().unwrap_or_default(),
            source.name
        ),
        body,
    )
    .with_actions(actions)
    .into()
}

/// Sends a test event, which the source's page then shows as it progresses.
pub(crate) async fn send_test_event(visit: Arc<Visit>) -> Result<Reply> {
    let path = format!("/sources/{}", encode_path_segment(&visit.object));
    let test_delivery: TestDelivery = visit.post(&format!("{path}/test"), &json!({})).await?;
    if !(200..300).contains(&test_delivery.status) {
        let message = format!(
            "the gateway responded to the test event with {}",
            test_delivery.status
        );
        return Err(Problem::new(StatusCode::CONFLICT, &message)
            .with_hint("this page lists the rejection with its cause"));
    }
    Ok(Reply::Result(
        visit.link(&path),
        Message::done("the test event has been accepted"),
    ))
}
