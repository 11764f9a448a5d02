//! The errors of the payload store.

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
