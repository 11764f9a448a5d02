//! Computes and verifies MACs and tokens in constant time.

use std::sync::OnceLock;

use ring::hmac;

use super::hash::Hash;
use super::key::Key;

/// How a signature is computed from a key and a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mac {
    /// HMAC (RFC 2104).
    Hmac(Hash),
    /// HMAC with MD5, which collisions of MD5 do not break (RFC 6151, 2.3).
    HmacMd5,
    /// A digest of the message, which holds the secret itself.
    Plain(Hash),
}

impl Mac {
    /// Returns how many bytes it has.
    pub fn length(self) -> usize {
        match self {
            Self::Hmac(hash) | Self::Plain(hash) => hash.digest().output_len(),
            Self::HmacMd5 => 16,
        }
    }
}

/// A piece of a message.
#[derive(Debug, Clone, Copy)]
pub enum MessagePart<'a> {
    /// These bytes.
    Bytes(&'a [u8]),
    /// The key that is being tried. In plain digests only.
    ThisKey,
    /// Another secret's key. In plain digests only.
    Key(&'a Key),
}

/// Returns which of the keys the signature fits, by its place; `None` where it fits none.
pub fn verify_mac(
    mac: Mac,
    keys: &[Key],
    message: &[MessagePart<'_>],
    signature: &[u8],
) -> Option<usize> {
    keys.iter().position(|key| match (mac, message) {
        // The commonest form needs one pass and no second comparison.
        (Mac::Hmac(hash), [MessagePart::Bytes(whole)]) => {
            hmac::verify(key.hmac(hash), whole, signature).is_ok()
        }
        _ => equal(&compute_mac(mac, key, message), signature),
    })
}

/// Returns which of the keys the value is; `None` where it is none of them.
pub fn verify_token(keys: &[Key], value: &[u8]) -> Option<usize> {
    keys.iter().position(|key| equal(&key.bytes, value))
}

/// Returns a secret as a provider repeats it. For who sends as a provider would; verification never takes this way.
pub fn show_token(key: &Key) -> Vec<u8> {
    key.bytes.to_vec()
}

/// Returns the MAC of a message. For who signs as a provider would; verification never takes this way.
pub fn sign(mac: Mac, key: &Key, message: &[MessagePart<'_>]) -> Vec<u8> {
    compute_mac(mac, key, message)
}

pub(super) fn compute_mac(mac: Mac, key: &Key, message: &[MessagePart<'_>]) -> Vec<u8> {
    let pieces = message.iter().map(|piece| match piece {
        MessagePart::Bytes(bytes) => bytes,
        MessagePart::ThisKey => &**key.bytes,
        MessagePart::Key(other) => &**other.bytes,
    });
    match mac {
        Mac::Hmac(hash) => {
            let mut context = hmac::Context::with_key(key.hmac(hash));
            pieces.for_each(|piece| context.update(piece));
            context.sign().as_ref().to_vec()
        }
        Mac::HmacMd5 => {
            use ::hmac::{Hmac, KeyInit as _, Mac as _};
            let mut context = Hmac::<md5::Md5>::new_from_slice(&key.bytes)
                .expect("HMAC takes keys of any length");
            pieces.for_each(|piece| context.update(piece));
            context.finalize().into_bytes().to_vec()
        }
        Mac::Plain(hash) => hash.of_pieces(pieces),
    }
}

/// Equality in a time that tells nothing of where two values differ: that of their HMACs under a key that
/// nobody knows.
pub fn equal(a: &[u8], b: &[u8]) -> bool {
    static KEY: OnceLock<hmac::Key> = OnceLock::new();
    let key = KEY.get_or_init(|| {
        hmac::Key::generate(hmac::HMAC_SHA256, &ring::rand::SystemRandom::new())
            .expect("the system has no random bytes")
    });
    hmac::verify(key, a, hmac::sign(key, b).as_ref()).is_ok()
}
