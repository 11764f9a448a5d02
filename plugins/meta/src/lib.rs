//! Verifies Meta's Graph webhooks (Facebook, Messenger, Instagram, WhatsApp). `X-Hub-Signature-256` is the hexadecimal
//! HMAC-SHA256 of the body, keyed with the app secret.
//!
//! A GET with the operator's `hub.verify_token` is a handshake, and the response echoes `hub.challenge`. A delivery can
//! contain many changes, but it only gets an event id if it contains a single message or a single status. Status
//! updates and deletions reuse the message's id, so their event id also includes the status. The ordering key is the
//! sender.

use hookgate_sdk::{
    Event, Json, JsonValue, MacAlgorithm, Message, Provider, Rejection, Response, Signature,
    Verdict, delivery, id, time, verification,
};

struct Meta;

hookgate_sdk::provider!(Meta);

impl Provider for Meta {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        if delivery::method() == "GET" {
            return subscription();
        }
        verify()?;
        let event = match change() {
            Some(change) => of_change(&change),
            None => Event::default(),
        };
        Event {
            event_type: event.event_type.or(Json::Body.label("/object")),
            ..event
        }
        .accept()
    }
}

fn subscription() -> Result<Verdict, Rejection> {
    let token = delivery::query("hub.verify_token")?;
    verification::check_token("verify_token", "hub.verify_token", token.as_deref())?;
    let challenge = delivery::query("hub.challenge")?
        .ok_or_else(|| Rejection::malformed("hub.challenge: absent"))?;
    Response::text(challenge).respond()
}

fn verify() -> Result<(), Rejection> {
    let header = delivery::signature_header("x-hub-signature-256")?;
    let signature = header.strip_prefix("sha256=").map(Signature::hex);
    Message::new()
        .body()
        .verify_mac(MacAlgorithm::HmacSha256, "secret", signature)
}

/// Returns the change if the delivery has exactly one entry with exactly one change.
fn change() -> Option<Json> {
    let several = |list: &str| {
        let second = Json::Body.value(&[list, "/1"].concat());
        matches!(second, Ok(Some(_)))
    };
    if several("/entry") {
        return None;
    }
    for list in ["/entry/0/changes", "/entry/0/messaging", "/entry/0/standby"] {
        let only = Json::Body.value(&[list, "/0"].concat());
        if let Ok(Some(JsonValue::Raw(change))) = only {
            return (!several(list)).then_some(Json::Text(change));
        }
    }
    None
}

fn of_change(change: &Json) -> Event {
    let event_type = change.label("/field");
    let event = match (
        only(change, "/value/messages"),
        only(change, "/value/statuses"),
    ) {
        (Some(message), None) => of_message(&message),
        (None, Some(status)) => of_status(&status),
        _ => Event {
            id: of_messaging(change),
            ordering_key: change.first_label(&["/sender/id", "/value/from/id"]),
            ..Event::default()
        },
    };
    Event {
        event_type,
        ..event
    }
}

/// Builds an event id from the message id and its state, because the deletion of a message reuses the message's id.
fn of_messaging(change: &Json) -> Option<String> {
    let flag = |pointer: &str| change.label(pointer).as_deref() == Some("true");
    let message = change.first_label(&["/message/mid"])?;
    let kind = match () {
        () if flag("/message/is_deleted") => "deleted",
        () if flag("/message/is_echo") => "echo",
        () => "sent",
    };
    Some(id::joined(&[message.as_str(), kind]))
}

/// Returns the object if the array has exactly one. Other Meta products put other types at these paths, so a type
/// mismatch is not an error.
fn only(change: &Json, list: &str) -> Option<Json> {
    let mut objects = change.objects(list).unwrap_or_default();
    let first = objects.pop()?;
    objects.is_empty().then_some(first)
}

fn of_message(message: &Json) -> Event {
    let sent_at = message.label("/timestamp");
    Event {
        id: message.label("/id"),
        ordering_key: message.label("/from"),
        occurred_at: sent_at.and_then(|text| time::from_seconds(&text)),
        ..Event::default()
    }
}

fn of_status(status: &Json) -> Event {
    let message_id = status.label("/id");
    let status_name = status.label("/status");
    Event {
        id: message_id
            .zip(status_name)
            .map(|(message_id, status_name)| id::joined(&[message_id, status_name])),
        ordering_key: status.label("/recipient_id"),
        ..Event::default()
    }
}
