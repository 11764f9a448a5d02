//! The interface to a built-in store's progress records and audit records.

use async_trait::async_trait;

use crate::ParkingError;
use crate::change::Audit;

/// The part of a `BacklogStore` that belongs to no ordering key.
#[async_trait]
pub trait ProgressStore: Send + Sync + 'static {
    /// Implements `Parking::done`.
    async fn read_progress(&self, key: &str) -> Result<Vec<String>, ParkingError>;

    /// Implements `Parking::progress`.
    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError>;

    /// Implements `Parking::forget`.
    async fn delete_progress(&self, key: &str) -> Result<(), ParkingError>;

    /// Implements `Parking::audit`.
    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError>;

    /// Durably adds an audit record.
    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError>;
}
