//! JSON Web Signatures (RFC 7515) in compact form: over what the token carries, or over what it lacks and the delivery
//! has (detached: appendix F).
//!
//! Says what was signed and nothing of what that means: claims and their times are [`super::jwt`]'s. Headers that must be
//! understood (`crit`) are refused, since none is. A key is handed in, or is the first certificate's in the token's own
//! header, where a pinned root vouches for the chain. Fetches nothing.

use data_encoding::{BASE64, BASE64URL_NOPAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use p521::ecdsa::signature::Verifier as _;
use serde::Deserialize;

use super::certificate::{self, CertificateError, ChainRequirements};
use super::{PublicAlgorithm, PublicKey};

/// The algorithm of a signature under a public key (RFC 7518, section 3.1; RFC 8037).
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
    /// Returns the algorithm of this name, as `alg` in a header has it.
    pub fn named(name: &str) -> Option<Self> {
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

    fn key(self) -> PublicAlgorithm {
        match self {
            Self::Es256 => PublicAlgorithm::EcdsaP256,
            Self::Es384 => PublicAlgorithm::EcdsaP384,
            Self::Es512 => PublicAlgorithm::EcdsaP521,
            Self::Rs256 | Self::Rs384 | Self::Rs512 | Self::Ps256 => PublicAlgorithm::Rsa,
            Self::Eddsa => PublicAlgorithm::Ed25519,
        }
    }

    /// Returns what the library calls it; `None` where it has none of it.
    fn library(self) -> Option<Algorithm> {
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

/// A signature in compact form, taken apart.
pub struct Jws<'a> {
    header: JwsHeader,
    /// As they are written: what is signed is the text.
    head: &'a str,
    payload: &'a str,
    signature: &'a str,
}

impl<'a> Jws<'a> {
    /// Takes a token apart; `None` where it is none, or has a header that would have to be understood.
    pub fn read(token: &'a [u8]) -> Option<Self> {
        let token = std::str::from_utf8(token).ok()?;
        let mut parts = token.split('.');
        let (head, payload, signature) = (parts.next()?, parts.next()?, parts.next()?);
        let header = BASE64URL_NOPAD.decode(head.as_bytes()).ok()?;
        let header: JwsHeader = serde_json::from_slice(&header).ok()?;
        let is_one = parts.next().is_none() && header.crit.is_none();
        is_one.then_some(Self {
            header,
            head,
            payload,
            signature,
        })
    }

    /// Returns the `kid` in the header.
    pub fn key_id(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    /// Returns how many certificates its header has.
    pub fn certificates(&self) -> usize {
        self.header.x5c.len()
    }

    /// Returns the key of the header's first certificate, where its chain ends in a root of `pins`, at `now`, in ms since
    /// 1970.
    pub fn certified_key(
        &self,
        pins: &ChainRequirements,
        now: u64,
    ) -> Result<PublicKey, CertificateError> {
        let decoded = self
            .header
            .x5c
            .iter()
            .map(|one| BASE64.decode(one.as_bytes()));
        let chain = decoded.collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|_| CertificateError::NotX509)?;
        certificate::key_of_chain(&chain, pins, now)
    }

    /// Returns the payload where the signature fits one of the keys, with that one's place. `detached` is the payload of a
    /// token that has none in itself.
    pub fn verify(
        &self,
        algorithms: &[JwsAlgorithm],
        keys: &[PublicKey],
        detached: Option<&[u8]>,
    ) -> Option<(usize, Vec<u8>)> {
        let named = JwsAlgorithm::named(&self.header.alg);
        let algorithm = named.filter(|named| algorithms.contains(named))?;
        let encoded = match detached {
            Some(payload) if self.payload.is_empty() => BASE64URL_NOPAD.encode(payload),
            None if !self.payload.is_empty() => self.payload.to_owned(),
            _ => return None,
        };
        let message = [self.head, ".", &encoded].concat();
        let place = keys.iter().position(|key| {
            key.algorithm == algorithm.key() && self.fits(algorithm, key, message.as_bytes())
        })?;
        let payload = match detached {
            Some(_) => Vec::new(),
            None => BASE64URL_NOPAD.decode(encoded.as_bytes()).ok()?,
        };
        Some((place, payload))
    }

    fn fits(&self, algorithm: JwsAlgorithm, key: &PublicKey, message: &[u8]) -> bool {
        let Some(algorithm) = algorithm.library() else {
            return self.fits_p521(key, message);
        };
        let key = decoding_key(key);
        let fits = |key: &DecodingKey| {
            jsonwebtoken::crypto::verify(self.signature, message, key, algorithm)
        };
        key.is_some_and(|key| fits(&key).unwrap_or(false))
    }

    fn fits_p521(&self, key: &PublicKey, message: &[u8]) -> bool {
        let signature = BASE64URL_NOPAD.decode(self.signature.as_bytes()).ok();
        let signature = signature.and_then(|bytes| p521::ecdsa::Signature::from_slice(&bytes).ok());
        let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(&key.bytes).ok();
        let pair = key.zip(signature);
        pair.is_some_and(|(key, signature)| key.verify(message, &signature).is_ok())
    }
}

/// Returns the key as the library takes it; `None` of a curve that it has not.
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
