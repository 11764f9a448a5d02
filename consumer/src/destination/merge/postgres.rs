//! A batch into a table of PostgreSQL 15 or later, in one transaction.

use std::time::Duration;

use super::Statements;
use crate::outcome::Failure;
use crate::postgres::Database;
use crate::postgres::session::Session;

/// Two workers that merge one new effect at once would both insert it. So they take turns: by the name with the schema that
/// the table is in or will be made in, and by the name as it is spelled, which earlier releases go by.
const LOCK: &str = "SELECT current_setting('server_version_num')::int >= 150000,
    pg_advisory_xact_lock(hashtextextended(coalesce(
        (SELECT nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1)),
        substring(lower($1) FROM '([^.]+)[.][^.]+$'),
        current_schema()
    ) || '.' || substring(lower($1) FROM '[^.]+$'), 0)),
    pg_advisory_xact_lock(hashtextextended(lower($1), 0))";

/// Merges lines in a transaction that is left open.
async fn merge<'a>(
    database: &'a Database,
    statements: &Statements,
    lines: &[String],
    limit: Duration,
) -> Result<Session<'a>, Failure> {
    let (session, table) = (Session::begin(database).await?, &statements.table);
    for row in session.rows_within(limit, LOCK, &[table]).await? {
        if !row.try_get::<_, bool>(0)? {
            return Err(Failure::unavailable(
                "MERGE needs PostgreSQL 15\nhint: upgrade it, or use the inbox",
            ));
        }
    }
    // IF NOT EXISTS would need the right to create what is there already.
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

/// Merges nothing, and rolls back.
pub(super) async fn check(database: &Database, statements: &Statements) -> Result<(), Failure> {
    merge(database, statements, &[], crate::postgres::STATEMENT)
        .await
        .map(drop)
}
