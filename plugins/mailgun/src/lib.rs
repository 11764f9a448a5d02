//! Verifies Mailgun webhooks. The body's `signature` field is the hexadecimal HMAC-SHA256 of its `timestamp` and
//! `token` fields.
//!
//! Current webhooks are JSON. Legacy webhooks and forwarded messages are forms with the same three fields, and are
//! multipart if they have attachments. The rest of the body is not signed, so the manifest sets `signs_nonce`, with
//! which the gateway accepts each signature for one body only.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict, delivery, time,
};

struct Mailgun;

hookgate_sdk::provider!(Mailgun);

/// The result of reading an optional field.
type Text = Result<Option<String>, Rejection>;

impl Provider for Mailgun {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let is_form = delivery::has_content_type("application/x-www-form-urlencoded")
            || delivery::is_form_with_files();
        let (signed_at, event) = if is_form {
            let fields = delivery::fields()?;
            let field = |name: &str| delivery::parameter(&fields, name);
            (verify(field)?, of_form(field))
        } else {
            let signed = |name: &str| Json::Body.text(&["/signature/", name].concat());
            (verify(signed)?, of_json())
        };
        Event {
            signed_at: Some(signed_at),
            ..event
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify(signed: impl Fn(&str) -> Text) -> Result<u64, Rejection> {
    let signature =
        signed("signature")?.ok_or_else(|| Rejection::missing_signature("signature: absent"))?;
    let timestamp =
        signed("timestamp")?.ok_or_else(|| Rejection::missing_signature("timestamp: absent"))?;
    let token = signed("token")?.ok_or_else(|| Rejection::missing_signature("token: absent"))?;
    let signed_at = time::from_seconds(&timestamp)
        .ok_or_else(|| Rejection::malformed("timestamp: not a number of seconds"))?;
    // The signed timestamp and nonce do not describe the event, so deduplication still compares the body.
    Message::new()
        .literal([timestamp, token].concat())
        .verify_mac(
            MacAlgorithm::HmacSha256,
            "secret",
            [Signature::hex(&signature)],
        )?;
    Ok(signed_at)
}

fn of_json() -> Event {
    Event {
        id: Json::Body.id("/event-data/id"),
        event_type: Json::Body.label("/event-data/event"),
        ordering_key: Json::Body.label("/event-data/message/headers/message-id"),
        ..Event::default()
    }
}

fn of_form(field: impl Fn(&str) -> Text) -> Event {
    let label = |name| delivery::label(field(name));
    Event {
        event_type: label("event"),
        ordering_key: label("message-id").or(label("Message-Id")),
        ..Event::default()
    }
}
