//! Fetches, validates and caches the public keys and certificates that plugins refer to by URL.
//!
//! A plugin call never waits for a fetch. If a key is not cached, the call is aborted, the key is fetched, and the
//! plugin runs again. Requests use HTTPS and go only to URLs that the manifest lists and the operator has approved.
//!
//! A sender can put any URL into a delivery. Each URL therefore costs at most one small request, failures are cached as
//! well as successes, and only a few requests are in flight at a time. The cache and the limits are per source, so
//! flooding one source cannot delay or evict the keys of another. HTTP requests go through the [`DocumentFetcher`]
//! trait, and this module does not depend on the plugin runtime.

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
pub use fetch::{DocumentFetcher, FetchError, FetchFuture, FetchedDocument, MAX_DOCUMENT_BYTES};
pub use host::HostPattern;
pub use remote::RemoteKeys;

/// Requirements for a certificate that is fetched by URL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize)]
pub struct CertificateSpec {
    /// The allowed subject names. A `*` matches one DNS label.
    pub names: Vec<String>,
    /// Whether the certificates at the URL must form a chain to a certificate authority that the system trusts. If
    /// `false`, the certificate is trusted because it was fetched from an approved host over HTTPS.
    #[serde(default)]
    pub chain: bool,
}

/// Identifies a document in the cache: its URL, and whether it is a certificate or a key set.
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

/// The reason why a lookup returned no key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLookupError {
    /// The document is not cached and must be fetched first.
    Needed(DocumentKey),
    /// The key is not acceptable for the given reason, so a delivery that claims to be signed with it is not authentic.
    Rejected(String),
    /// The key is temporarily unavailable for the given reason, so the delivery cannot be verified now.
    Unavailable(String),
}

/// A fetched and parsed document.
enum KeyDocument {
    Certificate(Certificate),
    KeySet(KeySet),
}

/// A reference to one key in a cached document.
pub struct KeyRef {
    document: Arc<KeyDocument>,
    id: String,
}

impl KeyRef {
    /// Returns the key, or `None` if the key set has no key with this id.
    pub fn key(&self) -> Option<&PublicKey> {
        match &*self.document {
            KeyDocument::Certificate(certificate) => Some(&certificate.key),
            KeyDocument::KeySet(set) => set.find(&self.id),
        }
    }
}
