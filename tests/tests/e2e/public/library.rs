//! Tests genuine deliveries that would be rejected if Hookgate had a detail about the provider wrong: old retries, test
//! modes, compressed bodies, and URLs that are signed in a different form.

use std::io::Write as _;

use data_encoding::{BASE64, HEXLOWER};
use hookgate_listeners::client;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha1_base64, hmac_sha256, hmac_sha256_hex};

use super::{JSON, KEY, Row, assert_all_queued, context, messages, post, post_hex, site};

fn hour_old_millis() -> u64 {
    (sign::now() - 3600) * 1000
}

fn linear() -> Row {
    let body = format!(
        r#"{{"action":"update","type":"Issue","data":{{"id":"i1"}},"webhookTimestamp":{}}}"#,
        hour_old_millis()
    );
    let citation = "vercel/eve#1570: retries after an hour carry the first attempt's time";
    let deliveries = vec![post_hex("linear", "Linear-Signature", KEY, body.as_bytes())];
    Row::new(citation, "linear", KEY, deliveries)
}

fn paymongo() -> Row {
    let timestamp = sign::timestamp();
    let body = r#"{"data":{"id":"evt_1","attributes":{"type":"payment.paid"}}}"#;
    let signature = hmac_sha256_hex(KEY, &[timestamp.as_bytes(), b".", body.as_bytes()]);
    let header = format!("t={timestamp},te={signature},li=");
    let citation = "developers.paymongo.com/docs/securing-webhook: test mode signs in te";
    let deliveries = vec![post("paymongo", &[("Paymongo-Signature", &header)], body)];
    Row::new(citation, "paymongo", KEY, deliveries)
}

fn easypost() -> Row {
    let body = r#"{"id":"evt_1","description":"tracker.updated"}"#;
    let signature = hmac_sha256(
        "se\u{301}cret-of-easypost-01".as_bytes(),
        &[body.as_bytes()],
    );
    let header = format!("hmac-sha256-hex={}", HEXLOWER.encode(&signature));
    let citation = "EasyPost/easypost-java#172: the key is the secret's NFKD";
    let deliveries = vec![post("easypost", &[("X-Hmac-Signature", &header)], body)];
    Row::new(
        citation,
        "easypost",
        "s\u{e9}cret-of-easypost-01",
        deliveries,
    )
}

fn twilio() -> Row {
    let base = "https://hooks.example.test/in/acme/twilio";
    let token = "12345678901234567890123456789012";
    let signed_url = format!("{base}?Caller=sip:1234@203.0.113.7&CallSid=CA1");
    let signature = hmac_sha1_base64(token.as_bytes(), &[signed_url.as_bytes()]);
    let mut get_request = Signed::post(
        "acme/twilio?Caller=sip%3A1234%40203.0.113.7&CallSid=CA1",
        &[("X-Twilio-Signature", &signature)],
        "",
    );
    get_request.method = "GET".into();
    Row {
        from: "twilio/twilio-node#621: @ and : are signed as they are",
        source: "twilio",
        plugin: "twilio",
        secrets: vec![("secret", token.into())],
        lines: "public_url = \"https://hooks.example.test/in/acme/twilio\"",
        deliveries: vec![get_request],
    }
}

fn paddle() -> Row {
    let off_by = |seconds: i64| {
        let timestamp = sign::timestamp().parse::<i64>().unwrap() + seconds;
        let body = format!(r#"{{"event_id":"e{seconds}"}}"#);
        let signature = hmac_sha256_hex(KEY, &[format!("{timestamp}:{body}").as_bytes()]);
        post(
            "paddle",
            &[(
                "Paddle-Signature",
                &format!("ts={timestamp};h1={signature}"),
            )],
            &body,
        )
    };
    let citation = "PaddleHQ/paddle-node-sdk#30: tunnels and clocks are off by more than 5 s";
    let deliveries = [-7, 7].map(off_by).into();
    Row::new(citation, "paddle", KEY, deliveries)
}

fn recharge() -> Row {
    let timestamp = hour_old_millis() / 1000;
    let header = format!(
        "t={timestamp},v1={}",
        hmac_sha256_hex(KEY, &[format!("{timestamp}.{{}}").as_bytes()])
    );
    let for_topic = |topic| {
        post(
            "recharge",
            &[
                ("X-Recharge-Webhook-Signature", &header),
                ("X-Recharge-Topic", topic),
            ],
            "{}",
        )
    };
    let citation =
        "docs.getrecharge.com: signatures count for two days; a body does not name its topic";
    let deliveries = ["charge/paid", "charge/updated"].map(for_topic).into();
    Row::new(citation, "recharge", KEY, deliveries)
}

fn polar() -> Row {
    // The last base64 character has unused bits, which are not zero here.
    let secret = format!("whsec_{}", "B".repeat(43));
    let decoded_secret = BASE64
        .decode(format!("{}A=", "B".repeat(42)).as_bytes())
        .unwrap();
    let signed_with = |(id, key): (&str, &[u8])| {
        let timestamp = sign::timestamp();
        let mac = hmac_sha256(key, &[format!("{id}.{timestamp}.{{}}").as_bytes()]);
        let signature = format!("v1,{}", BASE64.encode(&mac));
        post(
            "polar",
            &[
                ("webhook-id", id),
                ("webhook-timestamp", &timestamp),
                ("webhook-signature", &signature),
            ],
            "{}",
        )
    };
    Row {
        from: "polarsource/polar#14117: newer secrets are decoded, older ones are not",
        source: "polar",
        plugin: "polar",
        deliveries: [("old", secret.as_bytes()), ("new", &decoded_secret)]
            .map(signed_with)
            .into(),
        secrets: vec![("secret", secret.into())],
        lines: "",
    }
}

/// From dev.bandwidth.com/docs/numbers/webhooks.
#[tokio::test]
async fn only_a_source_with_basic_credentials_requests_them() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("basic", "bandwidth", &secret, "");
    let site = site.source("other", "telegram", &secret, "");
    let gateway = site.serve().await;
    let endpoint = gateway.ingress.into();
    let no_headers = http::HeaderMap::new();
    for (path, expected) in [
        ("/in/acme/basic", Some("Basic realm=\"\"")),
        ("/in/acme/other", None),
    ] {
        let reply = client::deliver(
            &endpoint,
            &http::Method::POST,
            path,
            &no_headers,
            "{}".into(),
        );
        let reply = reply.await.unwrap();
        let challenge = reply
            .headers
            .get("www-authenticate")
            .map(|item| item.to_str().unwrap());
        assert_eq!((reply.status.as_u16(), challenge), (401, expected));
    }
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn real_deliveries_are_accepted_with_presets_alone() {
    assert_all_queued(&[
        linear(),
        paymongo(),
        easypost(),
        twilio(),
        paddle(),
        recharge(),
        polar(),
    ])
    .await;
}

/// From developers.pandadoc.com/docs/webhook-verification.
#[tokio::test]
async fn a_signature_in_the_query_is_neither_content_nor_in_the_message() {
    let secret = [("secret", KEY.as_bytes())];
    let timestamp_options = "repeat = 'duplicate'\noptions = { header = \"query:signature\", timestamp = \"query:t\", signed = \"{timestamp}.{body}\" }";
    let site = site().source("pandadoc", "pandadoc", &secret, "");
    let site = site.source("timed", "hmac", &secret, timestamp_options);
    let gateway = site.serve().await;
    let body = r#"[{"event":"document_state_changed","data":{"id":"doc-1"}}]"#;
    let sign = |before: &str| hmac_sha256_hex(KEY, &[before.as_bytes(), body.as_bytes()]);
    let target_at = |time: u64| {
        format!(
            "timed?t={time}&signature={}&shop=1",
            sign(&format!("{time}."))
        )
    };
    let time = sign::timestamp().parse().unwrap();
    for (target, expected) in [
        (
            format!("pandadoc?shop=1&signature={}", sign("")),
            (200, false),
        ),
        (
            format!("pandadoc?shop=1&signature={}", sign("x")),
            (401, false),
        ),
        (target_at(time), (202, false)),
        (target_at(time + 1), (200, true)),
    ] {
        let response = gateway.send(&post(&target, &[], body)).await;
        assert_eq!((response.status, response.duplicate), expected, "{target}");
    }
    let queued_messages = gateway.queued_events().await;
    let queries: Vec<_> = queued_messages
        .iter()
        .map(|item| context(item)["query"].clone())
        .collect();
    assert_eq!(queries, ["shop=1", "shop=1"]);
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn cursors_delivery_id_is_not_the_event_id_unless_configured() {
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("plain", "cursor", &secret, "");
    let site = site.source(
        "own",
        "cursor",
        &secret,
        "options.id = \"header:X-Webhook-ID\"",
    );
    let gateway = site.serve().await;
    let signature = format!("sha256={}", hmac_sha256_hex(KEY, &[b"{}"]));
    for (source, events) in [("plain", 1), ("own", 2)] {
        for id in ["d1", "d2"] {
            let headers = [("X-Webhook-Signature", &*signature), ("X-Webhook-ID", id)];
            gateway.send(&post(source, &headers, "{}")).await;
        }
        assert_eq!(messages(&gateway, source).await.len(), events, "{source}");
    }
    gateway.terminate().await.unwrap();
}

/// Compresses `bytes` with gzip, writing the timestamp `at` into the gzip header.
fn gzip(bytes: &[u8], at: u32) -> Vec<u8> {
    let mut encoder = flate2::GzBuilder::new()
        .mtime(at)
        .write(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// From Nylas' change log of 2026-04-16: bodies may be compressed, and the compressed bytes are signed.
#[tokio::test]
async fn a_retry_that_is_compressed_again_is_the_same_event() {
    let site = site();
    let site = site.source("nylas", "nylas", &[("secret", KEY.as_bytes())], "");
    let gateway = site.serve().await;
    let json =
        br#"{"specversion":"1.0","type":"message.created","id":"ny-1","data":{"grant_id":"g1"}}"#;
    for (at, duplicate) in [(0, false), (1, true)] {
        let body = gzip(json, at);
        let signature = hmac_sha256_hex(KEY, &[&body]);
        let headers = [
            JSON,
            ("Content-Encoding", "gzip"),
            ("X-Nylas-Signature", &*signature),
        ];
        let response = gateway
            .send(&Signed::post("acme/nylas", &headers, body))
            .await;
        assert!(
            response.is_success() && response.duplicate == duplicate,
            "{response:?}"
        );
    }
    let messages = messages(&gateway, "nylas").await;
    let [message] = messages.as_slice() else {
        panic!("{messages:?}");
    };
    assert_eq!(message["attributes"]["ce-id"], "ny-1");
    let context = context(message);
    assert_eq!(context["encoding"], "base64");
    let encoded_body = message["body"].as_str().unwrap();
    assert_eq!(
        BASE64.decode(encoded_body.as_bytes()).unwrap(),
        gzip(json, 0)
    );
    gateway.terminate().await.unwrap();
}
