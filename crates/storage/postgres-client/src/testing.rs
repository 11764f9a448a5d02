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

/// Creates the schema as the release with this schema version did.
pub async fn create_schema(sql: &Sql, version: usize) {
    let versions = format!(
        "CREATE TABLE {{schema}}.schema_versions AS SELECT {version} AS version, 1 AS works_from"
    );
    let mut statements = vec!["CREATE SCHEMA {schema}", &versions];
    statements.extend(schema::MIGRATIONS[..version].iter().map(|(sql, _)| *sql));
    sql.query(&schema::with_schema_name(&statements.join(";"), "hookgate"))
        .await;
}
