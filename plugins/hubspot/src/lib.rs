//! Verifies HubSpot webhooks. HubSpot has three signature versions, all keyed with the app's client secret. By default
//! only v3 is accepted.
//!
//! v3 is the base64 HMAC-SHA256 of the method, URL, body and timestamp (in milliseconds). v1 is the plain SHA-256 of
//! the secret and the body, and v2 is that of the secret, method, URL and body. These two allow length extension
//! attacks and sign no timestamp, so they require the option `older_signatures`. HubSpot decodes some percent-escapes
//! in the URL before signing, so the plugin tries both the original and the decoded URL.
//!
//! A delivery is a list of events. `eventId` is not unique, so each event's id also includes its subscription and time.
//! The delivery's id combines the ids of all its events.

mod url;

use hookgate_sdk::family::{cut, options};
use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Segment, Signature, Verdict, delivery,
    time,
};

struct HubSpot;

hookgate_sdk::provider!(HubSpot);

impl Provider for HubSpot {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed_at = match delivery::header("x-hubspot-signature-v3")? {
            Some(signature) => Some(verify_v3(&signature)?),
            None if takes_older()? => verify_older().map(|()| None)?,
            None => {
                return Err(Rejection::missing_signature(
                    "X-HubSpot-Signature-v3: absent; set older_signatures to accept v1 and v2",
                ));
            }
        };
        let occurred_at = Json::Body.only_label("", "/occurredAt");
        Event {
            id: Json::Body.id_of_each("", ["/eventId", "/subscriptionId", "/occurredAt"]),
            event_type: Json::Body.only_label("", "/subscriptionType"),
            ordering_key: Json::Body.only_label("", "/objectId"),
            signed_at,
            occurred_at: occurred_at.and_then(|text| time::from_millis(&text)),
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify_v3(signature: &str) -> Result<u64, Rejection> {
    let timestamp = delivery::signature_header("x-hubspot-request-timestamp")?;
    let signed_at = time::from_millis(&timestamp).ok_or_else(|| {
        Rejection::malformed("X-HubSpot-Request-Timestamp: not a number of milliseconds")
    })?;
    let called = delivery::called_url()?;
    cut::check_behind_url(&called)?;
    let verify = |url: &str| {
        Message::new()
            .segment(Segment::Method)
            .literal(url)
            .body()
            .literal(timestamp.as_str())
            .verify_mac(
                MacAlgorithm::HmacSha256,
                "secret",
                [Signature::base64(signature)],
            )
    };
    verify(&called).or_else(|_| verify(&url::decoded(&called)))?;
    Ok(signed_at)
}

fn takes_older() -> Result<bool, Rejection> {
    options::flag("older_signatures")
}

fn verify_older() -> Result<(), Rejection> {
    let signature = delivery::signature_header("x-hubspot-signature")?;
    let version = delivery::signature_header("x-hubspot-signature-version")?;
    let secret = Message::new().segment(Segment::Secret("secret".into()));
    let message = match version.as_str() {
        "v1" => secret.body(),
        "v2" => {
            let called = delivery::called_url()?;
            cut::check_behind_url(&called)?;
            secret.segment(Segment::Method).literal(called).body()
        }
        _ => {
            return Err(Rejection::missing_signature(
                "X-HubSpot-Signature-Version: unknown",
            ));
        }
    };
    message.verify_mac(MacAlgorithm::Sha256, "secret", [Signature::hex(&signature)])
}
