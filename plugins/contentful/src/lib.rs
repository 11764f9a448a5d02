//! Verifies Contentful webhooks. `x-contentful-signature` is the hexadecimal HMAC-SHA256 of the method, path, selected
//! headers and body, separated by line breaks.
//!
//! `x-contentful-signed-headers` lists the signed headers. It must include the timestamp (in milliseconds), because an
//! unsigned timestamp would not prevent replays. Contentful percent-encodes the whole query again before signing. The
//! ordering key is the entry or asset.

mod uri;

use hookgate_sdk::{
    Event, Json, MacAlgorithm, Message, Provider, Rejection, Segment, Signature, Verdict, delivery,
    time,
};

struct Contentful;

hookgate_sdk::provider!(Contentful);

impl Provider for Contentful {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let signed_at = verify()?;
        Event {
            id: delivery::header_label("x-contentful-idempotency-key"),
            event_type: delivery::header_label("x-contentful-topic"),
            ordering_key: Json::Body.first_label(&["/sys/id"]),
            sequence: Json::Body.first_label(&["/sys/version", "/sys/revision"]),
            signed_at: Some(signed_at),
            ..Event::default()
        }
        .accept()
    }
}

/// Verifies the signature and returns when it was made, in milliseconds since 1970.
fn verify() -> Result<u64, Rejection> {
    let signature = delivery::signature_header("x-contentful-signature")?;
    let timestamp = delivery::signature_header("x-contentful-timestamp")?;
    let signed_at = time::from_millis(&timestamp).ok_or_else(|| {
        Rejection::malformed("x-contentful-timestamp: not a number of milliseconds")
    })?;
    let headers = signed_headers()?;
    Message::new()
        .segment(Segment::Method)
        .literal(["\n", &uri::normalised(&target()), "\n", &headers, "\n"].concat())
        .body()
        .verify_mac(
            MacAlgorithm::HmacSha256,
            "secret",
            [Signature::hex(&signature)],
        )?;
    Ok(signed_at)
}

/// Returns the path and query that Contentful requested.
fn target() -> String {
    let called = delivery::external_url().and_then(|url| {
        let (_, rest) = url.split_once("://")?;
        rest.find('/')
            .and_then(|at| rest.get(at..))
            .map(String::from)
    });
    called.unwrap_or_else(delivery::target)
}

/// Returns the signed headers as `name:value` pairs, sorted by name and joined with `;`.
fn signed_headers() -> Result<String, Rejection> {
    let names = delivery::signature_header("x-contentful-signed-headers")?.to_ascii_lowercase();
    let mut names: Vec<_> = names.split(',').map(str::trim_ascii).collect();
    if !names.contains(&"x-contentful-timestamp") {
        return Err(Rejection::missing_signature(
            "x-contentful-signed-headers: does not list x-contentful-timestamp",
        ));
    }
    names.sort_unstable();
    names.dedup();
    let mut lines = Vec::new();
    for name in names {
        if let Some(value) = delivery::header(name)? {
            lines.push([name, ":", &value].concat());
        }
    }
    Ok(lines.join(";"))
}
