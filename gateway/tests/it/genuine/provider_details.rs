//! Tests provider-specific names, keys and fields. A preset's own sample cannot test these, because the sample would
//! repeat any mistake in the preset.

use data_encoding::BASE64URL_NOPAD;
use hookgate_plugin_host::TrialResult;
use hookgate_plugin_host::crypto::PublicKey;
use ring::signature::{Ed25519KeyPair, KeyPair as _};

use super::*;
use crate::authentic::{jwt_signed_with_test_key, jwt_with_app_member};

#[test]
fn mercury_uses_its_secret_verbatim_as_the_key() {
    let header = format!("t=1760000000,v1={}", hex_signature("1760000000.{}"));
    event("mercury", &[("Mercury-Signature", &header)], "{}");
}

#[test]
fn the_header_of_zoho_payments_is_read() {
    let header = format!("t={NOW_MS},v={}", hex_signature(&format!("{NOW_MS}.{{}}")));
    event(
        "zoho-payments",
        &[("X-Zoho-Webhook-Signature", &header)],
        "{}",
    );
}

#[test]
fn aftership_shipping_prefixes_the_signature_with_its_algorithm() {
    let header = format!("hmac-sha256={}", base64_signature("{}"));
    event("aftership", &[("am-webhook-signature", &header)], "{}");
}

#[test]
fn nmi_merchant_webhooks_are_verified_with_a_plain_hmac() {
    event("nmi-merchant", &[("Signature", &hex_signature("{}"))], "{}");
}

#[test]
fn scrapfly_signs_before_it_compresses() {
    let signature = hex_signature("{}").to_uppercase();
    let headers = [
        ("Content-Encoding", "gzip"),
        ("X-Scrapfly-Webhook-Signature", &signature),
    ];
    event("scrapfly", &headers, gzip(b"{}"));
}

#[test]
fn the_time_of_cashfree_is_read_in_either_unit() {
    for time in ["1760000000", "1760000000000"] {
        let signature = base64_signature(&format!("{time}{{}}"));
        let headers = [
            ("x-webhook-timestamp", time),
            ("x-webhook-signature", &signature),
        ];
        assert_eq!(event("cashfree", &headers, "{}").signed_at, Some(NOW_MS));
    }
}

#[test]
fn cursor_and_hugging_face_name_their_deliveries_in_headers() {
    let signature = format!("sha256={}", hex_signature("{}"));
    for (name, headers) in [
        (
            "cursor",
            [("X-Webhook-Signature", &*signature), ("X-Webhook-ID", "d1")],
        ),
        (
            "huggingface",
            [("X-Webhook-Secret", SECRET), ("Webhook-Id", "d1")],
        ),
    ] {
        assert_eq!(
            event(name, &headers, "{}").id.as_deref(),
            Some("d1"),
            "{name}"
        );
    }
}

#[test]
fn an_atlas_alert_without_a_type_uses_the_type_in_its_header() {
    let signature = BASE64.encode(&mac(
        hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        SECRET.as_bytes(),
        "{}",
    ));
    let headers = [
        ("X-MMS-Signature", &*signature),
        ("X-MMS-Event", "alert.close"),
    ];
    let event = event("mongodb-atlas", &headers, "{}");
    assert_eq!(event.event_type.as_deref(), Some("alert.close"));
}

#[test]
fn a_batch_of_akeneo_has_all_its_ids_and_its_first_time() {
    let body = r#"{"events":[{"event_id":"a","event_datetime":"2025-10-09T10:53:20+02:00"},{"event_id":"b"}]}"#;
    let signature = hex_signature(&format!("1760000000.{body}"));
    let headers = [
        ("X-Akeneo-Request-Timestamp", "1760000000"),
        ("X-Akeneo-Request-Signature", &signature),
    ];
    let event = event("akeneo", &headers, body);
    assert_eq!(
        (event.id.as_deref(), event.occurred_at),
        (Some("a,b"), Some(NOW_MS))
    );
}

#[test]
fn an_unwrapped_push_of_pubsub_is_described_by_its_headers() {
    let signed = jwt_signed_with_test_key("google-pubsub");
    let mut push = Delivery {
        body: "any bytes".into(),
        ..signed.delivery.clone()
    };
    assert_eq!(
        expect_accepted(signed.handle(push.clone()).verdict).id,
        None
    );
    assert!(!signed.plugin.manifest().every_delivery_has_id);
    for (name, value) in [
        ("x-goog-pubsub-message-id", "207"),
        ("x-goog-pubsub-ordering-key", "k"),
    ] {
        push.headers.insert(name, value.parse().unwrap());
    }
    let event = expect_accepted(signed.handle(push).verdict);
    assert_eq!(
        (event.id.as_deref(), event.ordering_key.as_deref()),
        (Some("207"), Some("k"))
    );
}

#[test]
fn the_sns_plugin_responds_to_the_head_request_of_circle_v1() {
    let head = delivery(Method::HEAD, "/in/acme/orders", &[], b"");
    let response = expect_response(verdict_of("aws-sns", &setup_with("aws-sns", &[]), head));
    assert_eq!(response.status, Some(200));
}

/// Adds an Ed25519 JSON Web Key to a source. Returns the source and the base64 signature of `message`.
fn sign_with_ed25519(source: Arc<SourceSetup>, message: &str) -> (Arc<SourceSetup>, String) {
    let pair = Ed25519KeyPair::from_seed_unchecked(SECRET.as_bytes()).unwrap();
    let x = BASE64URL_NOPAD.encode(pair.public_key().as_ref());
    let key = format!(r#"{{"kty":"OKP","crv":"Ed25519","x":"{x}"}}"#);
    let mut source = Arc::into_inner(source).unwrap();
    let key = PublicKey::decode(KeyForm::Jwk, key.as_bytes(), None);
    source.keys.add_public("public_key", key.unwrap());
    (
        source.into(),
        BASE64.encode(pair.sign(message.as_bytes()).as_ref()),
    )
}

#[test]
fn a_dynamic_webhook_of_gemini_verifies_under_a_key_of_its_set() {
    let (source, signature) = sign_with_ed25519(setup_with("gemini", &[]), "msg_1.1760000000.{}");
    let signature = format!("v1a,{signature}");
    let headers = [
        ("Webhook-Id", "msg_1"),
        ("Webhook-Timestamp", "1760000000"),
        ("Webhook-Signature", &signature),
    ];
    expect_accepted(verdict_of(
        "gemini",
        &source,
        delivery(Method::POST, "/", &headers, b"{}"),
    ));
}

#[test]
fn both_versions_of_fireblocks_have_a_type() {
    for body in [r#"{"type":"T"}"#, r#"{"eventType":"T"}"#] {
        // Use Ed25519 for convenience. The provider's real algorithm is covered by its test vectors.
        let (source, signature) =
            sign_with_ed25519(setup_with("fireblocks", &[("algorithm", "ed25519")]), body);
        let post = delivery(
            Method::POST,
            "/",
            &[("Fireblocks-Signature", &signature)],
            body.as_bytes(),
        );
        let event = expect_accepted(verdict_of("fireblocks", &source, post));
        assert_eq!(event.event_type.as_deref(), Some("T"), "{body}");
    }
}

#[test]
fn wise_and_fireblocks_accept_only_the_listed_customers() {
    for (name, header, field) in [
        ("wise", "X-Signature-SHA256", "subscription_id"),
        ("fireblocks", "Fireblocks-Signature", "workspaceId"),
        ("fireblocks", "Fireblocks-Signature", "tenantId"),
    ] {
        for (body, is_ours) in [
            (format!(r#"{{"{field}":"ours"}}"#), true),
            (format!(r#"{{"{field}":"theirs"}}"#), false),
            ("{}".to_owned(), false),
        ] {
            let options = [("algorithm", "ed25519"), ("customer", "also-ours ours")];
            let (source, signature) = sign_with_ed25519(setup_with(name, &options), &body);
            let post = delivery(Method::POST, "/", &[(header, &signature)], body.as_bytes());
            let is_accepted = matches!(verdict_of(name, &source, post), Verdict::Accept(_));
            assert_eq!(is_accepted, is_ours, "{name}: {body}");
        }
    }
}

#[test]
fn options_that_would_accept_other_customers_are_a_configuration_error() {
    let key_set = [("algorithms", "RS256"), ("jwks", "https://keys.test/a")];
    for (name, options, reason) in [
        ("aws-sns", &[][..], "topics is required"),
        ("aws-sns", &[("topics", "arn:aws:sns:*")], "topics has a *"),
        ("jwt", &key_set, "jwks needs one of the options"),
    ] {
        let result = shipped_plugin(name).run_trial(&setup_with(name, options));
        assert!(
            matches!(&result, TrialResult::Misconfigured(text) if text.starts_with(reason)),
            "{name}: {result:?}"
        );
    }
}

#[test]
fn a_public_key_is_read_as_freshchat_shows_it() {
    let pair = rcgen::KeyPair::generate().unwrap();
    let is_valid_key = |text: &str| PublicKey::decode(KeyForm::Pem, text.as_bytes(), None).is_ok();
    let line = pair.public_key_pem().replace('\n', " ");
    assert!(is_valid_key(&line) && is_valid_key(&line.replace("PUBLIC", "RSA PUBLIC")));
    assert!(!is_valid_key(&line.replace("PUBLIC", "PRIVATE")) && !is_valid_key(&line.repeat(2)));
}

#[test]
fn the_apple_app_id_is_read_from_any_of_four_json_members() {
    for member in ["data", "summary", "externalPurchaseToken", "appData"] {
        let signed = jwt_with_app_member(member, "apple-app-store");
        expect_accepted(signed.handle(signed.delivery.clone()).verdict);
    }
}

#[test]
fn a_retry_of_box_keeps_the_id_of_the_body() {
    let body = r#"{"id":"e1"}"#;
    let timestamp = "2025-10-09T08:53:20Z";
    let signature = base64_signature(&format!("{body}{timestamp}"));
    for attempt in ["d1", "d2"] {
        let headers = [
            ("box-delivery-id", attempt),
            ("box-delivery-timestamp", timestamp),
            ("box-signature-algorithm", "HmacSHA256"),
            ("box-signature-version", "1"),
            ("box-signature-primary", signature.as_str()),
        ];
        assert_eq!(event("box", &headers, body).id.as_deref(), Some("e1"));
    }
}

#[test]
fn a_batch_of_segment_is_accepted_if_all_of_it_is_signed() {
    let sha1 = |text: &str| {
        HEXLOWER.encode(&mac(
            hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            SECRET.as_bytes(),
            text,
        ))
    };
    let first_event = r#"{"messageId":"m1"}"#;
    let batch = format!(r#"[{first_event},{{"messageId":"m2"}}]"#);
    let signed_event = event("segment", &[("X-Segment-Signature", &sha1(&batch))], &batch);
    assert_eq!(signed_event.id.as_deref(), Some("m1,m2"));
    let single_event = event(
        "segment",
        &[("X-Signature", &sha1(first_event))],
        first_event,
    );
    assert_eq!(single_event.id.as_deref(), Some("m1"));
    assert_rejected("segment", &[("X-Signature", &sha1(first_event))], &batch);
}

#[test]
fn the_signature_of_mailchimp_covers_the_form() {
    let body = "type=subscribe&data%5Bid%5D=1";
    let signature = format!(
        "t=1760000000,v1={}",
        hex_signature(&format!("1760000000.{body}"))
    );
    let headers = [
        ("Content-Type", "application/x-www-form-urlencoded"),
        ("X-Mailchimp-Signature", signature.as_str()),
    ];
    let event_type = event("mailchimp-signed", &headers, body).event_type;
    assert_eq!(event_type.as_deref(), Some("subscribe"));
    assert_rejected("mailchimp-signed", &headers, "type=unsubscribe");
}

#[test]
fn ghost_names_the_type_in_the_body() {
    let body = r#"{"event":"post.published","post":{}}"#;
    let signature = format!(
        "sha256={}, t={NOW_MS}",
        hex_signature(&format!("{body}{NOW_MS}"))
    );
    let event_type = event("ghost", &[("X-Ghost-Signature", &signature)], body).event_type;
    assert_eq!(event_type.as_deref(), Some("post.published"));
}

#[test]
fn the_type_of_podium_is_read_in_either_spelling() {
    for name in ["event_type", "eventType"] {
        let body = format!(r#"{{"metadata":{{"{name}":"message.sent"}}}}"#);
        let signature = hex_signature(&format!("{NOW_MS}.{body}"));
        let headers = [
            ("podium-timestamp", "1760000000000"),
            ("podium-signature", signature.as_str()),
        ];
        let event_type = event("podium", &headers, &body).event_type;
        assert_eq!(event_type.as_deref(), Some("message.sent"), "{name}");
    }
}
