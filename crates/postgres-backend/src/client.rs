//! Runs one statement on a pooled connection, and reports whether a failed statement may have been committed.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backend::store::{Claim, StoreError};
use hookgate_delivery::outcome::Failure;
use hookgate_postgres::{Connection, Database, DatabaseSettings, RequiredVersion};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{Clock as _, SystemClock};
use tokio::time::timeout;
use tokio_postgres::Row;
use tokio_postgres::error::Severity;
use tokio_postgres::types::Type;

use crate::{row, statements};

/// The time after which a statement is cancelled and the pool's connections are replaced. A delivery stops waiting much
/// sooner, but a server that is merely slow should not also have to accept new connections.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time after which the kernel stops resending a statement, so that it cannot arrive long after its caller gave up.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of a batched statement for one key.
pub(crate) struct Reply {
    /// The database's time, in milliseconds since the Unix epoch.
    pub now: u64,
    pub is_inserted: bool,
    /// The record as it was before the statement.
    pub found: Option<Claim>,
}

impl Reply {
    pub(crate) fn from_row(row: &Row) -> Result<Self, StoreError> {
        let found = row.get::<_, Option<&str>>(2).map(row::decode).transpose();
        Ok(Self {
            now: row.get::<_, i64>(0).unsigned_abs(),
            is_inserted: row.get(1),
            found: found.map_err(|error| {
                StoreError::Refused(format!("a row of `claims` is damaged: {error}"))
            })?,
        })
    }
}

pub(crate) struct Client {
    pub database: Database,
    skew: Arc<ClockSkew>,
}

impl Client {
    pub(crate) fn new(mut settings: DatabaseSettings, skew: Arc<ClockSkew>) -> Self {
        for host in &mut settings.hosts {
            host.tcp_user_timeout(TCP_USER_TIMEOUT);
        }
        Self {
            database: Database::needing(settings, RequiredVersion::Claims),
            skew,
        }
    }

    pub(crate) async fn connection(&self) -> Result<Connection, StoreError> {
        let connection = self.database.connection().await;
        connection.map_err(|failure| StoreError::Refused(failure.to_string()))
    }

    /// Returns the complete text of one of the [`statements`].
    pub(crate) fn sql(&self, statement: &str) -> String {
        self.database.sql(&[statements::PREFIX, statement].concat())
    }

    /// Runs one of the [`statements`] on the next free connection. The statement has a task of its own, because
    /// interrupting it when the caller gives up would close the pool's connections.
    pub(crate) async fn execute(
        self: &Arc<Self>,
        statement: &str,
        input: Vec<String>,
    ) -> Result<Vec<Row>, StoreError> {
        let connection = self.connection().await?;
        let sql = self.sql(statement);
        let client = Arc::clone(self);
        let task = tokio::spawn(async move { client.run(connection, &sql, &input).await });
        task.await.unwrap_or_else(|_| Err(interrupted()))
    }

    /// Runs a complete statement. If it returns the column `now`, the clock skew is measured.
    pub(crate) async fn run(
        &self,
        connection: Connection,
        sql: &str,
        input: &[String],
    ) -> Result<Vec<Row>, StoreError> {
        let parameters = [(&input as _, Type::TEXT_ARRAY)];
        let sent_at = SystemClock.wall_ms();
        let result = timeout(STATEMENT_TIMEOUT, connection.query_typed(sql, &parameters))
            .await
            .map_err(|_| {
                StoreError::Ambiguous(format!(
                    "PostgreSQL did not respond within {STATEMENT_TIMEOUT:?}"
                ))
            })?;
        let is_rolled_back = result.as_ref().is_err_and(is_rolled_back);
        let rows = match connection.end(result.map_err(Failure::from)) {
            Ok(rows) => rows,
            Err(failure) if !is_rolled_back => {
                return Err(StoreError::Ambiguous(failure.to_string()));
            }
            Err(Failure::Conflict(reason)) => return Err(StoreError::Busy(reason)),
            Err(failure) => return Err(StoreError::Refused(failure.to_string())),
        };
        if let Some(Ok(now)) = rows.first().map(|row| row.try_get::<_, i64>("now")) {
            let received_at = SystemClock.wall_ms();
            let resolution = Duration::from_millis(1);
            self.skew
                .observe(sent_at, received_at, now.unsigned_abs(), resolution);
        }
        Ok(rows)
    }
}

/// Returns the error for a statement whose task has ended without a result.
pub(crate) fn interrupted() -> StoreError {
    StoreError::Ambiguous("the statement was interrupted".into())
}

/// Returns whether the server has rolled the statement back. A fatal error or a lost connection (class 08, which a pooler
/// reports) can also follow a commit, and the result of 40003 is unknown by definition.
fn is_rolled_back(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        let code = error.code().code();
        error.parsed_severity() == Some(Severity::Error)
            && !code.starts_with("08")
            && code != "40003"
    })
}
