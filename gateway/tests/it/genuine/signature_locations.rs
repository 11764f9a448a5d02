//! Tests signatures that are not in a single header: in the query, in a form field, or in a repeated header.

use hookgate_plugin_host::{TrialResult, sample};

use super::*;
use crate::presets::sample_values;

fn verify_with_hmac(
    options: &[(&str, &str)],
    query: &str,
    media: &str,
    body: &str,
) -> Result<Event, String> {
    let target = format!("/in/acme/orders{query}");
    let headers = [("Content-Type", media)];
    let post = delivery(Method::POST, &target, &headers, body.as_bytes());
    match verdict_of("hmac", &setup_with("hmac", options), post) {
        Verdict::Reject(rejection) => Err(rejection.reason),
        other => Ok(expect_accepted(other)),
    }
}

#[test]
fn a_signature_in_the_query_verifies_with_or_without_escaped_plus_signs() {
    let options = [("header", "query:sig"), ("encoding", "base64")];
    let mut bodies = (0..1000).map(|n| format!("[{n}]"));
    let body = bodies
        .find(|body| base64_signature(body).starts_with('+'))
        .unwrap();
    let error_for =
        |query: String| verify_with_hmac(&options, &query, "application/json", &body).err();
    let valid_signature = base64_signature(&body);
    let wrong_signature = base64_signature("another body");
    assert_eq!(error_for(format!("?a=1&sig={valid_signature}")), None);
    assert_eq!(
        error_for(format!("?sig={}", valid_signature.replace('+', "%2B"))),
        None
    );
    for (query, reason) in [
        (format!("?sig={wrong_signature}"), "no signature matches"),
        (
            format!("?sig={valid_signature}&sig={wrong_signature}"),
            "parameter sig: two different values",
        ),
        (
            format!("?signature={valid_signature}"),
            "query parameter sig: absent",
        ),
    ] {
        assert_eq!(error_for(query).as_deref(), Some(reason));
    }
}

#[test]
fn a_signature_in_the_body_covers_the_fields_that_are_named() {
    let signature = hex_signature("n1");
    let form_part = |name, value| {
        format!("--x\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n")
    };
    let in_form = [("header", "form:sig"), ("signed", "{form:nonce}")];
    let in_json = [("header", "json:/sig"), ("signed", "{json:/nonce}")];
    for (options, media, body) in [
        (
            in_form,
            "application/x-www-form-urlencoded",
            format!("nonce=n1&sig={signature}"),
        ),
        (
            in_form,
            "multipart/form-data; boundary=x",
            form_part("nonce", "n1") + &form_part("sig", &signature) + "--x--",
        ),
        (
            in_json,
            "application/json",
            format!(r#"{{"nonce":"n1","sig":"{signature}"}}"#),
        ),
    ] {
        assert_eq!(
            verify_with_hmac(&options, "", media, &body).err(),
            None,
            "{media}"
        );
        let forged_result = verify_with_hmac(&options, "", media, &body.replace("n1", "n2"));
        assert_eq!(
            forged_result.unwrap_err(),
            "no signature matches",
            "{media}"
        );
        let sign_result = sample::sign(
            shipped_plugin("hmac"),
            &setup_with("hmac", &options),
            &sample_values(),
        );
        assert!(
            sign_result
                .unwrap_err()
                .to_string()
                .contains("hint: write a preset")
        );
    }
}

#[test]
fn a_signature_that_would_cover_itself_is_a_configuration_error() {
    for (location, signed) in [
        ("query:s", "{url}{body}"),
        ("form:s", "{body}"),
        ("json:/s", "{body-sha256}"),
    ] {
        let source = setup_with("hmac", &[("header", location), ("signed", signed)]);
        let trial = shipped_plugin("hmac").run_trial(&source);
        let is_reported = matches!(&trial, TrialResult::Misconfigured(what) if what.starts_with("signed covers the signature"));
        assert!(is_reported, "{location}: {trial:?}");
    }
}

#[test]
fn a_request_is_signed_again_wherever_its_source_reads_signature_and_time() {
    let options_with_time = |location| {
        [
            ("header", location),
            ("timestamp", "query:t"),
            ("signed", "{timestamp}.{body}"),
        ]
    };
    let timed_mac = hex_signature("1760000000.[]");
    let plain_mac = hex_signature("[]");
    for (name, options, query) in [
        (
            "hmac",
            &options_with_time("query:signature")[..],
            format!("a=1&signature={timed_mac}&t=1760000000"),
        ),
        (
            "hmac",
            &options_with_time("header:X-Sig"),
            "signature=old&a=1&t=1760000000".into(),
        ),
        ("pandadoc", &[], format!("a=1&t=1&signature={plain_mac}")),
    ] {
        let old_request = sample::SampleRequest {
            method: Method::POST,
            target: "/?signature=old&a=1&t=1".into(),
            headers: HeaderMap::new(),
            body: "[]".into(),
            tokens: Vec::new(),
        };
        let resigned_request = sample::sign_again(
            shipped_plugin(name),
            &setup_with(name, options),
            &old_request,
            "/".into(),
            NOW_MS,
        );
        assert_eq!(resigned_request.unwrap().target, format!("/?{query}"));
    }
}

#[test]
fn either_mollie_header_may_match_even_if_a_proxy_joins_them() {
    let name = "X-Mollie-Signature";
    let body = r#"{"id":"event_1"}"#;
    let [good, old] = [body, "other"].map(|signed| format!("sha256={}", hex_signature(signed)));
    for (first, second) in [(&good, &old), (&old, &good)] {
        event("mollie", &[(name, first), (name, second)], body);
        event("mollie", &[(name, &format!("{first}, {second}"))], body);
    }
    assert_rejected("mollie", &[(name, &old), (name, &old)], body);
}

#[test]
fn a_url_that_was_percent_encoded_in_transit_is_verified_in_its_registered_form() {
    let url = "https://hooks.example/in/acme/orders?shop=ann@example.com";
    let mut source = Arc::into_inner(setup(shipped_plugin("square"))).unwrap();
    source.public_url = Some(url.into());
    let source = Arc::new(source);
    let signature = base64_signature(&format!("{url}{{}}"));
    let headers = [("x-square-hmacsha256-signature", &*signature)];
    for (shop, is_valid) in [("ann%40example.com", true), ("bob%40example.com", false)] {
        let post = delivery(
            Method::POST,
            &format!("/in/acme/orders?shop={shop}"),
            &headers,
            b"{}",
        );
        let verdict = verdict_of("square", &source, post);
        assert_eq!(matches!(verdict, Verdict::Accept(_)), is_valid, "{shop}");
    }
}

#[test]
fn a_missing_token_as_the_only_handshake_condition_is_reported_as_matching_events() {
    let source = setup_with("flutterwave-v3", &[("challenge_if", "!header:verif-hash")]);
    let trial = shipped_plugin("flutterwave-v3").run_trial(&source);
    assert!(
        matches!(
            trial,
            TrialResult::Handshake {
                option: "challenge_if",
                ..
            }
        ),
        "{trial:?}"
    );
}
