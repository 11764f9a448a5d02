//! Tests secrets in the formats in which users save them, signed timestamps in retries, and responses without a body.

use data_encoding::{BASE64, BASE64_NOPAD, BASE64URL, HEXLOWER};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::raw;
use hookgate_tests::sign;
use hookgate_tests::sign::hmac_sha256_base64;

use super::rejection_log::RejectionLog;
use super::{JSON, KEY, github, post, site};

/// From millw14/merrymen#80 and navali-creations/soothsayer#139: editors and shells add extra bytes to a secret file.
#[tokio::test]
async fn a_secret_file_with_extra_characters_verifies_or_is_reported_by_check() {
    const SECRET: &str = "an-ordinary-secret-0123456789";
    let mut utf16 = vec![0xff, 0xfe];
    utf16.extend(SECRET.encode_utf16().flat_map(u16::to_le_bytes));
    let files: [(&str, Vec<u8>); 10] = [
        ("plain", SECRET.into()),
        ("newline", format!("{SECRET}\n").into()),
        ("crlf", format!("{SECRET}\r\n").into()),
        ("two-newlines", format!("{SECRET}\n\n").into()),
        ("space", format!("{SECRET} \n").into()),
        ("tab-before", format!("\t{SECRET}").into()),
        ("bom", format!("\u{feff}{SECRET}\r\n").into()),
        ("utf16", utf16),
        ("quoted", format!("\"{SECRET}\"\n").into()),
        ("export", format!("GITHUB_WEBHOOK_SECRET={SECRET}\n").into()),
    ];
    let mut site = site();
    for (name, content) in &files {
        let secret = [("secret", &**content)];
        site = site.source(name, "github", &secret, "");
    }
    let (_, output) = site.check().await;
    assert!(!output.contains(SECRET), "{output}");
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    for (name, _) in &files {
        let response = gateway
            .send(&github(name, SECRET, "d", r#"{"zen":"x"}"#))
            .await;
        let is_reported = output.contains(&format!(".{name}.secrets.secret: "));
        assert!(
            response.status == 202 || is_reported,
            "{name}: {response:?}\n{output}"
        );
        if response.status != 202 {
            let line = rejections.next().await;
            let message = format!("{name}.secret.0.key looks wrong: ");
            assert!(line.contains(&message) && !line.contains(SECRET), "{line}");
        }
    }
    gateway.terminate().await.unwrap();
}

/// Sends a Svix delivery signed with `key` and returns the response status.
async fn send_svix_delivery(gateway: &Gateway, source: &str, key: &[u8]) -> u16 {
    let timestamp = sign::timestamp();
    let id = format!("m{}", fastrand::u64(..));
    let body = r#"{"type":"x"}"#;
    let pieces = [
        id.as_bytes(),
        b".",
        timestamp.as_bytes(),
        b".",
        body.as_bytes(),
    ];
    let signature = format!("v1,{}", hmac_sha256_base64(key, &pieces));
    let headers = [
        ("svix-id", &*id),
        ("svix-timestamp", &*timestamp),
        ("svix-signature", &*signature),
    ];
    gateway.status_of(&post(source, &headers, body)).await
}

/// From polarsource/polar#13522 and standard-webhooks#235: implementations derive three different keys from the same
/// `whsec_` string.
#[tokio::test]
async fn each_documented_form_of_a_whsec_secret_verifies_or_check_names_it() {
    let bytes: Vec<u8> = (1..25).collect();
    let prefixed_secret = format!("whsec_{}", BASE64.encode(&bytes));
    let odd_length_key: Vec<u8> = (1..26).collect();
    let unpadded = format!("whsec_{}", BASE64_NOPAD.encode(&odd_length_key));
    let high_byte_key = [251, 255, 190].repeat(8);
    let url_safe = format!("whsec_{}", BASE64URL.encode(&high_byte_key));
    let hexadecimal = format!("whsec_{}", HEXLOWER.encode(&bytes));
    let rows = [
        ("default", &*prefixed_secret, "", &*bytes),
        ("noprefix", &prefixed_secret[6..], "", &bytes),
        (
            "raw",
            &prefixed_secret,
            "key_forms.secret = \"raw\"",
            prefixed_secret.as_bytes(),
        ),
        ("urlsafe", &url_safe, "", &high_byte_key),
        ("unpadded", &unpadded, "", &odd_length_key),
    ];
    let mut site = site();
    for (source, secret, lines, _) in rows {
        let secret = [("secret", secret.as_bytes())];
        site = site.source(source, "svix", &secret, lines);
    }
    let extra_cases = [
        ("hex", "svix", &hexadecimal),
        ("stripe", "stripe", &prefixed_secret),
    ];
    for (source, plugin, secret) in extra_cases {
        let secret = [("secret", secret.as_bytes())];
        site = site.source(source, plugin, &secret, "");
    }
    let (_, output) = site.check().await;
    let gateway = site.serve().await;
    for (source, _, _, key) in rows {
        let status = send_svix_delivery(&gateway, source, key).await;
        let is_documented = ["default", "noprefix", "raw"].contains(&source);
        let reported = output.contains(&format!(".{source}.secrets.secret: "));
        let is_as_expected = status == 202 || (reported && !is_documented);
        assert!(is_as_expected, "{source}: {status}\n{output}");
    }
    gateway.terminate().await.unwrap();
}

/// From PostHog/posthog#101489 and Mailgun's page on retries: a retry carries the first attempt's signed time.
#[tokio::test]
async fn a_retry_with_the_time_of_the_first_attempt_is_accepted_until_the_retries_end() {
    let site = site().source("calendly", "calendly", &[("secret", KEY.as_bytes())], "");
    let gateway = site.serve().await;
    for (hours, status) in [(2, 202), (23, 200), (25, 401)] {
        let time = (sign::now() - hours * 3600).to_string();
        let mac = sign::hmac_sha256_hex(KEY, &[time.as_bytes(), b".{}"]);
        let signature = format!("t={time},v1={mac}");
        let headers = [("calendly-webhook-signature", signature.as_str())];
        let delivery = hookgate_tests::provider::Signed::post("acme/calendly", &headers, "{}");
        gateway.assert_status(&delivery, status).await;
    }
}

/// From foxbytehq/laravel-xero-oauth2#54 (the response contains a body) and XeroAPI/xero-ruby#243.
#[tokio::test]
async fn xeros_intent_to_receive_gets_an_empty_response_and_a_forged_one_is_rejected() {
    const SECRET: &[u8] = b"LR+QgKlbRciIPYpi65tTKLaZ3FzLLofCNEQWrRXqWXI=";
    const BODY: &[u8] = br#"{"events":[],"firstEventSequence": 0,"lastEventSequence": 0, "entropy": "WXUAMNYXPMQEDHQLSISU"}"#;
    let site = site().source("xero", "xero", &[("secret", SECRET)], "");
    let gateway = site.serve().await;
    let valid_signature = hmac_sha256_base64(SECRET, &[BODY]);
    let wrong_first_char = if valid_signature.starts_with('A') {
        "B"
    } else {
        "A"
    };
    let forged_signature = format!("{wrong_first_char}{}", &valid_signature[1..]);
    let send = async |signature: &str| {
        let headers = [JSON, ("x-xero-signature", signature)];
        let request = raw::request("POST", "/in/acme/xero", &headers, BODY);
        raw::exchange(gateway.ingress, &request).await.unwrap()
    };
    let response = send(&valid_signature).await;
    assert_eq!(
        (response.status, response.body.len()),
        (200, 0),
        "{response:?}"
    );
    assert_eq!(response.header("set-cookie"), None);
    assert_eq!(send(&forged_signature).await.status, 401);
    assert!(gateway.queued_events().await.is_empty());
    gateway.terminate().await.unwrap();
}
