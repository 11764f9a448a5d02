//! Blocking statements on PostgreSQL.
//!
//! A connection is borrowed from a pool for one statement or one transaction. It keeps no session state, so this works
//! through a transaction pooler.

use std::cell::RefCell;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_postgres::Client;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};

use crate::error::{Result, SqlError};
use crate::location::{Connect, PooledClient};
use crate::value::{Row, Value};

/// Returns a row for each table that `pg_restore` has not finished, because it adds the primary keys after the data. The
/// parameters are a schema, and a regular expression for the names of the tables.
pub const UNFINISHED_TABLES: &str = "
    SELECT 1::bigint FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relkind = 'r' AND relname ~ ('^(' || $2 || ')$')
        AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisprimary)";

/// Returns the runtime that serves the sockets of all pooled connections.
///
/// # Panics
///
/// If the process cannot start its threads.
pub fn runtime() -> &'static Runtime {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        // A login takes milliseconds of CPU time, during which the second thread serves the other sockets.
        let mut builder = Builder::new_multi_thread();
        let runtime = builder
            .worker_threads(2)
            .thread_name("postgres")
            .enable_all()
            .build();
        runtime.expect("the threads for PostgreSQL's connections can be started")
    });
    &RUNTIME
}

/// A connection's buffers keep the size of its largest statement, so it is not used again after one that exceeds this.
const MAX_REUSED_BUFFER_BYTES: usize = 8 << 20;

type DriverResult<T> = std::result::Result<T, tokio_postgres::Error>;

/// A statement's parameter, with its type.
pub type Parameter<'a> = (Box<dyn ToSql + Sync + 'a>, Type);

/// A client whose methods block, so they must not be called in an asynchronous task. Dropping it rolls back its transaction.
pub struct PostgresConnection {
    connect: Connect,
    timeout: Duration,
    transaction: RefCell<Transaction>,
}

#[derive(Default)]
enum Transaction {
    #[default]
    None,
    Open(Box<dyn PooledClient>),
    /// A statement has failed. The following ones must not run on another connection, which would commit them.
    Failed,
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

async fn run_all(
    client: &Client,
    statements: &[(String, Vec<Parameter<'_>>)],
) -> DriverResult<Vec<tokio_postgres::Row>> {
    let mut rows = Vec::new();
    // Statements that were sent ahead would fill the socket while a slow one runs, which ends in `tcp_user_timeout`.
    for (sql, parameters) in statements {
        let parameters: Vec<_> = parameters
            .iter()
            .map(|(value, sql_type)| (&**value, sql_type.clone()))
            .collect();
        rows.extend(client.query_typed(sql, &parameters).await?);
    }
    Ok(rows)
}

/// Returns false if the connection has ended, or its server has become a standby.
pub fn is_reusable_after(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        error.parsed_severity() == Some(Severity::Error)
            && *error.code() != SqlState::READ_ONLY_SQL_TRANSACTION
    })
}

impl Drop for PostgresConnection {
    fn drop(&mut self) {
        self.roll_back();
    }
}

impl PostgresConnection {
    /// Creates the client without connecting. `timeout` applies to each call.
    pub fn new(connect: &Connect, timeout: Duration) -> Self {
        Self {
            connect: Arc::clone(connect),
            timeout,
            transaction: RefCell::default(),
        }
    }

    fn borrow(&self) -> Result<Box<dyn PooledClient>> {
        runtime()
            .block_on((self.connect)())
            .map_err(SqlError::no_response)
    }

    /// Runs `work` in the open transaction, or else on any connection.
    fn call<T>(&self, work: impl AsyncFnOnce(&Client) -> DriverResult<T>) -> Result<T> {
        let (connection, is_in_transaction) = match self.transaction.replace(Transaction::Failed) {
            Transaction::Open(connection) => (connection, true),
            Transaction::Failed => {
                return Err(SqlError::no_response("the transaction has failed".into()));
            }
            Transaction::None => {
                self.transaction.take();
                (self.borrow()?, false)
            }
        };
        // In a transaction, the server's own timeout comes first, and leaves the connection usable.
        let limit = self.timeout + Duration::from_secs(1);
        let result = runtime().block_on(async { timeout(limit, work(connection.client())).await });
        let result = result.map_err(|_| {
            SqlError::no_response(format!("PostgreSQL did not respond within {limit:?}"))
        })?;
        match &result {
            Err(error) if !is_reusable_after(error) => drop(connection),
            Ok(_) if is_in_transaction => {
                *self.transaction.borrow_mut() = Transaction::Open(connection);
            }
            Err(_) if is_in_transaction => self.release_after_rollback(connection),
            Ok(_) | Err(_) => connection.release(),
        }
        Ok(result?)
    }

    fn release_after_rollback(&self, connection: Box<dyn PooledClient>) {
        let limit = self.timeout;
        runtime().spawn(async move {
            if let Ok(Ok(())) = timeout(limit, connection.client().batch_execute("ROLLBACK")).await
            {
                connection.release();
            }
        });
    }

    /// Starts a transaction that the server ends if this process stalls, and runs the statements `first` in it.
    pub fn begin(&self, first: &str) -> Result<()> {
        self.roll_back();
        self.transaction.replace(Transaction::Open(self.borrow()?));
        // Only a warning shows that the commit's wait for the standbys was cancelled.
        self.batch(&format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = {}; SET LOCAL client_min_messages = warning;
             SET LOCAL idle_in_transaction_session_timeout = '10s'; {first}",
            self.timeout.as_millis()
        ))
    }

    /// Commits the transaction.
    pub fn commit(&self) -> Result<()> {
        let result = self.batch("COMMIT");
        if let Transaction::Open(connection) = self.transaction.take() {
            connection.release();
        }
        result
    }

    /// Rolls back the transaction, if there is one, without waiting for the server.
    pub fn roll_back(&self) {
        if let Transaction::Open(connection) = self.transaction.take() {
            self.release_after_rollback(connection);
        }
    }

    /// Runs statements that have no parameters.
    pub fn batch(&self, sql: &str) -> Result<()> {
        self.call(async |client| client.batch_execute(sql).await)
    }

    /// Runs a statement, and returns its rows.
    pub fn query(&self, sql: String, parameters: &[Value]) -> Result<Vec<Row>> {
        let statement = [(sql, parameters.iter().map(scalar_parameter).collect())];
        let is_alone = matches!(*self.transaction.borrow(), Transaction::None);
        match self.run(&statement) {
            // The default isolation level is stricter than the one that a transaction chooses.
            Err(error) if is_alone && error.has_code(&SqlState::T_R_SERIALIZATION_FAILURE) => {
                let rows = self.begin("").and_then(|()| self.run(&statement));
                let committed = self.commit();
                rows.and_then(|rows| committed.map(|()| rows))
            }
            result => result,
        }
    }

    /// Runs statements in order, and returns all of their rows.
    pub fn run(&self, statements: &[(String, Vec<Parameter<'_>>)]) -> Result<Vec<Row>> {
        let rows = self.call(async |client| run_all(client, statements).await)?;
        self.record_transfer(
            rows.iter()
                .map(tokio_postgres::Row::raw_size_bytes)
                .max()
                .unwrap_or(0),
        );
        rows.iter().map(convert_row).collect()
    }

    /// Records that the transaction has sent or received this many bytes at once.
    pub fn record_transfer(&self, bytes: usize) {
        if let Transaction::Open(connection) = &*self.transaction.borrow()
            && bytes > MAX_REUSED_BUFFER_BYTES
        {
            connection.retire();
        }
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
