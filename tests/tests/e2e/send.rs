//! Tests `hookgate send` against a running gateway. Both are the real binary and use the same configuration.

use std::path::Path;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use tempfile::TempDir;

use crate::setup;

const SECRET: (&str, &str) = ("SEND_SECRET", "00112233445566778899aabbccddeeff");
const PUBLIC_KEY_VARIABLE: (&str, &str) = (
    "SEND_PUBLIC",
    "whpk_1SiA4o9hyqTCpIqC5V9HUakiiaeACeqfZTInDBbOir4=",
);

const SOURCES: &str = r#"
[tenants.acme.sources.shopify]
plugin = "shopify"
secrets.secret = ["env:SEND_SECRET"]

[tenants.acme.sources.slack]
plugin = "slack"
secrets.secret = ["env:SEND_SECRET"]

[tenants.acme.sources.standard]
plugin = "standard-webhooks"
secrets.secret = ["env:SEND_SECRET"]

[tenants.acme.sources.asymmetric]
plugin = "standard-webhooks"
secrets.public_key = ["env:SEND_PUBLIC"]

[tenants.acme.sources.twilio]
plugin = "twilio"
public_url = "https://hooks.example/twilio"
secrets.secret = ["env:SEND_SECRET"]
"#;

/// Creates a directory whose configuration has all the sources in `SOURCES`.
fn configured_directory() -> TempDir {
    setup::configured_directory(&(setup::base_config() + SOURCES))
}

/// Runs `hookgate send`. Returns whether it succeeded, and its combined standard output and standard error.
async fn send(directory: &Path, arguments: &[&str]) -> (bool, String) {
    let mut command = gateway::command(directory);
    command
        .arg("send")
        .args(arguments)
        .envs([SECRET, PUBLIC_KEY_VARIABLE]);
    let output = command.output().await.expect("the command");
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8(printed).expect("text");
    assert!(!printed.contains(SECRET.1), "{printed}");
    (output.status.success(), printed)
}

#[tokio::test]
async fn a_sent_sample_is_accepted_and_queued() {
    let directory = configured_directory();
    let gateway = Gateway::serve(directory.path(), &[SECRET, PUBLIC_KEY_VARIABLE]).await;
    let gateway_url = format!("http://{}", gateway.ingress);
    for source in ["shopify", "slack", "standard", "twilio"] {
        let path = format!("acme/{source}");
        let (good, output) = send(directory.path(), &[&path, "--to", &gateway_url]).await;
        assert!(good, "{source}: {output}");
        assert_contains(&output, "hookgate-delivery: ");
    }
    let send_twice_arguments = [
        "acme/shopify",
        "--to",
        &gateway_url,
        "--id",
        "one",
        "--count",
        "2",
    ];
    let (good, output) = send(directory.path(), &send_twice_arguments).await;
    assert!(good && output.contains("202 Accepted\n"), "{output}");
    assert_contains(&output, "hookgate-duplicate: true\n");
    assert_eq!(gateway.queued_events().await.len(), 5);
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn a_failure_to_send_is_reported_with_its_reason() {
    let directory = configured_directory();
    let unknown_source = ["acme/nobody"];
    let misspelt_arguments = ["acme/slakc"];
    let asymmetric = ["acme/asymmetric"];
    let by_public_key = [
        "acme/asymmetric",
        "--header",
        "webhook-signature: v1a,{signature:base64}",
    ];
    let no_address = ["acme/slack", "--to", "hooks.example"];
    let no_gateway = ["acme/slack", "--to", "http://127.0.0.1:1"];
    let cases: [(&[&str], &str); 6] = [
        (
            &unknown_source,
            "there is no source `acme/nobody`\nhint: sources: acme/asymmetric, acme/shopify, acme/slack, ",
        ),
        (&misspelt_arguments, "hint: did you mean `acme/slack`?"),
        (
            &asymmetric,
            "the source has no value for the secret `secret`",
        ),
        (&by_public_key, "only the provider has the private key"),
        (
            &no_address,
            "write it as http://HOST:PORT or https://HOST:PORT",
        ),
        (&no_gateway, "cannot reach the gateway at 127.0.0.1:1"),
    ];
    for (arguments, reason) in cases {
        let (good, output) = send(directory.path(), arguments).await;
        assert!(!good && output.contains(reason), "{arguments:?}: {output}");
    }
}

/// Writes a self-signed certificate and its key to files named after `name`. The certificate's host name is never
/// resolved.
fn certificate(directory: &Path, name: &str) {
    let certified_key = rcgen::generate_simple_self_signed(["hooks.example".to_owned()]);
    let certified_key = certified_key.expect("a certificate");
    let write = |end: &str, text: String| {
        let file = directory.join(format!("{name}{end}"));
        std::fs::write(file, text).expect("a file");
    };
    write(".pem", certified_key.cert.pem());
    write(".key", certified_key.signing_key.serialize_pem());
}

#[tokio::test]
async fn a_gateway_that_listens_with_tls_is_identified_by_the_certificate_of_its_configuration() {
    let directory = configured_directory();
    certificate(directory.path(), "own");
    certificate(directory.path(), "other");
    let file = directory.path().join("hookgate.toml");
    let config = std::fs::read_to_string(&file).unwrap();
    let tls = |name: &str| {
        let tls = format!("[server]\ntls_certificate = \"{name}.pem\"\ntls_key = \"{name}.key\"");
        std::fs::write(&file, config.replace("[server]", &tls)).unwrap();
    };
    tls("own");
    let gateway = Gateway::serve(directory.path(), &[SECRET, PUBLIC_KEY_VARIABLE]).await;
    let gateway_url = format!("https://{}", gateway.ingress);
    let (good, output) = send(directory.path(), &["acme/slack", "--to", &gateway_url]).await;
    assert!(good, "{output}");
    assert!(
        output.starts_with(&format!("POST {gateway_url}/in/acme/slack\n")),
        "{output}"
    );
    assert_eq!(gateway.queued_events().await.len(), 1);
    // Under a configuration with a different certificate, `send` does not trust this gateway and sends it no sample.
    let other_directory = configured_directory();
    for end in ["pem", "key"] {
        let name = format!("other.{end}");
        std::fs::copy(
            directory.path().join(&name),
            other_directory.path().join(&name),
        )
        .unwrap();
    }
    let file = other_directory.path().join("hookgate.toml");
    let tls = "[server]\ntls_certificate = \"other.pem\"\ntls_key = \"other.key\"";
    std::fs::write(&file, config.replace("[server]", tls)).unwrap();
    let (good, output) = send(
        other_directory.path(),
        &["acme/slack", "--to", &gateway_url],
    )
    .await;
    assert!(!good && output.contains("certificate"), "{output}");
    assert_eq!(gateway.queued_events().await.len(), 1);
}
