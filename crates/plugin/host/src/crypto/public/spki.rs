//! Identifies the type of a public key: raw keys by their length, and DER by its structure.
//!
//! This module parses only enough DER to determine the algorithm and extract the bytes that verification needs. It
//! performs no cryptography and decodes no text formats. Any unknown structure is rejected.

use super::{PublicAlgorithm, PublicKeyError};

/// The DER prefix of an Ed25519 key: SEQUENCE { SEQUENCE { id-Ed25519 }, BIT STRING }.
const ED25519_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// The DER prefix of a P-256 key: SEQUENCE { SEQUENCE { id-ecPublicKey, prime256v1 }, BIT STRING }.
const P256_PREFIX: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";
/// The DER prefix of a P-384 key (secp384r1).
const P384_PREFIX: &[u8] =
    b"\x30\x76\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x22\x03\x62\x00";
/// The DER prefix of a P-521 key (secp521r1).
const P521_PREFIX: &[u8] =
    b"\x30\x81\x9b\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x23\x03\x81\x86\x00";
/// The contents of SEQUENCE { rsaEncryption, NULL }.
const RSA_ALGORITHM_ID: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";

const INTEGER_TAG: u8 = 0x02;
const BIT_STRING_TAG: u8 = 0x03;
const SEQUENCE_TAG: u8 = 0x30;

/// Accepted sizes of an RSA modulus, in bits. Smaller moduli can be factored, and `ring` cannot verify with larger
/// ones.
const RSA_MODULUS_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

/// Returns a key's algorithm and the bytes that verification needs: 32 bytes for Ed25519, 65 for P-256, 97 for P-384,
/// 133 for P-521, or the DER encoding of an RSA key (RFC 8017, A.1.1).
pub(super) fn read(bytes: &[u8]) -> Result<(PublicAlgorithm, &[u8]), PublicKeyError> {
    if let Some(key) = bytes.strip_prefix(ED25519_PREFIX).or(Some(bytes))
        && key.len() == 32
    {
        return Ok((PublicAlgorithm::Ed25519, key));
    }
    for (head, length, algorithm) in [
        (P256_PREFIX, 65, PublicAlgorithm::EcdsaP256),
        (P384_PREFIX, 97, PublicAlgorithm::EcdsaP384),
        (P521_PREFIX, 133, PublicAlgorithm::EcdsaP521),
    ] {
        let key = bytes.strip_prefix(head).unwrap_or(bytes);
        if key.len() == length && key[0] == 4 {
            return Ok((algorithm, key));
        }
    }
    let key = rsa_of_spki(bytes).unwrap_or(bytes);
    let length = bytes.len();
    match rsa_bits(key) {
        Some(bits) if RSA_MODULUS_BITS.contains(&bits) => Ok((PublicAlgorithm::Rsa, key)),
        Some(bits) => Err(PublicKeyError::RsaSize { bits }),
        None => Err(PublicKeyError::NoKey { length }),
    }
}

fn rsa_of_spki(bytes: &[u8]) -> Option<&[u8]> {
    let (spki, []) = parse_der_element(SEQUENCE_TAG, bytes)? else {
        return None;
    };
    let (RSA_ALGORITHM_ID, rest) = parse_der_element(SEQUENCE_TAG, spki)? else {
        return None;
    };
    match parse_der_element(BIT_STRING_TAG, rest)? {
        ([0, key @ ..], []) => Some(key),
        _ => None,
    }
}

/// Returns the length of the modulus in bits.
fn rsa_bits(key: &[u8]) -> Option<usize> {
    let (numbers, []) = parse_der_element(SEQUENCE_TAG, key)? else {
        return None;
    };
    let (modulus, rest) = parse_der_element(INTEGER_TAG, numbers)?;
    let (_exponent, []) = parse_der_element(INTEGER_TAG, rest)? else {
        return None;
    };
    let leading_zeros = modulus.iter().take_while(|byte| **byte == 0).count();
    let modulus = &modulus[leading_zeros..];
    let first = modulus.first()?;
    Some(modulus.len() * 8 - first.leading_zeros() as usize)
}

/// Parses the DER element at the start of `bytes`, which must have the given tag. Returns its contents and the
/// remaining bytes.
fn parse_der_element(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (found, rest) = bytes.split_first()?;
    let (first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(*first), rest),
        0x81 => (usize::from(*rest.first()?), rest.get(1..)?),
        0x82 => (
            usize::from(u16::from_be_bytes(rest.get(..2)?.try_into().ok()?)),
            rest.get(2..)?,
        ),
        _ => return None,
    };
    (*found == tag)
        .then(|| rest.split_at_checked(length))
        .flatten()
}
