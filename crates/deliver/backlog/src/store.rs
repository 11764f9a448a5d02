//! The interface between the backlog and a parking store.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use crate::progress::ProgressStore;
use crate::record::{BacklogEntry, BacklogId, KeyRecord, PlacedEntry};
use crate::usage::UsageByTenant;
use crate::{KEYS_PAGE_SIZE, ParkingError};

/// Everything that must be known before an event from the queue is delivered.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct KeyLookup {
    /// The key's records, in the order of their destinations.
    pub records: Vec<KeyRecord>,
    /// The event's progress record, read no earlier than `records`.
    pub done: Vec<String>,
}

/// The settings and totals of a store.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StoreOverview {
    /// The stored values by name.
    pub settings: BTreeMap<String, String>,
    /// The number of entries of waiting keys, by destination and tenant.
    pub totals: BTreeMap<(String, String), u64>,
}

/// The replacement of one key record.
#[derive(Debug, Clone)]
pub struct KeyChange {
    /// The ordering key and the destination.
    pub id: BacklogId,
    /// The change applies only if the stored record has this record's version, or if both are missing.
    pub before: Option<KeyRecord>,
    /// The new record, or `None` to delete it.
    pub after: Option<KeyRecord>,
    /// The position and the bytes of an entry to add.
    pub add: Option<(String, Vec<u8>)>,
    /// The positions and sizes of the entries to remove.
    pub remove: Vec<(String, usize)>,
}

impl KeyChange {
    /// Returns the version that the stored record must have, or `None` if there must be no record.
    pub fn expected_version(&self) -> Option<i64> {
        self.before.as_ref().map(|record| record.version)
    }

    /// Adds the change's effect on the totals to `differences`.
    pub fn count<'a>(&'a self, differences: &mut BTreeMap<(&'a str, &'a str), i64>) {
        for (record, sign) in [(&self.before, -1), (&self.after, 1)] {
            if let Some(record) = record.as_ref().filter(|record| record.is_waiting()) {
                let total = (&*record.id.destination, &*record.route.tenant);
                *differences.entry(total).or_default() += sign * record.events.cast_signed();
            }
        }
    }
}

/// One atomic write.
#[derive(Debug, Clone)]
pub struct BacklogWrite {
    /// The conditional change to a key.
    pub change: Option<KeyChange>,
    /// An idempotency key and its new progress record. An empty list deletes the record.
    pub progress: Option<(String, Vec<String>)>,
}

/// The number of batches that a store can commit at the same time.
pub const MAX_PARTITIONS: u8 = 8;

/// The result of a write that was part of a batch.
#[derive(Debug)]
pub enum BatchResult {
    /// The write has ended. The value says whether its condition held.
    Done(Result<bool, ParkingError>),
    /// The write was throttled or met a conflict, and would delay the others. It had no effect, and must be repeated alone.
    Contended(Box<BacklogWrite>),
}

/// A durable store for backlogs. All reads are strongly consistent.
///
/// # Cancel safety
///
/// If a future is dropped or fails, each of its writes has taken effect completely or not at all.
///
/// # What this does not do
///
/// The store does not interpret leases, states or entries. It only indexes and counts the records.
#[async_trait]
pub trait BacklogStore: ProgressStore {
    /// Returns whether several workers can use the store at the same time.
    fn is_shared(&self) -> bool;

    /// Returns how often a worker looks for changes that other processes have made.
    fn poll_interval(&self) -> Duration {
        Duration::from_millis(500)
    }

    /// Returns how many parked keys per second a worker reads while none of them changes. `None` reads all at every poll.
    fn idle_scan_rate(&self) -> Option<u32> {
        None
    }

    /// Returns the time of the newest audit record, if that is later than `after`.
    async fn latest_change(&self, after: u64) -> Result<Option<u64>, ParkingError> {
        let newest_audit = self.audit_records(1).await?.pop();
        Ok(newest_audit.map(|audit| audit.at).filter(|at| *at > after))
    }

    /// Returns unused space to the file system until it is dropped. A database server does that by itself.
    async fn reclaim_space(&self) {}

    /// Reads the state of a key, and the progress of the event with this idempotency key.
    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError>;

    /// Returns a key's records, in the order of their destinations.
    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError>;

    /// Reads the record of a key at one destination.
    async fn record(&self, id: &BacklogId) -> Result<Option<KeyRecord>, ParkingError> {
        let records = self.records(&id.key).await?;
        Ok(records.into_iter().find(|record| record.id == *id))
    }

    /// Returns up to `limit` entries whose position is `from` or higher, in order.
    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError>;

    /// Applies writes that concern different key records and different progress records. Returns for each whether its
    /// condition held.
    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>>;

    /// Returns a write's partition, which is below [`MAX_PARTITIONS`], or `None` if it gains nothing from a batch. A batch
    /// has the writes of one partition, and does not wait for those of others.
    fn batch_partition(&self, _write: &BacklogWrite) -> Option<u8> {
        Some(0)
    }

    /// Like [`Self::write`], but may return contended writes instead of waiting for them.
    async fn write_batch(&self, writes: Vec<BacklogWrite>) -> Vec<BatchResult> {
        let results = self.write(writes).await;
        results.into_iter().map(BatchResult::Done).collect()
    }

    /// Returns up to `limit` of a destination's waiting keys with the times at which they are due, earliest first.
    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError>;

    /// Returns the lowest `oldest` of a destination's waiting keys.
    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError>;

    /// Returns up to `limit` records that are not waiting and whose id sorts after `after`, in the order of their ids.
    async fn parked(&self, after: &BacklogId, limit: usize)
    -> Result<Vec<KeyRecord>, ParkingError>;

    /// Reads the settings and the sizes of all backlogs.
    async fn overview(&self) -> Result<StoreOverview, ParkingError>;

    /// Sums [`KeyRecord::usage`] over all records. The result need not be a snapshot.
    async fn usage(&self) -> Result<UsageByTenant, ParkingError>;

    /// Erases a tenant whose events have been removed from the audit records, and from the free space of a file.
    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError>;

    /// Adds or replaces a setting.
    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError>;

    /// Removes a setting that [`Self::overview`] has returned.
    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError>;

    /// Returns the [rate reports](crate::rate_reports) of a group of processes, by process.
    async fn rate_reports(&self, group: &str) -> Result<Vec<(String, String)>, ParkingError> {
        let prefix = report_setting(group, "");
        let settings = self.overview().await?.settings.into_iter();
        Ok(settings
            .filter_map(|(name, report)| Some((name.strip_prefix(&prefix)?.to_owned(), report)))
            .collect())
    }

    /// Replaces or removes the rate report of a process.
    async fn set_rate_report(
        &self,
        group: &str,
        process: &str,
        report: Option<&str>,
    ) -> Result<(), ParkingError> {
        let name = report_setting(group, process);
        match report {
            Some(report) => self.put_setting(&name, report).await,
            None => self.remove_setting(&name).await,
        }
    }
}

/// Returns a tenant's waiting keys, and any others that are digests, which do not name their tenant.
pub async fn waiting_keys(
    store: &dyn BacklogStore,
    tenant: &str,
) -> Result<Vec<BacklogId>, ParkingError> {
    let prefix = format!("{tenant}.");
    let totals = store.overview().await?.totals;
    let mut sizes = BTreeMap::<&str, usize>::new();
    for ((destination, _), events) in &totals {
        *sizes.entry(destination).or_default() += usize::try_from(*events).unwrap_or_default();
    }
    let mut keys = Vec::new();
    for (destination, _) in totals.keys().filter(|(_, owner)| owner == tenant) {
        // A key has at least one event. The margin is for the keys that are new since the totals were read.
        let limit = sizes[destination.as_str()] + KEYS_PAGE_SIZE;
        for (_, key) in store.due(destination, limit).await? {
            if key.starts_with(&prefix) || key.starts_with('~') {
                keys.push(BacklogId::new(&key, destination));
            }
        }
    }
    Ok(keys)
}

/// Returns the name of the setting that holds a rate report.
fn report_setting(group: &str, process: &str) -> String {
    format!("rates:{group}:{process}")
}

/// Returns the lowest string that sorts after `position`. Positions contain no character below `+`.
pub fn after_position(position: &str) -> String {
    format!("{position}!")
}

/// Decodes a stored entry. A damaged one becomes a placeholder.
pub fn placed_entry(key: &str, position: &str, bytes: &[u8]) -> PlacedEntry {
    PlacedEntry {
        position: position.to_owned(),
        size: bytes.len(),
        entry: BacklogEntry::decode(bytes)
            .unwrap_or_else(|_| BacklogEntry::damaged_placeholder(key, position, bytes)),
    }
}

/// Converts the result of one transaction into a result for each of its `count` writes.
pub fn result_per_write(
    result: Result<Vec<bool>, ParkingError>,
    count: usize,
) -> Vec<Result<bool, ParkingError>> {
    match result {
        Ok(applied) => applied.into_iter().map(Ok).collect(),
        Err(error) => (0..count).map(|_| Err(error.duplicate())).collect(),
    }
}
