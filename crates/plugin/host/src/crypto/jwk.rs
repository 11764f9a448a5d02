//! Parses JSON Web Keys (RFC 7517) into public keys.
//!
//! Entries that are not public signing keys of a supported type are skipped, because key sets also contain keys for
//! other purposes. A symmetric key in a published set is never used.

use data_encoding::BASE64URL_NOPAD;
use serde::Deserialize;

use super::{PublicAlgorithm, PublicKey};

/// The public keys of a JSON Web Key Set, each with its `kid`.
#[derive(Debug)]
pub struct KeySet(Vec<(Option<String>, PublicKey)>);

#[derive(Deserialize)]
struct JwksDocument {
    keys: Vec<serde_json::Value>,
}

/// The members of a JSON Web Key that this module uses (RFC 7518, section 6; RFC 8037, section 2).
#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    crv: Option<String>,
    x: Option<String>,
    y: Option<String>,
    n: Option<String>,
    e: Option<String>,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Returns `None` if the document is not a key set.
    pub fn read(document: &[u8]) -> Option<Self> {
        let document: JwksDocument = serde_json::from_slice(document).ok()?;
        let keys = document.keys.into_iter().filter_map(|key| {
            let key: Jwk = serde_json::from_value(key).ok()?;
            let is_signing_key = key
                .purpose
                .as_deref()
                .is_none_or(|purpose| purpose == "sig");
            let public = PublicKey::from_der(&key.der()?).ok()?;
            is_signing_key.then_some((key.kid, public))
        });
        Some(Self(keys.collect()))
    }

    /// Returns the key whose `kid` is `id`. An empty `id` selects the key of a set that has only one.
    pub fn find(&self, id: &str) -> Option<&PublicKey> {
        match self.0.as_slice() {
            [(_, only)] if id.is_empty() => Some(only),
            keys => {
                let key_with_id = keys.iter().find(|(kid, _)| kid.as_deref() == Some(id));
                key_with_id.map(|(_, key)| key)
            }
        }
    }
}

/// Converts one JSON Web Key to raw bytes or DER. Returns `None` if it is not a supported public key.
pub(super) fn read(key: &[u8]) -> Option<Vec<u8>> {
    serde_json::from_slice::<Jwk>(key).ok()?.der()
}

impl Jwk {
    fn der(&self) -> Option<Vec<u8>> {
        let decode_member = |member: &Option<String>| {
            BASE64URL_NOPAD
                .decode(member.as_deref()?.trim_end_matches('=').as_bytes())
                .ok()
        };
        match (self.kty.as_str(), self.crv.as_deref()) {
            ("RSA", _) => Some(rsa_public_key_der(
                &decode_member(&self.n)?,
                &decode_member(&self.e)?,
            )),
            ("EC", Some(curve)) => {
                let length = match curve {
                    "P-256" => 32,
                    "P-384" => 48,
                    "P-521" => 66,
                    _ => return None,
                };
                let [x, y] = [&self.x, &self.y].map(|at| coordinate(&decode_member(at)?, length));
                Some([vec![4], x?, y?].concat())
            }
            ("OKP", Some("Ed25519")) => decode_member(&self.x),
            _ => None,
        }
    }
}

/// Pads a curve coordinate with leading zeros to `length` bytes. RFC 7518, 6.2.1.2 requires the zeros, but some
/// providers omit them.
fn coordinate(number: &[u8], length: usize) -> Option<Vec<u8>> {
    let padding_length = length.checked_sub(number.len())?;
    Some([&vec![0; padding_length], number].concat())
}

/// Returns the DER encoding of an RSA public key (RFC 8017, A.1.1).
fn rsa_public_key_der(modulus: &[u8], exponent: &[u8]) -> Vec<u8> {
    let der_integers = [
        der_element(0x02, &der_unsigned_integer(modulus)),
        der_element(0x02, &der_unsigned_integer(exponent)),
    ];
    der_element(0x30, &der_integers.concat())
}

/// Returns the shortest big-endian encoding of `number` that has a clear sign bit, as a DER INTEGER requires.
fn der_unsigned_integer(number: &[u8]) -> Vec<u8> {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    let number = &number[zeros..];
    match number.first() {
        Some(first) if first & 0x80 == 0 => number.to_vec(),
        _ => [&[0], number].concat(),
    }
}

fn der_element(tag: u8, contents: &[u8]) -> Vec<u8> {
    let length = contents.len().to_be_bytes();
    let zeros = length.iter().take_while(|byte| **byte == 0).count();
    let length = &length[zeros..];
    let length_bytes = match (contents.len(), length) {
        (short @ ..=0x7f, _) => vec![u8::try_from(short).unwrap_or_default()],
        (_, long) => {
            let count = u8::try_from(long.len()).unwrap_or_default();
            [&[0x80 | count], long].concat()
        }
    };
    [vec![tag], length_bytes, contents.to_vec()].concat()
}

impl PublicKey {
    /// Returns the signature algorithm of this key.
    pub fn algorithm(&self) -> PublicAlgorithm {
        self.algorithm
    }
}
