//! Tests that files from earlier releases still work: stored data opens without loss, configurations and plugins load,
//! and crates build.
//!
//! `tests/compatibility/` contains the files that each release's own binaries wrote. This file tests the fixtures of
//! 0.1.0.

mod deployment;
mod dynamodb_items;
mod kills;
pub mod migration;
mod old_keys;
mod openapi;
mod record;
mod remote_store;
mod single;
mod sqs_messages;
mod surface;
mod upgrade;
mod worker_file;

use std::path::{Path, PathBuf};
use std::process::Output;

use data_encoding::BASE64;
use hookgate_tests::gateway::{Gateway, command};
use hookgate_tests::provider::{Connection, Signed};
use serde_json::Value;
use tempfile::TempDir;

use crate::setup;

pub const RELEASE_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/compatibility/0.1.0");

/// Copies a directory recursively.
pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("what the release left") {
        let entry = entry.expect("an entry");
        let target_path = to.join(entry.file_name());
        if entry.file_type().expect("its type").is_dir() {
            copy(&entry.path(), &target_path);
        } else {
            std::fs::copy(entry.path(), target_path).expect("a copy");
        }
    }
}

/// Returns a temporary copy of the release's fixtures, which a test may modify. The changelog's upgrade steps are applied.
fn copy_release_fixtures() -> (TempDir, PathBuf) {
    let directory = setup::directory();
    let release = directory.path().join("release");
    copy(Path::new(RELEASE_DIRECTORY), &release);
    for (file, source, line) in [
        ("hookgate.toml", "plain", "repeat = 'duplicate'"),
        ("configurations/aws.toml", "github", "overload = 'reject'"),
    ] {
        let text = std::fs::read_to_string(release.join(file)).expect("a configuration");
        let header = format!("[tenants.acme.sources.{source}]\n");
        let upgraded = text.replace(&header, &format!("{header}{line}\n"));
        std::fs::write(release.join(file), upgraded).expect("a file");
    }
    (directory, release)
}

fn read(file: &Path) -> Vec<Value> {
    let text = std::fs::read(file).expect("what the release left");
    serde_json::from_slice(&text).expect("a list")
}

/// Returns whether every field of `before` is unchanged in `now`. Newer gateways may add fields.
fn has_fields(now: &Value, before: &Value) -> bool {
    let mut fields = before.as_object().into_iter().flatten();
    fields.all(|(name, value)| now[name] == *value)
}

/// Checks that a gateway has the messages and claims that `fixtures` lists, followed by `added` other messages.
async fn assert_intact(gateway: &Gateway, fixtures: &Path, added: usize) {
    let events = read(&fixtures.join("events.json"));
    let deliveries = read(&fixtures.join("deliveries.json"));
    let now = gateway.queued_events().await;
    assert_eq!(now.len(), events.len() + added);
    for (now, before) in now.iter().zip(&events) {
        assert!(has_fields(now, before), "{now}\nwas {before}");
    }
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let bytes = |value: &Value| BASE64.decode(text(value).as_bytes()).expect("base64");
    let mut provider = Connection::to(gateway.ingress);
    for delivery in &deliveries {
        let headers = delivery["headers"].as_array().into_iter().flatten();
        let signed = Signed {
            method: text(&delivery["method"]),
            target: text(&delivery["target"]),
            headers: headers
                .map(|pair| (text(&pair[0]), text(&pair[1])))
                .collect(),
            body: bytes(&delivery["body"]).into(),
        };
        let response = provider.send(&signed).await;
        let first_response_body = bytes(&delivery["answer"]["body"]);
        assert_eq!(
            (response.status, response.duplicate),
            (200, true),
            "{delivery}"
        );
        assert_eq!(response.body, first_response_body, "{delivery}");
    }
}

async fn assert_opens_intact(left: &str) {
    let (_directory, release) = copy_release_fixtures();
    std::fs::rename(release.join(left).join("data"), release.join("data")).expect("a move");
    let gateway = Gateway::serve(&release, &[]).await;
    let now = gateway.queued_events().await;
    assert_intact(&gateway, &release.join(left), 0).await;
    gateway.terminate().await.expect("it ends");
    let gateway = Gateway::serve(&release, &[]).await;
    let queued_after = gateway.queued_events().await;
    assert_eq!(queued_after, now, "nothing came in twice, and nothing went");
    gateway.terminate().await.expect("it ends");
}

#[tokio::test]
async fn data_that_was_left_by_a_drain_opens_intact() {
    assert_opens_intact("drained").await;
}

#[tokio::test]
async fn data_that_was_left_by_a_kill_opens_intact() {
    assert_opens_intact("killed").await;
}

async fn run(directory: &Path, arguments: &[&str]) -> Output {
    let output = command(directory).args(arguments).output().await;
    output.expect("the gateway's program runs")
}

fn output_text(output: &Output) -> String {
    let combined_output = [&output.stdout[..], &output.stderr].concat();
    String::from_utf8_lossy(&combined_output).into_owned()
}

fn files(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    let mut names: Vec<_> = entries
        .map(|entry| entry.expect("a file").path().display().to_string())
        .collect();
    names.sort();
    names
}

#[tokio::test]
async fn configurations_with_every_key_are_accepted() {
    let (_directory, release) = copy_release_fixtures();
    let configurations = release.join("configurations");
    for file in files(&configurations) {
        let check_output = run(&configurations, &["check", "--offline", "--config", &file]).await;
        assert!(
            check_output.status.success(),
            "{file}: {}",
            output_text(&check_output)
        );
    }
    // The configuration that needs no external server must also start.
    let mut serve_command = command(&configurations);
    serve_command.args(["serve", "--config", "embedded.toml"]);
    Gateway::launch(serve_command, &configurations)
        .await
        .terminate()
        .await
        .expect("it ends");
}

#[tokio::test]
async fn plugins_and_a_crate_with_its_copy_of_the_sdk_work() {
    let (directory, release) = copy_release_fixtures();
    for file in files(&release.join("plugins")) {
        let inspect_output = run(&release, &["plugin", "inspect", &file]).await;
        assert!(
            inspect_output.status.success(),
            "{file}: {}",
            output_text(&inspect_output)
        );
    }
    let mut build_command = command(&release);
    build_command.args(["plugin", "build", "own-crate", "--out", "built"]);
    let build_output = build_command
        .env("CARGO_TARGET_DIR", setup::PLUGIN_CRATES)
        .output()
        .await;
    let build_output = build_output.expect("the gateway's program runs");
    assert!(
        build_output.status.success(),
        "{}",
        output_text(&build_output)
    );
    let vectors = ["--vectors", "own-crate/vectors.json"];
    let arguments = [&["plugin", "test", "built/own.wasm"][..], &vectors].concat();
    let test_output = run(&release, &arguments).await;
    assert!(
        test_output.status.success(),
        "{}",
        output_text(&test_output)
    );
    drop(directory);
}
