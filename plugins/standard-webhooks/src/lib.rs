//! Verifies Standard Webhooks, including the Svix and Finch variants that use other header names.
//! `<id>.<timestamp>.<body>` is signed with HMAC-SHA256 (`v1,<base64>`) or Ed25519 (`v1a,<base64>`).
//!
//! A dot ends the id in the signed content, so the id must not contain a dot followed by a plausible timestamp. The
//! signature header is a space-separated list. One valid signature is enough, and unknown versions are ignored. A
//! source can have the secret, the public key or both. Each retry is signed again with a new timestamp. The sender
//! defines the body, so the event's type, time and ordering key are read from the fields that the specification
//! recommends.

use hookgate_sdk::family::{accepted, options};
use hookgate_sdk::{
    Elements, Event, Json, Key, MacAlgorithm, Message, Provider, Rejection, Signature,
    SignatureScheme, Verdict, delivery, id, source, time, verification,
};

struct StandardWebhooks;

hookgate_sdk::provider!(StandardWebhooks);

/// Header names for the id, timestamp and signature in each variant.
const HEADERS: [[&str; 3]; 3] = [
    ["webhook-id", "webhook-timestamp", "webhook-signature"],
    ["svix-id", "svix-timestamp", "svix-signature"],
    ["finch-event-id", "finch-timestamp", "finch-signature"],
];

impl Provider for StandardWebhooks {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed = Signed::read()?;
        signed.verify()?;
        let key = source::option("ordering_key");
        let occurred_at = Json::Body.first_label(&["/timestamp", "/created_at"]);
        Event {
            id: Some(signed.id),
            event_type: match options::text("event_type") {
                Some(pointer) => Json::Body.first_label(&[&pointer, "/type", "/event_type"]),
                None => Json::Body.first_label(&["/type", "/event_type"]),
            },
            ordering_key: Json::Body.first_label(&[key.as_deref().unwrap_or("/data/id")]),
            signed_at: Some(signed.at),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            response: accepted::response(),
            ..Event::default()
        }
        .accept()
    }
}

/// The values of the id, timestamp and signature headers.
struct Signed {
    id: String,
    timestamp: String,
    /// The timestamp in milliseconds since 1970.
    at: u64,
    signatures: String,
}

impl Signed {
    fn read() -> Result<Self, Rejection> {
        for [id, timestamp, signature] in HEADERS {
            let Some(signatures) = delivery::header(signature)? else {
                continue;
            };
            let timestamp = delivery::signature_header(timestamp)?;
            let at = time::from_seconds(&timestamp)
                .ok_or_else(|| Rejection::malformed("timestamp: not a number of seconds"))?;
            let event = delivery::signature_header(id)?;
            if id::holds_time(&event) {
                return Err(Rejection::malformed(
                    "the id contains a dot followed by a timestamp, which makes the signed content ambiguous",
                ));
            }
            return Ok(Self {
                id: event,
                timestamp,
                at,
                signatures,
            });
        }
        Err(Rejection::missing_signature(
            "header webhook-signature: absent, and so are svix-signature and finch-signature",
        ))
    }

    fn verify(&self) -> Result<(), Rejection> {
        let message = Message::new()
            .literal([self.id.as_str(), ".", &self.timestamp, "."].concat())
            .body();
        let elements = Elements::new(&self.signatures, b' ');
        let asymmetric: Vec<_> = elements
            .with_prefix("v1a,")
            .map(Signature::base64)
            .collect();
        if asymmetric.iter().any(|signature| fits(&message, signature)) {
            return Ok(());
        }
        // Some providers, such as Supabase, separate signatures with a comma and a space.
        let trimmed = |text: &str| Signature::base64(text.strip_suffix(',').unwrap_or(text));
        let symmetric = elements.with_prefix("v1,").map(trimmed);
        let verified = message.verify_mac(MacAlgorithm::HmacSha256, "secret", symmetric);
        verified.map_err(|rejection| match asymmetric.as_slice() {
            [] => rejection,
            _ => Rejection::bad_signature("no signature matches"),
        })
    }
}

fn fits(message: &Message, signature: &Signature) -> bool {
    let key = Key::Named("public_key".into());
    let scheme = SignatureScheme::Ed25519;
    verification::verify_signature(scheme, &key, message.segments(), signature)
}
