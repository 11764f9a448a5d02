//! Situations that others reported in public: each report's own events, signed anew, against the real binary.
//!
//! What stands in the queue afterwards is what the report's receivers would have needed.

#![allow(
    clippy::unwrap_used,
    reason = "what helps a test fails as loudly as the test"
)]

mod batches;
mod causes;
mod handshakes;
mod identity;
mod json;
mod library;
mod pings;
mod query;
mod rotation;
mod secrets;
mod shapes;

use data_encoding::BASE64;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Answer, Connection, Signed};
use hookgate_tests::sign::hmac_sha256_hex;
use hookgate_tests::site::Site;
use serde_json::Value;

use crate::world;

/// A secret for whoever takes any.
const KEY: &str = "a-key-of-more-than-16-bytes";

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// A source of a provider's and what the provider sends to it.
struct Row {
    /// The public report that it stems from.
    from: &'static str,
    /// The source's name.
    source: &'static str,
    plugin: &'static str,
    secrets: Vec<(&'static str, Vec<u8>)>,
    lines: &'static str,
    /// Different events, each of which has to stand in the queue.
    deliveries: Vec<Signed>,
}

fn site() -> Site {
    Site::new(&world::head()).unwrap()
}

async fn start(site: &Site) -> Gateway {
    let started = site.start().await;
    started.unwrap_or_else(|error| panic!("no start: {error}"))
}

/// Seconds since 1970, as text.
fn now() -> String {
    (SystemClock.wall_ms() / 1000).to_string()
}

async fn deliver(gateway: &Gateway, delivery: &Signed) -> Answer {
    let mut connection = Connection::to(gateway.ingress);
    connection.deliver(delivery).await.unwrap()
}

/// Returns a POST of JSON to a source.
fn post(source: &str, headers: &[(&str, &str)], body: &str) -> Signed {
    let headers = [&[JSON], headers].concat();
    Signed::post(&format!("acme/{source}"), &headers, body.to_owned())
}

/// Returns a POST of JSON with its HMAC in hexadecimal in a header.
fn post_hex(source: &str, header: &str, key: &str, body: &[u8]) -> Signed {
    let headers = [JSON, (header, &*hmac_sha256_hex(key, &[body]))];
    Signed::post(&format!("acme/{source}"), &headers, body.to_owned())
}

/// Returns a delivery of GitHub's with an id and this body.
fn github(source: &str, key: &str, id: &str, body: &str) -> Signed {
    let signature = format!("sha256={}", hmac_sha256_hex(key, &[body.as_bytes()]));
    let headers = [
        ("X-GitHub-Delivery", id),
        ("X-Hub-Signature-256", &*signature),
    ];
    post(source, &headers, body)
}

/// Returns the messages of one source.
async fn messages(gateway: &Gateway, source: &str) -> Vec<Value> {
    let all = gateway.events().await.unwrap();
    let source = format!("/acme/{source}");
    all.into_iter()
        .filter(|event| event["attributes"]["ce-source"] == source.as_str())
        .collect()
}

/// Returns what a message says of its delivery.
fn context(message: &Value) -> Value {
    let context = message["attributes"]["hookgate"].as_str();
    serde_json::from_str(context.unwrap_or_default()).unwrap()
}

/// Returns the body as the provider sent it.
fn body(message: &Value) -> Vec<u8> {
    let text = message["body"].as_str().unwrap_or_default();
    match context(message)["encoding"].as_str() {
        Some("empty") => Vec::new(),
        Some("base64") => BASE64.decode(text.as_bytes()).unwrap(),
        _ => text.as_bytes().to_vec(),
    }
}

/// Delivers every row to one gateway. Panics with the rows of which an event is missing in the queue.
async fn each_is_in_the_queue(rows: &[Row]) {
    let mut site = site();
    for row in rows {
        let secrets = row.secrets.iter().map(|(name, value)| (*name, &**value));
        let secrets: Vec<_> = secrets.collect();
        site = site
            .source(row.source, row.plugin, &secrets, row.lines)
            .unwrap();
    }
    let gateway = start(&site).await;
    let mut wrong = Vec::new();
    for row in rows {
        let mut answers = Vec::new();
        for delivery in &row.deliveries {
            let answer = deliver(&gateway, delivery).await;
            answers.push((answer.status, answer.duplicate, answer.body));
        }
        let found = messages(&gateway, row.source).await.len();
        let sent = row.deliveries.len();
        if found != sent {
            let (source, from) = (row.source, row.from);
            wrong.push(format!(
                "{source} ({from}): {found} of {sent}; answered {answers:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    gateway.terminate().await.unwrap();
}
