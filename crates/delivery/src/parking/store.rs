//! Implements the public [`Parking`] trait once, for all built-in stores.

use std::sync::Arc;

use async_trait::async_trait;

use super::backlog::parked::{self, ParkedKeys, ParkedScope};
use super::backlog::store::BacklogStore;
use super::change::{Audit, Change};
use super::{BacklogHandle, Key, ParkedEvent, Parking, ParkingError};
use crate::event::Event;

/// The part of a [`BacklogStore`] that holds progress records, audit records, and the keys that are parked for all
/// destinations. Its methods ignore the keys that are parked in a backlog.
#[async_trait]
pub trait ParkedStore: Send + Sync + 'static {
    /// Implements [`Parking::park`].
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError>;

    /// Implements [`Parking::follow`].
    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError>;

    /// Implements [`Parking::take`].
    async fn lease_key(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError>;

    /// Implements [`Parking::finish`].
    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError>;

    /// Implements [`Parking::acknowledged`].
    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError>;

    /// Implements [`Parking::fail_again`].
    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError>;

    /// Implements [`Parking::done`].
    async fn read_progress(&self, key: &str) -> Result<Vec<String>, ParkingError>;

    /// Implements [`Parking::progress`].
    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError>;

    /// Implements [`Parking::forget`].
    async fn delete_progress(&self, key: &str) -> Result<(), ParkingError>;

    /// Implements [`Parking::audit`].
    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError>;

    /// Like [`Parking::key`].
    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError>;

    /// Like [`Parking::keys`].
    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError>;

    /// Like [`Parking::events`].
    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError>;

    /// Like [`Parking::change`].
    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError>;
}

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
        parked::change(self.to_shared(), scope, change).await
    }

    fn backlog(&self) -> Option<BacklogHandle> {
        Some(BacklogHandle(self.to_shared()))
    }
}
