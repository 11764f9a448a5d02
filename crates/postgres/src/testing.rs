//! Creates and polls databases for tests.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "only tests use this module"
)]

use std::time::Duration;

use hookgate_backends::postgres::{Postgres, Sql};
use tokio::time::{sleep, timeout};

use crate::{DatabaseSettings, schema};

/// Creates and migrates a database on `server`. Returns a connection to it and its settings.
pub async fn migrated_at(server: &Postgres) -> (Sql, DatabaseSettings) {
    let sql = server.database().await.unwrap();
    let settings = DatabaseSettings::from_url(&sql.url).unwrap();
    settings.migrate().await.unwrap();
    (sql, settings)
}

/// Like [`migrated_at`], on the server that tests share.
pub async fn migrated() -> (Sql, DatabaseSettings) {
    migrated_at(Postgres::shared()).await
}

/// Polls until a query returns `expected`.
pub async fn until(sql: &Sql, query: &str, expected: &str) {
    let wait = async {
        while sql.query(query).await != expected {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(30), wait).await.expect(query);
}

/// Creates the schema as its first release did.
pub async fn create_first_schema(sql: &Sql) {
    let first = [
        "CREATE SCHEMA {schema}",
        "CREATE TABLE {schema}.schema_versions AS SELECT 1 AS version, 1 AS works_from",
        schema::MIGRATIONS[0].0,
    ];
    sql.query(&schema::with_schema_name(&first.join(";"), "hookgate"))
        .await;
}
