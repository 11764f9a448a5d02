//! A parking store in a DynamoDB table, which any number of workers can share.
//!
//! | `pk` | `sk` | Content |
//! |---|---|---|
//! | `done#` + idempotency key | `-` | The destinations that have received the event; expires by TTL (`expires_at`) |
//! | `audit` | Time and a random suffix | An audit record |
//!
//! `backlog_items` lists the items of the backlog.

mod backlog;
mod backlog_items;
mod backlog_writes;
mod calls;
mod identity;
mod pacing;
mod probe;
pub mod record;
mod tenants;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_config::retry::RetryConfig;
use aws_sdk_dynamodb::Client;
use hookgate_aws_client::client::ClientSettings;
use hookgate_backlog::ParkingError;
use hookgate_backlog::command::Audit;
use hookgate_backlog::progress::ProgressStore;
use hookgate_net::proxy::Proxy;
use record::{as_text, primary_key, progress_item, progress_key, read, text_value};

/// The number of attempts of an operation between which the delay grows.
const MAX_BACKOFF_ATTEMPTS: u32 = 8;

/// The timeout for one DynamoDB operation.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The name and location of the DynamoDB table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableSettings {
    /// The table's name.
    pub table: String,
    /// The AWS region. `None` uses the region from the environment.
    pub region: Option<String>,
    /// The endpoint URL. `None` uses the default AWS endpoint.
    pub endpoint: Option<String>,
}

/// A parking store in a DynamoDB table.
#[derive(Clone)]
pub struct DynamoParking {
    client: Client,
    table: String,
    pacers: Arc<[pacing::ShardPacer; backlog_items::SHARD_COUNT as usize]>,
}

impl DynamoParking {
    /// Creates the store without sending any request to the table.
    pub async fn new(settings: TableSettings) -> Self {
        Self::with_proxy(settings, None).await
    }

    /// Like [`Self::new`], with `aws.proxy`.
    pub(crate) async fn with_proxy(settings: TableSettings, proxy: Option<Proxy>) -> Self {
        let calls = ClientSettings {
            region: settings.region.as_deref(),
            endpoint: settings.endpoint.as_deref(),
            key: None,
            timeout: TIMEOUT,
            // Every operation is safe to repeat, so the SDK may retry it.
            retry: RetryConfig::standard(),
        };
        let config = aws_sdk_dynamodb::config::Builder::from(&calls.config_with_proxy(proxy).await)
            .push_auth_scheme(hookgate_aws_client::CachingSigner::default());
        Self::with_client(Client::from_conf(config.build()), settings.table)
    }

    /// Creates the store with an existing client.
    pub(crate) fn with_client(client: Client, table: String) -> Self {
        Self {
            client,
            table,
            pacers: Arc::default(),
        }
    }

    /// Returns the client and the table's name, for migrations.
    pub fn table(&self) -> (&Client, &str) {
        (&self.client, &self.table)
    }

    /// Checks that the table is usable by querying for one item.
    pub async fn check(&self) -> Result<(), ParkingError> {
        let settings = self.partition_query("settings");
        self.query_items(settings, 1).await.map(drop)
    }
}

#[async_trait]
impl ProgressStore for DynamoParking {
    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        match self.get(progress_key(idempotency_key)).await? {
            Some(item) => Ok(serde_json::from_str(read(&item, "done", as_text)?)?),
            None => Ok(Vec::new()),
        }
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        self.put(progress_item(idempotency_key, done)?).await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        self.delete(progress_key(idempotency_key)).await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        let newest_first_query = self.partition_query("audit").scan_index_forward(false);
        let records = self.query_items(newest_first_query, limit).await?;
        let parsed_records = records
            .iter()
            .map(|item| Ok(serde_json::from_str(read(item, "record", as_text)?)?));
        parsed_records.collect()
    }

    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError> {
        let mut record = primary_key(
            "audit",
            &format!("{:020}#{:016x}", audit.at, fastrand::u64(..)),
        );
        record.insert("record".into(), text_value(serde_json::to_string(audit)?));
        self.put(record).await
    }
}
