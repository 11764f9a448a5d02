//! Tests that URL verification requests (handshakes) get the response that each provider requires, and that no event is
//! mistaken for a handshake.

use hookgate_message::Response;
use hookgate_plugin_host::delivery::{RejectKind, Verdict};
use http::Method;

use super::{
    SECRET, assert_rejected, base64_signature, delivery, event, expect_response, hex_signature,
    setup_with, verdict, verdict_of,
};
use crate::plugins::expect_accepted;

const PATH: &str = "/in/acme/orders";

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    let entry = response
        .headers
        .iter()
        .find(|(header_name, _)| header_name == name);
    entry.map(|(_, value)| value.as_str())
}

/// Sends a signed POST to the `hmac` plugin with these options and returns the verdict.
fn signed_verdict(options: &[(&str, &str)], headers: &[(&str, &str)], body: &str) -> Verdict {
    let source = setup_with("hmac", &[&[("header", "X-Sig")], options].concat());
    let signature = hex_signature(body);
    let headers = [&[("X-Sig", signature.as_str())], headers].concat();
    verdict_of(
        "hmac",
        &source,
        delivery(Method::POST, PATH, &headers, body.as_bytes()),
    )
}

/// Sends an unsigned POST to the `hmac` plugin with these options and returns the verdict.
fn unsigned_verdict(options: &[(&str, &str)], headers: &[(&str, &str)], body: &str) -> Verdict {
    let source = setup_with("hmac", &[&[("header", "X-Sig")], options].concat());
    verdict_of(
        "hmac",
        &source,
        delivery(Method::POST, PATH, headers, body.as_bytes()),
    )
}

/// Sends a request to the `token` plugin with these options and returns the verdict.
fn token_verdict(
    options: &[(&str, &str)],
    method: Method,
    headers: &[(&str, &str)],
    body: &str,
) -> Verdict {
    let source = setup_with("token", &[&[("token", "header:X-Token")], options].concat());
    verdict_of(
        "token",
        &source,
        delivery(method, PATH, headers, body.as_bytes()),
    )
}

#[test]
fn a_request_that_may_be_an_event_or_a_handshake_succeeds_as_both() {
    let options = [("challenge", "header:X-Check"), ("id", "json:/id")];
    let headers = [("X-Check", "c1"), ("X-Token", SECRET)];
    for body in ["", "{}"] {
        for verdict in [
            token_verdict(&options, Method::POST, &headers, body),
            signed_verdict(&options, &headers[..1], body),
        ] {
            let event = expect_accepted(verdict);
            assert_eq!(event.extra, [("challenge".to_owned(), "c1".to_owned())]);
            assert_eq!(event.response.unwrap().body, "c1");
        }
        let anonymous_verdict = token_verdict(&options, Method::POST, &headers[..1], body);
        assert_eq!(expect_response(anonymous_verdict).body, "c1");
    }
    assert_eq!(
        expect_response(token_verdict(&options, Method::GET, &headers, "")).body,
        "c1"
    );
    let with_id = |headers| token_verdict(&options, Method::POST, headers, r#"{"id":"e1"}"#);
    assert_eq!(
        expect_accepted(with_id(&headers[..]))
            .response
            .unwrap()
            .body,
        "c1"
    );
    assert!(matches!(with_id(&headers[..1]), Verdict::Reject(_)));
}

#[test]
fn an_authenticated_empty_push_is_queued_even_if_it_matches_the_handshake_conditions() {
    let options = [
        ("challenge", "header:X-Check"),
        ("challenge_if", "!json:/id"),
    ];
    let headers = [("X-Check", "c1"), ("X-Token", SECRET)];
    let event = expect_accepted(token_verdict(&options, Method::POST, &headers, ""));
    assert_eq!(event.response.unwrap().body, "c1");
}

#[test]
fn an_authenticated_ping_is_queued_unless_the_source_expects_it() {
    let token = [("X-Token", SECRET)];
    let ping = r#"{"type":"ping"}"#;
    let options = [
        ("challenge_if", "json:/type=ping"),
        ("answer", "pong"),
        ("challenge_signed", "true"),
    ];
    let event = expect_accepted(token_verdict(&options[..2], Method::POST, &token, ping));
    assert_eq!(event.response.unwrap().body, "pong");
    assert_eq!(
        expect_response(token_verdict(&options, Method::POST, &token, ping)).body,
        "pong"
    );
}

#[test]
fn a_request_with_a_body_or_an_id_is_not_a_probe() {
    let options = [("probe", "GET"), ("id", "header:X-Id")];
    let headers = [("X-Token", SECRET), ("X-Id", "e1")];
    expect_accepted(token_verdict(&options, Method::GET, &headers, ""));
    expect_accepted(token_verdict(&options, Method::GET, &headers[..1], "{}"));
    expect_response(token_verdict(&options, Method::GET, &headers[..1], ""));
}

#[test]
fn a_token_in_the_header_of_the_challenge_is_not_echoed() {
    let event = event("ringcentral", &[("Validation-Token", SECRET)], "");
    assert!(
        event
            .response
            .is_none_or(|it| header(&it, "Validation-Token").is_none())
    );
    let both_tokens = [("Validation-Token", "c1"), ("Verification-Token", SECRET)];
    let event_of_both = expect_accepted(verdict("ringcentral", &both_tokens, ""));
    let response = event_of_both.response.unwrap();
    assert_eq!(header(&response, "Validation-Token"), Some("c1"));
}

#[test]
fn the_signed_handshake_of_front_is_not_queued() {
    let verdict_for = |body: &str| {
        let signature = base64_signature(&format!("1760000000000:{body}"));
        let headers = [
            ("X-Front-Request-Timestamp", "1760000000000"),
            ("X-Front-Signature", signature.as_str()),
            ("X-Front-Challenge", "c1"),
        ];
        verdict("front", &headers, body)
    };
    assert_eq!(
        expect_response(verdict_for(r#"{"type":"sync"}"#)).body,
        "c1"
    );
    expect_accepted(verdict_for(r#"{"type":"inbound_received"}"#));
}

#[test]
fn unsigned_pings_are_answered_and_unsigned_deliveries_are_not() {
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    assert_eq!(
        expect_response(verdict("woocommerce", &form, "webhook_id=5")).status,
        Some(200)
    );
    assert_rejected("woocommerce", &form, "id=5");
    assert_rejected("woocommerce", &[], r#"{"id":5}"#);
    let signed_headers = [form[0], ("X-WC-Webhook-Signature", "bm8=")];
    assert_rejected("woocommerce", &signed_headers, "webhook_id=5");

    let ping = [("X-Event-Key", "diagnostics:ping")];
    assert_eq!(
        expect_response(verdict("bitbucket", &ping, r#"{"test":true}"#)).status,
        Some(200)
    );
    assert_rejected(
        "bitbucket",
        &[("X-Event-Key", "repo:push")],
        r#"{"test":true}"#,
    );
    let signed_headers = [ping[0], ("X-Hub-Signature", "sha256=00")];
    assert_rejected("bitbucket", &signed_headers, r#"{"test":true}"#);

    let empty_batch_headers = [("content-length", "2")];
    let unsigned_response = expect_response(verdict("vercel-drains", &empty_batch_headers, "[]"));
    assert!(
        unsigned_response
            .headers
            .iter()
            .any(|(name, _)| name == "x-vercel-verify")
    );
    assert_rejected(
        "vercel-drains",
        &[empty_batch_headers[0], ("x-vercel-signature", "00")],
        "[]",
    );
    // An unsigned log drain request must not get a response that suggests it was queued.
    let logs_body = r#"[{"id":"1"}]"#;
    assert_rejected("vercel-drains", &[("content-length", "12")], logs_body);
}

#[test]
fn a_method_or_header_can_trigger_a_constant_response() {
    let get = || delivery(Method::GET, PATH, &[], b"");
    let viva = setup_with(
        "hmac",
        &[
            ("header", "X-Sig"),
            ("probe", "GET"),
            ("answer", r#"{"Key":"k1"}"#),
        ],
    );
    let response = expect_response(verdict_of("hmac", &viva, get()));
    assert_eq!(
        (response.status, &response.body[..]),
        (Some(200), &br#"{"Key":"k1"}"#[..])
    );
    let drains_setup = setup_with("vercel-drains", &[("answer", "code-of-vercel")]);
    let response = expect_response(verdict_of("vercel-drains", &drains_setup, get()));
    let header = response
        .headers
        .iter()
        .find(|(name, _)| name == "x-vercel-verify");
    assert_eq!(
        header.map(|(_, value)| value.as_str()),
        Some("code-of-vercel")
    );
}

#[test]
fn the_unsigned_checks_of_statsig_scrapfly_and_worldline_are_answered() {
    let challenge_body = r#"{"data":{"event":"url_verification","verification_code":"c1"}}"#;
    assert_eq!(
        expect_response(verdict("statsig", &[], challenge_body)).body,
        r#"{"verification_code":"c1"}"#
    );
    assert_rejected(
        "statsig",
        &[],
        challenge_body.replace("url_verification", "exposure"),
    );

    let kind = "X-Scrapfly-Webhook-Resource-Type";
    assert_eq!(
        expect_response(verdict("scrapfly", &[(kind, "ping")], "{}")).status,
        Some(200)
    );
    assert_rejected("scrapfly", &[(kind, "scrape")], "{}");

    let challenge_header = [("X-GCS-Webhooks-Endpoint-Verification", "c2")];
    let get = delivery(Method::GET, PATH, &challenge_header, b"");
    assert_eq!(
        expect_response(verdict_of("worldline", &setup_with("worldline", &[]), get)).body,
        "c2"
    );
    assert_rejected("worldline", &challenge_header, r#"{"id":"1"}"#);
}

#[test]
fn an_event_of_ringcentral_with_a_validation_token_is_not_a_handshake() {
    let body = r#"{"uuid":"u1"}"#;
    let challenge_header = ("Validation-Token", "c1");
    for headers in [
        &[("Validation-Token", SECRET)][..],
        &[challenge_header, ("Verification-Token", SECRET)],
    ] {
        assert_eq!(
            event("ringcentral", headers, body).id.as_deref(),
            Some("u1")
        );
    }
    assert_rejected("ringcentral", &[challenge_header], body);
    let response = expect_response(verdict("ringcentral", &[challenge_header], ""));
    assert_eq!(header(&response, "Validation-Token"), Some("c1"));
    assert_eq!(header(&response, "content-type"), Some("application/json"));
}

#[test]
fn a_handshake_condition_matches_only_unambiguous_values() {
    // Each case has a condition, a body that the condition treats as a handshake, and bodies that are events.
    let cases: [(&str, &str, &[&str]); 7] = [
        (
            "!json:/a",
            r#"{"a":null}"#,
            &[
                r#"{"a":{}}"#,
                r#"{"a":NaN}"#,
                "\u{feff}{\"a\":1",
                r#"{"a":1,"a":null}"#,
            ],
        ),
        ("!json:/a", "ping", &[r#"{"a":0}"#]),
        (
            "!json:/a=b",
            r#"{"a":"c"}"#,
            &[r#"{"a":"b"}"#, r#"{"a":"b""#],
        ),
        ("!json:/a=b", "", &[r#"{"a":"c","a":"b"}"#]),
        (
            "json:/a",
            r#"{"a":0}"#,
            &["{}", r#"{"a":{}}"#, r#"{"a":[],"a":1}"#],
        ),
        ("body= method=POST", "", &["{}"]),
        ("body=a b", "a b", &["a", "a bc", ""]),
    ];
    for (condition, handshake, events) in cases {
        let verdict_for = |body| unsigned_verdict(&[("challenge_if", condition)], &[], body);
        assert!(
            matches!(verdict_for(handshake), Verdict::Respond(_)),
            "{condition}"
        );
        for body in events {
            assert!(
                matches!(verdict_for(body), Verdict::Reject(_)),
                "{condition}: {body}"
            );
        }
    }
}

#[test]
fn fields_of_a_body_with_an_unknown_encoding_do_not_count_as_missing() {
    for condition in ["!json:/a", "!form:a", "!form:a=b"] {
        let verdict_for =
            |headers| unsigned_verdict(&[("challenge_if", condition)], headers, "packed");
        assert!(
            matches!(verdict_for(&[]), Verdict::Respond(_)),
            "{condition}"
        );
        assert!(
            matches!(
                verdict_for(&[("Content-Encoding", "zstd")]),
                Verdict::Reject(_)
            ),
            "{condition}"
        );
    }
}

#[test]
fn a_probe_does_not_shadow_a_challenge_with_the_same_method() {
    let source = setup_with("dropbox", &[("probe", "GET")]);
    for (query, body) in [("?challenge=c1", "c1"), ("", "")] {
        let get = delivery(Method::GET, &[PATH, query].concat(), &[], b"");
        assert_eq!(
            expect_response(verdict_of("dropbox", &source, get)).body,
            body
        );
    }
}

#[test]
fn a_placeholders_brace_is_not_treated_as_json_and_a_header_keeps_its_braces() {
    let options = [("challenge", "json:/c"), ("answer", "{challenge} ok")];
    let response = expect_response(signed_verdict(&options, &[], r#"{"c":"a<b"}"#));
    assert_eq!(response.body, "a<b ok");
    assert_eq!(header(&response, "content-type"), Some("text/plain"));
    let options = [
        ("probe", "POST"),
        ("answer", "a{b"),
        ("answer_header", "X-A"),
    ];
    assert_eq!(
        header(&expect_response(unsigned_verdict(&options, &[], "")), "X-A"),
        Some("a{b")
    );
}

#[test]
fn a_challenge_too_long_to_echo_is_a_sender_error() {
    let long_token = "a".repeat(5000);
    let query = format!("{PATH}?validationToken={long_token}");
    let markup_challenge = format!(r#"{{"challenge":"{}"}}"#, "<".repeat(1000));
    for (name, target, headers, body) in [
        ("microsoft-graph", &*query, &[][..], ""),
        ("asana", PATH, &[("X-Hook-Secret", &*long_token)], ""),
        ("smartsheet", PATH, &[], &*markup_challenge),
    ] {
        let post = delivery(Method::POST, target, headers, body.as_bytes());
        let Verdict::Reject(rejection) = verdict_of(name, &setup_with(name, &[]), post) else {
            panic!("{name} does not refuse");
        };
        assert_eq!(rejection.kind, RejectKind::Malformed, "{name}");
        assert!(
            rejection.reason.contains("would exceed 4096 bytes"),
            "{name}"
        );
    }
}

#[test]
fn the_content_type_of_an_event_response_matches_its_text() {
    let longest_challenge = "a".repeat(4000);
    for (configured, media_type) in [
        ("{}", "application/json"),
        ("\r\n <?xml?><a/>", "text/xml; charset=utf-8"),
        ("[accepted]", "text/plain; charset=utf-8"),
        (&longest_challenge, "text/plain; charset=utf-8"),
    ] {
        let event = expect_accepted(signed_verdict(
            &[("accepted_answer", configured)],
            &[],
            "{}",
        ));
        let response = event.response.unwrap();
        assert_eq!(header(&response, "content-type"), Some(media_type));
        assert_eq!(response.body, configured.trim_start());
    }
    let event = event(
        "shiphero",
        &[("x-shiphero-hmac-sha256", &base64_signature("{}"))],
        "{}",
    );
    assert_eq!(
        event.response.unwrap().body,
        r#"{"code":"200","Status":"Success"}"#
    );
}
