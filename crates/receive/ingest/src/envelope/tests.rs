use bytes::Bytes;
use hookgate_config::schema::Ordering;
use hookgate_message::{Fingerprint, Identity, MAX_MESSAGE, MessageError, Name};
use http::{HeaderMap, HeaderName, HeaderValue, Method};

use super::*;

fn delivery(body: &[u8]) -> Delivery {
    let mut headers = HeaderMap::new();
    for (name, value) in [
        ("content-type", "application/json; charset=utf-8"),
        ("user-agent", "GitHub-Hookshot/044aadd"),
        ("x-github-event", "issues"),
        ("x-hub-signature-256", "sha256=abc"),
        ("x-acme-seal", "named by the manifest"),
        ("authorization", "Basic c2VjcmV0"),
        ("cookie", "session=1"),
        ("x-gitlab-token", "secret"),
        ("connection", "keep-alive"),
        (
            "traceparent",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        ),
    ] {
        headers.append(name, HeaderValue::from_static(value));
    }
    headers.append("x-bytes", HeaderValue::from_bytes(b"caf\xe9").unwrap());
    Delivery {
        id: uuid::Uuid::from_u128(0x0190_0000_0000_7000_8000_0000_0000_0001),
        received_at: 1_700_000_000_123,
        method: Method::POST,
        target: "/in/acme/gh?x=1".into(),
        rest: String::new(),
        headers,
        body: Bytes::copy_from_slice(body),
    }
}

fn event() -> Event {
    Event {
        id: Some("evt-1".into()),
        ordering_key: Some("35129377".into()),
        event_type: Some("issues.opened".into()),
        occurred_at: Some(1_699_999_999_000),
        sequence: Some("42".into()),
        ..Event::default()
    }
}

fn key(distinct: Option<[u8; 32]>) -> EventKey {
    let name = |name| Name::new(name).unwrap();
    let id = event_id("evt-1").unwrap();
    let identity = match distinct {
        None => Identity::Id(id),
        Some(digest) => Identity::Distinct(id, Fingerprint(digest)),
    };
    EventKey::new(name("acme"), name("gh"), identity)
}

static SIGNATURE_HEADERS: [HeaderName; 1] = [HeaderName::from_static("x-acme-seal")];

fn envelope<'a>(delivery: &'a Delivery, event: &'a Event, key: &'a EventKey) -> Envelope<'a> {
    Envelope {
        delivery,
        event,
        key,
        group_id: "acme.gh.35129377",
        recipient: None,
        account: None,
        plugin: "github",
        plugin_version: "0.1.0",
        generation: 0,
        idempotency_key: "effect-1".into(),
        flags: Flags::default(),
        signature_headers: &SIGNATURE_HEADERS,
        kept_signatures: None,
        unsigned: &[],
        is_body_signed: true,
        hidden_parameters: &[],
        tokens: &[],
        tenant_version: None,
        queue_epoch: None,
        sender: None,
        trace: None,
    }
}

/// Formats the whole message as readable text.
fn format_message(message: &Message) -> String {
    let attributes = message.attributes.iter();
    let attributes: String = attributes
        .map(|(name, value)| format!("{name}: {value}\n"))
        .collect();
    format!(
        "deduplication id: {}\ngroup id: {}\n{attributes}\n{}",
        message.deduplication_id,
        message.group_id,
        String::from_utf8_lossy(&message.body)
    )
}

#[test]
fn a_message_is_a_binary_mode_cloud_event_without_credentials() {
    let delivery = delivery(b"{\"action\": \"opened\"}");
    let event = event();
    let key = key(None);
    let message = envelope(&delivery, &event, &key).message();
    message.check(MAX_MESSAGE).unwrap();
    insta::assert_snapshot!(format_message(&message));
}

#[test]
fn a_second_generation_is_marked_and_keeps_the_event_id() {
    let delivery = delivery(b"{}");
    let event = event();
    let key = key(None);
    let message = Envelope {
        generation: 1,
        flags: Flags {
            possible_duplicate: true,
            ..Flags::default()
        },
        ..envelope(&delivery, &event, &key)
    }
    .message();
    assert_eq!(message.deduplication_id, "acme.gh.evt-1~1");
    assert_eq!(message.attribute("ce-id"), Some("evt-1"));
    let context = message.attribute("hookgate").unwrap();
    assert!(
        context.contains(r#""generation":1"#) && context.contains("possible-duplicate"),
        "{context}"
    );
}

#[test]
fn different_content_under_a_known_id_is_flagged_and_has_its_digest_in_the_id() {
    let delivery = delivery(b"{}");
    let event = event();
    let key = key(Some([7; 32]));
    let message = Envelope {
        flags: Flags {
            same_id: true,
            ..Flags::default()
        },
        ..envelope(&delivery, &event, &key)
    }
    .message();
    let content_hash_hex = "07".repeat(32);
    assert_eq!(
        message.attribute("ce-id"),
        Some(format!("evt-1~{content_hash_hex}").as_str())
    );
    let context = message.attribute("hookgate").unwrap();
    assert!(context.contains(r#""flags":["same-id"]"#), "{context}");
}

#[test]
fn a_message_lists_its_unsigned_parts_and_non_default_request_details() {
    let mut delivery = delivery(b"");
    let event = event();
    let key = key(None);
    delivery.method = Method::GET;
    delivery.rest = "/customer-7".into();
    delivery.target = "/in/acme/gh/customer-7?team=3&secret=s3cr%65t-token".into();
    delivery
        .headers
        .insert("x-seal", HeaderValue::from_static("a s3cret-token"));
    let unsigned_parts = [EventPart::Id, EventPart::Type];
    let tokens = [CarriedSecret(b"s3cret-token".to_vec().into())];
    let message = Envelope {
        unsigned: &unsigned_parts,
        tokens: &tokens,
        ..envelope(&delivery, &event, &key)
    }
    .message();
    let context = message.attribute("hookgate").unwrap();
    for part in [
        r#""id":"evt-1""#,
        r#""unsigned":["id","type"]"#,
        r#""method":"GET""#,
        r#""path":"/customer-7""#,
        r#""query":"team=3""#,
    ] {
        assert!(context.contains(part), "{part}: {context}");
    }
    assert!(!context.contains("x-seal"), "{context}");
    delivery.body = "{}".into();
    let message = Envelope {
        unsigned: &unsigned_parts,
        is_body_signed: false,
        ..envelope(&delivery, &event, &key)
    }
    .message();
    let context = message.attribute("hookgate").unwrap();
    assert!(
        context.contains(r#""unsigned":["id","type","body"]"#),
        "{context}"
    );
    let empty_event = Event::default();
    let message = Envelope {
        unsigned: &unsigned_parts,
        ..envelope(&delivery, &empty_event, &key)
    }
    .message();
    assert!(
        !message.attribute("hookgate").unwrap().contains("unsigned"),
        "there is nothing to sign"
    );
}

#[test]
fn a_long_query_is_included_in_the_message_without_truncation() {
    let mut delivery = delivery(b"");
    let event = event();
    let key = key(None);
    delivery.method = Method::GET;
    delivery.target = format!("/in/acme/gh?text={}", "x".repeat(20_000));
    let message = envelope(&delivery, &event, &key).message();
    message.check(MAX_MESSAGE).unwrap();
    assert!(
        message
            .attribute("hookgate")
            .unwrap()
            .contains(&"x".repeat(20_000))
    );
}

#[test]
fn invalid_queue_text_is_sent_as_base64_and_an_empty_body_as_a_hyphen() {
    for (body, encoding, carried) in [
        (
            b"caf\xc3\xa9\t\r\n".as_slice(),
            "identity",
            b"caf\xc3\xa9\t\r\n".as_slice(),
        ),
        (b"\xff\xfe", "base64", b"//4="),
        (b"nul\0", "base64", b"bnVsAA=="),
        (b"\xef\xbf\xbf", "base64", b"77+/"),
        (b"", "empty", b"-"),
        (b"-", "identity", b"-"),
    ] {
        let delivery = delivery(body);
        let event = event();
        let key = key(None);
        let message = envelope(&delivery, &event, &key).message();
        message.check(MAX_MESSAGE).unwrap();
        assert_eq!(&message.body[..], carried);
        let context = message.attribute("hookgate").unwrap();
        assert!(
            context.contains(&format!(r#""encoding":"{encoding}""#)),
            "{context}"
        );
    }
}

#[test]
fn headers_beyond_the_limit_are_left_out_with_a_flag() {
    let mut delivery = delivery(b"{}");
    let event = event();
    let key = key(None);
    for n in 0..100 {
        let name: HeaderName = format!("x-filler-{n}").parse().unwrap();
        delivery
            .headers
            .append(name, HeaderValue::from_str(&"\"".repeat(100)).unwrap());
    }
    let message = Envelope {
        flags: Flags {
            possible_duplicate: true,
            ..Flags::default()
        },
        ..envelope(&delivery, &event, &key)
    }
    .message();
    let context = message.attribute("hookgate").unwrap();
    assert!(
        context.len() <= MAX_CONTEXT_BYTES && context.len() > MAX_CONTEXT_BYTES - 300,
        "{}",
        context.len()
    );
    assert!(context.contains(r#""flags":["possible-duplicate","headers-cut"]"#));
    assert!(context.contains("x-filler-0") && !context.contains("x-filler-99"));
}

#[test]
fn names_from_a_provider_cannot_break_a_message() {
    let event = Event {
        ordering_key: Some("tab\there".into()),
        event_type: Some("nul\0".into()),
        sequence: Some("\u{ffff}".into()),
        occurred_at: Some(u64::MAX),
        ..event()
    };
    let mut delivery = delivery(b"{}");
    let key = key(None);
    let noncharacter_value = HeaderValue::from_bytes("\u{ffff}".as_bytes()).unwrap();
    delivery.headers.append("x-odd", noncharacter_value);
    let group = key.group_id(Ordering::Key, event.ordering_key.as_deref());
    let message = Envelope {
        group_id: &group,
        ..envelope(&delivery, &event, &key)
    }
    .message();
    message.check(MAX_MESSAGE).unwrap();
    assert_eq!(
        message.attribute("ce-time"),
        Some("9999-12-31T23:59:59.999Z")
    );
    assert!(
        message
            .attribute("ce-type")
            .unwrap()
            .starts_with("github.sha256:")
    );
}

#[test]
fn an_event_without_a_type_a_key_or_a_time_still_is_a_cloud_event() {
    let delivery = delivery(b"{}");
    let event = Event::default();
    let key = key(None);
    let message = envelope(&delivery, &event, &key).message();
    assert_eq!(message.attribute("ce-type"), Some("github.event"));
    assert_eq!(
        message.attribute("ce-time"),
        Some("2023-11-14T22:13:20.123Z")
    );
    assert_eq!(message.attribute("ce-subject"), None);
}

#[test]
fn a_message_is_measured_with_its_attributes_against_the_queues_limit() {
    let delivery = delivery(b"{}");
    let event = event();
    let key = key(None);
    let message = envelope(&delivery, &event, &key).message();
    let size = message.size();
    assert!(size > 700, "{size}");
    assert_eq!(message.check(size), Ok(()));
    assert_eq!(
        message.check(size - 1),
        Err(MessageError::TooLarge {
            size,
            limit: size - 1
        })
    );
}

/// A change that makes a valid message invalid.
type Spoil = fn(&mut Message);

#[test]
fn ids_bodies_and_attributes_that_a_queue_rejects_are_rejected_first() {
    let delivery = delivery(b"{}");
    let event = event();
    let key = key(None);
    let valid_message = envelope(&delivery, &event, &key).message();
    let invalid_cases: [(&str, Spoil); 6] = [
        ("deduplication id", |m| m.deduplication_id = "x".repeat(129)),
        ("deduplication id", |m| m.deduplication_id = "a b".into()),
        ("group id", |m| m.group_id = String::new()),
        ("body", |m| m.body = Bytes::new()),
        ("body", |m| m.body = Bytes::from_static(b"\0")),
        ("attributes", |m| {
            m.attributes.push(("empty".into(), String::new()));
        }),
    ];
    for (part, spoil) in invalid_cases {
        let mut message = valid_message.clone();
        spoil(&mut message);
        assert_eq!(
            message.check(MAX_MESSAGE),
            Err(MessageError::Invalid { part })
        );
    }
}

#[test]
fn only_valid_w3c_traceparent_headers_are_forwarded() {
    assert!(is_traceparent(
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    ));
    for bad in [
        "",
        "00-1-2-3",
        "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
    ] {
        assert!(!is_traceparent(bad), "{bad}");
    }
}

#[test]
fn a_source_keeps_its_signatures_but_no_token() {
    let mut delivery = delivery(b"{}");
    let event = event();
    let key = key(None);
    delivery.target = "/in/acme/gh?sig=1&code=2".into();
    delivery
        .headers
        .insert("x-jwt", HeaderValue::from_static("a.b.c"));
    delivery
        .headers
        .insert("x-plivo-signature-v2", HeaderValue::from_static("a"));
    let signature_config = KeptSignatures {
        token_headers: vec![HeaderName::from_static("x-jwt")],
        token_parameters: vec!["code".into()],
    };
    let signature_header_names =
        ["x-acme-seal", "x-jwt", "authorization"].map(HeaderName::from_static);
    for (is_body_signed, query) in [(false, "sig=1"), (true, "sig=1&code=2")] {
        let envelope = Envelope {
            kept_signatures: Some(&signature_config),
            signature_headers: &signature_header_names,
            hidden_parameters: &["sig".into(), "code".into()],
            is_body_signed,
            ..envelope(&delivery, &event, &key)
        };
        let message = envelope.message();
        let context = hookgate_message::Received::read(&message).unwrap().context;
        assert_eq!(context.query.as_deref(), Some(query));
        for (name, is_kept) in [
            ("X-Hub-Signature-256", true),
            ("x-acme-seal", true),
            ("x-jwt", is_body_signed),
            ("x-gitlab-token", false),
            ("x-plivo-signature-v2", false),
            ("authorization", false),
            ("cookie", false),
        ] {
            assert_eq!(context.header(name).is_some(), is_kept, "{name}");
        }
    }
}
