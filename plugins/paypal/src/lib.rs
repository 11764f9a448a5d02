//! Verifies PayPal webhooks. `PAYPAL-TRANSMISSION-SIG` is the base64 RSA signature (PKCS#1, SHA-256) of the
//! transmission id, transmission time, webhook id and the body's CRC-32, joined with `|`.
//!
//! The public key is in the certificate at `PAYPAL-CERT-URL`. The host only fetches it from PayPal's hosts, and checks
//! that it was issued to PayPal. A CRC is not a cryptographic hash, so anyone who has a signature can construct another
//! body that matches it. The body's integrity therefore depends on TLS.

use hookgate_sdk::{
    Event, Json, Key, Message, Provider, Rejection, Segment, Signature, SignatureScheme, Verdict,
    delivery, source, time, verification,
};

struct PayPal;

hookgate_sdk::provider!(PayPal);

impl Provider for PayPal {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        verify()?;
        let occurred_at = Json::Body.first_label(&["/create_time"]);
        Event {
            id: Json::Body.id("/id"),
            event_type: Json::Body.label("/event_type"),
            ordering_key: Json::Body.first_label(&["/resource/id"]),
            occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let webhook_id = source::option("webhook_id")
        .filter(|id| !id.is_empty())
        .ok_or_else(|| Rejection::malformed("configuration: webhook_id is required"))?;
    let signature = delivery::signature_header("paypal-transmission-sig")?;
    if delivery::signature_header("paypal-auth-algo")? != "SHA256withRSA" {
        return Err(Rejection::missing_signature(
            "PAYPAL-AUTH-ALGO: not SHA256withRSA",
        ));
    }
    let signed = [
        delivery::signature_header("paypal-transmission-id")?,
        delivery::signature_header("paypal-transmission-time")?,
        webhook_id,
        verification::crc32(&[Segment::Body]).to_string(),
    ];
    let certificate = delivery::signature_header("paypal-cert-url")?;
    if signed.iter().any(|part| {
        part.bytes()
            .any(|byte| byte == b'|' || byte.is_ascii_control())
    }) {
        return Err(Rejection::malformed(
            "a signed header contains | or a control character",
        ));
    }
    Message::new().literal(signed.join("|")).verify_signature(
        SignatureScheme::RsaPkcs1Sha256,
        &Key::CertificateUrl(certificate),
        [Signature::base64(&signature)],
    )
}
