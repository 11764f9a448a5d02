//! Verifies eBay notifications. `X-EBAY-SIGNATURE` is a base64-encoded JSON object whose `signature` signs the body
//! with ECDSA and SHA-1.
//!
//! The object's `kid` identifies a key that only an eBay API client can fetch, so the operator must configure the key.
//! The response to a GET with `challenge_code` is the SHA-256 of that code, the verification token and the endpoint
//! URL.

use hookgate_sdk::{
    Encoding, Event, Json, Key, MacAlgorithm, Message, Part, Provider, Rejection, Response,
    Segment, Signature, Verdict, delivery, encode, time, verification,
};

const HEADER: &str = "x-ebay-signature";
const TOKEN: &str = "verification_token";

struct Ebay;

hookgate_sdk::provider!(Ebay);

impl Provider for Ebay {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        if delivery::method() == "GET"
            && let Some(code) = delivery::query("challenge_code")?
        {
            return answer(code);
        }
        verify()?;
        let [topic, date, user] = Json::Body.texts([
            "/metadata/topic",
            "/notification/eventDate",
            "/notification/data/userId",
        ]);
        Event {
            id: Json::Body.id("/notification/notificationId"),
            event_type: delivery::label(topic),
            ordering_key: delivery::label(user),
            occurred_at: delivery::label(date).and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let header = delivery::signature_header(HEADER)?;
    let text =
        encode::from_base64(header.as_bytes()).and_then(|bytes| String::from_utf8(bytes).ok());
    let [Some(signature), key_id] =
        Json::Text(text.unwrap_or_default()).labels(["/signature", "/kid"])
    else {
        return Err(Rejection::missing_signature(
            [
                HEADER,
                ": not base64-encoded JSON that contains a signature",
            ]
            .concat(),
        ));
    };
    let (key, signature) = (
        Key::Named("public_key".into()),
        Signature::base64(&signature),
    );
    if verification::verify_signature_by_name(
        "ecdsa-p256-sha1-der",
        &key,
        &[Segment::Body],
        &signature,
    ) {
        return Ok(());
    }
    let reason = "the signature matches no value of public_key; the key id in the delivery is ";
    Err(Rejection::bad_signature(
        [reason, &key_id.unwrap_or_default()].concat(),
    ))
}

fn answer(code: String) -> Result<Verdict, Rejection> {
    encode::check_challenge("challenge_code", &code)?;
    let digest = Message::new()
        .literal(code)
        .segment(Segment::Secret(TOKEN.into()))
        .segment(Segment::ExternalUrl)
        .into_mac(MacAlgorithm::Sha256, TOKEN, Encoding::Hex);
    let parts = vec![
        Part::Bytes(b"{\"challengeResponse\":\"".to_vec()),
        digest,
        Part::Bytes(b"\"}".to_vec()),
    ];
    Response::ok("application/json", parts).respond()
}
