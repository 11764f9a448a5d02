//! Keeps one JSON record for each source in the parking store, which gateways change with conditional writes.

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, KeyRecord};
use hookgate_backlog::store::BacklogStore;
use hookgate_interfaces::reserved::ReservedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::MAX_INCIDENTS;
use super::store::replace_record;

/// The records of one kind, by `TENANT/SOURCE`.
#[derive(Clone, Copy)]
pub struct SourceRecords<'a> {
    store: &'a dyn BacklogStore,
    kind: ReservedKey<'static>,
}

/// A source's record as it was read.
pub struct SourceRecord<'a, T> {
    store: &'a dyn BacklogStore,
    id: BacklogId,
    stored: Option<KeyRecord>,
    /// Its value. A damaged record has none, and so is replaced.
    pub value: Option<T>,
}

impl<T: Serialize> SourceRecord<'_, T> {
    /// Replaces or removes the record. Returns `false` if another process has changed it since it was read.
    pub async fn replace(self, value: Option<&T>) -> Result<bool, ParkingError> {
        let new_record = value
            .map(serde_json::to_string)
            .transpose()?
            .map(|json| KeyRecord {
                id: self.id.clone(),
                version: fastrand::i64(..),
                incident: Some(json.into()),
                ..KeyRecord::default()
            });
        if new_record.is_none() && self.stored.is_none() {
            return Ok(true);
        }
        replace_record(self.store, &self.id, self.stored, new_record).await
    }
}

impl<'a> SourceRecords<'a> {
    /// The records of the sources that have `expect_every`.
    pub(super) fn of_activity(store: &'a dyn BacklogStore) -> Self {
        Self {
            store,
            kind: ReservedKey::SourceActivity,
        }
    }

    /// The records of the sources that have `recover`.
    pub fn of_recovery(store: &'a dyn BacklogStore) -> Self {
        Self {
            store,
            kind: ReservedKey::SourceRecovery,
        }
    }

    /// Reads a source's record, which need not exist.
    pub async fn read<T: DeserializeOwned>(
        self,
        source: &str,
    ) -> Result<SourceRecord<'a, T>, ParkingError> {
        let id = BacklogId::new(source, &self.kind.encode());
        let stored = self.store.record(&id).await?;
        let json = stored
            .as_ref()
            .and_then(|record| record.incident.as_deref());
        Ok(SourceRecord {
            value: json.and_then(|json| serde_json::from_str(json).ok()),
            store: self.store,
            id,
            stored,
        })
    }

    /// Removes a source's record.
    pub async fn remove(self, source: &str) -> Result<(), ParkingError> {
        while !self.read::<()>(source).await?.replace(None).await? {}
        Ok(())
    }

    /// Returns the sources that have a record.
    pub async fn sources(self) -> Result<Vec<String>, ParkingError> {
        let records = self.store.due(&self.kind.encode(), MAX_INCIDENTS).await?;
        Ok(records.into_iter().map(|(_, source)| source).collect())
    }
}

/// Removes all records of a tenant's sources.
pub(super) async fn erase_tenant(
    store: &dyn BacklogStore,
    tenant: &str,
) -> Result<(), ParkingError> {
    for records in [
        SourceRecords::of_activity(store),
        SourceRecords::of_recovery(store),
    ] {
        for source in records.sources().await? {
            if source.split('/').next() == Some(tenant) {
                records.remove(&source).await?;
            }
        }
    }
    Ok(())
}
