//! A queue and a claim store in a database whose clock the test controls.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backends::postgres::Sql;
use hookgate_interfaces::queue::consume::{QueueId, QueuePolicy};
use hookgate_message::Message;
use hookgate_postgres::{PostgresBroker, PostgresPair, PostgresQueue, PostgresStore};
use hookgate_postgres_client::DatabaseSettings;
use hookgate_postgres_client::testing::migrated;
use hookgate_process::clock::{Clock as _, ManualClock, SharedClock};

use crate::contract::{DEDUP_WINDOW, QueueBench, StoreBench, Time};
use crate::postgres::pooler;

pub const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(30);

/// A time in the past, so that the database's clock decides when a message expires.
const START_TIME_MS: u64 = 1_700_000_000_000;

/// Hides the server's functions for the time behind those of a schema that comes earlier in the search path.
const MANUAL_CLOCK_SQL: &str = "
    CREATE SCHEMA manual;
    CREATE TABLE manual.clock AS SELECT 0::bigint AS ms;
    CREATE FUNCTION manual.clock_timestamp() RETURNS timestamptz LANGUAGE sql
        AS 'SELECT to_timestamp((ms + 0.5) / 1000) FROM manual.clock';
    CREATE FUNCTION manual.statement_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT manual.clock_timestamp()'";

pub struct QueueFixture {
    pub pair: PostgresPair,
    pub sql: Sql,
    clock: Arc<ManualClock>,
}

pub fn open(url: &str, policy: QueuePolicy) -> PostgresPair {
    let settings = DatabaseSettings::from_url(url).unwrap();
    PostgresPair::new(
        PostgresQueue::new(settings, policy, DEDUP_WINDOW, None),
        DEDUP_WINDOW,
    )
}

pub async fn direct() -> QueueFixture {
    QueueFixture::with_policy(QueuePolicy::default()).await
}

/// Connects through PgBouncer in transaction mode.
pub async fn pooled() -> QueueFixture {
    let mut fixture = direct().await;
    fixture.pair = open(&pooler().url(&fixture.sql.name), QueuePolicy::default());
    fixture
}

impl QueueFixture {
    pub async fn with_policy(policy: QueuePolicy) -> Self {
        let (sql, _) = migrated().await;
        let name = &sql.name;
        sql.query(&format!(
            "{MANUAL_CLOCK_SQL}; ALTER DATABASE {name} SET search_path = manual, pg_catalog"
        ))
        .await;
        let fixture = Self {
            pair: open(&sql.url, policy),
            sql,
            clock: ManualClock::at(START_TIME_MS),
        };
        fixture.advance_time(Duration::ZERO).await;
        fixture
    }

    /// Returns a worker's view of one of the queues.
    pub fn broker(&self, id: QueueId) -> PostgresBroker {
        PostgresBroker::new(Arc::clone(&self.pair.queue), id, VISIBILITY_TIMEOUT)
    }
}

impl Time for QueueFixture {
    fn clock(&self) -> SharedClock {
        Arc::<ManualClock>::clone(&self.clock)
    }

    async fn advance_time(&self, time: Duration) {
        self.clock.advance(time);
        let update = format!("UPDATE manual.clock SET ms = {}", self.clock.wall_ms());
        self.sql.query(&update).await;
    }
}

impl StoreBench for QueueFixture {
    type Store = PostgresStore;

    fn store(&self) -> &PostgresStore {
        &self.pair.store
    }
}

impl QueueBench for QueueFixture {
    type Queue = PostgresQueue;

    fn queue(&self) -> &PostgresQueue {
        &self.pair.queue
    }

    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message> {
        let select = "SELECT encode(content, 'hex') FROM hookgate.queue_messages ORDER BY sequence";
        let rows = self.sql.query(select).await;
        let messages = rows.lines().map(|row| {
            let content = data_encoding::HEXLOWER.decode(row.as_bytes()).unwrap();
            let (head, body) = str::from_utf8(&content).unwrap().split_once('\n').unwrap();
            Message {
                body: body.to_owned().into(),
                ..serde_json::from_str(head).unwrap()
            }
        });
        messages
            .filter(|message| groups.contains(&message.group_id.as_str()))
            .collect()
    }
}
