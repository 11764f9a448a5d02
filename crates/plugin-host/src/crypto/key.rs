//! Secret keys, and the forms in which they are written.

use std::fmt;
use std::sync::OnceLock;

use data_encoding::{BASE64, BASE64_NOPAD, HEXLOWER, HEXLOWER_PERMISSIVE};
use ring::hmac;
use serde::Deserialize;
use unicode_normalization::UnicodeNormalization as _;
use zeroize::Zeroizing;

use super::hash::Hash;
use super::jwk;
use super::public::PublicKeyError;

/// The shortest key that is taken without `allow_weak_key`, in bytes.
pub const MIN_KEY: usize = 16;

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
    pub(super) fn decode(self, value: &[u8]) -> Result<Vec<u8>, KeyError> {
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
    pub(super) bytes: Zeroizing<Box<[u8]>>,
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

    pub(super) fn hmac(&self, hash: Hash) -> &hmac::Key {
        self.hmac[hash as usize].get_or_init(|| Box::new(hmac::Key::new(hash.hmac(), &self.bytes)))
    }
}

/// Decodes as providers' libraries do: padded or not, and whatever the last character's spare bits are.
pub(super) fn base64(value: &[u8]) -> Result<Vec<u8>, KeyError> {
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
pub(super) fn pem(value: &[u8]) -> Result<Vec<u8>, KeyError> {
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
