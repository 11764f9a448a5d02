//! Implements the backlog's store in DynamoDB.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join_all, try_join_all};
use hookgate_backlog::ParkingError;
use hookgate_backlog::progress::ProgressStore as _;
use hookgate_backlog::record::{BacklogId, KeyRecord, PlacedEntry};
use hookgate_backlog::store::{
    BacklogStore, BacklogWrite, BatchResult, KeyLookup, StoreOverview, placed_entry,
};
use hookgate_backlog::usage::UsageByTenant;

use super::backlog_items::{
    SEPARATOR, SHARD_COUNT, SHARDS_SETTING, entry_part_key, entry_prefix, parked_sort_key,
};
use super::backlog_writes::{self, Contention};
use super::record::{
    Item, as_bytes, as_number, as_text, key_partition, number_value, primary_key, read, text_value,
};
use super::{DynamoParking, MAX_BACKOFF_ATTEMPTS};

/// The maximum number of totals of zero that one overview deletes.
const MAX_DELETED_TOTALS: usize = 25;

/// The number of parked keys per second that an idle worker reads. A key costs at most about one read unit.
const IDLE_SCAN_RATE: u32 = 25;

fn sort_key(item: &Item) -> Option<&str> {
    item.get("sk").and_then(as_text)
}

fn record(item: &Item) -> Result<KeyRecord, ParkingError> {
    Ok(serde_json::from_str(read(item, "record", as_text)?)?)
}

fn split_sort_key(item: &Item) -> Result<(&str, &str), ParkingError> {
    read(item, "sk", |value| as_text(value)?.rsplit_once(SEPARATOR))
}

impl DynamoParking {
    /// Returns the first `limit` items after the sort key `after` from all shards of an index, in order.
    async fn query_index(
        &self,
        partition: impl Fn(u8) -> String,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Item>, ParkingError> {
        let query = |shard, after: Option<&str>, limit| {
            self.query_items(self.partition_query_after(&partition(shard), after), limit)
        };
        // Keys are spread evenly, so a shard rarely has more than its share and this margin.
        let shard_limit = limit.min(limit / usize::from(SHARD_COUNT) + limit / 32 + 16);
        let pages =
            try_join_all((0..SHARD_COUNT).map(|shard| query(shard, after, shard_limit))).await?;
        let mut cursors = Vec::new();
        let mut items = Vec::new();
        for (shard, page) in (0..SHARD_COUNT).zip(pages) {
            let last = page.last().filter(|_| page.len() == shard_limit);
            cursors.extend(last.and_then(sort_key).map(|last| (shard, last.to_owned())));
            items.extend(page);
        }
        let sort = |items: &mut Vec<Item>| items.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        sort(&mut items);
        let mut remainder_queries = Vec::new();
        for (shard, cursor) in &cursors {
            let earlier_count =
                items.partition_point(|item| sort_key(item) <= Some(cursor.as_str()));
            remainder_queries.push(query(
                *shard,
                Some(cursor),
                limit.saturating_sub(earlier_count),
            ));
        }
        items.extend(try_join_all(remainder_queries).await?.into_iter().flatten());
        sort(&mut items);
        items.truncate(limit);
        Ok(items)
    }

    async fn earliest_keys(
        &self,
        index: &str,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        let items = self
            .query_index(
                |shard| format!("{index}#{shard}#{destination}"),
                None,
                limit,
            )
            .await?;
        let parse_time_and_key = |value| {
            let (time, key) = as_text(value)?.split_once(SEPARATOR)?;
            Some((time.parse().ok()?, key.to_owned()))
        };
        items
            .iter()
            .map(|item| read(item, "sk", parse_time_and_key))
            .collect()
    }

    /// Reassembles an entry from its items. Returns `None` if the entry was removed in the meantime.
    async fn read_entry(
        &self,
        id: &BacklogId,
        head: &Item,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let position = split_sort_key(head)?.1;
        let mut bytes = read(head, "entry", as_bytes)?.to_vec();
        for part in 1..usize::try_from(read(head, "parts", as_number)?).unwrap_or(usize::MAX) {
            let Some(item) = self.get(entry_part_key(id, position, part)).await? else {
                return Ok(None);
            };
            bytes.extend_from_slice(read(&item, "entry", as_bytes)?);
        }
        Ok(Some(placed_entry(&id.key, position, &bytes)))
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
            .expression_attribute_values(":zero", number_value(0));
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

    fn idle_scan_rate(&self) -> Option<u32> {
        Some(IDLE_SCAN_RATE)
    }

    /// Skips the earlier records in the query, because reading a large one costs many units.
    async fn latest_change(&self, after: u64) -> Result<Option<u64>, ParkingError> {
        let after_sort_key = format!("{after:020}{}", char::MAX);
        let query = self.partition_query_after("audit", Some(&after_sort_key));
        let newest_item = self
            .query_items(query.scan_index_forward(false), 1)
            .await?
            .pop();
        let parse_time = |value| as_text(value)?.split_once('#')?.0.parse().ok();
        newest_item
            .as_ref()
            .map(|item| read(item, "sk", parse_time))
            .transpose()
    }

    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError> {
        Ok(KeyLookup {
            records: self.records(key).await?,
            done: self.read_progress(idempotency_key).await?,
        })
    }

    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
        let query = self
            .partition_query(&key_partition(key))
            .key_condition_expression("pk = :pk AND begins_with(sk, :prefix)")
            .expression_attribute_values(":prefix", text_value("k#"));
        let items = self.query_items(query, usize::MAX).await?;
        // The item `k#` itself is no record.
        let records = items.iter().filter(|item| item.contains_key("record"));
        records.map(record).collect()
    }

    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError> {
        let prefix = entry_prefix(id);
        let query = self.range_query(
            &id.key,
            &format!("{prefix}{from}"),
            &format!("{prefix}{}", char::MAX),
        );
        for _ in 0..MAX_BACKOFF_ATTEMPTS {
            let first_parts = self.query_items(query.clone(), limit).await?;
            let mut entries = Vec::new();
            for head in &first_parts {
                entries.extend(self.read_entry(id, head).await?);
            }
            if entries.len() == first_parts.len() {
                return Ok(entries);
            }
        }
        Err(self.table_error("part of an event was missing on every attempt to read it"))
    }

    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>> {
        let results = self.apply(&writes, Contention::Retry).await;
        results.into_iter().flatten().collect()
    }

    fn batch_partition(&self, write: &BacklogWrite) -> Option<u8> {
        backlog_writes::batch_shard(write)
    }

    async fn write_batch(&self, writes: Vec<BacklogWrite>) -> Vec<BatchResult> {
        let results = self.apply(&writes, Contention::Return).await;
        let result = |(result, write)| match result {
            Some(result) => BatchResult::Done(result),
            None => BatchResult::Contended(Box::new(write)),
        };
        results.into_iter().zip(writes).map(result).collect()
    }

    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        self.earliest_keys("due", destination, limit).await
    }

    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError> {
        Ok(self
            .earliest_keys("oldest", destination, 1)
            .await?
            .pop()
            .map(|(time, _)| time))
    }

    async fn parked(
        &self,
        after: &BacklogId,
        limit: usize,
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        let after_sort_key = parked_sort_key(after);
        let items = self
            .query_index(
                |shard| format!("parked#{shard}"),
                Some(&after_sort_key),
                limit,
            )
            .await?;
        items.iter().map(record).collect()
    }

    async fn overview(&self) -> Result<StoreOverview, ParkingError> {
        let (stored, counters) = tokio::try_join!(
            self.query_items(self.partition_query("settings"), usize::MAX),
            self.query_index(|shard| format!("totals#{shard}"), None, usize::MAX)
        )?;
        let mut settings = BTreeMap::new();
        let mut totals = BTreeMap::new();
        let mut empty_deletions = Vec::new();
        for item in &stored {
            settings.insert(
                read(item, "sk", as_text)?.to_owned(),
                read(item, "setting", as_text)?.to_owned(),
            );
        }
        // With the wrong number, keys would be left out of the indexes and never delivered.
        if let Some(shards) = settings.remove(SHARDS_SETTING)
            && shards.parse() != Ok(SHARD_COUNT)
        {
            return Err(self.table_error(format!(
                "it has {shards} shards, and this release supports only {SHARD_COUNT}"
            )));
        }
        for item in &counters {
            let (destination, tenant) = split_sort_key(item)?;
            match read(item, "events", as_number)? {
                0 => empty_deletions.push(self.delete_empty_total(item)),
                events => {
                    *totals
                        .entry((destination.to_owned(), tenant.to_owned()))
                        .or_default() += events;
                }
            }
        }
        empty_deletions.truncate(MAX_DELETED_TOTALS);
        join_all(empty_deletions).await;
        Ok(StoreOverview { settings, totals })
    }

    async fn usage(&self) -> Result<UsageByTenant, ParkingError> {
        self.sum_usage().await
    }

    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError> {
        self.erase_from_audit(tenant).await
    }

    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError> {
        let mut item = primary_key("settings", name);
        item.insert("setting".into(), text_value(value));
        self.put(item).await
    }

    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError> {
        self.delete(primary_key("settings", name)).await
    }

    /// The reports are not settings, because every worker would then pay for reading all of them at each poll.
    async fn rate_reports(&self, group: &str) -> Result<Vec<(String, String)>, ParkingError> {
        let query = self.partition_query(&format!("rates#{group}"));
        let report = |item: &Item| {
            let [process, report] = ["sk", "report"].map(|name| read(item, name, as_text));
            Ok((process?.to_owned(), report?.to_owned()))
        };
        let items = self.query_items(query, usize::MAX).await?;
        items.iter().map(report).collect()
    }

    async fn set_rate_report(
        &self,
        group: &str,
        process: &str,
        report: Option<&str>,
    ) -> Result<(), ParkingError> {
        let mut item = primary_key(&format!("rates#{group}"), process);
        let Some(report) = report else {
            return self.delete(item).await;
        };
        item.insert("report".into(), text_value(report));
        self.put(item).await
    }
}
