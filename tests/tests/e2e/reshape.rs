//! Tests filters, templates, transforms, refetch and notifications. This file contains the shared setup.

mod check;
mod filters;
mod notifications;
mod refetch;
mod sandbox;
mod templates;
mod transforms;

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::http_server::{MockServer, RecordedRequest};
use hookgate_tests::poll::until_within;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::wait::STEP_TIMEOUT;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::payloads::events::{accept, event};
use crate::payloads::site::{AppSite, SECRET};
use crate::setup::{self, code_blocks};

// These settings use dotted keys, so they must precede all sections.

const QUICK_RETRIES: &str = "worker.visibility = '3s'\nretry = { first = '10ms', most = '100ms' }";
const HISTORY_CONFIG: &str = "history = {}";

/// Returns a destination at the path `/NAME` of the site's application, and a route to it, each with further keys.
fn destination_with_route(name: &str, destination: &str, route: &str) -> String {
    format!(
        "[destinations.{name}]\nurl = '@APPLICATION@{name}'\nallow_private = true\n{destination}\n\
         [[routes]]\nto = ['{name}']\n{route}\n"
    )
}

/// Moves the destinations in `sections` from the site's application to another server.
fn point_at_server(server: &MockServer, sections: &str) -> String {
    replace_text(
        sections,
        "@APPLICATION@",
        &format!("http://{}/", server.address),
    )
}

/// Panics if `from` is missing, so that a changed guide cannot make a test call a real service.
#[track_caller]
fn replace_text(text: &str, from: &str, to: &str) -> String {
    assert_contains(text, from);
    text.replace(from, to)
}

/// Replaces a guide's value of `url` with the path `/NAME` of the site's application.
#[track_caller]
fn replace_guide_url(config: &str, url: &str, name: &str) -> String {
    replace_text(
        config,
        &format!("\"{url}\""),
        &format!("'@APPLICATION@{name}'\nallow_private = true"),
    )
}

/// Sends SIGHUP, and waits until the configuration is applied.
async fn reload(gateway: &Gateway) {
    const APPLIED_RELOADS_METRIC: &str = "hookgate_reloads_total{result=\"taken\"}";
    let reloads_before = gateway.metric(APPLIED_RELOADS_METRIC).await.unwrap_or(0);
    gateway.signal(Signal::HUP).unwrap();
    gateway
        .until_metric(APPLIED_RELOADS_METRIC, reloads_before + 1)
        .await;
}

fn with_header(mut request: Signed, name: &str, value: &str) -> Signed {
    request
        .headers
        .retain(|(other, _)| !other.eq_ignore_ascii_case(name));
    request.headers.push((name.into(), value.into()));
    request
}

/// Returns an event of `acme/events`. Its ordering key is the first letter of its id.
fn json_event(id: &str, body: &Value) -> Signed {
    with_header(
        event(id, body.to_string().as_bytes()),
        "content-type",
        "application/json",
    )
}

async fn send(gateway: &Gateway, id: &str, body: Value) {
    accept(gateway, &json_event(id, &body)).await;
}

/// Returns the application's requests so far whose first path segment is `name`.
fn requests(site: &AppSite, name: &str) -> Vec<RecordedRequest> {
    let mut requests = site.application.requests();
    requests.retain(|request| request.head.uri.path().split('/').nth(1) == Some(name));
    requests
}

/// Waits until [`requests`] has at least `count` requests, and returns all of them.
async fn until_received(site: &AppSite, name: &str, count: usize) -> Vec<RecordedRequest> {
    let description = format!("{name} receives {count} requests");
    until_within(STEP_TIMEOUT, &description, async || {
        requests(site, name).len() >= count
    })
    .await;
    requests(site, name)
}

fn ids(requests: &[RecordedRequest]) -> Vec<String> {
    requests
        .iter()
        .map(|request| request.header("ce-id"))
        .collect()
}

fn bodies(requests: &[RecordedRequest]) -> Vec<Value> {
    requests
        .iter()
        .map(|request| serde_json::from_slice(&request.body).unwrap())
        .collect()
}

/// Waits until the history has an event in this state at a destination.
async fn until_recorded(site: &AppSite, id: &str, destination: &str, state: &str) {
    let search = format!("history search --state {state} --destination {destination} --json");
    site.until_prints(&search, &format!("\"{id}\"")).await;
}

/// Waits until an event is parked with an error that contains `error`.
async fn until_parked(site: &AppSite, id: &str, error: &str) {
    site.until_prints(&format!("parked show --id {id}"), error)
        .await;
}
