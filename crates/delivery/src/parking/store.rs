//! The interface to the keys that a built-in store has parked for all destinations.

use async_trait::async_trait;

use super::change::{Audit, Change};
use super::{Key, ParkedEvent, ParkingError};
use crate::event::Event;

/// The part of a `BacklogStore` that holds progress records, audit records, and the keys that are parked for all
/// destinations. Its methods ignore the keys that are parked in a backlog.
#[async_trait]
pub trait ParkedStore: Send + Sync + 'static {
    /// Implements `Parking::park`.
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError>;

    /// Implements `Parking::follow`.
    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError>;

    /// Implements `Parking::take`.
    async fn lease_key(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError>;

    /// Implements `Parking::finish`.
    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError>;

    /// Implements `Parking::acknowledged`.
    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError>;

    /// Implements `Parking::fail_again`.
    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError>;

    /// Implements `Parking::done`.
    async fn read_progress(&self, key: &str) -> Result<Vec<String>, ParkingError>;

    /// Implements `Parking::progress`.
    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError>;

    /// Implements `Parking::forget`.
    async fn delete_progress(&self, key: &str) -> Result<(), ParkingError>;

    /// Implements `Parking::audit`.
    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError>;

    /// Like `Parking::key`.
    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError>;

    /// Like `Parking::keys`.
    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError>;

    /// Like `Parking::events`.
    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError>;

    /// Like `Parking::change`.
    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError>;
}
