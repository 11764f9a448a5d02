//! Writes a batch to a table in PostgreSQL 15 or later, in one transaction.

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_postgres_client::Database;
use hookgate_postgres_client::session::Session;

use super::Statements;

/// Serializes merges into one table, because two workers that merge the same new event concurrently would both insert
/// it. The lock is on the schema-qualified table name.
const LOCK_TABLE_SQL: &str = "SELECT current_setting('server_version_num')::int >= 150000,
    pg_advisory_xact_lock(hashtextextended(coalesce(
        (SELECT nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1)),
        substring(lower($1) FROM '([^.]+)[.][^.]+$'),
        current_schema()
    ) || '.' || substring(lower($1) FROM '[^.]+$'), 0))";

/// Merges the lines and returns the session with its transaction still open.
async fn merge<'a>(
    database: &'a Database,
    statements: &Statements,
    lines: &[String],
    limit: Duration,
) -> Result<Session<'a>, Failure> {
    let session = Session::begin(database).await?;
    let table = &statements.table;
    for row in session.rows_within(limit, LOCK_TABLE_SQL, &[table]).await? {
        if !row.try_get::<_, bool>(0)? {
            return Err(Failure::unavailable(
                "MERGE needs PostgreSQL 15\nhint: upgrade PostgreSQL, or deliver to the inbox table instead",
            ));
        }
    }
    // IF NOT EXISTS would require the CREATE privilege even if the table already exists.
    if session
        .any("SELECT WHERE to_regclass($1) IS NULL", &[table])
        .await?
    {
        session.rows(&statements.create, &[]).await?;
    }
    session
        .rows_within(limit, &statements.merge, &[&lines])
        .await?;
    Ok(session)
}

pub(super) async fn write(
    database: &Database,
    statements: &Statements,
    lines: &[String],
    limit: Duration,
) -> Result<(), Failure> {
    merge(database, statements, lines, limit)
        .await?
        .commit(())
        .await
}

/// Merges an empty batch and rolls back.
pub(super) async fn check(database: &Database, statements: &Statements) -> Result<(), Failure> {
    merge(
        database,
        statements,
        &[],
        hookgate_postgres_client::STATEMENT_TIMEOUT,
    )
    .await
    .map(drop)
}
