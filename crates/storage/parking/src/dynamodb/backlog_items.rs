//! Defines the backlog's items, and converts writes to transactions.
//!
//! | `pk` | `sk` | Content |
//! |---|---|---|
//! | `key#` + ordering key | `k#` + destination | A key record |
//! | `key#` + ordering key | `b#` + destination, position | An entry, or the first part of a large entry |
//! | `key#` + ordering key | `c#` + destination, position, number | A further part of an entry |
//! | `due#` + shard + `#` + destination | Due time, ordering key | The index of waiting keys by due time |
//! | `oldest#` + shard + `#` + destination | Time of the first entry, ordering key | The index of waiting keys by age, with their tenants and usage |
//! | `parked#` + shard | Ordering key, destination | A copy of the record of a key that is not waiting |
//! | `totals#` + shard | Destination, tenant | The number of entries of waiting keys |
//! | `settings` | The name | A setting |
//! | `rates#` + `gateways` or `workers` | The process | Its use of the shared rate limits |
//!
//! A comma stands for U+001F, which sorts before every character of a name. The shard is a hash of the ordering key, so
//! the writes of one destination spread over several partitions.

use std::collections::BTreeMap;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::builders::TransactWriteItemBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, Put, TransactWriteItem};
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, KeyRecord};
use hookgate_backlog::store::{BacklogWrite, KeyChange};
use ring::digest::{SHA256, digest};

use super::DynamoParking;
use super::record::{
    Item, PART_BYTES, as_text, attribute_names, key_partition, number_value, primary_key,
    progress_item, progress_key, text_value,
};

/// The number of shards. It is part of the stored format.
pub(super) const SHARD_COUNT: u8 = 8;

/// The setting that records the number of shards. A table without it has eight.
pub(super) const SHARDS_SETTING: &str = "shards";

pub(super) const SEPARATOR: char = '\u{1f}';

pub(super) fn shard(key: &str) -> u8 {
    digest(&SHA256, key.as_bytes()).as_ref()[0] % SHARD_COUNT
}

pub(super) fn record_primary_key(id: &BacklogId) -> Item {
    primary_key(&key_partition(&id.key), &format!("k#{}", id.destination))
}

pub(super) fn entry_prefix(id: &BacklogId) -> String {
    format!("b#{}{SEPARATOR}", id.destination)
}

pub(super) fn entry_part_key(id: &BacklogId, position: &str, part: usize) -> Item {
    let sort_key = match part {
        0 => format!("{}{position}", entry_prefix(id)),
        _ => format!(
            "c#{}{SEPARATOR}{position}{SEPARATOR}{part:03}",
            id.destination
        ),
    };
    primary_key(&key_partition(&id.key), &sort_key)
}

pub(super) fn parked_sort_key(id: &BacklogId) -> String {
    format!("{}{SEPARATOR}{}", id.key, id.destination)
}

/// Returns the keys of a record's items in the indexes.
fn index_keys(record: Option<&KeyRecord>) -> Vec<Item> {
    let Some(record) = record else {
        return Vec::new();
    };
    let BacklogId { key, destination } = &record.id;
    let shard = shard(&record.id.key);
    let by_time = |(index, time): (&str, u64)| {
        primary_key(
            &format!("{index}#{shard}#{destination}"),
            &format!("{time:020}{SEPARATOR}{key}"),
        )
    };
    if record.is_waiting() {
        [("due", record.due), ("oldest", record.oldest)]
            .map(by_time)
            .into()
    } else {
        vec![primary_key(
            &format!("parked#{shard}"),
            &parked_sort_key(&record.id),
        )]
    }
}

fn is_in_age_index(item: &Item) -> bool {
    item.get("pk")
        .and_then(as_text)
        .is_some_and(|partition| partition.starts_with("oldest#"))
}

/// The items of one write, except for the totals. If the write has a condition, it is on the first item.
pub(super) struct WriteItems {
    pub items: Vec<TransactWriteItem>,
    /// The approximate size of the items that are written or deleted, in bytes.
    pub bytes: usize,
}

impl DynamoParking {
    pub(super) fn write_items(&self, write: &BacklogWrite) -> Result<WriteItems, ParkingError> {
        let mut items = Vec::new();
        let mut bytes = 0;
        if let Some(change) = &write.change {
            let record = change
                .after
                .as_ref()
                .map(serde_json::to_string)
                .transpose()?;
            bytes += record.as_ref().map_or(0, |record| 2 * record.len());
            items.push(self.record_item(change, record.as_deref())?);
            let old_index_keys = index_keys(change.before.as_ref());
            let new_index_keys = index_keys(change.after.as_ref());
            for stale in old_index_keys
                .iter()
                .filter(|item| !new_index_keys.contains(item))
            {
                items.push(self.delete_request(stale.clone())?);
            }
            let record_copy = record.filter(|_| {
                change
                    .after
                    .as_ref()
                    .is_some_and(|after| !after.is_waiting())
            });
            for mut item in new_index_keys {
                let measured_record = change.after.as_ref().filter(|_| is_in_age_index(&item));
                let has_new_usage = measured_record
                    .zip(change.before.as_ref())
                    .is_some_and(|(after, before)| after.usage != before.usage);
                if record_copy.is_none() && !has_new_usage && old_index_keys.contains(&item) {
                    continue;
                }
                if let Some(record) = measured_record.filter(|record| !record.usage.is_empty()) {
                    let usage = serde_json::to_string(&(&record.route.tenant, record.usage))?;
                    item.insert("usage".into(), text_value(usage));
                }
                item.extend(
                    record_copy
                        .as_ref()
                        .map(|record_copy| ("record".to_owned(), text_value(record_copy))),
                );
                items.push(self.put_request(item)?);
            }
            if let Some((position, entry)) = &change.add {
                bytes += entry.len();
                for (n, part) in entry.chunks(PART_BYTES).enumerate() {
                    let mut item = entry_part_key(&change.id, position, n);
                    item.insert("entry".into(), AttributeValue::B(Blob::new(part)));
                    item.insert(
                        "parts".into(),
                        number_value(entry.len().div_ceil(PART_BYTES)),
                    );
                    items.push(self.put_request(item)?);
                }
            }
            for (position, size) in &change.remove {
                bytes += size;
                for part in 0..size.div_ceil(PART_BYTES) {
                    items.push(self.delete_request(entry_part_key(&change.id, position, part))?);
                }
            }
        }
        match &write.progress {
            Some((idempotency_key, done)) if done.is_empty() => {
                items.push(self.delete_request(progress_key(idempotency_key))?);
            }
            Some((idempotency_key, done)) => {
                items.push(self.put_request(progress_item(idempotency_key, done)?)?);
            }
            None => {}
        }
        Ok(WriteItems { items, bytes })
    }

    /// Builds the conditional write of a key record. `record` is the new record as JSON.
    fn record_item(
        &self,
        change: &KeyChange,
        record: Option<&str>,
    ) -> Result<TransactWriteItem, ParkingError> {
        let (condition, names, values) = match change.expected_version() {
            Some(version) => (
                "#version = :version",
                Some(attribute_names(&["#version"])),
                Some([(":version".to_owned(), number_value(version))].into()),
            ),
            None => ("attribute_not_exists(pk)", None, None),
        };
        let mut item = record_primary_key(&change.id);
        let Some((after, record)) = change.after.as_ref().zip(record) else {
            let delete = Delete::builder()
                .table_name(&self.table)
                .set_key(Some(item))
                .condition_expression(condition)
                .set_expression_attribute_names(names)
                .set_expression_attribute_values(values);
            return self.transaction_item(delete.build(), TransactWriteItemBuilder::delete);
        };
        item.insert("version".into(), number_value(after.version));
        item.insert("record".into(), text_value(record));
        let put = Put::builder()
            .table_name(&self.table)
            .set_item(Some(item))
            .condition_expression(condition)
            .set_expression_attribute_names(names)
            .set_expression_attribute_values(values);
        self.transaction_item(put.build(), TransactWriteItemBuilder::put)
    }

    /// Builds the updates of the totals for changes in one shard.
    pub(super) fn total_items<'a>(
        &self,
        shard: u8,
        changes: impl Iterator<Item = &'a KeyChange>,
    ) -> Result<Vec<TransactWriteItem>, ParkingError> {
        let mut differences = BTreeMap::new();
        for change in changes {
            change.count(&mut differences);
        }
        differences.retain(|_, difference| *difference != 0);
        let updates = differences
            .into_iter()
            .map(|((destination, tenant), difference)| {
                let total = primary_key(
                    &format!("totals#{shard}"),
                    &format!("{destination}{SEPARATOR}{tenant}"),
                );
                self.update(
                    total,
                    "ADD events :difference",
                    None,
                    [(":difference", number_value(difference))],
                )
            });
        updates.collect()
    }
}
