//! Tests that every error from the real binary is a single message that says what to do.
//!
//! The snapshots contain the complete output, except for the parts that vary between machines and runs. Regenerate them
//! with `INSTA_UPDATE=always make test`.

mod backends;
mod configuration;
mod database;
mod disk;
mod first;
mod plugins;
mod running;

use std::fmt::Write as _;
use std::path::Path;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::Connection;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

use crate::setup::{self, SECRET};

/// The environment variables of every gateway in these tests.
const ENVIRONMENT: [(&str, &str); 5] = [
    ("SECRET", SECRET),
    ("SHORT", "0123456789"),
    ("AWS_ACCESS_KEY_ID", "123456789012"),
    ("AWS_SECRET_ACCESS_KEY", "known to no stand-in"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

/// Runs a `hookgate` command and returns a transcript with the command line, the exit code and all output.
async fn transcript(directory: &Path, arguments: &[&str]) -> String {
    let mut command = gateway::command(directory);
    command.args(arguments);
    let line = format!("$ hookgate {}\n", arguments.join(" "));
    line + &output_of(command, directory).await
}

async fn output_of(mut command: Command, directory: &Path) -> String {
    command.env_remove("RUST_LOG").envs(ENVIRONMENT);
    let output = timeout(DEADLINE, command.output()).await;
    let output = output
        .expect("the command ends by itself")
        .expect("the binary runs; `make build` makes it");
    let code = output
        .status
        .code()
        .map_or("none".into(), |code| code.to_string());
    let mut text = format!("exit code {code}\n");
    for (name, bytes) in [("output", output.stdout), ("error", output.stderr)] {
        if !bytes.is_empty() {
            let _ = write!(
                text,
                "--- standard {name}\n{}",
                String::from_utf8_lossy(&bytes)
            );
        }
    }
    normalize_output(&text, directory)
}

/// Removes machine-specific paths, timestamps and delivery ids from `text`.
fn normalize_output(text: &str, directory: &Path) -> String {
    let mut text = text.to_owned();
    let canonical = directory
        .canonicalize()
        .unwrap_or_else(|_| directory.to_owned());
    for (path, name) in [(directory, "DIR"), (&canonical, "DIR")] {
        text = text.replace(&path.display().to_string(), name);
    }
    let words = text.split(' ').map(|word| {
        let word_start = word.rfind('\n').map_or(0, |end| end + 1);
        let (lines, word) = word.split_at(word_start);
        let is_time = word.len() >= 20 && word.ends_with('Z') && word.as_bytes()[10] == b'T';
        let lines = if lines.starts_with("delivery=") {
            "delivery=ID\n"
        } else {
            lines
        };
        lines.to_owned() + if is_time { "TIME" } else { word }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Starts a gateway in `directory`.
async fn start_gateway(directory: &Path) -> Gateway {
    Gateway::serve(directory, &ENVIRONMENT).await
}

/// Stops a gateway and returns its exit status and its log.
async fn stop_transcript(gateway: Gateway, directory: &Path) -> String {
    let status = gateway.terminate().await.expect("the gateway ends");
    let log = std::fs::read_to_string(directory.join("log")).unwrap_or_default();
    format!(
        "serve: {status}\n--- log\n{}",
        normalize_output(&log, directory)
    )
}

/// Returns a transcript for a configuration with one broken source. It shows the output of `check`, and that `serve`
/// still serves the other source.
async fn bad_source_transcript(directory: &TempDir) -> String {
    let directory = directory.path();
    let mut text = transcript(directory, &["check"]).await;
    let gateway = start_gateway(directory).await;
    let mut connection = Connection::to(gateway.ingress);
    for (source, status) in [("bad", 503), ("good", 202)] {
        let order = setup::order(&format!("acme/{source}"), SECRET, "o-1", "c-1", "");
        let response = connection.send(&order).await;
        assert_eq!(response.status, status, "{source}: {response:?}");
        if status == 503 {
            assert!(response.retry_after.is_some(), "{response:?}");
        }
    }
    let (status, ready) = hookgate_tests::admin::try_get(gateway.admin, "/readyz")
        .await
        .expect("a response");
    let mut ready: serde_json::Value = serde_json::from_slice(&ready).expect("JSON");
    // Remove the `queue` field, because it contains a message's age, which varies.
    ready.as_object_mut().expect("an object").remove("queue");
    let ready = normalize_output(&ready.to_string(), directory);
    let _ = writeln!(text, "/readyz {status} {ready}");
    text + &stop_transcript(gateway, directory).await
}
