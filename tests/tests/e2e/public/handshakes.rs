//! Tests URL verification requests (handshakes), which are never queued, and providers that accept only one specific
//! response as success.

use data_encoding::{BASE64, HEXLOWER};
use hookgate_tests::poll::until;
use hookgate_tests::provider::{Response, Signed};
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha1_base64, hmac_sha256, hmac_sha256_hex};
use hookgate_tests::site::Site;

use super::{KEY, messages, post, post_hex, site};

const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");
const SECRET: [(&str, &[u8]); 1] = [("secret", KEY.as_bytes())];

/// Creates a site with one source per provider, named after the provider and with the given configuration lines.
fn site_of(providers: &[(&str, &str)]) -> Site {
    providers.iter().fold(site(), |site, (name, lines)| {
        site.source(name, name, &SECRET, lines)
    })
}

/// Creates a site with an `hmac` source `s-N` for each string of options. Options are separated by `; `.
fn site_with(options: impl IntoIterator<Item = String>) -> Site {
    options
        .into_iter()
        .enumerate()
        .fold(site(), |site, (number, options)| {
            let lines = format!("repeat = 'duplicate'; header = 'X-Sig'; {options}")
                .replace("; ", "\noptions.");
            site.source(&format!("s-{number}"), "hmac", &SECRET, &lines)
        })
}

fn unsigned(method: &str, source: &str, body: &str) -> Signed {
    let mut request = post(source, &[], body);
    request.method = method.into();
    request
}

/// Formats a response's status and body as they appear in `docs/guides/sources.md`.
fn summarize(response: &Response) -> String {
    let status_and_body = format!(
        "{} {}",
        response.status,
        String::from_utf8_lossy(&response.body)
    );
    status_and_body.trim_end().into()
}

/// From VivaPayments/API#2329, vercel.com/docs/drains, woocommerce#15642 and runatlantis/atlantis#474.
#[tokio::test]
async fn pings_get_the_response_their_provider_requires_and_are_never_queued() {
    let viva = "repeat = 'duplicate'\noptions = { header = 'X-Sig', probe = 'GET', answer = '{\"Key\":\"k1\"}' }";
    let site = site_of(&[
        ("hmac", viva),
        ("vercel-drains", "options.answer = 'code-1'"),
        ("woocommerce", ""),
        ("bitbucket", ""),
    ]);
    let gateway = site.serve().await;
    let response = gateway.send(&unsigned("GET", "hmac", "")).await;
    assert_eq!(summarize(&response), r#"200 {"Key":"k1"}"#);
    assert_eq!(response.headers["content-type"], "application/json");
    let response = gateway.send(&post("vercel-drains", &[], "[]")).await;
    assert_eq!(response.status, 200);
    assert_eq!(response.headers["x-vercel-verify"], "code-1");
    let bitbucket = |key| post("bitbucket", &[("X-Event-Key", key)], r#"{"test":true}"#);
    for (request, status) in [
        (
            Signed::post("acme/woocommerce", &[FORM], "webhook_id=5"),
            200,
        ),
        (bitbucket("diagnostics:ping"), 200),
        (bitbucket("repo:push"), 401),
    ] {
        assert_eq!(
            gateway.status_of(&request).await,
            status,
            "{}",
            request.target
        );
    }
    assert!(gateway.queued_events().await.is_empty());
}

/// From zulip/zulip#24001.
#[tokio::test]
async fn intercom_probes_with_head_and_then_pings_without_an_id() {
    let site = site_of(&[("intercom", "")]);
    let gateway = site.serve().await;
    let webhook = unsigned("HEAD", "intercom", "");
    gateway.assert_status(&webhook, 200).await;
    for body in [
        r#"{"id":null,"topic":"ping"}"#,
        r#"{"id":"notif_1","topic":"user.created"}"#,
    ] {
        let mac = hmac_sha1_base64(KEY.as_bytes(), &[body.as_bytes()]);
        let signature = format!(
            "sha1={}",
            HEXLOWER.encode(&BASE64.decode(mac.as_bytes()).unwrap())
        );
        let event = post("intercom", &[("X-Hub-Signature", &signature)], body);
        assert_eq!(gateway.status_of(&event).await, 202, "{body}");
    }
    assert_eq!(gateway.queued_events().await.len(), 2);
}

/// From slackapi/bolt-js#614 and #2899.
#[tokio::test]
async fn the_ssl_check_of_slack_is_handled_and_lets_no_command_through() {
    let site = site_of(&[("slack", "")]);
    let gateway = site.serve().await;
    let timestamp = sign::timestamp();
    let command = "ssl_check=1&command=%2Fpay&channel_id=C1";
    let mac = hmac_sha256_hex(KEY, &[format!("v0:{timestamp}:{command}").as_bytes()]);
    let signed_headers = [
        FORM,
        ("X-Slack-Request-Timestamp", &timestamp),
        ("X-Slack-Signature", &format!("v0={mac}")),
    ];
    for (headers, body, expected) in [
        (&[FORM][..], "ssl_check=1&token=t", (200, 0)),
        (&[FORM], command, (401, 0)),
        (&signed_headers, command, (200, 1)),
    ] {
        let response = gateway
            .send(&Signed::post("acme/slack", headers, body))
            .await;
        assert_eq!(
            (response.status, gateway.queued_events().await.len()),
            expected
        );
    }
}

/// From matrix-org/matrix-hookshot#837.
#[tokio::test]
async fn salesforce_gets_its_ack_for_queued_events_also_after_a_crash() {
    let site = site_of(&[("salesforce-outbound", "")]);
    let message = |token: &str| {
        let body = "<notifications><Notification><Id>04l1</Id></Notification></notifications>";
        Signed::post(
            &format!("acme/salesforce-outbound?secret={token}"),
            &[("Content-Type", "text/xml")],
            body,
        )
    };
    for is_duplicate in [false, true] {
        let gateway = site.serve().await;
        let response = gateway.send(&message(KEY)).await;
        assert_eq!((response.status, response.duplicate), (200, is_duplicate));
        assert_eq!(response.headers["content-type"], "text/xml; charset=utf-8");
        assert!(summarize(&response).contains("<Ack>true</Ack></notificationsResponse>"));
        let rejection = gateway.send(&message("another")).await;
        assert_eq!(
            summarize(&rejection),
            r#"401 {"error":"signature does not match"}"#
        );
        assert_eq!(gateway.queued_events().await.len(), 1);
        gateway.kill().await.unwrap();
    }
}

#[tokio::test]
async fn a_secret_in_the_header_of_a_handshake_stays_out_of_the_queue() {
    let site = site_of(&[("ringcentral", "")]);
    let gateway = site.serve().await;
    let event = post(
        "ringcentral",
        &[("Validation-Token", KEY)],
        r#"{"uuid":"u1"}"#,
    );
    gateway.assert_status(&event, 200).await;
    let queued = gateway.queued_events().await;
    assert!(
        matches!(&queued[..], [one] if !one.to_string().contains(KEY)),
        "{queued:?}"
    );
}

#[tokio::test]
async fn an_event_of_standard_webhooks_has_its_own_response() {
    let secret = format!("whsec_{}", BASE64.encode(KEY.as_bytes()));
    let site = site().source(
        "s",
        "supabase",
        &[("secret", secret.as_bytes())],
        "options.accepted_status = 204",
    );
    let gateway = site.serve().await;
    let timestamp = sign::timestamp();
    let mac = hmac_sha256(KEY.as_bytes(), &[format!("m1.{timestamp}.{{}}").as_bytes()]);
    let signature = format!("v1,{}", BASE64.encode(&mac));
    let headers = [
        ("webhook-id", "m1"),
        ("webhook-timestamp", &timestamp),
        ("webhook-signature", &signature),
    ];
    gateway.assert_status(&post("s", &headers, "{}"), 204).await;
    assert_eq!(gateway.queued_events().await.len(), 1);
}

#[tokio::test]
async fn a_challenge_is_logged_only_where_it_is_entered_by_hand() {
    let checks = [
        ("smartsheet", r#"{"challenge":"of-NAME"}"#),
        (
            "ramp",
            r#"{"type":"webhooks.verification","challenge":"of-NAME"}"#,
        ),
        (
            "salesforce-ens",
            r#"{"callbackId":"1","verificationKey":"of-NAME"}"#,
        ),
        (
            "salesforce-marketing-cloud",
            r#"{"verificationKey":"of-NAME\nforged line"}"#,
        ),
    ];
    let site = site_of(&checks.map(|(name, _)| (name, "")));
    let gateway = site.serve().await;
    for (name, body) in checks {
        let handshake_request = post(name, &[], &body.replace("NAME", name));
        assert_eq!(gateway.status_of(&handshake_request).await, 200, "{name}");
    }
    for (name, _) in &checks[1..] {
        let line = format!("with the challenge of-{name}");
        until(&line, async || site.log().contains(&line)).await;
    }
    let log = site.log();
    assert!(
        !log.contains("of-smartsheet") && !log.contains("\nforged"),
        "{log}"
    );
    assert!(gateway.queued_events().await.is_empty());
}

#[tokio::test]
async fn the_manuals_examples_work_as_documented_and_lose_no_event() {
    let lines = include_str!("../../../../docs/guides/sources.md").lines();
    let rows: Vec<[&str; 4]> = lines
        .filter(|line| line.contains(" | `20"))
        .map(|line| {
            line.split(" | ")
                .map(|cell| cell.trim_matches(['`', '|', ' ']))
        })
        .map(|cells| cells.collect::<Vec<_>>().try_into().unwrap())
        .collect();
    assert_eq!(rows.len(), 10);
    let site = site_with(rows.iter().map(|row| row[1].replace("`, `", "; ")));
    let (is_good, output) = site.check().await;
    assert!(is_good && !output.contains(".options."), "{output}");
    let gateway = site.serve().await;
    for (number, [description, _, request, expected]) in rows.into_iter().enumerate() {
        let source = format!("s-{number}");
        let body = r#"{"hook":{"id":5},"event":{}}"#;
        assert_eq!(
            gateway.status_of(&post(&source, &[], body)).await,
            401,
            "{description}"
        );
        let mut response = gateway
            .send(&post_hex(&source, "X-Sig", KEY, body.as_bytes()))
            .await;
        if request != "an event" {
            assert_eq!(response.status, 202, "{description}");
            let (method, body) = request.split_once(' ').unwrap_or((request, ""));
            response = gateway.send(&unsigned(method, &source, body)).await;
        }
        assert_eq!(summarize(&response), expected, "{description}");
        assert_eq!(messages(&gateway, &source).await.len(), 1, "{description}");
    }
}

#[tokio::test]
async fn invalid_response_options_fail_the_check_and_lose_no_signed_event() {
    const LOST_EVENTS_WARNING: &str = "such events get 200 and are lost";
    // Each case has the options, the warning about the first option, and the status that a signed event gets.
    let cases = [
        (
            "challenge_if = 'method=POST'",
            Some(LOST_EVENTS_WARNING),
            202,
        ),
        (
            "challenge_if = '!header:x-sig'",
            Some(LOST_EVENTS_WARNING),
            202,
        ),
        (
            "challenge = 'json:/id'; challenge_signed = true",
            Some("such events would get 200 and be lost"),
            503,
        ),
        ("challenge_if = '!json:/event'", None, 202),
        (
            "answer = 'OK'",
            Some("this handshake response is never sent"),
            202,
        ),
        (
            "answer = 'LONG'; probe = 'GET'",
            Some("at most 4000 bytes"),
            202,
        ),
        ("accepted_answer = 'LONG'", Some("1 to 4000 bytes"), 202),
        ("accepted_status = 302", Some("from 200 to 299"), 202),
    ];
    let site = site_with(cases.map(|case| case.0.replace("LONG", &"a".repeat(4001))));
    let (is_good, output) = site.check().await;
    assert!(!is_good, "{output}");
    let gateway = site.serve().await;
    for (number, (options, warning, status)) in cases.into_iter().enumerate() {
        let key = format!(
            "s-{number}.options.{}: ",
            options.split(' ').next().unwrap()
        );
        match (output.lines().find(|line| line.contains(&key)), warning) {
            (Some(line), Some(warning)) => assert!(line.contains(warning), "{line}"),
            (line, warning) => assert_eq!(line, warning, "{options}"),
        }
        let event = post_hex(
            &format!("s-{number}"),
            "X-Sig",
            KEY,
            br#"{"id":1,"event":{}}"#,
        );
        assert_eq!(gateway.status_of(&event).await, status, "{options}");
    }
}

#[tokio::test]
async fn the_viva_handshake_returns_its_key_and_the_token_is_in_no_message() {
    let site = site_of(&[("viva", r#"options.answer = '{"Key":"k1"}'"#)]);
    let gateway = site.serve().await;
    let url = format!("viva?secret={KEY}");
    let response = gateway.send(&unsigned("GET", &url, "")).await;
    assert_eq!(summarize(&response), r#"200 {"Key":"k1"}"#);
    let webhook = unsigned("GET", "viva", "");
    gateway.assert_status(&webhook, 401).await;
    for retry in 0..2 {
        let body =
            format!(r#"{{"Url":"https://a.test/{url}","MessageId":"m1","RetryCount":{retry}}}"#);
        let response = gateway.send(&post(&url, &[], &body)).await;
        assert_eq!((response.status, response.duplicate), (200, retry > 0));
    }
    let queued = messages(&gateway, "viva").await;
    assert!(
        queued.len() == 1 && !queued[0].to_string().contains(KEY),
        "{queued:?}"
    );
}

#[tokio::test]
async fn token_options_that_also_match_events_cause_warnings_and_lose_none() {
    // Each case has the options, the warning about the first option, and the body of an event.
    let cases = [
        (
            "challenge = 'header:X-Check'",
            "may also appear on events",
            "{}",
        ),
        (
            "challenge = 'header:X-Check'",
            "may also appear on events",
            "",
        ),
        (
            "challenge_if = 'header:X-Check'",
            "may also match events",
            "{}",
        ),
        ("challenge_if = '!json:/id'", "may also match events", ""),
        ("probe = 'POST'", "may be an event", ""),
        (
            "answer = '{challenge}'; probe = 'GET'",
            "`challenge` is not set",
            "{}",
        ),
    ];
    let mut site = site();
    for (number, (options, ..)) in cases.into_iter().enumerate() {
        let lines = format!("repeat = 'duplicate'; token = 'header:X-Token'; {options}")
            .replace("; ", "\noptions.");
        site = site.source(&format!("s-{number}"), "token", &SECRET, &lines);
    }
    let (is_good, output) = site.check().await;
    assert!(is_good, "{output}");
    let gateway = site.serve().await;
    for (number, (options, warning, body)) in cases.into_iter().enumerate() {
        let source = format!("s-{number}");
        let key = format!("{source}.options.{}: ", options.split(' ').next().unwrap());
        let is_warned = output
            .lines()
            .any(|line| line.contains(&key) && line.contains(warning));
        assert!(is_warned, "{options}: {output}");
        let event = |token| post(&source, &[("X-Token", token), ("X-Check", "c1")], body);
        assert_eq!(gateway.status_of(&event("wrong")).await, 401, "{options}");
        let status = gateway.status_of(&event(KEY)).await;
        assert!(matches!(status, 200 | 202), "{options}: {status}");
        assert_eq!(messages(&gateway, &source).await.len(), 1, "{options}");
    }
}
