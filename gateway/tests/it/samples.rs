//! Tests every plugin's sample delivery, which is what `hookgate send` sends. A sample is signed by observing what the
//! plugin asks the host to verify.
//!
//! The tests do not depend on any signature scheme. They fail for any plugin, including a new one, whose manifest
//! declares a MAC but whose sample cannot be signed and accepted.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_plugin_host::crypto::{Key, KeyForm, PublicKey};
use hookgate_plugin_host::delivery::Verdict;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_plugin_host::sample::{self, SampleError, SampleValues};
use hookgate_plugin_host::{Plugin, SourceSetup, WasmPlugin};

use crate::plugins::{plugin, plugins_with_vectors};
use crate::presets::{self, SHIPPED};

const NOW_MS: u64 = 1_760_000_000_000;
/// A secret that is valid as raw text, as hexadecimal and as base64.
const SECRET: &[u8] = b"00112233445566778899aabbccddeeff";

fn sample_values() -> SampleValues {
    SampleValues {
        path: "/in/acme/orders".into(),
        id: "evt_of_the_tests".into(),
        now_ms: NOW_MS,
        headers: Vec::new(),
        body: None,
    }
}

/// Returns source settings with a value for each of the plugin's secrets, except public keys.
fn setup(plugin: &WasmPlugin, options: &[(&str, &str)]) -> SourceSetup {
    let manifest = plugin.manifest();
    let mut keys = manifest.keyring();
    let secrets = manifest.secrets.iter();
    for spec in secrets.filter(|spec| spec.kind != SecretKind::PublicKey) {
        keys.add(&spec.name, Key::decode(spec.form, SECRET, false).unwrap());
    }
    let defaults = manifest.options.iter();
    let defaults = defaults.filter_map(|o| Some((o.name.clone(), o.default.clone()?)));
    let configured_options = options
        .iter()
        .map(|(name, value)| ((*name).into(), (*value).into()));
    SourceSetup {
        keys,
        options: defaults
            .chain(configured_options)
            .collect::<BTreeMap<_, _>>(),
        public_url: Some("https://hooks.example/in/acme/orders".into()),
        ..SourceSetup::default()
    }
}

/// Returns the options that a plugin needs, in addition to its secrets, before it accepts any delivery.
fn required_options(name: &str) -> &'static [(&'static str, &'static str)] {
    match name {
        "hmac" => &[("header", "X-Acme"), ("prefix", "v9="), ("id", "json:/id")],
        "token" => &[("token", "header:X-Acme")],
        "braintree" => &[("public_key", "a_public_key")],
        "pusher" => &[("key", "a_key")],
        _ => &[],
    }
}

/// The plugins whose sample only the provider can sign, each with the reason.
const UNSIGNABLE_PLUGINS: [(&str, &str); 11] = [
    ("aws-sns", "a certificate of Amazon's"),
    ("discord", "a public key"),
    ("ebay", "a public key"),
    ("jwt", "a token with claims"),
    ("messagebird", "a token with claims"),
    ("paddle-classic", "a public key"),
    ("paypal", "a certificate of PayPal's"),
    ("sendgrid", "a public key"),
    ("signature", "a public key"),
    ("token", "a place that is an option; its presets are signed"),
    ("truelayer", "a key of its set"),
];

#[test]
fn every_plugins_sample_can_be_signed_and_is_accepted() {
    let mut sign_errors = Vec::new();
    let mut signed_count = 0;
    for directory in plugins_with_vectors() {
        let name = directory.file_name().unwrap().to_str().unwrap();
        let plugin = plugin(name);
        let setup = Arc::new(setup(&plugin, required_options(name)));
        let request = match sample::sign(&plugin, &setup, &sample_values()) {
            Ok(request) => request,
            Err(error) => {
                sign_errors.push((name.to_owned(), error.to_string()));
                continue;
            }
        };
        let text = format!("{request:?}");
        for unfilled in ["{id}", "{timestamp", "{signature", "{option:"] {
            assert!(!text.contains(unfilled), "{name}: {text}");
        }
        let manifest = plugin.manifest();
        let has_id = manifest
            .sample
            .as_ref()
            .is_some_and(|s| format!("{s:?}").contains("{id}"));
        assert_eq!(text.contains("evt_of_the_tests"), has_id, "{name}: {text}");
        let sends_token = manifest
            .secrets
            .iter()
            .any(|spec| spec.kind == SecretKind::Token);
        assert!(
            sends_token || !text.contains("00112233"),
            "{name} shows the secret"
        );
        signed_count += 1;
    }
    sign_errors.retain(|(name, _)| !UNSIGNABLE_PLUGINS.iter().any(|(known, _)| known == name));
    assert!(sign_errors.is_empty(), "{sign_errors:#?}");
    assert!(signed_count >= 28, "{signed_count}");
}

#[test]
fn every_header_signature_can_be_regenerated_a_day_later_for_the_same_event() {
    let next_day_ms = NOW_MS + 86_400_000;
    let mut signed = 0;
    for name in SHIPPED.names() {
        let plugin = presets::shipped_plugin(name);
        let setup = presets::setup(plugin);
        let Ok(old) = sample::sign(plugin, &setup, &sample_values()) else {
            continue;
        };
        let sample = plugin.manifest().sample.as_ref().unwrap();
        let target_and_body = format!("{} {}", sample.target, sample.body);
        if target_and_body.contains("{signature") {
            continue;
        }
        let new = sample::sign_again(plugin, &setup, &old, sample_values().path, next_day_ms);
        let new = new.unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((&new.target, &new.body), (&old.target, &old.body), "{name}");
        let [old, new] = [old, new].map(|request| {
            crate::plugins::expect_accepted(presets::verdict(plugin, &setup, request))
        });
        assert_eq!(new.id, old.id, "{name}");
        if !target_and_body.contains("{timestamp") {
            assert_eq!(new.signed_at, old.signed_at.map(|_| next_day_ms), "{name}");
        }
        signed += 1;
    }
    assert!(signed > 200, "{signed}");
}

#[test]
fn custom_headers_and_body_replace_those_of_the_sample_before_signing() {
    let plugin = plugin("hmac");
    let options = [
        ("header", "X-Orders-Signature"),
        ("encoding", "base64"),
        ("signed", "{timestamp}.{body}"),
        ("timestamp", "header:X-Orders-Timestamp"),
    ];
    let setup = Arc::new(setup(&plugin, &options));
    let rejected = sample::sign(&plugin, &setup, &sample_values()).unwrap_err();
    assert!(
        matches!(rejected, SampleError::Rejected { .. }),
        "{rejected}"
    );
    let mut values = sample_values();
    values.headers = vec![("X-Orders-Timestamp".into(), "{timestamp}".into())];
    values.body = Some(b"{id} as it is".as_slice().into());
    let request = sample::sign(&plugin, &setup, &values).unwrap();
    assert_eq!(request.headers["x-orders-timestamp"], "1760000000");
    assert_eq!(&*request.body, b"{id} as it is");
}

#[test]
fn a_sample_is_signed_with_the_first_active_secret() {
    let plugin = plugin("github");
    let key = |value: &[u8]| Key::decode(KeyForm::Raw, value, false).unwrap();
    let signed_with = |values: &[&[u8]]| {
        let mut setup = SourceSetup::default();
        for value in values {
            setup.keys.add("secret", key(value));
        }
        let request = sample::sign(&plugin, &Arc::new(setup), &sample_values()).unwrap();
        request.headers["x-hub-signature-256"].clone()
    };
    let old: &[u8] = b"the old secret of 25 byte";
    let new: &[u8] = b"the new secret of 25 byte";
    assert_eq!(signed_with(&[old, new]), signed_with(&[old]));
    assert_ne!(signed_with(&[old, new]), signed_with(&[new, old]));
}

#[test]
fn signing_a_sample_that_only_the_provider_can_sign_is_an_explained_error() {
    let plugin = plugin("standard-webhooks");
    let public = PublicKey::decode(KeyForm::Raw, b"an Ed25519 key that is 32 bytes!", None);
    let mut setup = SourceSetup {
        keys: plugin.manifest().keyring(),
        ..SourceSetup::default()
    };
    setup.keys.add_public("public_key", public.unwrap());
    let setup = Arc::new(setup);
    let error = sample::sign(&plugin, &setup, &sample_values()).unwrap_err();
    assert!(matches!(error, SampleError::NoSecret(_)), "{error}");
    let mut draft = sample_values();
    let signature = ("webhook-signature".into(), "v1a,{signature:base64}".into());
    draft.headers = vec![signature];
    let error = sample::sign(&plugin, &setup, &draft).unwrap_err();
    assert!(matches!(error, SampleError::PublicKey(..)), "{error}");
}

#[test]
fn a_sample_handshake_can_be_signed_and_gets_its_response() {
    let plugin = plugin("slack");
    let mut draft = sample_values();
    let body = br#"{"type":"url_verification","challenge":"c"}"#;
    draft.body = Some(body.as_slice().into());
    let setup = Arc::new(setup(&plugin, &[]));
    let request = sample::sign(&plugin, &setup, &draft).unwrap();
    let delivery = hookgate_plugin_host::delivery::Delivery {
        id: uuid::Uuid::nil(),
        received_at: NOW_MS,
        method: request.method,
        target: request.target,
        rest: String::new(),
        headers: request.headers,
        body: request.body,
    };
    let call_result = plugin.handle(&Arc::new(delivery), &setup).unwrap();
    assert!(matches!(call_result.verdict, Verdict::Respond(answer) if &*answer.body == b"c"));
}
