//! Verifies Shopify webhooks. `X-Shopify-Hmac-Sha256` is the base64 HMAC-SHA256 of the body, keyed with the app's
//! client secret. No timestamp is signed.
//!
//! The event id is `X-Shopify-Webhook-Id`, which identifies a delivery to one subscription and stays the same across
//! retries. `X-Shopify-Event-Id` is only a fallback: it is shared across topics and subscriptions, so all but the first
//! of those deliveries would be dropped as duplicates. In Shopify's Events preview, the headers have no `X-` prefix.
//! The ordering key is the resource, made of the first part of the topic and the resource's id.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict, delivery, time,
};

struct Shopify;

hookgate_sdk::provider!(Shopify);

impl Provider for Shopify {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        verify()?;
        let topic = label("x-shopify-topic");
        Event {
            id: label("x-shopify-webhook-id").or_else(|| label("x-shopify-event-id")),
            ordering_key: ordering_key(topic.as_deref()),
            occurred_at: label("x-shopify-triggered-at").and_then(|text| time::from_rfc3339(&text)),
            event_type: topic,
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let signature = header("x-shopify-hmac-sha256")?;
    let signature = signature.as_deref().map(Signature::base64);
    Message::new()
        .body()
        .verify_mac(MacAlgorithm::HmacSha256, "secret", signature)
}

/// Reads a header by its `x-` name, and falls back to the name without that prefix.
fn header(name: &str) -> Result<Option<String>, Rejection> {
    match delivery::header(name)? {
        Some(value) => Ok(Some(value)),
        None => delivery::header(name.trim_start_matches("x-")),
    }
}

fn label(name: &str) -> Option<String> {
    delivery::label(header(name))
}

/// Returns a key such as `products/788032119674292922`. It uses the numeric id, which is the only id in a deletion
/// event.
fn ordering_key(topic: Option<&str>) -> Option<String> {
    let id = Json::Body.first_label(&["/id", "/inventory_item_id", "/admin_graphql_api_id"])?;
    Some(match topic.and_then(|topic| topic.split('/').next()) {
        Some(resource) => [resource, &id].join("/"),
        None => id,
    })
}
