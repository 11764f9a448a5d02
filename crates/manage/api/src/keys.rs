//! Encrypts tenants with AES-256-GCM, and creates and hashes tokens.
//!
//! A ciphertext is a random nonce, the encrypted document and the tag. The tenant's name is authenticated with it, so a
//! document cannot be moved to another tenant.

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::hmac;
use ring::rand::SystemRandom;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::{ControlError, Result};

/// The minimum length of the secret from which a key is derived.
const MIN_SECRET_LENGTH: usize = 32;

/// One of `api.encryption_keys`.
pub struct EncryptionKey {
    /// Identifies the key without revealing it.
    id: String,
    key: LessSafeKey,
}

impl EncryptionKey {
    /// Derives a key from a random secret. Surrounding whitespace and a byte order mark are ignored, so that the key
    /// stays the same when an editor saves its file. The error is a message for the operator.
    pub fn new(secret: &[u8]) -> std::result::Result<Self, String> {
        let secret = secret
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(secret)
            .trim_ascii();
        if secret.len() < MIN_SECRET_LENGTH {
            return Err(format!(
                "the key has {} characters, and needs at least {MIN_SECRET_LENGTH}\nhint: create one with `openssl rand -hex 32`",
                secret.len()
            ));
        }
        let derive_key = |purpose: &str| {
            hmac::sign(
                &hmac::Key::new(hmac::HMAC_SHA256, secret),
                purpose.as_bytes(),
            )
        };
        let key = UnboundKey::new(&AES_256_GCM, derive_key("hookgate control key").as_ref());
        Ok(Self {
            id: HEXLOWER.encode(&derive_key("hookgate control key id").as_ref()[..8]),
            key: LessSafeKey::new(key.map_err(|_| "no key can be derived from the value")?),
        })
    }
}

/// The keys that decrypt tenants. The first one also encrypts.
pub struct Keyring(Vec<EncryptionKey>);

impl Keyring {
    /// Returns `None` if there is no key.
    pub fn new(keys: Vec<EncryptionKey>) -> Option<Self> {
        (!keys.is_empty()).then_some(Self(keys))
    }

    /// Returns the ids of the keys, in order.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|key| key.id.as_str())
    }

    pub(crate) fn primary_id(&self) -> &str {
        &self.0[0].id
    }

    pub(crate) fn encrypt(&self, tenant: &str, plain: &[u8]) -> Result<Vec<u8>> {
        let nonce = random::<NONCE_LEN>()?;
        let mut ciphertext = Vec::with_capacity(NONCE_LEN + plain.len() + AES_256_GCM.tag_len());
        ciphertext.extend(nonce.iter().chain(plain));
        let tag = self.0[0].key.seal_in_place_separate_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(tenant),
            &mut ciphertext[NONCE_LEN..],
        );
        ciphertext.extend(tag.map_err(|_| ControlError::Damaged)?.as_ref());
        Ok(ciphertext)
    }

    pub(crate) fn decrypt(
        &self,
        key_id: &str,
        tenant: &str,
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>> {
        let key = self.0.iter().find(|key| key.id == key_id);
        let key = key.ok_or_else(|| ControlError::UnknownKey(key_id.to_owned()))?;
        let (nonce, rest) = sealed.split_first_chunk().ok_or(ControlError::Damaged)?;
        let mut buffer = Zeroizing::new(rest.to_vec());
        let decrypt_result = key.key.open_in_place(
            Nonce::assume_unique_for_key(*nonce),
            Aad::from(tenant),
            &mut buffer,
        );
        let length = decrypt_result.map_err(|_| ControlError::Damaged)?.len();
        buffer.truncate(length);
        Ok(buffer)
    }

    /// Encrypts a value that a client keeps. The result is safe in a URL and in a cookie. `purpose` must contain a slash, so
    /// that it is not the name of a tenant.
    pub(crate) fn encrypt_text(&self, purpose: &str, plain: &str) -> Result<String> {
        let sealed = self.encrypt(purpose, plain.as_bytes())?;
        Ok(format!(
            "{}.{}",
            self.primary_id(),
            BASE64URL_NOPAD.encode(&sealed)
        ))
    }

    /// Reverses [`Self::encrypt_text`].
    pub(crate) fn decrypt_text(&self, purpose: &str, text: &str) -> Option<String> {
        let (key_id, sealed) = text.split_once('.')?;
        let sealed = BASE64URL_NOPAD.decode(sealed.as_bytes()).ok()?;
        String::from_utf8(self.decrypt(key_id, purpose, &sealed).ok()?.to_vec()).ok()
    }
}

/// The SHA-256 digest of a token. Tokens are random, so they need no salt and no slow hash.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TokenDigest(pub(crate) [u8; 32]);

impl TokenDigest {
    /// Hashes a token.
    pub fn new(token: &[u8]) -> Self {
        Self(
            digest(&SHA256, token)
                .as_ref()
                .try_into()
                .unwrap_or_default(),
        )
    }
}

fn random<const N: usize>() -> Result<[u8; N]> {
    let random = ring::rand::generate::<[u8; N]>(&SystemRandom::new());
    Ok(random.map_err(|_| ControlError::NoRandomness)?.expose())
}

/// Returns `N` random bytes as hexadecimal digits.
pub(crate) fn random_hex<const N: usize>() -> Result<String> {
    Ok(HEXLOWER.encode(&random::<N>()?))
}
