//! Decides which of the provider's headers an application receives.
//!
//! Providers rarely sign headers, so anyone who captures a delivery can add some. An application must not mistake them
//! for headers from Hookgate or from a proxy that it trusts.
//!
//! In the lists, a name that ends with `*` is a prefix.

use http::HeaderName;

/// Headers that describe one connection or the framing of one message.
const TRANSPORT_HEADERS: &[&str] = &[
    "connection",
    "content-length",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-*",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Headers that Hookgate derives from the event, apart from `webhook-*` and `Content-Type`.
const GATEWAY_HEADERS: &[&str] = &["ce-*", "content-encoding", "idempotency-key", "traceparent"];

/// Other headers that are never forwarded.
const WITHHELD_HEADERS: &[&str] = &[
    // Credentials.
    "api-key",
    "authorization",
    "cf-access-*",
    "cookie",
    "cookie2",
    "set-cookie",
    "x-api-key",
    "x-goog-iap-*",
    // The client's address, as a proxy reports it.
    "cf-connecting-ip",
    "client-ip",
    "fastly-client-ip",
    "forwarded*",
    "true-client-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-forwarded*",
    "x-originating-ip",
    "x-real-ip",
    // Overrides of the method or the URL.
    "front-end-https",
    "script-name",
    "x-host",
    "x-http-host-override",
    "x-http-method*",
    "x-method-override",
    "x-original-*",
    "x-rewrite-url",
    "x-scheme",
    "x-script-name",
    "x-url-scheme",
    // The user or client certificate that a proxy has authenticated.
    "client-cert*",
    "remote-*",
    "ssl-client-*",
    "x-amzn-mtls-*",
    "x-amzn-oidc-*",
    "x-arr-clientcert",
    "x-auth-request-*",
    "x-client-cert*",
    "x-goog-authenticated-user-*",
    "x-ms-client-principal*",
    "x-remote-*",
    "x-ssl-*",
    "x-webauth-*",
    // Instructions to proxies and frameworks. CGI programs see `Proxy` as the variable `HTTP_PROXY`.
    "hookgate-*",
    "proxy",
    "x-accel-*",
    "x-appengine-*",
    "x-envoy-*",
    "x-middleware-*",
    "x-sendfile*",
    // The message has an attribute for it.
    "content-type",
    // A compressed error response would be unreadable in the log.
    "accept-encoding",
];

/// Returns whether an application receives this header of the provider. `is_transparent` also allows the provider's
/// `User-Agent` and Standard Webhooks headers.
pub(super) fn is_forwarded(name: &HeaderName, is_transparent: bool) -> bool {
    if name == "user-agent" || name.as_str().starts_with("webhook-") {
        return is_transparent;
    }
    !is_reserved(name)
        && !matches_any(name, WITHHELD_HEADERS)
        && !matches_any(name, &["user-agent"])
}

/// Returns whether only Hookgate may set this header.
pub fn is_reserved(name: &HeaderName) -> bool {
    let reserved_lists = [TRANSPORT_HEADERS, GATEWAY_HEADERS, &["webhook-*"]];
    reserved_lists.iter().any(|list| matches_any(name, list))
}

/// Returns whether an application may see two names as the same. CGI and its successors map `-` and `_` to the same
/// character, and some map all punctuation to it.
pub fn is_same_name(first: &str, second: &str) -> bool {
    let normalize_byte = |byte: u8| {
        if byte.is_ascii_alphanumeric() {
            byte
        } else {
            b'-'
        }
    };
    first.len() == second.len()
        && first
            .bytes()
            .map(normalize_byte)
            .eq(second.bytes().map(normalize_byte))
}

fn matches_any(name: &HeaderName, list: &[&str]) -> bool {
    let name = name.as_str();
    list.iter().any(|listed| match listed.strip_suffix('*') {
        Some(prefix) => name
            .get(..prefix.len())
            .is_some_and(|start| is_same_name(start, prefix)),
        None => is_same_name(name, listed),
    })
}
