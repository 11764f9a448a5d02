//! Tests the errors for mistakes in the configuration file and in the files and secrets that it refers to.

use hookgate_tests::gateway;
use hookgate_tests::site::Site;
use insta::assert_snapshot;

use super::{SECRET, output_of, said, told_of_one_source};
use crate::world;

/// Returns the output of `check` and `serve`, which both reject a malformed configuration.
async fn refused(config: &str) -> String {
    let directory = world::configured(config);
    let check = said(directory.path(), &["check"]).await;
    let serve = said(directory.path(), &["serve"]).await;
    check + &serve
}

#[tokio::test]
async fn text_that_is_not_toml_is_refused() {
    assert_snapshot!(refused("[server\nlisten = 127.0.0.1\n").await);
}

#[tokio::test]
async fn an_unknown_key_is_refused() {
    let config = world::head() + "\n[store]\npaht = \"data\"\n";
    assert_snapshot!(refused(&config).await);
}

#[tokio::test]
async fn a_missing_file_is_refused() {
    let directory = world::directory();
    let serve = said(directory.path(), &["serve", "--config", "other.toml"]).await;
    assert_snapshot!(serve);
}

#[tokio::test]
async fn a_configuration_in_an_environment_variable_is_checked_like_a_file() {
    let directory = world::configured("");
    let config = world::head() + &world::orders("acme", "good", "SECRET");
    let check = async |text: Option<&str>| {
        let mut command = gateway::command(directory.path());
        command.args(["check", "--config", "env:HOOKGATE_CONFIG"]);
        command.envs(text.map(|text| ("HOOKGATE_CONFIG", text)));
        output_of(command, directory.path()).await
    };
    let good = check(Some(&config)).await;
    let bad = check(Some(&config.replace("plugin =", "plugni ="))).await;
    assert_snapshot!(good + &bad + &check(None).await);
}

#[tokio::test]
async fn a_certificate_and_its_key_may_stand_in_environment_variables() {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let tls = "tls_certificate = \"env:CERTIFICATE\"\ntls_key = \"env:CERTIFICATE_KEY\"\n";
    let config = world::head().replace("[server]\n", &format!("[server]\n{tls}"));
    let directory = world::configured(&config);
    let check = async |key: Option<String>| {
        let mut command = gateway::command(directory.path());
        command.arg("check").env("CERTIFICATE", made.cert.pem());
        command.envs(key.map(|key| ("CERTIFICATE_KEY", key)));
        output_of(command, directory.path()).await
    };
    let good = check(Some(made.signing_key.serialize_pem())).await;
    assert_snapshot!(good + &check(None).await);
}

#[tokio::test]
async fn a_good_file_has_no_problems() {
    let directory = world::configured(&(world::head() + &world::orders("acme", "good", "SECRET")));
    assert_snapshot!(said(directory.path(), &["check"]).await);
}

/// Returns a configuration with one valid source, followed by `bad`.
fn beside_a_good_one(bad: &str) -> String {
    world::head() + &world::orders("acme", "good", "SECRET") + bad
}

#[tokio::test]
async fn an_unknown_plugin_stops_only_its_source() {
    let bad = world::orders("acme", "bad", "SECRET").replace("\"hmac\"", "\"hmca\"");
    assert_snapshot!(told_of_one_source(&world::configured(&beside_a_good_one(&bad))).await);
}

#[tokio::test]
async fn a_missing_secret_stops_only_its_source() {
    let bad = world::orders("acme", "bad", "MISSING");
    assert_snapshot!(told_of_one_source(&world::configured(&beside_a_good_one(&bad))).await);
}

#[tokio::test]
async fn a_short_key_stops_only_its_source() {
    let bad = world::orders("acme", "bad", "SHORT");
    assert_snapshot!(told_of_one_source(&world::configured(&beside_a_good_one(&bad))).await);
}

/// Covers mistakes from every loading stage: an unknown key, a value of the wrong type, a duplicate table, a missing
/// certificate, a store path inside a regular file, missing plugins and secrets, and invalid options.
#[tokio::test]
async fn every_problem_is_told_at_once_whatever_the_stage() {
    let tls = "tls_certificate = \"none.pem\"\ntls_key = \"none.key\"\nmax_body = \"2MiB\"\nmax_headers = \"many\"\n";
    let head = world::head().replace("[server]\n", &format!("[server]\n{tls}"));
    let sources = [
        "\n[store]\npath = \"file/below\"\npaht = \"data\"\n",
        &world::orders("acme", "unknown", "SECRET").replace("\"hmac\"", "\"hmca\""),
        &world::orders("acme", "unset", "NO_SUCH_VARIABLE"),
        &world::orders("acme", "option", "SECRET").replace("json:/id", "jsn:/id"),
        "\n[tenants.acme.sources.shape]\nplugin = \"hmac\"\nsecrets = [\"env:SECRET\"]\noptions.header = \"X-S\"\n",
        "\n[tenants.acme.sources.shape]\nordering = \"kye\"\n",
        &world::orders("acme", "good", "SECRET"),
    ];
    let directory = world::configured(&(head + &sources.concat()));
    std::fs::write(directory.path().join("file"), "").unwrap();
    assert_snapshot!(said(directory.path(), &["check"]).await);
}

#[tokio::test]
async fn a_mistake_among_the_plugins_limits_hides_no_sources_problem() {
    let sources = world::orders("acme", "unknown", "SECRET").replace("\"hmac\"", "\"hmca\"")
        + &world::orders("acme", "unset", "NO_SUCH_VARIABLE");
    let mut text = String::new();
    // With `fuel = 0`, the list of available plugins is unknown, but a misspelling of a shipped plugin's name is still
    // reported.
    for mistake in ["fuel = \"lots\"", "fuel = 0"] {
        let head = world::head().replace("[plugins]\n", &format!("[plugins]\n{mistake}\n"));
        let all = said(world::configured(&(head + &sources)).path(), &["check"]).await;
        let errors = all.lines().filter(|line| line.contains(": error: "));
        text.extend(errors.flat_map(|line| [line, "\n"]).chain(["\n"]));
    }
    assert_snapshot!(text);
}

#[tokio::test]
async fn more_mistakes_than_are_told_are_said_to_be_there() {
    for (mistakes, is_cut) in [(50, false), (51, true)] {
        let keys = (0..mistakes).map(|number| format!("key{number} = 1\n"));
        let config = ["[store]\n".to_owned()]
            .into_iter()
            .chain(keys)
            .collect::<String>();
        let text = said(world::configured(&config).path(), &["check", "--offline"]).await;
        assert_eq!(text.matches("unknown key").count(), 50, "{text}");
        assert_eq!(
            text.contains("more than 50 invalid entries"),
            is_cut,
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_sample_that_its_plugin_fails_on_is_warned_of() {
    // Verifying a token alone costs more fuel than this.
    let head = world::head().replace("[plugins]\n", "[plugins]\nfuel = 20000\n");
    let (secret, url) = (
        [("secret", SECRET.as_bytes())],
        "public_url = \"https://h.test/\"",
    );
    let site = Site::new(&head).and_then(|site| site.source("s", "messagebird", &secret, url));
    let (is_good, said) = site.check().await;
    let says = "warning: tenants.acme.sources.s: the plugin's sample would get 500: the plugin used up its fuel";
    assert!(is_good && said.contains(says), "{said}");
}

#[tokio::test]
async fn a_certificate_that_is_of_no_use_is_told_with_its_line() {
    let tls = "tls_certificate = \"none.pem\"\ntls_key = \"none.key\"\n";
    assert_snapshot!(
        refused(&world::head().replace("[server]\n", &format!("[server]\n{tls}"))).await
    );
}

#[tokio::test]
async fn check_tells_scripts_what_it_tells_people() {
    let directory = world::configured(&beside_a_good_one(&world::orders("acme", "bad", "SHORT")));
    let text = said(directory.path(), &["check", "--json"]).await;
    let json = text
        .split_once("--- standard output\n")
        .expect("an output")
        .1;
    let told: serde_json::Value = serde_json::from_str(json).expect("JSON");
    assert_eq!(told["ok"], false);
    let problems = told["problems"].as_array().expect("a list");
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
    assert_eq!(notes.count(), 1, "{told}");
}
