//! Runs the example consumers from `docs/guides/consuming.md` against the embedded queue and the AWS emulator.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::built_path;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use tokio::process::Command;

use super::python::{command, python, require_installed, run};
use super::{QueueSite, SECRET};

const PYTHON_CONSUMER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/guides/consumers/consume.py"
);
const TYPESCRIPT_CONSUMER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/guides/consumers/consume.mts"
);
const RUST_CONSUMER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../crates/deliver/consumer/examples/sdk.rs"
);

/// The configuration of a source that accepts arbitrary bytes as the body.
const BINARY_SOURCE_CONFIG: &str = "[tenants.acme.sources.bytes]\nplugin = \"hmac\"\nsecrets.secret = [\"env:SECRET\"]\n\
    options.header = \"X-Signature\"\noptions.id = \"header:X-Id\"\n";

/// Runs a consumer on each queue until the queue is empty, and checks that each key's events arrive in order. Returns
/// the consumer's output.
async fn run_consumer(program: &Path, arguments: &[&str]) -> Vec<String> {
    let mut printed = Vec::new();
    for consumed in [
        QueueSite::start(BINARY_SOURCE_CONFIG).await,
        QueueSite::on_sqs(BINARY_SOURCE_CONFIG).await,
    ] {
        consumed.accept(&["a1", "b1", "a2"]).await;
        for (id, body) in [("binary", &b"a\xffz"[..]), ("empty", b"")] {
            let signature = sign::hmac_sha256_hex(SECRET, &[body]);
            let signed = Signed::post(
                "acme/bytes",
                &[("X-Signature", &signature), ("X-Id", id)],
                body,
            );
            consumed.gateway.assert_status(&signed, 202).await;
        }
        let child = command(&consumed, program, arguments)
            .stdout(Stdio::piped())
            .spawn();
        let mut child = child.unwrap_or_else(|error| panic!("{}: {error}", program.display()));
        let queue = consumed.consumer();
        until("every event is consumed", async || {
            queue.depth().await == (0, 0)
        })
        .await;
        child.start_kill().expect("it still runs");
        let output = child.wait_with_output().await.expect("it ends");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let [a1, a2, b1] = ["a1", "a2", "b1"].map(|id| text.find(&format!(r#""id":"{id}""#)));
        assert!(a1.is_some() && a1 < a2 && b1.is_some(), "{text}");
        printed.push(text);
    }
    printed
}

/// Checks that an example consumer is short and prints each event once, with its body decoded.
async fn assert_documented_behavior(source: &str, program: &Path, arguments: &[&str]) {
    let lines = std::fs::read_to_string(source)
        .expect(source)
        .lines()
        .count();
    assert!(lines < 60, "{source} has {lines} lines");
    for output in run_consumer(program, arguments).await {
        assert_eq!(output.lines().count(), 5, "{output}");
        assert_contains(&output, " hmac.event 3 a\u{fffd}z\n");
        assert_contains(&output, " hmac.event 0 \n");
    }
}

#[tokio::test]
async fn the_consumer_in_python_works_as_documented() {
    assert_documented_behavior(PYTHON_CONSUMER, &python(), &["-X", "utf8", PYTHON_CONSUMER]).await;
}

#[tokio::test]
async fn the_consumer_in_rust_works_as_documented() {
    assert_documented_behavior(RUST_CONSUMER, &built_path("examples/sdk"), &[]).await;
}

#[tokio::test]
async fn the_consumer_on_the_library_handles_each_order_once() {
    for output in run_consumer(&built_path("examples/consume"), &[]).await {
        assert_eq!(
            output.matches("\"received an order\"").count(),
            3,
            "{output}"
        );
    }
}

/// Copies the TypeScript consumer next to the installed `node_modules`, so that Node finds its packages.
pub fn typescript(name: &str) -> (PathBuf, String) {
    let packages = require_installed("node/node_modules");
    let sibling_path = packages.with_file_name(name);
    std::fs::copy(TYPESCRIPT_CONSUMER, &sibling_path).expect("a copy");
    (packages, sibling_path.display().to_string())
}

#[tokio::test]
async fn the_consumer_in_typescript_type_checks_and_works_as_documented() {
    let (packages, consumer) = typescript("consume.mts");
    let check_output = Command::new("node")
        .arg(packages.join("typescript/bin/tsc"))
        .args("--noEmit --strict --skipLibCheck --target es2022 --types node".split(' '))
        .args("--module nodenext --moduleResolution nodenext".split(' '))
        .arg(&consumer)
        .current_dir(packages.parent().expect("a directory"))
        .output()
        .await
        .expect("node runs");
    let output = String::from_utf8_lossy(&check_output.stdout).into_owned();
    assert!(check_output.status.success(), "{output}");
    let loader = packages.join("tsx/dist/loader.mjs");
    let loader = format!("file://{}", loader.display());
    assert_documented_behavior(
        TYPESCRIPT_CONSUMER,
        Path::new("node"),
        &["--import", &loader, &consumer],
    )
    .await;
}

#[tokio::test]
async fn the_aws_cli_receives_and_deletes_a_message() {
    let queue_site = QueueSite::start("").await;
    assert_eq!(queue_site.deliver("a1", "ann").await, 202);
    let python = python();
    let aws = require_installed("venv/bin/aws");
    let aws = aws.display().to_string();
    let endpoint = format!("http://{}", queue_site.queue());
    let url = format!("{endpoint}/000000000000/events.fifo");
    let sqs = async |arguments: &[&str]| {
        let endpoint_flags = ["--endpoint-url", &endpoint, "--queue-url", &url];
        let all_arguments = [
            &[&aws, "sqs", arguments[0]][..],
            &endpoint_flags,
            &arguments[1..],
        ]
        .concat();
        run(&queue_site, &python, &all_arguments).await
    };
    let names = ["--message-attribute-names", "All"];
    let received = sqs(&[&["receive-message"][..], &names].concat()).await;
    let received: serde_json::Value = serde_json::from_str(&received).expect("JSON");
    let message = &received["Messages"][0];
    assert_eq!(message["MessageAttributes"]["ce-id"]["StringValue"], "a1");
    let receipt = message["ReceiptHandle"].as_str().expect("a receipt");
    sqs(&["delete-message", "--receipt-handle", receipt]).await;
    let remaining_events = queue_site.gateway.events().await;
    assert!(remaining_events.expect("the queue's events").is_empty());
}
