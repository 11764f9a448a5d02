//! Verifies Mercado Pago webhooks. `x-signature: ts=<time>,v1=<hex>` is an HMAC-SHA256 over the query parameter
//! `data.id`, the header `x-request-id` and the time. The body is not signed.
//!
//! If `data.id` or `x-request-id` is absent, it is omitted from the signed content. Neither may contain a semicolon,
//! which is the delimiter. The provider's documentation converts `data.id` to lower case but its library does not, so
//! the plugin tries both. The two also disagree on whether the time is in seconds or milliseconds, so its age is not
//! checked.

use hookgate_sdk::{
    Elements, Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict,
    delivery, time,
};

struct MercadoPago;

hookgate_sdk::provider!(MercadoPago);

impl Provider for MercadoPago {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let data_id = delivery::query("data.id")?;
        verify(data_id.as_deref())?;
        let occurred_at = Json::Body.first_label(&["/date_created"]);
        Event {
            id: Json::Body.id("/id"),
            event_type: Json::Body.first_label(&["/action", "/type"]),
            ordering_key: data_id,
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify(data_id: Option<&str>) -> Result<(), Rejection> {
    let header = delivery::signature_header("x-signature")?;
    let elements = Elements::new(&header, b',');
    let timestamp = elements
        .value("ts")
        .map_err(|_| Rejection::malformed("x-signature: ts has two different values"))?
        .ok_or_else(|| Rejection::missing_signature("x-signature: ts is missing"))?;
    if !timestamp.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Rejection::malformed("x-signature: ts is not a number"));
    }
    let request_id = delivery::header("x-request-id")?;
    let is_unambiguous = |value: &str| {
        value
            .bytes()
            .any(|byte| byte == b';' || byte.is_ascii_control())
    };
    if data_id.is_some_and(is_unambiguous) || request_id.as_deref().is_some_and(is_unambiguous) {
        return Err(Rejection::malformed(
            "data.id or x-request-id: contains a semicolon or control character",
        ));
    }
    let verify = |data_id: Option<&str>| {
        Message::new()
            .literal(signed(data_id, request_id.as_deref(), timestamp))
            .verify_mac(
                MacAlgorithm::HmacSha256,
                "secret",
                elements.values("v1").map(Signature::hex),
            )
    };
    let lower = data_id.map(str::to_ascii_lowercase);
    verify(data_id).or_else(|_| verify(lower.as_deref()))
}

fn signed(data_id: Option<&str>, request_id: Option<&str>, timestamp: &str) -> String {
    let mut signed = String::new();
    let named = [
        ("id:", data_id),
        ("request-id:", request_id),
        ("ts:", Some(timestamp)),
    ];
    for (name, value) in named {
        if let Some(value) = value {
            signed.extend([name, value, ";"]);
        }
    }
    signed
}
