//! The workload under measurement: verifying one GitHub delivery, either in native code or with the plugin in a new
//! sandbox instance.

use std::sync::Arc;

use bytes::Bytes;
use hookgate_plugin_host::crypto::{Key, KeyForm, Keyring};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, SourceSetup, WasmPlugin};
use http::{HeaderMap, Method};
use ring::hmac;

pub const SECRET: &str = "a secret for the ladder only";
pub const SIGNATURE_HEADER: &str = "x-hub-signature-256";

pub fn native_key() -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes())
}

/// Returns the bytes of a built plugin.
pub fn plugin(name: &str) -> Vec<u8> {
    // The `plugins` directory is next to the build profile's directory, wherever the target directory is.
    let program = std::env::current_exe().expect("a program");
    let mut builds = program
        .ancestors()
        .map(|above| above.join(format!("plugins/{name}.wasm")));
    let plugin_path = builds.find(|path| path.exists());
    std::fs::read(plugin_path.expect("run `make plugins` first")).expect("a file")
}

pub fn github_plugin() -> Box<WasmPlugin> {
    let sandbox = Sandbox::new(SandboxLimits::default()).expect("a sandbox");
    let plugin = sandbox.load(&plugin("github")).expect("a plugin");
    std::mem::forget(sandbox);
    Box::new(plugin)
}

pub fn setup() -> Arc<SourceSetup> {
    let mut keys = Keyring::default();
    keys.add(
        "secret",
        Key::decode(KeyForm::Raw, SECRET.as_bytes(), false).expect("a key"),
    );
    Arc::new(SourceSetup {
        keys,
        ..SourceSetup::default()
    })
}

/// Returns the text before and after the twelve-digit number in a body of `length` bytes.
pub fn body_frame(length: usize) -> (&'static str, String) {
    let head = r#"{"action":"opened","issue":{"id":"#;
    let middle = r#"},"text":""#;
    let padding_length = length.saturating_sub(head.len() + 12 + middle.len() + 2);
    (head, format!("{middle}{}\"}}", "x".repeat(padding_length)))
}

/// Returns a GitHub-like body of `length` bytes. Each `number` gives a different body, because real events differ in
/// their content and not only in their ids.
pub fn body(length: usize, number: u64) -> Vec<u8> {
    let (head, tail) = body_frame(length);
    format!("{head}{number:012}{tail}").into_bytes()
}

pub fn signature(body: &[u8]) -> String {
    let tag = hmac::sign(&native_key(), body);
    format!("sha256={}", data_encoding::HEXLOWER.encode(tag.as_ref()))
}

/// Verifies a delivery in native code by decoding the signature header and checking the body's HMAC.
pub fn verify(key: &hmac::Key, headers: &HeaderMap, body: &[u8]) -> bool {
    let header = headers
        .get(SIGNATURE_HEADER)
        .and_then(|value| value.to_str().ok());
    let hex = header.and_then(|value| value.strip_prefix("sha256="));
    let tag = hex.and_then(|hex| {
        data_encoding::HEXLOWER_PERMISSIVE
            .decode(hex.as_bytes())
            .ok()
    });
    tag.is_some_and(|tag| hmac::verify(key, body, &tag).is_ok())
}

pub fn delivery(headers: HeaderMap, body: Bytes) -> Arc<Delivery> {
    Arc::new(Delivery {
        id: uuid::Uuid::now_v7(),
        received_at: 0,
        method: Method::POST,
        target: "/in/t/s".into(),
        rest: String::new(),
        headers,
        body,
    })
}

pub fn accepts(plugin: &WasmPlugin, delivery: &Arc<Delivery>, setup: &Arc<SourceSetup>) -> bool {
    let call_result = plugin.handle(delivery, setup);
    matches!(call_result, Ok(handled) if matches!(handled.verdict, Verdict::Accept(_)))
}

/// Returns a signed delivery with a body of `length` bytes.
pub fn signed_delivery(length: usize) -> Arc<Delivery> {
    let body = Bytes::from(body(length, 1));
    let mut headers = HeaderMap::new();
    headers.insert(SIGNATURE_HEADER, signature(&body).parse().expect("a value"));
    headers.insert(
        "x-github-delivery",
        "72d3162e-cc78-11e3".parse().expect("a value"),
    );
    headers.insert("x-github-event", "issues".parse().expect("a value"));
    delivery(headers, body)
}
