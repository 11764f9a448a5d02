use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, IsCa, Issuer, KeyPair,
    PKCS_ECDSA_P256_SHA256,
};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde_json::json;

use super::*;
use crate::crypto::Hash;
use crate::crypto::jwk::KeySet;

const NOW: u64 = 1_760_000_000_000;
/// The extension 1.3.6.1.4.1.55555.1, which the first certificate has. The second certificate's extension ends in .2.
const PURPOSE_OID: [u64; 8] = [1, 3, 6, 1, 4, 1, 55_555, 1];
const PURPOSE_OIDS: [&str; 2] = ["1.3.6.1.4.1.55555.1", "1.3.6.1.4.1.55555.2"];

/// A webhook signature that TrueLayer publishes in truelayer-signing (test-resources/webhook-signature.txt), and the
/// key set that is published with it.
const TRUELAYER_JWS: &str = "eyJhbGciOiJFUzUxMiIsImtpZCI6IjQ1ZmM3NWNmLTU2NDktNDEzNC04NGIzLTE5MmMyYzc4ZTk5MCIsInRsX3ZlcnNpb24iOiIyIiwidGxfaGVhZGVycyI6IlgtVGwtV2ViaG9vay1UaW1lc3RhbXAsQ29udGVudC1UeXBlIiwiamt1IjoiaHR0cHM6Ly93ZWJob29rcy50cnVlbGF5ZXIuY29tLy53ZWxsLWtub3duL2p3a3MifQ..AB9S1dzZTmw0tofUjJNGO7Kt_jZsahPyIrBTdhfxBWOI3KoLALkMy6ka1MjpZQx06_hQUJnanu9K_LS6V9lNaNGiAX5Cos5RWQfbeBCZWqAvIpXO3FvIzyJKRaTYK8FBG4lfJYPi76_pIkCLGKWeq8__7ElpMVRcLTM5IBKWL8isVZn_";
const TRUELAYER_KEYS: &str = r#"{"keys":[{"kty":"EC","alg":"ES512","kid":"45fc75cf-5649-4134-84b3-192c2c78e990","crv":"P-521",
    "x":"oLuW4nFqoUuR8d7FVsUoI62libYdQlWGtLStnqdudLY92bQ0ra5eZAbkunrGTR9-w9mr4o2Etyb6pC7YB2-23WM",
    "y":"AX1cjkGMiltikPrkX49qwuJDdcETaTsj-kyFP8jsF9W5XAB3Z4tBiQtc72DQnJYeKyAV_T6qZTtFKFr-Tp4iu-j7"}]}"#;
const TRUELAYER_PAYLOAD: &str = "POST /tl-webhook\nX-Tl-Webhook-Timestamp: 2021-11-29T11:42:55Z\nContent-Type: application/json\n\
    {\"event_type\":\"example\",\"event_id\":\"18b2842b-a57b-4887-a0a6-d3c7c36f1020\"}";

#[test]
fn a_published_detached_p521_signature_matches_only_its_message() {
    let set = KeySet::read(TRUELAYER_KEYS.as_bytes()).unwrap();
    let jws = Jws::read(TRUELAYER_JWS.as_bytes()).unwrap();
    let key = set.find(jws.key_id().unwrap()).unwrap();
    assert_eq!(key.algorithm(), PublicAlgorithm::EcdsaP521);
    let keys = [PublicKey::from_der(&key.bytes).unwrap()];
    let is_verified = |algorithm, payload: &str| {
        let verify_result = jws.verify(&[algorithm], &keys, Some(payload.as_bytes()));
        verify_result.is_some()
    };
    assert!(is_verified(JwsAlgorithm::Es512, TRUELAYER_PAYLOAD));
    let tampered_payload = TRUELAYER_PAYLOAD.replace("11:42:55", "11:42:56");
    assert!(!is_verified(JwsAlgorithm::Es512, &tampered_payload));
    assert!(!is_verified(JwsAlgorithm::Es256, TRUELAYER_PAYLOAD));
    assert!(
        jws.verify(&[JwsAlgorithm::Es512], &keys, None).is_none(),
        "it carries nothing"
    );
}

/// The defect, if any, in a token's certificate chain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Chain {
    Valid,
    LacksPurpose,
    Expired,
    IssuerIsNoAuthority,
    RootSignsItselfAlone,
}

struct Made {
    /// The certificates in base64, as in `x5c`.
    certificates: Vec<String>,
    key: KeyPair,
    root: String,
}

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap()
}

fn params_with_purpose(last: u64) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
    let mut oid = PURPOSE_OID;
    oid[7] = last;
    params.custom_extensions = vec![CustomExtension::from_oid_content(&oid, vec![5, 0])];
    params
}

fn authority_params(last: u64) -> CertificateParams {
    let mut params = params_with_purpose(last);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

impl Chain {
    fn build_chain(self) -> Made {
        let root = CertifiedIssuer::self_signed(authority_params(3), key()).unwrap();
        let intermediate_params = if self == Self::IssuerIsNoAuthority {
            params_with_purpose(2)
        } else {
            authority_params(2)
        };
        let between_key = key();
        let signed = if self == Self::RootSignsItselfAlone {
            let other = CertifiedIssuer::self_signed(authority_params(3), key()).unwrap();
            intermediate_params.signed_by(&between_key, &other).unwrap()
        } else {
            intermediate_params.signed_by(&between_key, &root).unwrap()
        };
        let issuer = Issuer::new(intermediate_params, between_key);
        let mut leaf = params_with_purpose(if self == Self::LacksPurpose { 9 } else { 1 });
        if self == Self::Expired {
            leaf.not_after = rcgen::date_time_ymd(2020, 1, 1);
        }
        let key = key();
        let leaf = leaf.signed_by(&key, &issuer).unwrap();
        let chain_der = [leaf.der(), signed.der(), root.der()];
        Made {
            root: data_encoding::HEXLOWER.encode(&Hash::Sha256.digest_bytes(root.der())),
            certificates: chain_der.map(|der| BASE64.encode(der)).to_vec(),
            key,
        }
    }
}

impl Made {
    fn sign_token(&self, payload: &str) -> String {
        let header = json!({"alg": "ES256", "x5c": self.certificates}).to_string();
        let signing_input =
            [header.as_str(), payload].map(|part| BASE64URL_NOPAD.encode(part.as_bytes()));
        let signing_input = signing_input.join(".");
        let random = SystemRandom::new();
        let key = self.key.serialize_der();
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key, &random);
        let signature = key
            .unwrap()
            .sign(&random, signing_input.as_bytes())
            .unwrap();
        format!(
            "{signing_input}.{}",
            BASE64URL_NOPAD.encode(signature.as_ref())
        )
    }

    fn requirements(&self) -> ChainRequirements {
        ChainRequirements {
            roots: vec![self.root.clone()],
            extensions: PURPOSE_OIDS.map(String::from).to_vec(),
        }
    }

    fn rejection_reason(&self, pins: &ChainRequirements) -> String {
        let token = self.sign_token("{}");
        let jws = Jws::read(token.as_bytes()).unwrap();
        jws.certified_key(pins, NOW).unwrap_err().to_string()
    }
}

#[test]
fn the_first_certificates_key_verifies_where_its_chain_ends_in_a_pinned_root() {
    let chain = Chain::Valid.build_chain();
    let token = chain.sign_token(r#"{"id":"e1"}"#);
    let jws = Jws::read(token.as_bytes()).unwrap();
    let keys = [jws.certified_key(&chain.requirements(), NOW).unwrap()];
    let found = jws.verify(&[JwsAlgorithm::Es256], &keys, None);
    assert_eq!(found, Some((0, br#"{"id":"e1"}"#.to_vec())));
    let other = Chain::Valid.build_chain();
    let forged_token = other.sign_token(r#"{"id":"e1"}"#);
    let forged_token = Jws::read(forged_token.as_bytes()).unwrap();
    assert!(
        forged_token
            .verify(&[JwsAlgorithm::Es256], &keys, None)
            .is_none(),
        "signed by another chain's key"
    );
}

#[test]
fn untrusted_wrong_purpose_and_broken_chains_are_rejected_with_a_reason() {
    let chain = Chain::Valid.build_chain();
    let other = Chain::Valid.build_chain();
    let expected = format!(
        "the chain does not end in a pinned root: the last certificate's SHA-256 is {}",
        chain.root
    );
    assert_eq!(chain.rejection_reason(&other.requirements()), expected);
    let no_pins = ChainRequirements::default();
    assert_eq!(chain.rejection_reason(&no_pins), expected);

    let without_purpose = Chain::LacksPurpose.build_chain();
    assert_eq!(
        without_purpose.rejection_reason(&without_purpose.requirements()),
        "certificate 1 of the chain lacks the extension 1.3.6.1.4.1.55555.1"
    );
    for broken in [
        Chain::Expired,
        Chain::IssuerIsNoAuthority,
        Chain::RootSignsItselfAlone,
    ] {
        let broken_chain = broken.build_chain();
        let message = broken_chain.rejection_reason(&broken_chain.requirements());
        assert!(
            message.starts_with("the certificate chain is not trusted: "),
            "{message}"
        );
    }
    // An empty list, a pinned root alone, and an entry that is not a certificate are all invalid chains.
    for certificates in [
        vec![],
        vec![chain.certificates[2].clone()],
        vec!["?".into()],
    ] {
        let truncated_chain = Made {
            certificates,
            root: chain.root.clone(),
            key: key(),
        };
        assert_eq!(
            truncated_chain.rejection_reason(&truncated_chain.requirements()),
            "the data is not an X.509 certificate"
        );
    }
}

#[test]
fn a_malformed_compact_signature_is_not_parsed() {
    let header = |header: &str| BASE64URL_NOPAD.encode(header.as_bytes());
    let valid_header = header(r#"{"alg":"ES256"}"#);
    assert!(Jws::read(format!("{valid_header}.e30.AA").as_bytes()).is_some());
    for token in [
        String::new(),
        valid_header.clone(),
        format!("{valid_header}.e30"),
        format!("{valid_header}.e30.AA.AA"),
        format!("{valid_header}=.e30.AA"),
        format!("{}.e30.AA", header("{}")),
        format!(
            "{}.e30.AA",
            header(r#"{"alg":"ES256","crit":["b64"],"b64":false}"#)
        ),
        format!("{}.e30.AA", header(r#"{"alg":"ES256","x5c":"text"}"#)),
    ] {
        assert!(Jws::read(token.as_bytes()).is_none(), "{token}");
    }
    for name in ["none", "HS256", "es256", ""] {
        assert_eq!(JwsAlgorithm::from_name(name), None, "{name}");
    }
}
