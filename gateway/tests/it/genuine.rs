//! Tests deliveries as providers really send them. Each would be rejected if Hookgate had a detail about the provider
//! wrong, such as time units, nested signature lists, additional headers, test modes, multipart forms, or a byte order
//! mark before JSON.
//!
//! The signatures are computed here with `ring`, following the providers' documentation and without using the code
//! under test.

mod handshakes;
mod in_transit;
mod provider_details;
mod responses;
mod schemes;
mod signature_locations;

use std::sync::Arc;

use data_encoding::{BASE64, HEXLOWER};
use hookgate_plugin_host::crypto::{Key, KeyForm};
use hookgate_plugin_host::delivery::{Delivery, Event, RejectKind, Verdict};
use hookgate_plugin_host::{Plugin, PluginFault, SignedBody, SourceSetup};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use ring::hmac;

use crate::plugins::expect_accepted;
use crate::presets::{setup, shipped_plugin};

const NOW_MS: u64 = 1_760_000_000_000;
const SECRET: &str = "00112233445566778899aabbccddeeff";

fn mac(algorithm: hmac::Algorithm, key: &[u8], message: &str) -> Vec<u8> {
    let key = hmac::Key::new(algorithm, key);
    hmac::sign(&key, message.as_bytes()).as_ref().to_vec()
}

/// Returns the hexadecimal HMAC-SHA256 of `message`, using the text of the secret as the key.
fn hex_signature(message: &str) -> String {
    HEXLOWER.encode(&mac(hmac::HMAC_SHA256, SECRET.as_bytes(), message))
}

fn base64_signature(message: &str) -> String {
    BASE64.encode(&mac(hmac::HMAC_SHA256, SECRET.as_bytes(), message))
}

fn delivery(method: Method, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Delivery {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        let name = HeaderName::try_from(*name).unwrap();
        map.append(name, HeaderValue::try_from(*value).unwrap());
    }
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: NOW_MS,
        method,
        target: target.into(),
        rest: String::new(),
        headers: map,
        body: body.to_vec().into(),
    }
}

/// Returns the settings of a source for the provider, with these options added.
fn setup_with(name: &str, options: &[(&str, &str)]) -> Arc<SourceSetup> {
    let mut source = Arc::into_inner(setup(shipped_plugin(name))).unwrap();
    for (option, value) in options {
        source.options.insert((*option).into(), (*value).into());
    }
    Arc::new(source)
}

fn verdict_of(name: &str, setup: &Arc<SourceSetup>, delivery: Delivery) -> Verdict {
    let call_result = shipped_plugin(name).handle(&Arc::new(delivery), setup);
    call_result.unwrap().verdict
}

/// Sends a POST to a source for the provider and returns the plugin's verdict.
fn verdict(name: &str, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Verdict {
    let post = delivery(Method::POST, "/in/acme/orders", headers, body.as_ref());
    verdict_of(name, &setup(shipped_plugin(name)), post)
}

fn event(name: &str, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Event {
    expect_accepted(verdict(name, headers, body))
}

fn assert_rejected(name: &str, headers: &[(&str, &str)], body: impl AsRef<[u8]>) {
    let verdict = verdict(name, headers, body);
    assert!(matches!(verdict, Verdict::Reject(_)), "{name}: {verdict:?}");
}

/// Returns the response to a handshake. Panics if the verdict is not a handshake response.
fn expect_response(verdict: Verdict) -> hookgate_message::Response {
    match verdict {
        Verdict::Respond(response) => response,
        other => panic!("no handshake: {other:?}"),
    }
}

#[test]
fn an_unreadable_id_is_distinguished_from_a_missing_one() {
    let id_of = |provider, headers: &[(&str, &str)], body: &str| event(provider, headers, body).id;
    for (body, id) in [
        (r#"{"id":"evt_1"}"#, Some("evt_1")),
        (r#"{"id":["evt_1"]}"#, Some("")),
        (r#"{"id":"evt_1","id":"evt_2"}"#, Some("")),
        (r#"{"id":""}"#, None),
        (r#"{"type":"x"}"#, None),
    ] {
        let signature = format!(
            "t=1760000000,v1={}",
            hex_signature(&format!("1760000000.{body}"))
        );
        let event_id = id_of("stripe", &[("stripe-signature", &signature)], body);
        assert_eq!(event_id.as_deref(), id, "stripe: {body}");
    }
    // Two different delivery headers yield no event id, because an intermediary must have merged two requests.
    let signature = format!("sha256={}", hex_signature("{}"));
    for (second, id) in [("d1", Some("d1")), ("d2", None)] {
        let ids = [("x-github-delivery", "d1"), ("x-github-delivery", second)];
        let headers = [ids[0], ids[1], ("x-hub-signature-256", &signature)];
        assert_eq!(id_of("github", &headers, "{}").as_deref(), id, "{second}");
    }
}

#[test]
fn times_are_read_in_the_units_that_providers_sign() {
    let body = r#"{"type":"inbound","payload":{"id":"msg_1"}}"#;
    let signature = base64_signature(&format!("{NOW_MS}:{body}"));
    let timestamp = NOW_MS.to_string();
    let headers = [
        ("X-Front-Request-Timestamp", timestamp.as_str()),
        ("X-Front-Signature", &signature),
    ];
    assert_eq!(event("front", &headers, body).signed_at, Some(NOW_MS));

    let date = "Thu, 09 Oct 2025 08:53:20 GMT";
    let body =
        r#"{"data":[{"external_id":"e1","topic":"event:klaviyo.sent_sms"},{"external_id":"e2"}]}"#;
    let signature = hex_signature(&format!("{body}{date}"));
    let headers = [
        ("Klaviyo-Timestamp", date),
        ("Klaviyo-Signature", &signature),
    ];
    let event = event("klaviyo", &headers, body);
    assert_eq!(event.signed_at, Some(NOW_MS));
    assert!(event.id.is_some() && event.event_type.as_deref() == Some("event:klaviyo.sent_sms"));

    // This timestamp is not in the format that the header requires.
    let date = "Fri, 09 Oct 2025 08:53:20 GMT";
    let signature = hex_signature(&format!("{body}{date}"));
    assert_rejected(
        "klaviyo",
        &[
            ("Klaviyo-Timestamp", date),
            ("Klaviyo-Signature", &signature),
        ],
        body,
    );
}

#[test]
fn front_rules_and_applications_use_different_signature_schemes() {
    let body = r#"{"id":"evt_1","type":"assign"}"#;
    let sha1 = mac(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, SECRET.as_bytes(), body);
    let headers = [("X-Front-Signature", BASE64.encode(&sha1))];
    let headers = headers
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    assert_eq!(
        event("front-rules", &headers, body).id.as_deref(),
        Some("evt_1")
    );
    assert_rejected("front", &headers, body);
}

#[test]
fn every_header_that_may_hold_the_signature_is_read() {
    let body = r#"{"event_id":"e1","event":"tracking_update","ts":1760000000}"#;
    let signature = base64_signature(body);
    for header in [
        "aftership-hmac-sha256",
        "as-signature-hmac-sha256",
        "am-webhook-signature",
    ] {
        let event = event("aftership", &[(header, &signature)], body);
        assert_eq!(event.id.as_deref(), Some("e1"), "{header}");
    }
    // During secret rotation, either header may contain the matching signature.
    let wrong_signature = base64_signature("another secret's");
    let names = ["x-hookdeck-signature", "x-hookdeck-signature-2"];
    for [first, second] in [
        [&signature, &wrong_signature],
        [&wrong_signature, &signature],
    ] {
        event("hookdeck", &[(names[0], first), (names[1], second)], body);
    }
    assert_rejected(
        "hookdeck",
        &[(names[0], &wrong_signature), (names[1], &wrong_signature)],
        body,
    );
    assert_rejected("hookdeck", &[("x-other", &signature)], body);
}

#[test]
fn any_signature_set_in_a_list_may_match() {
    let body = r#"{"data":{"id":"evt_1"}}"#;
    let valid_signature = format!(
        "t=1760000000,v1={}",
        hex_signature(&format!("1760000000.{body}"))
    );
    let old_signature = format!("t=1760000000,v1={}", hex_signature("of another secret"));
    for header in [
        format!("{valid_signature} {old_signature}"),
        format!("{old_signature} {valid_signature}"),
        valid_signature.clone(),
    ] {
        let event = event("persona", &[("Persona-Signature", &header)], body);
        assert_eq!(event.id.as_deref(), Some("evt_1"), "{header}");
    }
    // A signature is valid only with the timestamp from its own set.
    let mismatched_header = format!(
        "t=1760000001,v1={} {old_signature}",
        hex_signature(&format!("1760000000.{body}"))
    );
    assert_rejected(
        "persona",
        &[("Persona-Signature", &mismatched_header)],
        body,
    );
    let overlong_header = format!("{}{valid_signature}", format!("{old_signature} ").repeat(8));
    assert_rejected("persona", &[("Persona-Signature", &overlong_header)], body);
}

#[test]
fn signatures_of_supabase_are_joined_by_comma_and_space() {
    let body = r#"{"user":{}}"#;
    let key = BASE64.decode(SECRET.as_bytes()).unwrap();
    let sign = |key: &[u8]| {
        let message = format!("msg_1.1760000000.{body}");
        format!(
            "v1,{}",
            BASE64.encode(&mac(hmac::HMAC_SHA256, key, &message))
        )
    };
    let valid_signature = sign(&key);
    let wrong_signature = sign(b"another");
    for list in [
        format!("{valid_signature}, {wrong_signature}"),
        format!("{wrong_signature}, {valid_signature}"),
        valid_signature,
    ] {
        let headers = [
            ("webhook-id", "msg_1"),
            ("webhook-timestamp", "1760000000"),
            ("webhook-signature", list.as_str()),
        ];
        event("supabase", &headers, body);
    }
    let displayed_secrets = format!("v1,whsec_{SECRET}|v1,whsec_{SECRET}");
    let secrets = KeyForm::Whsec.split(displayed_secrets.as_bytes());
    assert_eq!(secrets.len(), 2);
    for value in secrets {
        let key = Key::decode(KeyForm::Whsec, value, false);
        assert!(key.is_ok(), "{key:?}");
    }
}

#[test]
fn test_mode_and_live_mode_of_paymongo_sign_in_their_own_elements() {
    let body = r#"{"data":{"id":"evt_1","attributes":{"type":"payment.paid"}}}"#;
    let signature = hex_signature(&format!("1760000000.{body}"));
    for header in [
        format!("t=1760000000,te={signature},li="),
        format!("t=1760000000,te=,li={signature}"),
    ] {
        let event = event("paymongo", &[("Paymongo-Signature", &header)], body);
        assert_eq!(event.id.as_deref(), Some("evt_1"), "{header}");
    }
    let empty_signatures = format!("t=1760000000,te=,li=,xx={signature}");
    assert_rejected(
        "paymongo",
        &[("Paymongo-Signature", &empty_signatures)],
        body,
    );
}

#[test]
fn an_easypost_key_is_unicode_normalized() {
    let body = r#"{"id":"evt_1","description":"tracker.updated"}"#;
    let plugin = shipped_plugin("easypost");
    let mut source = Arc::into_inner(setup(plugin)).unwrap();
    source.keys = plugin.manifest().keyring();
    let form = plugin.manifest().secrets[0].form;
    let non_ascii_key = Key::decode(form, "s\u{e9}cret of sixteen".as_bytes(), false).unwrap();
    source.keys.add("secret", non_ascii_key);
    let key = "se\u{301}cret of sixteen".as_bytes();
    let signature = HEXLOWER.encode(&mac(hmac::HMAC_SHA256, key, body));
    let header = format!("hmac-sha256-hex={signature}");
    let headers = [("X-Hmac-Signature", header.as_str())];
    let post = delivery(Method::POST, "/", &headers, body.as_bytes());
    let event = expect_accepted(verdict_of("easypost", &Arc::new(source), post));
    assert_eq!(event.id.as_deref(), Some("evt_1"));
    assert!(Key::decode(KeyForm::Nfkd, b"\xff\xfe 16 bytes or more", false).is_err());
}

#[test]
fn mail_with_an_attachment_has_its_signature_in_a_form_with_files() {
    let token = "b".repeat(50);
    let signature = hex_signature(&format!("1760000000{token}"));
    let form_part = |head: &str, value: &str| {
        format!("--x1\r\nContent-Disposition: form-data; name={head}\r\n\r\n{value}\r\n")
    };
    let fields = |signature: &str| {
        [
            form_part("\"timestamp\"", "1760000000"),
            form_part("\"token\"", &token),
            form_part("\"signature\"", signature),
            form_part("\"Message-Id\"", "<m@example.test>"),
            form_part("\"attachment-1\"; filename=\"a.png\"", "\u{0}--x"),
        ]
        .concat()
    };
    let headers = [("Content-Type", "multipart/form-data; boundary=\"x1\"")];
    let valid_body = fields(&signature) + "--x1--\r\n";
    let event = event("mailgun", &headers, &valid_body);
    assert_eq!(event.ordering_key.as_deref(), Some("<m@example.test>"));
    assert_rejected(
        "mailgun",
        &headers,
        fields(&hex_signature("other")) + "--x1--\r\n",
    );
    // Reject a duplicated field name, a truncated form, and a form with a different boundary.
    assert_rejected(
        "mailgun",
        &headers,
        form_part("\"token\"", "other") + &valid_body,
    );
    assert_rejected("mailgun", &headers, fields(&signature));
    let wrong_boundary = [("Content-Type", "multipart/form-data; boundary=y")];
    assert_rejected("mailgun", &wrong_boundary, &valid_body);
}

#[test]
fn a_cloudevents_handshake_is_detected_by_method_and_not_by_header() {
    let plugin = "azure-event-grid-cloudevents";
    let source = setup(shipped_plugin(plugin));
    let target = format!("/in/acme/orders?code={SECRET}");
    let origin = ("WebHook-Request-Origin", "eventgrid.azure.net");
    let options = delivery(Method::OPTIONS, &target, &[origin], b"");
    let response = expect_response(verdict_of(plugin, &source, options));
    let allowed_origin = response
        .headers
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case("webhook-allowed-origin"));
    assert_eq!(
        allowed_origin.map(|(_, value)| value.as_str()),
        Some("eventgrid.azure.net")
    );
    let body = br#"{"id":"e1","source":"/s","type":"blob.created","specversion":"1.0"}"#;
    let post = delivery(Method::POST, &target, &[origin], body);
    let event = expect_accepted(verdict_of(plugin, &source, post));
    assert_eq!(event.event_type.as_deref(), Some("blob.created"));
}

#[test]
fn the_validation_of_event_grid_gets_a_response_with_its_code() {
    let body = br#"[{"id":"e1","eventType":"Microsoft.EventGrid.SubscriptionValidationEvent","data":{"validationCode":"c-1"}}]"#;
    let response = expect_response(verdict("azure-event-grid", &[], body));
    assert_eq!(&response.body[..], &br#"{"validationResponse":"c-1"}"#[..]);
    assert_rejected(
        "azure-event-grid",
        &[],
        br#"[{"id":"e1","eventType":"other","data":{"validationCode":"c-1"}}]"#,
    );
}

#[test]
fn a_byte_order_mark_before_json_is_ignored() {
    let body = "\u{feff}{\"id\":\"evt_1\",\"type\":\"a.b\"}";
    let header = format!("hmac-sha256-hex={}", hex_signature(body));
    let event = event("easypost", &[("X-Hmac-Signature", &header)], body);
    assert_eq!(event.id.as_deref(), Some("evt_1"));
}

#[test]
fn event_ids_are_read_from_each_providers_location() {
    let body = r#"[{"id":"a","type":"qbo.invoice.created.v1","intuitaccountid":"9"},{"id":"b"}]"#;
    let signature = base64_signature(body);
    let batch_event = event("quickbooks", &[("intuit-signature", &signature)], body);
    assert!(
        batch_event.id.is_some() && batch_event.ordering_key.as_deref() == Some("9"),
        "{batch_event:?}"
    );
    let legacy_body = r#"{"eventNotifications":[{"realmId":"7"}]}"#;
    let signature = base64_signature(legacy_body);
    let legacy_event = event(
        "quickbooks",
        &[("intuit-signature", &signature)],
        legacy_body,
    );
    assert_eq!(
        (legacy_event.id, legacy_event.ordering_key.as_deref()),
        (None, Some("7"))
    );

    let body = r#"{"webhook_id":"w1","type":"charge.completed"}"#;
    let signature = base64_signature(body);
    let event_id = |name: &str, headers: &[(&str, &str)], body: &str| event(name, headers, body).id;
    let id = event_id(
        "flutterwave",
        &[("flutterwave-signature", &signature)],
        body,
    );
    assert_eq!(id.as_deref(), Some("w1"));
}

/// Some providers sign retries with the timestamp of the first attempt. For those, the default maximum signature age
/// must cover the whole retry window.
#[test]
fn no_retry_of_a_signed_event_is_too_old_by_default() {
    let mut checked_count = 0;
    for name in crate::presets::SHIPPED.names() {
        let manifest = shipped_plugin(name).manifest();
        let signs_event_time =
            manifest.signed_time == Some(hookgate_plugin_host::manifest::SignedTime::Event);
        if let (true, Some(window)) = (signs_event_time, manifest.retry_window_s) {
            let age = manifest.max_age_s.unwrap_or(300);
            assert!(age >= window, "{name}: {age} s for retries over {window} s");
            checked_count += 1;
        }
    }
    assert!(checked_count >= 2, "{checked_count}");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    use std::io::Write as _;
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn a_compressed_body_is_verified_as_signed_and_parsed_decompressed() {
    let json = br#"{"id":"ny-1","type":"message.created","data":{"grant_id":"g1"}}"#;
    let compressed = gzip(json);
    let sign = |bytes: &[u8]| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
        HEXLOWER.encode(hmac::sign(&key, bytes).as_ref())
    };
    let wire_signature = sign(&compressed);
    let decoded_signature = sign(json);
    let verdict_with = |signature: &str, signed_body| {
        let mut source = Arc::into_inner(setup(shipped_plugin("nylas"))).unwrap();
        source.signed_body = signed_body;
        let headers = [
            ("Content-Encoding", "gzip"),
            ("X-Nylas-Signature", signature),
        ];
        verdict_of(
            "nylas",
            &Arc::new(source),
            delivery(Method::POST, "/in/acme/orders", &headers, &compressed),
        )
    };
    for (signature, signed_body) in [
        (&wire_signature, SignedBody::Wire),
        (&decoded_signature, SignedBody::Decoded),
    ] {
        let event = expect_accepted(verdict_with(signature, signed_body));
        assert_eq!(event.id.as_deref(), Some("ny-1"));
        assert_eq!(event.ordering_key.as_deref(), Some("g1"));
    }
    for (signature, signed_body) in [
        (&decoded_signature, SignedBody::Wire),
        (&wire_signature, SignedBody::Decoded),
    ] {
        assert!(matches!(
            verdict_with(signature, signed_body),
            Verdict::Reject(_)
        ));
    }
}

#[test]
fn a_compression_bomb_is_a_sender_error_if_the_decompressed_body_is_signed() {
    let bomb = gzip(&vec![b' '; 64 << 20]);
    let headers = [("Content-Encoding", "gzip"), ("X-Nylas-Signature", "00")];
    let delivery = || Arc::new(delivery(Method::POST, "/in/acme/orders", &headers, &bomb));
    let plugin = shipped_plugin("nylas");
    let mut source = Arc::into_inner(setup(plugin)).unwrap();
    // If the compressed bytes are signed, the body is small and is rejected like any other with a wrong signature.
    let wire = plugin.handle(&delivery(), &setup(plugin)).unwrap();
    assert!(matches!(wire.verdict, Verdict::Reject(_)));
    source.signed_body = SignedBody::Decoded;
    let fault = plugin.handle(&delivery(), &Arc::new(source)).unwrap_err();
    assert!(matches!(fault, PluginFault::TooCostly { .. }), "{fault}");
}

#[test]
fn a_body_of_contradictory_or_unknown_codings_is_rejected_where_it_would_be_decoded() {
    let plugin = shipped_plugin("nylas");
    let mut source = Arc::into_inner(setup(plugin)).unwrap();
    source.signed_body = SignedBody::Decoded;
    let source = Arc::new(source);
    let body = gzip(b"{}");
    for codings in [&["gzip", "br"][..], &["gzip, br"], &["zstd"], &["br"]] {
        let mut headers = vec![("X-Nylas-Signature", "00")];
        headers.extend(codings.iter().map(|coding| ("Content-Encoding", *coding)));
        let post = delivery(Method::POST, "/", &headers, &body);
        let Verdict::Reject(rejection) = verdict_of("nylas", &source, post) else {
            panic!("{codings:?} is taken");
        };
        assert_eq!(rejection.kind, RejectKind::Malformed, "{codings:?}");
    }
}

#[test]
fn a_megabyte_of_empty_blocks_is_read_quickly_and_costs_fuel() {
    // Repeat four empty fixed-Huffman blocks (RFC 1951, 3.2.6) between the header and the end of an empty gzip member.
    let deflate_blocks = [0x02, 0x08, 0x20, 0x80, 0x00].repeat(200_000);
    let empty_gzip = gzip(b"");
    let body = [&empty_gzip[..10], &deflate_blocks, &empty_gzip[10..]].concat();
    let plugin = shipped_plugin("scrapfly");
    let signature = hex_signature("");
    let headers = [
        ("Content-Encoding", "gzip"),
        ("X-Scrapfly-Webhook-Signature", &signature),
    ];
    let post = Arc::new(delivery(Method::POST, "/", &headers, &body));
    let started = std::time::Instant::now();
    let call_result = plugin.handle(&post, &setup(plugin)).unwrap();
    // This takes about 50 ms. A decoder that rebuilds its tables for each block takes a minute in this build.
    assert!(started.elapsed().as_secs() < 10, "{:?}", started.elapsed());
    assert!(call_result.fuel > 16_000_000, "{}", call_result.fuel);
    expect_accepted(call_result.verdict);
}
