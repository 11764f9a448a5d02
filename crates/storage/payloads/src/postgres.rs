//! Stores objects in the queue's database. Each is divided into parts, which one transaction writes and one statement reads.

use std::io;
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::future::try_join;
use hookgate_interfaces::failure::Failure;
use hookgate_postgres_client::session::{Parameter, Session};
use hookgate_postgres_client::{Database, DatabaseSettings, Purpose};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use crate::objects::{ListedObject, Objects};

/// The size of a part. A connection's buffers keep the size of its largest statement.
const PART_BYTES: usize = 256 << 10;

/// The maximum number of objects that one statement lists.
const PAGE_SIZE: usize = 1000;

/// Locks the object, so that its writers take turns. A fetched body stays so, because a duplicate has no message.
const PUT_OBJECT_SQL: &str = "
    INSERT INTO {schema}.payload_objects AS old (key, size) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE
    SET size = $2, written_at = now(), fetched_at = CASE WHEN old.fetched_at IS NOT NULL THEN now() END";

const DELETE_PARTS_SQL: &str = "DELETE FROM {schema}.payload_parts WHERE key = $1";

const PUT_PART_SQL: &str =
    "INSERT INTO {schema}.payload_parts (key, number, content) VALUES ($1, $2, $3)";

/// An empty object has one row without content.
const GET_SQL: &str = "
    SELECT size, content FROM {schema}.payload_objects LEFT JOIN {schema}.payload_parts USING (key)
    WHERE key = $1 ORDER BY number";

const LOCK_SOURCE_SQL: &str = "SELECT size FROM {schema}.payload_objects WHERE key = $1 FOR SHARE";

const COPY_PARTS_SQL: &str = "
    INSERT INTO {schema}.payload_parts (key, number, content)
    SELECT $2, number, content FROM {schema}.payload_parts WHERE key = $1";

/// `0` is the character after the slash with which a prefix ends.
const LIST_SQL: &str = "
    SELECT key, size FROM {schema}.payload_objects WHERE key > $2 AND key < left($1, -1) || '0' ORDER BY key LIMIT $3";

/// Whether a message may refer to a row of `payload_objects`. A large body is written just before its message, or again later.
/// All times are the database's, so a gateway's clock does not matter.
const HAS_MESSAGE_SQL: &str = "(
    EXISTS (SELECT FROM {schema}.queue_messages WHERE is_dead AND queued_at > 0)
    OR coalesce(
        (SELECT to_timestamp(min(queued_at) / 1000.0) FROM {schema}.queue_messages WHERE NOT is_dead AND queued_at > 0)
            < written_at + interval '10 minutes',
        false
    )
)";

/// Whether a large body is old enough to be removed. The history copies a body just after a worker has fetched it. A body that no
/// worker has fetched may belong to an event that a worker without this store has parked.
const IS_DUE_SQL: &str =
    "coalesce(fetched_at + interval '10 minutes', written_at + interval '30 days') < now()";

/// Applies the rule of [`HAS_MESSAGE_SQL`] to each tenant's own messages. It reads only those that are old enough to matter.
const EXPIRED_SQL: &str = "
    WITH due AS (SELECT key, written_at FROM {schema}.payload_objects WHERE key LIKE 'large/%' AND {is_due}),
    oldest AS MATERIALIZED (
        SELECT tenant, to_timestamp(min(since) / 1000.0) AS since FROM (
            SELECT tenant, 0 AS since FROM {schema}.queue_messages WHERE is_dead AND queued_at > 0
            UNION ALL
            SELECT tenant, queued_at FROM {schema}.queue_messages WHERE NOT is_dead AND queued_at > 0
                AND queued_at < (SELECT (extract(epoch FROM max(written_at) + interval '10 minutes') * 1000)::bigint + 1 FROM due)
        ) messages WHERE EXISTS (SELECT FROM due) GROUP BY tenant
    )
    SELECT key FROM due LEFT JOIN oldest ON tenant = split_part(key, '/', 2)
    WHERE since IS NULL OR since >= written_at + interval '10 minutes'";

/// It checks the times again, so an object that has been written meanwhile stays.
const EXPIRE_SQL: &str = "DELETE FROM {schema}.payload_objects WHERE key = $1 AND {is_due}";

/// A fetched body that has outlasted its time by several cleanups is kept for one of its tenant's messages.
const QUEUED_BYTES_SQL: &str = "
    SELECT split_part(key, '/', 2), sum(size)::bigint FROM {schema}.payload_objects
    WHERE key LIKE 'large/%' AND (fetched_at IS NULL OR fetched_at + interval '15 minutes' < now()) AND {has_message} GROUP BY 1";

/// The patterns leave out the store's marker.
const HAS_EVENTS_SQL: &str = "
    SELECT FROM {schema}.payload_objects
    WHERE key LIKE 'spill/%/%' OR key LIKE 'kept/%/%' OR (key LIKE 'large/%' AND fetched_at IS NULL AND {has_message})
    LIMIT 1";

/// The objects in a database, which is `None` if its secrets are unusable.
pub(crate) struct PostgresObjects(Option<Database>);

fn io_error(failure: impl Into<Failure>) -> io::Error {
    io::Error::other(failure.into().to_string())
}

fn with_conditions(sql: &str) -> String {
    sql.replace("{has_message}", HAS_MESSAGE_SQL)
        .replace("{is_due}", IS_DUE_SQL)
}

fn to_i64(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

impl PostgresObjects {
    pub fn new(settings: Option<&DatabaseSettings>) -> Self {
        Self(settings.map(|settings| Database::for_store(settings.clone(), Purpose::Payloads)))
    }

    fn database(&self) -> Result<&Database, Failure> {
        self.0
            .as_ref()
            .ok_or_else(|| Failure::unavailable("the secrets of the database cannot be used"))
    }

    pub async fn check_privileges(&self) -> io::Result<()> {
        let check = async {
            self.database()?
                .check(
                    &["payload_objects", "payload_parts", "schema_versions"],
                    &["commit_durably"],
                )
                .await
        };
        check.await.map_err(io_error)
    }

    /// Returns whether an event is spilled here, or waits elsewhere for its body.
    pub async fn has_events(&self) -> io::Result<bool> {
        Ok(!self.read(HAS_EVENTS_SQL, &[]).await?.is_empty())
    }

    async fn read(&self, sql: &str, parameters: &[&dyn Parameter]) -> io::Result<Vec<Row>> {
        let read = async {
            let session = Session::open(self.database()?).await?;
            let rows = session.rows(&with_conditions(sql), parameters).await?;
            session.close(rows)
        };
        read.await.map_err(io_error)
    }

    async fn write(&self, sql: &str, parameters: &[&dyn Parameter]) -> io::Result<Vec<Row>> {
        let write = async {
            let session = Session::begin(self.database()?).await?;
            let rows = session.rows(&with_conditions(sql), parameters).await?;
            session.commit(rows).await
        };
        write.await.map_err(io_error)
    }

    async fn put_parts(&self, key: &str, bytes: &[u8]) -> Result<(), Failure> {
        let session = Session::begin(self.database()?).await?;
        replace_object(&session, key, to_i64(bytes.len())).await?;
        for (number, part) in (0_i64..).zip(bytes.chunks(PART_BYTES)) {
            session.rows(PUT_PART_SQL, &[&key, &number, &part]).await?;
        }
        session.commit(()).await
    }

    async fn get_parts(&self, key: &str, limit: usize) -> Result<Option<Bytes>, Failure> {
        let database = self.database()?;
        let connection = database.connection().await?;
        let sql = database.sql(GET_SQL);
        let mut object = None;
        let mut rows = pin!(
            connection
                .query_typed_raw(&sql, [(key, Type::TEXT)])
                .await?
        );
        while let Some(row) = rows.try_next().await? {
            let size = usize::try_from(row.try_get::<_, i64>(0)?).unwrap_or_default();
            let bytes = object.get_or_insert_with(|| Vec::with_capacity(size.min(limit)));
            if bytes.len() <= limit {
                bytes.extend_from_slice(row.try_get::<_, Option<&[u8]>>(1)?.unwrap_or_default());
            }
        }
        connection.end(Ok(object.map(Bytes::from)))
    }

    async fn copy_parts(&self, from: &str, to: &str) -> Result<bool, Failure> {
        let session = Session::begin(self.database()?).await?;
        let Some(source) = session.rows(LOCK_SOURCE_SQL, &[&from]).await?.pop() else {
            return session.commit(false).await;
        };
        replace_object(&session, to, source.try_get(0)?).await?;
        // The caller's timeout grows with the size.
        session
            .rows_within(Duration::MAX, COPY_PARTS_SQL, &[&from, &to])
            .await?;
        session.commit(true).await
    }
}

/// Makes `key` an object without parts.
async fn replace_object(session: &Session<'_>, key: &str, size: i64) -> Result<(), Failure> {
    let parameters: [&dyn Parameter; 2] = [&key, &size];
    // Both are sent at once, in this order.
    try_join(
        session.rows(PUT_OBJECT_SQL, &parameters),
        session.rows(DELETE_PARTS_SQL, &parameters[..1]),
    )
    .await
    .map(drop)
}

#[async_trait]
impl Objects for PostgresObjects {
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()> {
        self.put_parts(key, &bytes).await.map_err(io_error)
    }

    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>> {
        self.get_parts(key, limit).await.map_err(io_error)
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        self.copy_parts(from, to).await.map_err(io_error)
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        self.write(
            "DELETE FROM {schema}.payload_objects WHERE key = $1",
            &[&key],
        )
        .await
        .map(drop)
    }

    async fn mark_fetched(&self, key: &str) {
        let sql = "UPDATE {schema}.payload_objects SET fetched_at = now() WHERE key = $1";
        let _ = self.write(sql, &[&key]).await;
    }

    async fn queued_bytes(&self) -> io::Result<Vec<(String, u64)>> {
        let rows = self.read(QUEUED_BYTES_SQL, &[]).await?;
        Ok(rows
            .iter()
            .map(|row| (row.get(0), row.get::<_, i64>(1).unsigned_abs()))
            .collect())
    }

    async fn expired(&self) -> io::Result<Vec<String>> {
        let rows = self.read(EXPIRED_SQL, &[]).await?;
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }

    async fn expire(&self, key: &str) -> io::Result<()> {
        self.write(EXPIRE_SQL, &[&key]).await.map(drop)
    }

    async fn list(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        let after = token.as_deref().unwrap_or(prefix);
        let rows = self
            .read(LIST_SQL, &[&prefix, &after, &to_i64(PAGE_SIZE)])
            .await?;
        let objects: Vec<_> = rows
            .iter()
            .map(|row| ListedObject {
                key: row.get(0),
                size: row.get::<_, i64>(1).unsigned_abs(),
            })
            .collect();
        let next = objects.get(PAGE_SIZE - 1).map(|last| last.key.clone());
        Ok((objects, next))
    }
}
