//! Verifies Discord requests. `X-Signature-Ed25519` signs `X-Signature-Timestamp` and the body with the application's
//! key.
//!
//! Webhook events and interactions use the same scheme, and the plugin responds to the PING of each. Discord also sends
//! PINGs with invalid signatures and expects a 401. Interactions have an id and require a response, so the plugin
//! returns a deferred response and leaves the real reply to a consumer.

use hookgate_sdk::{
    Event, Json, Key, Message, Provider, Rejection, Response, Signature, SignatureScheme, Verdict,
    delivery, time,
};

struct Discord;

hookgate_sdk::provider!(Discord);

impl Provider for Discord {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed_at = verify()?;
        let [kind, event, id, channel, guild] =
            Json::Body.labels(["/type", "/event/type", "/id", "/channel_id", "/guild_id"]);
        let kind = kind.unwrap_or_default();
        let response = match (event, kind.as_str()) {
            (Some(event), _) => return occurred(signed_at, event),
            (None, "0") => return Response::empty(204).respond(),
            (None, "1") => return Response::json("{\"type\":1}").respond(),
            (None, _) => deferred(&kind),
        };
        Event {
            id,
            event_type: (!kind.is_empty()).then(|| ["interaction.", &kind].concat()),
            ordering_key: channel.or(guild),
            signed_at: Some(signed_at),
            response: Some(response),
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify() -> Result<u64, Rejection> {
    let header = delivery::signature_header("x-signature-ed25519")?;
    let timestamp = delivery::signature_header("x-signature-timestamp")?;
    Message::new()
        .literal(timestamp.as_str())
        .body()
        .verify_signature(
            SignatureScheme::Ed25519,
            &Key::Named("public_key".into()),
            [Signature::hex(&header)],
        )?;
    time::from_seconds(&timestamp)
        .ok_or_else(|| Rejection::malformed("X-Signature-Timestamp: not a number of seconds"))
}

fn occurred(signed_at: u64, event_type: String) -> Result<Verdict, Rejection> {
    let occurred_at = Json::Body.label("/event/timestamp");
    Event {
        event_type: Some(event_type),
        ordering_key: Json::Body.first_label(&["/event/data/user/id", "/event/data/user_id"]),
        signed_at: Some(signed_at),
        occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
        response: Some(Response::empty(204)),
        ..Event::default()
    }
    .accept()
}

/// Returns the deferred response for an interaction type. Commands and submitted forms show a loading state, components
/// show nothing, and autocomplete gets an empty list of choices.
fn deferred(kind: &str) -> Response {
    Response::json(match kind {
        "3" => "{\"type\":6}",
        "4" => "{\"type\":8,\"data\":{\"choices\":[]}}",
        _ => "{\"type\":5}",
    })
}
