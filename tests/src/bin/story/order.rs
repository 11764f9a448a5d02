//! Scenario: two orders are paid and then shipped, and handling a payment takes longer than handling a shipment.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use hookgate_backends::postgres::Sql;
use hookgate_consumer::{Webhook, guard};
use hookgate_tests::wait::{Failure, until};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::naive::{Queue, body};
use crate::stage::{Environment, Instance};
use crate::table::Row;

pub const ROW: Row<4> = Row {
    title: "Event order",
    setting: "Orders o1 and o2 produce four events: o1 Paid, o2 Paid, o1 Shipped, o2 Shipped. Paid sets version 2 and takes 50 ms to\n\
        process; Shipped sets version 3 and takes 5 ms. Only the correct approaches durably acknowledge each event before they\n\
        process the next event with the same ordering key. The version guard accepts only an order's next version, and\n\
        receives Shipped first.",
    approaches: [
        ("naive: all events in parallel", "o1 Paid v2, o2 Paid v2"),
        (
            "naive: one event at a time",
            "o1 Shipped v3, o2 Shipped v3 (112 ms)",
        ),
        (
            "correct: keys in parallel",
            "o1 Shipped v3, o2 Shipped v3 (59 ms)",
        ),
        (
            "correct: a version guard",
            "rejects Shipped at v1, accepts Paid",
        ),
    ],
};

const PAID_STEP: (&str, i64, u64) = ("Paid", 2, 50);
const SHIPPED_STEP: (&str, i64, u64) = ("Shipped", 3, 5);

#[derive(Deserialize)]
struct Change {
    order: String,
    state: String,
    version: i64,
    takes_ms: u64,
}

fn event(key: &str, order: &str, (state, version, takes_ms): (&str, i64, u64)) -> Value {
    let id = format!("{order}-{state}");
    json!({"id": id, "key": key, "order": order, "state": state, "version": version, "takes_ms": takes_ms})
}

/// A table with two orders at version 1, and a record of their handlers' activity.
struct Orders {
    sql: Sql,
    /// The times at which handlers started or finished.
    times: Mutex<Vec<Instant>>,
    active: AtomicUsize,
    max_active: AtomicUsize,
    /// The results of the version guard, without repetitions.
    verdicts: Mutex<Vec<String>>,
}

type Handled = Result<(), hookgate_consumer::Failure>;

impl Orders {
    async fn new(stage: &Environment) -> Result<Arc<Self>, Failure> {
        let sql = stage.postgres.database().await?;
        let table = "CREATE TABLE orders (id text PRIMARY KEY, state text, version bigint);
            INSERT INTO orders VALUES ('o1', 'Created', 1), ('o2', 'Created', 1)";
        sql.query(table).await;
        Ok(Arc::new(Self {
            sql,
            times: Mutex::default(),
            active: AtomicUsize::new(0),
            max_active: AtomicUsize::new(0),
            verdicts: Mutex::default(),
        }))
    }

    async fn apply(self: Arc<Self>, change: Change) -> Handled {
        self.times.lock().await.push(Instant::now());
        let active = self.active.fetch_add(1, Relaxed) + 1;
        self.max_active.fetch_max(active, Relaxed);
        sleep(Duration::from_millis(change.takes_ms)).await;
        let update = "UPDATE orders SET state = $2, version = $3 WHERE id = $1";
        let client = &self.sql.client;
        client
            .execute(update, &[&change.order, &change.state, &change.version])
            .await?;
        self.active.fetch_sub(1, Relaxed);
        self.times.lock().await.push(Instant::now());
        Ok(())
    }

    async fn apply_if_next(self: Arc<Self>, change: Change) -> Handled {
        let version = "SELECT version FROM orders WHERE id = $1";
        let version_row = self.sql.client.query_one(version, &[&change.order]).await?;
        let stored_version = version_row.try_get(0)?;
        let state = &change.state;
        let guard_result = guard::expect_next(stored_version, change.version);
        let verdict = match guard_result {
            Ok(()) => format!("accepts {state}"),
            Err(_) => format!("rejects {state} at v{stored_version}"),
        };
        let mut verdicts = self.verdicts.lock().await;
        if !verdicts.contains(&verdict) {
            verdicts.push(verdict);
        }
        drop(verdicts);
        guard_result?;
        self.apply(change).await
    }

    /// Returns the orders' states, and the time from the start of the first handler to the end of the last.
    async fn result(&self) -> String {
        let states = "SELECT string_agg(format('%s %s v%s', id, state, version), ', ' ORDER BY id) FROM orders";
        let states = self.sql.query(states).await;
        let times = self.times.lock().await;
        let first_and_last = times.first().zip(times.last());
        let elapsed = first_and_last.map_or(0, |(first, last)| (*last - *first).as_millis());
        format!("{states} ({elapsed} ms)")
    }
}

pub async fn run_scenario(stage: &Environment) -> Result<[String; 4], Failure> {
    Ok([
        run_naive(stage, "in-parallel", 4).await?,
        run_naive(stage, "one-after-another", 1).await?,
        run_per_key(stage).await?,
        run_with_version_guard(stage).await?,
    ])
}

/// Starts a gateway and enqueues the four events.
async fn site_with_events(stage: &Environment, name: &str) -> Result<Instance, Failure> {
    let site = stage.site(name).await?;
    for step in [PAID_STEP, SHIPPED_STEP] {
        for order in ["o1", "o2"] {
            site.send(&event(order, order, step)).await?;
        }
    }
    Ok(site)
}

/// Receives the four events as one batch and handles `concurrency` of them concurrently.
async fn run_naive(stage: &Environment, name: &str, concurrency: usize) -> Result<String, Failure> {
    let site = site_with_events(stage, name).await?;
    let orders = Orders::new(stage).await?;
    for messages in Queue::for_site(&site).batch().await?.chunks(concurrency) {
        let mut handlers = JoinSet::new();
        for message in messages {
            handlers.spawn(Arc::clone(&orders).apply(serde_json::from_slice(body(message))?));
        }
        handlers.join_all().await.into_iter().collect::<Handled>()?;
    }
    Ok(orders.result().await)
}

async fn run_per_key(stage: &Environment) -> Result<String, Failure> {
    let site = site_with_events(stage, "per-key").await?;
    let orders = Orders::new(stage).await?;
    let shared_orders = Arc::clone(&orders);
    let handler = move |event| {
        let orders = Arc::clone(&shared_orders);
        async move { orders.apply(parse_change(&event)?).await }
    };
    site.consume(handler, async { Ok(()) }).await?;
    Ok(match orders.max_active.load(Relaxed) {
        2 => orders.result().await,
        other => format!("{other} concurrent handlers: {}", orders.result().await),
    })
}

/// Delivers Shipped before Paid. The two events have different ordering keys, because otherwise Paid would wait for
/// Shipped.
async fn run_with_version_guard(stage: &Environment) -> Result<String, Failure> {
    let site = stage.site("guard").await?;
    let orders = Orders::new(stage).await?;
    let shared = Arc::clone(&orders);
    let handler = move |event| {
        let orders = Arc::clone(&shared);
        async move { orders.apply_if_next(parse_change(&event)?).await }
    };
    let provider = async {
        site.send(&event("shipping", "o1", SHIPPED_STEP)).await?;
        until("the guard to check Shipped", async || {
            Ok(!orders.verdicts.lock().await.is_empty())
        })
        .await?;
        site.send(&event("payments", "o1", PAID_STEP)).await?;
        // An empty queue is not enough, because Shipped may be waiting in the backlog.
        until("the guard to accept Shipped", async || {
            let verdicts = orders.verdicts.lock().await;
            Ok(verdicts.iter().any(|verdict| verdict == "accepts Shipped"))
        })
        .await
    };
    site.consume(handler, provider).await?;
    let verdicts = orders.verdicts.lock().await;
    Ok(match verdicts.split_last() {
        Some((last, before)) if last == "accepts Shipped" => {
            format!("{} (then Shipped)", before.join(", "))
        }
        _ => format!("{}, but never accepts Shipped", verdicts.join(", ")),
    })
}

fn parse_change(event: &Webhook) -> Result<Change, hookgate_consumer::Failure> {
    serde_json::from_slice(&event.body)
        .map_err(|error| hookgate_consumer::Failure::Permanent(error.to_string()))
}
