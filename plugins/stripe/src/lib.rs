//! Verifies Stripe webhooks. `Stripe-Signature: t=<seconds>,v1=<hex>` signs `<t>.<body>` with HMAC-SHA256.
//!
//! During a secret rotation there are several `v1` signatures, and any of them may match. `v0` is a fake signature for
//! tests. The secret is used verbatim, including the `whsec_` prefix. Each retry is signed again with a new `t`.
//!
//! The ordering key is the object that the event is about, not the customer. Updates to one subscription or invoice
//! overwrite each other, but a customer's different objects do not need to wait for each other.

use hookgate_sdk::{
    Elements, Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict,
    delivery, time,
};

struct Stripe;

hookgate_sdk::provider!(Stripe);

impl Provider for Stripe {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed_at = verify()?;
        let created = Json::Body.label("/created");
        Event {
            id: Json::Body.id("/id"),
            event_type: Json::Body.label("/type"),
            ordering_key: Json::Body.first_label(&["/data/object/id", "/related_object/id"]),
            signed_at: Some(signed_at),
            occurred_at: created
                .and_then(|text| time::from_seconds(&text).or_else(|| time::from_rfc3339(&text))),
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify() -> Result<u64, Rejection> {
    let header = delivery::signature_header("stripe-signature")?;
    let elements = Elements::new(&header, b',');
    let text = elements
        .value("t")
        .map_err(|_| Rejection::malformed("Stripe-Signature: t has two different values"))?
        .ok_or_else(|| Rejection::missing_signature("Stripe-Signature: t is missing"))?;
    let signed_at = time::from_seconds(text)
        .ok_or_else(|| Rejection::malformed("Stripe-Signature: t is not a number of seconds"))?;
    let signatures = elements.values("v1").map(Signature::hex);
    Message::new()
        .literal(text)
        .literal(".")
        .body()
        .verify_mac(MacAlgorithm::HmacSha256, "secret", signatures)?;
    Ok(signed_at)
}
