//! Tests the presets that have no published example signature, using deliveries signed as the providers describe. Also
//! tests the deliveries that the eBay and TrueLayer plugins must reject.

use std::sync::Arc;

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_plugin_host::delivery::{RejectKind, Verdict};
use hookgate_plugin_host::manifest::ChallengeSpec;
use hookgate_plugin_host::{Plugin as _, Sandbox, SandboxLimits};
use http::Method;
use ring::{digest, hmac};

use super::{
    SECRET, assert_rejected, delivery, event, hex_signature, mac, setup_with, verdict, verdict_of,
};

#[test]
fn each_scheme_accepts_its_documented_request_and_rejects_another_body() {
    type Sign = fn(&str) -> String;
    let sign_with_time: Sign = |body| {
        format!(
            "t=1760000000,v1={},v1={}",
            hex_signature("old"),
            hex_signature(&format!("1760000000.{body}"))
        )
    };
    let coinbase: Sign = |body| {
        format!(
            "t=1760000000,v0={},h=a b",
            hex_signature(&format!("1760000000.{body}"))
        )
    };
    let sign_affirm: Sign = |body| {
        let mac = mac(
            hmac::HMAC_SHA512,
            SECRET.as_bytes(),
            &format!("1760000000.{body}"),
        );
        format!("t=1760000000, v0={}", HEXLOWER.encode(&mac))
    };
    // Computed with `openssl dgst -md5 -hmac`.
    let md5: Sign = |_| "d3fd2296f8153de13ee346a554ae5bae".into();
    #[rustfmt::skip]
    let cases = [
        ("affirm", "Affirm-Signature", sign_affirm, "event=confirmed", None),
        ("akeneo-event-platform", "X-Akeneo-Signature-Primary", hex_signature, r#"{"id":"7","type":"t"}"#, Some("7")),
        ("akeneo-event-platform", "X-Akeneo-Signature-Secondary", hex_signature, r#"{"id":"7","type":"t"}"#, Some("7")),
        ("coinbase-cdp", "X-Webhook-Signature", coinbase, "{}", None),
        ("kit", "X-Kit-Signature", sign_with_time, r#"{"delivery_id":1,"events":[{"id":"7","type":"t"}]}"#, Some("7")),
        ("klarna", "Klarna-Signature", hex_signature, r#"{"metadata":{"event_id":"7","event_type":"t"}}"#, Some("7")),
        ("patreon", "X-Patreon-Signature", md5, r#"{"data":{"id":"7"}}"#, None),
        ("pennylane", "X-Pennylane-Signature", sign_with_time, r#"{"id":7,"event":"t"}"#, Some("7")),
        ("usepylon", "X-Pylon-Signature", hex_signature, "{}", None),
    ];
    for (name, header, sign, body, id) in cases {
        let headers = [(header, &*sign(body))];
        let event = event(name, &headers, body);
        assert_eq!(event.id.as_deref(), id, "{name}");
        assert_eq!(event.event_type.as_deref(), id.and(Some("t")), "{name}");
        assert_rejected(name, &headers, format!("{body} "));
    }
}

#[test]
fn standard_webhooks_providers_have_their_own_event_type_locations() {
    let decoded_secret = BASE64.decode(SECRET.as_bytes()).unwrap();
    for (name, key, body) in [
        (
            "anthropic",
            &*decoded_secret,
            r#"{"type":"event","data":{"type":"t"}}"#,
        ),
        ("bigcommerce", SECRET.as_bytes(), r#"{"scope":"t"}"#),
        ("loops", &decoded_secret, r#"{"eventName":"t"}"#),
        ("recall-ai", &decoded_secret, r#"{"event":"t"}"#),
        ("recall-ai", &decoded_secret, r#"{"type":"t"}"#),
        (
            "surge-standard",
            &decoded_secret,
            r#"{"type":"t","event":"u"}"#,
        ),
    ] {
        let mac = mac(hmac::HMAC_SHA256, key, &format!("m.1760000000.{body}"));
        let signature = format!("v1,{}", BASE64.encode(&mac));
        let headers = [
            ("webhook-id", "m"),
            ("webhook-timestamp", "1760000000"),
            ("webhook-signature", &signature),
        ];
        assert_eq!(
            event(name, &headers, body).event_type.as_deref(),
            Some("t"),
            "{name}"
        );
    }
}

#[test]
fn a_malformed_ebay_or_truelayer_signature_is_rejected_with_the_reason() {
    let ebay = |json: &str| ("ebay", "X-EBAY-SIGNATURE", BASE64.encode(json.as_bytes()));
    let truelayer = |version: u8, names: &str| {
        let head = format!(r#"{{"alg":"ES512","tl_version":"{version}","tl_headers":"{names}"}}"#);
        (
            "truelayer",
            "Tl-Signature",
            BASE64URL_NOPAD.encode(head.as_bytes()) + "..AAAA",
        )
    };
    for ((name, header, value), reason) in [
        (
            ebay("{"),
            "not base64-encoded JSON that contains a signature",
        ),
        (
            ebay(r#"{"signature":"AAAA","kid":"k\n7"}"#),
            r"the key id in the delivery is k\n7",
        ),
        (truelayer(1, ""), "no signature of version 2"),
        (truelayer(2, "X-Gone"), "X-Gone: absent"),
        (truelayer(2, "no name"), "no name: absent"),
        (truelayer(2, &["A"; 32].join(",")), "no signature matches"),
        (
            truelayer(2, &["A"; 33].join(",")),
            "lists more than 32 headers",
        ),
    ] {
        let result = verdict(name, &[(header, &value), ("A", "1")], "{}");
        assert!(
            matches!(&result, Verdict::Reject(it) if it.reason.ends_with(reason)),
            "{reason}: {result:?}"
        );
    }
}

#[test]
fn a_digest_obtainable_from_a_challenge_does_not_authenticate_a_delivery() {
    let options = [
        ("header", "X-Sig"),
        ("algorithm", "sha256"),
        ("signed", "{body}{secret}{url}+"),
    ];
    let mut source = Arc::into_inner(setup_with("hmac", &options)).unwrap();
    source.challenge = Some(ChallengeSpec::most_permissive());
    let url = source.public_url.clone().unwrap();
    let source = Arc::new(source);
    let verify = |body: &str| {
        let digest = digest::digest(&digest::SHA256, format!("{body}{SECRET}{url}+").as_bytes());
        let headers = [("X-Sig", &*HEXLOWER.encode(digest.as_ref()))];
        verdict_of(
            "hmac",
            &source,
            delivery(Method::POST, "/in/acme/orders", &headers, body.as_bytes()),
        )
    };
    assert!(matches!(verify("{}"), Verdict::Accept(_)));
    assert!(matches!(verify("abc"), Verdict::Reject(it) if it.kind == RejectKind::BadSignature));
}

#[test]
fn an_unknown_algorithm_is_a_plugin_error_and_not_a_rejection() {
    let mut bytes =
        std::fs::read(crate::plugins::built_plugins_directory().join("ebay.wasm")).unwrap();
    let offset = memchr::memmem::find(&bytes, b"sha1-der").unwrap();
    bytes[offset + 3] = b'0';
    let sandbox = Sandbox::new(SandboxLimits::default()).unwrap();
    let header = BASE64.encode(br#"{"signature":"AAAA"}"#);
    let post = delivery(Method::POST, "/", &[("X-EBAY-SIGNATURE", &header)], b"{}");
    let call_result = sandbox
        .load(&bytes)
        .unwrap()
        .handle(&Arc::new(post), &setup_with("ebay", &[]));
    let fault = call_result.unwrap_err().to_string();
    assert!(
        fault.contains(r#"this gateway has no algorithm named "ecdsa-p256-sha0-der""#),
        "{fault}"
    );
}

#[test]
fn the_id_and_time_of_a_webex_webhook_are_not_used_for_its_events() {
    let body =
        r#"{"id":"hook","created":"2020-01-01T00:00:00Z","event":"updated","data":{"id":"m"}}"#;
    let mac = mac(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, SECRET.as_bytes(), body);
    let event = event(
        "webex",
        &[("X-Spark-Signature", &HEXLOWER.encode(&mac))],
        body,
    );
    assert_eq!(event.occurred_at, None);
    assert!(crate::presets::shipped_plugin("webex").manifest().thin);
}

/// Once a delivery costs a million units of fuel, its source is moved off the threads that all tenants share.
#[test]
fn verifying_a_p521_signature_counts_as_expensive_work() {
    let signed = &crate::authentic::deliveries_from_vectors()["truelayer"];
    let fuel = signed.handle(signed.delivery.clone()).fuel;
    assert!(fuel > 1_000_000, "{fuel}");
}
