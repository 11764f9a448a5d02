//! Tests the shipped plugins as real WebAssembly components in the real plugin host.
//!
//! The components must be in `target/plugins`, where `make plugins` writes them. Otherwise every test here fails with a
//! message that says so. Signatures are either published examples or computed here with `ring`, never by the code under
//! test.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use data_encoding::HEXLOWER;
use hookgate_plugin_host::crypto::{Key, KeyForm, Keyring};
use hookgate_plugin_host::delivery::{Delivery, Event, RejectKind, Verdict};
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, SourceSetup, WasmPlugin};
use hookgate_plugin_tools::vectors::{self, OptionsFile, Vector};
use http::{HeaderMap, HeaderValue, Method};
use proptest::prelude::*;
use ring::hmac;

const SECRET: &str = "whsec_a secret of the tests alone";
const NOW_MS: u64 = 1_760_000_000_000;

static SANDBOX: LazyLock<Sandbox> =
    LazyLock::new(|| Sandbox::new(SandboxLimits::default()).unwrap());
static STRIPE: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("stripe"));
static HMAC: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("hmac"));
static GITHUB: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("github"));

pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the directory of the built plugins in the target directory that contains this test binary.
pub(crate) fn built_plugins_directory() -> PathBuf {
    let program = std::env::current_exe().unwrap();
    // The test binary's path looks like target/debug/deps/it-0123.
    program.ancestors().nth(3).unwrap().join("plugins")
}

pub(crate) fn plugin(name: &str) -> WasmPlugin {
    load(&SANDBOX, name)
}

pub(crate) fn load(sandbox: &Sandbox, name: &str) -> WasmPlugin {
    let path = built_plugins_directory().join(name).with_extension("wasm");
    let file = path.display();
    let bytes = std::fs::read(&path)
        .unwrap_or_else(|error| panic!("{file}: {error}\nhint: run `make plugins` first"));
    let loaded = sandbox.load(&bytes);
    loaded.unwrap_or_else(|error| panic!("{file}: {error}\nhint: run `make plugins` again"))
}

/// Returns every directory in `plugins/` that has test vectors.
pub(crate) fn plugins_with_vectors() -> Vec<PathBuf> {
    let directories = std::fs::read_dir(workspace().join("plugins")).unwrap();
    let directories = directories.map(|entry| entry.unwrap().path());
    directories
        .filter(|directory| directory.join("vectors.json").is_file())
        .collect()
}

pub(crate) fn presets(directory: &Path) -> OptionsFile {
    let file = directory.join("options.json");
    if file.is_file() {
        vectors::read_options(&file).unwrap()
    } else {
        OptionsFile::default()
    }
}

#[test]
fn every_published_signature_gives_its_documented_result() {
    let directories = plugins_with_vectors();
    assert!(directories.len() >= 7, "{directories:?}");
    for directory in directories {
        let plugin = plugin(directory.file_name().unwrap().to_str().unwrap());
        let vectors = vectors::read(&directory.join("vectors.json")).unwrap();
        let report = vectors::run(&plugin, &vectors, &presets(&directory));
        let lines: Vec<_> = report.lines.iter().map(ToString::to_string).collect();
        assert!(
            report.is_success(),
            "{}:\n{}",
            directory.display(),
            lines.join("\n")
        );
        assert!(report.skipped.is_empty(), "{:?}", report.skipped);
        println!("{}: {} passed", directory.display(), report.passed());
    }
}

pub(crate) fn hmac_sha256_hex(message: &[u8]) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    HEXLOWER.encode(hmac::sign(&key, message).as_ref())
}

pub(crate) fn delivery(header: &'static str, value: &str, body: &[u8]) -> Delivery {
    let headers = [
        (header, value),
        ("x-github-delivery", "d1"),
        ("x-github-event", "push"),
    ];
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: NOW_MS,
        method: Method::POST,
        target: "/in/acme/payments".into(),
        rest: String::new(),
        headers: headers
            .into_iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_str(value).unwrap()))
            .collect(),
        body: body.to_vec().into(),
    }
}

pub(crate) fn setup(options: &[(&str, &str)]) -> Arc<SourceSetup> {
    let mut keys = Keyring::default();
    keys.add(
        "secret",
        Key::decode(KeyForm::Raw, SECRET.as_bytes(), false).unwrap(),
    );
    let options = options
        .iter()
        .map(|(name, value)| ((*name).into(), (*value).into()));
    Arc::new(SourceSetup {
        keys,
        options: options.collect::<BTreeMap<_, _>>(),
        ..SourceSetup::default()
    })
}

pub(crate) fn verdict(
    plugin: &dyn Plugin,
    delivery: Delivery,
    setup: &Arc<SourceSetup>,
) -> Verdict {
    plugin.handle(&Arc::new(delivery), setup).unwrap().verdict
}

pub(crate) fn expect_accepted(verdict: Verdict) -> Event {
    match verdict {
        Verdict::Accept(event) => event,
        other => panic!("not accepted: {other:?}"),
    }
}

const STRIPE_BODY: &[u8] = br#"{"id":"evt_1","created":1760000000,"type":"invoice.paid"}"#;

/// Generates an element that may accompany a valid signature in a header: a wrong signature, another scheme version, or
/// junk.
fn decoy_element() -> impl Strategy<Value = String> {
    prop_oneof![
        "v1=[0-9a-f]{64}",
        "v0=[0-9a-f]{64}",
        "v2=[A-Za-z0-9+/]{0,40}",
        "v1=[0-9a-z]{0,10}",
        "[a-su-z]{1,3}=[!-+.-~]{0,20}",
        "v1",
        Just(String::new()),
    ]
}

/// Generates a header in which the `good` elements appear in any position among others, with arbitrary spacing.
fn header_with(good: Vec<String>) -> impl Strategy<Value = String> {
    let other_elements = prop::collection::vec(decoy_element(), 0..6);
    let elements = other_elements.prop_map(move |others| [others, good.clone()].concat());
    let shuffled = elements.prop_shuffle();
    let elements_with_gaps = shuffled.prop_flat_map(|elements| {
        let gaps = prop::collection::vec(("[ ]{0,3}", "[ ]{0,3}"), elements.len());
        (Just(elements), gaps)
    });
    elements_with_gaps.prop_map(|(elements, gaps)| {
        let parts = elements.iter().zip(gaps);
        let parts: Vec<_> = parts
            .map(|(part, (l, r))| format!("{l}{part}{r}"))
            .collect();
        parts.join(",")
    })
}

fn stripe_header() -> impl Strategy<Value = String> {
    let valid_signature = hmac_sha256_hex(&[b"1760000000.", STRIPE_BODY].concat());
    header_with(vec!["t=1760000000".into(), format!("v1={valid_signature}")])
}

fn hmac_header() -> impl Strategy<Value = String> {
    header_with(vec![format!("v1={}", hmac_sha256_hex(STRIPE_BODY))])
}

proptest! {
    #[test]
    fn stripe_finds_the_valid_signature_at_any_position_in_the_header(header in stripe_header()) {
        let delivery = delivery("stripe-signature", &header, STRIPE_BODY);
        let event = expect_accepted(verdict(&*STRIPE, delivery, &setup(&[])));
        prop_assert_eq!(event.id.as_deref(), Some("evt_1"));
        prop_assert_eq!(event.signed_at, Some(NOW_MS));
    }

    #[test]
    fn hmac_finds_the_valid_signature_at_any_position_in_the_header(header in hmac_header()) {
        let options = [("header", "x-signature"), ("separator", ","), ("prefix", "v1="), ("id", "json:/id")];
        let delivery = delivery("x-signature", &header, STRIPE_BODY);
        let event = expect_accepted(verdict(&*HMAC, delivery, &setup(&options)));
        prop_assert_eq!(event.id.as_deref(), Some("evt_1"));
    }

    #[test]
    fn stripe_rejects_every_header_without_a_valid_signature(
        others in prop::collection::vec(decoy_element(), 0..6)
    ) {
        let header = format!("t=1760000000,{}", others.join(","));
        let delivery = delivery("stripe-signature", &header, STRIPE_BODY);
        let verdict = verdict(&*STRIPE, delivery, &setup(&[]));
        prop_assert!(matches!(verdict, Verdict::Reject(_)), "{:?}", verdict);
    }
}

/// Four JSON texts that are nearly equivalent to a parser but have four different signatures.
const BODY_FORMATS: [&str; 4] = [
    r#"{"a":1}"#,
    r#"{ "a": 1 }"#,
    r#"{"a":100.50}"#,
    r#"{"a":"\u00e9"}"#,
];

#[test]
fn every_json_formatting_of_a_body_verifies_as_sent() {
    for body in BODY_FORMATS {
        let signature = format!("sha256={}", hmac_sha256_hex(body.as_bytes()));
        let delivery = delivery("x-hub-signature-256", &signature, body.as_bytes());
        let event = expect_accepted(verdict(&*GITHUB, delivery, &setup(&[])));
        assert_eq!(event.id.as_deref(), Some("d1"), "{body}");
    }
}

#[test]
fn a_verifier_that_reserializes_the_body_fails_on_three_of_four_formats() {
    let survives_reserializing = |body: &&str| {
        let original_signature = hmac_sha256_hex(body.as_bytes());
        let parsed: serde_json::Value = serde_json::from_str(body).unwrap();
        original_signature == hmac_sha256_hex(parsed.to_string().as_bytes())
    };
    let verified_bodies: Vec<_> = BODY_FORMATS
        .into_iter()
        .filter(survives_reserializing)
        .collect();
    assert_eq!(verified_bodies, [r#"{"a":1}"#]);
}

/// Returns a Stripe delivery that was signed at [`NOW_MS`] and arrives `later_s` seconds later.
fn replayed_vector(later_s: u64) -> Vector {
    let signature = hmac_sha256_hex(&[b"1760000000.", STRIPE_BODY].concat());
    let header = format!("t=1760000000,v1={signature}");
    let mut headers = HeaderMap::new();
    headers.insert("stripe-signature", HeaderValue::from_str(&header).unwrap());
    Vector {
        provider: "stripe".into(),
        scheme: "stripe".into(),
        kind: vectors::VectorKind::Webhook,
        method: Method::POST,
        url: None,
        headers,
        body: STRIPE_BODY.into(),
        secrets: vec![SECRET.into()],
        public_key: None,
        cert_pem: None,
        sig_header: None,
        timestamp_now: Some(NOW_MS / 1000 + later_s),
        expect: vectors::Expectation::Valid,
        event_id: Some("evt_1".into()),
        expected_response: None,
        recorded: None,
    }
}

#[test]
fn a_stripe_delivery_replayed_ten_minutes_later_is_stale() {
    let replayed_vectors = [0, 300, 301, 600].map(replayed_vector);
    let report = vectors::run(&*STRIPE, &replayed_vectors, &OptionsFile::default());
    let description: Vec<_> = report
        .lines
        .iter()
        .map(|line| line.description.as_str())
        .collect();
    let stale = RejectKind::Stale.as_str();
    assert_eq!(
        description,
        [
            "accepted evt_1".to_owned(),
            "accepted evt_1".to_owned(),
            format!("rejected as {stale}: signed 301 s ago; the request should have been accepted"),
            format!("rejected as {stale}: signed 600 s ago; the request should have been accepted"),
        ]
    );
}
