//! Public keys and signature verification. Keys for which anyone could forge signatures are rejected during parsing.

mod spki;

use std::fmt;

use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use ring::agreement;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;

use super::Hash;

/// The reason why bytes are not a usable public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PublicKeyError {
    /// The bytes are not in any supported key format.
    #[error(
        "the {length} bytes are not a public key: expected 32 bytes for Ed25519, 65, 97 or 133 bytes for an \
         uncompressed P-256, P-384 or P-521 point, or the DER encoding of such a key or of an RSA key"
    )]
    NoKey {
        /// The decoded length in bytes.
        length: usize,
    },
    /// The key is not a point on its curve, or is a point for which anyone can forge signatures.
    #[error("the {algorithm} key is invalid or unsafe for verifying signatures")]
    Unsafe {
        /// The algorithm that the key's format indicates.
        algorithm: PublicAlgorithm,
    },
    /// An RSA key that is too weak or too large.
    #[error("the RSA key has {bits} bits, but must have 2048 to 8192")]
    RsaSize {
        /// The modulus's length in bits.
        bits: usize,
    },
    /// The key is valid, but for a different algorithm than the plugin needs.
    #[error("the key is for {found}, but the plugin verifies with {wanted}")]
    Algorithm {
        /// The key's algorithm.
        found: PublicAlgorithm,
        /// The algorithm that the plugin needs.
        wanted: PublicAlgorithm,
    },
}

/// The algorithm of a public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the variants are their names")]
pub enum PublicAlgorithm {
    Ed25519,
    #[serde(rename = "ecdsa-p256")]
    EcdsaP256,
    #[serde(rename = "ecdsa-p384")]
    EcdsaP384,
    #[serde(rename = "ecdsa-p521")]
    EcdsaP521,
    Rsa,
}

impl fmt::Display for PublicAlgorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ed25519 => "Ed25519",
            Self::EcdsaP256 => "ECDSA P-256",
            Self::EcdsaP384 => "ECDSA P-384",
            Self::EcdsaP521 => "ECDSA P-521",
            Self::Rsa => "RSA",
        })
    }
}

/// A public-key signature scheme: the algorithm, hash function and signature format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are their names")]
pub enum Scheme {
    Ed25519,
    /// The signature is an ASN.1 DER sequence of two integers.
    EcdsaP256Sha256Der,
    /// The signature is the two integers, 32 bytes each.
    EcdsaP256Sha256Fixed,
    /// Like [`Self::EcdsaP256Sha256Der`], but with SHA-1.
    EcdsaP256Sha1Der,
    RsaPkcs1Sha1,
    RsaPkcs1Sha256,
    RsaPkcs1Sha512,
    RsaPssSha256,
}

impl Scheme {
    /// Returns the type of public key that this scheme needs.
    pub fn algorithm(self) -> PublicAlgorithm {
        match self {
            Self::Ed25519 => PublicAlgorithm::Ed25519,
            Self::EcdsaP256Sha256Der | Self::EcdsaP256Sha256Fixed | Self::EcdsaP256Sha1Der => {
                PublicAlgorithm::EcdsaP256
            }
            Self::RsaPkcs1Sha1
            | Self::RsaPkcs1Sha256
            | Self::RsaPkcs1Sha512
            | Self::RsaPssSha256 => PublicAlgorithm::Rsa,
        }
    }

    fn verifies(self, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        let algorithm: &dyn VerificationAlgorithm = match self {
            Self::EcdsaP256Sha1Der => return verify_p256_sha1(key, message, signature).is_ok(),
            Self::Ed25519 => &signature::ED25519,
            Self::EcdsaP256Sha256Der => &signature::ECDSA_P256_SHA256_ASN1,
            Self::EcdsaP256Sha256Fixed => &signature::ECDSA_P256_SHA256_FIXED,
            Self::RsaPkcs1Sha1 => &signature::RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY,
            Self::RsaPkcs1Sha256 => &signature::RSA_PKCS1_2048_8192_SHA256,
            Self::RsaPkcs1Sha512 => &signature::RSA_PKCS1_2048_8192_SHA512,
            Self::RsaPssSha256 => &signature::RSA_PSS_2048_8192_SHA256,
        };
        let key = UnparsedPublicKey::new(algorithm, key);
        key.verify(message, signature).is_ok()
    }
}

fn verify_p256_sha1(
    key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> Result<(), p256::ecdsa::Error> {
    let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?;
    let signature = p256::ecdsa::Signature::from_der(signature)?;
    key.verify_prehash(&Hash::Sha1.digest_bytes(message), &signature)
}

/// One active public key of a source.
#[derive(Debug)]
pub struct PublicKey {
    pub(super) algorithm: PublicAlgorithm,
    pub(super) bytes: Box<[u8]>,
}

impl PublicKey {
    /// Parses a public key from raw bytes or DER.
    pub fn from_der(bytes: &[u8]) -> Result<Self, PublicKeyError> {
        let (algorithm, bytes) = spki::read(bytes)?;
        let is_safe = match algorithm {
            PublicAlgorithm::Ed25519 => !is_of_small_order(bytes),
            PublicAlgorithm::EcdsaP256 => is_on_curve(&agreement::ECDH_P256, bytes),
            PublicAlgorithm::EcdsaP384 => is_on_curve(&agreement::ECDH_P384, bytes),
            PublicAlgorithm::EcdsaP521 => p521::PublicKey::from_sec1_bytes(bytes).is_ok(),
            PublicAlgorithm::Rsa => true,
        };
        if !is_safe {
            return Err(PublicKeyError::Unsafe { algorithm });
        }
        Ok(Self {
            algorithm,
            bytes: bytes.into(),
        })
    }
}

/// Returns whether an Ed25519 key is one of the few small-order points, for which signatures can be forged without a
/// private key. The all-zero key is one of them. The check ignores the sign of x and also covers non-canonical
/// encodings.
fn is_of_small_order(key: &[u8]) -> bool {
    const ORDER_8_POINTS: [&[u8]; 2] = [
        b"\x26\xe8\x95\x8f\xc2\xb2\x27\xb0\x45\xc3\xf4\x89\xf2\xef\x98\xf0\
          \xd5\xdf\xac\x05\xd3\xc6\x33\x39\xb1\x38\x02\x88\x6d\x53\xfc\x05",
        b"\xc7\x17\x6a\x70\x3d\x4d\xd8\x4f\xba\x3c\x0b\x76\x0d\x10\x67\x0f\
          \x2a\x20\x53\xfa\x2c\x39\xcc\xc6\x4e\xc7\xfd\x77\x92\xac\x03\x7a",
    ];
    let [first, middle @ .., last] = key else {
        return false;
    };
    let last = last & 0x7f;
    let middle_is_all = |byte: u8| middle.iter().all(|b| *b == byte);
    // `is_low`: y is 0 or 1. `is_high`: y is -1, or the non-canonical encoding of 0 or 1 (with the field prime added).
    let is_low = *first <= 1 && last == 0 && middle_is_all(0);
    let is_high = (0xec..=0xee).contains(first) && last == 0x7f && middle_is_all(0xff);
    let is_order_8 = |y: &&[u8]| y[..31] == key[..31] && y[31] == last;
    is_low || is_high || ORDER_8_POINTS.iter().any(is_order_8)
}

/// Returns whether `point` lies on the curve. The check attempts a key agreement, which `ring` rejects for any other
/// point.
fn is_on_curve(curve: &'static agreement::Algorithm, point: &[u8]) -> bool {
    let random = ring::rand::SystemRandom::new();
    let private_key = agreement::EphemeralPrivateKey::generate(curve, &random)
        .expect("the system's random number generator failed");
    let point = agreement::UnparsedPublicKey::new(curve, point);
    agreement::agree_ephemeral(private_key, &point, |_| ()).is_ok()
}

/// Returns the index of the public key under which `signature` is valid, or `None` if no key matches.
pub fn verify_signature(
    scheme: Scheme,
    keys: &[PublicKey],
    message: &[u8],
    signature: &[u8],
) -> Option<usize> {
    keys.iter().position(|key| {
        key.algorithm == scheme.algorithm() && scheme.verifies(&key.bytes, message, signature)
    })
}
