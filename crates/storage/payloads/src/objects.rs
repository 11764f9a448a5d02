//! The interface between the payload store and a directory, a bucket or a database.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
pub use hookgate_interfaces::payloads::{KEPT_PREFIX, ListedObject};
use hookgate_message::MAX_LARGE_BODY;

/// The area of the bodies of pointer messages.
pub const LARGE_PREFIX: &str = "large/";
/// The area of spilled events.
pub const SPILL_PREFIX: &str = "spill/";

/// Returns whether a key is a relative path that stays below its base, and needs no escaping in a URL.
pub(crate) fn is_valid_key(key: &str) -> bool {
    let is_allowed_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    key.split('/').all(|part| {
        !matches!(part, "" | "." | "..") && part.len() <= 255 && part.bytes().all(is_allowed_byte)
    })
}

/// Returns the time that a transfer may take: a second for each MiB.
pub(crate) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs((bytes.min(2 * MAX_LARGE_BODY) >> 20) as u64)
}

/// A durable, strongly consistent store of objects. Callers pass only valid keys.
///
/// # Cancel safety
///
/// An operation that fails or is dropped takes effect completely or not at all, possibly later.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Creates or replaces an object. It is durable on return.
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()>;

    /// Returns an object, or `None` if there is none. Reading may stop once it has exceeded `limit` bytes.
    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>>;

    /// Durably copies an object to a new key. Returns false if `from` does not exist.
    async fn copy(&self, from: &str, to: &str) -> io::Result<bool>;

    /// Deletes an object if it exists. It may return after a power failure.
    async fn delete(&self, key: &str) -> io::Result<()>;

    /// Returns the keys of the large bodies that nothing needs any more, if the store can tell that by itself.
    async fn expired(&self) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Deletes a body that [`Self::expired`] has returned, unless it has been used since.
    async fn expire(&self, _key: &str) -> io::Result<()> {
        Ok(())
    }

    /// Records that a consumer has got a large body, if this store counts such bodies or removes them early.
    async fn mark_fetched(&self, _key: &str) {}

    /// Returns each tenant's size of the large bodies that are kept for queued messages, if the store can add them up by itself.
    async fn queued_bytes(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(Vec::new())
    }

    /// Returns whether the latest write that was rejected for lack of space would still be rejected.
    fn is_full(&self) -> bool {
        false
    }

    /// Returns some of the objects below `prefix`, which ends with a slash, and a token for the rest if there are more.
    async fn list(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)>;
}
