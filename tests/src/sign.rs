//! Computes signatures as providers do, without using the gateway's code.

use std::time::{SystemTime, UNIX_EPOCH};

use data_encoding::{BASE64, HEXLOWER};
use ring::hmac;

use crate::provider::Signed;

/// Returns the current time in seconds since the Unix epoch.
pub fn now() -> u64 {
    #[allow(
        clippy::disallowed_methods,
        reason = "a provider signs with the real time"
    )]
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_secs())
}

/// Returns [`now`] as text.
pub fn timestamp() -> String {
    now().to_string()
}

/// Returns the HMAC-SHA256 of the concatenated `pieces`, in hexadecimal.
pub fn hmac_sha256_hex(secret: &str, pieces: &[&[u8]]) -> String {
    HEXLOWER.encode(&hmac_sha256(secret.as_bytes(), pieces))
}

/// Returns the HMAC-SHA256 of the concatenated `pieces`, in base64.
pub fn hmac_sha256_base64(secret: &[u8], pieces: &[&[u8]]) -> String {
    BASE64.encode(&hmac_sha256(secret, pieces))
}

/// Returns the HMAC-SHA1 of the concatenated `pieces` in base64, as Twilio uses it.
pub fn hmac_sha1_base64(secret: &[u8], pieces: &[&[u8]]) -> String {
    BASE64.encode(&hmac_sha1(secret, pieces))
}

/// Returns the HMAC-SHA256 of the concatenated `pieces`.
pub fn hmac_sha256(secret: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    mac(hmac::HMAC_SHA256, secret, pieces)
}

/// Returns the HMAC-SHA1 of the concatenated `pieces`.
pub fn hmac_sha1(secret: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    mac(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret, pieces)
}

fn mac(algorithm: hmac::Algorithm, secret: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    let mut context = hmac::Context::with_key(&hmac::Key::new(algorithm, secret));
    for piece in pieces {
        context.update(piece);
    }
    context.sign().as_ref().to_vec()
}

/// Returns a signed GitHub delivery for an `issues` event.
pub fn github(source: &str, secret: &str, id: &str, body: &str) -> Signed {
    let signature = format!("sha256={}", hmac_sha256_hex(secret, &[body.as_bytes()]));
    let headers = [
        ("content-type", "application/json"),
        ("x-github-event", "issues"),
        ("x-github-delivery", id),
        ("x-hub-signature-256", &signature),
    ];
    Signed::post(source, &headers, body.to_owned())
}

/// Returns a Stripe delivery signed at time `at`, in seconds since the Unix epoch.
pub fn stripe(source: &str, secret: &str, at: u64, body: &str) -> Signed {
    let timestamp = at.to_string();
    let signature = hmac_sha256_hex(secret, &[timestamp.as_bytes(), b".", body.as_bytes()]);
    let header = format!("t={timestamp},v1={signature}");
    let headers = [
        ("content-type", "application/json"),
        ("stripe-signature", header.as_str()),
    ];
    Signed::post(source, &headers, body.to_owned())
}
