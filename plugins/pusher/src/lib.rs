//! Verifies Pusher Channels webhooks. `X-Pusher-Signature` is the hexadecimal HMAC-SHA256 of the body, keyed with the
//! secret of the app key in `X-Pusher-Key`.
//!
//! An app can have several keys, each with a secret. The plugin tries all configured secrets, so it does not need to
//! know which key each belongs to. The option `key` restricts the accepted values of `X-Pusher-Key`. A delivery is a
//! list of events that have no ids and share one timestamp.

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Signature, Verdict, delivery, source,
    time,
};

struct Pusher;

hookgate_sdk::provider!(Pusher);

impl Provider for Pusher {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        verify()?;
        let time_ms = Json::Body.label("/time_ms");
        Event {
            event_type: Json::Body.only_label("/events", "/name"),
            ordering_key: Json::Body.only_label("/events", "/channel"),
            occurred_at: time_ms.and_then(|text| time::from_millis(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    if let Some(keys) = source::option("key").filter(|keys| !keys.is_empty()) {
        let key = delivery::signature_header("x-pusher-key")?;
        if !keys.split_ascii_whitespace().any(|known| known == key) {
            return Err(Rejection::bad_signature(
                "X-Pusher-Key: not listed in the option key",
            ));
        }
    }
    let header = delivery::signature_header("x-pusher-signature")?;
    Message::new().body().verify_mac(
        MacAlgorithm::HmacSha256,
        "secret",
        [Signature::hex(&header)],
    )
}
