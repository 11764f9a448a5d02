//! A parking store in PostgreSQL, which any number of workers can share. The migrations create its tables.

mod backlog;
mod identity;
mod lookup;
mod tenants;

use std::sync::Arc;

use async_trait::async_trait;
use hookgate_backlog::ParkingError;
use hookgate_backlog::command::Audit;
use hookgate_backlog::progress::ProgressStore;
use hookgate_postgres_client::session::{Parameter, Session};
use hookgate_postgres_client::{Database, DatabaseSettings, Purpose};
use tokio_postgres::Row;

const TABLES: [&str; 9] = [
    "schema_versions",
    "parked_keys",
    "parked_events",
    "parking_progress",
    "parking_audit",
    "backlog_keys",
    "backlog_events",
    "backlog_totals",
    "backlog_settings",
];

/// A parking store in a PostgreSQL database.
#[derive(Clone)]
pub struct PostgresParking {
    database: Database,
    lookups: Arc<lookup::LookupBatcher>,
}

impl PostgresParking {
    /// Creates the store without connecting to the database.
    pub fn new(settings: DatabaseSettings) -> Self {
        Self {
            database: Database::for_store(settings, Purpose::Delivery),
            lookups: Arc::default(),
        }
    }

    /// Checks the schema version and the role's privileges.
    pub async fn check(&self) -> Result<(), ParkingError> {
        Ok(self.database.check(&TABLES, &["commit_durably"]).await?)
    }

    /// Returns the database, for migrations.
    pub fn database(&self) -> &Database {
        &self.database
    }

    /// Runs one query.
    pub async fn read(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<Vec<Row>, ParkingError> {
        let session = Session::open(&self.database).await?;
        let rows = session.rows(sql, parameters).await?;
        Ok(session.close(rows)?)
    }

    async fn begin(&self) -> Result<Session<'_>, ParkingError> {
        Ok(Session::begin(&self.database).await?)
    }

    /// Runs one statement in a durable transaction.
    pub async fn execute(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        session.rows(sql, parameters).await?;
        Ok(session.commit(()).await?)
    }
}

fn saturating_i64(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

#[async_trait]
impl ProgressStore for PostgresParking {
    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        let done = "SELECT done FROM {schema}.parking_progress WHERE effect = $1";
        let row = self.read(done, &[&idempotency_key]).await?.pop();
        Ok(row.map_or(Ok(Vec::new()), |row| row.try_get(0))?)
    }

    async fn write_progress(&self, key: &str, done: &[String]) -> Result<(), ParkingError> {
        let upsert = "
            INSERT INTO {schema}.parking_progress VALUES ($1, $2) ON CONFLICT (effect) DO UPDATE SET done = $2";
        self.execute(upsert, &[&key, &done]).await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        let delete = "DELETE FROM {schema}.parking_progress WHERE effect = $1";
        self.execute(delete, &[&idempotency_key]).await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        let latest =
            "SELECT record::text FROM {schema}.parking_audit ORDER BY number DESC LIMIT $1";
        let latest = self.read(latest, &[&saturating_i64(limit)]).await?;
        let latest = latest
            .iter()
            .map(|row| Ok(serde_json::from_str(row.try_get(0)?)?));
        latest.collect()
    }

    async fn write_audit(&self, audit: &Audit) -> Result<(), ParkingError> {
        let insert = "INSERT INTO {schema}.parking_audit (record) VALUES ($1::json)";
        let record = serde_json::to_string(audit)?;
        self.execute(insert, &[&record]).await
    }
}
