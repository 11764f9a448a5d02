//! Stores the history in a schema of PostgreSQL. Each partition is a set of tables whose names end in its id.
//!
//! The connection keeps no session state, so it works through a transaction pooler. It runs on a runtime of its own,
//! which makes its methods blocking.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use uuid::Uuid;

use super::{
    Access, CATALOG_TABLES, Database, PARTITION_TABLES, Row, Scope, Statement, Value, expand,
    parameter_list,
};
use crate::error::{HistoryError, Result};
use crate::settings::Connect;

/// The first key of the advisory lock on the catalog. The value is `hist` in ASCII.
const LOCK: i32 = 0x6869_7374;

/// Makes searches follow an index in order and stop at the end of the page. New partitions have no statistics, so the
/// planner would otherwise expect few rows and sort all of them.
const READ_IN_INDEX_ORDER: &str = "SET LOCAL enable_sort = off; SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off";

const SIZES: &str = "
    SELECT substring(relname FROM '_([0-9]+)$')::bigint, coalesce(sum(pg_total_relation_size(pg_class.oid)), 0)::bigint
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relkind = 'r' AND relname ~ $2 GROUP BY 1";

type Parameter<'a> = (Box<dyn ToSql + Sync + 'a>, Type);

pub(crate) struct Postgres {
    client: Client,
    runtime: Runtime,
    schema: String,
    timeout: Duration,
}

fn describe(error: &tokio_postgres::Error) -> HistoryError {
    HistoryError::Postgres(match error.as_db_error() {
        Some(said) if said.code() == &SqlState::INSUFFICIENT_PRIVILEGE => format!(
            "PostgreSQL: {}\nhint: the role must own the history's schema, or be allowed to create it",
            said.message()
        ),
        Some(said) => format!(
            "PostgreSQL: {} (SQLSTATE {})",
            said.message(),
            said.code().code()
        ),
        None => format!("PostgreSQL: {error}"),
    })
}

fn scalar(value: &Value) -> Parameter<'_> {
    match value {
        Value::Int(number) => (Box::new(number), Type::INT8),
        Value::Text(text) => (Box::new(text), Type::TEXT),
        Value::Bytes(bytes) => (Box::new(bytes), Type::BYTEA),
    }
}

/// Converts rows to one array for each column.
fn arrays(rows: &[Row]) -> Result<Vec<Parameter<'_>>> {
    fn array<'a, T: ToSql + Sync + 'a>(
        values: impl Iterator<Item = Result<T>>,
        of: Type,
    ) -> Result<Parameter<'a>> {
        Ok((Box::new(values.collect::<Result<Vec<_>>>()?), of))
    }
    let first = rows.first().map_or(&[][..], |row| &row.0);
    let columns = first.iter().enumerate().map(|(column, value)| match value {
        Value::Int(_) => array(rows.iter().map(|row| row.int(column)), Type::INT8_ARRAY),
        Value::Text(_) => array(rows.iter().map(|row| row.text(column)), Type::TEXT_ARRAY),
        Value::Bytes(_) => array(rows.iter().map(|row| row.bytes(column)), Type::BYTEA_ARRAY),
    });
    columns.collect()
}

fn convert(row: &tokio_postgres::Row) -> Result<Row> {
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
        .map_err(|_| HistoryError::Damaged)
}

impl Postgres {
    /// Connects. `timeout` applies to each call.
    pub fn open(connect: &Connect, schema: &str, timeout: Duration) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| HistoryError::Postgres(error.to_string()))?;
        let client = runtime
            .block_on(connect())
            .map_err(HistoryError::Postgres)?;
        Ok(Self {
            client,
            runtime,
            schema: schema.to_owned(),
            timeout,
        })
    }

    fn translate(&self, scope: Scope, sql: &str, columns: usize) -> String {
        let id = match scope {
            Scope::Catalog => String::new(),
            Scope::Partition(id) => format!("_{id}"),
        };
        expand(sql, |name| match name {
            "values" => format!("SELECT * FROM unnest({})", parameter_list(columns)),
            "key" => "= ANY($1)".into(),
            "text" => "TEXT COLLATE \"C\"".into(),
            "clustered" => String::new(),
            "id" => id.clone(),
            table if CATALOG_TABLES.contains(&table) => format!("\"{}\".{table}", self.schema),
            table => format!("\"{}\".{table}{id}", self.schema),
        })
    }

    fn wait<T>(
        &self,
        scope: Scope,
        work: impl Future<Output = std::result::Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        // The server's own timeout comes first, and leaves the connection usable.
        let limit = self.timeout + Duration::from_secs(1);
        match (
            self.runtime
                .block_on(async { tokio::time::timeout(limit, work).await }),
            scope,
        ) {
            (Ok(Err(error)), Scope::Partition(id))
                if error.code() == Some(&SqlState::UNDEFINED_TABLE) =>
            {
                Err(HistoryError::PartitionMissing(id))
            }
            (Ok(result), _) => result.map_err(|error| describe(&error)),
            (Err(_), _) => Err(HistoryError::Postgres(format!(
                "PostgreSQL did not respond within {limit:?}"
            ))),
        }
    }

    fn batch(&self, sql: &str) -> Result<()> {
        self.wait(Scope::Catalog, self.client.batch_execute(sql))
    }

    /// Sends statements in one round trip, and returns all of their rows.
    fn run(&self, scope: Scope, statements: &[(String, Vec<Parameter<'_>>)]) -> Result<Vec<Row>> {
        let all = statements.iter().map(async |(sql, parameters)| {
            let parameters: Vec<_> = parameters
                .iter()
                .map(|(value, of)| (&**value, of.clone()))
                .collect();
            self.client.query_typed(sql, &parameters).await
        });
        self.wait(scope, try_join_all(all))?
            .iter()
            .flatten()
            .map(convert)
            .collect()
    }

    fn for_rows<'a>(
        &self,
        scope: Scope,
        sql: &str,
        rows: &'a [Row],
    ) -> Result<(String, Vec<Parameter<'a>>)> {
        let arrays = arrays(rows)?;
        Ok((self.translate(scope, sql, arrays.len()), arrays))
    }

    fn exists(&mut self, sql: &str) -> Result<bool> {
        Ok(!self
            .query(Scope::Catalog, sql, &[self.schema.as_str().into()])?
            .is_empty())
    }
}

impl Database for Postgres {
    fn begin(&mut self, access: Access) -> Result<()> {
        let lock = |function| format!("SELECT {function}({LOCK}, hashtext('{}'))", self.schema);
        let first = match access {
            Access::Read => READ_IN_INDEX_ORDER.into(),
            Access::Write => lock("pg_advisory_xact_lock_shared"),
            Access::Exclusive => lock("pg_advisory_xact_lock"),
        };
        self.batch(&format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = {};
             SET LOCAL idle_in_transaction_session_timeout = '10s'; {first}",
            self.timeout.as_millis()
        ))
    }

    fn commit(&mut self) -> Result<()> {
        self.batch("COMMIT")
    }

    fn roll_back(&mut self) -> Result<()> {
        self.batch("ROLLBACK")
    }

    fn has_catalog(&mut self) -> Result<bool> {
        self.exists("SELECT 1::bigint FROM pg_tables WHERE schemaname = $1 AND tablename = 'schema_versions'")
    }

    fn check_usable(&mut self) -> Result<()> {
        let encoding =
            "SELECT 1::bigint WHERE current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII')";
        if self.query(Scope::Catalog, encoding, &[])?.is_empty() {
            let what = "the database's encoding cannot hold every event\nhint: use a database created with ENCODING 'UTF8'";
            return Err(HistoryError::Postgres(what.into()));
        }
        let sql = "SELECT 1::bigint WHERE coalesce(
            (SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = $1),
            has_database_privilege(current_database(), 'CREATE'))";
        self.exists(sql)?.then_some(()).ok_or_else(|| {
            HistoryError::Postgres(format!(
                "the role cannot create tables in the schema `{0}`\nhint: CREATE SCHEMA {0} AUTHORIZATION ROLE_NAME",
                self.schema
            ))
        })
    }

    fn create(&mut self, scope: Scope, schema: &str) -> Result<()> {
        // IF NOT EXISTS would require the privilege to create schemas.
        if scope == Scope::Catalog
            && !self.exists("SELECT 1::bigint FROM pg_namespace WHERE nspname = $1")?
        {
            self.batch(&format!("CREATE SCHEMA \"{}\"", self.schema))?;
        }
        self.batch(&self.translate(scope, schema, 0))
    }

    fn query(&mut self, scope: Scope, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
        self.run(
            scope,
            &[(
                self.translate(scope, sql, 0),
                parameters.iter().map(scalar).collect(),
            )],
        )
    }

    fn write(&mut self, scope: Scope, statements: &[Statement<'_>]) -> Result<()> {
        let needed = statements.iter().filter(|(_, rows)| !rows.is_empty());
        let statements = needed.map(|(sql, rows)| self.for_rows(scope, sql, rows));
        self.run(scope, &statements.collect::<Result<Vec<_>>>()?)
            .map(drop)
    }

    fn insert_new(&mut self, scope: Scope, (sql, rows): &Statement<'_>) -> Result<Vec<Uuid>> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let statement = self.for_rows(scope, &format!("{sql} RETURNING event"), rows)?;
        self.run(scope, &[statement])?
            .iter()
            .map(|row| row.key(0))
            .collect()
    }

    fn partition_sizes(&mut self) -> Result<Vec<(i64, u64)>> {
        let names = format!("^({})_[0-9]+$", PARTITION_TABLES.join("|"));
        let rows = self.query(
            Scope::Catalog,
            SIZES,
            &[self.schema.as_str().into(), names.as_str().into()],
        )?;
        rows.iter()
            .map(|row| Ok((row.int(0)?, row.unsigned(1)?)))
            .collect()
    }

    fn remove_partition(&mut self, id: i64) -> Result<()> {
        let tables = PARTITION_TABLES
            .map(|table| format!("{{{table}}}"))
            .join(", ");
        // The statements of one request form a transaction. A long reader, such as pg_dump, must not block the writer.
        let sql = self.translate(
            Scope::Partition(id),
            &format!("SET LOCAL lock_timeout = '50ms'; DROP TABLE IF EXISTS {tables}"),
            0,
        );
        self.wait(Scope::Catalog, async {
            match self.client.batch_execute(&sql).await {
                Err(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => Ok(()),
                result => result,
            }
        })
    }
}
