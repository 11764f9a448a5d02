//! Keeps the positions of new events above those in the parking store.
//!
//! Sequence numbers follow the clock, which is enough after an embedded queue or another one in PostgreSQL. Those of SQS
//! do not fit into a `bigint`, so a queue that replaces SQS adds an offset.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hookgate_backlog::ParkingError;
use hookgate_interfaces::store::StoreError;
use tokio::sync::OnceCell;
use tokio_postgres::types::Type;

use crate::client::{Client, parameter};

/// The clock, in microseconds, stays below this number for two centuries.
const MAX_SEQUENCE: u128 = 1 << 53;

/// Larger than any sequence number of SQS, and smaller than the digits that record a tenant's move to another queue.
const OFFSET_AFTER_SQS: u128 = 10_u128.pow(24);

const READ_FOLLOWS_SQS_SQL: &str = "SELECT follows_sqs FROM {schema}.queue_identity";

const DECIDE_FOLLOWS_SQS_SQL: &str = "
    UPDATE {schema}.queue_identity SET follows_sqs = coalesce(follows_sqs, $1) RETURNING follows_sqs";

/// The events that a worker has stored outside the queue.
pub trait StoredPositions: Send + Sync + 'static {
    /// Returns the highest position, or `None` if there are no events. This may read the whole store.
    fn highest(&self) -> BoxFuture<'_, Result<Option<u128>, ParkingError>>;
}

#[derive(Default)]
pub(super) struct Positions {
    stored: Option<Box<dyn StoredPositions>>,
    offset: OnceCell<u128>,
}

impl Positions {
    pub(super) fn following(stored: impl StoredPositions) -> Self {
        Self {
            stored: Some(Box::new(stored)),
            offset: OnceCell::new(),
        }
    }

    /// Returns the difference between a message's position and its sequence number. It is the same for all workers.
    pub(super) async fn offset(&self, client: &Arc<Client>) -> Result<u128, StoreError> {
        let offset = self
            .offset
            .get_or_try_init(|| Box::pin(self.read_or_decide(client)));
        offset.await.copied()
    }

    async fn read_or_decide(&self, client: &Arc<Client>) -> Result<u128, StoreError> {
        let value = async |statement, parameters| {
            let rows = client.execute(statement, parameters).await?;
            Ok::<Option<bool>, StoreError>(rows.first().and_then(|row| row.get(0)))
        };
        let mut follows_sqs = value(READ_FOLLOWS_SQS_SQL, Vec::new()).await?;
        if let (None, Some(stored)) = (follows_sqs, &self.stored) {
            let highest = stored.highest().await;
            let highest = highest.map_err(|error| StoreError::Refused(error.to_string()))?;
            let is_needed = highest > Some(MAX_SEQUENCE);
            follows_sqs = value(
                DECIDE_FOLLOWS_SQS_SQL,
                vec![parameter(is_needed, Type::BOOL)],
            )
            .await?;
        }
        Ok(if follows_sqs == Some(true) {
            OFFSET_AFTER_SQS
        } else {
            0
        })
    }
}
