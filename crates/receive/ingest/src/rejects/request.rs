//! Redacts a rejected request, keeping enough to recognize it but no credentials.
//!
//! A rejected request may carry a valid secret in an unexpected place. A header value is therefore redacted if its name
//! or format suggests a credential, or if it contains one of the source's secrets. The same applies to the path.
//! The query string is always redacted.

use std::sync::OnceLock;

use data_encoding::HEXLOWER;
use hookgate_mask::{MaskedText, Masker};
use hookgate_message::Name;
use hookgate_plugin_host::crypto;
use hookgate_plugin_host::delivery::url::Url;
use hookgate_plugin_host::delivery::{Delivery, redact};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::{Serialize, Serializer};

use crate::tenants::{ReadySource, Source};

/// The marker that replaces a redacted value or the end of a truncated value.
const OMISSION_MARKER: &str = "…";
/// The maximum number of stored headers, and their maximum total size in bytes.
const MAX_HEADERS: usize = 50;
const MAX_BYTES: usize = 4 << 10;
/// The maximum stored length of a method or header name, and of a header value, in bytes.
const MAX_NAME_BYTES: usize = 64;
const MAX_VALUE_BYTES: usize = 256;
/// The minimum length of a word that may be an unknown secret.
const MIN_SECRET_LENGTH: usize = 16;

/// The bytes that separate the fields of a header value.
const FIELD_SEPARATORS: &[u8] = b"\"',;&()";

/// Authentication schemes and parameter names that precede a credential. A longer word that ends in one of them, such as
/// `ApiKey` or `access_token`, also counts.
const CREDENTIAL_LABELS: [&str; 16] = [
    "auth",
    "basic",
    "bearer",
    "credential",
    "digest",
    "hmac",
    "jwt",
    "key",
    "negotiate",
    "ntlm",
    "pass",
    "password",
    "secret",
    "signature",
    "ssws",
    "token",
];

/// Standard HTTP and proxy headers that contain no credentials.
const SAFE_HEADERS: [&str; 19] = [
    "accept",
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "date",
    "expect",
    "forwarded",
    "host",
    "traceparent",
    "transfer-encoding",
    "user-agent",
    "via",
    "x-amzn-trace-id",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-forwarded-proto",
];

/// A rejected request without its credentials and body.
#[derive(Debug, Serialize)]
pub struct RedactedRequest {
    method: MaskedText,
    /// The request path. A query string is replaced with `?…`.
    pub path: MaskedText,
    headers: Vec<(MaskedText, MaskedText)>,
    headers_left_out: usize,
    /// The size of the body. If the body was not fully read, this is the length that the sender declared, if any.
    body_bytes: Option<u64>,
    #[serde(serialize_with = "hex")]
    body_sha256: OnceLock<[u8; 32]>,
}

fn hex<S: Serializer>(digest: &OnceLock<[u8; 32]>, to: S) -> Result<S::Ok, S::Error> {
    digest.get().map(|it| HEXLOWER.encode(it)).serialize(to)
}

impl RedactedRequest {
    /// Redacts a request whose body was fully read. [`Self::hash`] adds the body's digest later.
    pub(super) fn read(delivery: &Delivery, source: &Source) -> Self {
        let size = Some(delivery.body.len() as u64);
        let method = &delivery.method;
        let headers = &delivery.headers;
        Self::new(method, &delivery.target, headers, size, Some(source))
    }

    /// Redacts a request whose body was not fully read. `announced` is the body length that the sender declared.
    pub fn without_body(head: &Parts, announced: Option<u64>, source: Option<&Source>) -> Self {
        let target = head.uri.path_and_query().map_or("", |it| it.as_str());
        Self::new(&head.method, target, &head.headers, announced, source)
    }

    fn new(
        method: &Method,
        target: &str,
        all: &HeaderMap,
        body_bytes: Option<u64>,
        source: Option<&Source>,
    ) -> Self {
        let ready_source = source.and_then(|source| source.state.as_ref().ok());
        let no_secrets = Masker::default();
        let masker =
            ready_source.map_or(&no_secrets, |ready_source| ready_source.setup.keys.masker());
        let mut bytes = 0;
        let headers: Vec<_> = all
            .iter()
            .take(MAX_HEADERS)
            .map(|(name, value)| {
                (
                    masker.mask(&truncate(name.as_str(), MAX_NAME_BYTES)),
                    MaskedText::new(&display_value(name, value, ready_source)),
                )
            })
            .take_while(|(name, value)| {
                bytes += name.len() + value.len();
                bytes <= MAX_BYTES
            })
            .collect();
        Self {
            method: masker.mask(&truncate(method.as_str(), MAX_NAME_BYTES)),
            path: display_target(target, ready_source),
            headers_left_out: all.len() - headers.len(),
            headers,
            body_bytes,
            body_sha256: OnceLock::new(),
        }
    }

    pub(super) fn hash(&self, body: &[u8]) {
        self.body_sha256.get_or_init(|| crypto::sha256(body));
    }
}

/// Returns a header value that is safe to store. Without a working source it is unknown which headers carry
/// credentials, so only the headers in `SAFE_HEADERS` keep their values.
fn display_value(name: &HeaderName, value: &HeaderValue, ready: Option<&ReadySource>) -> String {
    let is_safe_header = SAFE_HEADERS.contains(&name.as_str());
    let value = value.as_bytes();
    let is_withheld = match ready {
        Some(ready) if ready.signature_headers.contains(name) => true,
        Some(ready) if contains_secret(value, ready.setup.keys.masker()) => true,
        _ if is_safe_header => false,
        Some(_) => is_credential(name, value),
        None => true,
    };
    if is_withheld {
        return OMISSION_MARKER.into();
    }
    let text = String::from_utf8_lossy(&value[..value.len().min(MAX_VALUE_BYTES + 1)]);
    // Proxies copy the URL into headers, so redact URLs in header values too.
    if text.contains("://") || text.contains('?') {
        Url::parse(&text).redacted()
    } else {
        truncate(&text, MAX_VALUE_BYTES)
    }
}

/// Returns whether the part of a header value that would be stored contains a secret, apart from the credentials of a URL.
fn contains_secret(value: &[u8], masker: &Masker) -> bool {
    let text = String::from_utf8_lossy(value);
    masker.mask_start(&text, MAX_VALUE_BYTES)
        != Masker::default().mask_start(&text, MAX_VALUE_BYTES)
}

/// Returns the path without the source's secrets, and only up to the first segment that may be another secret. Without a working
/// source no secret is known, so anything long after the source's name is omitted.
fn display_target(target: &str, ready: Option<&ReadySource>) -> MaskedText {
    let url = Url::parse(target);
    let masked_path = ready.map(|ready| {
        ready
            .setup
            .keys
            .masker()
            .mask_start(url.path, 2 * MAX_VALUE_BYTES)
    });
    let path = masked_path.as_deref().unwrap_or(url.path);
    let is_ingress = path.starts_with("/in/");
    let mut start = 0;
    for (index, segment) in path.split_inclusive('/').take(MAX_VALUE_BYTES).enumerate() {
        let bare_segment = segment.trim_end_matches('/');
        let is_long = bare_segment.is_ascii()
            && (MIN_SECRET_LENGTH..=MAX_VALUE_BYTES).contains(&bare_segment.len());
        let is_suspect = match index {
            _ if ready.is_some() => index > 3 && is_opaque(bare_segment.as_bytes()),
            2 if is_ingress => is_long && Name::new(bare_segment).is_none(),
            3 if is_ingress => {
                is_long && (Name::new(bare_segment).is_none() || is_opaque(bare_segment.as_bytes()))
            }
            4.. if is_ingress => path.len() - start >= MIN_SECRET_LENGTH,
            _ => is_long,
        };
        if is_suspect {
            break;
        }
        start += segment.len();
    }
    let path = &truncate(path, start);
    MaskedText::new(&Url { path, ..url }.redacted())
}

/// Returns whether a value labels a part of itself as a credential, as in `Token …` or `user=a; password=…`. The
/// credential may be an outdated one, or belong to another source.
fn has_credential_label(value: &[u8]) -> bool {
    value
        .split(|byte| FIELD_SEPARATORS.contains(byte))
        .any(|field| {
            let field = field.trim_ascii();
            let end = field.iter().position(|byte| b" \t=:".contains(byte));
            end.is_some_and(|end| {
                let word = &field[..end];
                CREDENTIAL_LABELS.iter().any(|label| {
                    let start = word.len().saturating_sub(label.len());
                    word[start..].eq_ignore_ascii_case(label.as_bytes())
                })
            })
        })
}

/// Returns whether a header's name or the format of its value suggests a credential.
fn is_credential(name: &HeaderName, value: &[u8]) -> bool {
    // Ids look as random as keys, but are kept because operators need them to search the provider's logs.
    let is_id = ["-id", "-delivery", "-uuid"].map(|end| name.as_str().ends_with(end));
    redact::is_withheld(name)
        || redact::may_carry_credential(name)
        || has_credential_label(value)
        || (!is_id.contains(&true) && is_opaque(value))
}

/// Returns whether a value contains a long word with both letters and digits, as keys, MACs and tokens do.
fn is_opaque(value: &[u8]) -> bool {
    let mut words = value.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/_-".contains(byte));
    words.any(|word| {
        word.len() >= MIN_SECRET_LENGTH
            && word.iter().any(u8::is_ascii_digit)
            && word.iter().any(u8::is_ascii_alphabetic)
    })
}

/// Truncates `text` to at most `bytes` bytes, and appends `…` if anything was removed.
pub(super) fn truncate(text: &str, bytes: usize) -> String {
    if text.len() > bytes {
        [&text[..text.floor_char_boundary(bytes)], OMISSION_MARKER].concat()
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_labelled_credential_is_recognized_without_knowing_the_secret() {
        for (value, expected) in [
            ("Token hush", true),
            ("bearer\thush", true),
            ("ApiKey hush", true),
            ("Token token=\"hush\"", true),
            ("user=a; password=hush", true),
            ("a=1&access_token=hush", true),
            ("token", false),
            ("token.created", false),
            ("Push Hook", false),
            ("", false),
        ] {
            assert_eq!(has_credential_label(value.as_bytes()), expected, "{value}");
        }
    }

    #[test]
    fn an_unknown_path_keeps_its_names_but_no_possible_secret() {
        for (target, expected) in [
            (
                "/in/acme/stripe-production/v1?a",
                "/in/acme/stripe-production/v1?…",
            ),
            ("/in/acme/typo/aGVsbG8/d29ybGQ+IQ==", "/in/acme/typo/…"),
            ("/in/acme/0123456789abcdef", "/in/acme/…"),
            (
                "/hooks/in/acme/orders/a-secret-without-digits",
                "/hooks/in/acme/orders/…",
            ),
        ] {
            assert_eq!(&*display_target(target, None), expected);
        }
    }

    #[test]
    fn a_secret_is_found_anywhere_in_a_value() {
        let finds_secret = |value: &str, secret: &str| {
            let mut masker = Masker::default();
            masker.add_secret(secret.as_bytes());
            contains_secret(value.as_bytes(), &masker)
        };
        for secret in ["hush", "two words", "aGk/a=="] {
            for form in [
                "{}",
                "Mine  {}",
                "v1 mine={}",
                "a=\"{}\", b=1",
                "App/1 ({})",
            ] {
                let value = form.replace("{}", secret);
                assert!(finds_secret(&value, secret), "{value}");
            }
        }
        assert!(finds_secret("before hush after", "hush"));
        assert!(!finds_secret("Provider/1.0", "hush"));
    }
}
