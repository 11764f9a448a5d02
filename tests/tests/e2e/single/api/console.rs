//! Runs the console's tests in Chromium. They are in `tests/console`, and start their own gateways.

use tokio::process::Command;

use super::*;

#[tokio::test]
async fn the_console_works_in_a_browser() {
    let output = Command::new("node")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/console/console.test.mjs"
        ))
        .env("CARGO_TARGET_DIR", gateway::plugins().parent().unwrap())
        .kill_on_drop(true)
        .output()
        .await
        .expect("Node.js is not installed: `make backends`");
    let text = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&text)
    );
}
