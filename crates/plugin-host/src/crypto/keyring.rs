//! The keys of one source, by name.

use std::collections::BTreeMap;

use super::key::Key;
use super::mac::verify_token;
use super::public::PublicKey;

/// A source's keys, indexed by the names that the manifest gives them. A name has several active values during a
/// rotation. Secrets and public keys are stored separately, so a lookup of one kind never returns the other.
#[derive(Debug, Default)]
pub struct Keyring {
    secrets: BTreeMap<String, Vec<Key>>,
    public: BTreeMap<String, Vec<PublicKey>>,
}

impl Keyring {
    /// Registers the name of a secret, even if the secret has no value.
    pub fn declare(&mut self, name: &str) {
        self.secrets.entry(name.to_owned()).or_default();
    }

    /// Registers the name of a public key, even if the key has no value.
    pub fn declare_public(&mut self, name: &str) {
        self.public.entry(name.to_owned()).or_default();
    }

    /// Adds an active value to the secret `name`.
    pub fn add(&mut self, name: &str, key: Key) {
        self.secrets.entry(name.to_owned()).or_default().push(key);
    }

    /// Adds an active public key.
    pub fn add_public(&mut self, name: &str, key: PublicKey) {
        self.public.entry(name.to_owned()).or_default().push(key);
    }

    /// Returns the active values of a secret, or `None` if no secret has this name.
    pub fn get(&self, name: &str) -> Option<&[Key]> {
        self.secrets.get(name).map(Vec::as_slice)
    }

    /// Returns whether `value` equals an active value of any secret.
    pub fn has_secret(&self, value: &[u8]) -> bool {
        let mut all = self.secrets.values();
        all.any(|keys| verify_token(keys, value).is_some())
    }

    /// Returns the active values of a public key, or `None` if no public key has this name.
    pub fn public(&self, name: &str) -> Option<&[PublicKey]> {
        self.public.get(name).map(Vec::as_slice)
    }
}
