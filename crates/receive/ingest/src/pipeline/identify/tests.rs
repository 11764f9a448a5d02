use bytes::Bytes;
use hookgate_plugin_host::delivery::CarriedSecret;
use hookgate_plugin_host::manifest::{SignedBody, TypeLocation};
use http::{HeaderMap, HeaderValue, Method};

use super::*;

fn delivery(body: &str) -> Delivery {
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: 0,
        method: Method::POST,
        target: "/in/t/s".into(),
        rest: String::new(),
        headers: HeaderMap::new(),
        body: Bytes::from(body.to_owned()),
    }
}

fn fingerprint_of(delivery: &Delivery, rules: &IdentityRules) -> Fingerprint {
    content_digests(delivery, &Event::default(), &Verification::default(), rules).0
}

fn event_with_extra(pairs: &[(&str, &str)]) -> Event {
    let pairs = pairs.iter();
    Event {
        extra: pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        ..Event::default()
    }
}

/// The digests must equal those of release 0.1.0, so that its claim records and deduplication ids remain valid.
#[test]
fn a_plain_delivery_has_the_same_fingerprint_as_in_release_0_1_0() {
    let rules = IdentityRules::default();
    let hex_digests = |event: &Event| {
        let (fingerprint, content) =
            content_digests(&delivery("{}"), event, &Verification::default(), &rules);
        assert_eq!(content.digest, fingerprint.hex());
        (fingerprint.hex(), content.digest_for_version(1).to_owned())
    };
    // printf '{}' | sha256sum
    let body = "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";
    assert_eq!(hex_digests(&Event::default()), (body.into(), body.into()));
    // printf '\0\0\0\2{}\0\0\0\1a\0\0\0\0011' | sha256sum
    let hex_with_extra = hex_digests(&event_with_extra(&[("a", "1")]));
    assert_eq!(hex_with_extra.1, body);
    assert_eq!(
        hex_with_extra.0,
        "7abe079a0068eedbe213dce49d13a3ab27b9bdee8a701689c8d90b56aaa82e0a"
    );
}

#[test]
fn every_authenticated_part_of_a_request_affects_the_fingerprint() {
    let rules = IdentityRules {
        content_headers: vec!["x-number".parse().unwrap()],
        ..IdentityRules::default()
    };
    let plain_delivery = delivery("{}");
    let mut get_delivery = delivery("{}");
    get_delivery.method = Method::GET;
    let mut query = delivery("{}");
    query.target = "/in/t/s?a=1".into();
    let mut path = delivery("{}");
    path.rest = "/a".into();
    let with_header = |name: &'static str| {
        let mut delivery = delivery("{}");
        delivery.headers.insert(name, HeaderValue::from_static("1"));
        delivery
    };
    assert_eq!(
        fingerprint_of(&with_header("x-other"), &rules),
        fingerprint_of(&plain_delivery, &rules)
    );
    let with_named_header = with_header("x-number");
    let fingerprints = [
        &plain_delivery,
        &get_delivery,
        &query,
        &path,
        &with_named_header,
        &delivery("{ }"),
    ]
    .map(|input| fingerprint_of(input, &rules));
    let fingerprint_with_extra = content_digests(
        &plain_delivery,
        &event_with_extra(&[("a", "1")]),
        &Verification::default(),
        &rules,
    )
    .0;
    let fingerprints: std::collections::HashSet<_> = fingerprints
        .into_iter()
        .chain([fingerprint_with_extra])
        .collect();
    assert_eq!(fingerprints.len(), 7);
}

#[test]
fn a_version_one_record_covers_only_the_body() {
    let rules = IdentityRules {
        varying: vec!["/n".into()],
        ..IdentityRules::default()
    };
    let in_version_1 = |delivery: &Delivery| {
        let (_, content) = content_digests(
            delivery,
            &Event::default(),
            &Verification::default(),
            &rules,
        );
        content.digest_for_version(1).to_owned()
    };
    let mut request = delivery("{}");
    assert_eq!(in_version_1(&request).len(), 64);
    request.target = "/in/t/s?a=1".into();
    assert_eq!(in_version_1(&request), "");
}

#[test]
fn values_that_vary_between_attempts_do_not_count_as_content() {
    let rules = IdentityRules {
        varying: vec!["/pending".into(), "/0/attempt".into(), "/a/pending".into()],
        ..IdentityRules::default()
    };
    let equal_pairs = [
        (r#"{"a":2,"pending":1}"#, r#"{"a":2,"pending":0}"#),
        (r#"{"a":2,"pending":1}"#, r#"{"a":2}"#),
        (r#"[{"attempt":0}]"#, r#"[{"attempt":17}]"#),
    ];
    for (one, two) in equal_pairs {
        let fingerprints = [one, two].map(|text| fingerprint_of(&delivery(text), &rules));
        assert_eq!(fingerprints[0], fingerprints[1], "{one} {two}");
    }
    let distinct_pairs = [
        (r#"{"pending":1,"a":2}"#, r#"{"pending":1,"a":3}"#),
        (r#"{"pending":1}"#, r#"{"pending":1,"pending":2}"#),
        (r#"{"pending":1}"#, r#"{"pendin":1}"#),
        // JSON inside a string value is not parsed, so nothing is excluded from it.
        (r#"{"a":"{\"pending\":1}"}"#, r#"{"a":"{\"pending\":2}"}"#),
    ];
    for (one, two) in distinct_pairs {
        let fingerprints = [one, two].map(|text| fingerprint_of(&delivery(text), &rules));
        assert_ne!(fingerprints[0], fingerprints[1], "{one} {two}");
    }
}

#[test]
fn verified_content_is_fingerprinted_instead_of_the_request() {
    let fingerprint_for = |body: &str, target: &str, verified: u8| {
        let verified = Verification {
            content: Some([verified; 32]),
            ..Verification::default()
        };
        let mut delivery = delivery(body);
        delivery.target = target.into();
        let rules = IdentityRules::default();
        content_digests(&delivery, &Event::default(), &verified, &rules).0
    };
    assert_eq!(
        fingerprint_for("{}", "/in/t/s", 7),
        fingerprint_for("{ }", "/in/t/s?a=1", 7)
    );
    assert_ne!(
        fingerprint_for("{}", "/in/t/s", 7),
        fingerprint_for("{}", "/in/t/s", 8)
    );
}

#[test]
fn tokens_and_signatures_in_a_query_do_not_change_the_fingerprint() {
    let with_credentials = |token: &str, signature: &str| {
        let mut delivery = delivery("{}");
        delivery.target = format!("/in/t/s?secret={token}&signature={signature}");
        let verification = Verification {
            tokens: vec![CarriedSecret(token.as_bytes().to_vec().into())],
            ..Verification::default()
        };
        let rules = IdentityRules {
            hidden_parameters: vec!["signature".into()],
            ..IdentityRules::default()
        };
        content_digests(&delivery, &Event::default(), &verification, &rules).0
    };
    let plain_fingerprint = fingerprint_of(&delivery("{}"), &IdentityRules::default());
    assert_eq!(
        with_credentials("the-old-token-16", "aa"),
        plain_fingerprint
    );
    assert_eq!(
        with_credentials("the-new-token-16", "bb"),
        plain_fingerprint
    );
}

#[test]
fn only_parts_that_can_distinguish_events_count_as_content() {
    let rules = IdentityRules {
        content_headers: vec!["x-number".parse().unwrap()],
        hidden_parameters: vec!["token".into()],
        public_url_query: Some("a=1&b=2".into()),
        ..IdentityRules::default()
    };
    let event = Event::default();
    let mut verified = Verification::default();
    for (rest, query, number, expected) in [
        ("", "", "", false),
        ("/", "?", " ", false),
        ("", "?token=t", "", false),
        ("", "?b=2&token=t&a=1", "", false),
        ("", "?a=1&b=2&text=hi", "", true),
        ("/orders/1", "", "", true),
        ("", "", "1", true),
    ] {
        let mut get = delivery("");
        get.method = Method::GET;
        get.target = format!("/in/t/s{rest}{query}");
        get.rest = rest.into();
        get.headers
            .insert("x-number", HeaderValue::from_static(number));
        let content_found = has_distinguishing_content(&get, &event, &verified, &rules);
        assert_eq!(content_found, expected, "{rest}{query} {number}");
    }
    let event_with_fields = event_with_extra(&[("a", "1")]);
    assert!(has_distinguishing_content(
        &delivery(""),
        &event_with_fields,
        &verified,
        &rules
    ));
    verified.decoded = Some(Bytes::new());
    assert!(!has_distinguishing_content(
        &delivery("gzip"),
        &event,
        &verified,
        &rules
    ));
    verified.content = Some([0; 32]);
    assert!(has_distinguishing_content(
        &delivery(""),
        &event,
        &verified,
        &rules
    ));
}

/// Returns the fingerprint of a delivery whose body is signed, and whose event has the type `paid` and maybe an id.
fn signed_fingerprint(delivery: &Delivery, id: Option<&str>, rules: &IdentityRules) -> Fingerprint {
    let event = Event {
        id: id.map(str::to_owned),
        event_type: Some("paid".into()),
        ..Event::default()
    };
    let verified = Verification {
        holds_body: true,
        ..Verification::default()
    };
    content_digests(delivery, &event, &verified, rules).0
}

fn unique_id_rules() -> IdentityRules {
    IdentityRules {
        has_unique_ids: true,
        ..IdentityRules::default()
    }
}

fn put_to_other_url() -> Delivery {
    Delivery {
        method: Method::PUT,
        target: "/in/t/s/x?n=1".into(),
        rest: "/x".into(),
        ..delivery("{}")
    }
}

#[test]
fn the_url_and_method_are_no_content_if_a_unique_id_and_the_body_are_signed() {
    assert_eq!(
        signed_fingerprint(&put_to_other_url(), Some("1"), &unique_id_rules()),
        Fingerprint(crypto::sha256(b"{}"))
    );
}

/// Stored claims and the applications' idempotency keys depend on this digest.
#[test]
fn the_url_and_method_keep_their_digest_without_a_signed_unique_id() {
    let unsigned_id = IdentityRules {
        unsigned: vec![EventPart::Id],
        ..unique_id_rules()
    };
    let request = put_to_other_url();
    let event = Event {
        id: Some("1".into()),
        ..Event::default()
    };
    let unsigned_body = Verification::default();
    for fingerprint in [
        signed_fingerprint(&request, Some("1"), &IdentityRules::default()),
        signed_fingerprint(&request, Some("1"), &unsigned_id),
        signed_fingerprint(&request, None, &unique_id_rules()),
        content_digests(&request, &event, &unsigned_body, &unique_id_rules()).0,
    ] {
        assert_eq!(
            fingerprint.hex(),
            "14b459ec97025098da897653d740683248211cff7cfd1d5f3b97918f9a2def64"
        );
    }
}

#[test]
fn compression_is_no_content_if_a_unique_id_and_the_decompressed_body_are_signed() {
    let rules = IdentityRules {
        signed_body: SignedBody::Decoded,
        ..unique_id_rules()
    };
    let event = Event {
        id: Some("1".into()),
        ..Event::default()
    };
    let verified = Verification {
        holds_body: true,
        decoded: Some("{}".into()),
        ..Verification::default()
    };
    assert_eq!(
        content_digests(&delivery("gzip"), &event, &verified, &rules).0,
        signed_fingerprint(&delivery("{}"), Some("1"), &rules)
    );
}

#[test]
fn a_type_outside_the_body_is_content_only_without_a_unique_id() {
    let headers = || TypeLocation::Headers(vec!["x-event".parse().unwrap()]);
    for (type_location, header, has_unique_ids, id, is_content) in [
        (headers(), Some("paid"), false, Some("1"), true),
        (headers(), Some("paid"), true, None, true),
        (headers(), Some("paid"), true, Some("1"), false),
        (headers(), None, false, None, false),
        (TypeLocation::Elsewhere, None, false, None, true),
        (TypeLocation::Unknown, Some("paid"), false, None, true),
        (TypeLocation::Unknown, Some("other"), false, None, false),
        (TypeLocation::Content, Some("paid"), false, None, false),
    ] {
        let rules = IdentityRules {
            has_unique_ids,
            type_location,
            ..IdentityRules::default()
        };
        let mut request = delivery("{}");
        if let Some(value) = header {
            request
                .headers
                .insert("x-event", HeaderValue::from_static(value));
        }
        let is_body_only = signed_fingerprint(&request, id, &rules).0 == crypto::sha256(b"{}");
        assert_eq!(!is_body_only, is_content, "{rules:?} {header:?} {id:?}");
    }
}
