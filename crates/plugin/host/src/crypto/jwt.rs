//! Verifies JSON Web Tokens and returns their claims.
//!
//! The algorithm in the token's header must be one that the plugin allows, and must match the type of the key. Expiry
//! is checked against the delivery's arrival time. The caller supplies the keys: this module performs no I/O and
//! contains nothing specific to a provider.

use std::borrow::Cow;
use std::time::Duration;

use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::jws::{Jws, decoding_key};
use super::{Key, PublicAlgorithm, PublicKey};

/// How many seconds after `exp` a token is still accepted. The providers' own libraries allow the same leeway.
const EXPIRY_LEEWAY_SECS: f64 = 1.0;
/// How many seconds before `nbf` a token is already accepted, because the sender's clock may be ahead.
const NOT_BEFORE_LEEWAY_SECS: f64 = 60.0;

/// The signature algorithm of a JSON Web Token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are their names")]
pub enum JwtAlgorithm {
    Hs256,
    Hs384,
    Hs512,
    Es256,
    Es384,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Eddsa,
}

impl JwtAlgorithm {
    fn to_jsonwebtoken(self) -> Algorithm {
        match self {
            Self::Hs256 => Algorithm::HS256,
            Self::Hs384 => Algorithm::HS384,
            Self::Hs512 => Algorithm::HS512,
            Self::Es256 => Algorithm::ES256,
            Self::Es384 => Algorithm::ES384,
            Self::Rs256 => Algorithm::RS256,
            Self::Rs384 => Algorithm::RS384,
            Self::Rs512 => Algorithm::RS512,
            Self::Ps256 => Algorithm::PS256,
            Self::Eddsa => Algorithm::EdDSA,
        }
    }

    /// Returns whether the algorithm uses a shared secret.
    pub fn is_symmetric(self) -> bool {
        matches!(self, Self::Hs256 | Self::Hs384 | Self::Hs512)
    }

    /// Returns the type of public key that the algorithm needs, or `None` if it uses a shared secret.
    pub fn public_key_algorithm(self) -> Option<PublicAlgorithm> {
        match self {
            Self::Hs256 | Self::Hs384 | Self::Hs512 => None,
            Self::Es256 => Some(PublicAlgorithm::EcdsaP256),
            Self::Es384 => Some(PublicAlgorithm::EcdsaP384),
            Self::Rs256 | Self::Rs384 | Self::Rs512 | Self::Ps256 => Some(PublicAlgorithm::Rsa),
            Self::Eddsa => Some(PublicAlgorithm::Ed25519),
        }
    }
}

/// The keys that a token may be verified with.
#[derive(Debug, Clone, Copy)]
pub enum JwtKeys<'a> {
    /// The active values of a secret.
    Secret(&'a [Key]),
    /// Public keys.
    Public(&'a [PublicKey]),
}

/// The reason why a token is invalid. Never contains the token's claims or signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// The token is not three base64 parts with a JSON header, has a critical extension, or has an invalid timestamp.
    #[error("the token is not a well-formed JSON Web Token")]
    Malformed,
    /// The token uses an algorithm that the plugin does not allow.
    #[error("the token is signed with {0:?}, which the source does not allow")]
    Algorithm(Algorithm),
    /// The signature matches none of the keys.
    #[error("the token's signature matches none of the keys")]
    Signature,
    /// The token is authentic, but expired this many seconds ago.
    #[error(
        "the token's signature is valid, but the token expired {0} s ago by the gateway's clock"
    )]
    Expired(u64),
    /// The token is authentic, but only becomes valid in this many seconds.
    #[error(
        "the token's signature is valid, but the token starts {0} s ahead of the gateway's clock"
    )]
    Early(u64),
}

/// Verifies a token at the time `now` (Unix time in milliseconds). Returns the index of the matching key, and the
/// claims as their original JSON text.
pub fn verify_jwt(
    algorithms: &[JwtAlgorithm],
    keys: JwtKeys<'_>,
    token: &[u8],
    now: u64,
) -> Result<(usize, String), JwtError> {
    // `jsonwebtoken` ignores critical extensions (RFC 7515, 4.1.11), so reject them here.
    Jws::read(token).ok_or(JwtError::Malformed)?;
    let token = std::str::from_utf8(token).map_err(|_| JwtError::Malformed)?;
    let header_algorithm = decode_header(token).map_err(|_| JwtError::Malformed)?.alg;
    let algorithm = algorithms
        .iter()
        .find(|alg| alg.to_jsonwebtoken() == header_algorithm);
    let algorithm = *algorithm.ok_or(JwtError::Algorithm(header_algorithm))?;
    let (index, claims) = match keys {
        JwtKeys::Secret(keys) if algorithm.is_symmetric() => {
            let keys = keys.iter().map(|key| DecodingKey::from_secret(&key.bytes));
            first_matching_key(header_algorithm, keys.enumerate(), token)
        }
        JwtKeys::Public(keys) => {
            let keys = keys.iter().enumerate();
            let candidates =
                keys.filter(|(_, key)| algorithm.public_key_algorithm() == Some(key.algorithm));
            let keys = candidates.filter_map(|(index, key)| Some((index, decoding_key(key)?)));
            first_matching_key(header_algorithm, keys, token)
        }
        JwtKeys::Secret(_) => None,
    }
    .ok_or(JwtError::Signature)?;
    check_time(&claims, now)?;
    Ok((index, claims.get().to_owned()))
}

fn first_matching_key(
    algorithm: Algorithm,
    mut keys: impl Iterator<Item = (usize, DecodingKey)>,
    token: &str,
) -> Option<(usize, Box<RawValue>)> {
    let mut validation = Validation::new(algorithm);
    // `jsonwebtoken` would use the system clock, but the caller supplies the time. The plugin checks the audience.
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_aud = false;
    keys.find_map(|(index, key)| {
        let token = decode::<Box<RawValue>>(token, &key, &validation).ok()?;
        Some((index, token.claims))
    })
}

/// A token's time claims, as Unix time in seconds with an optional fraction (RFC 7519, `NumericDate`).
#[derive(Deserialize)]
struct ValidityPeriod<'a> {
    exp: Option<f64>,
    nbf: Option<f64>,
    /// Unused. The field is declared so that a duplicate `iat` is an error.
    #[serde(borrow, rename = "iat")]
    _iat: Option<Cow<'a, RawValue>>,
}

fn check_time(claims: &RawValue, now: u64) -> Result<(), JwtError> {
    let validity_period = serde_json::from_str::<ValidityPeriod<'_>>(claims.get());
    let ValidityPeriod { exp, nbf, .. } = validity_period.map_err(|_| JwtError::Malformed)?;
    let now = Duration::from_millis(now).as_secs_f64();
    let whole_seconds =
        |seconds| Duration::try_from_secs_f64(seconds).map_or(u64::MAX, |time| time.as_secs());
    match (exp, nbf) {
        (Some(exp), _) if now >= exp + EXPIRY_LEEWAY_SECS => {
            Err(JwtError::Expired(whole_seconds(now - exp)))
        }
        (_, Some(nbf)) if now < nbf - NOT_BEFORE_LEEWAY_SECS => {
            Err(JwtError::Early(whole_seconds(nbf - now)))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::BASE64URL_NOPAD;
    use jsonwebtoken::crypto::sign;
    use jsonwebtoken::{EncodingKey, Header, encode};
    use rcgen::{
        KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PublicKeyData,
    };
    use serde_json::json;

    use super::super::KeyForm;
    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const SECRET: &[u8] = b"a secret of thirty-two bytes, no";

    fn secret(value: &[u8]) -> Key {
        Key::decode(KeyForm::Raw, value, false).unwrap()
    }

    fn sign_token(claims: &serde_json::Value) -> String {
        encode(
            &Header::new(Algorithm::HS256),
            claims,
            &EncodingKey::from_secret(SECRET),
        )
        .unwrap()
    }

    fn verify_claims(token: &str) -> Result<(usize, String), JwtError> {
        let keys = [secret(b"another secret of enough bytes"), secret(SECRET)];
        verify_jwt(
            &[JwtAlgorithm::Hs256],
            JwtKeys::Secret(&keys),
            token.as_bytes(),
            NOW,
        )
    }

    #[test]
    fn a_token_signed_with_any_active_secret_returns_its_claims_verbatim() {
        let verify_result = verify_claims(&sign_token(&json!({"jti": "e1", "n": 1.50})));
        assert_eq!(verify_result, Ok((1, r#"{"jti":"e1","n":1.5}"#.into())));
    }

    #[test]
    fn a_token_is_accepted_only_in_its_validity_period() {
        let error_for = |claims_of: serde_json::Value| verify_claims(&sign_token(&claims_of)).err();
        let now = NOW / 1000;
        assert_eq!(error_for(json!({"nbf": now, "exp": now + 1})), None);
        assert_eq!(error_for(json!({"exp": now})), None, "the last second");
        assert_eq!(
            error_for(json!({"exp": now - 1})),
            Some(JwtError::Expired(1))
        );
        assert_eq!(
            error_for(json!({"nbf": now + 60})),
            None,
            "the sender's clock may be ahead"
        );
        assert_eq!(
            error_for(json!({"nbf": now + 61})),
            Some(JwtError::Early(61))
        );
        assert_eq!(
            error_for(json!({"nbf": 1e300})),
            Some(JwtError::Early(u64::MAX))
        );
        assert_eq!(error_for(json!({"exp": "soon"})), Some(JwtError::Malformed));
        assert_eq!(error_for(json!({})), None, "not every token ends");
    }

    #[test]
    fn tampered_foreign_and_malformed_tokens_are_rejected() {
        let valid_token = sign_token(&json!({"jti": "e1"}));
        let [head, body, signature] = valid_token.split('.').collect::<Vec<_>>()[..] else {
            panic!("{valid_token}");
        };
        // The base64url encodings of {"alg":"none"} and {"jti":"e2"}.
        let alg_none_header = "eyJhbGciOiJub25lIn0";
        let other_payload = "eyJqdGkiOiJlMiJ9";
        for token in [
            format!("{head}.{other_payload}.{signature}"),
            format!("{alg_none_header}.{body}.{signature}"),
            format!("{alg_none_header}.{body}."),
            format!("{head}.{body}."),
            format!("{head}.{body}"),
            format!("{valid_token}.x"),
            format!("{valid_token}="),
            String::new(),
            "..".into(),
        ] {
            assert_eq!(verify_claims(&token).ok(), None, "{token}");
        }
        assert_eq!(
            verify_jwt(
                &[JwtAlgorithm::Hs512],
                JwtKeys::Secret(&[secret(SECRET)]),
                valid_token.as_bytes(),
                NOW
            ),
            Err(JwtError::Algorithm(Algorithm::HS256))
        );
        assert_eq!(
            verify_jwt(
                &[],
                JwtKeys::Secret(&[secret(SECRET)]),
                valid_token.as_bytes(),
                NOW
            ),
            Err(JwtError::Algorithm(Algorithm::HS256))
        );
    }

    #[test]
    fn a_token_with_a_critical_extension_is_rejected_under_a_secret_and_under_a_public_key() {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let public = [PublicKey::from_der(&pair.subject_public_key_info()).unwrap()];
        let secrets = [secret(SECRET)];
        let cases = [
            (
                JwtAlgorithm::Hs256,
                EncodingKey::from_secret(SECRET),
                JwtKeys::Secret(&secrets),
            ),
            (
                JwtAlgorithm::Es256,
                EncodingKey::from_ec_der(&pair.serialize_der()),
                JwtKeys::Public(&public),
            ),
        ];
        for (algorithm, key, keys) in cases {
            let token = |extra: &str| {
                let name = if algorithm.is_symmetric() {
                    "HS256"
                } else {
                    "ES256"
                };
                let encoded_header =
                    BASE64URL_NOPAD.encode(format!(r#"{{"alg":"{name}"{extra}}}"#).as_bytes());
                let signing_input = format!("{encoded_header}.{}", BASE64URL_NOPAD.encode(b"{}"));
                let signature =
                    sign(signing_input.as_bytes(), &key, algorithm.to_jsonwebtoken()).unwrap();
                format!("{signing_input}.{signature}")
            };
            let verify = |token: String| verify_jwt(&[algorithm], keys, token.as_bytes(), NOW);
            assert!(verify(token("")).is_ok(), "{algorithm:?}");
            for extra in [
                r#","crit":["until"],"until":1"#,
                r#","crit":[]"#,
                r#","crit":["exp"]"#,
            ] {
                assert_eq!(
                    verify(token(extra)),
                    Err(JwtError::Malformed),
                    "{algorithm:?} {extra}"
                );
            }
        }
    }

    #[test]
    fn each_kind_of_public_key_verifies_its_own_algorithm_alone() {
        let kinds = [
            (JwtAlgorithm::Es256, &PKCS_ECDSA_P256_SHA256),
            (JwtAlgorithm::Es384, &PKCS_ECDSA_P384_SHA384),
            (JwtAlgorithm::Eddsa, &PKCS_ED25519),
        ];
        let all_algorithms = kinds.map(|(algorithm, _)| algorithm);
        let pairs =
            kinds.map(|(algorithm, kind)| (algorithm, KeyPair::generate_for(kind).unwrap()));
        let keys: Vec<_> = pairs
            .iter()
            .map(|(_, pair)| PublicKey::from_der(&pair.subject_public_key_info()).unwrap())
            .collect();
        for (index, (algorithm, pair)) in pairs.iter().enumerate() {
            let der = pair.serialize_der();
            let key = match algorithm {
                JwtAlgorithm::Eddsa => EncodingKey::from_ed_der(&der),
                _ => EncodingKey::from_ec_der(&der),
            };
            let token = encode(
                &Header::new(algorithm.to_jsonwebtoken()),
                &json!({"jti": "e"}),
                &key,
            )
            .unwrap();
            let found = verify_jwt(
                &all_algorithms,
                JwtKeys::Public(&keys),
                token.as_bytes(),
                NOW,
            );
            assert_eq!(found.map(|(index, _)| index), Ok(index), "{algorithm:?}");
            let other_algorithms: Vec<_> = all_algorithms
                .iter()
                .copied()
                .filter(|other| other != algorithm)
                .collect();
            let found = verify_jwt(
                &other_algorithms,
                JwtKeys::Public(&keys),
                token.as_bytes(),
                NOW,
            );
            assert_eq!(found.ok(), None, "{algorithm:?}");
        }
    }

    #[test]
    fn a_public_key_is_never_an_hmac_secret() {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let der = pair.subject_public_key_info();
        let key = EncodingKey::from_secret(&der);
        let token = encode(&Header::new(Algorithm::HS256), &json!({"jti": "e"}), &key).unwrap();
        let keys = [PublicKey::from_der(&der).unwrap()];
        for algorithm in [JwtAlgorithm::Hs256, JwtAlgorithm::Es256] {
            let found = verify_jwt(&[algorithm], JwtKeys::Public(&keys), token.as_bytes(), NOW);
            assert_eq!(found.ok(), None, "{algorithm:?}");
        }
    }
}
