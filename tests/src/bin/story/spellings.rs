//! Scenario: the same JSON value is serialized in four ways, and each signature covers the exact bytes sent.

use std::net::SocketAddr;

use bytes::Bytes;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign::now;
use hookgate_tests::wait::Failure;
use http::{HeaderMap, StatusCode};
use serde_json::Value;

use crate::naive;
use crate::stage::{Environment, SIGNATURE_HEADER, TIMESTAMP_HEADER, signature, signed_delivery};
use crate::table::Row;

pub const ROW: Row<4> = Row {
    title: "Four serializations of the same JSON",
    setting: "The provider sends the same JSON value four times: compact, with spaces, with `100.50` instead of `100.5`, and with\n\
        `\\u00e9` instead of `é`. Each signature covers the exact bytes that are sent. The results are HTTP status codes.",
    approaches: [
        (
            "naive: verify re-serialized JSON",
            "2xx, 401, 401, 401 (200)",
        ),
        ("correct: verify the raw bytes", "2xx, 2xx, 2xx, 2xx (200)"),
        ("correct: signed 10 minutes ago", "401"),
        ("correct: a truncated signature", "rejected without a crash"),
    ],
};

const BODY_FORMATS: [&str; 4] = [
    r#"{"amount":100.5,"id":"paid-1","key":"café"}"#,
    r#"{"amount": 100.5, "id": "paid-1", "key": "café"}"#,
    r#"{"amount":100.50,"id":"paid-1","key":"café"}"#,
    r#"{"amount":100.5,"id":"paid-1","key":"caf\u00e9"}"#,
];

pub async fn run_scenario(stage: &Environment) -> Result<[String; 4], Failure> {
    let endpoint = naive::endpoint(async |headers, body| verify_parsed(&headers, &body)).await?;
    let site = stage.site("spellings").await?;
    let gateway = site.gateway.ingress;
    let deliveries = BODY_FORMATS.map(|body| signed_delivery(body, now()));
    let naive_statuses = send_for_statuses(endpoint, &deliveries).await?;
    let gateway_statuses = send_for_statuses(gateway, &deliveries).await?;
    let expired_status =
        send_for_statuses(gateway, &[signed_delivery(BODY_FORMATS[0], now() - 600)]).await?;

    let mut truncated_delivery = deliveries[0].clone();
    for (_, value) in truncated_delivery
        .headers
        .iter_mut()
        .filter(|(name, _)| name == SIGNATURE_HEADER)
    {
        value.truncate(32);
    }
    let truncated_result = match &*send_for_statuses(gateway, &[truncated_delivery]).await? {
        "401" => "rejected without a crash (401)".to_owned(),
        other => other.to_owned(),
    };
    site.send(&serde_json::json!({"id": "after-the-cut"}))
        .await?;
    Ok([
        naive_statuses,
        gateway_statuses,
        expired_status,
        truncated_result,
    ])
}

/// Verifies the signature against re-serialized JSON, like a handler whose framework has already parsed the body.
fn verify_parsed(headers: &HeaderMap, body: &Bytes) -> StatusCode {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let parsed: Value = serde_json::from_slice(body).unwrap_or_default();
    let timestamp = header(TIMESTAMP_HEADER).unwrap_or_default();
    if header(SIGNATURE_HEADER) == Some(&signature(timestamp, parsed.to_string().as_bytes())) {
        StatusCode::OK
    } else {
        StatusCode::UNAUTHORIZED
    }
}

/// Sends the deliveries and returns their statuses. A provider treats all 2xx codes alike, so the exact codes go in
/// parentheses, where they are not compared.
async fn send_for_statuses(to: SocketAddr, deliveries: &[Signed]) -> Result<String, Failure> {
    let mut provider = Connection::to(to);
    let mut status_texts = Vec::new();
    let mut successes = Vec::new();
    for delivery in deliveries {
        let response = provider.deliver(delivery).await?;
        if response.is_success() {
            status_texts.push("2xx".to_owned());
            successes.push(response.status.to_string());
        } else {
            status_texts.push(response.status.to_string());
        }
    }
    successes.dedup();
    Ok(if successes.is_empty() {
        status_texts.join(", ")
    } else {
        format!("{} ({})", status_texts.join(", "), successes.join(", "))
    })
}
