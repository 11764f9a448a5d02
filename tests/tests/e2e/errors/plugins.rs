//! Tests the errors for invalid plugin files and unusable plugin directories.

use std::fs;

use insta::assert_snapshot;
use tempfile::TempDir;

use super::{bad_source_transcript, transcript};
use crate::setup;

/// Creates a gateway directory in which `file` is the plugin that the source `acme/bad` uses.
fn with_plugin(file: &[u8]) -> TempDir {
    let good_source = setup::orders_source("acme", "good", "SECRET");
    let bad_source = setup::orders_source("acme", "bad", "SECRET").replace("\"hmac\"", "\"shop\"");
    let directory =
        setup::configured_directory(&(setup::base_config() + &good_source + &bad_source));
    fs::write(directory.path().join("plugins/shop.wasm"), file).expect("a file");
    directory
}

/// Returns a base configuration whose plugin directory is `plugins`.
fn config_with_plugin_directory(plugins: &str) -> String {
    setup::base_config().replace("\"plugins\"", &format!("{plugins:?}"))
}

#[tokio::test]
async fn a_plugin_with_foreign_imports_is_rejected_with_their_names() {
    let component = wat::parse_str(
        r#"(component
            (import "wasi:cli/environment@0.2.0" (instance
                (export "get-arguments" (func (result (list string))))))
            (import "wasi:sockets/tcp@0.2.0" (instance)))"#,
    );
    let directory = with_plugin(&component.unwrap());
    assert_snapshot!(bad_source_transcript(&directory).await);
}

#[tokio::test]
async fn a_truncated_plugin_is_rejected() {
    let component_bytes =
        wat::parse_str(r#"(component (core module (func (export "a-function"))))"#);
    let component_bytes = component_bytes.unwrap();
    assert_snapshot!(
        bad_source_transcript(&with_plugin(&component_bytes[..component_bytes.len() - 8])).await
    );
}

#[tokio::test]
async fn an_empty_plugin_file_is_rejected() {
    assert_snapshot!(bad_source_transcript(&with_plugin(b"")).await);
}

#[tokio::test]
async fn a_core_module_is_rejected() {
    let module = wat::parse_str("(module)").unwrap();
    assert_snapshot!(bad_source_transcript(&with_plugin(&module)).await);
}

#[tokio::test]
async fn a_component_of_another_interface_is_rejected() {
    let component = wat::parse_str("(component)").unwrap();
    assert_snapshot!(bad_source_transcript(&with_plugin(&component)).await);
}

#[tokio::test]
async fn a_broken_file_of_a_shipped_name_stops_its_source_and_gives_a_hint() {
    let good_source = setup::orders_source("acme", "good", "SECRET");
    let bad_source = setup::github_source("acme", "SECRET").replace("github", "stripe");
    let bad_source = bad_source.replace("sources.stripe", "sources.bad");
    let directory =
        setup::configured_directory(&(setup::base_config() + &good_source + &bad_source));
    fs::write(directory.path().join("plugins/stripe.wasm"), "<html>").unwrap();
    assert_snapshot!(bad_source_transcript(&directory).await);
}

#[tokio::test]
async fn a_shipped_provider_reports_why_a_file_or_a_pin_keeps_it_from_serving() {
    let pin = format!("pinned.xero = \"{}\"\n", "0".repeat(64));
    let sources = ["whatsapp", "telegram", "xero"]
        .map(|name| setup::github_source("acme", "SECRET").replace("github", name));
    let directory = setup::configured_directory(&(setup::base_config() + &pin + &sources.concat()));
    let plugins = directory.path().join("plugins");
    fs::write(plugins.join("meta.wasm"), "").unwrap();
    let token = r#"{"v":1,"name":"token","version":"1","of":"github","options":{}}"#;
    fs::write(plugins.join("mine.json"), token).unwrap();
    let digest = hookgate_plugin_host::crypto::sha256(&fs::read(setup::plugin("xero")).unwrap());
    let text = transcript(directory.path(), &["check"]).await;
    assert_snapshot!(text.replace(&data_encoding::HEXLOWER.encode(&digest), "DIGEST"));
}

#[tokio::test]
async fn a_plugin_directory_that_is_a_file_is_rejected() {
    let directory = setup::configured_directory(
        &(config_with_plugin_directory("file") + &setup::orders_source("acme", "orders", "SECRET")),
    );
    fs::write(directory.path().join("file"), "").unwrap();
    assert_snapshot!(transcript(directory.path(), &["check"]).await);
}

#[tokio::test]
async fn a_missing_plugin_directory_is_rejected() {
    let config =
        config_with_plugin_directory("nowhere") + &setup::orders_source("acme", "orders", "SECRET");
    assert_snapshot!(transcript(setup::configured_directory(&config).path(), &["check"]).await);
}

#[tokio::test]
async fn a_compile_cache_that_is_a_file_is_rejected() {
    let directory = setup::configured_directory("[plugins]\ncache = \"file\"\n");
    fs::write(directory.path().join("file"), "").unwrap();
    let check = transcript(directory.path(), &["check"]).await;
    assert_snapshot!(check + &transcript(directory.path(), &["serve"]).await);
}
