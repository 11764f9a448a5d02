//! Tests manually requested redeliveries, and secrets that are rotated while the provider is still retrying.

use std::fs;

use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Response;
use hookgate_tests::site::Site;

use super::{github, messages};
use crate::setup;

const OLD_SECRET: &str = "the-old-secret-0123456789";
const NEW_SECRET: &str = "the-new-secret-0123456789";
const BODY: &str = r#"{"zen":"x"}"#;

/// Creates a site that checks for configuration changes every 100 ms.
fn site_with_config_watch() -> Site {
    Site::new(&(setup::base_config() + "watch = \"100ms\"\n"))
}

async fn send(gateway: &Gateway, source: &str, id: &str, key: &str) -> Response {
    gateway.send(&github(source, key, id, BODY)).await
}

/// From bytedance/deer-flow#4274 and devops-thiago/ThrillhouseBot#89: a redelivery reuses the original id and was
/// dropped as a duplicate.
#[tokio::test]
async fn a_redelivery_is_reported_as_a_duplicate_or_sent_again_on_request() {
    let secret = [("secret", OLD_SECRET.as_bytes())];
    let lines = "redelivery = \"forward\"\nredelivery_after = \"1s\"";
    let site = site_with_config_watch().source("plain", "github", &secret, "");
    let site = site.source("again", "github", &secret, lines);
    let gateway = site.serve().await;
    for source in ["plain", "again"] {
        let first_response = send(&gateway, source, "d1", OLD_SECRET).await;
        assert_eq!(
            (first_response.status, first_response.duplicate),
            (202, false),
            "{source}"
        );
    }
    until("a redelivery is sent again after a second", || async {
        let response = send(&gateway, "again", "d1", OLD_SECRET).await;
        assert!(response.is_success(), "{response:?}");
        messages(&gateway, "again").await.len() == 2
    })
    .await;
    let duplicate_response = send(&gateway, "plain", "d1", OLD_SECRET).await;
    assert!(
        duplicate_response.is_success() && duplicate_response.duplicate,
        "{duplicate_response:?}"
    );
    assert_eq!(messages(&gateway, "plain").await.len(), 1);
    let queued = messages(&gateway, "again").await;
    let ids = queued
        .iter()
        .map(|message| message["attributes"]["ce-id"].as_str());
    let ids: Vec<_> = ids.collect();
    assert_eq!(ids[0], ids[1], "{queued:?}");
    assert_ne!(queued[0]["deduplication_id"], queued[1]["deduplication_id"]);
    gateway.terminate().await.unwrap();
}

/// Applies `change` and waits until the gateway counts one more reload with this `result`.
async fn reload(gateway: &Gateway, result: &str, change: impl FnOnce()) {
    let reloads_before = gateway.reload_count(result).await;
    change();
    until(result, || async {
        gateway.reload_count(result).await > reloads_before
    })
    .await;
}

/// From TabaPay's documentation at Hookdeck (both secrets sign for 48 hours). The source has the old secret, then both,
/// then the new one.
#[tokio::test]
async fn no_delivery_is_rejected_while_a_secret_is_rotated() {
    let secret = [("secret", OLD_SECRET.as_bytes())];
    let site = site_with_config_watch().source("rot", "github", &secret, "");
    let gateway = site.serve().await;
    let new_secret_file = site.path().join("rot.secret.1.key");
    fs::write(&new_secret_file, NEW_SECRET).unwrap();
    let files = |files: &str| {
        let config = site.config().replace("[\"file:rot.secret.0.key\"]", files);
        assert_ne!(config, site.config());
        site.rewrite(&config);
    };
    reload(&gateway, "taken", || {
        files("[\"file:rot.secret.1.key\", \"file:rot.secret.0.key\"]");
    })
    .await;
    let statuses = [
        send(&gateway, "rot", "r1", OLD_SECRET).await.status,
        send(&gateway, "rot", "r2", NEW_SECRET).await.status,
    ];
    assert_eq!(statuses, [202, 202], "both are configured");
    let retry = send(&gateway, "rot", "r1", NEW_SECRET).await;
    assert!(retry.duplicate, "the same event, signed again: {retry:?}");
    reload(&gateway, "taken", || files("[\"file:rot.secret.1.key\"]")).await;
    let old = send(&gateway, "rot", "r3", OLD_SECRET).await;
    assert_eq!(old.status, 401, "the old secret was taken away");
    reload(&gateway, "refused", || {
        fs::write(&new_secret_file, "").unwrap();
    })
    .await;
    let response = send(&gateway, "rot", "r4", NEW_SECRET).await;
    assert_eq!(
        response.status, 202,
        "an emptied file leaves the key of before"
    );
    gateway.terminate().await.unwrap();
}
