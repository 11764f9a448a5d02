//! Redacts a rejected request, keeping enough to recognize it but no credentials.
//!
//! A rejected request may carry a valid secret in an unexpected place. A header value is therefore redacted if its name
//! or format suggests a credential, or if it is one of the source's secrets. The query string is always redacted.

use std::sync::OnceLock;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::crypto;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::{Serialize, Serializer};

use crate::delivery::url::Url;
use crate::delivery::{Delivery, redact};
use crate::tenants::{ReadySource, Source};

/// The marker that replaces a redacted value or the end of a truncated value.
const LEFT_OUT: &str = "…";
/// The maximum number of stored headers, and their maximum total size in bytes.
const MAX_HEADERS: usize = 50;
const MAX_BYTES: usize = 4 << 10;
/// The maximum stored length of a method or header name, and of a header value, in bytes.
const MAX_NAME: usize = 64;
const MAX_VALUE: usize = 256;

/// Standard HTTP and proxy headers that contain no credentials.
const PLAIN: [&str; 19] = [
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
    method: String,
    /// The request path. A query string is replaced with `?…`.
    path: String,
    headers: Vec<(String, String)>,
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
        let (method, headers) = (&delivery.method, &delivery.headers);
        Self::of(method, &delivery.target, headers, size, Some(source))
    }

    /// Redacts a request whose body was not fully read. `announced` is the body length that the sender declared.
    pub fn unread(head: &Parts, announced: Option<u64>, source: Option<&Source>) -> Self {
        let target = head.uri.path_and_query().map_or("", |it| it.as_str());
        Self::of(&head.method, target, &head.headers, announced, source)
    }

    fn of(
        method: &Method,
        target: &str,
        all: &HeaderMap,
        body_bytes: Option<u64>,
        source: Option<&Source>,
    ) -> Self {
        let ready = source.and_then(|source| source.state.as_ref().ok());
        let mut bytes = 0;
        let headers: Vec<_> = all
            .iter()
            .take(MAX_HEADERS)
            .map(|(name, value)| (cut(name.as_str(), MAX_NAME), shown(name, value, ready)))
            .take_while(|(name, value)| {
                bytes += name.len() + value.len();
                bytes <= MAX_BYTES
            })
            .collect();
        Self {
            method: cut(method.as_str(), MAX_NAME),
            path: Url::of(target).shown(),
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
/// credentials, so only the headers in `PLAIN` keep their values.
fn shown(name: &HeaderName, value: &HeaderValue, ready: Option<&ReadySource>) -> String {
    let is_plain = PLAIN.contains(&name.as_str());
    let value = value.as_bytes();
    let is_withheld = match ready {
        Some(ready) if ready.signature_headers.contains(name) => true,
        _ if is_plain => false,
        Some(ready) => is_credential(name, value) || holds_secret(value, ready),
        None => true,
    };
    if is_withheld {
        return LEFT_OUT.into();
    }
    let text = String::from_utf8_lossy(&value[..value.len().min(MAX_VALUE + 1)]);
    // Proxies copy the URL into headers, so redact URLs in header values too.
    match text.contains("://") || text.contains('?') {
        true => Url::of(&text).shown(),
        false => cut(&text, MAX_VALUE),
    }
}

/// Returns whether a header value is one of the source's secrets, either alone or after a prefix as in `Token SECRET`
/// or `key=SECRET`.
fn holds_secret(value: &[u8], ready: &ReadySource) -> bool {
    let after_word = value.splitn(2, |byte| b" =:".contains(byte)).nth(1);
    let mut both = [value]
        .into_iter()
        .chain(after_word.map(<[u8]>::trim_ascii));
    both.any(|text| ready.setup.keys.has_secret(text))
}

/// Returns whether a header's name or the format of its value suggests a credential.
fn is_credential(name: &HeaderName, value: &[u8]) -> bool {
    const SCHEMES: [&[u8]; 2] = [b"basic ", b"bearer "];
    let has_scheme = SCHEMES.iter().any(|scheme| {
        let begin = value.get(..scheme.len());
        begin.is_some_and(|begin| begin.eq_ignore_ascii_case(scheme))
    });
    // Ids look as random as keys, but are kept because operators need them to search the provider's logs.
    let is_id = ["-id", "-delivery", "-uuid"].map(|end| name.as_str().ends_with(end));
    redact::is_withheld(name)
        || redact::may_prove(name)
        || has_scheme
        || (!is_id.contains(&true) && is_opaque(value))
}

/// Returns whether a value contains a long word with both letters and digits, as keys, MACs and tokens do.
fn is_opaque(value: &[u8]) -> bool {
    const LONG: usize = 16;
    let mut words = value.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/_-".contains(byte));
    words.any(|word| {
        word.len() >= LONG
            && word.iter().any(u8::is_ascii_digit)
            && word.iter().any(u8::is_ascii_alphabetic)
    })
}

/// Truncates `text` to at most `bytes` bytes, and appends `…` if anything was removed.
pub(super) fn cut(text: &str, bytes: usize) -> String {
    match text.len() > bytes {
        true => [&text[..text.floor_char_boundary(bytes)], LEFT_OUT].concat(),
        false => text.to_owned(),
    }
}
