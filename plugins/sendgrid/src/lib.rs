//! Verifies SendGrid's Event Webhook. `X-Twilio-Email-Event-Webhook-Signature` is the ECDSA P-256 signature (DER, in
//! base64) of the timestamp header and the body. SendGrid displays the public key.
//!
//! The body ends in CR LF, which is part of the signed content. It is a list of events, and the delivery's id combines
//! their ids.

use hookgate_sdk::{
    Event, Json, Key, Message, Provider, Rejection, Signature, SignatureScheme, Verdict, delivery,
    time,
};

struct SendGrid;

hookgate_sdk::provider!(SendGrid);

impl Provider for SendGrid {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed_at = verify()?;
        let occurred_at = Json::Body.only_label("", "/timestamp");
        Event {
            id: Json::Body.id_of_each("", ["/sg_event_id"]),
            event_type: Json::Body.only_label("", "/event"),
            ordering_key: Json::Body.only_label("", "/sg_message_id"),
            signed_at: Some(signed_at),
            occurred_at: occurred_at.and_then(|text| time::from_seconds(&text)),
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify() -> Result<u64, Rejection> {
    let header = delivery::signature_header("x-twilio-email-event-webhook-signature")?;
    let timestamp = delivery::signature_header("x-twilio-email-event-webhook-timestamp")?;
    let signed_at = time::from_seconds(&timestamp)
        .ok_or_else(|| Rejection::malformed("timestamp: not a number of seconds"))?;
    Message::new().literal(timestamp).body().verify_signature(
        SignatureScheme::EcdsaP256Sha256Der,
        &Key::Named("public_key".into()),
        [Signature::base64(&header)],
    )?;
    Ok(signed_at)
}
