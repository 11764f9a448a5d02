//! Tests JSON Web Signatures against the real gateway: a signature with a detached payload, and a signature that
//! includes its certificate chain.

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Connection, Signed};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, IsCa, KeyPair,
    PKCS_ECDSA_P256_SHA256, PublicKeyData as _,
};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde_json::{Value, json};

use crate::setup;

const JSON: (&str, &str) = ("content-type", "application/json");

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap()
}

fn base64url(bytes: &[u8]) -> String {
    BASE64URL_NOPAD.encode(bytes)
}

fn token(key: &KeyPair, header: &Value, payload: &str) -> [String; 3] {
    let header = base64url(header.to_string().as_bytes());
    let payload = base64url(payload.as_bytes());
    let random = SystemRandom::new();
    let der = key.serialize_der();
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &random).unwrap();
    let signature = key.sign(&random, format!("{header}.{payload}").as_bytes());
    let signature = base64url(signature.unwrap().as_ref());
    [header, payload, signature]
}

async fn gateway(source: &str, public_key: &str) -> (Gateway, tempfile::TempDir) {
    let config =
        setup::base_config() + "\n[tenants.acme.sources.jose]\nplugin = \"jwt\"\n" + source;
    let directory = setup::configured_directory(&config);
    let plugin = setup::plugin("jwt");
    let plugin_path = directory.path().join("plugins/jwt.wasm");
    std::os::unix::fs::symlink(plugin, plugin_path).unwrap();
    let started = Gateway::start(directory.path(), &[("KEY", public_key)]).await;
    (started.unwrap(), directory)
}

/// Sends each delivery and checks the response status and the duplicate flag.
async fn deliver(gateway: &Gateway, all: &[(&str, Signed, (u16, bool))]) {
    let mut connection = Connection::to(gateway.ingress);
    for (description, signed, expected) in all {
        let response = connection.send(signed).await;
        assert_eq!(
            (response.status, response.duplicate),
            *expected,
            "{description}: {response:?}"
        );
    }
}

#[tokio::test]
async fn only_a_detached_jws_signature_over_the_body_is_accepted() {
    let key = key();
    let pem = pem_of(&key);
    let source = "secrets.public_key = [\"env:KEY\"]\noptions.token = \"header:X-Jws\"\n\
                  options.algorithms = \"ES256\"\noptions.detached = \"true\"\noptions.id = \"json:/id\"\n";
    let (gateway, _directory) = gateway(source, &pem).await;
    let delivery = |signed: &str, body: &str| {
        let [header, _, signature] = token(&key, &json!({"alg": "ES256"}), signed);
        let detached_jws = format!("{header}..{signature}");
        Signed::post(
            "acme/jose",
            &[JSON, ("x-jws", &detached_jws)],
            body.to_owned(),
        )
    };
    let compact_token = token(&key, &json!({"alg": "ES256"}), r#"{"id":"e1"}"#).join(".");
    let attached_jws_request = Signed::post(
        "acme/jose",
        &[JSON, ("x-jws", &compact_token)],
        r#"{"id":"e9"}"#,
    );
    let first_body = r#"{"id":"e1"}"#;
    deliver(
        &gateway,
        &[
            ("the first", delivery(first_body, first_body), (202, false)),
            (
                "its copy, signed again",
                delivery(first_body, first_body),
                (200, true),
            ),
            (
                "another body",
                delivery(first_body, r#"{"id":"e2"}"#),
                (401, false),
            ),
            (
                "a signature of something else",
                attached_jws_request,
                (401, false),
            ),
        ],
    )
    .await;
    gateway.terminate().await.unwrap();
}

fn pem_of(key: &KeyPair) -> String {
    let body = BASE64.encode(&key.subject_public_key_info());
    format!("-----BEGIN PUBLIC KEY-----\n{body}\n-----END PUBLIC KEY-----\n")
}

/// A root certificate authority that issues key certificates, whose purpose is given by the extension
/// 1.3.6.1.4.1.55555.N.
struct Chain {
    root: CertifiedIssuer<'static, KeyPair>,
}

impl Chain {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let root = CertifiedIssuer::self_signed(params, key()).unwrap();
        Self { root }
    }

    fn pin(&self) -> String {
        let digest = ring::digest::digest(&ring::digest::SHA256, self.root.der());
        HEXLOWER.encode(digest.as_ref())
    }

    fn token(&self, purpose: u64, payload: &str) -> String {
        let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
        let identifier = [1, 3, 6, 1, 4, 1, 55_555, purpose];
        params.custom_extensions = vec![CustomExtension::from_oid_content(&identifier, vec![5, 0])];
        let key = key();
        let leaf = params.signed_by(&key, &self.root).unwrap();
        let chain = [leaf.der(), self.root.der()].map(|der| BASE64.encode(der));
        token(&key, &json!({"alg": "ES256", "x5c": chain}), payload).join(".")
    }
}

#[tokio::test]
async fn a_signature_with_a_certificate_chain_verifies_only_under_the_pinned_root() {
    let pinned_chain = Chain::new();
    let other_chain = Chain::new();
    let source = format!(
        "options.token = \"json:/signedPayload\"\noptions.algorithms = \"ES256\"\noptions.x5c_roots = \"{}\"\n\
         options.x5c_extensions = \"1.3.6.1.4.1.55555.1\"\noptions.id = \"claim:/uuid\"\n\
         options.audience = \"com.acme\"\noptions.audience_at = \"/data/bundle /summary/bundle\"\n",
        pinned_chain.pin()
    );
    let (gateway, _directory) = gateway(&source, "").await;
    let claims =
        |id: &str, member: &str| json!({"uuid": id, member: {"bundle": "com.acme"}}).to_string();
    let body = |token: &str| json!({ "signedPayload": token }).to_string();
    let delivery = |body: String| Signed::post("acme/jose", &[JSON], body);
    let first = pinned_chain.token(1, &claims("e1", "data"));
    let summary = pinned_chain.token(1, &claims("e2", "summary"));
    let other_app_payload = json!({"uuid": "e3", "data": {"bundle": "com.other"}}).to_string();
    deliver(
        &gateway,
        &[
            ("the first", delivery(body(&first)), (202, false)),
            ("its retry", delivery(body(&first)), (200, true)),
            (
                "with what nobody signed",
                delivery(format!("{{ \"signedPayload\": \"{first}\", \"more\": 1 }}")),
                (200, true),
            ),
            ("a summary", delivery(body(&summary)), (202, false)),
            (
                "another app's",
                delivery(body(&pinned_chain.token(1, &other_app_payload))),
                (401, false),
            ),
            (
                "a certificate for something else",
                delivery(body(&pinned_chain.token(2, &claims("e4", "data")))),
                (401, false),
            ),
            (
                "under another root",
                delivery(body(&other_chain.token(1, &claims("e5", "data")))),
                (401, false),
            ),
        ],
    )
    .await;
    gateway.terminate().await.unwrap();
}
