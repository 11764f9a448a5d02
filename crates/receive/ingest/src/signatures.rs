//! Selects the signatures that messages keep for a source with `keep_signature`.
//!
//! A signature is valid for one delivery only. A token authenticates any delivery, so it is never kept.

use http::HeaderName;

/// Older signatures that a provider sends along with its current one, and that cover neither the body nor a time.
const REPLAYABLE_SIGNATURES: [&str; 2] = ["x-plivo-signature-v2", "x-plivo-signature-ma-v2"];

/// The places in which a source that keeps its signatures receives tokens.
#[derive(Debug, Clone, Default)]
pub struct KeptSignatures {
    /// The headers that the source's `token` option names.
    pub token_headers: Vec<HeaderName>,
    /// The query parameters that the source's `token` option names.
    pub token_parameters: Vec<String>,
}

impl KeptSignatures {
    /// Returns whether a header holds a signature, or a value that is signed with the body.
    ///
    /// `declared` lists the source's signature headers. `is_token_signature` is true if the value that the `token`
    /// option names has turned out to be a signature, such as a JWT with a digest of the body.
    pub(super) fn should_keep_header(
        &self,
        name: &HeaderName,
        declared: &[HeaderName],
        is_token_signature: bool,
    ) -> bool {
        let name_contains_any =
            |parts: &[&str]| parts.iter().any(|part| name.as_str().contains(part));
        if is_credential(name) || REPLAYABLE_SIGNATURES.contains(&name.as_str()) {
            false
        } else if self.token_headers.contains(name) {
            is_token_signature
        } else {
            // Providers send older and rotated signatures in further headers, which a manifest does not declare.
            let is_related = name_contains_any(&["signature", "hmac", "timestamp", "nonce"])
                || ["webhook-id", "svix-id"].contains(&name.as_str());
            declared.contains(name)
                || (is_related && !name_contains_any(&["token", "secret", "api-key", "api_key"]))
        }
    }
}

/// Returns whether a header is one that no message keeps, even if a provider uses it for a signature.
pub fn is_credential(name: &HeaderName) -> bool {
    let name = name.as_str();
    name.contains("authorization") || name.contains("cookie")
}
