//! Verifies Xero webhooks. `x-xero-signature` is the base64 HMAC-SHA256 of the body, keyed with the webhook key.
//!
//! Xero tests signature verification by sending deliveries without events, some with invalid signatures. It expects an
//! empty 200 for the valid ones and 401 for the others. Events have a sequence number but no id. The ordering key is
//! the resource.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Response, Signature, Verdict,
    delivery, time,
};

struct Xero;

hookgate_sdk::provider!(Xero);

impl Provider for Xero {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        verify()?;
        if matches!(Json::Body.value("/events/0"), Ok(None)) {
            return Response::empty(200).respond();
        }
        let occurred_at = Json::Body.only_label("/events", "/eventDateUtc");
        Event {
            event_type: event_type(),
            ordering_key: Json::Body.only_label("/events", "/resourceId"),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            sequence: Json::Body.first_label(&["/lastEventSequence"]),
            response: Some(Response::empty(200)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let header = delivery::signature_header("x-xero-signature")?;
    Message::new().body().verify_mac(
        MacAlgorithm::HmacSha256,
        "secret",
        [Signature::base64(&header)],
    )
}

/// Returns the event type, such as `CONTACT.Create`.
fn event_type() -> Option<String> {
    let category = Json::Body.only_label("/events", "/eventCategory");
    let kind = Json::Body.only_label("/events", "/eventType");
    let (category, kind) = category.zip(kind)?;
    Some([category, kind].join("."))
}
