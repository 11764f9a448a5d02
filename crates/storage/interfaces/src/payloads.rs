//! The interface through which a worker reads and keeps large bodies.

use async_trait::async_trait;
use data_encoding::HEXLOWER;
use hookgate_message::Message;
use hookgate_process::priority::yielding_chunks;
use ring::digest::{Context, SHA256};

/// The area of the copies that belong to backlog entries and parked events.
pub const KEPT_PREFIX: &str = "kept/";

/// The attribute in which a stored pointer message names its own copy of the object. No queue message has it.
pub const KEPT_ATTRIBUTE: &str = "hookgate-kept";

const RESTORE_HINT: &str = "\nhint: restore its previous version in S3, or run `hookgate restore DIR --only payloads --force`";

/// The reason why an object could not be stored or read. Only [`Self::Unavailable`] is worth retrying.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// The store is full, unreachable or misconfigured. A write may or may not have been applied.
    #[error("the payload store {store} failed to {operation} an object: {cause}")]
    Unavailable {
        /// The store's directory or URL.
        store: String,
        /// The operation, as a verb.
        operation: &'static str,
        /// The error of the file system or of S3.
        cause: String,
    },
    /// The object with this key does not exist.
    #[error("the object {0} is missing from the payload store{RESTORE_HINT}")]
    Missing(String),
    /// The object with this key has been changed.
    #[error("the object {0} does not match its digest{RESTORE_HINT}")]
    Altered(String),
    /// A pointer or a key names something that the gateway would not have written to this store.
    #[error(
        "the object is outside the configured payload store\nhint: gateways and workers need the same [payloads]"
    )]
    Outside,
    /// A message is a pointer, but this process has no store.
    #[error(
        "the event's body is in an object, but no payload store is configured\nhint: add the gateway's [payloads], and retry the event before its object expires"
    )]
    NotConfigured,
}

/// An entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedObject {
    /// The key, relative to the store.
    pub key: String,
    /// The size in bytes.
    pub size: u64,
}

/// Holds the bodies to which pointer messages refer.
#[async_trait]
pub trait BodyStore: Send + Sync {
    /// Returns a pointer message with its body, whose digest has been verified.
    async fn resolve(&self, message: &Message) -> Result<Message, PayloadError>;

    /// Notes that the body has been fetched.
    async fn mark_fetched(&self, message: &Message);

    /// Copies the body to `name` below [`KEPT_PREFIX`]. Returns whether the body was found.
    async fn keep(&self, message: &Message, name: &str) -> Result<bool, PayloadError>;

    /// Deletes the message's copy of its body, if it has one. Failures are ignored.
    async fn delete_kept(&self, message: &Message);

    /// Deletes an object.
    async fn delete(&self, key: &str) -> Result<(), PayloadError>;

    /// Lists the objects whose keys start with `prefix`.
    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, PayloadError>;
}

/// Returns the SHA-256 digest of `bytes`.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    yielding_chunks(bytes).for_each(|piece| context.update(piece));
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}

/// Returns the SHA-256 digest of `bytes` in lowercase hexadecimal.
pub fn sha256_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(&sha256(bytes))
}
