//! Tests compressed bodies and multipart forms, which are parsed before the signature is verified. An invalid body must
//! get a fixed error message, be counted in the metrics, and use few resources.

use std::io::Write as _;

use hookgate_tests::poll::until;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::site::Site;

use crate::setup;

const KEY: &str = "a-key-of-more-than-16-bytes";
const MULTIPART_HEADER: (&str, &str) = ("Content-Type", "multipart/form-data; boundary=x");
const GZIP_HEADER: (&str, &str) = ("Content-Encoding", "gzip");
const BROTLI_HEADER: (&str, &str) = ("Content-Encoding", "br");

/// A rejection's status code, its response body, and its reason label in the metrics.
type Rejection = (u16, &'static str, &'static str);
const MALFORMED: Rejection = (400, "malformed delivery", "malformed");
const UNSIGNED: Rejection = (401, "signature missing", "missing-signature");
const TOO_LARGE: Rejection = (413, "too large", "too-costly");

fn site(plugin: &str, lines: &str) -> Site {
    let site = Site::new(&setup::base_config());
    site.source("s", plugin, &[("secret", KEY.as_bytes())], lines)
}

/// Sends a body to a new gateway. Asserts that the gateway rejects it as expected, logs the given text, and stays
/// within a memory limit.
async fn assert_rejected(
    plugin: &str,
    headers: &[(&str, &str)],
    body: Vec<u8>,
    rejection: Rejection,
    logged: &str,
) {
    let site = site(plugin, "");
    let (status, text, reason) = rejection;
    let gateway = site.serve().await;
    let memory_before = gateway.peak_memory().unwrap();
    let response = gateway.send(&Signed::post("acme/s", headers, body)).await;
    assert_eq!(
        (response.status, response.body),
        (status, format!(r#"{{"error":"{text}"}}"#).into()),
        "{plugin}"
    );
    let memory_growth = gateway.peak_memory().unwrap().saturating_sub(memory_before);
    assert!(
        memory_growth < 64 << 20,
        "{plugin}: {memory_growth} bytes more"
    );
    let counter =
        format!(r#"hookgate_rejected_total{{tenant="acme",source="s",reason="{reason}"}}"#);
    gateway.assert_metric(&counter, 1).await;
    until(logged, async || site.log().contains(logged)).await;
}

fn multipart_part(value: &str) -> String {
    format!("--x\r\nContent-Disposition: form-data; name=a\r\n\r\n{value}\r\n")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Packs `(value, width in bits)` pairs into bytes, least significant bit first.
fn pack_bits(fields: &[(u32, u32)]) -> Vec<u8> {
    let field_bits =
        |&(value, width): &(u32, u32)| (0..width).map(move |at| u8::from(value >> at & 1 == 1));
    let bits: Vec<_> = fields.iter().flat_map(field_bits).collect();
    let byte = |bits: &[u8]| bits.iter().rfold(0, |byte, bit| byte << 1 | bit);
    bits.chunks(8).map(byte).collect()
}

/// Returns about 200 bytes of Brotli that expand to 256 MiB of spaces (RFC 7932, 9.2). Each prefix code has a single
/// symbol, which takes no bits to encode.
fn brotli_bomb(window: (u32, u32), distance_bits: u32) -> Vec<u8> {
    let head = [(0, 1), (2, 2), (0xff_ffff, 24), (0, 14)];
    let codes = [
        (1, 4),
        (32, 8),
        (1, 4),
        (504, 10),
        (1, 4),
        (0, distance_bits),
    ];
    let block = [&head[..], &codes, &[((1 << 24) - 22_594, 24)]].concat();
    pack_bits(&[&[window][..], &block.repeat(16), &[(3, 2)]].concat())
}

#[tokio::test]
async fn a_truncated_multipart_form_is_rejected_as_malformed() {
    assert_rejected(
        "mailgun",
        &[MULTIPART_HEADER],
        multipart_part("1").into(),
        MALFORMED,
        "not a valid multipart form with the declared boundary",
    )
    .await;
}

#[tokio::test]
async fn a_multipart_body_with_ten_thousand_parts_is_rejected() {
    for plugin in ["mailgun", "dropbox-sign"] {
        let body = multipart_part("1").repeat(10_000) + "--x--";
        assert_rejected(
            plugin,
            &[MULTIPART_HEADER],
            body.into(),
            MALFORMED,
            "more than 1000 parts",
        )
        .await;
    }
}

#[tokio::test]
async fn ten_thousand_nested_multipart_parts_are_read_as_one_field() {
    let opening_parts = (1..=10_000)
        .map(|n| format!("Content-Type: multipart/mixed; boundary=y{n}z\r\n\r\n--y{n}z\r\n"));
    let closing_parts = (1..=10_000).rev().map(|n| format!("\r\n--y{n}z--"));
    let nested_parts: String = opening_parts.chain(closing_parts).collect();
    let body = format!("--x\r\nContent-Disposition: form-data; name=a\r\n{nested_parts}\r\n--x--");
    assert_rejected(
        "mailgun",
        &[MULTIPART_HEADER],
        body.into(),
        UNSIGNED,
        "signature: absent",
    )
    .await;
}

#[tokio::test]
async fn a_gzip_bomb_is_read_only_up_to_the_limit() {
    let bomb = gzip(&vec![b' '; 1 << 20]).repeat(256);
    assert_rejected(
        "scrapfly",
        &[GZIP_HEADER],
        bomb.clone(),
        TOO_LARGE,
        "the limits are `server.max_body` and",
    )
    .await;
    // GitHub signs the compressed bytes, so the request could still be genuine and its signature is checked.
    assert_rejected(
        "github",
        &[GZIP_HEADER],
        bomb,
        UNSIGNED,
        "the body is not decoded",
    )
    .await;
}

#[tokio::test]
async fn a_brotli_bomb_cannot_fill_a_sender_chosen_window() {
    let of_16_mib = brotli_bomb((15, 4), 6);
    let of_1_gib = brotli_bomb((0x11 | 30 << 8, 14), 8);
    assert_rejected(
        "scrapfly",
        &[BROTLI_HEADER],
        of_16_mib,
        TOO_LARGE,
        "more than 65536 bytes",
    )
    .await;
    assert_rejected(
        "github",
        &[BROTLI_HEADER],
        of_1_gib,
        UNSIGNED,
        "is br, but the body is not valid br data",
    )
    .await;
}

#[tokio::test]
async fn encodings_that_contradict_each_other_or_the_body_are_malformed() {
    assert_rejected(
        "scrapfly",
        &[GZIP_HEADER, BROTLI_HEADER],
        gzip(b"{}"),
        MALFORMED,
        "not exactly one of gzip",
    )
    .await;
    assert_rejected(
        "scrapfly",
        &[GZIP_HEADER],
        b"{}".into(),
        MALFORMED,
        "is gzip, but the body is not valid gzip data",
    )
    .await;
}

#[tokio::test]
async fn a_token_in_a_compressed_body_does_not_reach_the_queue() {
    let site = site(
        "token",
        "repeat = 'duplicate'\noptions.token = \"json:/key|header:X-Key\"",
    );
    let gateway = site.serve().await;
    let mut connection = Connection::to(gateway.ingress);
    let body = format!(r#"{{"key":"{KEY}"}}"#);
    for body in [&body, "{}"] {
        let post = Signed::post(
            "acme/s",
            &[GZIP_HEADER, ("X-Key", KEY)],
            gzip(body.as_bytes()),
        );
        connection.assert_status(&post, 202).await;
    }
    let [with, without] = &gateway.queued_events().await[..] else {
        panic!("not two messages");
    };
    assert_eq!(with["body"], body.replace(KEY, &"*".repeat(KEY.len())));
    assert!(!with.to_string().contains("gzip"), "{with}");
    assert_eq!(without["body"], data_encoding::BASE64.encode(&gzip(b"{}")));
}
