//! Tests the validation of the generic plugins' options. An invalid option must be detected when the source is loaded,
//! and must not cause a genuine delivery to be lost.

use std::path::Path;

use data_encoding::BASE64URL_NOPAD;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self};
use hookgate_tests::poll::until;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign;
use hookgate_tests::site::Site;
use ring::hmac;
use serde_json::Value;

use crate::setup::{self, SECRET};

/// Runs `hookgate check --offline` and returns its exit code and output.
async fn check(directory: &Path) -> (Option<i32>, String) {
    let mut command = gateway::command(directory);
    command.args(["check", "--offline"]).env("SECRET", SECRET);
    let output = cli::run(&mut command).await;
    (output.code, output.stdout)
}

/// Returns the configuration of an `hmac` source, with one option replaced or added by the line `option`.
fn source(name: &str, option: &str) -> String {
    let base_config = setup::orders_source("acme", name, "SECRET");
    let key = option.split(" = ").next().unwrap_or_default();
    let kept_lines: String = base_config
        .lines()
        .filter(|line| key.is_empty() || !line.starts_with(&format!("{key} =")))
        .flat_map(|line| [line, "\n"])
        .collect();
    format!("{kept_lines}{option}\n")
}

#[tokio::test]
async fn an_invalid_option_is_reported_with_a_suggestion_and_loses_no_delivery() {
    // Each case has an option and the message from `check`.
    let cases = [
        ("options.header = \"X Y\"", "the value is not a header name"),
        (
            "options.algorithm = \"hmac-sha265\"",
            "did you mean `hmac-sha256`?",
        ),
        (
            "options.timestamp = \"headr:foo\"",
            "did you mean `header`?",
        ),
        ("options.id = \"jsn:/id\"", "did you mean `json`?"),
        (
            "options.signed = \"{timstamp}.{body}\"",
            "did you mean `timestamp`?",
        ),
        (
            "options.max_age = \"5m\"",
            "this option is not a number of seconds",
        ),
        // These options are valid individually but inconsistent with each other, which only the plugin can detect.
        (
            "options.signed = \"{timestamp}.{body}\"",
            "but the option timestamp is not set",
        ),
        (
            "options.type = \"signature:t\"",
            "this option is required when a locator starts with signature:",
        ),
    ];
    let mut config = setup::base_config() + &source("good", "");
    for (number, (option, ..)) in cases.iter().enumerate() {
        config += &source(&format!("bad-{number}"), option);
    }
    let directory = setup::configured_directory(&config);
    let (code, output) = check(directory.path()).await;
    assert_eq!(code, Some(78), "{output}");
    let gateway = setup::serve(directory.path()).await;
    let readiness = gateway.readiness().await;
    let unavailable = readiness["unavailable_sources"].as_array().unwrap();
    let mut connection = Connection::to(gateway.ingress);
    for (number, (option, message)) in cases.iter().enumerate() {
        let name = format!("bad-{number}");
        let mut source_problems = output
            .split("hookgate.toml:")
            .filter(|part| part.contains(&format!("sources.{name}.")));
        assert!(
            source_problems.any(|part| part.contains(message)),
            "{option}: {output}"
        );
        let is_unavailable = unavailable.iter().any(|source| source["source"] == *name);
        assert!(is_unavailable, "{option}: {readiness}");
        let order = setup::order(&format!("acme/{name}"), SECRET, "o-1", "c-1", "");
        let response = connection.send(&order).await;
        assert_eq!(response.status, 503, "{option}: {response:?}");
        assert!(response.retry_after.is_some(), "{option}");
    }
    let order = setup::order("acme/good", SECRET, "o-1", "c-1", "");
    connection.assert_status(&order, 202).await;
}

/// The public key of RFC 8032's first test.
const ED25519_PUBLIC_KEY: &str = "11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";

/// Creates a site with a source `s-N` for each pair of plugin and options. Options are separated by `; `.
fn site<'a>(sources: impl Iterator<Item = (&'a str, &'a str)>) -> Site {
    let mut site = Site::new(&setup::base_config());
    for (number, (plugin, options)) in sources.enumerate() {
        let (secret, own) = match plugin {
            "signature" => (
                ("public_key", ED25519_PUBLIC_KEY),
                "options.header = 'X-Sig'",
            ),
            "hmac" => (("secret", SECRET), "options.header = 'X-Sig'"),
            _ => (("secret", SECRET), ""),
        };
        let options = options.replace("; ", "\noptions.");
        let lines = format!("repeat = 'duplicate'\n{own}\noptions.{options}");
        let name = format!("s-{number}");
        let secrets = [(secret.0, secret.1.as_bytes())];
        site = site.source(&name, plugin, &secrets, &lines);
    }
    site
}

/// Returns the errors and warnings that `check` printed for the source `s-N`, each with its hint.
fn problems(output: &str, number: usize) -> Vec<&str> {
    let report_parts = output.split("hookgate.toml:");
    let source_problems =
        report_parts.filter(|part| part.contains(&format!("sources.s-{number}.")));
    source_problems
        .filter(|part| !part.contains(" note: "))
        .collect()
}

/// Configurations that can never accept a delivery. Each has the plugin, its options, the offending key and the
/// expected message.
#[rustfmt::skip]
const UNUSABLE_OPTIONS: [(&str, &str, &str, &str); 23] = [
    ("hmac", "algorithm = 'hmac-sha265'", "options.algorithm", "did you mean `hmac-sha256`?"),
    ("hmac", "algorithm = 'HMAC-SHA256 '", "options.algorithm", "did you mean `hmac-sha256`?"),
    ("hmac", "algorithm = 'HMAC-MD5'", "options.algorithm", "must be one of hmac-sha1"),
    ("hmac", "algorithm = 'sha256'", "options.algorithm", "HMAC names start with hmac-"),
    ("hmac", "id = 'Header:X-Id'", "options.id", "did you mean `header`?"),
    ("hmac", "signed = '{url}{body}'", "public_url", "this key is required"),
    ("hmac", "signed = '{header:X Id}.{body}'", "options.signed", "not a header name"),
    ("hmac", "signed = '{id}.{body}'; id = 'json:/id '", "options.id", "ends with a space"),
    ("hmac", "timestamp = 'json:/t|jsn:/u'", "options.timestamp", "did you mean `json`?"),
    ("hmac", "signed = '{timestamp}.{body}'; timestamp = 'claim:/iat'", "options.timestamp", "kinds: header"),
    ("paddle", "id = 'json:/event_id+jsn:/state'", "options.id", "did you mean `json`?"),
    ("paddle", "timestamp = 'signature:ts '", "options.timestamp", "ends with a space"),
    ("signature", "algorithm = 'rsa-sha256'", "options", "an RSA key, but `secrets.public_key` is an Ed25519 key"),
    ("token", "token = 'header:X-T'; encoding = 'Base64'", "options.encoding", "did you mean `base64`?"),
    ("jwt", "algorithms = ' '", "options.algorithms", "this option is empty"),
    ("jwt", "algorithms = ['HS256']", "options.algorithms", "write one string"),
    ("jwt", "algorithms = 'RS256'; token = 'header:X-T'", "options", "`secrets.public_key`, which is missing"),
    ("jwt", "algorithms = 'RS256'; jwks = 'https://keys.test/a'", "options.jwks", "`key_hosts`"),
    ("jwt", "algorithms = 'HS256'; issuer = ['a', 'b']", "options.issuer", "write one string"),
    ("jwt", "algorithms = 'HS256'; claims = 'sub=acme'", "options.claims", "begins with /"),
    ("jwt", "algorithms = 'HS256'; body_sha256 = 'sha256'", "options.body_sha256", "begins with /"),
    ("jwt", "algorithms = 'HS256'; audience = 'me'; audience_at = 'aud'", "options.audience_at", "must be a JSON pointer"),
    ("jwt", "algorithms = 'HS256'; body_sha256 = '/s'; body_sha256_encoding = 'Hex'", "options.body_sha256_encoding", "did you mean `hex`?"),
];

#[tokio::test]
async fn an_unusable_option_is_one_error_and_makes_its_source_unavailable() {
    let site = site(UNUSABLE_OPTIONS.iter().map(|case| (case.0, case.1)));
    let (_, output) = site.check().await;
    let gateway = site.serve().await;
    let ready = gateway.readiness().await;
    let unavailable = ready["unavailable_sources"].as_array().unwrap();
    assert_eq!(unavailable.len(), UNUSABLE_OPTIONS.len(), "{output}");
    assert!(
        ready.to_string().contains("(did you mean `hmac-sha256`?)"),
        "{ready}"
    );
    let mut connection = Connection::to(gateway.ingress);
    for (number, (_, options, key, message)) in UNUSABLE_OPTIONS.iter().enumerate() {
        let mut source_problems = problems(&output, number);
        source_problems.retain(|problem| problem.contains(&format!("s-{number}.{key}: ")));
        let is_reported = matches!(source_problems[..], [one] if one.contains(" error: ") && one.contains(message));
        assert!(is_reported, "{options}: {:?}", problems(&output, number));
        let delivery = Signed::post(&format!("acme/s-{number}"), &[], "{}");
        let response = connection.send(&delivery).await;
        assert_eq!(response.status, 503, "{options}");
    }
}

#[tokio::test]
async fn an_invalid_value_of_an_inessential_option_fails_the_check_but_no_delivery() {
    // Each case has options for `hmac`, and whether `check` rejects them.
    let cases = [
        (
            "challenge = ''; answer = '{challenge}'; challenge_if = 'json:/state=s'",
            false,
        ),
        ("id = 'json:/id + json:/state'", true),
        ("type = 'json:/id+json:/state'", true),
        ("timestamp = 'json:/t|json:/u '", true),
        ("probe = 'get'", true),
    ];
    let site = site(cases.iter().map(|case| ("hmac", case.0)));
    let (is_good, output) = site.check().await;
    assert!(!is_good, "{output}");
    let gateway = site.serve().await;
    let mut connection = Connection::to(gateway.ingress);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let body = format!(r#"{{"id":"1","state":"s","t":{now}}}"#);
    let signature = sign::hmac_sha256_hex(SECRET, &[body.as_bytes()]);
    for (number, (options, is_rejected)) in cases.into_iter().enumerate() {
        let mut reported = problems(&output, number);
        reported.retain(|problem| problem.contains(".options."));
        assert_eq!(
            reported.len(),
            usize::from(is_rejected),
            "{options}: {output}"
        );
        let headers = [("X-Sig", signature.as_str())];
        let delivery = Signed::post(&format!("acme/s-{number}"), &headers, body.clone());
        let response = connection.send(&delivery).await;
        assert_eq!(response.status, 202, "{options}");
    }
}

#[tokio::test]
async fn tokens_and_their_times_may_be_in_one_of_several_locations() {
    let jwt = "algorithms = 'HS256'; token = 'header:X-A|header:X-B'; timestamp = 'claim:/iat|claim:/nbf'";
    let site = site([("token", "token = 'header:X-A|header:X-B'"), ("jwt", jwt)].into_iter());
    let (is_good, output) = site.check().await;
    assert!(is_good, "{output}");
    let gateway = site.serve().await;
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let claims = format!(r#"{{"nbf":{now},"exp":{}}}"#, now + 300);
    let signing_input =
        [r#"{"alg":"HS256"}"#, &claims].map(|part| BASE64URL_NOPAD.encode(part.as_bytes()));
    let signing_input = signing_input.join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let mac = BASE64URL_NOPAD.encode(hmac::sign(&key, signing_input.as_bytes()).as_ref());
    let mut connection = Connection::to(gateway.ingress);
    for (source, token) in [
        ("acme/s-0", SECRET),
        ("acme/s-1", &format!("{signing_input}.{mac}")),
    ] {
        let delivery = Signed::post(source, &[("X-B", token)], "{}");
        let response = connection.send(&delivery).await;
        assert_eq!(response.status, 202, "{source}");
    }
}

#[tokio::test]
async fn a_change_to_an_invalid_option_is_rejected_while_serving() {
    let config = setup::base_config() + &source("orders", "");
    let directory = setup::configured_directory(&config);
    let gateway = setup::serve(directory.path()).await;
    let bad_config =
        setup::base_config() + &source("orders", "options.signed = \"{timestamp}.{body}\"");
    std::fs::write(directory.path().join("hookgate.toml"), bad_config).unwrap();
    until("the change is refused", async || {
        let (_, ready) = hookgate_tests::admin::try_get(gateway.admin, "/readyz")
            .await
            .expect("a response");
        let ready: Value = serde_json::from_slice(&ready).unwrap_or_default();
        ready["refused_change"]
            .as_str()
            .is_some_and(|reason| reason.contains("timestamp is not set"))
    })
    .await;
    let order = setup::order("acme/orders", SECRET, "o-1", "c-1", "");
    gateway.assert_status(&order, 202).await;
}

#[tokio::test]
async fn a_source_with_all_kinds_of_options_is_tested_and_works() {
    let signed = "options.timestamp = \"header:X-Time\"\noptions.timestamp_unit = \"ms\"\n\
                  options.signed = \"{timestamp}:{header:X-Salt}:{body}\"\noptions.type = \"header:X-Kind\"";
    let config = setup::base_config() + &source("orders", signed);
    let directory = setup::configured_directory(&config);
    let (code, output) = check(directory.path()).await;
    assert_eq!(code, Some(0), "{output}");
    let gateway = setup::serve(directory.path()).await;
    let now = std::time::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_millis()
        .to_string();
    let body = "{\"id\":\"o-1\",\"customer\":\"c-1\"}";
    let signature = sign::hmac_sha256_hex(SECRET, &[now.as_bytes(), b":s1:", body.as_bytes()]);
    let headers = [
        ("X-Orders-Signature", signature.as_str()),
        ("X-Time", &now),
        ("X-Salt", "s1"),
        ("X-Kind", "order.paid"),
    ];
    let order = Signed::post("acme/orders", &headers, body.to_owned());
    gateway.assert_status(&order, 202).await;
}
