//! The queries for the identity of a parking table.

use std::collections::BTreeSet;

use aws_sdk_dynamodb::types::Put;
use aws_sdk_dynamodb::types::builders::TransactWriteItemBuilder;
use futures_util::future::try_join_all;
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::BacklogId;
use hookgate_backlog::store::BacklogStore;

use super::DynamoParking;
use super::record::{as_text, primary_key, read, text_value};

/// The number of keys that are read concurrently.
const CONCURRENT_KEYS: usize = 64;

impl DynamoParking {
    pub(crate) async fn setting_or_insert(
        &self,
        name: &str,
        value: &str,
    ) -> Result<String, ParkingError> {
        let put = Put::builder()
            .table_name(&self.table)
            .set_item(Some(primary_key("settings", name)))
            .item("setting", text_value(value))
            .condition_expression("attribute_not_exists(pk)");
        let put = self.transaction_item(put.build(), TransactWriteItemBuilder::put)?;
        self.run_transaction(vec![put]).await?;
        let stored_item = self
            .get(primary_key("settings", name))
            .await?
            .unwrap_or_default();
        Ok(read(&stored_item, "setting", as_text)?.to_owned())
    }

    /// Finds the keys through the indexes, because workers are not permitted to scan the table.
    pub async fn last_position(&self) -> Result<Option<String>, ParkingError> {
        let parked = BacklogStore::parked(self, &BacklogId::default(), usize::MAX).await?;
        let mut last = parked.into_iter().map(|record| record.last).max();
        let totals = self.overview().await?.totals;
        let destinations: BTreeSet<_> = totals.into_keys().map(|(name, _)| name).collect();
        for destination in destinations {
            for keys in self
                .due(&destination, usize::MAX)
                .await?
                .chunks(CONCURRENT_KEYS)
            {
                let records = try_join_all(keys.iter().map(|(_, key)| self.records(key))).await?;
                last = last.max(
                    records
                        .into_iter()
                        .flatten()
                        .map(|record| record.last)
                        .max(),
                );
            }
        }
        Ok(last)
    }
}
