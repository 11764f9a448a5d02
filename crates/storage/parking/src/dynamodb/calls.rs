//! Sends DynamoDB requests and builds transaction items. Reads are strongly consistent, and conflicting writes are
//! retried.

use std::time::Duration;

use aws_sdk_dynamodb::error::{BuildError, ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::operation::query::builders::QueryFluentBuilder;
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError;
use aws_sdk_dynamodb::types::builders::TransactWriteItemBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, Put, TransactWriteItem, Update};
use hookgate_backlog::ParkingError;
use hookgate_backlog::error::THROTTLED_PREFIX;
use hookgate_process::error_chain;
use tokio::time::Instant;

use super::pacing::MIN_PAUSE;
use super::record::{Item, attribute_names, key_partition, text_value};
use super::{DynamoParking, MAX_BACKOFF_ATTEMPTS};

/// Returns whether the code of an error, or of the reason for a cancelled transaction, means throttling.
fn is_throttling(code: &str) -> bool {
    [
        "Throttling",
        "ProvisionedThroughputExceeded",
        "RequestLimitExceeded",
    ]
    .iter()
    .any(|prefix| code.starts_with(prefix))
}

/// One item's part in the cancellation of a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CancellationReason {
    None,
    ConditionFailed,
    Throttled,
    Conflict,
}

impl CancellationReason {
    fn from_code(code: Option<&str>) -> Self {
        match code {
            Some("ConditionalCheckFailed") => Self::ConditionFailed,
            Some("TransactionConflict") => Self::Conflict,
            Some(code) if is_throttling(code) => Self::Throttled,
            _ => Self::None,
        }
    }

    pub(super) fn is_contention(self) -> bool {
        matches!(self, Self::Throttled | Self::Conflict)
    }
}

/// The time for which a conflicting transaction is repeated. A conflict shows that another worker is making progress.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(20);

/// The attempts of one transaction.
pub(super) struct Attempts {
    start: Instant,
    /// The number of attempts that were cancelled.
    cancelled: u32,
}

impl Attempts {
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            cancelled: 0,
        }
    }
}

async fn back_off(round: u32) {
    let max_delay_ms = 10 << round.min(6);
    tokio::time::sleep(Duration::from_millis(fastrand::u64(0..max_delay_ms))).await;
}

impl DynamoParking {
    /// Converts the error of a request to the table.
    pub fn sdk_error<E, R>(&self, error: &SdkError<E, R>) -> ParkingError
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
        R: std::fmt::Debug,
    {
        let reason = match error.as_service_error() {
            Some(service) if service.code().is_some_and(is_throttling) => {
                format!(
                    "{THROTTLED_PREFIX}: {}",
                    service.message().or(service.code()).unwrap_or_default()
                )
            }
            Some(service) => format!(
                "{}: {}",
                service.code().unwrap_or("an error without a code"),
                service.message().unwrap_or("no error message")
            ),
            None => error_chain(error),
        };
        self.table_error(reason)
    }

    pub(super) fn table_error(&self, reason: impl Into<String>) -> ParkingError {
        ParkingError::Table {
            table: self.table.clone(),
            reason: reason.into(),
        }
    }

    /// Reads an item.
    pub async fn get(&self, at: Item) -> Result<Option<Item>, ParkingError> {
        let request = self.client.get_item().table_name(&self.table);
        let response = request.set_key(Some(at)).consistent_read(true).send().await;
        Ok(response.map_err(|error| self.sdk_error(&error))?.item)
    }

    /// Returns a query builder for all items of a partition.
    pub fn partition_query(&self, pk: &str) -> QueryFluentBuilder {
        let query = self
            .client
            .query()
            .table_name(&self.table)
            .consistent_read(true);
        query
            .key_condition_expression("pk = :pk")
            .expression_attribute_values(":pk", text_value(pk))
    }

    /// Like [`Self::partition_query`], for the items whose sort key follows `after`.
    pub fn partition_query_after(&self, pk: &str, after: Option<&str>) -> QueryFluentBuilder {
        let query = self.partition_query(pk);
        match after {
            Some(after) => query
                .key_condition_expression("pk = :pk AND sk > :after")
                .expression_attribute_values(":after", text_value(after)),
            None => query,
        }
    }

    /// Returns a query builder for an ordering key's items from the sort key `first` to `last`.
    pub fn range_query(&self, key: &str, first: &str, last: &str) -> QueryFluentBuilder {
        self.partition_query(&key_partition(key))
            .key_condition_expression("pk = :pk AND sk BETWEEN :first AND :last")
            .expression_attribute_values(":first", text_value(first))
            .expression_attribute_values(":last", text_value(last))
    }

    /// Runs a query, following pagination, and returns up to `limit` items.
    pub async fn query_items(
        &self,
        query: QueryFluentBuilder,
        limit: usize,
    ) -> Result<Vec<Item>, ParkingError> {
        let mut items = Vec::new();
        let mut start_key = None;
        while items.len() < limit {
            let mut request = query.clone().set_exclusive_start_key(start_key);
            if let Ok(max) = i32::try_from(limit - items.len()) {
                request = request.limit(max);
            }
            let response = request
                .send()
                .await
                .map_err(|error| self.sdk_error(&error))?;
            items.extend(response.items.unwrap_or_default());
            start_key = response.last_evaluated_key.filter(|key| !key.is_empty());
            if start_key.is_none() {
                break;
            }
        }
        Ok(items)
    }

    pub(super) fn transaction_item<T>(
        &self,
        built: Result<T, BuildError>,
        set_operation: impl FnOnce(TransactWriteItemBuilder, T) -> TransactWriteItemBuilder,
    ) -> Result<TransactWriteItem, ParkingError> {
        let operation = built.map_err(|error| self.table_error(error.to_string()))?;
        Ok(set_operation(TransactWriteItem::builder(), operation).build())
    }

    pub(super) fn put_request(&self, item: Item) -> Result<TransactWriteItem, ParkingError> {
        let put = Put::builder().table_name(&self.table).set_item(Some(item));
        self.transaction_item(put.build(), TransactWriteItemBuilder::put)
    }

    pub(super) fn delete_request(&self, at: Item) -> Result<TransactWriteItem, ParkingError> {
        let delete = Delete::builder().table_name(&self.table);
        let delete = delete.set_key(Some(at)).build();
        self.transaction_item(delete, TransactWriteItemBuilder::delete)
    }

    /// Runs a transaction. Returns `None` if it committed. If a condition failed, returns one flag per item that says
    /// whether that item's condition failed.
    pub(super) async fn run_transaction(
        &self,
        items: Vec<TransactWriteItem>,
    ) -> Result<Option<Vec<bool>>, ParkingError> {
        let mut attempts = Attempts::new();
        while let Some(reasons) = self.try_transaction(items.clone()).await? {
            let failed_conditions: Vec<bool> = reasons
                .iter()
                .map(|reason| *reason == CancellationReason::ConditionFailed)
                .collect();
            if failed_conditions.contains(&true) {
                return Ok(Some(failed_conditions));
            }
            self.wait_to_repeat(&mut attempts, &reasons).await?;
        }
        Ok(None)
    }

    /// Sends a transaction once. Returns `None` if it committed, and a reason for each item if it was cancelled.
    pub(super) async fn try_transaction(
        &self,
        items: Vec<TransactWriteItem>,
    ) -> Result<Option<Vec<CancellationReason>>, ParkingError> {
        let request = self.client.transact_write_items();
        let Err(error) = request.set_transact_items(Some(items)).send().await else {
            return Ok(None);
        };
        let reasons: Vec<_> = match error.as_service_error() {
            Some(TransactWriteItemsError::TransactionCanceledException(cancelled)) => cancelled
                .cancellation_reasons()
                .iter()
                .map(|reason| CancellationReason::from_code(reason.code()))
                .collect(),
            _ => Vec::new(),
        };
        if reasons
            .iter()
            .all(|reason| *reason == CancellationReason::None)
        {
            return Err(self.sdk_error(&error));
        }
        Ok(Some(reasons))
    }

    /// Waits before a cancelled transaction is sent again. Fails if it should not be repeated any more.
    pub(super) async fn wait_to_repeat(
        &self,
        attempts: &mut Attempts,
        reasons: &[CancellationReason],
    ) -> Result<(), ParkingError> {
        attempts.cancelled += 1;
        let count = attempts.cancelled;
        if count < MAX_BACKOFF_ATTEMPTS {
            back_off(count - 1).await;
        } else if reasons.contains(&CancellationReason::Throttled) {
            return Err(self.table_error(format!(
                "{THROTTLED_PREFIX}: a transaction was cancelled {count} times"
            )));
        } else if attempts.start.elapsed() < CONFLICT_TIMEOUT {
            // Short delays let the workers that have waited longest take the next pause of a busy one.
            tokio::time::sleep(MIN_PAUSE.mul_f32(fastrand::f32())).await;
        } else {
            return Err(self.table_error(format!(
                "a transaction conflicted with another {count} times"
            )));
        }
        Ok(())
    }

    /// Deletes an item.
    pub async fn delete(&self, at: Item) -> Result<(), ParkingError> {
        let request = self.client.delete_item().table_name(&self.table);
        let response = request.set_key(Some(at)).send().await;
        response.map(drop).map_err(|error| self.sdk_error(&error))
    }

    pub(super) async fn put(&self, item: Item) -> Result<(), ParkingError> {
        let request = self.client.put_item().table_name(&self.table);
        let response = request.set_item(Some(item)).send().await;
        response.map(drop).map_err(|error| self.sdk_error(&error))
    }

    /// Builds a transaction item that updates an item.
    pub(super) fn update(
        &self,
        at: Item,
        update: &str,
        condition: Option<&str>,
        values: impl IntoIterator<Item = (&'static str, AttributeValue)>,
    ) -> Result<TransactWriteItem, ParkingError> {
        let values: Item = values
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        let names = attribute_names(&[update, condition.unwrap_or_default()]);
        let update_request = Update::builder()
            .table_name(&self.table)
            .set_key(Some(at))
            .update_expression(update)
            .set_condition_expression(condition.map(str::to_owned))
            .set_expression_attribute_names((!names.is_empty()).then_some(names))
            .set_expression_attribute_values((!values.is_empty()).then_some(values))
            .build();
        self.transaction_item(update_request, TransactWriteItemBuilder::update)
    }
}
