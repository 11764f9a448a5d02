//! Runs statements for the parking store, the payload store, the outbox and merges on one connection, each with a timeout. Dropping a
//! session rolls back its transaction.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use crate::{Connection, Database, Purpose, STATEMENT_TIMEOUT, with_timeout};

/// Starts a transaction that does not depend on the database's defaults. It uses READ COMMITTED so that row locks
/// control concurrency, has an idle timeout so that a frozen worker loses its locks, and commits durably.
const BEGIN_SQL: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '10s';
    SELECT {schema}.commit_durably()";

/// Locking a row writes to the log, so this commit waits until the standbys have every earlier one.
const CONFIRM_SQL: &str = "SELECT FROM {schema}.schema_versions LIMIT 1 FOR KEY SHARE; COMMIT";

/// Counts the commits whose results are unknown. Such a commit can be visible although no standby has it, so a caller that
/// tries again must not conclude from its rows that the work is done.
#[derive(Default)]
pub(crate) struct UnknownCommits {
    total: AtomicU64,
    /// The number that a later commit has followed.
    confirmed: AtomicU64,
}

/// A statement parameter that knows its PostgreSQL type. Unprepared statements need the type of each parameter.
pub trait Parameter: ToSql + Sync {
    /// Returns the parameter's PostgreSQL type.
    fn kind(&self) -> Type;
}

macro_rules! parameters {
    ($($rust:ty => $kind:ident),*) => {
        $(impl Parameter for $rust {
            fn kind(&self) -> Type {
                Type::$kind
            }
        })*
    };
}

parameters!(&str => TEXT, String => TEXT, &[String] => TEXT_ARRAY, Vec<&str> => TEXT_ARRAY, Vec<Option<String>> => TEXT_ARRAY, Vec<&[u8]> => BYTEA_ARRAY, &[u8] => BYTEA,
    Vec<Option<i64>> => INT8_ARRAY, i64 => INT8, f64 => FLOAT8, Option<f64> => FLOAT8, bool => BOOL);

/// A connection from the pool, with an optional transaction.
pub struct Session<'a> {
    database: &'a Database,
    connection: Connection,
}

impl<'a> Session<'a> {
    /// Acquires a connection for reading, without starting a transaction.
    pub async fn open(database: &'a Database) -> Result<Self, Failure> {
        let connection = database.connection().await?;
        let commits = &database.unknown_commits;
        let total = commits.total.load(SeqCst);
        if commits.confirmed.load(SeqCst) < total {
            let confirm = database.sql(&format!("{BEGIN_SQL}; {CONFIRM_SQL}"));
            with_timeout(
                STATEMENT_TIMEOUT,
                Box::pin(connection.batch_execute(&confirm)),
            )
            .await?;
            commits.confirmed.fetch_max(total, SeqCst);
        }
        Ok(Self {
            database,
            connection,
        })
    }

    /// Acquires a connection and starts a transaction.
    pub async fn begin(database: &'a Database) -> Result<Self, Failure> {
        let session = Self::open(database).await?;
        with_timeout(
            STATEMENT_TIMEOUT,
            session.connection.batch_execute(&database.sql(BEGIN_SQL)),
        )
        .await?;
        Ok(session)
    }

    /// Runs a statement with the default timeout, and returns its rows.
    pub async fn rows(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<Vec<Row>, Failure> {
        self.rows_within(STATEMENT_TIMEOUT, sql, parameters).await
    }

    /// Runs a statement with the timeout `limit`, and returns its rows.
    pub async fn rows_within(
        &self,
        limit: Duration,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<Vec<Row>, Failure> {
        let parameters: Vec<_> = parameters
            .iter()
            .map(|value| (*value as _, value.kind()))
            .collect();
        let sql = self.database.sql(sql);
        let query = self.connection.query_typed(&sql, &parameters);
        let query = async {
            query
                .await
                .inspect_err(|error| self.connection.record_error(error))
        };
        with_timeout(limit, Box::pin(query)).await
    }

    /// Runs a statement and returns whether it produced any rows.
    pub async fn any(&self, sql: &str, parameters: &[&dyn Parameter]) -> Result<bool, Failure> {
        Ok(!self.rows(sql, parameters).await?.is_empty())
    }

    /// Puts the connection back in the pool and returns `result`. The session must not have an open transaction.
    pub fn close<T>(self, result: T) -> Result<T, Failure> {
        self.connection.end(Ok(result))
    }

    /// Commits the transaction, puts the connection back in the pool, and returns `result`.
    pub async fn commit<T>(self, result: T) -> Result<T, Failure> {
        let commit = with_timeout(STATEMENT_TIMEOUT, self.connection.batch_execute("COMMIT")).await;
        // The outbox and merges always write again.
        if commit.is_err() && self.database.purpose != Purpose::Other {
            self.database.unknown_commits.total.fetch_add(1, SeqCst);
        }
        commit?;
        self.close(result)
    }
}
