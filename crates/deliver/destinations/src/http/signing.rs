//! Signs requests as the Standard Webhooks specification describes.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use data_encoding::{BASE64, BASE64_NOPAD};
use hookgate_message::Received;
use http::HeaderMap;
use http::header::InvalidHeaderValue;
use ring::hmac;
use zeroize::Zeroizing;

use super::error::HttpError;

/// A signing secret. The `Debug` output omits its value.
pub struct Secret(Vec<hmac::Key>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(withheld)")
    }
}

impl Secret {
    /// Parses a secret in the Standard Webhooks format, which is `whsec_` followed by base64.
    ///
    /// Any other value is used as the key unchanged. If it is valid base64, requests get a second signature with the
    /// decoded key, because the Standard Webhooks libraries decode every secret.
    pub fn new(text: &[u8]) -> Result<Self, HttpError> {
        let (first, second) = match text.strip_prefix(b"whsec_") {
            Some(encoded) => (
                BASE64.decode(encoded).map_err(|_| HttpError::NotBase64)?,
                None,
            ),
            None => (text.to_vec(), decode_leniently(text)),
        };
        let first = Zeroizing::new(first);
        let second = second.map(Zeroizing::new);
        if first.len() < 16 {
            return Err(HttpError::Short(first.len()));
        }
        let keys = std::iter::once(first).chain(second);
        Ok(Self(
            keys.map(|key| hmac::Key::new(hmac::HMAC_SHA256, &key))
                .collect(),
        ))
    }
}

/// Decodes base64 as Python's library does, which needs no padding and ignores the unused bits of the last character.
fn decode_leniently(text: &[u8]) -> Option<Vec<u8>> {
    let mut lenient_base64 = BASE64_NOPAD.specification();
    lenient_base64.check_trailing_bits = false;
    let unpadded_text = text.strip_suffix(b"==").or(text.strip_suffix(b"="));
    lenient_base64
        .encoding()
        .ok()?
        .decode(unpadded_text.unwrap_or(text))
        .ok()
}

/// Adds the `webhook-*` headers, with a signature for each key. Adds nothing if there are no secrets.
pub(super) fn sign(
    headers: &mut HeaderMap,
    secrets: &[Secret],
    event: &Received<'_>,
    body: &[u8],
    now: SystemTime,
) -> Result<(), InvalidHeaderValue> {
    if secrets.is_empty() {
        return Ok(());
    }
    let id = event.idempotency_key();
    let timestamp = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let prefix = format!("{id}.{timestamp}.");
    let mut signatures = String::new();
    for key in secrets.iter().flat_map(|secret| &secret.0) {
        let mut context = hmac::Context::with_key(key);
        context.update(prefix.as_bytes());
        context.update(body);
        signatures.push_str(if signatures.is_empty() { "v1," } else { " v1," });
        BASE64.encode_append(context.sign().as_ref(), &mut signatures);
    }
    headers.insert("webhook-id", id.try_into()?);
    headers.insert("webhook-timestamp", timestamp.into());
    headers.insert("webhook-signature", signatures.try_into()?);
    Ok(())
}
