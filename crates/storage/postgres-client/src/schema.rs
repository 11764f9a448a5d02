//! Applies the schema migrations and checks that a database's schema is compatible with this worker.
//!
//! The migrations also create a new schema, and convert no data. Each declares the oldest version whose programs can still use
//! the result, so that gateways can be replaced one at a time. A released migration never changes.

use std::fmt;

use hookgate_interfaces::failure::Failure;
use hookgate_sql::postgres::UNFINISHED_TABLES;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_util::task::AbortOnDropHandle;

use crate::connector::{Connector, serve};
use crate::{DatabaseSettings, schema_name};

/// The SQL of each migration, and the oldest schema version whose workers can still use the migrated schema.
pub(crate) const MIGRATIONS: [(&str, i32); 8] = [
    (include_str!("migrations/1.sql"), 1),
    (include_str!("migrations/2.sql"), 1),
    (include_str!("migrations/3.sql"), 1),
    (include_str!("migrations/4.sql"), 1),
    (include_str!("migrations/5.sql"), 1),
    (include_str!("migrations/6.sql"), 1),
    (include_str!("migrations/7.sql"), 1),
    (include_str!("migrations/8.sql"), 1),
];

/// The latest schema version that this worker knows.
const LATEST_VERSION: i32 = 8;

/// The first key of the advisory lock that serializes migrations. The value is `hook` in ASCII.
const MIGRATION_LOCK_KEY: i32 = 0x686f_6f6b;

const VERSIONS_SQL: &str = "
    SELECT coalesce(max(version), 0), coalesce(max(works_from), 0) FROM {schema}.schema_versions";

const CREATE_VERSIONS_SQL: &str = "
    CREATE TABLE {schema}.schema_versions (
        version integer PRIMARY KEY,
        works_from integer NOT NULL,
        applied_at timestamptz NOT NULL DEFAULT now()
    )";

/// The schema versions before and after a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Migrated {
    /// The version before the migration, or 0 if the tables did not exist.
    pub from: i32,
    /// The version after the migration.
    pub to: i32,
}

impl fmt::Display for Migrated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.from == self.to {
            write!(f, "is already at version {}", self.to)
        } else {
            write!(f, "was migrated from version {} to {}", self.from, self.to)
        }
    }
}

pub(crate) fn with_schema_name(statement: &str, schema: &str) -> String {
    statement.replace("{schema}", &format!("\"{schema}\""))
}

impl DatabaseSettings {
    /// Creates the schema and its tables, or upgrades them to this release's version, in one transaction. It is safe to
    /// call this method repeatedly and concurrently.
    pub async fn migrate(&self) -> Result<Migrated, Failure> {
        let schema =
            &schema_name(&self.schema).map_err(|message| Failure::Permanent(message.into()))?;
        let (mut client, socket) = Connector::new(self.clone(), None).connect().await?;
        let _task = AbortOnDropHandle::new(tokio::spawn(serve(socket)));
        let transaction = client.transaction().await?;
        let lock = format!(
            "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock({MIGRATION_LOCK_KEY}, 0)"
        );
        transaction.batch_execute(&lock).await?;
        // IF NOT EXISTS would require the CREATE privilege even if the objects already exist.
        let state_query = "
            SELECT current_setting('server_encoding'), EXISTS (SELECT FROM pg_namespace WHERE nspname = $1),
                EXISTS (SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'schema_versions')";
        let state_row = transaction
            .query_typed_one(state_query, &[(schema, Type::TEXT)])
            .await?;
        let encoding: &str = state_row.try_get(0)?;
        if !matches!(encoding, "UTF8" | "SQL_ASCII") {
            return Err(Failure::Permanent(format!(
                "the database's encoding is {encoding}, which cannot hold every event\n\
                 hint: use a database created with ENCODING 'UTF8'"
            )));
        }
        for (column, create) in [(1, "CREATE SCHEMA {schema}"), (2, CREATE_VERSIONS_SQL)] {
            if !state_row.try_get::<_, bool>(column)? {
                transaction
                    .batch_execute(&with_schema_name(create, schema))
                    .await?;
            }
        }
        let from_version = version(transaction.client(), schema).await??;
        for (version, (statements, works_from)) in (1..).zip(MIGRATIONS) {
            if version > from_version {
                let record_version_sql = format!(
                    "INSERT INTO {{schema}}.schema_versions VALUES ({version}, {works_from})"
                );
                let migration_sql =
                    with_schema_name(&format!("{statements}\n{record_version_sql}"), schema);
                transaction.batch_execute(&migration_sql).await?;
            }
        }
        if from_version == 0 {
            // A new parking store has nothing to migrate.
            let set_format = "INSERT INTO {schema}.backlog_settings VALUES ('format', '2')";
            transaction
                .batch_execute(&with_schema_name(set_format, schema))
                .await?;
        }
        transaction.commit().await?;
        Ok(Migrated {
            from: from_version,
            to: from_version.max(LATEST_VERSION),
        })
    }
}

/// The outer error is that of a statement, and the inner one says why the schema cannot be used.
type SchemaResult = Result<Result<i32, Failure>, tokio_postgres::Error>;

/// Returns the schema's version, or 0 if the tables do not exist, unless the schema requires a newer worker.
async fn version(client: &Client, schema: &str) -> SchemaResult {
    let row = match client
        .query_typed_one(&with_schema_name(VERSIONS_SQL, schema), &[])
        .await
    {
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => return Ok(Ok(0)),
        row => row?,
    };
    let version: i32 = row.try_get(0)?;
    let min_worker_version: i32 = row.try_get(1)?;
    if min_worker_version > LATEST_VERSION {
        return Ok(Err(Failure::unavailable(format!(
            "the schema `{schema}` is at version {version}, which needs a worker that supports version {min_worker_version} \
             or later; this worker supports version {LATEST_VERSION}\n\
             hint: run the release that migrated the schema"
        ))));
    }
    Ok(Ok(version))
}

/// Returns the schema's version, if this worker can use the schema without a migration.
pub(crate) async fn usable_version(client: &Client, schema: &str) -> SchemaResult {
    Ok(match version(client, schema).await? {
        Ok(version) if version < LATEST_VERSION => Err(Failure::unavailable(format!(
            "the schema `{schema}` is at version {version}, and this release needs {LATEST_VERSION}\n\
             hint: run `hookgate migrate`"
        ))),
        Ok(_) if is_being_restored(client, schema).await? => Err(Failure::unavailable(format!(
            "the schema `{schema}` has not been restored completely\nhint: wait for `pg_restore`, or repeat it"
        ))),
        version => version,
    })
}

/// During a restore, a key's waiting events may still be missing, and a write could make the restore fail.
async fn is_being_restored(client: &Client, schema: &str) -> Result<bool, tokio_postgres::Error> {
    let tables = "parked_(keys|events)|parking_(progress|audit)|backlog_(keys|events|totals|settings)\
        |claims|queue_(messages|keys|counts|sent)|payload_(objects|parts)";
    let parameters = [(&schema as _, Type::TEXT), (&tables as _, Type::TEXT)];
    Ok(!client
        .query_typed(UNFINISHED_TABLES, &parameters)
        .await?
        .is_empty())
}

/// Returns an error that names the privileges which the role lacks, if there are any.
pub(crate) async fn missing_privileges(
    client: &Client,
    schema: &str,
    tables: &[&str],
    functions: &[&str],
) -> Result<Option<Failure>, tokio_postgres::Error> {
    let sql = "
        SELECT quote_ident(current_user), (
            SELECT string_agg(privilege || ' on ' || name, ', ')
            FROM unnest($2) name, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) privilege
            WHERE NOT has_table_privilege(format('%I.%I', $1, name), privilege)
        ), (
            SELECT 'EXECUTE on ' || string_agg(proname, ', ' ORDER BY proname)
            FROM pg_proc JOIN pg_namespace ON pg_namespace.oid = pronamespace
            WHERE nspname = $1 AND proname LIKE ANY ($3) AND NOT has_function_privilege(pg_proc.oid, 'EXECUTE')
        )";
    let parameters = [
        (&schema as _, Type::TEXT),
        (&tables as _, Type::TEXT_ARRAY),
        (&functions as _, Type::TEXT_ARRAY),
    ];
    let row = client.query_typed_one(sql, &parameters).await?;
    let role: &str = row.try_get(0)?;
    let (mut missing, mut grants) = (Vec::new(), Vec::new());
    for (column, grant) in [
        (1, "SELECT, INSERT, UPDATE, DELETE ON ALL TABLES"),
        (2, "EXECUTE ON ALL FUNCTIONS"),
    ] {
        if let Some(privileges) = row.try_get::<_, Option<&str>>(column)? {
            missing.push(privileges);
            grants.push(format!("GRANT {grant} IN SCHEMA {schema} TO {role}"));
        }
    }
    let message = format!(
        "the role {role} lacks {}\nhint: {}",
        missing.join(", "),
        grants.join("; ")
    );
    Ok((!missing.is_empty()).then(|| Failure::unavailable(message)))
}
