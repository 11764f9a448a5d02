//! Keys, hashes and signature verification, built on `ring`, and on RustCrypto crates for the algorithms that `ring`
//! lacks.
//!
//! Keys are decoded strictly. Errors give a reason but never contain the key, and this module never prints a key. All
//! comparisons take constant time: they use either `ring`'s verification or HMACs under a random per-process key.
//! Public keys and secrets are separate types, so that a MAC is never keyed with a public key, which would let anyone
//! forge it.

pub mod certificate;
mod hash;
pub mod jwk;
pub mod jws;
pub mod jwt;
mod key;
mod keyring;
mod mac;
mod public;

pub use hash::{Digest, Hash, Sha256, sha256};
pub use key::{Key, KeyError, KeyForm, MIN_KEY_BYTES};
pub use keyring::Keyring;
pub use mac::{Mac, MessagePart, constant_time_eq, sign, token_bytes, verify_mac, verify_token};
pub use public::{PublicAlgorithm, PublicKey, PublicKeyError, Scheme, verify_signature};

#[cfg(test)]
mod tests;
