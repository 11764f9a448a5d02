//! Computes and verifies MACs and tokens in constant time.

use std::sync::OnceLock;

use hookgate_message::MAX_MESSAGE;
use hookgate_process::priority;
use ring::hmac;

use super::hash::Hash;
use super::key::Key;

/// How a signature is computed from a key and a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mac {
    /// HMAC (RFC 2104).
    Hmac(Hash),
    /// HMAC-MD5, which is not broken by MD5 collisions (RFC 6151, 2.3).
    HmacMd5,
    /// A plain digest of a message that includes the secret.
    Plain(Hash),
}

impl Mac {
    /// Returns the length of the MAC in bytes.
    pub fn length(self) -> usize {
        match self {
            Self::Hmac(hash) | Self::Plain(hash) => hash.digest_algorithm().output_len(),
            Self::HmacMd5 => 16,
        }
    }
}

/// One part of the message that a MAC covers.
#[derive(Debug, Clone, Copy)]
pub enum MessagePart<'a> {
    /// Literal bytes.
    Bytes(&'a [u8]),
    /// The key that is currently being tried. Only used in plain digests.
    ThisKey,
    /// The key of a different secret. Only used in plain digests.
    Key(&'a Key),
}

/// Returns the index of the key under which `signature` is valid, or `None` if no key matches.
pub fn verify_mac(
    mac: Mac,
    keys: &[Key],
    message: &[MessagePart<'_>],
    signature: &[u8],
) -> Option<usize> {
    keys.iter().position(|key| match (mac, message) {
        // Fast path for the most common case: `ring` computes and compares the HMAC in one step.
        (Mac::Hmac(hash), [MessagePart::Bytes(whole)]) if whole.len() <= MAX_MESSAGE => {
            hmac::verify(key.hmac(hash), whole, signature).is_ok()
        }
        _ => constant_time_eq(&compute_mac(mac, key, message), signature),
    })
}

/// Returns the index of the key that equals `value`, or `None` if no key matches.
pub fn verify_token(keys: &[Key], value: &[u8]) -> Option<usize> {
    keys.iter()
        .position(|key| constant_time_eq(&key.bytes, value))
}

/// Returns the secret itself, as a provider sends it in a token scheme. Used to simulate a provider, never for
/// verification.
pub fn token_bytes(key: &Key) -> Vec<u8> {
    key.bytes.to_vec()
}

/// Computes the MAC of a message, as a provider would. To check a signature, use [`verify_mac`] instead.
pub fn sign(mac: Mac, key: &Key, message: &[MessagePart<'_>]) -> Vec<u8> {
    compute_mac(mac, key, message)
}

pub(super) fn compute_mac(mac: Mac, key: &Key, message: &[MessagePart<'_>]) -> Vec<u8> {
    let pieces = message.iter().map(|piece| match piece {
        MessagePart::Bytes(bytes) => bytes,
        MessagePart::ThisKey => &**key.bytes,
        MessagePart::Key(other) => &**other.bytes,
    });
    let pieces = pieces.flat_map(priority::yielding_chunks);
    match mac {
        Mac::Hmac(hash) => {
            let mut context = hmac::Context::with_key(key.hmac(hash));
            pieces.for_each(|piece| context.update(piece));
            context.sign().as_ref().to_vec()
        }
        Mac::HmacMd5 => {
            use ::hmac::{Hmac, KeyInit as _, Mac as _};
            let mut context = Hmac::<md5::Md5>::new_from_slice(&key.bytes)
                .expect("HMAC accepts keys of any length");
            pieces.for_each(|piece| context.update(piece));
            context.finalize().into_bytes().to_vec()
        }
        Mac::Plain(hash) => hash.digest_pieces(pieces),
    }
}

/// Compares two values without revealing through timing where they differ. It does so by comparing their HMACs under a
/// random per-process key.
///
/// # Panics
///
/// Panics if the system's random number generator fails.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    static KEY: OnceLock<hmac::Key> = OnceLock::new();
    let key = KEY.get_or_init(|| {
        hmac::Key::generate(hmac::HMAC_SHA256, &ring::rand::SystemRandom::new())
            .expect("the system's random number generator failed")
    });
    hmac::verify(key, a, hmac::sign(key, b).as_ref()).is_ok()
}
