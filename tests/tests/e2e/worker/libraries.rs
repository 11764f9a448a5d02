//! Tests that applications built on the official libraries of GitHub, Stripe, Standard Webhooks and CloudEvents accept
//! the worker's requests. The applications are in `tests/applications`.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::worker::Worker;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::WorkerSite;
use crate::consume::ENVIRONMENT;

const APPLICATIONS_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/applications");

/// The value of the gateway's `SECRET` variable, with which the providers sign.
const PROVIDER_SECRET: &str = ENVIRONMENT[0].1;

const PADDED_SECRET: &str = "YSBzaWduaW5nIGtleSBvZiB0aGUgbGlicmFyeSB0ZXN0cw==";

/// A source that takes the event id from a header, so that Hookgate's id differs from the id in the body.
const CLOUDEVENTS_SOURCE: &str = r#"
[tenants.acme.sources.cloud]
plugin = "hmac"
secrets.secret = ["env:SECRET"]
options.header = "X-Signature"
options.id = "header:X-Id"
"#;
const CLOUDEVENT: &str =
    r#"{"specversion":"1.0","id":"body-1","source":"/shop","type":"order.paid","data":{}}"#;
const PROVIDER_ATTRIBUTES: &str = "body-1 /shop order.paid";
const HOOKGATE_ATTRIBUTES: &str = "header-1 /acme/cloud hmac.event";

#[derive(Debug, Clone, Copy)]
enum Language {
    JavaScript,
    Python,
}

const LANGUAGES: [Language; 2] = [Language::JavaScript, Language::Python];

impl Language {
    /// Returns a command that runs this language's application. `directory` receives the files that it needs.
    fn command(self, directory: &Path) -> Command {
        let installed = hookgate_backends::installed_path("applications")
            .expect("the applications' libraries are not installed: `make backends`");
        let (interpreter, script) = match self {
            Self::JavaScript => {
                // Node searches for packages only in the directories that contain the script.
                let script = directory.join("application.mjs");
                let original_script = Path::new(APPLICATIONS_DIRECTORY).join("application.mjs");
                std::fs::copy(original_script, &script).expect("a copy of the script");
                let packages = installed.join("node_modules");
                symlink(packages, directory.join("node_modules")).expect("a link to the packages");
                ("node".into(), script)
            }
            Self::Python => (
                installed.join("venv/bin/python"),
                Path::new(APPLICATIONS_DIRECTORY).join("application.py"),
            ),
        };
        let mut command = Command::new(interpreter);
        command.arg(script);
        command
    }
}

/// A running application and a worker that delivers to it. Both are killed when this value is dropped.
struct LibraryApp {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
    _worker: Worker,
}

impl LibraryApp {
    /// Starts the application for `library`, makes it the site's destination, and starts a worker.
    async fn start(site: &WorkerSite, language: Language, library: &str, secret: &str) -> Self {
        let mut process = language
            .command(site.path())
            .arg(library)
            .env("SECRET", secret)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the application starts");
        let mut output = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let port = next_line(&mut output).await;
        let port = port.expect("the application prints its port");
        site.edit(&site.url, &format!("http://127.0.0.1:{port}/"));
        Self {
            process,
            output,
            _worker: site.worker("").await,
        }
    }

    /// Waits until the application accepts an event and the queue is empty. Returns the application's line for the event.
    async fn accepted(mut self, site: &WorkerSite) -> String {
        let line = next_line(&mut self.output).await;
        let line = line.unwrap_or_else(|| panic!("no event was accepted: {}", site.log()));
        site.until_drained().await;
        line
    }

    /// Waits until the worker logs a failed attempt with all of `details`, and checks that no event was accepted.
    async fn expect_rejection(mut self, site: &WorkerSite, details: &[&str]) {
        site.until_logged("an attempt failed").await;
        for detail in details {
            site.until_logged(detail).await;
        }
        self.process.kill().await.expect("the application ends");
        assert_eq!(next_line(&mut self.output).await, None);
    }
}

/// Returns the next line, or `None` if the output ends or the deadline passes.
async fn next_line(output: &mut Lines<BufReader<ChildStdout>>) -> Option<String> {
    let line = timeout(DEADLINE, output.next_line()).await.ok()?;
    line.expect("text")
}

fn add_destination_setting(site: &WorkerSite, setting: &str) {
    let section = "[destinations.effects]";
    site.edit(section, &format!("{section}\n{setting}"));
}

async fn deliver(site: &WorkerSite, signed: &Signed) {
    let response = site.consumed.gateway.send(signed).await;
    assert!(response.is_success(), "{response:?}");
}

/// The body's spacing and non-ASCII text would change if the JSON were encoded again, which would break the signature.
fn github_event() -> Signed {
    let body = r#"{ "action": "opened",  "issue": {"title": "Café"}, "repository": {"id": 7} }"#;
    sign::github("acme/github", PROVIDER_SECRET, "delivery-1", body)
}

fn stripe_event() -> Signed {
    let body = r#"{ "id": "evt_1",  "object": "event", "type": "invoice.paid", "data": {"object": {"id": "in_1"}} }"#;
    sign::stripe("acme/stripe", PROVIDER_SECRET, sign::now(), body)
}

/// Sends `event` through a source for `provider` to that provider's library, with `request = "original"`.
async fn forward_original(
    provider: &str,
    settings: &str,
    event: &Signed,
) -> (WorkerSite, LibraryApp) {
    let source = format!(
        "[tenants.acme.sources.{provider}]\nplugin = \"{provider}\"\nsecrets.secret = [\"env:SECRET\"]\n{settings}\n"
    );
    let site = WorkerSite::new(&source).await;
    add_destination_setting(&site, "request = \"original\"");
    deliver(&site, event).await;
    let application =
        LibraryApp::start(&site, Language::JavaScript, provider, PROVIDER_SECRET).await;
    (site, application)
}

#[tokio::test]
async fn the_github_library_verifies_an_original_request_with_a_kept_signature() {
    let (site, application) =
        forward_original("github", "keep_signature = true", &github_event()).await;
    assert_eq!(
        application.accepted(&site).await,
        "delivery-1 issues.opened"
    );
}

#[tokio::test]
async fn the_github_library_rejects_an_original_request_without_a_kept_signature() {
    let (site, application) = forward_original("github", "", &github_event()).await;
    let details = ["400 Bad Request", "headers missing: x-hub-signature-256"];
    application.expect_rejection(&site, &details).await;
}

#[tokio::test]
async fn the_stripe_library_verifies_an_original_request_with_a_kept_signature() {
    let (site, application) =
        forward_original("stripe", "keep_signature = true", &stripe_event()).await;
    assert_eq!(application.accepted(&site).await, "evt_1 invoice.paid");
}

#[tokio::test]
async fn the_stripe_library_rejects_an_original_request_without_a_kept_signature() {
    let (site, application) = forward_original("stripe", "", &stripe_event()).await;
    let details = ["401 Unauthorized", "No stripe-signature header"];
    application.expect_rejection(&site, &details).await;
}

/// Creates a site whose destination signs with `secret`, and queues the event `a0`.
async fn site_signing_with(secret: &str) -> WorkerSite {
    let site = WorkerSite::new("").await;
    site.write("signing.key", secret);
    site.consumed.accept(&["a0"]).await;
    site
}

/// Checks that `library` verifies an event in each language when it has the same secret text as the worker.
async fn assert_verified(languages: &[Language], library: &str, secret: &str) {
    for &language in languages {
        let site = site_signing_with(secret).await;
        let application = LibraryApp::start(&site, language, library, secret).await;
        assert_eq!(application.accepted(&site).await, "a0", "{language:?}");
    }
}

#[tokio::test]
async fn the_standard_webhooks_libraries_verify_with_a_whsec_secret() {
    let secret = format!("whsec_{PADDED_SECRET}");
    assert_verified(&LANGUAGES, "standard-webhooks", &secret).await;
}

#[tokio::test]
async fn the_standard_webhooks_libraries_verify_with_a_base64_secret() {
    assert_verified(&LANGUAGES, "standard-webhooks", PADDED_SECRET).await;
}

/// The libraries decode 32 hexadecimal digits as base64, which gives a key of 24 bytes.
#[tokio::test]
async fn the_standard_webhooks_libraries_verify_with_a_hexadecimal_secret() {
    let secret = "0123456789abcdef0123456789abcdef";
    assert_verified(&LANGUAGES, "standard-webhooks", secret).await;
}

/// The JavaScript library does not accept a secret that lacks its padding.
#[tokio::test]
async fn the_standard_webhooks_library_for_python_verifies_with_an_unpadded_secret() {
    let secret = PADDED_SECRET.trim_end_matches('=');
    assert_verified(&[Language::Python], "standard-webhooks", secret).await;
}

#[tokio::test]
async fn the_standard_webhooks_libraries_verify_with_a_base64_secret_as_a_raw_key() {
    assert_verified(&LANGUAGES, "standard-webhooks-raw", PADDED_SECRET).await;
}

#[tokio::test]
async fn the_standard_webhooks_libraries_reject_a_request_signed_with_another_secret() {
    for language in LANGUAGES {
        let site = site_signing_with("another-secret-of-the-tests").await;
        let application =
            LibraryApp::start(&site, language, "standard-webhooks", PADDED_SECRET).await;
        let details = ["401 Unauthorized", "No matching signature found"];
        application.expect_rejection(&site, &details).await;
    }
}

/// Sends a structured CloudEvent to a destination with `setting`. Returns the id, source and type that `library` reads.
async fn cloudevent_attributes(library: &str, setting: &str) -> String {
    let site = WorkerSite::new(CLOUDEVENTS_SOURCE).await;
    add_destination_setting(&site, setting);
    let signature = sign::hmac_sha256_hex(PROVIDER_SECRET, &[CLOUDEVENT.as_bytes()]);
    let headers = [
        ("Content-Type", "application/cloudevents+json"),
        ("X-Id", "header-1"),
        ("X-Signature", signature.as_str()),
    ];
    deliver(&site, &Signed::post("acme/cloud", &headers, CLOUDEVENT)).await;
    let application = LibraryApp::start(&site, Language::Python, library, "").await;
    application.accepted(&site).await
}

#[tokio::test]
async fn the_cloudevents_v1_api_reads_the_providers_attributes_by_default() {
    let attributes = cloudevent_attributes("cloudevents-v1", "").await;
    assert_eq!(attributes, PROVIDER_ATTRIBUTES);
}

#[tokio::test]
async fn the_cloudevents_core_api_reads_hookgates_attributes_by_default() {
    let attributes = cloudevent_attributes("cloudevents-core", "").await;
    assert_eq!(attributes, HOOKGATE_ATTRIBUTES);
}

#[tokio::test]
async fn both_cloudevents_apis_read_hookgates_attributes_from_a_wrapped_event() {
    for library in ["cloudevents-v1", "cloudevents-core"] {
        let attributes = cloudevent_attributes(library, "wrap_cloudevents = true").await;
        assert_eq!(attributes, HOOKGATE_ATTRIBUTES, "{library}");
    }
}
