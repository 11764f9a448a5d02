//! Verifies the Standard Webhooks signature on requests from Hookgate.

use axum::http::HeaderMap;
use data_encoding::BASE64;
use ring::hmac;

/// The secret that the worker signs with.
pub struct Secret(hmac::Key);

impl Secret {
    /// Parses a secret in the same way as the worker: either `whsec_` followed by base64, or any other text, which is
    /// used unchanged.
    pub fn new(text: &str) -> anyhow::Result<Self> {
        let bytes = match text.strip_prefix("whsec_") {
            Some(encoded) => BASE64.decode(encoded.as_bytes()).unwrap_or_default(),
            None => text.into(),
        };
        anyhow::ensure!(
            bytes.len() >= 16,
            "HOOK_SECRET must have at least 16 bytes; after `whsec_`, they must be encoded as base64"
        );
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))
    }

    /// Verifies the request's signature and returns the `webhook-id` header, which is the event's idempotency key.
    ///
    /// The age of the request is not checked. The shop keeps every key, so a replayed request has no effect.
    pub fn verified_id<'a>(&self, headers: &'a HeaderMap, body: &[u8]) -> Option<&'a str> {
        let header = |name| headers.get(name)?.to_str().ok();
        let id = header("webhook-id")?;
        let timestamp = header("webhook-timestamp")?.parse::<u64>().ok()?;
        let signed_content = [format!("{id}.{timestamp}.").as_bytes(), body].concat();
        let mut tags = header("webhook-signature")?
            .split(' ')
            .filter_map(|signature| {
                BASE64
                    .decode(signature.strip_prefix("v1,")?.as_bytes())
                    .ok()
            });
        tags.any(|tag| hmac::verify(&self.0, &signed_content, &tag).is_ok())
            .then_some(id)
    }
}
