//! The interface for fetching a document.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use hookgate_process::log::LogRateLimit;

/// The largest document that is read, in bytes.
pub const MAX_DOCUMENT: usize = 256 << 10;
/// A document as it was fetched.
#[derive(Debug, Clone)]
pub struct FetchedDocument {
    /// Its bytes, at most [`MAX_DOCUMENT`].
    pub body: Bytes,
    /// How long it may be kept, where the answer says.
    pub max_age: Option<Duration>,
}

/// Why there is no document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// Asking again helps nobody.
    #[error("{0}")]
    Refused(String),
    /// Asking again may help.
    #[error("{0}")]
    Unavailable(String),
}

/// A request on its way.
pub type FetchFuture<'a> =
    Pin<Box<dyn Future<Output = Result<FetchedDocument, FetchError>> + Send + 'a>>;

/// What asks hosts: one GET by HTTPS, without redirects.
///
/// # Cancel safety
///
/// A request that is dropped is given up with its connection. Nothing is kept of it.
///
/// # What this does not do
///
/// It does not know which hosts a source may ask, keep a document, or judge what is in it.
pub trait DocumentFetcher: Send + Sync {
    /// Returns the document at a URL.
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a>;
}

/// Counts key fetches and limits the log lines about them, because any sender can cause a fetch.
pub trait FetchObserver: LogRateLimit {
    /// Counts a finished fetch. `result` is `ok`, `refused` or `unavailable`.
    fn key_fetched(&self, result: &'static str);
}
