//! Reads and changes the parked keys of any store within a scope.

use std::sync::Arc;
use std::time::Duration;

use hookgate_policy::event::Event;

use crate::change::Change;
use crate::parked::{ParkedKeys, ParkedParts, ParkedScope};
use crate::{
    EVENTS_PAGE_SIZE, KEYS_PAGE_SIZE, Key, ParkedEvent, ParkedTotals, Parking, ParkingError, parked,
};

/// The delay between pages of keys, which limits the load of a scan on the store.
const PAGE_DELAY: Duration = Duration::from_millis(100);

/// The parked keys of a store within a scope.
pub struct ParkedView<'a> {
    pub(crate) parking: &'a Parking,
    scope: ParkedScope<'a>,
}

impl<'a> ParkedView<'a> {
    /// Creates a view of the parked events within `scope`.
    pub fn new(parking: &'a Parking, scope: ParkedScope<'a>) -> Self {
        Self { parking, scope }
    }

    fn scoped_keys(&self) -> ParkedKeys<'_> {
        ParkedKeys {
            store: &**self.parking,
            scope: self.scope,
        }
    }

    /// Returns a key's state, or `None` if it is not parked within the scope.
    pub async fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        Ok(self.parts(group).await?.combined())
    }

    pub(crate) async fn parts(&self, group: &str) -> Result<ParkedParts, ParkingError> {
        self.scoped_keys().parts(group).await
    }

    pub(crate) async fn parked_parts(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, ParkedParts)>, ParkingError> {
        self.scoped_keys().parked_parts(after, limit).await
    }

    /// Returns up to `limit` events of a key that sort after `after`.
    pub async fn events(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        self.scoped_keys().events(group, after, limit).await
    }

    /// Like [`Self::events`]. Each event comes with the name of its backlog.
    pub(crate) async fn events_with_destination(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, ParkedEvent)>, ParkingError> {
        self.scoped_keys()
            .events_with_destination(group, after, limit)
            .await
    }

    /// Applies an operator's change within the scope. It may be interrupted partway, but never takes effect before its audit
    /// record is durable. A worker that holds the lease on an affected key keeps it.
    pub async fn change(&self, change: &Change) -> Result<parked::RemovedEntries, ParkingError> {
        parked::change(Arc::clone(self.parking), self.scope, change).await
    }

    /// Calls `visit_key` for every key and returns the totals.
    pub async fn survey<F: Future<Output = ()>>(
        &self,
        visit_key: impl Fn(ParkedParts) -> F,
    ) -> Result<ParkedTotals, ParkingError> {
        let mut totals = ParkedTotals::default();
        let mut cursor = None::<String>;
        loop {
            let page = self.parked_parts(cursor.as_deref(), KEYS_PAGE_SIZE).await?;
            cursor = page.get(KEYS_PAGE_SIZE - 1).map(|(group, _)| group.clone());
            for (_, parts) in page {
                totals = parts.combined().iter().fold(totals, ParkedTotals::with);
                visit_key(parts).await;
            }
            if cursor.is_none() {
                return Ok(totals);
            }
            tokio::time::sleep(PAGE_DELAY).await;
        }
    }

    /// Returns a key's first event, if there is one.
    pub async fn first(&self, group: &str) -> Result<Option<ParkedEvent>, ParkingError> {
        Ok(self.events(group, None, 1).await?.into_iter().next())
    }

    /// Returns the first event of a key after the sequence number `after` for which `is_wanted` returns true. The
    /// predicate is called on the events in order.
    pub async fn find(
        &self,
        group: &str,
        mut after: Option<String>,
        mut is_wanted: impl FnMut(&Event) -> bool,
    ) -> Result<Option<ParkedEvent>, ParkingError> {
        loop {
            let page = self
                .events(group, after.as_deref(), EVENTS_PAGE_SIZE)
                .await?;
            after = page
                .get(EVENTS_PAGE_SIZE - 1)
                .map(|last| last.event.sequence.clone());
            let found = page.into_iter().find(|parked| is_wanted(&parked.event));
            if found.is_some() || after.is_none() {
                return Ok(found);
            }
        }
    }
}
