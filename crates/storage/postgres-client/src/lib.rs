//! Bounded pools of connections to the PostgreSQL primary. All stores of a process share one for each database, and each
//! destination has its own.
//!
//! Connections keep no session state (prepared statements, settings or locks), so they work through a transaction
//! pooler. A connection is reused only after its work has finished cleanly. Otherwise it is closed, which rolls back
//! any open transaction.

pub mod batch;
mod budget;
mod connector;
mod parameters;
mod passfile;
mod pool;
mod retention;
mod schema;
mod service;
pub mod session;
mod settings;
mod shared;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tls;
mod url_error;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

pub use budget::Purpose;
use hookgate_interfaces::failure::Failure;
use hookgate_sql::Connect;
pub use parameters::is_url;
pub use pool::Connection;
use pool::Pool;
pub use schema::Migrated;
use session::UnknownCommits;
pub use settings::{DatabaseSettings, function_name, is_plain_identifier, schema_name};
pub use shared::has_stores;
use tokio::time::timeout;
pub use url_error::UrlError;

/// The timeout for the worker's internal statements.
pub const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

impl DatabaseSettings {
    /// Returns the function with which the history or the control store borrows a connection.
    #[doc(hidden)]
    pub fn for_store(self, purpose: Purpose) -> Connect {
        // The settings of a configuration that is only being validated must not create a pool.
        let pool = LazyLock::new(move || self.shared_pool());
        Arc::new(move || {
            let pool = Arc::clone(&pool);
            Box::pin(async move {
                let connection = pool.connection(purpose).await;
                Ok(Box::new(connection.map_err(|failure| failure.to_string())?) as _)
            })
        })
    }
}

/// A schema, and the pool through which it is reached. Connections are opened on demand.
#[derive(Clone)]
pub struct Database {
    pool: Arc<Pool>,
    settings: Arc<DatabaseSettings>,
    purpose: Purpose,
    unknown_commits: Arc<UnknownCommits>,
}

impl Database {
    /// Creates a separate pool.
    pub fn new(settings: DatabaseSettings) -> Self {
        Self::with_pool(Pool::new(settings.clone(), false), settings)
    }

    /// Joins the pool that the stores of this process share.
    pub fn for_store(settings: DatabaseSettings, purpose: Purpose) -> Self {
        Self::with_pool(settings.shared_pool(), settings).for_purpose(purpose)
    }

    fn with_pool(pool: Arc<Pool>, settings: DatabaseSettings) -> Self {
        Self {
            pool,
            settings: Arc::new(settings),
            purpose: Purpose::Other,
            unknown_commits: Arc::default(),
        }
    }

    /// Returns the same database, with another part of the pool's budget.
    #[must_use]
    pub fn for_purpose(&self, purpose: Purpose) -> Self {
        Self {
            purpose,
            ..self.clone()
        }
    }

    /// Returns the settings with which this value was created.
    pub fn settings(&self) -> &DatabaseSettings {
        &self.settings
    }

    /// Replaces `{schema}` in a statement with the quoted schema name.
    pub fn sql(&self, statement: &str) -> String {
        schema::with_schema_name(statement, &self.settings.schema)
    }

    /// Waits for a connection from the pool. Fails if the schema version is incompatible.
    pub async fn connection(&self) -> Result<Connection, Failure> {
        let mut connection = self.pool.connection(self.purpose).await?;
        if connection.verified_schema().as_ref() == Some(&self.settings.schema) {
            return Ok(connection);
        }
        // Box this large, rarely used future, which would otherwise increase the size of every statement's future.
        Box::pin(self.verify_schema(connection)).await
    }

    async fn verify_schema(&self, mut connection: Connection) -> Result<Connection, Failure> {
        let schema = &self.settings.schema;
        let version = with_timeout(
            STATEMENT_TIMEOUT,
            schema::usable_version(&connection, schema),
        );
        match version.await {
            Ok(Ok(_)) => {
                *connection.verified_schema() = Some(schema.clone());
                Ok(connection)
            }
            // The connection works, and other stores may need no migration.
            Ok(Err(unusable)) => {
                connection.put_back();
                Err(unusable)
            }
            Err(failure) => Err(Failure::unavailable(failure.to_string())),
        }
    }

    /// Runs maintenance work. If the pool had no connections, it is left without any, so that maintaining many idle
    /// destinations does not use up the server's connections.
    pub async fn maintain<T>(&self, work: impl Future<Output = T>) -> T {
        let had_connections = self.pool.has_connections();
        let result = work.await;
        if !had_connections {
            self.pool.close_idle();
        }
        result
    }

    /// Checks that the role can read and modify the given tables of the schema, and call the functions whose names match a
    /// `LIKE` pattern in `functions`.
    pub async fn check(&self, tables: &[&str], functions: &[&str]) -> Result<(), Failure> {
        let connection = self.connection().await?;
        let missing =
            schema::missing_privileges(&connection, &self.settings.schema, tables, functions);
        let missing = with_timeout(STATEMENT_TIMEOUT, missing).await;
        connection.end(missing)?.map_or(Ok(()), Err)
    }
}

/// Applies a timeout to a database operation. Exceeding the timeout is a transient failure.
pub async fn with_timeout<T, E: Into<Failure>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match timeout(limit, work).await {
        Ok(result) => result.map_err(Into::into),
        Err(_) => Err(Failure::transient(format!(
            "the transaction did not finish within {limit:?}"
        ))),
    }
}
