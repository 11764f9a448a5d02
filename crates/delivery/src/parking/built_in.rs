//! Implements the public [`Parking`] trait once, for all built-in stores.

use std::sync::Arc;

use super::backlog::parked::{self, ParkedKeys, ParkedScope};
use super::backlog::store::BacklogStore;
use super::change::{Audit, Change};
use super::{BacklogHandle, Key, ParkedEvent, Parking, ParkingError};
use crate::event::Event;

/// A built-in store, or a type that selects one.
pub trait BuiltInStore: Send + Sync + 'static {
    /// Borrows the store.
    fn as_store(&self) -> &dyn BacklogStore;

    /// Returns another handle to the same store.
    fn to_shared(&self) -> Arc<dyn BacklogStore>;
}

impl<S: BacklogStore + Clone> BuiltInStore for S {
    fn as_store(&self) -> &dyn BacklogStore {
        self
    }

    fn to_shared(&self) -> Arc<dyn BacklogStore> {
        Arc::new(self.clone())
    }
}

impl<S: BuiltInStore> Parking for S {
    async fn park(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        self.as_store().park_event(parked, now).await
    }

    async fn follow(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        self.as_store().append_if_parked(event, now).await
    }

    async fn take(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError> {
        self.as_store().lease_key(group, now).await
    }

    async fn finish(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        self.as_store().remove_event(group, sequence).await
    }

    async fn acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        self.as_store().mark_acknowledged(event).await
    }

    async fn fail_again(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        self.as_store().record_failure(parked).await
    }

    async fn done(&self, key: &str) -> Result<Vec<String>, ParkingError> {
        self.as_store().read_progress(key).await
    }

    async fn progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError> {
        self.as_store().write_progress(key, done).await
    }

    async fn forget(&self, key: &str) -> Result<(), ParkingError> {
        self.as_store().delete_progress(key).await
    }

    async fn audit(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        self.as_store().audit_records(limit).await
    }

    async fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        ParkedKeys::everything(self.as_store()).key(group).await
    }

    async fn keys(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        ParkedKeys::everything(self.as_store())
            .keys(after, limit)
            .await
    }

    async fn events(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        let keys = ParkedKeys::everything(self.as_store());
        let mut events = keys.events(group, after, limit).await?;
        events.truncate(limit);
        Ok(events)
    }

    async fn change(&self, change: &Change) -> Result<(), ParkingError> {
        let scope = ParkedScope::Everything;
        parked::change(self.to_shared(), scope, change)
            .await
            .map(drop)
    }

    fn backlog(&self) -> Option<BacklogHandle> {
        Some(BacklogHandle(self.to_shared()))
    }
}
