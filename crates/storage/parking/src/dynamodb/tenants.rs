//! Measures and erases the data of tenants.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use hookgate_backlog::erasure::AuditEraser;
use hookgate_backlog::record::KeyRecord;
use hookgate_backlog::store::BacklogStore as _;
use hookgate_backlog::usage::{KeyUsage, UsageByTenant};
use hookgate_backlog::{KEYS_PAGE_SIZE, ParkingError};
use tokio::sync::Mutex;

use super::DynamoParking;
use super::backlog_items::SHARD_COUNT;
use super::record::{Item, as_text, primary_key, read, text_value};

/// Adds an item of the index of parked keys, or of the index by age. A damaged one must not lift the limits of all tenants.
fn add_item_usage(item: &Item, usage: &mut UsageByTenant) {
    if let Some(stored) = item.get("record").and_then(as_text)
        && let Ok(record) = serde_json::from_str::<KeyRecord>(stored)
    {
        usage.add(&record.route.tenant, record.usage, false);
    } else if let Some(stored) = item.get("usage").and_then(as_text)
        && let Ok((tenant, waiting)) = serde_json::from_str::<(String, KeyUsage)>(stored)
    {
        usage.add(&tenant, waiting, true);
    }
}

impl DynamoParking {
    pub(super) async fn sum_usage(&self) -> Result<UsageByTenant, ParkingError> {
        let totals = self.overview().await?.totals;
        let destinations: BTreeSet<_> = totals.into_keys().map(|(name, _)| name).collect();
        let usage = Mutex::default();
        try_join_all(
            (0..SHARD_COUNT).map(|shard| self.add_shard_usage(shard, &destinations, &usage)),
        )
        .await?;
        Ok(usage.into_inner())
    }

    async fn add_shard_usage(
        &self,
        shard: u8,
        destinations: &BTreeSet<String>,
        usage: &Mutex<UsageByTenant>,
    ) -> Result<(), ParkingError> {
        for name in destinations {
            self.add_partition_usage(&format!("oldest#{shard}#{name}"), usage)
                .await?;
        }
        self.add_partition_usage(&format!("parked#{shard}"), usage)
            .await
    }

    async fn add_partition_usage(
        &self,
        partition: &str,
        usage: &Mutex<UsageByTenant>,
    ) -> Result<(), ParkingError> {
        let mut cursor = None::<String>;
        loop {
            let page = self
                .query_items(
                    self.partition_query_after(partition, cursor.as_deref()),
                    KEYS_PAGE_SIZE,
                )
                .await?;
            let mut usage = usage.lock().await;
            for item in &page {
                add_item_usage(item, &mut usage);
            }
            let Some(last) = page.get(KEYS_PAGE_SIZE - 1) else {
                return Ok(());
            };
            cursor = Some(read(last, "sk", as_text)?.to_owned());
        }
    }

    pub(super) async fn erase_from_audit(&self, tenant: &str) -> Result<(), ParkingError> {
        let mut eraser = AuditEraser::new(tenant);
        let mut before_sort_key = char::MAX.to_string();
        loop {
            let query = self
                .partition_query("audit")
                .key_condition_expression("pk = :pk AND sk < :before")
                .expression_attribute_values(":before", text_value(&before_sort_key))
                .scan_index_forward(false);
            let page = self.query_items(query, KEYS_PAGE_SIZE).await?;
            for item in &page {
                read(item, "sk", as_text)?.clone_into(&mut before_sort_key);
                let stored_record = read(item, "record", as_text)?;
                let Some(record) = eraser.erase(stored_record.as_bytes()) else {
                    continue;
                };
                // The condition keeps the erasure of another tenant from being undone.
                let update = self.update(
                    primary_key("audit", &before_sort_key),
                    "SET #record = :erased",
                    Some("#record = :stored"),
                    [
                        (":erased", text_value(record)),
                        (":stored", text_value(stored_record)),
                    ],
                )?;
                if self.run_transaction(vec![update]).await?.is_some() {
                    return Err(self.table_error("an audit record was modified concurrently"));
                }
            }
            if page.len() < KEYS_PAGE_SIZE {
                return Ok(());
            }
        }
    }
}
