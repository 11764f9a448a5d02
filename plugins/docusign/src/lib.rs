//! Verifies DocuSign Connect webhooks. `X-DocuSign-Signature-1`, `-2` and so on each contain the base64 HMAC-SHA256 of
//! the body under one of the account's keys.
//!
//! Any of the signatures may match, because the plugin does not know which key the source has. Events have no id, so
//! one is built from the envelope, the event name and the time.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict, delivery, id, time,
};

struct DocuSign;

hookgate_sdk::provider!(DocuSign);

/// Maximum number of keys in a DocuSign account.
const MAX_KEYS: usize = 100;

impl Provider for DocuSign {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        Message::new()
            .body()
            .verify_mac(MacAlgorithm::HmacSha256, "secret", signatures()?)?;
        let event = Json::Body.label("/event");
        let envelope = Json::Body.first_label(&["/data/envelopeId", "/envelopeId"]);
        let generated = Json::Body.first_label(&["/generatedDateTime"]);
        let parts = [&envelope, &event, &generated].map(Option::as_deref);
        let id = match parts {
            [Some(envelope), Some(event), Some(generated)] => {
                Some(id::joined(&[envelope, event, generated]))
            }
            _ => None,
        };
        Event {
            id,
            event_type: event,
            ordering_key: envelope,
            occurred_at: generated.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn signatures() -> Result<Vec<Signature>, Rejection> {
    let mut signatures = Vec::new();
    for index in 1..=MAX_KEYS {
        let name = ["x-docusign-signature-", &index.to_string()].concat();
        match delivery::header(&name)? {
            Some(text) => signatures.push(Signature::base64(&text)),
            None => break,
        }
    }
    Ok(signatures)
}
