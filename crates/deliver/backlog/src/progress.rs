//! The interface to a built-in store's progress records and audit records.

use async_trait::async_trait;

use crate::ParkingError;
use crate::change::Audit;

/// The part of a `BacklogStore` that belongs to no ordering key.
#[async_trait]
pub trait ProgressStore: Send + Sync + 'static {
    /// Returns the names of the destinations that have already received the event with this idempotency key.
    async fn read_progress(&self, key: &str) -> Result<Vec<String>, ParkingError>;

    /// Records the names of the destinations that have received an event.
    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError>;

    /// Deletes the progress record of an acknowledged event.
    async fn delete_progress(&self, key: &str) -> Result<(), ParkingError>;

    /// Returns up to `limit` audit records, newest first.
    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError>;

    /// Durably adds an audit record.
    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError>;
}
