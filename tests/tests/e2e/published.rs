//! Sends published example signatures, and new signatures with the current time, over HTTP to the real binary.

use std::path::Path;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Connection;
use hookgate_tests::published::{self, Published};

use crate::setup;

/// Formats a path as a TOML string.
fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.display())
}

/// Returns a gateway with one source for each published signature of every plugin.
async fn gateway(directory: &Path) -> (Gateway, Vec<Published>) {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins");
    let mut all_vectors = Vec::new();
    for plugin in published::plugins(&sources).expect("the plugins' directories") {
        let vectors = published::load(&sources, &plugin, &directory.join("secrets"));
        all_vectors.extend(vectors.expect("the plugin's vectors"));
    }
    let config: String = all_vectors
        .iter()
        .map(|published| published.config.clone() + "\n")
        .collect();
    let plugins = gateway::plugins_directory()
        .canonicalize()
        .expect("the built plugins");
    let head = setup::base_config().replace("\"plugins\"", &quoted(&plugins));
    std::fs::write(directory.join("hookgate.toml"), head + &config).expect("a configuration");
    let gateway = Gateway::start(directory, &[]).await;
    (
        gateway.unwrap_or_else(|error| panic!("no start: {error}")),
        all_vectors,
    )
}

#[tokio::test]
async fn published_signatures_are_handled_over_http_as_published() {
    let directory = setup::directory();
    let (gateway, all) = gateway(directory.path()).await;
    assert!(all.len() >= 62, "{} signatures", all.len());
    let mut connection = Connection::to(gateway.ingress);
    let mut accepted_count = 0;
    let mut failures = Vec::new();
    for (n, published) in all.iter().enumerate() {
        let response = connection.send(&published.delivery).await;
        if !published.is_expected(&response) {
            let title = &published.title;
            let valid = published.valid;
            failures.push(format!("{n} {title} {valid}: {response:?}"));
        }
        accepted_count +=
            usize::from(published.is_event && response.is_success() && !response.duplicate);
    }
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(gateway.queued_events().await.len(), accepted_count);
}
