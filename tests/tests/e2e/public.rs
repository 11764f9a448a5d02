//! Reproduces webhook problems that other projects have reported publicly, by signing each report's events again and
//! sending them to the real binary.
//!
//! Afterwards, the queue must contain the events that the receivers in the report needed.

mod batches;
mod handshakes;
mod identity;
mod json;
mod library;
mod misconfigurations;
mod pings;
mod query;
mod rejection_log;
mod rotation;
mod secrets;
mod unusual_requests;

use data_encoding::BASE64;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign::hmac_sha256_hex;
use hookgate_tests::site::Site;
use serde_json::Value;

use crate::setup;

/// A secret for providers that accept any text as a secret.
const KEY: &str = "a-key-of-more-than-16-bytes";

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// One test case: a source for a provider, and the deliveries that the provider sends to it.
struct Row {
    /// The public report that the case is based on.
    from: &'static str,
    /// The source's name.
    source: &'static str,
    plugin: &'static str,
    secrets: Vec<(&'static str, Vec<u8>)>,
    lines: &'static str,
    /// Deliveries of distinct events, each of which must end up in the queue.
    deliveries: Vec<Signed>,
}

fn site() -> Site {
    Site::new(&setup::base_config())
}

/// Returns a JSON POST request to a source.
fn post(source: &str, headers: &[(&str, &str)], body: &str) -> Signed {
    let headers = [&[JSON], headers].concat();
    Signed::post(&format!("acme/{source}"), &headers, body.to_owned())
}

/// Returns a JSON POST request with the body's hexadecimal HMAC in the header `header`.
fn post_hex(source: &str, header: &str, key: &str, body: &[u8]) -> Signed {
    let headers = [JSON, (header, &*hmac_sha256_hex(key, &[body]))];
    Signed::post(&format!("acme/{source}"), &headers, body.to_owned())
}

/// Returns a signed GitHub delivery with this id and body.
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
    let queued_messages = gateway.queued_events().await;
    let source = format!("/acme/{source}");
    queued_messages
        .into_iter()
        .filter(|event| event["attributes"]["ce-source"] == source.as_str())
        .collect()
}

/// Returns the parsed `hookgate` attribute of a message.
fn context(message: &Value) -> Value {
    let context = message["attributes"]["hookgate"].as_str();
    serde_json::from_str(context.unwrap_or_default()).unwrap()
}

/// Decodes a message's body to the bytes that the provider sent.
fn body(message: &Value) -> Vec<u8> {
    let text = message["body"].as_str().unwrap_or_default();
    match context(message)["encoding"].as_str() {
        Some("empty") => Vec::new(),
        Some("base64") => BASE64.decode(text.as_bytes()).unwrap(),
        _ => text.as_bytes().to_vec(),
    }
}

/// Sends the deliveries of all rows to one gateway. Panics with a list of the rows whose events are not all in the
/// queue.
async fn assert_all_queued(rows: &[Row]) {
    let mut site = site();
    for row in rows {
        let secrets = row.secrets.iter().map(|(name, value)| (*name, &**value));
        let secrets: Vec<_> = secrets.collect();
        site = site.source(row.source, row.plugin, &secrets, row.lines);
    }
    let gateway = site.serve().await;
    let mut failures = Vec::new();
    for row in rows {
        let mut responses = Vec::new();
        for delivery in &row.deliveries {
            let response = gateway.send(delivery).await;
            responses.push((response.status, response.duplicate, response.body));
        }
        let queued_count = messages(&gateway, row.source).await.len();
        let sent_count = row.deliveries.len();
        if queued_count != sent_count {
            let source = row.source;
            let citation = row.from;
            failures.push(format!(
                "{source} ({citation}): {queued_count} of {sent_count}; answered {responses:?}"
            ));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    gateway.terminate().await.unwrap();
}

impl Row {
    /// Creates a row whose source is named after its plugin and has one secret.
    fn new(
        from: &'static str,
        plugin: &'static str,
        secret: &str,
        deliveries: Vec<Signed>,
    ) -> Self {
        Self {
            from,
            source: plugin,
            plugin,
            secrets: vec![("secret", secret.into())],
            lines: "",
            deliveries,
        }
    }
}

/// Starts a gateway with the `hmac` source `s`, which has additional configuration lines.
async fn hmac_gateway(lines: &str) -> (Site, Gateway) {
    let lines = format!("options.header = \"X-Sig\"\noptions.id = \"json:/id\"\n{lines}");
    let site = site().source("s", "hmac", &[("secret", KEY.as_bytes())], &lines);

    let gateway = site.serve().await;
    (site, gateway)
}
