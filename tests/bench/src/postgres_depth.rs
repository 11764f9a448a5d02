//! Measures how long a receive and a reading of the depth take when the queue in PostgreSQL is shallow, and when it is deep.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_consumer::DatabaseSettings;
use hookgate_interfaces::queue::EventQueue as _;
use hookgate_interfaces::queue::consume::{QueueId, QueuePolicy};
use hookgate_message::Message;
use hookgate_policy::broker::Broker as _;
use hookgate_postgres::{PostgresBroker, PostgresQueue};
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};

use crate::provider::text;
use crate::queue::Result;
use crate::report::Table;
use crate::{as_millis, median};

const SHALLOW_DEPTH: u32 = 1000;
const RECEIVE_COUNT: usize = 300;
const HOUR: Duration = Duration::from_hours(1);

/// Adds `count` copies of the queue's first message. `key` is an SQL expression of their number `n`.
async fn fill_queue(sql: &Sql, count: u32, key: &str) {
    sql.query(&format!(
        "DO $$ BEGIN FOR lowest IN 1 .. {count} BY 64 LOOP
             PERFORM hookgate.queue_send(ids, groups, tenants, checksums, contents, 0, ids) FROM (
                 SELECT array_agg(n::text) ids, array_agg({key}) groups, array_agg(tenant) tenants,
                     array_agg(checksum) checksums, array_agg(content) contents
                 FROM generate_series(lowest, least(lowest + 63, {count})) n, sample
             ) batch;
             COMMIT;
         END LOOP; END $$"
    ))
    .await;
}

/// A queue with a given number of messages.
struct Filled {
    queue: Arc<PostgresQueue>,
    broker: PostgresBroker,
}

impl Filled {
    /// With `is_blocked`, all but 100 messages wait behind a leased key. Otherwise each has a key of its own.
    async fn new(server: &Postgres, depth: u32, is_blocked: bool) -> Result<Self> {
        eprintln!("queueing {depth} messages");
        let sql = server.database().await?;
        let settings = DatabaseSettings::from_url(&sql.url)?;
        settings.migrate().await?;
        let policy = QueuePolicy {
            max_receives: u32::MAX,
            ..QueuePolicy::default()
        };
        let queue = Arc::new(PostgresQueue::new(settings, policy, HOUR, None));
        let broker = PostgresBroker::new(Arc::clone(&queue), QueueId::Events, HOUR);
        let first = Message {
            deduplication_id: "first".into(),
            group_id: "blocked".into(),
            attributes: Vec::new(),
            body: text(0, 256).into(),
        };
        let clock: SharedClock = Arc::new(SystemClock);
        queue.send(&first, &Deadline::start(&clock, HOUR)).await?;
        broker.pull(1).await?;
        sql.query(
            "SET synchronous_commit = off; CREATE TABLE sample AS TABLE hookgate.queue_messages",
        )
        .await;
        let key = if is_blocked {
            "CASE WHEN n % (DEPTH / 100) = 0 THEN n::text ELSE 'blocked' END"
        } else {
            "n::text"
        };
        fill_queue(&sql, depth, &key.replace("DEPTH", &depth.to_string())).await;
        sql.query("CHECKPOINT").await;
        Ok(Self { queue, broker })
    }

    /// Returns the times of one receive of 10 messages, which are then released, and of reading the depth.
    async fn time_receive_and_depth(&self) -> Result<[Duration; 2]> {
        let started = Instant::now();
        let pulled = self.broker.pull(10).await?;
        let receive_time = started.elapsed();
        if pulled.len() != 10 {
            return Err(format!("a receive returned {} messages", pulled.len()).into());
        }
        for pulled in pulled {
            self.broker.hide(&pulled.receipt, Duration::ZERO).await?;
        }
        let started = Instant::now();
        self.queue.state().await?;
        Ok([receive_time, started.elapsed()])
    }
}

#[tokio::main(flavor = "current_thread")]
pub async fn measure(depth: u32) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let columns = [
        "shallow receive ms",
        "deep receive ms",
        "ratio",
        "shallow depth ms",
        "deep depth ms",
    ];
    let mut table = Table::new("messages", columns);
    for (name, is_blocked) in [("distinct keys", false), ("one blocked key", true)] {
        let shallow = Filled::new(&server, SHALLOW_DEPTH, is_blocked).await?;
        let deep_queue = Filled::new(&server, depth, is_blocked).await?;
        let mut times = Vec::new();
        for _ in 0..RECEIVE_COUNT {
            times.push(
                [
                    shallow.time_receive_and_depth().await?,
                    deep_queue.time_receive_and_depth().await?,
                ]
                .concat(),
            );
        }
        let [shallow_receive, shallow_depth, deep_receive, deep_depth] = [0, 1, 2, 3]
            .map(|column| as_millis(median(times.iter().map(|row| row[column]).collect())));
        let ratio = deep_receive / shallow_receive;
        table.push(
            name,
            [
                shallow_receive,
                deep_receive,
                ratio,
                shallow_depth,
                deep_depth,
            ],
        );
    }
    println!(
        "{SHALLOW_DEPTH} and {depth} messages of 256 bytes, medians of {RECEIVE_COUNT} alternating calls\n\n{table}"
    );
    Ok(())
}
