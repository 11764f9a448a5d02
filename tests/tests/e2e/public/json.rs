//! Tests bodies and ids that are unusual JSON, almost valid JSON, or equivalent JSON in different encodings.

use hookgate_tests::gateway::{Gateway, provider_id};
use hookgate_tests::provider::{Response, Signed};
use hookgate_tests::sign::hmac_sha256_hex;

use super::{JSON, KEY, body, messages, post, post_hex, site};

/// Returns bodies that other systems reject. Each has a name, its bytes, and the id that can be read from it.
fn unusual_bodies() -> Vec<(&'static str, Vec<u8>, Option<&'static str>)> {
    let deeply_nested = format!(
        r#"{{"d":{}{},"id":"u14"}}"#,
        "[".repeat(5000),
        "]".repeat(5000)
    );
    let bytes = <[u8]>::to_vec;
    vec![
        (
            "U+FFFF",
            "{\"id\":\"u1\",\"t\":\"a\u{ffff}b\"}".into(),
            Some("u1"),
        ),
        (
            "U+FFFE, escaped",
            bytes(br#"{"id":"u2","t":"a\ufffeb"}"#),
            Some("u2"),
        ),
        (
            "a lone surrogate",
            bytes(br#"{"id":"u3","t":"cut \ud83d"}"#),
            Some("u3"),
        ),
        (
            "a lone surrogate in a key",
            bytes(br#"{"\ud83d":1,"id":"u4"}"#),
            Some("u4"),
        ),
        (
            "a lone surrogate in the type",
            bytes(br#"{"id":"u5","type":"x\ud800"}"#),
            Some("u5"),
        ),
        (
            "an escaped NUL",
            bytes(br#"{"id":"u6","t":"a\u0000b"}"#),
            Some("u6"),
        ),
        (
            "a NUL",
            bytes(b"{\"id\":\"u7\",\"t\":\"a\0b\"}"),
            Some("u7"),
        ),
        (
            "a newline",
            bytes(b"{\"id\":\"u8\",\"t\":\"Bugfix\n   \"}"),
            Some("u8"),
        ),
        (
            "Latin-1",
            bytes(b"{\"id\":\"u9\",\"t\":\"Ma\xf1ana\"}"),
            Some("u9"),
        ),
        (
            "CR LF at the end",
            bytes(b"{\"id\":\"u10\"}\r\n"),
            Some("u10"),
        ),
        ("a NUL in the id", bytes(br#"{"id":"u\u000011"}"#), None),
        ("no UTF-8 in the id", bytes(b"{\"id\":\"u\xff12\"}"), None),
        (
            "a number out of range",
            bytes(br#"{"n":1e999999,"id":"u13"}"#),
            Some("u13"),
        ),
        ("deep nesting", deeply_nested.into_bytes(), Some("u14")),
    ]
}

/// From fazer-ai/agents#218, getsentry/sentry#109559 and mattermost/mattermost#28280.
#[tokio::test]
async fn bytes_that_queues_and_strict_readers_reject_are_kept_and_their_ids_are_read() {
    let (_site, gateway) = super::hmac_gateway("options.type = \"json:/type\"").await;
    let mut failures = Vec::new();
    for (n, (description, bytes, id)) in unusual_bodies().into_iter().enumerate() {
        let response = gateway.send(&post_hex("s", "X-Sig", KEY, &bytes)).await;
        let queued = messages(&gateway, "s").await;
        let is_body_intact = queued.len() == n + 1 && body(&queued[n]) == bytes;
        let queued_id = queued
            .last()
            .map(|message| provider_id(&message["attributes"]));
        if response.status != 202
            || !is_body_intact
            || id.is_some_and(|id| queued_id.as_deref() != Some(id))
        {
            failures.push(format!(
                "{description}: {response:?}, kept {is_body_intact}, id {queued_id:?}"
            ));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn an_id_that_is_not_valid_text_is_not_rejected_as_missing() {
    let secret = [("secret", KEY.as_bytes())];
    let options = "no_event_id = 'reject'\noptions.header = 'X-Sig'\noptions.id = 'json:/id'";
    let site = site()
        .source("stripe", "stripe", &secret, "")
        .source("s", "hmac", &secret, options);
    let gateway = site.serve().await;
    let now = hookgate_tests::sign::now();
    for (text, status) in [
        (r#"{"id":"evt_\ud83d","n":1}"#, 202),
        (r#"{"id":"evt_\ud83d","n":2}"#, 202),
        (r#"{"n":3}"#, 400),
        (r#"{"id":"evt_1","#, 400),
    ] {
        let stripe = hookgate_tests::sign::stripe("acme/stripe", KEY, now, text);
        for delivery in [stripe, post_hex("s", "X-Sig", KEY, text.as_bytes())] {
            assert_eq!(gateway.send(&delivery).await.status, status, "{text}");
        }
    }
    assert_eq!(messages(&gateway, "stripe").await.len(), 2);
    gateway.terminate().await.unwrap();
}

/// From neuvector/neuvector#1750: the key `level` appears twice, with different values.
#[tokio::test]
async fn a_duplicate_json_key_for_the_type_or_ordering_key_loses_no_event() {
    let rows = [
        ("none", ""),
        ("type", "options.type = \"json:/level\""),
        ("order", "options.ordering_key = \"json:/level\""),
    ];
    let mut site = site();
    for (source, lines) in rows {
        let lines =
            format!("options.token = \"header:X-Token\"\noptions.id = \"json:/id\"\n{lines}");
        let secret = [("secret", KEY.as_bytes())];
        site = site.source(source, "token", &secret, &lines);
    }
    let gateway = site.serve().await;
    let violation = r#"{"level":"WARNING","name":"Process.Profile.Violation","level":"Warning","id":"c844d75d"}"#;
    for (source, _) in rows {
        let delivery = post(source, &[("X-Token", KEY)], violation);
        let response = gateway.send(&delivery).await;
        assert_eq!(response.status, 202, "{source}: {response:?}");
        let queued = messages(&gateway, source).await;
        let id = provider_id(&queued[0]["attributes"]);
        assert_eq!(id, "c844d75d", "{source}");
    }
    gateway.terminate().await.unwrap();
}

/// Delivers a body whose `id` field is the JSON text `id`.
async fn send_with_id(gateway: &Gateway, id: &str) -> Response {
    let body = format!(r#"{{"id":{id}}}"#);
    gateway
        .send(&post_hex("s", "X-Sig", KEY, body.as_bytes()))
        .await
}

/// From bigint ids (Telegram's update_id, Viber's message_token) and tc39/proposal-well-formed-stringify#5.
#[tokio::test]
async fn different_ids_are_different_events_and_an_unreadable_id_is_ignored() {
    let (_site, gateway) = super::hmac_gateway("").await;
    let long_prefix = "x".repeat(599);
    let long_ids = ["x", "y"].map(|last| format!("\"{long_prefix}{last}\""));
    let distinct_ids = [
        "9007199254740993",
        "9007199254740992",
        "\"evt_A\"",
        "\"evt_a\"",
        "\"evt_a \"",
        "\" evt_a\"",
        &long_ids[0],
        &long_ids[1],
        "\"~1\"",
        "\"a~1\"",
        "\"a\"",
        "18446744073709551616",
        "\"\\u0065vt_u\"",
        // These values are not usable ids, so the events are identified by their content.
        "null",
        "\"\"",
        "[\"a\"]",
    ];
    for id in distinct_ids {
        let response = send_with_id(&gateway, id).await;
        assert!(
            response.status == 202 && !response.duplicate,
            "{id}: {response:?}"
        );
    }
    for id in ["1", "1.0", "1e0", "\"1\"", "true", "-0"] {
        let response = send_with_id(&gateway, id).await;
        assert!(response.is_success(), "{id}: {response:?}");
    }
    // The id is the same but the body's bytes differ, so the gateway cannot rule out a different event.
    let unescaped = send_with_id(&gateway, "\"evt_u\"").await;
    assert_eq!((unescaped.status, unescaped.duplicate), (202, false));
    gateway.terminate().await.unwrap();
}

/// From SharePoint/sp-dev-docs#1123 and n8n-io/n8n#13577: SharePoint's JSON begins with a byte order mark.
#[tokio::test]
async fn json_after_a_byte_order_mark_is_read_and_its_bytes_stay() {
    let lines = "options.header = \"X-Sig\"\noptions.id = \"json:/id\"";
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("sharepoint", "sharepoint", &secret, "");
    let site = site.source("s", "hmac", &secret, lines);
    let gateway = site.serve().await;
    let notification = format!(
        "\u{feff}{{\"value\":[{{\"subscriptionId\":\"91779246\",\"clientState\":\"{KEY}\",\"resource\":\"b9f6f714\",\"siteUrl\":\"/\"}}]}}"
    );
    let headers = [("Content-Type", "application/json; charset=utf-8")];
    let delivery = Signed::post("acme/sharepoint", &headers, notification.clone());
    let response = gateway.send(&delivery).await;
    assert_eq!(response.status, 202, "{response:?}");
    let event = "\u{feff}{\"id\":\"evt_1\"}";
    let response = gateway
        .send(&post_hex("s", "X-Sig", KEY, event.as_bytes()))
        .await;
    assert_eq!(response.status, 202, "{response:?}");
    let queued = messages(&gateway, "s").await;
    assert_eq!(provider_id(&queued[0]["attributes"]), "evt_1");
    assert_eq!(body(&queued[0]), event.as_bytes());
    gateway.terminate().await.unwrap();
}

/// From RFC 9110, 5.5 (whitespace around a header value is not part of the value), and from proxies that repeat a
/// header.
#[tokio::test]
async fn header_whitespace_and_duplicates_are_ignored_and_conflicting_headers_are_rejected() {
    let secret = [("secret", KEY.as_bytes())];
    let gateway = site().source("github", "github", &secret, "").serve().await;
    let body = r#"{"zen":"x"}"#;
    let digest = hmac_sha256_hex(KEY, &[body.as_bytes()]);
    let valid_signature = format!("sha256={digest}");
    let upper = format!("sha256={}", digest.to_uppercase());
    let invalid_signature = format!("sha256={}", "0".repeat(64));
    let padded_signature = format!(" {valid_signature} ");
    // Status 200 means a duplicate.
    let rows: [(&str, &[&str], &[&str], u16); 6] = [
        ("spaces", &["  d1  "], &[&padded_signature], 202),
        (
            "twice equal",
            &["d1", "d1"],
            &[&valid_signature, &valid_signature],
            200,
        ),
        ("upper case id", &["D1"], &[&valid_signature], 202),
        ("upper case hexadecimal", &["d2"], &[&upper], 202),
        ("two different ids", &["d3", "d4"], &[&valid_signature], 400),
        (
            "good and bad signature",
            &["d5"],
            &[&valid_signature, &invalid_signature],
            400,
        ),
    ];
    for (description, ids, signatures, status) in rows {
        let ids = ids.iter().map(|id| ("X-GitHub-Delivery", *id));
        let signatures = signatures.iter().map(|mac| ("X-Hub-Signature-256", *mac));
        let headers: Vec<_> = [JSON].into_iter().chain(ids).chain(signatures).collect();
        let response = gateway
            .send(&Signed::post("acme/github", &headers, body))
            .await;
        assert_eq!(response.status, status, "{description}: {response:?}");
    }
    let queued = messages(&gateway, "github").await;
    let ids: Vec<_> = queued
        .iter()
        .map(|message| provider_id(&message["attributes"]))
        .collect();
    assert_eq!(ids, ["d1", "D1", "d2"]);
    gateway.terminate().await.unwrap();
}
