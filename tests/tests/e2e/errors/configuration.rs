//! Tests the errors for mistakes in the configuration file and in the files and secrets that it refers to.

use hookgate_tests::gateway;
use hookgate_tests::site::Site;
use insta::assert_snapshot;

use super::{SECRET, bad_source_transcript, output_of, start_gateway, transcript};
use crate::setup;

/// Returns the output of `check` and `serve`, which both reject a malformed configuration.
async fn failure_transcript(config: &str) -> String {
    let directory = setup::configured_directory(config);
    let check = transcript(directory.path(), &["check"]).await;
    let serve = transcript(directory.path(), &["serve"]).await;
    check + &serve
}

#[tokio::test]
async fn text_that_is_not_toml_is_rejected() {
    assert_snapshot!(failure_transcript("[server\nlisten = 127.0.0.1\n").await);
}

#[tokio::test]
async fn an_unknown_key_is_rejected() {
    let config = setup::base_config() + "\n[store]\npaht = \"data\"\n";
    assert_snapshot!(failure_transcript(&config).await);
}

#[tokio::test]
async fn a_missing_file_is_rejected() {
    let directory = setup::directory();
    let serve = transcript(directory.path(), &["serve", "--config", "other.toml"]).await;
    assert_snapshot!(serve);
}

#[tokio::test]
async fn a_configuration_in_an_environment_variable_is_checked_like_a_file() {
    let directory = setup::configured_directory("");
    let config = setup::base_config() + &setup::orders_source("acme", "good", "SECRET");
    let run_check = async |text: Option<&str>| {
        let mut command = gateway::command(directory.path());
        command.args(["check", "--config", "env:HOOKGATE_CONFIG"]);
        command.envs(text.map(|text| ("HOOKGATE_CONFIG", text)));
        output_of(command, directory.path()).await
    };
    let valid_output = run_check(Some(&config)).await;
    let invalid_output = run_check(Some(&config.replace("plugin =", "plugni ="))).await;
    assert_snapshot!(valid_output + &invalid_output + &run_check(None).await);
}

#[tokio::test]
async fn a_certificate_and_its_key_may_be_in_environment_variables() {
    let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let tls = "tls_certificate = \"env:CERTIFICATE\"\ntls_key = \"env:CERTIFICATE_KEY\"\n";
    let config = setup::base_config().replace("[server]\n", &format!("[server]\n{tls}"));
    let directory = setup::configured_directory(&config);
    let check = async |key: Option<String>| {
        let mut command = gateway::command(directory.path());
        command
            .arg("check")
            .env("CERTIFICATE", certified_key.cert.pem());
        command.envs(key.map(|key| ("CERTIFICATE_KEY", key)));
        output_of(command, directory.path()).await
    };
    let valid_output = check(Some(certified_key.signing_key.serialize_pem())).await;
    assert_snapshot!(valid_output + &check(None).await);
}

#[tokio::test]
async fn a_good_file_has_no_problems() {
    let directory = setup::configured_directory(
        &(setup::base_config() + &setup::orders_source("acme", "good", "SECRET")),
    );
    assert_snapshot!(transcript(directory.path(), &["check"]).await);
}

/// Returns a configuration with one valid source, followed by `bad`.
fn with_valid_source(bad: &str) -> String {
    setup::base_config() + &setup::orders_source("acme", "good", "SECRET") + bad
}

#[tokio::test]
async fn an_unknown_plugin_stops_only_its_source() {
    let bad_source = setup::orders_source("acme", "bad", "SECRET").replace("\"hmac\"", "\"hmca\"");
    assert_snapshot!(
        bad_source_transcript(&setup::configured_directory(&with_valid_source(
            &bad_source
        )))
        .await
    );
}

#[tokio::test]
async fn a_missing_secret_stops_only_its_source() {
    let bad_source = setup::orders_source("acme", "bad", "MISSING");
    assert_snapshot!(
        bad_source_transcript(&setup::configured_directory(&with_valid_source(
            &bad_source
        )))
        .await
    );
}

#[tokio::test]
async fn a_short_key_stops_only_its_source() {
    let bad_source = setup::orders_source("acme", "bad", "SHORT");
    assert_snapshot!(
        bad_source_transcript(&setup::configured_directory(&with_valid_source(
            &bad_source
        )))
        .await
    );
}

/// Covers mistakes from every loading stage: an unknown key, a value of the wrong type, a duplicate table, a missing
/// certificate, a store path inside a regular file, missing plugins and secrets, and invalid options.
#[tokio::test]
async fn every_problem_is_reported_at_once_whatever_the_stage() {
    let tls = "tls_certificate = \"none.pem\"\ntls_key = \"none.key\"\nmax_body = \"2MiB\"\nmax_headers = \"many\"\n";
    let head = setup::base_config().replace("[server]\n", &format!("[server]\n{tls}"));
    let sources = [
        "\n[store]\npath = \"file/below\"\npaht = \"data\"\n",
        &setup::orders_source("acme", "unknown", "SECRET").replace("\"hmac\"", "\"hmca\""),
        &setup::orders_source("acme", "unset", "NO_SUCH_VARIABLE"),
        &setup::orders_source("acme", "option", "SECRET").replace("json:/id", "jsn:/id"),
        "\n[tenants.acme.sources.shape]\nplugin = \"hmac\"\nsecrets = [\"env:SECRET\"]\noptions.header = \"X-S\"\n",
        "\n[tenants.acme.sources.shape]\nordering = \"kye\"\n",
        &setup::orders_source("acme", "good", "SECRET"),
    ];
    let directory = setup::configured_directory(&(head + &sources.concat()));
    std::fs::write(directory.path().join("file"), "").unwrap();
    assert_snapshot!(transcript(directory.path(), &["check"]).await);
}

#[tokio::test]
async fn an_invalid_plugin_limit_does_not_hide_source_errors() {
    let sources = setup::orders_source("acme", "unknown", "SECRET").replace("\"hmac\"", "\"hmca\"")
        + &setup::orders_source("acme", "unset", "NO_SUCH_VARIABLE");
    let mut text = String::new();
    // With `fuel = 0`, the list of available plugins is unknown, but a misspelling of a shipped plugin's name is still
    // reported.
    for mistake in ["fuel = \"lots\"", "fuel = 0"] {
        let head = setup::base_config().replace("[plugins]\n", &format!("[plugins]\n{mistake}\n"));
        let check_output = transcript(
            setup::configured_directory(&(head + &sources)).path(),
            &["check"],
        )
        .await;
        let errors = check_output
            .lines()
            .filter(|line| line.contains(": error: "));
        text.extend(errors.flat_map(|line| [line, "\n"]).chain(["\n"]));
    }
    assert_snapshot!(text);
}

#[tokio::test]
async fn a_truncated_list_of_errors_mentions_the_rest() {
    for (mistakes, is_cut) in [(50, false), (51, true)] {
        let keys = (0..mistakes).map(|number| format!("key{number} = 1\n"));
        let config = ["[store]\n".to_owned()]
            .into_iter()
            .chain(keys)
            .collect::<String>();
        let text = transcript(
            setup::configured_directory(&config).path(),
            &["check", "--offline"],
        )
        .await;
        assert_eq!(text.matches("unknown key").count(), 50, "{text}");
        assert_eq!(
            text.contains("more than 50 invalid entries"),
            is_cut,
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_sample_that_fails_in_its_plugin_causes_a_warning() {
    // Verifying a token alone costs more fuel than this.
    let head = setup::base_config().replace("[plugins]\n", "[plugins]\nfuel = 20000\n");
    let secret = [("secret", SECRET.as_bytes())];
    let url = "public_url = \"https://h.test/\"";
    let site = Site::new(&head).source("s", "messagebird", &secret, url);
    let (is_good, output) = site.check().await;
    let message = "warning: tenants.acme.sources.s: the plugin's sample would get 500: the plugin used up its fuel";
    assert!(is_good && output.contains(message), "{output}");
}

#[tokio::test]
async fn an_unusable_certificate_is_reported_with_its_line() {
    let tls = "tls_certificate = \"none.pem\"\ntls_key = \"none.key\"\n";
    assert_snapshot!(
        failure_transcript(
            &setup::base_config().replace("[server]\n", &format!("[server]\n{tls}"))
        )
        .await
    );
}

#[tokio::test]
async fn check_reports_the_same_in_json_and_text() {
    let directory = setup::configured_directory(&with_valid_source(&setup::orders_source(
        "acme", "bad", "SHORT",
    )));
    let text = transcript(directory.path(), &["check", "--json"]).await;
    let json = text
        .split_once("--- standard output\n")
        .expect("an output")
        .1;
    let report: serde_json::Value = serde_json::from_str(json).expect("JSON");
    assert_eq!(report["ok"], false);
    let problems = report["problems"].as_array().expect("a list");
    let error = &problems[0];
    assert_eq!(error["severity"], "error");
    assert_eq!(error["path"], "tenants.acme.sources.bad.secrets.secret");
    assert!(
        error["line"].is_u64() && error["hint"].is_string(),
        "{error}"
    );
    let notes = problems
        .iter()
        .filter(|problem| problem["severity"] == "note");
    assert_eq!(notes.count(), 1, "{report}");
}

#[tokio::test]
async fn a_setting_that_fails_for_some_events_fails_the_check_but_not_the_start() {
    let server = "[server]\nforwarded_header = 'x-forwarded-for'\n";
    let config = setup::base_config().replace("[server]\n", server)
        + &setup::orders_source("acme", "orders", "SECRET")
        + "public_url = 'example.com/in/acme/orders'\noptions.type = 'jsn:/type'\n\
           [destinations.app]\nurl = 'http://user:password@localhost:9/'\nallow_private = true\nheaders.x-key = 'env:KEY'\n\
           [[routes]]\nto = ['app']\n\
           [[routes]]\nsource = 'orders, refunds'\nto = ['app']\n\
           [[routes]]\ntype = 'hookgate.nothing'\nto = ['app']\n\
           [[routes]]\nwhen = 'body.test'\nto = []\n";
    let directory = setup::configured_directory(&config);
    let report = transcript(directory.path(), &["check"]).await;
    assert!(!report.contains("warning:"), "{report}");
    assert_snapshot!(report);
    start_gateway(directory.path()).await;
}
