//! Keys and verification: the only place that names `ring`, and RustCrypto's crates for what `ring` has not.
//!
//! Keys are decoded strictly and refused by reason, never by value; nothing here prints one. Comparison is
//! constant-time throughout: `ring`'s own, or equality of HMACs under a random key of this process. What is
//! public is kept apart from what is secret: no MAC is ever keyed with a public key, which anyone could do.

pub mod certificate;
pub mod jwk;
pub mod jws;
pub mod jwt;
mod public;
pub mod sigv4;
mod spki;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;

use data_encoding::{BASE64, BASE64_NOPAD, HEXLOWER, HEXLOWER_PERMISSIVE};
use ring::{digest, hmac};
use serde::Deserialize;
use unicode_normalization::UnicodeNormalization as _;
use zeroize::Zeroizing;

pub use public::{PublicAlgorithm, PublicKey, PublicKeyError, Scheme, verify_signature};

/// The shortest key that is taken without `allow_weak_key`, in bytes.
pub const MIN_KEY: usize = 16;

/// A hash function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are their names")]
pub enum Hash {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    fn digest(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        }
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha384 => hmac::HMAC_SHA384,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    /// Returns the digest of these bytes.
    pub fn of(self, bytes: &[u8]) -> Vec<u8> {
        self.of_pieces([bytes])
    }

    /// Returns the digest of these pieces, one after the other.
    pub fn of_pieces<'a>(self, pieces: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
        let mut digest = self.begin();
        pieces.into_iter().for_each(|piece| digest.update(piece));
        digest.finish()
    }

    /// Returns a digest to be taken piece by piece.
    pub fn begin(self) -> Digest {
        Digest(digest::Context::new(self.digest()))
    }
}

/// A digest, piece by piece.
pub struct Digest(digest::Context);

impl Digest {
    /// Adds these bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest of all that was added.
    pub fn finish(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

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

/// Returns the SHA-256 digest of these bytes.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut digest = Sha256::new();
    digest.update(bytes);
    digest.finish()
}

/// SHA-256, piece by piece.
pub struct Sha256(digest::Context);

impl Sha256 {
    /// Of nothing yet.
    #[allow(
        clippy::new_without_default,
        reason = "an empty digest is no natural default"
    )]
    pub fn new() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }

    /// Adds these bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest of all that was added.
    pub fn finish(self) -> [u8; 32] {
        let mut out = [0; 32];
        out.copy_from_slice(self.0.finish().as_ref());
        out
    }
}

/// How a configured secret becomes a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyForm {
    /// Its bytes.
    #[default]
    Raw,
    /// Its bytes behind the first colon, before which is the key's name; without a colon, all of them.
    Named,
    /// Its bytes, written as hexadecimal.
    Hex,
    /// Its bytes, written as base64.
    Base64,
    /// Its bytes, written as base64 after an optional `whsec_`, as which an optional `v1,` tells the version. Several
    /// may stand in one value, with `|` between them.
    Whsec,
    /// The bytes of its compatibility decomposition (Unicode's NFKD), in which one text has one spelling.
    Nfkd,
    /// Its bytes, written as base64 after an optional `whpk_`: a public key of Standard Webhooks.
    Whpk,
    /// Its bytes, written as PEM: a public key.
    Pem,
    /// A public key as a JSON Web Key.
    Jwk,
    /// Its SHA-1 digest.
    Sha1,
    /// Its SHA-256 digest.
    Sha256,
}

impl KeyForm {
    /// Returns the name of the key that a value is; `None` where it has none. No part of the secret.
    pub fn name_of(self, value: &[u8]) -> Option<&str> {
        let colon = value.iter().position(|byte| *byte == b':')?;
        let name = std::str::from_utf8(&value[..colon]).ok();
        name.filter(|name| self == Self::Named && !name.is_empty())
    }

    /// Returns the values that one configured text holds: providers that rotate secrets show several as one.
    pub fn split(self, value: &[u8]) -> Vec<&[u8]> {
        match self {
            Self::Whsec => value.split(|byte| *byte == b'|').collect(),
            _ => vec![value],
        }
    }

    /// Returns the key's bytes of a configured value.
    fn decode(self, value: &[u8]) -> Result<Vec<u8>, KeyError> {
        if value.is_empty() {
            return Err(KeyError::Empty);
        }
        if value.iter().all(u8::is_ascii_whitespace) {
            return Err(KeyError::Blank);
        }
        if [b"${".as_slice(), b"$(", b"{{", b"%("]
            .iter()
            .any(|open| value.starts_with(open))
        {
            return Err(KeyError::Unexpanded);
        }
        match self {
            Self::Raw => Ok(value.to_vec()),
            Self::Named => match value.iter().position(|byte| *byte == b':') {
                Some(colon) if colon + 1 == value.len() => Err(KeyError::Empty),
                Some(colon) => Ok(value[colon + 1..].to_vec()),
                None => Ok(value.to_vec()),
            },
            Self::Hex => HEXLOWER_PERMISSIVE
                .decode(value)
                .map_err(|_| KeyError::NotHex),
            Self::Base64 => base64(value),
            Self::Whsec => {
                let value = match value.strip_prefix(b"v1,") {
                    Some(rest) if rest.starts_with(b"whsec_") => rest,
                    _ => value,
                };
                base64(value.strip_prefix(b"whsec_").unwrap_or(value))
            }
            Self::Nfkd => match std::str::from_utf8(value) {
                Ok(text) => Ok(text.nfkd().collect::<String>().into_bytes()),
                Err(_) => Err(KeyError::NotText),
            },
            Self::Whpk => base64(value.strip_prefix(b"whpk_").unwrap_or(value)),
            Self::Pem => pem(value),
            Self::Jwk => jwk::read(value).ok_or(KeyError::NotJwk),
            Self::Sha1 => Ok(Hash::Sha1.of(value)),
            Self::Sha256 => Ok(Hash::Sha256.of(value)),
        }
    }
}

/// Why a secret is no key. Never holds the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Nothing there.
    #[error("it is empty")]
    Empty,
    /// White space only.
    #[error("it holds only white space")]
    Blank,
    /// Not replaced by what it stands for.
    #[error("it is a placeholder that nothing has replaced, such as `${{NAME}}`")]
    Unexpanded,
    /// Not hexadecimal.
    #[error("it is not hexadecimal, which its form demands")]
    NotHex,
    /// Not base64.
    #[error("it is not base64, which its form demands")]
    NotBase64,
    /// Not UTF-8.
    #[error("it is not text, which its form demands")]
    NotText,
    /// Not PEM.
    #[error("it is not a public key as PEM, which its form demands")]
    NotPem,
    /// No public key as a JSON Web Key.
    #[error("it is not a public key as a JSON Web Key, which its form demands")]
    NotJwk,
    /// Too easily guessed.
    #[error("its key has {length} bytes; fewer than {MIN_KEY} need `allow_weak_key = true`")]
    TooShort {
        /// The decoded key's length in bytes.
        length: usize,
    },
    /// A public key was wanted.
    #[error(transparent)]
    Public(#[from] PublicKeyError),
}

/// One active value of a secret. Its bytes are overwritten before their memory is given back; what ring makes of them
/// is not, since ring lets nobody at it.
pub struct Key {
    bytes: Zeroizing<Box<[u8]>>,
    /// By hash function, made when first needed: a source uses one of the four.
    hmac: [OnceLock<Box<hmac::Key>>; 4],
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(withheld)")
    }
}

impl Key {
    /// Returns the key that a configured value stands for. A weak key is one shorter than [`MIN_KEY`].
    pub fn decode(form: KeyForm, value: &[u8], allow_weak: bool) -> Result<Self, KeyError> {
        let bytes = Zeroizing::new(form.decode(value)?);
        // A digest is as strong as what it was made of.
        let strength = bytes.len().min(value.len());
        match strength {
            0 => Err(KeyError::Empty),
            length if length < MIN_KEY && !allow_weak => Err(KeyError::TooShort { length }),
            _ => Ok(Self {
                bytes: Zeroizing::new(bytes.as_slice().into()),
                hmac: Default::default(),
            }),
        }
    }

    /// Returns the key that this one's bytes are the text of, where they are that of another one.
    pub fn decoded(&self, form: KeyForm) -> Option<Self> {
        let key = Self::decode(form, &self.bytes, true).ok();
        key.filter(|key| key.bytes != self.bytes)
    }

    /// Returns the key that is this one's text in hexadecimal, in base64 or after `whsec_`; `None` of other forms.
    pub fn written(&self, form: KeyForm) -> Option<Self> {
        let text = Zeroizing::new(match form {
            KeyForm::Hex => HEXLOWER.encode(&self.bytes),
            KeyForm::Base64 => BASE64.encode(&self.bytes),
            KeyForm::Whsec => ["whsec_", &Zeroizing::new(BASE64.encode(&self.bytes))].concat(),
            _ => return None,
        });
        Self::decode(KeyForm::Raw, text.as_bytes(), true).ok()
    }

    fn hmac(&self, hash: Hash) -> &hmac::Key {
        self.hmac[hash as usize].get_or_init(|| Box::new(hmac::Key::new(hash.hmac(), &self.bytes)))
    }
}

/// Decodes as providers' libraries do: padded or not, and whatever the last character's spare bits are.
fn base64(value: &[u8]) -> Result<Vec<u8>, KeyError> {
    let read = |strict: data_encoding::Encoding| {
        let mut lenient = strict.specification();
        lenient.check_trailing_bits = false;
        lenient.encoding().ok()?.decode(value).ok()
    };
    [BASE64, BASE64_NOPAD]
        .into_iter()
        .find_map(read)
        .ok_or(KeyError::NotBase64)
}

/// Returns what stands between the lines of a public key's PEM (RFC 7468).
fn pem(value: &[u8]) -> Result<Vec<u8>, KeyError> {
    use rustls::pki_types::pem::{SectionKind, from_buf};
    if let Ok(Some((SectionKind::PublicKey, der))) = from_buf(&mut &*value) {
        return Ok(der);
    }
    // As it is copied from a web page: on one line, and by Freshchat under another label.
    let text = String::from_utf8_lossy(value).replace("RSA PUBLIC KEY", "PUBLIC KEY");
    let inner = text.trim().strip_prefix("-----BEGIN PUBLIC KEY-----");
    let inner = inner.and_then(|rest| rest.strip_suffix("-----END PUBLIC KEY-----"));
    let digits: String = inner.ok_or(KeyError::NotPem)?.split_whitespace().collect();
    BASE64
        .decode(digits.as_bytes())
        .map_err(|_| KeyError::NotPem)
}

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

fn compute_mac(mac: Mac, key: &Key, message: &[MessagePart<'_>]) -> Vec<u8> {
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
fn equal(a: &[u8], b: &[u8]) -> bool {
    static KEY: OnceLock<hmac::Key> = OnceLock::new();
    let key = KEY.get_or_init(|| {
        hmac::Key::generate(hmac::HMAC_SHA256, &ring::rand::SystemRandom::new())
            .expect("the system has no random bytes")
    });
    hmac::verify(key, a, hmac::sign(key, b).as_ref()).is_ok()
}

#[cfg(test)]
mod tests;
