//! Verifies JSON Web Signatures (RFC 7515) in compact form. The payload is either in the token, or detached (appendix
//! F) and taken from the delivery.
//!
//! This module does not interpret the payload. [`super::jwt`] handles claims and expiry. Tokens with critical header
//! extensions (`crit`) are rejected, because no extension is supported. The key is either supplied by the caller, or
//! taken from the first certificate in the token's header if that chain ends in a pinned root. This module performs no
//! I/O.

use data_encoding::{BASE64, BASE64URL_NOPAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use p521::ecdsa::signature::Verifier as _;
use serde::Deserialize;

use super::certificate::{self, CertificateError, ChainRequirements};
use super::{PublicAlgorithm, PublicKey};

/// A public-key signature algorithm (RFC 7518, section 3.1; RFC 8037).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are their names")]
pub enum JwsAlgorithm {
    Es256,
    Es384,
    Es512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Eddsa,
}

impl JwsAlgorithm {
    /// Parses the value of an `alg` header parameter.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            "ES512" => Self::Es512,
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "EdDSA" => Self::Eddsa,
            _ => return None,
        })
    }

    fn key_algorithm(self) -> PublicAlgorithm {
        match self {
            Self::Es256 => PublicAlgorithm::EcdsaP256,
            Self::Es384 => PublicAlgorithm::EcdsaP384,
            Self::Es512 => PublicAlgorithm::EcdsaP521,
            Self::Rs256 | Self::Rs384 | Self::Rs512 | Self::Ps256 => PublicAlgorithm::Rsa,
            Self::Eddsa => PublicAlgorithm::Ed25519,
        }
    }

    /// Returns the corresponding algorithm of `jsonwebtoken`, or `None` if that crate does not support it.
    fn to_jsonwebtoken(self) -> Option<Algorithm> {
        Some(match self {
            Self::Es256 => Algorithm::ES256,
            Self::Es384 => Algorithm::ES384,
            Self::Es512 => return None,
            Self::Rs256 => Algorithm::RS256,
            Self::Rs384 => Algorithm::RS384,
            Self::Rs512 => Algorithm::RS512,
            Self::Ps256 => Algorithm::PS256,
            Self::Eddsa => Algorithm::EdDSA,
        })
    }
}

#[derive(Deserialize)]
struct JwsHeader {
    alg: String,
    kid: Option<String>,
    #[serde(default)]
    x5c: Vec<String>,
    crit: Option<serde_json::Value>,
}

/// A parsed JSON Web Signature in compact form.
pub struct Jws<'a> {
    header: JwsHeader,
    /// The three parts are kept in their base64url form, because the signature covers the encoded text.
    head: &'a str,
    payload: &'a str,
    signature: &'a str,
}

impl<'a> Jws<'a> {
    /// Parses a token. Returns `None` if it is malformed or has a `crit` header parameter.
    pub fn read(token: &'a [u8]) -> Option<Self> {
        let token = std::str::from_utf8(token).ok()?;
        let mut parts = token.split('.');
        let encoded_header = parts.next()?;
        let payload = parts.next()?;
        let signature = parts.next()?;
        let header = BASE64URL_NOPAD.decode(encoded_header.as_bytes()).ok()?;
        let header: JwsHeader = serde_json::from_slice(&header).ok()?;
        let is_supported = parts.next().is_none() && header.crit.is_none();
        is_supported.then_some(Self {
            header,
            head: encoded_header,
            payload,
            signature,
        })
    }

    /// Returns the `kid` in the header.
    pub fn key_id(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    /// Returns the number of certificates in the `x5c` header parameter.
    pub fn certificate_count(&self) -> usize {
        self.header.x5c.len()
    }

    /// Returns the key of the first `x5c` certificate, if the chain satisfies `pins` and is valid at `now` (Unix time
    /// in milliseconds).
    pub fn certified_key(
        &self,
        pins: &ChainRequirements,
        now: u64,
    ) -> Result<PublicKey, CertificateError> {
        let decoded_certificates = self
            .header
            .x5c
            .iter()
            .map(|one| BASE64.decode(one.as_bytes()));
        let chain = decoded_certificates.collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|_| CertificateError::NotX509)?;
        certificate::key_of_chain(&chain, pins, now)
    }

    /// Verifies the signature, and returns the index of the matching key and the payload. For a token without a
    /// payload, `detached` supplies the payload and the returned payload is empty.
    pub fn verify(
        &self,
        algorithms: &[JwsAlgorithm],
        keys: &[PublicKey],
        detached: Option<&[u8]>,
    ) -> Option<(usize, Vec<u8>)> {
        let header_algorithm = JwsAlgorithm::from_name(&self.header.alg);
        let algorithm = header_algorithm.filter(|named| algorithms.contains(named))?;
        let encoded_payload = match detached {
            Some(payload) if self.payload.is_empty() => BASE64URL_NOPAD.encode(payload),
            None if !self.payload.is_empty() => self.payload.to_owned(),
            _ => return None,
        };
        let message = [self.head, ".", &encoded_payload].concat();
        let index = keys.iter().position(|key| {
            key.algorithm == algorithm.key_algorithm()
                && self.verifies(algorithm, key, message.as_bytes())
        })?;
        let payload = match detached {
            Some(_) => Vec::new(),
            None => BASE64URL_NOPAD.decode(encoded_payload.as_bytes()).ok()?,
        };
        Some((index, payload))
    }

    fn verifies(&self, algorithm: JwsAlgorithm, key: &PublicKey, message: &[u8]) -> bool {
        let Some(algorithm) = algorithm.to_jsonwebtoken() else {
            return self.verifies_p521(key, message);
        };
        let key = decoding_key(key);
        let verify_with = |key: &DecodingKey| {
            jsonwebtoken::crypto::verify(self.signature, message, key, algorithm)
        };
        key.is_some_and(|key| verify_with(&key).unwrap_or(false))
    }

    fn verifies_p521(&self, key: &PublicKey, message: &[u8]) -> bool {
        let signature = BASE64URL_NOPAD.decode(self.signature.as_bytes()).ok();
        let signature = signature.and_then(|bytes| p521::ecdsa::Signature::from_slice(&bytes).ok());
        let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(&key.bytes).ok();
        let key_and_signature = key.zip(signature);
        key_and_signature.is_some_and(|(key, signature)| key.verify(message, &signature).is_ok())
    }
}

/// Converts a key for use with `jsonwebtoken`. Returns `None` for P-521, which that crate does not support.
pub(super) fn decoding_key(key: &PublicKey) -> Option<DecodingKey> {
    Some(match key.algorithm {
        PublicAlgorithm::Rsa => DecodingKey::from_rsa_der(&key.bytes),
        PublicAlgorithm::EcdsaP256 | PublicAlgorithm::EcdsaP384 => {
            DecodingKey::from_ec_der(&key.bytes)
        }
        PublicAlgorithm::EcdsaP521 => return None,
        PublicAlgorithm::Ed25519 => DecodingKey::from_ed_der(&key.bytes),
    })
}

#[cfg(test)]
mod tests;
