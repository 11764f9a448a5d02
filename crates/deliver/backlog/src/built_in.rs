//! Implements the public [`Parking`] trait once, for all built-in stores.

use std::sync::Arc;

use crate::change::{Audit, Change};
use crate::parked::{ParkedKeys, ParkedScope};
use crate::store::BacklogStore;
use crate::{Key, ParkedEvent, Parking, ParkingError, parked};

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

    fn backlog(&self) -> Arc<dyn BacklogStore> {
        self.to_shared()
    }
}
