//! A blocking connection to PostgreSQL.
//!
//! The connection keeps no session state, so it works through a transaction pooler. It runs on a runtime of its own.
//! For the same reason, it can be closed while it is idle, and opened again for the next statement.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::Client;
use tokio_postgres::types::{ToSql, Type};

use crate::error::{Result, SqlError};
use crate::idle::IdleSlot;
use crate::location::Connect;
use crate::value::{Row, Value};

/// Returns a row for each table that `pg_restore` has not finished, because it adds the primary keys after the data. The
/// parameters are a schema, and a regular expression for the names of the tables.
pub const UNFINISHED_TABLES: &str = "
    SELECT 1::bigint FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relkind = 'r' AND relname ~ ('^(' || $2 || ')$')
        AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisprimary)";

/// The idle time after which a connection is closed, so that a burst of requests does not keep the server's connections.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// A statement's parameter, with its type.
pub type Parameter<'a> = (Box<dyn ToSql + Sync + 'a>, Type);

/// A connection whose methods block, so they must not be called in an asynchronous task.
pub struct PostgresConnection {
    session: IdleSlot<Session>,
    connect: Connect,
    timeout: Duration,
}

/// An open connection, and the runtime that serves its socket.
struct Session {
    client: Client,
    runtime: BackgroundRuntime,
    timeout: Duration,
}

/// A runtime that may be dropped in an asynchronous task. It is `None` only while it is being dropped.
struct BackgroundRuntime(Option<Runtime>);

impl BackgroundRuntime {
    fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.0
            .as_ref()
            .expect("the runtime exists until it is dropped")
            .block_on(work)
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

fn scalar_parameter(value: &Value) -> Parameter<'_> {
    match value {
        Value::Int(number) => (Box::new(number), Type::INT8),
        Value::Text(text) => (Box::new(text), Type::TEXT),
        Value::Bytes(bytes) => (Box::new(bytes), Type::BYTEA),
    }
}

/// Converts rows to one array for each column.
pub fn to_column_arrays(rows: &[Row]) -> Result<Vec<Parameter<'_>>> {
    fn array_parameter<'a, T: ToSql + Sync + 'a>(
        values: impl Iterator<Item = Result<T>>,
        sql_type: Type,
    ) -> Result<Parameter<'a>> {
        Ok((Box::new(values.collect::<Result<Vec<_>>>()?), sql_type))
    }
    let first = rows.first().map_or(&[][..], |row| &row.0);
    let columns = first.iter().enumerate().map(|(column, value)| match value {
        Value::Int(_) => array_parameter(rows.iter().map(|row| row.int(column)), Type::INT8_ARRAY),
        Value::Text(_) => {
            array_parameter(rows.iter().map(|row| row.text(column)), Type::TEXT_ARRAY)
        }
        Value::Bytes(_) => {
            array_parameter(rows.iter().map(|row| row.bytes(column)), Type::BYTEA_ARRAY)
        }
    });
    columns.collect()
}

fn convert_row(row: &tokio_postgres::Row) -> Result<Row> {
    let values = row
        .columns()
        .iter()
        .enumerate()
        .map(|(index, column)| match *column.type_() {
            Type::INT8 => row.try_get(index).map(Value::Int),
            Type::BYTEA => row.try_get(index).map(Value::Bytes),
            _ => row.try_get(index).map(Value::Text),
        });
    values
        .collect::<std::result::Result<_, _>>()
        .map(Row)
        .map_err(|_| SqlError::UnexpectedValue)
}

impl Session {
    fn open(connect: &Connect, timeout: Duration) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| SqlError::no_response(error.to_string()))?;
        let runtime = BackgroundRuntime(Some(runtime));
        let client = runtime.block_on(connect()).map_err(SqlError::no_response)?;
        Ok(Self {
            client,
            runtime,
            timeout,
        })
    }

    fn wait<T>(
        &self,
        work: impl Future<Output = std::result::Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        // In a transaction, the server's own timeout comes first, and leaves the connection usable.
        let limit = self.timeout + Duration::from_secs(1);
        let result = self
            .runtime
            .block_on(async { tokio::time::timeout(limit, work).await });
        let timeout_error =
            |_| SqlError::no_response(format!("PostgreSQL did not respond within {limit:?}"));
        Ok(result.map_err(timeout_error)??)
    }

    fn run(&self, statements: &[(String, Vec<Parameter<'_>>)]) -> Result<Vec<Row>> {
        let queries = statements.iter().map(async |(sql, parameters)| {
            let parameters: Vec<_> = parameters
                .iter()
                .map(|(value, sql_type)| (&**value, sql_type.clone()))
                .collect();
            self.client.query_typed(sql, &parameters).await
        });
        self.wait(try_join_all(queries))?
            .iter()
            .flatten()
            .map(convert_row)
            .collect()
    }
}

impl PostgresConnection {
    /// Connects. `timeout` applies to each call.
    pub fn open(connect: &Connect, timeout: Duration) -> Result<Self> {
        let session = IdleSlot::new(Session::open(connect, timeout)?, IDLE_TIMEOUT);
        Ok(Self {
            session: session.map_err(|error| SqlError::no_response(error.to_string()))?,
            connect: Arc::clone(connect),
            timeout,
        })
    }

    fn with_session<T>(&self, work: impl FnOnce(&Session) -> Result<T>) -> Result<T> {
        self.session
            .with_connection(|| Session::open(&self.connect, self.timeout), work)
    }

    /// Starts a transaction that the server ends if this process stalls, and runs the statements `first` in it. End it by
    /// passing `COMMIT` or `ROLLBACK` to [`Self::batch`].
    pub fn begin(&self, first: &str) -> Result<()> {
        self.session.set_in_transaction(true);
        self.batch(&format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = {};
             SET LOCAL idle_in_transaction_session_timeout = '10s'; {first}",
            self.timeout.as_millis()
        ))
    }

    /// Runs statements that have no parameters.
    pub fn batch(&self, sql: &str) -> Result<()> {
        self.with_session(|session| session.wait(session.client.batch_execute(sql)))?;
        if matches!(sql, "COMMIT" | "ROLLBACK") {
            self.session.set_in_transaction(false);
        }
        Ok(())
    }

    /// Runs a statement, and returns its rows.
    pub fn query(&self, sql: String, parameters: &[Value]) -> Result<Vec<Row>> {
        self.run(&[(sql, parameters.iter().map(scalar_parameter).collect())])
    }

    /// Sends statements in one round trip, and returns all of their rows.
    pub fn run(&self, statements: &[(String, Vec<Parameter<'_>>)]) -> Result<Vec<Row>> {
        self.with_session(|session| session.run(statements))
    }

    /// Returns whether a schema has a table of this name.
    pub fn has_table(&self, schema: &str, table: &str) -> Result<bool> {
        let sql = "SELECT 1::bigint FROM pg_tables WHERE schemaname = $1 AND tablename = $2";
        Ok(!self
            .query(sql.into(), &[schema.into(), table.into()])?
            .is_empty())
    }

    /// Returns whether there are [`UNFINISHED_TABLES`].
    pub fn is_being_restored(&self, schema: &str, tables: &str) -> Result<bool> {
        let unfinished = self.query(UNFINISHED_TABLES.into(), &[schema.into(), tables.into()])?;
        Ok(!unfinished.is_empty())
    }

    /// Fails if the role could not create tables in a schema, which need not exist.
    pub fn check_privileges(&self, schema: &str) -> Result<()> {
        let sql = "SELECT 1::bigint WHERE coalesce(
            (SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = $1),
            has_database_privilege(current_database(), 'CREATE'))";
        if self.query(sql.into(), &[schema.into()])?.is_empty() {
            Err(SqlError::no_response(format!(
                "the role cannot create tables in the schema `{schema}`\nhint: CREATE SCHEMA {schema} AUTHORIZATION ROLE_NAME"
            )))
        } else {
            Ok(())
        }
    }

    /// Creates a schema, unless it exists.
    pub fn create_schema(&self, schema: &str) -> Result<()> {
        // IF NOT EXISTS would require the privilege to create schemas.
        let sql = "SELECT 1::bigint FROM pg_namespace WHERE nspname = $1";
        if self.query(sql.into(), &[schema.into()])?.is_empty() {
            self.batch(&format!("CREATE SCHEMA \"{schema}\""))
        } else {
            Ok(())
        }
    }
}
