//! Finds the privileges that a role lacks for a store in PostgreSQL.

use std::time::Duration;

use crate::error::{Result, SqlError};
use crate::location::Location;
use crate::postgres::PostgresConnection;

impl Location {
    /// Fails if a store in PostgreSQL is unreachable, or the role lacks a privilege. This method blocks.
    pub fn check_privileges(&self) -> Result<()> {
        let Self::Postgres { schema, connect } = self else {
            return Ok(());
        };
        let connection = PostgresConnection::new(connect, Duration::from_secs(10));
        connection.check_table_privileges(schema)?;
        connection.check_privileges(schema)
    }
}

impl PostgresConnection {
    /// Fails unless the role can read and write all tables of a schema, and names what it lacks.
    fn check_table_privileges(&self, schema: &str) -> Result<()> {
        let sql = "
            SELECT 'a server that accepts writes' WHERE current_setting('transaction_read_only') = 'on'
            UNION ALL
            SELECT 'USAGE on the schema' FROM pg_namespace WHERE nspname = $1 AND NOT has_schema_privilege(oid, 'USAGE')
            UNION ALL
            SELECT privilege || ' on ' || string_agg(relname, ', ' ORDER BY relname)
            FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace,
                unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) privilege
            WHERE nspname = $1 AND relkind IN ('r', 'p') AND NOT has_table_privilege(pg_class.oid, privilege)
            GROUP BY privilege";
        let rows = self.query(sql.into(), &[schema.into()])?;
        let missing_privileges = rows
            .iter()
            .map(|row| row.text(0))
            .collect::<Result<Vec<_>>>()?;
        if missing_privileges.is_empty() {
            return Ok(());
        }
        Err(SqlError::no_response(format!(
            "the role needs {}\nhint: connect to the primary as the owner of the schema `{schema}` and its tables",
            missing_privileges.join("; ")
        )))
    }
}
