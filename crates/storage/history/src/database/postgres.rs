//! Stores the history in a schema of PostgreSQL. Each partition is a set of tables whose names end in its id.

use std::time::Duration;

use hookgate_sql::postgres::{Parameter, PostgresConnection, to_column_arrays};
use hookgate_sql::{SqlError, expand};
use tokio_postgres::error::SqlState;
use uuid::Uuid;

use super::{
    Access, CATALOG_TABLES, Database, PARTITION_TABLES, Row, Scope, Statement, Value,
    parameter_list,
};
use crate::error::{HistoryError, Result};
use crate::settings::Connect;

/// The first key of the advisory lock on the catalog. The value is `hist` in ASCII.
const ADVISORY_LOCK_KEY: i32 = 0x6869_7374;

/// Makes searches follow an index in order and stop at the end of the page. New partitions have no statistics, so the
/// planner would otherwise expect few rows and sort all of them.
const READ_IN_INDEX_ORDER: &str = "SET LOCAL enable_sort = off; SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off";

const PARTITION_SIZES_SQL: &str = "
    SELECT substring(relname FROM '_([0-9]+)$')::bigint, coalesce(sum(pg_total_relation_size(pg_class.oid)), 0)::bigint
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relkind = 'r' AND relname ~ $2 GROUP BY 1";

pub(crate) struct Postgres {
    connection: PostgresConnection,
    schema: String,
}

/// Converts the result of a statement, which may have found that its partition has been removed.
fn convert_scoped_result<T>(scope: Scope, result: std::result::Result<T, SqlError>) -> Result<T> {
    match (result, scope) {
        (Err(error), Scope::Partition(id)) if error.has_code(&SqlState::UNDEFINED_TABLE) => {
            Err(HistoryError::PartitionMissing(id))
        }
        (result, _) => Ok(result?),
    }
}

impl Postgres {
    /// Connects. `timeout` applies to each call.
    pub fn open(connect: &Connect, schema: &str, timeout: Duration) -> Result<Self> {
        let connection = PostgresConnection::new(connect, timeout);
        let tables = format!(
            "{}|({})_[0-9]+",
            CATALOG_TABLES.join("|"),
            PARTITION_TABLES.join("|")
        );
        if connection.is_being_restored(schema, &tables)? {
            let message = "the history has not been restored completely\nhint: wait for `pg_restore`, or repeat it";
            return Err(HistoryError::Postgres(message.into()));
        }
        Ok(Self {
            connection,
            schema: schema.to_owned(),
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
            "row" => format!("IN (SELECT * FROM unnest({}))", parameter_list(columns)),
            "text" => "TEXT COLLATE \"C\"".into(),
            "first_record" => "decode(min(encode(record, 'hex') COLLATE \"C\"), 'hex')".into(),
            "clustered" => String::new(),
            "id" => id.clone(),
            table if CATALOG_TABLES.contains(&table) => format!("\"{}\".{table}", self.schema),
            table => format!("\"{}\".{table}{id}", self.schema),
        })
    }

    fn for_rows<'a>(
        &self,
        scope: Scope,
        sql: &str,
        rows: &'a [Row],
    ) -> Result<(String, Vec<Parameter<'a>>)> {
        let arrays = to_column_arrays(rows)?;
        Ok((self.translate(scope, sql, arrays.len()), arrays))
    }
}

impl Database for Postgres {
    fn begin(&mut self, access: Access) -> Result<()> {
        let lock = |function| {
            format!(
                "SELECT {function}({ADVISORY_LOCK_KEY}, hashtext('{}'))",
                self.schema
            )
        };
        let first_statement = match access {
            Access::Read => READ_IN_INDEX_ORDER.into(),
            Access::Write => lock("pg_advisory_xact_lock_shared"),
            Access::Exclusive => lock("pg_advisory_xact_lock"),
        };
        Ok(self.connection.begin(&first_statement)?)
    }

    fn commit(&mut self) -> Result<()> {
        Ok(self.connection.commit()?)
    }

    fn roll_back(&mut self) -> Result<()> {
        self.connection.roll_back();
        Ok(())
    }

    fn server_time(&mut self) -> Result<Option<u64>> {
        let sql = "SELECT (date_part('epoch', clock_timestamp()) * 1000)::bigint";
        let rows = self.query(Scope::Catalog, sql, &[])?;
        Ok(rows.first().map(|row| row.unsigned(0)).transpose()?)
    }

    fn has_table(&mut self, name: &str) -> Result<bool> {
        Ok(self.connection.has_table(&self.schema, name)?)
    }

    fn check_usable(&mut self) -> Result<()> {
        let encoding =
            "SELECT 1::bigint WHERE current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII')";
        if self.query(Scope::Catalog, encoding, &[])?.is_empty() {
            let message = "the database's encoding cannot hold every event\nhint: use a database created with ENCODING 'UTF8'";
            return Err(HistoryError::Postgres(message.into()));
        }
        Ok(self.connection.check_privileges(&self.schema)?)
    }

    fn create(&mut self, scope: Scope, schema: &str) -> Result<()> {
        if scope == Scope::Catalog {
            self.connection.create_schema(&self.schema)?;
        }
        Ok(self.connection.batch(&self.translate(scope, schema, 0))?)
    }

    fn query(&mut self, scope: Scope, sql: &str, parameters: &[Value]) -> Result<Vec<Row>> {
        convert_scoped_result(
            scope,
            self.connection
                .query(self.translate(scope, sql, 0), parameters),
        )
    }

    fn write(&mut self, scope: Scope, statements: &[Statement<'_>]) -> Result<()> {
        let values = statements
            .iter()
            .flat_map(|(_, rows)| rows.iter())
            .flat_map(|row| &row.0);
        let sizes = values.map(|value| {
            if let Value::Bytes(bytes) = value {
                bytes.len()
            } else {
                0
            }
        });
        self.connection.record_transfer(sizes.sum());
        let non_empty = statements.iter().filter(|(_, rows)| !rows.is_empty());
        let statements = non_empty.map(|(sql, rows)| self.for_rows(scope, sql, rows));
        convert_scoped_result(
            scope,
            self.connection
                .run(&statements.collect::<Result<Vec<_>>>()?),
        )
        .map(drop)
    }

    fn insert_new(&mut self, scope: Scope, (sql, rows): &Statement<'_>) -> Result<Vec<Uuid>> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let statement = self.for_rows(scope, &format!("{sql} RETURNING event"), rows)?;
        convert_scoped_result(scope, self.connection.run(&[statement]))?
            .iter()
            .map(|row| Ok(row.key(0)?))
            .collect()
    }

    fn partition_sizes(&mut self) -> Result<Vec<(i64, u64)>> {
        let names = format!("^({})_[0-9]+$", PARTITION_TABLES.join("|"));
        let rows = self.query(
            Scope::Catalog,
            PARTITION_SIZES_SQL,
            &[self.schema.as_str().into(), names.as_str().into()],
        )?;
        rows.iter()
            .map(|row| Ok((row.int(0)?, row.unsigned(1)?)))
            .collect()
    }

    fn compact(&mut self, id: i64) -> Result<bool> {
        let scope = Scope::Partition(id);
        for table in PARTITION_TABLES {
            // `VACUUM FULL` would keep the deleted rows while any older transaction is open in the database.
            let sql = format!(
                "SET LOCAL lock_timeout = '500ms'; LOCK TABLE {{{table}}}; CREATE UNLOGGED TABLE {{kept_{table}}} AS TABLE {{{table}}};
                 TRUNCATE {{{table}}}; INSERT INTO {{{table}}} TABLE {{kept_{table}}}; DROP TABLE {{kept_{table}}}"
            );
            match self.connection.begin(&self.translate(scope, &sql, 0)) {
                Err(error) if error.has_code(&SqlState::LOCK_NOT_AVAILABLE) => {
                    return self.roll_back().map(|()| false);
                }
                result => convert_scoped_result(scope, result)?,
            }
            self.commit()?;
        }
        Ok(true)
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
        match self.connection.batch(&sql) {
            Err(error) if error.has_code(&SqlState::LOCK_NOT_AVAILABLE) => Ok(()),
            result => Ok(result?),
        }
    }
}
