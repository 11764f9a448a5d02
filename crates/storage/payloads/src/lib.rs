//! The payload store, which holds the events that the queue cannot take. It is a directory, a prefix in S3, or the
//! queue's database.
//!
//! | Area | Contents | Removed |
//! |---|---|---|
//! | [`LARGE_PREFIX`] | The bodies of pointer messages | Soon after their messages in the embedded queue or the database, or else after the queue's retention |
//! | [`KEPT_PREFIX`] | A copy of such a body for each backlog entry or parked event | With that record |
//! | [`SPILL_PREFIX`] | Events that have been accepted but not queued yet | Once they are queued |
//!
//! | Module | Responsibility |
//! |---|---|
//! | `location` | Parses and describes the store's location |
//! | `objects` | The interface that `directory`, `s3` and `postgres` implement |
//! | `store` | [`PayloadStore`], which adds key validation, timeouts, logs and metrics |
//! | `large` | Writes, verifies and copies the objects of pointer messages |
//! | `access` | Tries the operations, and creates a bucket in an emulator |
//! | `lifecycle`, `mount` | Find settings under which objects would be lost |

mod access;
mod directory;
mod large;
mod lifecycle;
mod location;
mod objects;
mod postgres;
mod s3;
mod store;
#[cfg(test)]
mod tests;

pub use access::AreaAccess;
pub use directory::Directory;
pub use directory::bodies::BodyFile;
pub use hookgate_interfaces::payloads::{KEPT_ATTRIBUTE, PayloadError, sha256_hex};
pub use location::PayloadLocation;
pub use objects::{KEPT_PREFIX, LARGE_PREFIX, ListedObject, Objects, SPILL_PREFIX};
pub use store::PayloadStore;
