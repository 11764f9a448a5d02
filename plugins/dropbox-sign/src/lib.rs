//! Verifies Dropbox Sign (HelloSign) callbacks. The multipart field `json` contains a document whose `event.event_hash`
//! is the hexadecimal HMAC-SHA256 of `event_time` and `event_type`, keyed with the account's API key.
//!
//! Nothing else is signed, so consumers should fetch important data from the API. Two events of the same type in the
//! same second have the same hash, so the event id also includes the ids of the signature request and the signature. It
//! has the time and the type instead of the hash, which would let a reader forge events.
//! Dropbox Sign requires a specific text in the response.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Response, Signature, Verdict,
    delivery, id, time,
};

struct DropboxSign;

hookgate_sdk::provider!(DropboxSign);

impl Provider for DropboxSign {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let document = document()?;
        let hash = document
            .text("/event/event_hash")?
            .ok_or_else(|| Rejection::missing_signature("event_hash: absent"))?;
        let event_time = document.required_text("/event/event_time")?;
        let event_type = document.required_text("/event/event_type")?;
        // The time and the type are signed without a separator, so the boundary between them must be unambiguous.
        if time::from_seconds(&event_time).is_none()
            || event_type.starts_with(|first: char| first.is_ascii_digit())
        {
            return Err(Rejection::malformed(
                "event_time: not a number of seconds, or event_type begins with a digit",
            ));
        }
        Message::new()
            .literal([event_time.as_str(), &event_type].concat())
            .verify_mac(MacAlgorithm::HmacSha256, "secret", [Signature::hex(&hash)])?;
        let request = document.label("/signature_request/signature_request_id");
        let signature = document.label("/event/event_metadata/related_signature_id");
        let named = |part: &Option<String>| part.clone().unwrap_or_default();
        Event {
            id: Some(id::joined(&[
                &event_time,
                &event_type,
                &named(&request),
                &named(&signature),
            ])),
            event_type: Some(event_type),
            ordering_key: request,
            occurred_at: time::from_seconds(&event_time),
            response: Some(Response::text("Hello API Event Received")),
            ..Event::default()
        }
        .accept()
    }
}

fn document() -> Result<Json, Rejection> {
    if delivery::is_form_with_files()
        || delivery::has_content_type("application/x-www-form-urlencoded")
    {
        let absent = || Rejection::malformed("field json: absent");
        return delivery::field("json")?.map(Json::Text).ok_or_else(absent);
    }
    Ok(Json::Body)
}
