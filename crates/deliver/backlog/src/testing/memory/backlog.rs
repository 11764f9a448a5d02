//! The backlog of the parking store in memory. It checks after every write that records and totals agree with the entries.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::{Contents, MemoryParking, StoreChange, StoreLink};
use crate::ParkingError;
use crate::erasure::AuditEraser;
use crate::record::{BacklogId, KeyRecord, PlacedEntry};
use crate::store::{
    BacklogStore, BacklogWrite, KeyChange, KeyLookup, StoreOverview, placed_entry, result_per_write,
};
use crate::usage::{KeyUsage, UsageByTenant};

impl Contents {
    fn records_of(&self, key: &str) -> Vec<KeyRecord> {
        let records = self.records.values();
        records
            .filter(|record| record.id.key == key)
            .cloned()
            .collect()
    }

    fn waiting_records<'a>(&'a self, destination: &'a str) -> impl Iterator<Item = &'a KeyRecord> {
        let records = self.records.values();
        records.filter(move |record| record.is_waiting() && record.id.destination == destination)
    }

    fn write(&mut self, write: BacklogWrite, link: &dyn StoreLink) -> bool {
        if let Some(change) = &write.change {
            let stored_record = self.records.get(&change.id);
            if stored_record.map(|record| record.version) != change.expected_version() {
                return false;
            }
            // The real stores find the rows of their indexes through `before`.
            let is_exact = stored_record == change.before.as_ref();
            self.apply(change, link);
            if !is_exact || !self.is_consistent(&change.id) {
                let problem = format!("{:?} disagrees with the store", change.after);
                link.changed(StoreChange::Invalid(problem));
            }
        }
        self.progress.extend(write.progress);
        true
    }

    fn apply(&mut self, change: &KeyChange, link: &dyn StoreLink) {
        let entries = self.entries.entry(change.id.clone()).or_default();
        if let Some((position, bytes)) = &change.add {
            let added_entry = placed_entry(&change.id.key, position, bytes);
            link.changed(StoreChange::Stored(
                added_entry.entry.event.id(),
                added_entry.entry.name_in_history(&change.id),
            ));
            entries.insert(position.clone(), added_entry);
        }
        for removed in change
            .remove
            .iter()
            .filter_map(|(at, _)| entries.remove(at))
        {
            let event = removed.entry.event.id();
            let name = removed.entry.name_in_history(&change.id);
            link.changed(StoreChange::Removed(event, name));
        }
        match &change.after {
            Some(record) => self.records.insert(change.id.clone(), record.clone()),
            None => self.records.remove(&change.id),
        };
        let mut differences = BTreeMap::new();
        change.count(&mut differences);
        for ((destination, tenant), difference) in differences {
            let name = (destination.into(), tenant.into());
            let total = self.totals.entry(name).or_default();
            *total = total.wrapping_add_signed(difference);
        }
        self.totals.retain(|_, total| *total != 0);
    }

    fn is_consistent(&self, id: &BacklogId) -> bool {
        let record = self.records.get(id);
        let entries = &self.entries[id];
        let waiting = self.records.values().filter(|record| record.is_waiting());
        let mut usage = KeyUsage::default();
        for placed in entries.values() {
            usage.add(&placed.entry.event, placed.size);
        }
        record.map_or(0, |record| record.events) == entries.len() as u64
            && record
                .is_none_or(|record| record.usage.events < usage.events || record.usage == usage)
            && record.map(|record| &record.first) == entries.keys().next()
            && record.map(|record| &record.last) >= entries.keys().next_back()
            && waiting.map(|record| record.events).sum::<u64>() == self.totals.values().sum::<u64>()
    }
}

#[async_trait]
impl BacklogStore for MemoryParking {
    fn is_shared(&self) -> bool {
        !self.is_local
    }

    fn idle_scan_rate(&self) -> Option<u32> {
        self.is_shared().then_some(1)
    }

    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError> {
        self.call(|contents| KeyLookup {
            records: contents.records_of(key),
            done: contents.done_destinations(idempotency_key),
        })
        .await
    }

    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
        self.call(|contents| contents.records_of(key)).await
    }

    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError> {
        self.call(|contents| {
            let entries = contents.entries.get(id).into_iter();
            let page = entries.flat_map(|entries| entries.range(from.to_owned()..));
            page.take(limit).map(|(_, entry)| entry.clone()).collect()
        })
        .await
    }

    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>> {
        let count = writes.len();
        let applied_flags = self.call(|contents| {
            let apply_write = |write| contents.write(write, &*self.link);
            writes.into_iter().map(apply_write).collect()
        });
        result_per_write(applied_flags.await, count)
    }

    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        self.call(|contents| {
            let waiting = contents.waiting_records(destination);
            let mut due_keys: Vec<_> = waiting
                .map(|record| (record.due, record.id.key.clone()))
                .collect();
            due_keys.sort();
            due_keys.truncate(limit);
            due_keys
        })
        .await
    }

    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError> {
        self.call(|contents| {
            contents
                .waiting_records(destination)
                .map(|record| record.oldest)
                .min()
        })
        .await
    }

    async fn parked(
        &self,
        after: &BacklogId,
        limit: usize,
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        self.call(|contents| {
            let records = contents.records.values();
            let parked_records =
                records.filter(|record| !record.is_waiting() && record.id > *after);
            parked_records.take(limit).cloned().collect()
        })
        .await
    }

    async fn overview(&self) -> Result<StoreOverview, ParkingError> {
        self.call(|contents| StoreOverview {
            settings: contents.settings.clone(),
            totals: contents.totals.clone(),
        })
        .await
    }

    async fn usage(&self) -> Result<UsageByTenant, ParkingError> {
        self.call(|contents| {
            let mut usage = UsageByTenant::default();
            for record in contents.records.values() {
                usage.add(&record.route.tenant, record.usage, record.is_waiting());
            }
            usage
        })
        .await
    }

    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError> {
        let mut eraser = AuditEraser::new(tenant);
        self.call(|contents| {
            for audit in contents.audit.iter_mut().rev() {
                if let Some(erased) = eraser.erase(&serde_json::to_vec(audit)?) {
                    *audit = serde_json::from_str(&erased)?;
                }
            }
            Ok(())
        })
        .await?
    }

    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError> {
        self.call(|contents| _ = contents.settings.insert(name.into(), value.into()))
            .await
    }

    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError> {
        self.call(|contents| _ = contents.settings.remove(name))
            .await
    }
}
