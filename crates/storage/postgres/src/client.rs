//! Runs one statement on a pooled connection, and reports whether a failed statement may have been committed.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join3;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::store::StoreError;
use hookgate_postgres_client::{Connection, Database, DatabaseSettings, Purpose};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{Clock as _, SystemClock};
use tokio::time::timeout;
use tokio_postgres::Row;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};

/// The time after which a statement is cancelled and the pool's connections are replaced. A delivery stops waiting much
/// sooner, but a server that is merely slow should not also have to accept new connections.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the transaction of a statement that cannot use the default isolation level. The commit is sent without waiting for
/// the statement, so the timeout matters only if this process freezes between two packets.
const BEGIN_SQL: &str =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '5s'";

/// A statement's parameter, with its type.
pub(crate) type Parameter<'a> = (Box<dyn ToSql + Send + Sync + 'a>, Type);

pub(crate) fn parameter<'a>(value: impl ToSql + Send + Sync + 'a, kind: Type) -> Parameter<'a> {
    (Box::new(value), kind)
}

/// Converts a duration to the milliseconds that the statements use.
pub(crate) fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

pub(crate) struct Client {
    pub database: Database,
    skew: Option<Arc<ClockSkew>>,
    /// Whether a statement has failed because the default isolation level is stricter than READ COMMITTED.
    is_default_strict: Arc<AtomicBool>,
}

impl Client {
    /// Creates a client for ingest.
    pub(crate) fn new(settings: DatabaseSettings, skew: Option<Arc<ClockSkew>>) -> Arc<Self> {
        Arc::new(Self {
            database: Database::for_store(settings, Purpose::Ingest),
            skew,
            is_default_strict: Arc::default(),
        })
    }

    pub(crate) fn for_purpose(&self, purpose: Purpose) -> Arc<Self> {
        Arc::new(Self {
            database: self.database.for_purpose(purpose),
            skew: self.skew.clone(),
            is_default_strict: Arc::clone(&self.is_default_strict),
        })
    }

    pub(crate) async fn connection(&self) -> Result<Connection, StoreError> {
        let connection = self.database.connection().await;
        connection.map_err(|failure| StoreError::Refused(failure.to_string()))
    }

    /// Runs a statement, in which `{schema}` is replaced, on the next free connection. The statement has a task of its
    /// own, because interrupting it when the caller gives up would close the pool's connections.
    pub(crate) async fn execute(
        self: &Arc<Self>,
        statement: &str,
        parameters: Vec<Parameter<'static>>,
    ) -> Result<Vec<Row>, StoreError> {
        let connection = self.connection().await?;
        let sql = self.database.sql(statement);
        let client = Arc::clone(self);
        let task = tokio::spawn(async move { client.run(connection, &sql, &parameters).await });
        task.await.unwrap_or_else(|_| Err(interrupted_error()))
    }

    /// Runs a statement under READ COMMITTED. That needs no explicit transaction, unless the database has another default.
    async fn query(
        &self,
        connection: &Connection,
        sql: &str,
        parameters: &[(&(dyn ToSql + Sync), Type)],
    ) -> Result<Vec<Row>, tokio_postgres::Error> {
        if !self.is_default_strict.load(Relaxed) {
            match connection.query_typed(sql, parameters).await {
                Err(error) if is_due_to_isolation(&error) => {
                    self.is_default_strict.store(true, Relaxed);
                }
                result => return result,
            }
        }
        // The three are sent in this order. If the first fails, so does the statement, or else it has committed by itself.
        let (_, rows, commit) = Box::pin(join3(
            connection.batch_execute(BEGIN_SQL),
            connection.query_typed(sql, parameters),
            connection.batch_execute("COMMIT"),
        ))
        .await;
        rows.and_then(|rows| commit.map(|()| rows))
    }

    /// Runs a complete statement. If its first column is `now`, the clock skew is measured.
    pub(crate) async fn run(
        &self,
        connection: Connection,
        sql: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let parameters: Vec<_> = parameters
            .iter()
            .map(|(value, kind)| (&**value as &(dyn ToSql + Sync), kind.clone()))
            .collect();
        let sent_at = SystemClock.wall_ms();
        let result = timeout(STATEMENT_TIMEOUT, self.query(&connection, sql, &parameters))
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
        let has_time = |row: &&Row| {
            row.columns()
                .first()
                .is_some_and(|first| first.name() == "now")
        };
        if let Some((skew, row)) = self.skew.as_ref().zip(rows.first().filter(has_time)) {
            let received_at = SystemClock.wall_ms();
            let resolution = Duration::from_millis(1);
            let now = row.get::<_, i64>(0).unsigned_abs();
            skew.observe(sent_at, received_at, now, resolution);
        }
        Ok(rows)
    }
}

/// Returns the error for a statement whose task has ended without a result.
pub(crate) fn interrupted_error() -> StoreError {
    StoreError::Ambiguous("the statement was interrupted".into())
}

/// Returns an error's text without the prefix that names the claim store.
pub(crate) fn error_reason(error: StoreError) -> String {
    let (StoreError::Refused(reason) | StoreError::Busy(reason) | StoreError::Ambiguous(reason)) =
        error;
    reason
}

/// Returns whether a statement has failed in a way that READ COMMITTED rules out. `queue_begin` rejects other levels.
fn is_due_to_isolation(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        *error.code() == SqlState::T_R_SERIALIZATION_FAILURE
            || (*error.code() == SqlState::RAISE_EXCEPTION
                && error.message().contains("READ COMMITTED"))
    })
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
