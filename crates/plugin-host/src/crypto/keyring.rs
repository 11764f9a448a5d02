//! The keys of one source, by name.

use std::collections::BTreeMap;

use super::key::Key;
use super::mac::verify_token;
use super::public::PublicKey;

/// The keys of a source by the manifest's names for them; several values of one are active at once while it
/// is being rotated. Secrets and public keys never answer to one another's names.
#[derive(Debug, Default)]
pub struct Keyring {
    secrets: BTreeMap<String, Vec<Key>>,
    public: BTreeMap<String, Vec<PublicKey>>,
}

impl Keyring {
    /// Makes a secret's name known, be there a value or not.
    pub fn declare(&mut self, name: &str) {
        self.secrets.entry(name.to_owned()).or_default();
    }

    /// Makes a public key's name known, be there a value or not.
    pub fn declare_public(&mut self, name: &str) {
        self.public.entry(name.to_owned()).or_default();
    }

    /// Adds an active value.
    pub fn add(&mut self, name: &str, key: Key) {
        self.secrets.entry(name.to_owned()).or_default().push(key);
    }

    /// Adds an active public key.
    pub fn add_public(&mut self, name: &str, key: PublicKey) {
        self.public.entry(name.to_owned()).or_default().push(key);
    }

    /// Returns the active values; `None` where the name is not known as a secret's.
    pub fn get(&self, name: &str) -> Option<&[Key]> {
        self.secrets.get(name).map(Vec::as_slice)
    }

    /// Returns whether a value is one of the secrets, under whatever name.
    pub fn has_secret(&self, value: &[u8]) -> bool {
        let mut all = self.secrets.values();
        all.any(|keys| verify_token(keys, value).is_some())
    }

    /// Returns the active public keys; `None` where the name is not known as a public key's.
    pub fn public(&self, name: &str) -> Option<&[PublicKey]> {
        self.public.get(name).map(Vec::as_slice)
    }
}
