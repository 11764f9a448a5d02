//! Tests the errors for invalid plugin files and unusable plugin directories.

use std::fs;

use insta::assert_snapshot;
use tempfile::TempDir;

use super::{bad_source_transcript, transcript};
use crate::setup;

/// Creates a gateway directory in which `file` is the plugin that the source `acme/bad` uses.
fn with_plugin(file: &[u8]) -> TempDir {
    let good = setup::orders("acme", "good", "SECRET");
    let bad = setup::orders("acme", "bad", "SECRET").replace("\"hmac\"", "\"shop\"");
    let directory = setup::configured(&(setup::head() + &good + &bad));
    fs::write(directory.path().join("plugins/shop.wasm"), file).expect("a file");
    directory
}

/// Returns a base configuration whose plugin directory is `plugins`.
fn in_directory(plugins: &str) -> String {
    setup::head().replace("\"plugins\"", &format!("{plugins:?}"))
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
    let whole = wat::parse_str(r#"(component (core module (func (export "a-function"))))"#);
    let whole = whole.unwrap();
    assert_snapshot!(bad_source_transcript(&with_plugin(&whole[..whole.len() - 8])).await);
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
    let good = setup::orders("acme", "good", "SECRET");
    let bad = setup::github("acme", "SECRET").replace("github", "stripe");
    let bad = bad.replace("sources.stripe", "sources.bad");
    let directory = setup::configured(&(setup::head() + &good + &bad));
    fs::write(directory.path().join("plugins/stripe.wasm"), "<html>").unwrap();
    assert_snapshot!(bad_source_transcript(&directory).await);
}

#[tokio::test]
async fn a_shipped_provider_reports_why_a_file_or_a_pin_keeps_it_from_serving() {
    let pin = format!("pinned.xero = \"{}\"\n", "0".repeat(64));
    let sources = ["whatsapp", "telegram", "xero"]
        .map(|name| setup::github("acme", "SECRET").replace("github", name));
    let directory = setup::configured(&(setup::head() + &pin + &sources.concat()));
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
    let directory =
        setup::configured(&(in_directory("file") + &setup::orders("acme", "orders", "SECRET")));
    fs::write(directory.path().join("file"), "").unwrap();
    assert_snapshot!(transcript(directory.path(), &["check"]).await);
}

#[tokio::test]
async fn a_missing_plugin_directory_is_rejected() {
    let config = in_directory("nowhere") + &setup::orders("acme", "orders", "SECRET");
    assert_snapshot!(transcript(setup::configured(&config).path(), &["check"]).await);
}

#[tokio::test]
async fn a_compile_cache_that_is_a_file_is_rejected() {
    let directory = setup::configured("[plugins]\ncache = \"file\"\n");
    fs::write(directory.path().join("file"), "").unwrap();
    let check = transcript(directory.path(), &["check"]).await;
    assert_snapshot!(check + &transcript(directory.path(), &["serve"]).await);
}
