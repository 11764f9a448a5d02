//! Hash functions.

use hookgate_process::priority;
use ring::{digest, hmac};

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
    pub(super) fn digest_algorithm(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        }
    }

    pub(super) fn hmac_algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha384 => hmac::HMAC_SHA384,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    /// Returns the digest of these bytes.
    pub fn digest_bytes(self, bytes: &[u8]) -> Vec<u8> {
        self.digest_pieces([bytes])
    }

    /// Returns the digest of the concatenation of `pieces`.
    pub fn digest_pieces<'a>(self, pieces: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
        let mut digest = self.begin();
        pieces.into_iter().for_each(|piece| digest.update(piece));
        digest.finish()
    }

    /// Starts an incremental digest computation.
    pub fn begin(self) -> Digest {
        Digest(digest::Context::new(self.digest_algorithm()))
    }
}

/// An incremental digest computation.
pub struct Digest(digest::Context);

impl Digest {
    /// Appends `bytes` to the input.
    pub fn update(&mut self, bytes: &[u8]) {
        priority::yielding_chunks(bytes).for_each(|piece| self.0.update(piece));
    }

    /// Returns the digest of all input.
    pub fn finish(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

/// Returns the SHA-256 digest of these bytes.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut digest = Sha256::new();
    digest.update(bytes);
    digest.finish()
}

/// An incremental SHA-256 computation.
pub struct Sha256(digest::Context);

impl Sha256 {
    /// Starts a computation with empty input.
    #[allow(
        clippy::new_without_default,
        reason = "an empty digest is no natural default"
    )]
    pub fn new() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }

    /// Appends `bytes` to the input.
    pub fn update(&mut self, bytes: &[u8]) {
        priority::yielding_chunks(bytes).for_each(|piece| self.0.update(piece));
    }

    /// Returns the digest of all input.
    pub fn finish(self) -> [u8; 32] {
        let mut out = [0; 32];
        out.copy_from_slice(self.0.finish().as_ref());
        out
    }
}
