//! Provides an authentic delivery for every provider, with a source that accepts it. Each delivery is signed here or
//! comes from a test vector (published or self-made).

use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::BASE64URL_NOPAD;
use hookgate_plugin_host::crypto::{KeyForm, PublicKey};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{CallResult, Plugin as _, SourceSetup, WasmPlugin, sample};
use hookgate_plugin_tools::vectors::{self, Expectation, VectorKind};
use http::{HeaderName, HeaderValue};
use jsonwebtoken::{Algorithm, EncodingKey, crypto};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::json;

use crate::plugins::{plugins_with_vectors, presets};
use crate::presets::{SHIPPED, delivery, sample_values, setup, shipped_plugin, vectors_by_name};

/// An authentic delivery, with the plugin and source settings that accept it.
pub(crate) struct Signed {
    pub(crate) plugin: &'static WasmPlugin,
    pub(crate) setup: Arc<SourceSetup>,
    pub(crate) delivery: Delivery,
}

impl Signed {
    /// Signs the plugin's sample delivery. Returns `None` if only the provider can sign it.
    pub(crate) fn sample(plugin: &'static WasmPlugin) -> Option<Self> {
        let setup = setup(plugin);
        let request = sample::sign(plugin, &setup, &sample_values()).ok()?;
        Some(Self {
            plugin,
            setup,
            delivery: delivery(request),
        })
    }

    pub(crate) fn handle(&self, delivery: Delivery) -> CallResult {
        let call_result = self.plugin.handle(&Arc::new(delivery), &self.setup);
        call_result.unwrap()
    }
}

/// Returns one delivery from the test vectors of each provider that has any, keyed by provider name.
pub(crate) fn deliveries_from_vectors() -> BTreeMap<String, Signed> {
    let preset_vectors = vectors_by_name().into_iter();
    let preset_vectors =
        preset_vectors.map(|(name, all)| (name, all, vectors::OptionsFile::default()));
    let plugin_vectors = plugins_with_vectors().into_iter().map(|directory| {
        let name = directory.file_name().unwrap().to_str().unwrap().to_owned();
        let vectors = vectors::read(&directory.join("vectors.json")).unwrap();
        (name, vectors, presets(&directory))
    });
    let mut signed_by_plugin = BTreeMap::new();
    for (name, all, presets) in preset_vectors.chain(plugin_vectors) {
        let Some(plugin) = SHIPPED.get(&name).map(Arc::as_ref) else {
            continue;
        };
        let mut events = all.iter().filter(|vector| {
            vector.expect == Expectation::Valid && vector.kind == VectorKind::Webhook
        });
        let signed = events.find_map(|vector| {
            let (delivery, setup) = vectors::source(plugin, vector, &presets).ok()?;
            let signed = Signed {
                plugin,
                setup: Arc::new(setup),
                delivery,
            };
            let verdict = signed.handle(signed.delivery.clone()).verdict;
            matches!(verdict, Verdict::Accept(_)).then_some(signed)
        });
        signed_by_plugin.extend(signed.map(|signed| (name, signed)));
    }
    signed_by_plugin
}

/// Builds a JSON Web Token delivery for a provider whose keys are normally fetched or certified. The token is signed
/// with a test key, and the source is configured to trust that key.
pub(crate) fn jwt_signed_with_test_key(name: &str) -> Signed {
    jwt_with_app_member("data", name)
}

/// Like [`jwt_signed_with_test_key`], but an Apple token names the app in the JSON member `member`.
pub(crate) fn jwt_with_app_member(member: &str, name: &str) -> Signed {
    let plugin = shipped_plugin(name);
    let mut setup = Arc::into_inner(setup(plugin)).unwrap();
    setup
        .options
        .retain(|name, _| !["jwks", "x5c_roots", "x5c_extensions"].contains(&name.as_str()));
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let public = PublicKey::decode(KeyForm::Pem, pair.public_key_pem().as_bytes(), None);
    setup.keys.declare_public("public_key");
    setup.keys.add_public("public_key", public.unwrap());
    let mut option = |name: &str, value: &str| setup.options.insert(name.into(), value.into());
    option("algorithms", "ES256");

    let sign = |payload: &str| {
        let parts =
            [r#"{"alg":"ES256"}"#, payload].map(|part| BASE64URL_NOPAD.encode(part.as_bytes()));
        let key = EncodingKey::from_ec_der(&pair.serialize_der());
        let signature = crypto::sign(parts.join(".").as_bytes(), &key, Algorithm::ES256);
        (parts, signature.unwrap())
    };
    let token = |payload: serde_json::Value| {
        let ([head, payload], signature) = sign(&payload.to_string());
        format!("{head}.{payload}.{signature}")
    };
    let (header, body) = match name {
        "apple-app-store" => {
            option("audience", "a.b");
            let payload = json!({member: {"bundleId": "a.b"}, "notificationUUID": "e", "notificationType": "T"});
            (None, json!({"signedPayload": token(payload)}).to_string())
        }
        "fireblocks-jws" => {
            option("claims", "/resourceId=r");
            let body = r#"{"id":"e","eventType":"T","resourceId":"r"}"#;
            let ([head, _], signature) = sign(body);
            let detached_jws = format!("{head}..{signature}");
            (
                Some(("fireblocks-webhook-signature", detached_jws)),
                body.into(),
            )
        }
        "google-pubsub" => {
            option("audience", "a");
            let payload = json!({"iss": "accounts.google.com", "aud": "a", "email_verified": true});
            let body = json!({"message": {"messageId": "e", "orderingKey": "o"}}).to_string();
            (
                Some(("authorization", format!("Bearer {}", token(payload)))),
                body,
            )
        }
        other => panic!("{other} has no delivery to try: give its plugin a vector"),
    };
    let mut delivery = delivery(sample::SampleRequest {
        method: http::Method::POST,
        target: "/in/acme/orders".into(),
        headers: http::HeaderMap::new(),
        body: body.into(),
        tokens: Vec::new(),
    });
    if let Some((name, value)) = header {
        let value = HeaderValue::try_from(value).unwrap();
        delivery
            .headers
            .insert(HeaderName::from_static(name), value);
    }
    Signed {
        plugin,
        setup: Arc::new(setup),
        delivery,
    }
}
