//! Implements the backlog's store in DynamoDB.
//!
//! A batch of writes becomes a series of transactions for each shard. Only transactions of the same shard can update the
//! same total, so the shards do not conflict with each other.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join_all, try_join_all};
use hookgate_delivery::parking::backlog::record::{BacklogId, KeyRecord, PlacedEntry};
use hookgate_delivery::parking::backlog::settings::BacklogSettings;
use hookgate_delivery::parking::backlog::store::{
    BacklogStore, BacklogWrite, KeyLookup, StoreOverview, placed_entry,
};
use hookgate_delivery::parking::store::ParkedStore as _;
use hookgate_delivery::parking::usage::UsageByTenant;
use hookgate_delivery::parking::{KEYS_PAGE, ParkingError};

use super::backlog_items::{
    SEPARATOR, SHARDS, WriteItems, entry_part_at, entry_prefix, parked_sort_key, shard,
};
use super::record::{
    Item, as_bytes, as_number, as_text, key_at, key_partition, marker_at, number, primary_key,
    read, text,
};
use super::{DynamoParking, ROUNDS};

/// The maximum number of items in a transaction (a DynamoDB quota).
const MAX_ITEMS: usize = 100;

/// The maximum approximate size of a transaction in bytes. DynamoDB's limit is 4 MB.
const MAX_BYTES: usize = 3 << 20;

/// The maximum number of totals of zero that one overview deletes.
const MAX_CLEANED: usize = 25;

/// A write with its index in the batch.
type NumberedWrite<'a> = (usize, &'a BacklogWrite);

fn record(item: &Item) -> Result<KeyRecord, ParkingError> {
    Ok(serde_json::from_str(read(item, "record", as_text)?)?)
}

fn split_sort_key(item: &Item) -> Result<(&str, &str), ParkingError> {
    read(item, "sk", |value| as_text(value)?.rsplit_once(SEPARATOR))
}

impl DynamoParking {
    /// Writes the marker of every key that is parked for all destinations. Earlier releases write none.
    #[doc(hidden)]
    pub async fn add_markers(&self, mut progress: impl FnMut(usize)) -> Result<(), ParkingError> {
        let mut after = None::<String>;
        let mut count = 0;
        loop {
            let page = self.keys_for_all(after.as_deref(), KEYS_PAGE).await?;
            for keys in page.chunks(MAX_CLEANED) {
                try_join_all(keys.iter().map(|(group, _)| self.put(marker_at(group)))).await?;
            }
            count += page.len();
            after = page.get(KEYS_PAGE - 1).map(|(group, _)| group.clone());
            match after {
                Some(_) => progress(count),
                None => return Ok(()),
            }
        }
    }

    /// Returns whether a key has a marker, and its records.
    async fn marker_and_records(&self, key: &str) -> Result<(bool, Vec<KeyRecord>), ParkingError> {
        let query = self
            .partition(&key_partition(key))
            .key_condition_expression("pk = :pk AND begins_with(sk, :prefix)")
            .expression_attribute_values(":prefix", text("k#"));
        let items = self.items(query, usize::MAX).await?;
        let (records, markers): (Vec<_>, Vec<_>) =
            items.iter().partition(|item| item.contains_key("record"));
        Ok((
            !markers.is_empty(),
            records.into_iter().map(record).collect::<Result<_, _>>()?,
        ))
    }

    /// Returns the first `limit` items after the sort key `after` from all shards of an index, in order.
    async fn index(
        &self,
        partition: impl Fn(u8) -> String,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Item>, ParkingError> {
        let queries = (0..SHARDS).map(|shard| {
            let query = self.partition_after(&partition(shard), after);
            self.items(query, limit)
        });
        let mut items = try_join_all(queries).await?.concat();
        items.sort_by(|one, other| {
            one.get("sk")
                .and_then(as_text)
                .cmp(&other.get("sk").and_then(as_text))
        });
        items.truncate(limit);
        Ok(items)
    }

    async fn earliest(
        &self,
        index: &str,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        let items = self
            .index(
                |shard| format!("{index}#{shard}#{destination}"),
                None,
                limit,
            )
            .await?;
        let parse = |value| {
            let (time, key) = as_text(value)?.split_once(SEPARATOR)?;
            Some((time.parse().ok()?, key.to_owned()))
        };
        items.iter().map(|item| read(item, "sk", parse)).collect()
    }

    /// Reassembles an entry from its items. Returns `None` if the entry was removed in the meantime.
    async fn entry(
        &self,
        id: &BacklogId,
        head: &Item,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let position = split_sort_key(head)?.1;
        let mut bytes = read(head, "entry", as_bytes)?.to_vec();
        for part in 1..usize::try_from(read(head, "parts", as_number)?).unwrap_or(usize::MAX) {
            let Some(item) = self.get(entry_part_at(id, position, part)).await? else {
                return Ok(None);
            };
            bytes.extend_from_slice(read(&item, "entry", as_bytes)?);
        }
        Ok(Some(placed_entry(&id.key, position, &bytes)))
    }

    /// Applies the writes of one shard. Returns their results with their indexes.
    async fn write_shard(
        &self,
        shard: u8,
        writes: Vec<NumberedWrite<'_>>,
    ) -> Vec<(usize, Result<bool, ParkingError>)> {
        let mut results = Vec::new();
        let mut pending = VecDeque::new();
        for (index, write) in writes {
            match self.write_items(write) {
                Ok(items) => pending.push_back((index, write, items)),
                Err(error) => results.push((index, Err(error))),
            }
        }
        while !pending.is_empty() {
            let mut items = 0;
            let mut bytes = 0;
            let fitting = pending.iter().take_while(|(_, _, write)| {
                // Each write may update two totals.
                (items, bytes) = (items + write.items.len() + 2, bytes + write.bytes);
                items <= MAX_ITEMS && bytes <= MAX_BYTES
            });
            let count = fitting.count().max(1);
            let batch: Vec<_> = pending.drain(..count).collect();
            match self.transact(shard, &batch).await {
                Ok(None) => results.extend(batch.iter().map(|(index, ..)| (*index, Ok(true)))),
                Ok(Some(failed_conditions)) => {
                    for (write, is_refused) in batch.into_iter().zip(failed_conditions) {
                        if is_refused {
                            results.push((write.0, Ok(false)));
                        } else {
                            pending.push_back(write);
                        }
                    }
                }
                Err(error) => results.extend(
                    batch
                        .iter()
                        .map(|(index, ..)| (*index, Err(error.duplicate()))),
                ),
            }
        }
        results
    }

    /// Runs one transaction. If it is cancelled, returns for each write whether its condition failed.
    async fn transact(
        &self,
        shard: u8,
        batch: &[(usize, &BacklogWrite, WriteItems)],
    ) -> Result<Option<Vec<bool>>, ParkingError> {
        let mut items = Vec::new();
        let mut firsts = Vec::new();
        for (_, _, write) in batch {
            firsts.push(items.len());
            items.extend_from_slice(&write.items);
        }
        items
            .extend(self.total_items(shard, batch.iter().flat_map(|(_, write, _)| &write.change))?);
        let failed_conditions = self.transaction(items).await?;
        Ok(failed_conditions.map(|failed_conditions| {
            firsts
                .iter()
                .map(|first| failed_conditions.get(*first) != Some(&false))
                .collect()
        }))
    }

    /// Writes a progress record alone. A transaction would cost twice as much.
    async fn write_progress_only(&self, write: &BacklogWrite) -> Result<bool, ParkingError> {
        match &write.progress {
            Some((idempotency_key, done)) if done.is_empty() => {
                self.delete_progress(idempotency_key).await?;
            }
            Some((idempotency_key, done)) => self.write_progress(idempotency_key, done).await?,
            None => {}
        }
        Ok(true)
    }

    /// Deletes a total unless it has grown again. After a failure, the next overview tries again.
    async fn delete_empty_total(&self, total: &Item) {
        let key = total.iter().filter(|(name, _)| *name != "events");
        let request = self
            .client
            .delete_item()
            .table_name(&self.table)
            .set_key(Some(
                key.map(|(name, value)| (name.clone(), value.clone()))
                    .collect(),
            ))
            .condition_expression("events = :zero")
            .expression_attribute_values(":zero", number(0));
        let _ = request.send().await;
    }
}

#[async_trait]
impl BacklogStore for DynamoParking {
    fn is_shared(&self) -> bool {
        true
    }

    /// Each poll reads every shard.
    fn poll_interval(&self) -> Duration {
        Duration::from_secs(1)
    }

    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError> {
        let without_marker =
            async { Ok(!self.has_markers.load(Relaxed) && self.get(key_at(key)).await?.is_some()) };
        let ((has_marker, records), is_parked) =
            tokio::try_join!(self.marker_and_records(key), without_marker)?;
        Ok(KeyLookup {
            may_be_parked: has_marker || is_parked,
            records,
            done: self.read_progress(idempotency_key).await?,
        })
    }

    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
        Ok(self.marker_and_records(key).await?.1)
    }

    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError> {
        let prefix = entry_prefix(id);
        let query = self.range(
            &id.key,
            &format!("{prefix}{from}"),
            &format!("{prefix}{}", char::MAX),
        );
        for _ in 0..ROUNDS {
            let heads = self.items(query.clone(), limit).await?;
            let mut entries = Vec::new();
            for head in &heads {
                entries.extend(self.entry(id, head).await?);
            }
            if entries.len() == heads.len() {
                return Ok(entries);
            }
        }
        Err(self.broken("part of an event was missing on every attempt to read it"))
    }

    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>> {
        let mut shards = BTreeMap::<u8, Vec<_>>::new();
        let mut progress = Vec::new();
        for (index, write) in writes.iter().enumerate() {
            match &write.change {
                Some(change) => shards
                    .entry(shard(&change.id.key))
                    .or_default()
                    .push((index, write)),
                None => {
                    progress.push(async move { (index, self.write_progress_only(write).await) });
                }
            }
        }
        let shards = shards
            .into_iter()
            .map(|(shard, writes)| self.write_shard(shard, writes));
        let (shards, mut results) = tokio::join!(join_all(shards), join_all(progress));
        results.extend(shards.into_iter().flatten());
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        self.earliest("due", destination, limit).await
    }

    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError> {
        Ok(self
            .earliest("oldest", destination, 1)
            .await?
            .pop()
            .map(|(time, _)| time))
    }

    async fn parked(
        &self,
        after: &BacklogId,
        limit: usize,
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        let after = parked_sort_key(after);
        let items = self
            .index(|shard| format!("parked#{shard}"), Some(&after), limit)
            .await?;
        items.iter().map(record).collect()
    }

    async fn overview(&self) -> Result<StoreOverview, ParkingError> {
        let (stored, counters) = tokio::try_join!(
            self.items(self.partition("settings"), usize::MAX),
            self.index(|shard| format!("totals#{shard}"), None, usize::MAX)
        )?;
        let mut settings = BTreeMap::new();
        let mut totals = BTreeMap::new();
        let mut empty = Vec::new();
        for item in &stored {
            settings.insert(
                read(item, "sk", as_text)?.to_owned(),
                read(item, "setting", as_text)?.to_owned(),
            );
        }
        for item in &counters {
            let (destination, tenant) = split_sort_key(item)?;
            match read(item, "events", as_number)? {
                0 => empty.push(self.delete_empty_total(item)),
                events => {
                    *totals
                        .entry((destination.to_owned(), tenant.to_owned()))
                        .or_default() += events;
                }
            }
        }
        empty.truncate(MAX_CLEANED);
        join_all(empty).await;
        let overview = StoreOverview {
            settings: Some(settings),
            totals,
        };
        self.has_markers
            .store(BacklogSettings::of(&overview)?.is_enabled, Relaxed);
        Ok(overview)
    }

    async fn usage(&self) -> Result<UsageByTenant, ParkingError> {
        self.sum_usage().await
    }

    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError> {
        self.erase_from_audit(tenant).await
    }

    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError> {
        let mut item = primary_key("settings", name);
        item.insert("setting".into(), text(value));
        self.put(item).await
    }

    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError> {
        self.delete(primary_key("settings", name)).await
    }
}
