//! Follows the guide to writing plugins as a new user would, by running every command on the page in order.

use std::fs;
use std::path::Path;
use std::process::Output;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use tokio::process::Command;

use crate::setup::{self, code_blocks, port};

const GUIDE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides/plugins.md");

async fn run(block: &str, directory: &Path) -> Output {
    let binaries = gateway::built_path("hookgate");
    let binaries = binaries
        .parent()
        .expect("a directory")
        .canonicalize()
        .expect("it is there");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut shell = Command::new("bash");
    shell
        .args(["-eu", "-o", "pipefail", "-c", block])
        .env("PATH", format!("{}:{path}", binaries.display()))
        .env("CARGO_TARGET_DIR", setup::PLUGIN_CRATES)
        .current_dir(directory)
        .kill_on_drop(true);
    shell.output().await.expect("bash runs")
}

fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

/// Returns a configuration with listeners on these ports. Both `hookgate send` and the gateway read it.
fn config(ingress: u16, admin: u16) -> String {
    setup::base_config()
        .replace("directory = \"plugins\"\n", "")
        .replacen("127.0.0.1:0", &format!("127.0.0.1:{ingress}"), 1)
        .replacen("127.0.0.1:0", &format!("127.0.0.1:{admin}"), 1)
}

#[tokio::test]
async fn every_command_of_the_guide_works_and_ends_in_accepted_deliveries() {
    let page = fs::read_to_string(GUIDE).expect("the guide");
    // The rest of the page is reference material, not steps to follow.
    let guide = page
        .split("\n## What retries keep\n")
        .next()
        .unwrap_or_default();
    assert!(
        guide.lines().count() < 140 && guide.len() < page.len(),
        "the guide is longer than a page"
    );
    let temp_dir = setup::directory();
    let file = temp_dir.path().join("hookgate.toml");
    fs::write(file, config(port(), port())).expect("a configuration");
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let blocks = code_blocks(&page, "sh");
    assert_eq!(blocks.len(), 5, "{blocks:?}");
    for block in &blocks {
        if block.contains("hookgate send") {
            // The gateway picks up the change within a few seconds.
            until("the gateway has taken what was dropped in", || async {
                run(block, temp_dir.path()).await.status.success()
            })
            .await;
            continue;
        }
        let output = run(block, temp_dir.path()).await;
        assert!(output.status.success(), "{block}\n{}", output_text(&output));
    }
    let events = gateway.queued_events().await;
    for source in ["/shop/acme", "/shop/lighthouse"] {
        let is_from_source = |event: &serde_json::Value| event["attributes"]["ce-source"] == source;
        assert!(events.iter().any(is_from_source), "{source}: {events:?}");
    }
}
