//! Tests how events are identified when the signature covers only part of the body, or when retries change the body.
//! Neither a change to unsigned data in transit nor a retry counter may create a second event.

use data_encoding::{BASE64, HEXLOWER};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign;
use hookgate_tests::site::Site;
use ring::digest;
use serde_json::json;

use crate::setup;

const SECRET: &str = "00112233445566778899aabbccddeeff";
const URL: &str = "https://hooks.example/in/acme";
const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");
const JSON: (&str, &str) = ("content-type", "application/json");

fn hmac_sha256(key: &[u8], message: &str) -> Vec<u8> {
    sign::hmac_sha256(key, &[message.as_bytes()])
}

fn hmac_sha1(key: &[u8], message: &str) -> Vec<u8> {
    sign::hmac_sha1(key, &[message.as_bytes()])
}

/// Starts a gateway with one source for each plugin or preset, named after it.
async fn gateway(names: &[&str], presets: &[&str]) -> (Gateway, tempfile::TempDir) {
    let source = |name: &&str| {
        let public_key = if *name == "braintree" {
            "options.public_key = \"pk\"\n"
        } else {
            ""
        };
        format!(
            "\n[tenants.acme.sources.{name}]\nplugin = \"{name}\"\nsecrets.secret = [\"env:ITS_SECRET\"]\n\
             public_url = \"{URL}/{name}\"\n{public_key}"
        )
    };
    let sources: String = names.iter().chain(presets).map(source).collect();
    let directory = setup::configured_directory(&(setup::base_config() + &sources));
    let link = |from: std::path::PathBuf| {
        let target_path = directory
            .path()
            .join("plugins")
            .join(from.file_name().unwrap());
        std::os::unix::fs::symlink(from, target_path).unwrap();
    };
    for name in names {
        link(setup::plugin(name));
    }
    for name in presets {
        let file = hookgate_tests::gateway::plugins_directory()
            .join(name)
            .with_extension("json");
        link(file.canonicalize().unwrap());
    }
    let secret = [("ITS_SECRET", SECRET)];
    let gateway = Gateway::serve(directory.path(), &secret).await;
    (gateway, directory)
}

/// Sends both deliveries, and asserts that the first is a new event and the second is its duplicate.
async fn assert_second_is_duplicate(gateway: &Gateway, first: &Signed, second: &Signed) {
    let mut connection = Connection::to(gateway.ingress);
    let response = connection.send(first).await;
    let is_new = response.is_success() && !response.duplicate;
    assert!(is_new, "{}: {response:?}", first.target);
    let response = connection.send(second).await;
    let actual = (response.status, response.duplicate);
    assert_eq!(actual, (200, true), "{}: {response:?}", second.target);
}

fn adyen_request(space: &str) -> Signed {
    let signed_text = "P1::M:R:10:EUR:AUTHORISATION:true";
    let key = HEXLOWER.decode(SECRET.as_bytes()).unwrap();
    let signature = BASE64.encode(&hmac_sha256(&key, signed_text));
    let body = format!(
        r#"{{{space}"notificationItems":[{{"NotificationRequestItem":{{"pspReference":"P1","merchantAccountCode":"M",
        "merchantReference":"R","amount":{{"value":10,"currency":"EUR"}},"eventCode":"AUTHORISATION","success":"true",
        "additionalData":{{"hmacSignature":"{signature}"}}}}}}]}}"#
    );
    Signed::post("acme/adyen", &[JSON], body)
}

fn twilio_request(body: &str) -> Signed {
    let signed = format!("{URL}/twilio{}", "Bodya bMessageSidSM1");
    let signature = BASE64.encode(&hmac_sha1(SECRET.as_bytes(), &signed));
    let headers = [FORM, ("x-twilio-signature", signature.as_str())];
    Signed::post("acme/twilio", &headers, body.to_owned())
}

fn plivo_request(nonce: &str, body: &str) -> Signed {
    let signed = format!("{URL}/plivo?CallUUIDc1Texta b.{nonce}");
    let signature = BASE64.encode(&hmac_sha256(SECRET.as_bytes(), &signed));
    let headers = [
        FORM,
        ("x-plivo-signature-v3", signature.as_str()),
        ("x-plivo-signature-v3-nonce", nonce),
    ];
    Signed::post("acme/plivo", &headers, body.to_owned())
}

fn mandrill_request(body: &str) -> Signed {
    let signed = format!("{URL}/mandrill{}", "aa bmandrill_events[]");
    let signature = BASE64.encode(&hmac_sha1(SECRET.as_bytes(), &signed));
    let headers = [FORM, ("x-mandrill-signature", signature.as_str())];
    Signed::post("acme/mandrill", &headers, body.to_owned())
}

fn braintree_request(ending: &str, before: &str) -> Signed {
    let payload = BASE64.encode(b"<notification><kind>check</kind></notification>");
    let key = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, SECRET.as_bytes());
    let signature = HEXLOWER.encode(&hmac_sha1(key.as_ref(), &payload));
    let payload = payload.replace('=', "%3D").replace('+', "%2B");
    let body = format!("{before}bt_signature=pk%7C{signature}&bt_payload={payload}{ending}");
    Signed::post("acme/braintree", &[FORM], body)
}

fn mailgun_request(at: &str, token: &str, id: &str) -> Signed {
    let signature = HEXLOWER.encode(&hmac_sha256(SECRET.as_bytes(), &format!("{at}{token}")));
    let body = json!({
        "signature": {"timestamp": at, "token": token, "signature": signature},
        "event-data": {"id": id, "event": "delivered"},
    });
    Signed::post("acme/mailgun", &[JSON], body.to_string())
}

#[tokio::test]
async fn a_change_to_unsigned_content_creates_no_second_event() {
    let names = ["adyen", "twilio", "plivo", "mandrill", "braintree"];
    let (gateway, _directory) = gateway(&names, &[]).await;
    assert_second_is_duplicate(&gateway, &adyen_request(""), &adyen_request("\n  ")).await;
    let reencoded = twilio_request("MessageSid=SM1&Body=%61%20b");
    assert_second_is_duplicate(
        &gateway,
        &twilio_request("Body=a+b&MessageSid=SM1"),
        &reencoded,
    )
    .await;
    let reencoded = plivo_request("2", "CallUUID=c1&Text=a%20b");
    assert_second_is_duplicate(
        &gateway,
        &plivo_request("1", "Text=a+b&CallUUID=c1"),
        &reencoded,
    )
    .await;
    let reencoded = mandrill_request("mandrill_events=%5b%5d&a=a%20b");
    assert_second_is_duplicate(
        &gateway,
        &mandrill_request("a=a+b&mandrill_events=[]"),
        &reencoded,
    )
    .await;
    assert_second_is_duplicate(
        &gateway,
        &braintree_request("", ""),
        &braintree_request("%0A", "more=1&"),
    )
    .await;
    gateway.terminate().await.unwrap();
}

/// Mailgun signs only a timestamp and a nonce. Its events are therefore identified by their body, and the message tells
/// consumers that the body is unsigned.
#[tokio::test]
async fn events_are_deduplicated_by_body_if_only_a_nonce_is_signed() {
    let (gateway, _directory) = gateway(&["mailgun"], &[]).await;
    let timestamp = sign::timestamp();
    assert_second_is_duplicate(
        &gateway,
        &mailgun_request(&timestamp, "t1", "e1"),
        &mailgun_request(&timestamp, "t1", "e1"),
    )
    .await;
    assert_second_is_duplicate(
        &gateway,
        &mailgun_request(&timestamp, "t2", "e2"),
        &mailgun_request(&timestamp, "t3", "e2"),
    )
    .await;
    for event in gateway.queued_events().await {
        let context = event["attributes"]["hookgate"].as_str().unwrap();
        assert_contains(context, r#""unsigned":["id","type""#);
    }
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn a_signed_nonce_is_rejected_with_another_body_even_after_a_restart() {
    let secret = [("secret", SECRET.as_bytes())];
    let site = Site::new(&setup::base_config()).source("mailgun", "mailgun", &secret, "");
    let gateway = site.serve().await;
    let time = (sign::now() - 7200).to_string();
    let genuine = mailgun_request(&time, "t1", "e1");
    let signed_again = mailgun_request(&time, "t2", "e1");
    assert_second_is_duplicate(&gateway, &genuine, &signed_again).await;
    gateway.terminate().await.unwrap();

    let gateway = site.serve().await;
    for (token, id) in [("t1", "forged"), ("t2", "forged")] {
        gateway
            .assert_status(&mailgun_request(&time, token, id), 401)
            .await;
    }
    assert!(gateway.send(&genuine).await.duplicate);
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn a_reusable_signature_stays_in_the_body_only_if_the_source_keeps_it() {
    let secret = [("secret", SECRET.as_bytes())];
    let request = mailgun_request(&sign::timestamp(), "t1", "e1");
    let mut body: serde_json::Value = serde_json::from_slice(&request.body).unwrap();
    let kept = body.to_string();
    body["signature"]["signature"] = "*".repeat(64).into();
    for (lines, expected) in [("", body.to_string()), ("keep_signature = true", kept)] {
        let site = Site::new(&setup::base_config()).source("mailgun", "mailgun", &secret, lines);
        let gateway = site.serve().await;
        gateway.assert_status(&request, 200).await;
        assert_eq!(gateway.queued_events().await[0]["body"], expected);
    }
}

/// Returns a delivery with a signature of only the body in the header `header`.
fn signed_body(source: &str, header: &str, signature: &str, body: String) -> Signed {
    Signed::post(
        &format!("acme/{source}"),
        &[JSON, (header, signature)],
        body,
    )
}

fn delivery_for_attempt(source: &str, attempt: u32) -> Signed {
    let key = SECRET.as_bytes();
    match source {
        "stripe" => {
            let body = json!({"id": "evt_1", "type": "a", "pending_webhooks": attempt}).to_string();
            let timestamp = (sign::now() - u64::from(attempt)).to_string();
            let signature = HEXLOWER.encode(&hmac_sha256(key, &format!("{timestamp}.{body}")));
            signed_body(
                source,
                "stripe-signature",
                &format!("t={timestamp},v1={signature}"),
                body,
            )
        }
        "hubspot" => {
            let event = |id| json!({"eventId": id, "attemptNumber": attempt});
            let body = json!([event(1), event(2)]).to_string();
            let timestamp = format!("{}000", sign::timestamp());
            let signed = format!("POST{URL}/hubspot{body}{timestamp}");
            let mut signed = signed_body(
                source,
                "x-hubspot-signature-v3",
                &BASE64.encode(&hmac_sha256(key, &signed)),
                body,
            );
            signed
                .headers
                .push(("x-hubspot-request-timestamp".into(), timestamp));
            signed
        }
        "notion" => {
            let body = json!({"id": "n1", "type": "a", "attempt_number": attempt}).to_string();
            let signature = format!("sha256={}", HEXLOWER.encode(&hmac_sha256(key, &body)));
            signed_body(source, "x-notion-signature", &signature, body)
        }
        "intercom" => {
            let body = json!({"id": "i1", "delivery_attempts": attempt, "topic": "a"}).to_string();
            let signature = format!("sha1={}", HEXLOWER.encode(&hmac_sha1(key, &body)));
            signed_body(source, "x-hub-signature", &signature, body)
        }
        "line" => {
            let event = |id| json!({"webhookEventId": id, "deliveryContext": {"isRedelivery": attempt > 1}});
            let body = json!({"events": [event("A"), event("B")]}).to_string();
            let signature = BASE64.encode(&hmac_sha256(key, &body));
            signed_body(source, "x-line-signature", &signature, body)
        }
        other => panic!("{other}"),
    }
}

#[tokio::test]
async fn a_retry_with_a_changed_attempt_counter_is_a_duplicate() {
    let names = ["stripe", "hubspot", "notion"];
    let presets = ["intercom", "line"];
    let (gateway, _directory) = gateway(&names, &presets).await;
    for source in names.into_iter().chain(presets) {
        assert_second_is_duplicate(
            &gateway,
            &delivery_for_attempt(source, 1),
            &delivery_for_attempt(source, 2),
        )
        .await;
    }
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn the_id_that_a_generic_source_locates_leaves_the_type_and_the_url_as_content() {
    let options = "options = { header = 'X-Sig', id = 'json:/id', type = 'header:X-Event' }";
    let secret = [("secret", SECRET.as_bytes())];
    let site = Site::new(&setup::base_config()).source("orders", "hmac", &secret, options);
    let gateway = site.serve().await;
    let body = r#"{"id":1001}"#;
    let signature = HEXLOWER.encode(&hmac_sha256(SECRET.as_bytes(), body));
    for (target, event_type) in [
        ("acme/orders", "updated"),
        ("acme/orders", "deleted"),
        ("acme/orders?shop=2", "deleted"),
    ] {
        let headers = [JSON, ("x-sig", &signature), ("x-event", event_type)];
        let request = Signed::post(target, &headers, body);
        assert_second_is_duplicate(&gateway, &request, &request).await;
    }
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn a_signed_url_is_content_even_with_a_unique_id() {
    let (gateway, _directory) = gateway(&[], &["square"]).await;
    let body = r#"{"event_id":"e1"}"#;
    for query in ["?shop=1", "?shop=2"] {
        let signature = hmac_sha256(SECRET.as_bytes(), &format!("{URL}/square{query}{body}"));
        let request = signed_body(
            &format!("square{query}"),
            "x-square-hmacsha256-signature",
            &BASE64.encode(&signature),
            body.into(),
        );
        assert_second_is_duplicate(&gateway, &request, &request).await;
    }
    gateway.terminate().await.unwrap();
}
