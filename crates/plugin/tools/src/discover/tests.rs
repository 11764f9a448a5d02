//! Signs requests with many schemes, and tests that each scheme is detected and turned into a preset.

use hookgate_plugin_host::crypto::KeyForm;

use super::*;

const SECRET: &str = "a secret of the tests";
const BODY: &str = r#"{"event_id":"evt_1","type":"order.paid","customer":"ann@example.com"}"#;

fn hmac(hash: Hash, key: &[u8], message: &str) -> Vec<u8> {
    let key = Key::decode(KeyForm::Raw, key, true).unwrap();
    crypto::sign(
        Mac::Hmac(hash),
        &key,
        &[MessagePart::Bytes(message.as_bytes())],
    )
}

fn encode_bytes(encoding: Encoding, bytes: &[u8]) -> String {
    String::from_utf8(encoding.encode(bytes)).unwrap()
}

fn request(headers: &[(&str, &str)]) -> CapturedRequest {
    let lines = headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\r\n"));
    let head =
        "POST /hooks/acme?a=1 HTTP/1.1\r\nHost: example.com\r\nContent-Type: application/json";
    let text = format!("{head}\r\n{}", lines.collect::<String>());
    CapturedRequest::parse(format!("{text}\r\n{BODY}").as_bytes()).unwrap()
}

fn discovered_scheme(headers: &[(&str, &str)]) -> MacScheme {
    match discover_proof(&request(headers), SECRET.as_bytes()) {
        Some(Proof::Signature(scheme)) => scheme,
        other => panic!("{headers:?}: {other:?}"),
    }
}

#[test]
fn a_plain_mac_of_the_body_is_found_in_each_hash_and_encoding() {
    for (hash, name) in [
        (Hash::Sha1, "hmac-sha1"),
        (Hash::Sha256, "hmac-sha256"),
        (Hash::Sha384, "hmac-sha384"),
        (Hash::Sha512, "hmac-sha512"),
    ] {
        for (encoding, written) in [(Encoding::Hex, "hex"), (Encoding::Base64, "base64")] {
            let signature = encode_bytes(encoding, &hmac(hash, SECRET.as_bytes(), BODY));
            let scheme = discovered_scheme(&[("X-Acme-Signature", &format!("sig={signature}"))]);
            assert_eq!((scheme.algorithm, scheme.written.encoding), (name, written));
            assert_eq!(
                (scheme.written.prefix.as_str(), scheme.form),
                ("sig=", "raw")
            );
            assert_eq!((scheme.signed.as_str(), scheme.time), ("{body}", None));
        }
    }
}

#[test]
fn a_timestamp_is_discovered_in_the_signature_header_or_in_a_separate_header() {
    let hex_signature = |message: &str| {
        encode_bytes(
            Encoding::Hex,
            &hmac(Hash::Sha256, SECRET.as_bytes(), message),
        )
    };
    let value = format!(
        "t=1700000000,v1={}",
        hex_signature(&format!("1700000000.{BODY}"))
    );
    let scheme = discovered_scheme(&[("X-Sig", &value)]);
    assert_eq!(scheme.signed, "{timestamp}.{body}");
    assert_eq!(scheme.written.separator, Some(','));
    assert_eq!(scheme.written.prefix, "v1=");
    let time = scheme.time.unwrap();
    assert_eq!((time.locator.as_str(), time.unit), ("signature:t", "s"));

    for (value, unit) in [
        ("1700000000", "s"),
        ("1700000000123", "ms"),
        ("2023-11-14T22:13:20Z", "rfc3339"),
        ("Tue, 14 Nov 2023 22:13:20 GMT", "http-date"),
    ] {
        let scheme = discovered_scheme(&[
            ("X-Request-Id", "7"),
            ("X-Time", value),
            ("X-Sig", &hex_signature(&format!("v0:{value}:{BODY}"))),
        ]);
        assert_eq!(scheme.signed, "v0:{timestamp}:{body}");
        let time = scheme.time.unwrap();
        assert_eq!((time.locator.as_str(), time.unit), ("header:X-Time", unit));
    }
}

#[test]
fn ids_targets_digests_and_other_key_forms_are_found() {
    let base64_key = "MDEyMzQ1Njc4OWFiY2RlZg==";
    let id = "msg_1";
    let timestamp = "1700000000";
    let signature = hmac(
        Hash::Sha256,
        b"0123456789abcdef",
        &format!("{id}.{timestamp}.{BODY}"),
    );
    let value = format!("v1,{}", encode_bytes(Encoding::Base64, &signature));
    let headers = [
        ("webhook-id", id),
        ("webhook-timestamp", timestamp),
        ("webhook-signature", &value),
    ];
    let secret = format!("whsec_{base64_key}");
    let Some(Proof::Signature(scheme)) = discover_proof(&request(&headers), secret.as_bytes())
    else {
        panic!("nothing fits");
    };
    assert_eq!(scheme.signed, "{header:webhook-id}.{timestamp}.{body}");
    assert_eq!(
        (scheme.form, scheme.written.prefix.as_str()),
        ("whsec", "v1,")
    );

    let sign = |message: &str| {
        encode_bytes(
            Encoding::Hex,
            &hmac(Hash::Sha256, SECRET.as_bytes(), message),
        )
    };
    let request_line_scheme =
        discovered_scheme(&[("X-Sig", &sign(&format!("POST\n/hooks/acme?a=1\n{BODY}")))]);
    assert_eq!(request_line_scheme.signed, "{method}\n{target}\n{body}");
    let digest = data_encoding::HEXLOWER.encode(&crypto::sha256(BODY.as_bytes()));
    let body_digest_scheme = discovered_scheme(&[
        ("X-Time", timestamp),
        ("X-Sig", &sign(&format!("{timestamp}.{digest}"))),
    ]);
    assert_eq!(body_digest_scheme.signed, "{timestamp}.{body-sha256}");
    let plain_digest = Hash::Sha256.digest_bytes(format!("{BODY}{SECRET}").as_bytes());
    let digest_scheme =
        discovered_scheme(&[("X-Sig", &encode_bytes(Encoding::Hex, &plain_digest))]);
    assert_eq!(
        (digest_scheme.algorithm, digest_scheme.signed.as_str()),
        ("sha256", "{body}{secret}")
    );
}

#[test]
fn a_token_is_found_with_its_prefix() {
    let proof = discover_proof(
        &request(&[("Authorization", &format!("Bearer {SECRET}"))]),
        SECRET.as_bytes(),
    );
    let Some(Proof::Token { locator, prefix }) = &proof else {
        panic!("{proof:?}");
    };
    assert_eq!(
        (locator.as_str(), prefix.as_str()),
        ("header:Authorization", "Bearer ")
    );
}

#[test]
fn no_scheme_is_discovered_with_a_wrong_secret_or_a_changed_body() {
    let signature = encode_bytes(Encoding::Hex, &hmac(Hash::Sha256, SECRET.as_bytes(), BODY));
    let signed = request(&[("X-Sig", &signature)]);
    assert_eq!(
        discover_proof(&signed, b"another secret of the tests"),
        None
    );
    let tampered_request = CapturedRequest {
        body: BODY.replace("evt_1", "evt_2").into(),
        ..signed
    };
    assert_eq!(discover_proof(&tampered_request, SECRET.as_bytes()), None);
}

#[test]
fn a_generated_preset_contains_the_requests_field_names_but_no_values() {
    let signature = encode_bytes(Encoding::Hex, &hmac(Hash::Sha256, SECRET.as_bytes(), BODY));
    let request = request(&[("X-Acme-Signature", &signature)]);
    let proof = discover_proof(&request, SECRET.as_bytes()).unwrap();
    let preset = render_preset("acme", &request, &proof, None).unwrap();
    let request_with_bom = CapturedRequest {
        body: format!("\u{feff}{BODY}").into(),
        ..request
    };
    assert_eq!(
        render_preset("acme", &request_with_bom, &proof, None).unwrap(),
        preset
    );
    for secret in [SECRET, &signature, "ann@example.com", "evt_1", "order.paid"] {
        assert!(!preset.contains(secret), "{secret}: {preset}");
    }
    let preset: serde_json::Value = serde_json::from_str(&preset).unwrap();
    assert_eq!(preset["options"]["id"], "json:/event_id");
    assert_eq!(preset["options"]["type"], "json:/type");
    assert_eq!(
        preset["sample"]["body"],
        r#"{"event_id":"{id}","type":"test"}"#
    );
    assert_eq!(
        preset["id_stable"],
        serde_json::Value::Null,
        "one request cannot show it"
    );
}

#[test]
fn a_malformed_request_is_rejected_with_a_reason() {
    for (bytes, expected) in [
        (&b"{}\n"[..], "the file is not an HTTP request"),
        (b"POST / HTTP/1.1\r\nHost: a", "the headers do not end"),
        (
            b"POST / HTTP/1.1\r\nX-A: \xff\r\n\r\n",
            "the value of the header X-A is not UTF-8",
        ),
    ] {
        let error = CapturedRequest::parse(bytes).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
    let lines = CapturedRequest::parse(b"POST /a HTTP/1.1\nX-A: b\n\nbody\n").unwrap();
    assert_eq!(
        (lines.target.as_str(), &lines.body[..]),
        ("/a", &b"body\n"[..])
    );
    let trimmed_request = lines.without_last_line_break().unwrap();
    assert_eq!(
        (
            &trimmed_request.body[..],
            trimmed_request.without_last_line_break()
        ),
        (&b"body"[..], None)
    );
}

#[test]
fn signatures_timestamps_and_tokens_in_the_query_are_discovered_and_used_in_the_sample() {
    let mac = hmac(
        Hash::Sha256,
        SECRET.as_bytes(),
        &format!("1700000000.{BODY}"),
    );
    let escaped_signature = encode_bytes(Encoding::Base64, &mac).replace('=', "%3D");
    for (query, secret, option, last) in [
        (
            format!("t=1700000000&s={escaped_signature}"),
            SECRET,
            "header",
            ["query:t", "{timestamp}"],
        ),
        (
            "s=a-token".into(),
            "a-token",
            "token",
            ["query:s", "{signature}"],
        ),
    ] {
        let request = CapturedRequest {
            target: format!("/hooks?{query}"),
            ..request(&[])
        };
        let proof = discover_proof(&request, secret.as_bytes()).unwrap();
        let render = |request: &CapturedRequest, thin| {
            let text = render_preset("acme", request, &proof, thin)?;
            text.parse::<serde_json::Value>().ok()
        };
        let preset = render(&request, None).unwrap();
        let without_id = CapturedRequest {
            body: "{}".into(),
            ..request
        };
        assert_eq!(render(&without_id, None), None);
        assert_eq!(render(&without_id, Some(true)).unwrap()["thin"], true);
        assert_eq!(preset["options"][option], "query:s");
        let sample_headers = preset["sample"]["headers"].as_array().unwrap();
        assert_eq!(sample_headers.last(), Some(&last.into()));
    }
}

/// Uses test case 2 of RFC 2202.
#[test]
fn an_hmac_with_md5_is_found() {
    let request = CapturedRequest {
        body: "what do ya want for nothing?".into(),
        ..request(&[("X-Sig", "750c783e6ab0b503eaa86e310a5db738")])
    };
    let Some(Proof::Signature(scheme)) = discover_proof(&request, b"Jefe") else {
        panic!("nothing fits");
    };
    assert_eq!(scheme.algorithm, "hmac-md5");
}
