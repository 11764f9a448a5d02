//! Deletes old rows from `processed_events`.

use std::sync::Arc;

use async_trait::async_trait;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::{Horizon, Processed, ProcessedTable};
use tokio_postgres::types::Type;

use crate::{Database, STATEMENT_TIMEOUT, with_timeout};

/// The maximum number of rows deleted per transaction.
const PRUNE_BATCH_SIZE: i64 = 5_000;

const PRUNE_SQL: &str = "
    DELETE FROM {schema}.processed_events WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.processed_events
        WHERE destination = $1 AND processed_at < now() - make_interval(secs => $2)
        ORDER BY processed_at LIMIT $3 FOR UPDATE SKIP LOCKED
    ))";

impl Database {
    /// Returns the handle to a destination's rows in `processed_events`.
    pub fn processed(&self, destination: String) -> Processed {
        Processed {
            table: Arc::new(self.clone()),
            destination,
        }
    }

    async fn delete_processed(&self, destination: &str, seen: &Horizon) -> Result<u64, Failure> {
        let settings = self.settings();
        let min_age = settings.processed_ttl.max(settings.horizon.max(seen).sum());
        let statement = self.sql(PRUNE_SQL);
        let seconds = min_age.as_secs_f64();
        let mut total_deleted = 0;
        loop {
            let connection = self.connection().await?;
            let parameters = [
                (&destination as _, Type::TEXT),
                (&seconds as _, Type::FLOAT8),
                (&PRUNE_BATCH_SIZE as _, Type::INT8),
            ];
            let deleted_rows = with_timeout(
                STATEMENT_TIMEOUT,
                connection.execute_typed(&statement, &parameters),
            )
            .await;
            let deleted_rows = connection.end(deleted_rows)?;
            total_deleted += deleted_rows;
            if deleted_rows < PRUNE_BATCH_SIZE.unsigned_abs() {
                return Ok(total_deleted);
            }
        }
    }
}

#[async_trait]
impl ProcessedTable for Database {
    fn ttl_error(&self, seen: &Horizon) -> Option<String> {
        let settings = self.settings();
        settings.horizon.max(seen).ttl_error(settings.processed_ttl)
    }

    async fn prune(&self, destination: &str, seen: &Horizon) -> Result<u64, Failure> {
        self.maintain(self.delete_processed(destination, seen))
            .await
    }
}
