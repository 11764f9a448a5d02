//! Tests configurations that commonly cause every genuine delivery to be rejected. Each must either work, or have its
//! cause named by `check` or the log.

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::gateway::{self};
use hookgate_tests::provider::Signed;
use hookgate_tests::raw;
use hookgate_tests::sign;
use hookgate_tests::sign::{hmac_sha256_base64, hmac_sha256_hex};
use hookgate_tests::site::Site;
use ring::hmac;

use super::rejection_log::RejectionLog;
use super::{JSON, KEY, context, github, messages, post, site};
use crate::setup;

const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");
const BODY: &str = r#"{"id":"e1","event_id":"e1","action":{"id":"a1"}}"#;

/// Creates a site with these sources, each given as name, plugin and configuration lines. All use the same secret.
fn site_with_sources(all: &[(&str, &str, &str)]) -> Site {
    let add_source = |site: Site, (name, plugin, lines): &(&str, &str, &str)| {
        let lines = format!("repeat = 'duplicate'\n{lines}");
        site.source(name, plugin, &[("secret", KEY.as_bytes())], &lines)
    };
    all.iter().fold(site(), add_source)
}

fn hmac_sha1(text: &str) -> Vec<u8> {
    sign::hmac_sha1(KEY.as_bytes(), &[text.as_bytes()])
}

/// Returns a delivery from a provider that signs `url`. `to` is the source's name, followed by the rest of the request
/// target.
fn url_signed_delivery(plugin: &str, url: &str, to: &str) -> Signed {
    let sha1 = |text: String| BASE64.encode(&hmac_sha1(&text));
    let square = hmac_sha256_base64(KEY.as_bytes(), &[url.as_bytes(), BODY.as_bytes()]);
    let (kind, header, signature, body) = match plugin {
        "square" => (JSON, "x-square-hmacsha256-signature", square, BODY),
        "trello" => (JSON, "x-trello-webhook", sha1(format!("{BODY}{url}")), BODY),
        "twilio" => (
            FORM,
            "x-twilio-signature",
            sha1(format!("{url}CallSidCA1")),
            "CallSid=CA1",
        ),
        "mandrill" => (
            FORM,
            "x-mandrill-signature",
            sha1(format!("{url}mandrill_events[]")),
            "mandrill_events=%5B%5D",
        ),
        other => panic!("{other} signs no URL"),
    };
    Signed::post(
        &format!("acme/{to}"),
        &[kind, (header, &signature)],
        body.to_owned(),
    )
}

/// From anymail/django-anymail#48 and Twilio's page on connection overrides.
#[tokio::test]
async fn a_public_url_is_used_exactly_as_configured() {
    // Each case has the suffix of the configured `public_url`, of the URL that the provider signs, and of the request
    // target that arrives.
    let path_suffixes = [
        ("/", "/", "/"),
        ("/", "/", ""),
        ("/", "/more", "/more"),
        ("/", "//more", "//more"),
        // A proxy has merged the slashes.
        ("/", "//more", "/more"),
        ("?team=1", "?team=1", "?team=1"),
        ("?team=1&a=%2f", "?team=1&a=%2f", "?a=%2f&team=1"),
        ("#rc=3&rp=all", "", ""),
        ("#rc=3&rp=all", "?step=2", "?step=2"),
    ];
    // Twilio never retries, so `check` expects a payload store.
    let mut site = Site::new(&format!("payloads = {{}}\n{}", setup::base_config()));
    let mut deliveries = Vec::new();
    for plugin in ["square", "twilio", "mandrill", "trello"] {
        for (number, (reported, called, result)) in path_suffixes.iter().enumerate() {
            let name = format!("{plugin}-{number}");
            let url = format!("https://hooks.example.test/in/acme/{name}");
            let secret = [("secret", KEY.as_bytes())];
            let line = format!("public_url = \"{url}{reported}\"");
            site = site.source(&name, plugin, &secret, &line);
            deliveries.push(url_signed_delivery(
                plugin,
                &(url + called),
                &(name + result),
            ));
        }
    }
    let (is_good, output) = site.check().await;
    assert!(is_good && !output.contains("warning"), "{output}");
    assert_contains(
        &output,
        "note: tenants.acme.sources.twilio-7.public_url: providers do not send",
    );
    let gateway = site.serve().await;
    for delivery in &deliveries {
        let status = gateway.status_of(delivery).await;
        assert!(matches!(status, 200 | 202), "{status}: {delivery:?}");
    }
}

#[tokio::test]
async fn a_replay_with_the_configured_query_reordered_is_a_duplicate() {
    let url = "https://h.test/a?b=2&a=1&c=3";
    let site = site_with_sources(&[("s", "square", &format!("public_url = \"{url}\""))]);
    let gateway = site.serve().await;
    for (query, status) in [
        ("b=2&a=1&c=3", 202),
        ("a=1&b=2&c=3", 200),
        ("c=3&a=1&b=2", 200),
    ] {
        let delivery = url_signed_delivery("square", url, &format!("s?{query}"));
        assert_eq!(gateway.status_of(&delivery).await, status, "{query}");
    }
    assert_eq!(messages(&gateway, "s").await.len(), 1);
}

/// From chobbledotcom/tickets#381 (another scheme, host or path) and hookdeck/webhook-skills#176 (a proxy adds a slash).
#[tokio::test]
async fn a_url_mismatch_is_reported_with_the_url_that_was_signed() {
    // Each row has the source's URL, the request path after the source's name, the signed URL, and the attempted and
    // matching URLs as they are logged.
    let rows = [
        (
            "http://h.test/a",
            "",
            "https://h.test/a",
            "http://h.test/a",
            "https://h.test/a",
        ),
        (
            "https://h.test/a",
            "/",
            "https://h.test/a",
            "https://h.test/a/",
            "https://h.test/a",
        ),
        (
            "https://h.test/a",
            "",
            "https://h.test/a/",
            "https://h.test/a",
            "https://h.test/a/",
        ),
        (
            "https://h.test/a",
            "?key=hush",
            "https://h.test/a",
            "https://h.test/a?…",
            "https://h.test/a",
        ),
        (
            "https://u:hush@h.test/a",
            "",
            "https://h.test/a",
            "https://…@h.test/a",
            "https://h.test/a",
        ),
        (
            "http://u:hush@h.test/?k=hush",
            "",
            "https://u:hush@h.test/?k=hush",
            "http://…@h.test/?…",
            "https://…@h.test/?…",
        ),
    ];
    let mut site = site();
    let mut cases = Vec::new();
    for plugin in ["square", "twilio"] {
        for (number, row) in rows.iter().enumerate() {
            let name = format!("{plugin}-{number}");
            let line = format!("public_url = \"{}\"", row.0);
            site = site.source(&name, plugin, &[("secret", KEY.as_bytes())], &line);
            cases.push((name, plugin, row));
        }
    }
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    for (name, plugin, (_, rest, signed, tried, is_expected)) in cases {
        let delivery = url_signed_delivery(plugin, signed, &format!("{name}{rest}"));
        assert_eq!(gateway.status_of(&delivery).await, 401, "{name}");
        let line = rejections.next().await;
        let message = format!("url=\"{tried}\" would_fit=\"with the URL {is_expected}\"");
        assert_contains(&line, &message);
    }
    let log = site.log();
    assert!(!log.contains("hush"), "{log}");
}

/// From openabdev/openab#1283 (a stage name is prepended to the path) and matrix-org/matrix-hookshot#183 (part of the
/// path is removed).
#[tokio::test]
async fn a_path_that_a_proxy_changed_is_logged_with_the_route_that_it_names() {
    let site = site_with_sources(&[("s", "github", "")]);
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    let near_field = " near=\"/in/acme/s\"";
    for (path, near) in [
        ("/prod/in/acme/s", near_field),
        ("/acme/s", near_field),
        ("//in/Acme/s", near_field),
        ("/in/acme/githb", ""),
    ] {
        let request = raw::request("POST", &format!("{path}?key=hush"), &[JSON], b"{}");
        let response = raw::exchange(gateway.ingress, &request).await.unwrap();
        assert_eq!(response.status, 404);
        let line = rejections.next().await;
        assert!(
            line.ends_with(&format!(" path=\"{path}\"{near}\n")),
            "{line}"
        );
    }
}

/// From slackapi/bolt-python#195: a wrong clock is the last cause that people check.
#[tokio::test]
async fn clock_skew_is_logged_with_its_size_and_direction() {
    let timestamp_options = "options.header = \"X-Sig\"\noptions.timestamp = \"header:X-Time\"\noptions.signed = \"{timestamp}.{body}\"\n";
    let short_age_options = format!("{timestamp_options}options.max_age = \"60\"");
    let jwt = "options.token = \"header:X-Sig\"\noptions.algorithms = \"HS256\"";
    let site = site_with_sources(&[
        ("stripe", "stripe", ""),
        ("timed", "hmac", timestamp_options),
        ("brief", "hmac", &short_age_options),
        ("jwt", "jwt", jwt),
    ]);
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    let now = SystemClock.wall_ms() / 1000;
    let mac = |at: u64| hmac_sha256_hex(KEY, &[format!("{at}.{BODY}").as_bytes()]);
    let stripe = |at| {
        post(
            "stripe",
            &[("Stripe-Signature", &format!("t={at},v1={}", mac(at)))],
            BODY,
        )
    };
    let signed_at = |to, at: u64| {
        post(
            to,
            &[("X-Sig", &mac(at)), ("X-Time", &at.to_string())],
            BODY,
        )
    };
    let token = |claim: &str, at: u64| {
        let parts = [
            r#"{"alg":"HS256"}"#.to_owned(),
            format!(r#"{{"{claim}":{at}}}"#),
        ];
        let signing_input = parts
            .map(|part| BASE64URL_NOPAD.encode(part.as_bytes()))
            .join(".");
        let mac = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes()),
            signing_input.as_bytes(),
        );
        let token = format!("{signing_input}.{}", BASE64URL_NOPAD.encode(mac.as_ref()));
        post("jwt", &[("X-Sig", &token)], BODY)
    };
    // The logged differences start with `36` as long as the test takes less than 50 s.
    for (delivery, message) in [
        (stripe(now + 3650), ["signed 36", " s in the future"]),
        (stripe(now - 3650), ["signed 36", " s ago"]),
        (
            signed_at("timed", now * 1000),
            ["in the future", "with the time read as milliseconds"],
        ),
        (
            signed_at("brief", now - 3650),
            ["signed 36", " s ago; the option max_age allows 60 s"],
        ),
        (
            token("exp", now - 3650),
            ["the token expired 36", " s ago by the gateway's clock"],
        ),
        (
            token("nbf", now + 3650),
            ["the token starts 36", " s ahead of the gateway's clock"],
        ),
    ] {
        assert_eq!(gateway.status_of(&delivery).await, 401, "{message:?}");
        let line = rejections.next().await;
        assert!(
            message.iter().all(|part| line.contains(part)),
            "{message:?}: {line}"
        );
    }
}

/// From jef/streetmerchant#1059: Docker keeps the quotes of an environment file.
#[tokio::test]
async fn a_suspicious_variable_is_reported_by_check_at_startup_and_on_rejection() {
    let rows = [
        ("double", format!("\"{KEY}\""), "the value is in quotes"),
        ("single", format!("'{KEY}'"), "the value is in quotes"),
        (
            "blank",
            format!("{KEY} "),
            "the value begins or ends with white space",
        ),
        (
            "cr",
            format!("{KEY}\r"),
            "the value ends in a carriage return",
        ),
        (
            "export",
            format!("export SECRET={KEY}"),
            "the value looks like NAME=value",
        ),
    ];
    let mut site = site();
    for (name, ..) in &rows {
        let line = format!("secrets.secret = [\"env:{name}\"]");
        site = site.source(name, "github", &[], &line);
    }
    site.rewrite(site.config());
    let environment = rows.each_ref().map(|(name, value, _)| (*name, &**value));
    let mut check_command = gateway::command(site.path());
    let output = check_command
        .args(["check", "--offline"])
        .envs(environment)
        .output()
        .await;
    let output = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(!output.contains(KEY), "{output}");
    let gateway = Gateway::serve(site.path(), &environment).await;
    let mut rejections = RejectionLog::for_site(&site);
    for (name, _, odd) in &rows {
        let message = format!("env:{name} looks wrong: {odd}");
        let webhook = github(name, KEY, "d", BODY);
        gateway.assert_status(&webhook, 401).await;
        let line = rejections.next().await;
        let log = site.log();
        let at_start = log
            .lines()
            .filter(|line| line.contains("hookgate::cli::serve"));
        for reported in [&output, &at_start.collect(), &line] {
            assert!(reported.contains(&message), "{message}:\n{reported}");
        }
    }
}

/// From supabase/cli#3031: the dashboard shows a secret as `v1,whsec_…`, and separates several secrets with `|`.
#[tokio::test]
async fn a_secret_in_supabases_display_format_verifies_or_is_reported() {
    let displayed_secret = format!("v1,whsec_{}", BASE64.encode(KEY.as_bytes()));
    let two_secrets = format!("v1,whsec_{}|{displayed_secret}", BASE64.encode(&[7; 32]));
    let secret_with_bom = format!("\u{feff}{displayed_secret}");
    let rows = [
        ("one", &displayed_secret, "", 202, ""),
        ("two", &two_secrets, "", 202, ""),
        (
            "raw",
            &displayed_secret,
            "key_forms.secret = \"raw\"",
            401,
            "the value begins with the version `v1,`",
        ),
        (
            "marked",
            &secret_with_bom,
            "",
            503,
            "which its key form requires; the value begins with a byte order mark",
        ),
    ];
    let mut site = site();
    for (name, value, line, ..) in rows {
        site = site.source(name, "supabase", &[("secret", value.as_bytes())], line);
    }
    let (_, output) = site.check().await;
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    let timestamp = sign::timestamp();
    let signature = hmac_sha256_base64(
        KEY.as_bytes(),
        &[format!("m1.{timestamp}.{BODY}").as_bytes()],
    );
    let signature = format!("v1,{signature}");
    let headers = [
        ("webhook-id", "m1"),
        ("webhook-timestamp", &*timestamp),
        ("webhook-signature", &*signature),
    ];
    for (name, _, _, status, message) in rows {
        assert_eq!(
            gateway.status_of(&post(name, &headers, BODY)).await,
            status,
            "{name}"
        );
        if status != 202 {
            let line = rejections.next().await;
            assert!(
                output.contains(message) && line.contains(message),
                "{message}:\n{output}\n{line}"
            );
        }
    }
    let output_and_log = output + &site.log();
    assert!(
        !output_and_log.contains(&displayed_secret["v1,whsec_".len()..]),
        "{output_and_log}"
    );
}

/// From Patreon/patreon-php#20: Patreon signs with HMAC-MD5. The signature was computed with `openssl dgst -md5 -hmac`.
#[tokio::test]
async fn an_hmac_with_md5_is_verified() {
    let options = "options = { header = 'X-Patreon-Signature', algorithm = 'hmac-md5' }";
    let site = site_with_sources(&[("s", "hmac", options)]);
    let gateway = site.serve().await;
    let signature = [("X-Patreon-Signature", "d3d2e3791810b696987b7524825b1e79")];
    for (body, status) in [("{}", 202), ("[]", 401)] {
        assert_eq!(
            gateway.status_of(&post("s", &signature, body)).await,
            status
        );
    }
}

#[tokio::test]
async fn an_unknown_algorithm_is_reported_before_the_first_delivery() {
    let options = "options.header = \"X-Patreon-Signature\"\noptions.algorithm = \"hmac-md4\"";
    let site = site_with_sources(&[("s", "hmac", options)]);
    let (is_good, output) = site.check().await;
    assert!(
        !is_good && output.contains("s.options.algorithm: "),
        "{output}"
    );
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    let patreon_request = post("s", &[("X-Patreon-Signature", &"0".repeat(32))], BODY);
    gateway.assert_status(&patreon_request, 503).await;
    let line = rejections.next().await;
    assert_contains(&line, "kind=\"source-unavailable\"");
    assert_contains(&line, "options.algorithm");
}

/// From opensearch-project/notifications#219 and baserow/baserow#351: users can choose a webhook's HTTP method.
#[tokio::test]
async fn put_and_patch_are_accepted_like_post() {
    let site = site_with_sources(&[(
        "s",
        "hmac",
        "options.header = \"X-Sig\"\noptions.id = \"json:/id\"",
    )]);
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    for (method, status) in [
        ("POST", 202),
        ("PUT", 202),
        ("PATCH", 202),
        ("PATCH", 200),
        ("DELETE", 405),
    ] {
        let body = format!(r#"{{"id":"{method}"}}"#);
        let signature = hmac_sha256_hex(KEY, &[body.as_bytes()]);
        let request = raw::request(
            method,
            "/in/acme/s",
            &[JSON, ("X-Sig", &signature)],
            body.as_bytes(),
        );
        let response = raw::exchange(gateway.ingress, &request).await.unwrap();
        assert_eq!(response.status, status, "{method}");
    }
    let queued = messages(&gateway, "s").await;
    let methods: Vec<_> = queued
        .iter()
        .map(|message| context(message)["method"].clone())
        .collect();
    assert_eq!(
        methods,
        [serde_json::Value::Null, "PUT".into(), "PATCH".into()]
    );
    let line = rejections.next().await;
    assert_contains(&line, "refused with 405 method=DELETE");
}

/// From webhooksite/webhook.site#134: the signature header is dropped or renamed in transit, or belongs to a different
/// provider.
#[tokio::test]
async fn a_missing_header_is_reported_with_the_received_headers() {
    let prefix_options = "options.header = \"X-Sig\"\noptions.prefix = \"sha256=\"";
    let webhooks = ("svix", "svix", "key_forms.secret = \"raw\"");
    let site = site_with_sources(&[
        ("github", "github", ""),
        webhooks,
        ("prefixed", "hmac", prefix_options),
    ]);
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    for (source, header, reason, has) in [
        (
            "github",
            "X-Hub-Signature",
            "header x-hub-signature-256: absent",
            "x-hub-signature",
        ),
        (
            "github",
            "X-Other",
            "header x-hub-signature-256: absent",
            "none that looks like a signature header",
        ),
        (
            "svix",
            "svix_signature",
            "header webhook-signature: absent",
            "svix_signature",
        ),
        (
            "prefixed",
            "X-Sig",
            "header X-Sig: no signature after the prefix sha256=",
            "x-sig",
        ),
    ] {
        let webhook = post(source, &[(header, "hush")], BODY);
        gateway.assert_status(&webhook, 401).await;
        let line = rejections.next().await;
        assert_contains(&line, reason);
        assert_contains(&line, &format!("has_headers=\"{has}\""));
        assert!(!line.contains("hush"), "{line}");
    }
}

/// Covers signatures of the right bytes with a different algorithm or encoding, and bodies that were modified in
/// transit.
#[tokio::test]
async fn a_nearly_matching_signature_is_logged_with_the_likely_cause() {
    let hex = |text: &str| hmac_sha256_hex(KEY, &[text.as_bytes()]);
    let base64 = hmac_sha256_base64(KEY.as_bytes(), &[BODY.as_bytes()]);
    let unescaped_body = r#"{"a":"é/b"}"#;
    let base64_body = BASE64.encode(BODY.as_bytes());
    // Each row has the signature, the body as received, its content encoding, and the expected log text.
    let rows = [
        (
            HEXLOWER.encode(&hmac_sha1(BODY)),
            BODY,
            "identity",
            "as hmac-sha1",
        ),
        (base64, BODY, "identity", "with the signature as base64"),
        (
            format!("v1={}", hex(BODY)),
            BODY,
            "identity",
            "as hexadecimal after",
        ),
        (
            hex(r#"{"a": "é/b"}"#),
            unescaped_body,
            "identity",
            "with a space after each , and :",
        ),
        (
            hex("{\n  \"a\": \"é/b\"\n}"),
            unescaped_body,
            "identity",
            "indented by two spaces",
        ),
        (
            hex(r#"{"a":"\u00e9/b"}"#),
            unescaped_body,
            "identity",
            "non-ASCII characters",
        ),
        (
            hex(r#"{"a":"é\/b"}"#),
            unescaped_body,
            "identity",
            "with / as",
        ),
        (hex("a\r\nb"), "a\nb", "identity", "with LF as CR LF"),
        (hex(BODY), &*base64_body, "identity", "base64 decoded"),
        (
            hex(BODY),
            "?",
            "zstd",
            "encoding=\"the Content-Encoding is not exactly one of gzip",
        ),
        (
            hex(BODY),
            "?",
            "gzip",
            "encoding=\"the Content-Encoding is gzip, but the body is not valid gzip data",
        ),
    ];
    let names: Vec<_> = (0..rows.len()).map(|number| format!("s{number}")).collect();
    let source_specs: Vec<_> = names
        .iter()
        .map(|name| (&**name, "hmac", "options.header = \"X-Sig\""))
        .collect();
    let site = site_with_sources(&source_specs);
    let gateway = site.serve().await;
    let mut rejections = RejectionLog::for_site(&site);
    for (name, (signature, body, coding, message)) in names.iter().zip(&rows) {
        let delivery = post(
            name,
            &[("X-Sig", signature), ("Content-Encoding", coding)],
            body,
        );
        assert_eq!(gateway.status_of(&delivery).await, 401, "{message}");
        let line = rejections.next().await;
        assert!(
            line.contains(message) && !line.contains(signature),
            "{message}: {line}"
        );
    }
}
