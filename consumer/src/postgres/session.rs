//! The statements of parking, outbox and merge on one connection, each with a time limit. A session that is dropped rolls back.

use std::time::Duration;

use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use super::{Connection, Database, STATEMENT, within};
use crate::outcome::Failure;

/// Whatever the database's defaults are: row locks decide, a frozen worker loses its locks, a commit is on the disk.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '10s';
    SELECT {schema}.commit_durably()";

/// A value that knows its type, which a statement that is not prepared must be told.
pub(crate) trait Parameter: ToSql + Sync {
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

parameters!(&str => TEXT, String => TEXT, &[String] => TEXT_ARRAY, i64 => INT8, f64 => FLOAT8, Option<f64> => FLOAT8, bool => BOOL);

pub(crate) struct Session<'a> {
    database: &'a Database,
    connection: Connection,
}

impl<'a> Session<'a> {
    /// Takes a connection for reading.
    pub async fn open(database: &'a Database) -> Result<Self, Failure> {
        let connection = database.connection().await?;
        Ok(Self {
            database,
            connection,
        })
    }

    /// Takes a connection, and begins a transaction.
    pub async fn begin(database: &'a Database) -> Result<Self, Failure> {
        let session = Self::open(database).await?;
        within(
            STATEMENT,
            session.connection.batch_execute(&database.sql(BEGIN)),
        )
        .await?;
        Ok(session)
    }

    pub async fn rows(&self, sql: &str, with: &[&dyn Parameter]) -> Result<Vec<Row>, Failure> {
        self.rows_within(STATEMENT, sql, with).await
    }

    pub async fn rows_within(
        &self,
        limit: Duration,
        sql: &str,
        with: &[&dyn Parameter],
    ) -> Result<Vec<Row>, Failure> {
        let with: Vec<_> = with
            .iter()
            .map(|value| (*value as _, value.kind()))
            .collect();
        let sql = self.database.sql(sql);
        within(limit, Box::pin(self.connection.query_typed(&sql, &with))).await
    }

    /// Returns whether a statement has a row.
    pub async fn any(&self, sql: &str, with: &[&dyn Parameter]) -> Result<bool, Failure> {
        Ok(!self.rows(sql, with).await?.is_empty())
    }

    /// Ends a session that began no transaction, and passes its result on.
    pub fn close<T>(self, result: T) -> Result<T, Failure> {
        self.connection.end(Ok(result))
    }

    pub async fn commit<T>(self, result: T) -> Result<T, Failure> {
        within(STATEMENT, self.connection.batch_execute("COMMIT")).await?;
        self.close(result)
    }
}
