//! Keys and certificates by URL: fetched, checked and kept here, for plugins that name them.
//!
//! A plugin is never waited in: one that names a key that is not at hand is ended, the key is fetched, and the
//! plugin runs anew. Only URLs that the manifest names and the operator approved are asked, by HTTPS. What a
//! sender may name at will costs one small request at most, its answer, good or bad, is remembered, and a few
//! are on their way at once. All of that is by source: what one source is flooded with delays, drives out and
//! costs nothing of another's. Knows no plugin's runtime and no HTTP client: [`DocumentFetcher`] is the seam.

mod cache;
mod fetch;
mod host;
pub mod https;
mod remote;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use serde::Deserialize;

use crate::crypto::PublicKey;
use crate::crypto::certificate::Certificate;
use crate::crypto::jwk::KeySet;

pub use cache::KeyCache;
pub use fetch::{
    DocumentFetcher, FetchError, FetchFuture, FetchObserver, FetchedDocument, MAX_DOCUMENT,
};
pub use host::HostPattern;
pub use remote::RemoteKeys;

/// What a certificate by URL must be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize)]
pub struct CertificateSpec {
    /// The names that its subject may have; a `*` stands for one label.
    pub names: Vec<String>,
    /// Whether it must be signed, by what is at the same URL, up to an authority that the system trusts. Where
    /// not, that it came from its host by HTTPS is what vouches for it.
    #[serde(default)]
    pub chain: bool,
}

/// A document that is wanted, and as what.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DocumentKey {
    url: String,
    kind: DocumentKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum DocumentKind {
    Certificate(CertificateSpec),
    KeySet,
}

impl fmt::Display for DocumentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

/// Why there is no key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLookupError {
    /// It has to be fetched first.
    Needed(DocumentKey),
    /// What claims to be signed with it is not authentic: the reason.
    Refused(String),
    /// Nobody can tell for now: the reason.
    Unavailable(String),
}

/// A document, read.
enum KeyDocument {
    Certificate(Certificate),
    KeySet(KeySet),
}

/// A key of a document.
pub struct KeyRef {
    document: Arc<KeyDocument>,
    id: String,
}

impl KeyRef {
    /// Returns the key.
    pub fn key(&self) -> Option<&PublicKey> {
        match &*self.document {
            KeyDocument::Certificate(certificate) => Some(&certificate.key),
            KeyDocument::KeySet(set) => set.find(&self.id),
        }
    }
}
