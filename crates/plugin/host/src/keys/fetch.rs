//! The interface for fetching a document.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;

/// Maximum size of a fetched document, in bytes.
pub const MAX_DOCUMENT_BYTES: usize = 256 << 10;
/// The response to a successful fetch.
#[derive(Debug, Clone)]
pub struct FetchedDocument {
    /// The response body, at most [`MAX_DOCUMENT_BYTES`] bytes.
    pub body: Bytes,
    /// The `max-age` of the response's `Cache-Control` header, if any.
    pub max_age: Option<Duration>,
}

/// The reason why a fetch failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// A permanent failure. Retrying will not help.
    #[error("{0}")]
    Rejected(String),
    /// A temporary failure. Retrying may help.
    #[error("{0}")]
    Unavailable(String),
}

/// A fetch that is in progress.
pub type FetchFuture<'a> =
    Pin<Box<dyn Future<Output = Result<FetchedDocument, FetchError>> + Send + 'a>>;

/// Fetches a document with a single HTTPS GET request, without following redirects.
///
/// The caller is responsible for checking that the host is allowed, and for validating and caching the document.
///
/// # Cancel safety
///
/// Dropping the future aborts the request and closes its connection. No state is kept.
pub trait DocumentFetcher: Send + Sync {
    /// Returns the document at a URL.
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a>;
}
