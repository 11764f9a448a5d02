//! The keys of one source, by name.

use std::sync::OnceLock;

use hookgate_mask::Masker;

use super::key::{Key, KeyForm};
use super::public::PublicKey;

/// A source's keys, indexed by the names that the manifest gives them. A name has several active values during a
/// rotation. Secrets and public keys are stored separately, so a lookup of one kind never returns the other.
#[derive(Debug, Default)]
pub struct Keyring {
    secrets: KeysByName<Key>,
    public: KeysByName<PublicKey>,
    masker: OnceLock<Masker>,
}

/// A list without spare capacity. Most sources have one name with one value, for which a map would need a kilobyte.
#[derive(Debug)]
struct KeysByName<K>(Vec<(String, Vec<K>)>);

impl<K> Default for KeysByName<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K> KeysByName<K> {
    fn declare(&mut self, name: &str) -> &mut Vec<K> {
        let existing_index = self.0.iter().position(|(known, _)| known == name);
        let index = existing_index.unwrap_or_else(|| {
            self.0.reserve_exact(1);
            self.0.push((name.to_owned(), Vec::new()));
            self.0.len() - 1
        });
        &mut self.0[index].1
    }

    fn add(&mut self, name: &str, key: K) {
        let keys = self.declare(name);
        keys.reserve_exact(1);
        keys.push(key);
    }

    fn get(&self, name: &str) -> Option<&[K]> {
        let (_, keys) = self.0.iter().find(|(known, _)| known == name)?;
        Some(keys)
    }
}

impl Keyring {
    /// Registers the name of a secret, even if the secret has no value.
    pub fn declare(&mut self, name: &str) {
        self.secrets.declare(name);
    }

    /// Registers the name of a public key, even if the key has no value.
    pub fn declare_public(&mut self, name: &str) {
        self.public.declare(name);
    }

    /// Adds an active value to the secret `name`.
    pub fn add(&mut self, name: &str, key: Key) {
        self.secrets.add(name, key);
        self.masker.take();
    }

    /// Adds an active public key.
    pub fn add_public(&mut self, name: &str, key: PublicKey) {
        self.public.add(name, key);
    }

    /// Returns a keyring with the same names, in which each secret that is set has the value `text`. It has no public keys.
    pub(crate) fn with_every_secret(&self, text: &str) -> Self {
        let mut keyring = Self::default();
        for (name, keys) in &self.secrets.0 {
            keyring.declare(name);
            let key = Key::decode(KeyForm::Raw, text.as_bytes(), true).ok();
            if let Some(key) = key.filter(|_| !keys.is_empty()) {
                keyring.add(name, key);
            }
        }
        for (name, _) in &self.public.0 {
            keyring.declare_public(name);
        }
        keyring
    }

    /// Returns the active values of a secret, or `None` if no secret has this name.
    pub fn get(&self, name: &str) -> Option<&[Key]> {
        self.secrets.get(name)
    }

    /// Returns a masker of all active secrets. It is built on first use, because only rejections need it.
    pub fn masker(&self) -> &Masker {
        self.masker.get_or_init(|| {
            let mut masker = Masker::default();
            for key in self.secrets.0.iter().flat_map(|(_, keys)| keys) {
                masker.add_secret(&key.bytes);
            }
            masker
        })
    }

    /// Returns the active values of a public key, or `None` if no public key has this name.
    pub fn public_keys(&self, name: &str) -> Option<&[PublicKey]> {
        self.public.get(name)
    }
}
