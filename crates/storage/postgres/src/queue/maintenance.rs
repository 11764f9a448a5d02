//! Deletes expired deduplication ids, and vacuums the queue's tables. Every process runs this, and one at a time does the work.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::store::StoreError;
use hookgate_postgres_client::with_timeout;
use hookgate_process::clock::{Clock as _, SystemClock};
use tokio::time::{Instant, sleep};
use tokio_postgres::types::Type;
use tokio_util::task::AbortOnDropHandle;

use crate::client::{Client, error_reason, milliseconds, parameter};

/// The time between two rounds.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(5);

/// The number of messages after whose deletion a worker vacuums. Until then, each receive steps over their index entries,
/// and autovacuum visits a table only once a minute.
const VACUUM_THRESHOLD: u64 = 5000;

const VACUUM_TIMEOUT: Duration = Duration::from_mins(10);

const IS_OWNER_SQL: &str = "
    SELECT FROM pg_class WHERE oid = '{schema}.queue_keys'::regclass AND pg_has_role(relowner, 'USAGE')";

/// Truncation is left to autovacuum, because it locks the table.
const VACUUM_SQL: &str = "
    VACUUM (SKIP_LOCKED, TRUNCATE false) {schema}.queue_keys, {schema}.queue_messages, {schema}.queue_counts";

/// The background tasks of one process.
pub(super) struct Maintenance {
    /// The number of messages that this process has deleted since it last vacuumed.
    deleted: Arc<AtomicU64>,
    _task: AbortOnDropHandle<()>,
}

impl Maintenance {
    pub(super) fn start(client: &Arc<Client>) -> Self {
        let deleted_count = Arc::new(AtomicU64::new(0));
        let expiry_loop = keep_expiring(Arc::clone(client));
        let vacuum = keep_vacuuming(Arc::clone(client), Arc::clone(&deleted_count));
        let task = tokio::spawn(async {
            tokio::join!(expiry_loop, vacuum);
        });
        Self {
            deleted: deleted_count,
            _task: AbortOnDropHandle::new(task),
        }
    }

    pub(super) fn count_deletion(&self) {
        self.deleted.fetch_add(1, Relaxed);
    }
}

async fn keep_expiring(client: Arc<Client>) {
    let mut is_failing = false;
    loop {
        let result = expire(&client).await;
        let was_failing = std::mem::replace(&mut is_failing, result.is_err());
        match result {
            Ok(true) => continue,
            Err(error) if !was_failing => {
                tracing::warn!(
                    "cannot delete expired deduplication ids: {}",
                    error_reason(error)
                );
            }
            Ok(false) | Err(_) => {}
        }
        sleep(MAINTENANCE_INTERVAL).await;
    }
}

/// Deletes some of the expired deduplication ids, and merges the counts. Returns whether there may be more.
async fn expire(client: &Arc<Client>) -> Result<bool, StoreError> {
    let now = milliseconds(Duration::from_millis(SystemClock.wall_ms()));
    // The function also deletes messages older than its second and third argument, which no message ever is.
    let parameters = [now, i64::MAX].map(|time| parameter(time, Type::INT8));
    let statement = "SELECT * FROM {schema}.queue_maintain($1, $2, $2)";
    let rows = client.execute(statement, parameters.into()).await?;
    Ok(!rows.is_empty())
}

async fn keep_vacuuming(client: Arc<Client>, deleted: Arc<AtomicU64>) {
    let mut vacuum_duration = Duration::ZERO;
    loop {
        // The indexes of a deep queue take longer, and must not occupy a connection for more than a tenth of the time.
        sleep(MAINTENANCE_INTERVAL.max(10 * vacuum_duration)).await;
        let started_at = Instant::now();
        if deleted.load(Relaxed) >= VACUUM_THRESHOLD {
            deleted.store(0, Relaxed);
            if let Err(error) = vacuum(&client).await {
                tracing::warn!("cannot vacuum the queue's tables: {error}");
            }
        }
        vacuum_duration = started_at.elapsed();
    }
}

/// Vacuums the tables if the role owns them. Otherwise only autovacuum can.
async fn vacuum(client: &Client) -> Result<(), Failure> {
    let database = &client.database;
    let connection = database.connection().await?;
    let vacuum_if_owner = async {
        let owner_rows = connection
            .query_typed(&database.sql(IS_OWNER_SQL), &[])
            .await?;
        if owner_rows.is_empty() {
            return Ok(());
        }
        connection.batch_execute(&database.sql(VACUUM_SQL)).await
    };
    let result = with_timeout(VACUUM_TIMEOUT, vacuum_if_owner).await;
    connection.end(result)
}
