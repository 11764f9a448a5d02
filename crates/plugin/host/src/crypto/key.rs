//! Secret keys, and the formats in which they are configured.

use std::fmt;
use std::sync::OnceLock;

use data_encoding::{BASE64, BASE64_NOPAD, HEXLOWER, HEXLOWER_PERMISSIVE};
pub use hookgate_config::schema::KeyForm;
use ring::hmac;
use unicode_normalization::UnicodeNormalization as _;
use zeroize::Zeroizing;

use super::hash::Hash;
use super::jwk;
use super::public::{PublicAlgorithm, PublicKey, PublicKeyError};

/// Minimum key length in bytes, unless `allow_weak_key` is set.
pub const MIN_KEY_BYTES: usize = 16;

/// Decodes a configured value into the bytes of the key.
fn key_bytes(form: KeyForm, value: &[u8]) -> Result<Vec<u8>, KeyError> {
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
    match form {
        KeyForm::Raw => Ok(value.to_vec()),
        KeyForm::Named => match value.iter().position(|byte| *byte == b':') {
            Some(colon) if colon + 1 == value.len() => Err(KeyError::Empty),
            Some(colon) => Ok(value[colon + 1..].to_vec()),
            None => Ok(value.to_vec()),
        },
        KeyForm::Hex => HEXLOWER_PERMISSIVE
            .decode(value)
            .map_err(|_| KeyError::NotHex),
        KeyForm::Base64 => decode_base64(value),
        KeyForm::Whsec => {
            let value = match value.strip_prefix(b"v1,") {
                Some(rest) if rest.starts_with(b"whsec_") => rest,
                _ => value,
            };
            decode_base64(value.strip_prefix(b"whsec_").unwrap_or(value))
        }
        KeyForm::Nfkd => match std::str::from_utf8(value) {
            Ok(text) => Ok(text.nfkd().collect::<String>().into_bytes()),
            Err(_) => Err(KeyError::NotText),
        },
        KeyForm::Whpk => decode_base64(value.strip_prefix(b"whpk_").unwrap_or(value)),
        KeyForm::Pem => decode_pem(value),
        KeyForm::Jwk => jwk::read(value).ok_or(KeyError::NotJwk),
        KeyForm::Sha1 => Ok(Hash::Sha1.digest_bytes(value)),
        KeyForm::Sha256 => Ok(Hash::Sha256.digest_bytes(value)),
    }
}

/// The reason why a secret cannot be used as a key. Never contains the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The secret is empty.
    #[error("the value is empty")]
    Empty,
    /// The secret contains only whitespace.
    #[error("the value contains only whitespace")]
    Blank,
    /// The secret is a template placeholder that was not expanded.
    #[error("the value is an unexpanded placeholder, such as `${{NAME}}`")]
    Unexpanded,
    /// The secret is not valid hexadecimal.
    #[error("the value is not hexadecimal, which its key form requires")]
    NotHex,
    /// The secret is not valid base64.
    #[error("the value is not base64, which its key form requires")]
    NotBase64,
    /// The secret is not valid UTF-8.
    #[error("the value is not UTF-8 text, which its key form requires")]
    NotText,
    /// The value is not a public key in PEM format.
    #[error("the value is not a PEM public key, which its key form requires")]
    NotPem,
    /// The value is not a public key in JSON Web Key format.
    #[error("the value is not a public JSON Web Key, which its key form requires")]
    NotJwk,
    /// The key is so short that it could be guessed.
    #[error(
        "the key has {length} bytes; keys of fewer than {MIN_KEY_BYTES} bytes need `allow_weak_key = true`"
    )]
    TooShort {
        /// The decoded key's length in bytes.
        length: usize,
    },
    /// The value is not a usable public key.
    #[error(transparent)]
    Public(#[from] PublicKeyError),
}

/// One active value of a secret. The bytes are zeroed on drop. The HMAC state that `ring` derives from them is not
/// zeroed, because `ring` provides no access to it.
pub struct Key {
    pub(super) bytes: Zeroizing<Box<[u8]>>,
    /// One HMAC key per hash function. They are created on first use, because a source needs only one of the four.
    hmac: [OnceLock<Box<hmac::Key>>; 4],
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(withheld)")
    }
}

impl Key {
    /// Decodes a configured value into a key. Keys shorter than [`MIN_KEY_BYTES`] are rejected unless `allow_weak` is set.
    pub fn decode(form: KeyForm, value: &[u8], allow_weak: bool) -> Result<Self, KeyError> {
        let bytes = Zeroizing::new(key_bytes(form, value)?);
        // Hashing a short value does not make it stronger, so the length of the input counts too.
        let effective_length = bytes.len().min(value.len());
        match effective_length {
            0 => Err(KeyError::Empty),
            length if length < MIN_KEY_BYTES && !allow_weak => Err(KeyError::TooShort { length }),
            _ => Ok(Self {
                bytes: Zeroizing::new(bytes.as_slice().into()),
                hmac: Default::default(),
            }),
        }
    }

    /// Decodes this key's bytes again as `form`. Returns `None` if decoding fails or produces the same key.
    pub fn decoded_as(&self, form: KeyForm) -> Option<Self> {
        let key = Self::decode(form, &self.bytes, true).ok();
        key.filter(|key| key.bytes != self.bytes)
    }

    /// Returns a key whose bytes are the hexadecimal, base64 or `whsec_` encoding of this key. Returns `None` for other
    /// formats.
    pub fn encoded_as(&self, form: KeyForm) -> Option<Self> {
        let text = Zeroizing::new(match form {
            KeyForm::Hex => HEXLOWER.encode(&self.bytes),
            KeyForm::Base64 => BASE64.encode(&self.bytes),
            KeyForm::Whsec => ["whsec_", &Zeroizing::new(BASE64.encode(&self.bytes))].concat(),
            _ => return None,
        });
        Self::decode(KeyForm::Raw, text.as_bytes(), true).ok()
    }

    pub(super) fn hmac(&self, hash: Hash) -> &hmac::Key {
        self.hmac[hash as usize]
            .get_or_init(|| Box::new(hmac::Key::new(hash.hmac_algorithm(), &self.bytes)))
    }
}

/// Decodes base64 as leniently as providers' libraries do: padding is optional, and trailing bits are ignored.
pub(super) fn decode_base64(value: &[u8]) -> Result<Vec<u8>, KeyError> {
    let decode_leniently = |strict: data_encoding::Encoding| {
        let mut lenient_spec = strict.specification();
        lenient_spec.check_trailing_bits = false;
        lenient_spec.encoding().ok()?.decode(value).ok()
    };
    [BASE64, BASE64_NOPAD]
        .into_iter()
        .find_map(decode_leniently)
        .ok_or(KeyError::NotBase64)
}

/// Returns the DER contents of a PEM public key (RFC 7468).
pub(super) fn decode_pem(value: &[u8]) -> Result<Vec<u8>, KeyError> {
    use rustls::pki_types::pem::{SectionKind, from_buf};
    if let Ok(Some((SectionKind::PublicKey, der))) = from_buf(&mut &*value) {
        return Ok(der);
    }
    // Also accept keys copied from a web page, which may be on one line. Freshchat labels its key "RSA PUBLIC KEY".
    let text = String::from_utf8_lossy(value).replace("RSA PUBLIC KEY", "PUBLIC KEY");
    let pem_body = text.trim().strip_prefix("-----BEGIN PUBLIC KEY-----");
    let pem_body = pem_body.and_then(|rest| rest.strip_suffix("-----END PUBLIC KEY-----"));
    let base64_text: String = pem_body
        .ok_or(KeyError::NotPem)?
        .split_whitespace()
        .collect();
    BASE64
        .decode(base64_text.as_bytes())
        .map_err(|_| KeyError::NotPem)
}

impl PublicKey {
    /// Decodes a configured value into a public key, and checks its algorithm against `wanted` if that is given.
    /// Accepts raw Ed25519 keys, uncompressed curve points, and DER (`SubjectPublicKeyInfo` or a bare RSA key).
    pub fn decode(
        form: KeyForm,
        value: &[u8],
        wanted: Option<PublicAlgorithm>,
    ) -> Result<Self, KeyError> {
        let key = Self::from_der(&key_bytes(form, value)?)?;
        let actual_algorithm = key.algorithm;
        if let Some(wanted) = wanted.filter(|wanted| *wanted != actual_algorithm) {
            return Err(PublicKeyError::Algorithm {
                found: actual_algorithm,
                wanted,
            }
            .into());
        }
        Ok(key)
    }
}
