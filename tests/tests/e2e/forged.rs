//! Tests forgeries built from information that an attacker can obtain: handshake responses, captured signatures and
//! tokens. The real gateway must accept none of them as an event, and must keep accepting the provider's genuine
//! deliveries.

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha256, hmac_sha256_base64, hmac_sha256_hex};
use hookgate_tests::site::Site;
use ring::digest;
use serde_json::{Value, json};

use crate::setup;

const KEY: &str = "00112233445566778899aabbccddeeff";
const URL: &str = "https://hooks.example/in/acme";
const JSON: (&str, &str) = ("content-type", "application/json");
const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");

fn site() -> Site {
    Site::new(&setup::base_config())
}

/// Adds a source that is named like its plugin, with [`KEY`] as its secret.
fn with_source(site: Site, plugin: &str, lines: &str) -> Site {
    let lines = format!("public_url = \"{URL}/{plugin}\"\n{lines}");
    site.source(plugin, plugin, &[("secret", KEY.as_bytes())], &lines)
}

/// Sends the forged deliveries, each of which must be rejected with `status`. Then sends the genuine ones, each of
/// which must be a new event.
async fn assert_only_genuine_accepted(
    gateway: &Gateway,
    status: u16,
    forged: &[Signed],
    genuine: &[Signed],
) {
    let mut accepted_forgeries = Vec::new();
    for forged in forged {
        let response = gateway.send(forged).await;
        if response.status != status {
            accepted_forgeries.push(format!("{forged:?}: {response:?}"));
        }
    }
    assert!(accepted_forgeries.is_empty(), "{accepted_forgeries:#?}");
    for genuine in genuine {
        let response = gateway.send(genuine).await;
        let is_new = response.is_success() && !response.duplicate;
        assert!(is_new, "{genuine:?}: {response:?}");
    }
    assert_eq!(gateway.queued_events().await.len(), genuine.len());
}

/// Sends a handshake and returns the string at the JSON pointer `pointer` in the response.
async fn handshake_reply(gateway: &Gateway, handshake: Signed, pointer: &str) -> String {
    let response = gateway.send(&handshake).await;
    let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let reply_text = json.pointer(pointer).and_then(Value::as_str);
    reply_text.unwrap_or_default().to_owned()
}

/// Four providers sign only the body, and also expect a challenge to be answered with its signature. A challenge that
/// an attacker gets signed this way must never be accepted as an event body.
#[tokio::test]
async fn a_handshake_response_cannot_be_used_to_sign_an_event() {
    // A value that is a valid challenge for all four providers. It is also valid base64 text, as a Braintree body must
    // be.
    const ATTACKER_CHALLENGE: &str = "a00aa00aa00aa00aa00a";
    let providers = [
        ("x-twitter", ""),
        ("smartcar", ""),
        ("linkedin", ""),
        ("braintree", "options.public_key = \"pk\"\n"),
    ];
    let site = providers.iter().fold(site(), |site, (plugin, lines)| {
        with_source(site, plugin, &format!("sign_challenges = true\n{lines}"))
    });
    let gateway = site.serve().await;
    let mut forged_requests = Vec::new();
    let mut forge = |plugin: &str, header: (&str, &str), body: String| {
        forged_requests.push(Signed::post(&format!("acme/{plugin}"), &[header], body));
    };

    let token = Signed::get(
        &format!("acme/x-twitter?crc_token={ATTACKER_CHALLENGE}"),
        &[],
    );
    let signature = handshake_reply(&gateway, token, "/response_token").await;
    assert!(signature.starts_with("sha256="), "{signature:?}");
    forge(
        "x-twitter",
        ("x-twitter-webhooks-signature", &signature),
        ATTACKER_CHALLENGE.into(),
    );

    let body =
        json!({"eventType": "VERIFY", "data": {"challenge": ATTACKER_CHALLENGE}}).to_string();
    let challenge = Signed::post("acme/smartcar", &[JSON], body);
    let signature = handshake_reply(&gateway, challenge, "/challenge").await;
    assert_eq!(signature.len(), 64, "{signature:?}");
    forge(
        "smartcar",
        ("sc-signature", &signature),
        ATTACKER_CHALLENGE.into(),
    );

    // LinkedIn signs a fixed prefix followed by the body, and an attacker could put that prefix in a challenge.
    let challenge = Signed::get(
        &format!("acme/linkedin?challengeCode=hmacsha256%3D{ATTACKER_CHALLENGE}"),
        &[],
    );
    let signature = handshake_reply(&gateway, challenge, "/challengeResponse").await;
    forge(
        "linkedin",
        ("x-li-signature", &signature),
        ATTACKER_CHALLENGE.into(),
    );

    let response = gateway
        .send(&Signed::get(
            &format!("acme/braintree?bt_challenge={ATTACKER_CHALLENGE}"),
            &[],
        ))
        .await;
    let pair = String::from_utf8_lossy(&response.body).replace('|', "%7C");
    assert!(pair.starts_with("pk%7C"), "{response:?}");
    forge(
        "braintree",
        FORM,
        format!("bt_signature={pair}&bt_payload={ATTACKER_CHALLENGE}"),
    );

    let body = r#"{"for_user_id":"1"}"#;
    let signature = format!(
        "sha256={}",
        hmac_sha256_base64(KEY.as_bytes(), &[body.as_bytes()])
    );
    let genuine = [("x-twitter-webhooks-signature", signature.as_str())];
    let genuine = Signed::post("acme/x-twitter", &genuine, body);
    assert_only_genuine_accepted(&gateway, 401, &forged_requests, &[genuine]).await;
    gateway.terminate().await.unwrap();
}

/// Handshakes are unauthenticated and can be sent without end. A flood of them must not affect the source's real
/// events.
#[tokio::test]
async fn a_flood_of_handshakes_gets_a_retry_response_and_events_pass() {
    let gateway = with_source(site(), "slack", "").serve().await;
    let body = r#"{"type":"url_verification","challenge":"c"}"#;
    let slack_request = |body: &str| {
        let timestamp = sign::timestamp();
        let signature = hmac_sha256_hex(KEY, &[format!("v0:{timestamp}:{body}").as_bytes()]);
        let headers = [
            JSON,
            ("x-slack-request-timestamp", timestamp.as_str()),
            ("x-slack-signature", &format!("v0={signature}")),
        ];
        Signed::post("acme/slack", &headers, body.to_owned())
    };
    let mut connection = Connection::to(gateway.ingress);
    let mut rejected_count = 0;
    for _ in 0..200 {
        let response = connection.send(&slack_request(body)).await;
        assert!([200, 429].contains(&response.status), "{response:?}");
        rejected_count += u32::from(response.status == 429 && response.retry_after.is_some());
    }
    // The exact number of rejections depends on how long the requests took.
    assert!(rejected_count > 0, "all were answered");
    let event = r#"{"type":"event_callback","event_id":"Ev1","event":{"type":"message"}}"#;
    connection.assert_status(&slack_request(event), 202).await;
    gateway.terminate().await.unwrap();
}

/// Splits signed bytes at a different place to form another event, by moving the start of the body into a header or the
/// end of a header into the body.
#[tokio::test]
async fn signed_bytes_with_shifted_field_boundaries_are_rejected() {
    let site = with_source(with_source(site(), "oura", ""), "plivo", "");
    let gateway = site.serve().await;
    let timestamp = sign::timestamp();
    let body = r#"{"event_type":"sleep","object_id":"1","text":"x"}"#;
    let signature = hmac_sha256_hex(KEY, &[timestamp.as_bytes(), body.as_bytes()]).to_uppercase();
    let oura = |at: &str, body: &str| {
        let headers = [("x-oura-timestamp", at), ("x-oura-signature", &signature)];
        Signed::post("acme/oura", &headers, body.to_owned())
    };
    let split_offset = body.find(r#""text""#).unwrap();
    let last_digit = &timestamp[9..];
    let short_timestamp = &timestamp[..9];
    let longer_timestamp = oura(
        &format!("{timestamp}{}", &body[..split_offset]),
        &body[split_offset..],
    );
    let shorter_timestamp = oura(short_timestamp, &format!("{last_digit}{body}"));

    let signed = format!("{URL}/plivo?CallUUIDc1Rate0.0050.7");
    let signature = hmac_sha256_base64(KEY.as_bytes(), &[signed.as_bytes()]);
    let plivo = |nonce: &str, body: &'static str| {
        let headers = [
            FORM,
            ("x-plivo-signature-v3", signature.as_str()),
            ("x-plivo-signature-v3-nonce", nonce),
        ];
        Signed::post("acme/plivo", &headers, body)
    };
    let shifted_nonce = plivo("0050.7", "CallUUID=c1&Rate=0");
    let genuine = [
        oura(&timestamp, body),
        plivo("7", "CallUUID=c1&Rate=0.0050"),
    ];
    assert_only_genuine_accepted(
        &gateway,
        400,
        &[longer_timestamp, shorter_timestamp, shifted_nonce],
        &genuine,
    )
    .await;
    gateway.terminate().await.unwrap();
}

/// An attacker who omits the newer signature would only need to forge the older one, which covers less of the request.
#[tokio::test]
async fn an_older_signature_is_accepted_only_if_configured() {
    let old = "[tenants.acme.sources.old]\nplugin = \"hubspot\"\nsecrets.secret = [\"file:hubspot.secret.0.key\"]\n\
               public_url = \"https://hooks.example/in/acme/hubspot\"\noptions.older_signatures = \"true\"\n";
    let site = with_source(with_source(site(), "plivo", ""), "hubspot", old);
    let gateway = site.serve().await;
    // This signature does not cover the body, so once captured it is valid for any body.
    let signature = hmac_sha256_base64(KEY.as_bytes(), &[format!("{URL}/plivo7").as_bytes()]);
    let headers = [
        FORM,
        ("x-plivo-signature-v2", signature.as_str()),
        ("x-plivo-signature-v2-nonce", "7"),
    ];
    let plivo = Signed::post("acme/plivo", &headers, "Text=pay+me");
    let body = r#"[{"eventId":1,"subscriptionId":2,"occurredAt":3}]"#;
    let plain_digest = digest::digest(&digest::SHA256, format!("{KEY}{body}").as_bytes());
    let signature = HEXLOWER.encode(plain_digest.as_ref());
    let headers = [
        JSON,
        ("x-hubspot-signature", signature.as_str()),
        ("x-hubspot-signature-version", "v1"),
    ];
    let hubspot = |source: &str| Signed::post(&format!("acme/{source}"), &headers, body);
    let forged = [plivo, hubspot("hubspot")];
    assert_only_genuine_accepted(&gateway, 401, &forged, &[hubspot("old")]).await;
    gateway.terminate().await.unwrap();
}

/// GitLab signs `webhook-id`. Any other id header is unsigned and could have been set by an attacker.
#[tokio::test]
async fn an_unsigned_id_beside_a_signed_one_makes_no_second_event() {
    let secrets: [(&str, &[u8]); 1] = [("signing_token", KEY.as_bytes())];
    let site = site().source(
        "gitlab",
        "gitlab",
        &secrets,
        "key_forms.signing_token = \"raw\"\n",
    );
    let gateway = site.serve().await;
    let timestamp = sign::timestamp();
    let body = r#"{"project":{"id":1}}"#;
    let signed = format!("msg_1.{timestamp}.{body}");
    let signature = format!(
        "v1,{}",
        hmac_sha256_base64(KEY.as_bytes(), &[signed.as_bytes()])
    );
    let with_key = |key: &str| {
        let headers = [
            JSON,
            ("webhook-id", "msg_1"),
            ("webhook-timestamp", &timestamp),
            ("webhook-signature", &signature),
            ("idempotency-key", key),
        ];
        Signed::post("acme/gitlab", &headers, body)
    };
    gateway.assert_status(&with_key("a"), 202).await;
    let response = gateway.send(&with_key("b")).await;
    assert_eq!(
        (response.status, response.duplicate),
        (200, true),
        "{response:?}"
    );
    gateway.terminate().await.unwrap();
}

/// A GitLab webhook that has both a token and a signing key sends both. An attacker who has seen the token only needs
/// to omit the signature.
#[tokio::test]
async fn a_gitlab_source_with_a_signing_token_rejects_the_plain_token() {
    let both_secrets: [(&str, &[u8]); 2] = [
        ("secret", KEY.as_bytes()),
        ("signing_token", KEY.as_bytes()),
    ];
    let gateway = site()
        .source("both", "gitlab", &both_secrets, "")
        .source("token", "gitlab", &both_secrets[..1], "")
        .source(
            "either",
            "gitlab",
            &both_secrets,
            "options.plain_token = 'true'",
        )
        .serve()
        .await;
    let unsigned = [("x-gitlab-token", KEY)];
    let timestamp = sign::timestamp();
    let wrongly_signed = [
        ("x-gitlab-token", KEY),
        ("webhook-id", "msg_1"),
        ("webhook-timestamp", &timestamp),
        ("webhook-signature", "v1,AAAA"),
    ];
    for (source, status) in [
        ("acme/both", 401),
        ("acme/token", 202),
        ("acme/either", 202),
    ] {
        for headers in [&unsigned[..], &wrongly_signed] {
            let delivery = Signed::post(source, headers, "{}");
            gateway.assert_status(&delivery, status).await;
        }
    }
}

/// A token is all that is needed to forge a delivery, so it must not be visible to readers of the queue.
#[tokio::test]
async fn a_token_never_reaches_the_message_from_any_part_of_the_delivery() {
    let token = "t0ken/of+the tests&0123456789";
    let positions = [
        (
            "flutterwave-v3",
            "",
            ("verif-hash", token),
            "",
            r#"{"event":"a"}"#.to_owned(),
        ),
        (
            "header",
            "header:X-Plain",
            ("x-plain", token),
            "",
            "{}".into(),
        ),
        (
            "body",
            "json:/a/key",
            JSON,
            "",
            json!({"a": {"key": token}, "of": "a%40b+c"}).to_string(),
        ),
        (
            "form",
            "form:key",
            FORM,
            "",
            "key=t0ken%2Fof%2Bthe+tests%260123456789&a=1".into(),
        ),
        (
            "query",
            "query:key",
            JSON,
            "?key=t0ken%2fof%2Bthe%20tests%260123456789&a=1",
            "{}".into(),
        ),
    ];
    let mut site = site();
    for (name, position, ..) in &positions {
        let (plugin, lines) = match *position {
            "" => (*name, String::new()),
            position => (
                "token",
                format!("repeat = 'duplicate'\noptions.token = \"{position}\"\n"),
            ),
        };
        let secrets = [("secret", token.as_bytes())];
        site = site.source(name, plugin, &secrets, &lines);
    }
    let gateway = site.serve().await;
    for (name, _, header, query, body) in &positions {
        let delivery = Signed::post(&format!("acme/{name}{query}"), &[*header], body.clone());
        let response = gateway.send(&delivery).await;
        let status = if *name == "flutterwave-v3" { 200 } else { 202 };
        assert_eq!(
            (response.status, response.duplicate),
            (status, false),
            "{name}"
        );
    }
    let events = gateway.queued_events().await;
    assert_eq!(events.len(), positions.len());
    let has_unmasked_text = |event: &Value| event["body"].as_str().unwrap().contains("a%40b+c");
    assert!(
        events.iter().any(has_unmasked_text),
        "more than the token is masked"
    );
    for event in events {
        let text = event.to_string();
        assert!(!text.contains("t0ken"), "{text}");
        assert!(
            text.contains(r#"\"body\""#),
            "it does not say that its body is unsigned: {text}"
        );
    }
    gateway.stop().await;
    assert!(!site.log().contains("t0ken"));
}

/// RFC 7515, 4.1.11: a recipient that does not understand a critical extension must reject the token.
#[tokio::test]
async fn a_token_with_an_unknown_critical_extension_is_rejected() {
    let options = "options.token = \"header:X-Plain\"\noptions.algorithms = \"HS256\"\noptions.id = \"claim:/jti\"\n";
    let gateway = with_source(site(), "jwt", options).serve().await;
    let token = |header: &Value, id: &str| {
        let claims = json!({"jti": id, "exp": SystemClock.wall_ms() / 1000 + 60});
        let parts = [header.to_string(), claims.to_string()];
        let signed = parts
            .map(|part| BASE64URL_NOPAD.encode(part.as_bytes()))
            .join(".");
        let signature = hmac_sha256(KEY.as_bytes(), &[signed.as_bytes()]);
        let token = format!("{signed}.{}", BASE64URL_NOPAD.encode(&signature));
        Signed::post(
            "acme/jwt",
            &[JSON, ("x-plain", &token)],
            format!("{{\"n\":\"{id}\"}}"),
        )
    };
    let crit_header = json!({"alg": "HS256", "crit": ["until"], "until": 1});
    let forged = [
        token(&crit_header, "1"),
        token(&json!({"alg": "none"}), "2"),
    ];
    assert_only_genuine_accepted(
        &gateway,
        401,
        &forged,
        &[token(&json!({"alg": "HS256"}), "3")],
    )
    .await;
    let event = gateway.queued_events().await[0].to_string();
    assert!(!event.contains("x-plain"), "good until it ends: {event}");
    gateway.terminate().await.unwrap();
}
