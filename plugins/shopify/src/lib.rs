//! Verifies Shopify webhooks. `X-Shopify-Hmac-Sha256` is the base64 HMAC-SHA256 of the body, keyed with the app's
//! client secret. No timestamp is signed.
//!
//! The event id is `X-Shopify-Webhook-Id`, which identifies a delivery to one subscription and stays the same across
//! retries. `X-Shopify-Event-Id` is only a fallback: it is shared across topics and subscriptions, so all but the first
//! of those deliveries would be dropped as duplicates. In Shopify's Events preview, the headers have no `X-` prefix.
//! The ordering key is the resource, made of the first part of the topic and the resource's id. An Event has
//! the same key as the webhooks of its resource, so an app can subscribe to both.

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
            ordering_key: webhook_key(topic.as_deref()).or_else(|| event_key(topic.as_deref()?)),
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
fn webhook_key(topic: Option<&str>) -> Option<String> {
    let id = Json::Body.first_label(&["/id", "/inventory_item_id", "/admin_graphql_api_id"])?;
    Some(match topic.and_then(|topic| topic.split('/').next()) {
        Some(resource) => [resource, &id].join("/"),
        None => id,
    })
}

/// Returns the key of an Event. For the topic `DraftOrder`, `query_variables.draftOrderId` has an id such as
/// `gid://shopify/DraftOrder/7`, and the key is `draft_orders/7`.
fn event_key(topic: &str) -> Option<String> {
    let (initial, rest) = topic.split_at_checked(1)?;
    let pointer = [
        "/query_variables/",
        &initial.to_ascii_lowercase(),
        rest,
        "Id",
    ]
    .concat();
    let global_id = Json::Body
        .first_label(&[&pointer])
        .or_else(|| label("x-shopify-resource-id"))?;
    let id = global_id.rsplit('/').next()?;
    Some([&webhook_resource(topic), id].join("/"))
}

/// Converts an Event's topic to the name that webhook topics use for the resource: the plural, in snake case.
fn webhook_resource(topic: &str) -> String {
    let mut name = String::new();
    for letter in topic.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    match name.as_str() {
        "shop" => name,
        "company" => "companies".into(),
        _ => name + "s",
    }
}
