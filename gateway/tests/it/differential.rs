//! Compares each HMAC scheme with an independent implementation. Many deliveries with arbitrary bodies are
//! signed here with `ring`, following the provider's documentation. Each is tested unchanged and with one bit flipped.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_plugin_host::crypto::{Key, KeyForm};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{Plugin, SourceSetup, WasmPlugin};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use proptest::prelude::*;
use ring::{digest, hmac};

use crate::plugins::plugin;

const NOW_MS: u64 = 1_760_000_000_000;
const NOW: &str = "1760000000";
const URL: &str = "https://hooks.example/in/acme/orders";

static GITHUB: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("github"));
static SHOPIFY: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("shopify"));
static STRIPE: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("stripe"));
static SLACK: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("slack"));
static STANDARD: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("standard-webhooks"));
static HMAC: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("hmac"));
static CLOUDINARY: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("cloudinary"));
static HUBSPOT: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("hubspot"));
static TWILIO: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("twilio"));
static BOX: LazyLock<WasmPlugin> = LazyLock::new(|| plugin("box"));

/// A delivery as a provider would send it.
struct Case {
    plugin: &'static WasmPlugin,
    key: Vec<u8>,
    options: Vec<(&'static str, String)>,
    headers: Vec<(&'static str, String)>,
    body: Vec<u8>,
}

impl Case {
    /// Returns whether the delivery is rejected because of its signature. Rejections because of its content do not
    /// count.
    fn is_rejected(&self) -> bool {
        let mut keys = self.plugin.manifest().keyring();
        let form = self.plugin.manifest().secrets[0].form;
        // Encode the key so that the key format in the manifest decodes it to these bytes.
        let text = match form {
            KeyForm::Whsec => BASE64.encode(&self.key).into_bytes(),
            _ => self.key.clone(),
        };
        keys.add("secret", Key::decode(form, &text, true).unwrap());
        let options = self
            .options
            .iter()
            .map(|(n, v)| ((*n).to_owned(), v.clone()));
        let setup = SourceSetup {
            keys,
            options: options.collect::<BTreeMap<_, _>>(),
            public_url: Some(URL.into()),
            ..SourceSetup::default()
        };
        let header = |(name, value): &(&'static str, String)| {
            let name = HeaderName::from_static(name);
            (name, HeaderValue::from_str(value).unwrap())
        };
        let delivery = Delivery {
            id: uuid::Uuid::nil(),
            received_at: NOW_MS,
            method: Method::POST,
            target: "/in/acme/orders".into(),
            rest: String::new(),
            headers: self.headers.iter().map(header).collect::<HeaderMap>(),
            body: self.body.clone().into(),
        };
        let call_result = self
            .plugin
            .handle(&Arc::new(delivery), &Arc::new(setup))
            .unwrap();
        matches!(call_result.verdict, Verdict::Reject(_))
    }

    /// Checks that the signature is accepted, and that it is rejected after a change to the key or the body.
    fn check(mut self, bit: usize) -> Result<(), TestCaseError> {
        prop_assert!(!self.is_rejected(), "a good signature is refused");
        let bit_index = bit % (self.key.len() * 8);
        self.key[bit_index / 8] ^= 1 << (bit_index % 8);
        prop_assert!(self.is_rejected(), "another key is taken");
        self.key[bit_index / 8] ^= 1 << (bit_index % 8);
        if self.body.is_empty() {
            self.body.push(b' ');
        } else {
            let bit_index = bit % (self.body.len() * 8);
            self.body[bit_index / 8] ^= 1 << (bit_index % 8);
        }
        prop_assert!(self.is_rejected(), "another body is taken");
        Ok(())
    }
}

fn mac(algorithm: hmac::Algorithm, key: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithm, key), &pieces.concat())
        .as_ref()
        .to_vec()
}

fn hmac_sha256(key: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    mac(hmac::HMAC_SHA256, key, pieces)
}

fn hex_digest(algorithm: &'static digest::Algorithm, pieces: &[&[u8]]) -> String {
    HEXLOWER.encode(digest::digest(algorithm, &pieces.concat()).as_ref())
}

type Signed = (Vec<(&'static str, String)>, Vec<(&'static str, String)>);

/// Signs a body with scheme number `n`. Returns the plugin, with the options and headers for that scheme.
fn signed_case(n: usize, key: &[u8], body: &[u8]) -> (&'static WasmPlugin, Signed) {
    match n {
        0..5 => header_scheme_case(n, key, body),
        5..9 => other_scheme_case(n, key, body),
        _ => generic_hmac_case(n - 9, key, body),
    }
}

fn header_scheme_case(n: usize, key: &[u8], body: &[u8]) -> (&'static WasmPlugin, Signed) {
    let timestamp_prefix = format!("{NOW}.");
    let no_options = Vec::new;
    match n {
        0 => (
            &GITHUB,
            (
                no_options(),
                vec![(
                    "x-hub-signature-256",
                    format!("sha256={}", HEXLOWER.encode(&hmac_sha256(key, &[body]))),
                )],
            ),
        ),
        1 => (
            &SHOPIFY,
            (
                no_options(),
                vec![(
                    "x-shopify-hmac-sha256",
                    BASE64.encode(&hmac_sha256(key, &[body])),
                )],
            ),
        ),
        2 => {
            let signature =
                HEXLOWER.encode(&hmac_sha256(key, &[timestamp_prefix.as_bytes(), body]));
            (
                &STRIPE,
                (
                    no_options(),
                    vec![("stripe-signature", format!("t={NOW},v1={signature}"))],
                ),
            )
        }
        3 => {
            let signature =
                HEXLOWER.encode(&hmac_sha256(key, &[format!("v0:{NOW}:").as_bytes(), body]));
            let headers = vec![
                ("x-slack-signature", format!("v0={signature}")),
                ("x-slack-request-timestamp", NOW.into()),
            ];
            (&SLACK, (no_options(), headers))
        }
        _ => {
            let signature = BASE64.encode(&hmac_sha256(
                key,
                &[format!("msg_1.{NOW}.").as_bytes(), body],
            ));
            let headers = vec![
                ("webhook-id", "msg_1".into()),
                ("webhook-timestamp", NOW.into()),
                ("webhook-signature", format!("v1,{signature}")),
            ];
            (&STANDARD, (no_options(), headers))
        }
    }
}

fn other_scheme_case(n: usize, key: &[u8], body: &[u8]) -> (&'static WasmPlugin, Signed) {
    let no_options = Vec::new;
    match n {
        5 => (&CLOUDINARY, {
            let signature = hex_digest(
                &digest::SHA1_FOR_LEGACY_USE_ONLY,
                &[body, NOW.as_bytes(), key],
            );
            (
                no_options(),
                vec![
                    ("x-cld-signature", signature),
                    ("x-cld-timestamp", NOW.into()),
                ],
            )
        }),
        6 => {
            let signature = hex_digest(&digest::SHA256, &[key, body]);
            let headers = vec![
                ("x-hubspot-signature", signature),
                ("x-hubspot-signature-version", "v1".into()),
            ];
            let legacy_options = vec![("older_signatures", "true".to_owned())];
            (&HUBSPOT, (legacy_options, headers))
        }
        7 => {
            let millis = NOW_MS.to_string();
            let signature = hmac_sha256(key, &[b"POST", URL.as_bytes(), body, millis.as_bytes()]);
            let headers = vec![
                ("x-hubspot-signature-v3", BASE64.encode(&signature)),
                ("x-hubspot-request-timestamp", millis),
            ];
            (&HUBSPOT, (no_options(), headers))
        }
        _ => {
            let timestamp = "2025-10-09T08:53:20Z";
            let signature = BASE64.encode(&hmac_sha256(key, &[body, timestamp.as_bytes()]));
            let headers = vec![
                ("box-signature-primary", signature),
                ("box-signature-version", "1".into()),
                ("box-signature-algorithm", "HmacSHA256".into()),
                ("box-delivery-timestamp", timestamp.into()),
            ];
            (&BOX, (no_options(), headers))
        }
    }
}

/// Signs a body for the generic `hmac` plugin. `n` selects the hash function, the signature encoding and the layout of
/// the signed content.
fn generic_hmac_case(n: usize, key: &[u8], body: &[u8]) -> (&'static WasmPlugin, Signed) {
    let (name, algorithm) = [
        ("hmac-sha1", hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        ("hmac-sha256", hmac::HMAC_SHA256),
        ("hmac-sha384", hmac::HMAC_SHA384),
        ("hmac-sha512", hmac::HMAC_SHA512),
    ][n % 4];
    let n = n / 4;
    let (template, before): (&str, Vec<u8>) = [
        ("{body}", Vec::new()),
        ("{timestamp}.{body}", format!("{NOW}.").into_bytes()),
        ("{url}{body}", URL.as_bytes().to_vec()),
        (
            "{method}|{target}|{timestamp}|{body}",
            format!("POST|/in/acme/orders|{NOW}|").into_bytes(),
        ),
    ][n % 4]
        .clone();
    let signature = mac(algorithm, key, &[&before, body]);
    let (encoding, text) = [
        ("hex", HEXLOWER.encode(&signature)),
        ("base64", BASE64.encode(&signature)),
        ("base64-url", BASE64URL_NOPAD.encode(&signature)),
    ][n / 4 % 3]
        .clone();
    let mut options = vec![
        ("header", "X-Any".to_owned()),
        ("algorithm", name.to_owned()),
        ("encoding", encoding.to_owned()),
        ("signed", template.to_owned()),
    ];
    let mut headers = vec![("x-any", text)];
    if template.contains("timestamp") {
        options.push(("timestamp", "header:X-Time".to_owned()));
        headers.push(("x-time", NOW.to_owned()));
    }
    (&HMAC, (options, headers))
}

/// The number of schemes under test: 9 provider-specific ones, plus every combination for the generic plugin.
const SCHEME_COUNT: usize = 9 + 4 * 4 * 3;

/// Returns the number of cases, which `make chaos` raises.
fn case_count() -> u32 {
    std::env::var("DIFFERENTIAL_CASES").map_or(1_000, |cases| cases.parse().unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(case_count()))]
    #[test]
    fn every_hmac_family_agrees_with_an_independent_computation(
        n in 0..SCHEME_COUNT,
        // Use printable bytes, because some schemes use the text of the secret directly as the key.
        key in prop::collection::vec(b'0'..=b'z', 20..64),
        body in prop_oneof![
            // Schemes that sign the URL followed by the body require a recognizable start of the body, such as `{`.
            prop::collection::vec(any::<u8>(), 0..200).prop_map(|bytes| [b"{", &*bytes].concat()),
            "\\{\"id\":\"[a-z0-9]{1,8}\",\"n\":[0-9]{1,20}\\}".prop_map(String::into_bytes),
        ],
        bit in any::<usize>(),
    ) {
        let (plugin, (options, headers)) = signed_case(n, &key, &body);
        Case { plugin, key, options, headers, body }.check(bit)?;
    }

    /// Twilio signs the URL followed by the form fields in sorted order.
    #[test]
    fn twilios_forms_agree_with_an_independent_computation(
        fields in prop::collection::btree_map("[A-Za-z]{1,8}", "[ -~]{0,12}", 0..8),
        key in prop::collection::vec(b'0'..=b'z', 20..64),
        bit in any::<usize>(),
    ) {
        let signed: String = fields.iter().map(|(name, value)| format!("{name}{value}")).collect();
        let signature = mac(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &key, &[URL.as_bytes(), signed.as_bytes()]);
        let encode = |text: &str| text.bytes().map(|b| format!("%{b:02X}")).collect::<String>();
        let pairs: Vec<_> = fields.iter().map(|(n, v)| format!("{n}={}", encode(v))).collect();
        let headers = vec![
            ("x-twilio-signature", BASE64.encode(&signature)),
            ("content-type", "application/x-www-form-urlencoded".to_owned()),
        ];
        let body = pairs.join("&").into_bytes();
        let mut case = Case { plugin: &TWILIO, key, options: Vec::new(), headers, body };
        prop_assert!(!case.is_rejected());
        case.body.extend(if case.body.is_empty() { b"New=1".as_slice() } else { b"&New=1" });
        prop_assert!(case.is_rejected(), "another field is taken");
        let bit_index = bit % (case.key.len() * 8);
        case.key[bit_index / 8] ^= 1 << (bit_index % 8);
        prop_assert!(case.is_rejected(), "another key is taken");
    }
}
