//! Verifies Mandrill (Mailchimp Transactional) webhooks. `X-Mandrill-Signature` is the base64 HMAC-SHA1 of the URL
//! followed by the sorted form parameters.
//!
//! The form field `mandrill_events` is a JSON array of events. All events of a message share its `_id`, so events have
//! no unique id. Mandrill sends HEAD to check that the URL exists.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Response, Signature, Verdict,
    delivery, time,
};

struct Mandrill;

hookgate_sdk::provider!(Mandrill);

impl Provider for Mandrill {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        if delivery::method() == "HEAD" {
            return Response::empty(200).respond();
        }
        verify()?;
        let events = delivery::form_label("mandrill_events")
            .map_or_else(|| Json::Text(String::new()), Json::Text);
        let occurred_at = events.only_label("", "/ts");
        Event {
            event_type: events.only_label("", "/event"),
            ordering_key: events.only_label("", "/_id"),
            occurred_at: occurred_at.and_then(|text| time::from_seconds(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let header = delivery::signature_header("x-mandrill-signature")?;
    if !delivery::has_content_type("application/x-www-form-urlencoded") {
        return Err(Rejection::malformed("the body is not a form"));
    }
    let mut signed = delivery::called_url()?.into_bytes();
    for pair in delivery::sorted_form() {
        signed.extend(pair.name);
        signed.extend(pair.value);
    }
    let message = Message::new().literal(signed);
    message.verify_mac(
        MacAlgorithm::HmacSha1,
        "secret",
        [Signature::base64(&header)],
    )?;
    message.content();
    Ok(())
}
