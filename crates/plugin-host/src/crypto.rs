//! Keys and verification: the only place that names `ring`, and RustCrypto's crates for what `ring` has not.
//!
//! Keys are decoded strictly and refused by reason, never by value; nothing here prints one. Comparison is
//! constant-time throughout: `ring`'s own, or equality of HMACs under a random key of this process. What is
//! public is kept apart from what is secret: no MAC is ever keyed with a public key, which anyone could do.

pub mod certificate;
mod hash;
pub mod jwk;
pub mod jws;
pub mod jwt;
mod key;
mod keyring;
mod mac;
mod public;
mod spki;

pub use hash::{Digest, Hash, Sha256, sha256};
pub use key::{Key, KeyError, KeyForm, MIN_KEY};
pub use keyring::Keyring;
pub use mac::{Mac, MessagePart, equal, show_token, sign, verify_mac, verify_token};
pub use public::{PublicAlgorithm, PublicKey, PublicKeyError, Scheme, verify_signature};

#[cfg(test)]
mod tests;
