//! The parking's statements on one connection, each with a time limit. A session that is dropped rolls back.

use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use crate::outcome::Failure;
use crate::parking::ParkingError;
use crate::postgres::{Connection, Database, STATEMENT, within};

/// Whatever the database's defaults are: row locks decide, a frozen worker loses its locks, a commit is on the disk.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '10s';
    SELECT {schema}.commit_durably()";

/// A value that knows its type, which a statement that is not prepared must be told.
pub(super) trait Parameter: ToSql + Sync {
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

parameters!(&str => TEXT, String => TEXT, &[String] => TEXT_ARRAY, i64 => INT8, bool => BOOL);

pub(super) struct Session<'a> {
    database: &'a Database,
    connection: Connection,
}

impl<'a> Session<'a> {
    /// Takes a connection for reading.
    pub async fn open(database: &'a Database) -> Result<Self, ParkingError> {
        let connection = database.connection().await?;
        Ok(Self {
            database,
            connection,
        })
    }

    /// Takes a connection, and begins a transaction.
    pub async fn begin(database: &'a Database) -> Result<Self, ParkingError> {
        let session = Self::open(database).await?;
        within(
            STATEMENT,
            session.connection.batch_execute(&database.sql(BEGIN)),
        )
        .await?;
        Ok(session)
    }

    pub async fn rows(&self, sql: &str, with: &[&dyn Parameter]) -> Result<Vec<Row>, ParkingError> {
        let with: Vec<_> = with
            .iter()
            .map(|value| (*value as _, value.kind()))
            .collect();
        let sql = self.database.sql(sql);
        Ok(within(
            STATEMENT,
            Box::pin(self.connection.query_typed(&sql, &with)),
        )
        .await?)
    }

    /// Returns whether a statement has a row.
    pub async fn any(&self, sql: &str, with: &[&dyn Parameter]) -> Result<bool, ParkingError> {
        Ok(!self.rows(sql, with).await?.is_empty())
    }

    /// Ends a session that began no transaction, and passes its result on.
    pub fn close<T>(self, result: T) -> Result<T, ParkingError> {
        Ok(self.connection.end(Ok(result))?)
    }

    pub async fn commit<T>(self, result: T) -> Result<T, ParkingError> {
        within(STATEMENT, self.connection.batch_execute("COMMIT")).await?;
        self.close(result)
    }
}

impl From<tokio_postgres::Error> for ParkingError {
    fn from(error: tokio_postgres::Error) -> Self {
        Failure::from(error).into()
    }
}
