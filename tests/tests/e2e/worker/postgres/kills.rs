//! Processes payments that are each in the queue 1 to 5 times, with two workers that are killed at random. One worker
//! connects through a transaction pooler. `make chaos` runs these tests with 10,000 payments.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_embedded::Embedded;
use hookgate_interfaces::queue::EventQueue as _;
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};
use serde_json::json;

use super::*;

const KEYS: usize = 100;

/// Returns one copy of the message for payment `n`, whose amount is `n`.
fn message(n: usize, copy: usize) -> Message {
    let context = json!({
        "v": 1, "encoding": "identity", "received_at": 1, "delivery": uuid::Uuid::now_v7(), "generation": 0,
        "plugin": { "name": "hmac", "version": "0.1.0" }, "effect": format!("payment {n}"),
    });
    let attributes = [
        ("ce-id", n.to_string()),
        ("ce-source", "/acme/orders".into()),
        ("ce-type", "hmac.paid".into()),
        ("ce-time", "2026-01-01T00:00:00Z".into()),
        ("hookgate", context.to_string()),
    ];
    let customer = format!("k{}", n % KEYS);
    Message {
        deduplication_id: format!("{n}.{copy}"),
        attributes: attributes.map(|(name, value)| (name.into(), value)).into(),
        body: json!({ "customer": customer, "amount": n })
            .to_string()
            .into(),
        group_id: customer,
    }
}

/// Writes `copies[n]` copies of each payment directly into the queue. A gateway would have deduplicated them.
async fn site_with_queued_copies(copies: &[usize]) -> QueueSite {
    let fill_queue = async |data: &Path| {
        let clock: SharedClock = Arc::new(SystemClock);
        let lease = &Deadline::start(&clock, Duration::from_hours(1));
        let queue = &Embedded::open(data, clock, Duration::ZERO).expect("a queue");
        join_all((0..KEYS).map(|key| async move {
            for n in (key..copies.len()).step_by(KEYS) {
                for copy in 0..copies[n] {
                    queue
                        .send(&message(n, copy), lease)
                        .await
                        .expect("it is taken");
                }
            }
        }))
        .await;
    };
    QueueSite::start_with_data("[queue.embedded]\nmax_receives = 1000\n", fill_queue).await
}

#[tokio::test]
async fn each_payment_is_credited_once_and_in_order_however_often_it_arrives() {
    let server = Postgres::start("", &[]).unwrap();
    let (shop, payments) = deliver_with_kills(&server, "function = 'credit'\ninbox = true").await;
    let balances = (0..KEYS).map(|key| (key..payments).step_by(KEYS).sum::<usize>().to_string());
    let wallets = "SELECT balance FROM wallets ORDER BY substr(customer, 2)::int";
    assert_eq!(
        shop.sql.query(wallets).await,
        balances.collect::<Vec<_>>().join("\n")
    );
    assert_eq!(count_transactions(&shop).await, payments);
}

#[tokio::test]
async fn batches_put_each_payment_into_the_inbox_once_and_in_order() {
    let server = Postgres::start("", &[]).unwrap();
    let (shop, payments) = deliver_with_kills(&server, "").await;
    assert!(count_transactions(&shop).await < payments);
}

/// Returns the number of transactions that have written the inbox's rows.
async fn count_transactions(shop: &Shop) -> usize {
    let query = "SELECT count(DISTINCT xmin::text) FROM hookgate.webhook_events";
    shop.sql.query(query).await.parse().expect("a number")
}

/// Checks that a destination with `options` gets each payment once and in order. Also returns the number of payments.
#[allow(clippy::print_stdout, reason = "the figures of `make chaos`")]
async fn deliver_with_kills(server: &Postgres, options: &str) -> (Shop, usize) {
    let payments: usize = std::env::var("CHAOS_PAYMENTS").map_or(1_000, |n| n.parse().unwrap());
    let mut random = fastrand::Rng::with_seed(1);
    let copies: Vec<_> = (0..payments).map(|_| random.usize(1..=5)).collect();
    let messages: usize = copies.iter().sum();
    let shop = Shop::at(server, site_with_queued_copies(&copies).await).await;
    let pooler = server.pooler().unwrap();
    let queue = shop.consumed.consumer();
    let remaining_messages = async || {
        let (waiting, in_flight) = queue.depth().await;
        waiting + in_flight
    };
    assert_eq!(remaining_messages().await, messages);
    shop.edit("# database", "database");
    shop.edit("function = \"credit\"", options);
    shop.edit(&shop.sql.url, "env:DATABASE_URL");
    shop.edit("listen = ", "listen = '127.0.0.1:0' # ");
    let urls = [shop.sql.url.clone(), pooler.url(&shop.sql.name)];
    let start = async |n: usize| {
        Worker::start(shop.path(), &[("DATABASE_URL", &urls[n])])
            .await
            .unwrap()
    };
    let mut workers = [start(0).await, start(1).await];
    let mut kill_count = 0;
    while remaining_messages().await > 0 {
        let target_depth = remaining_messages()
            .await
            .saturating_sub(random.usize(1..messages / 10));
        until_zero("messages before the next kill", || async {
            remaining_messages().await.saturating_sub(target_depth)
        })
        .await;
        let victim = random.usize(..2);
        workers[victim]
            .signal(rustix::process::Signal::KILL)
            .unwrap();
        (workers[victim], kill_count) = (start(victim).await, kill_count + 1);
    }

    let counts = shop.sql.query(
        "SELECT count(*), count(DISTINCT id), count(*) FILTER (WHERE id::int < before)
         FROM (SELECT id, lag(id::int) OVER (PARTITION BY key ORDER BY position) before FROM hookgate.webhook_events) events",
    );
    let counts: Vec<usize> = counts
        .await
        .split('|')
        .map(|n| n.parse().unwrap())
        .collect();
    let effect_count = counts[0];
    let missing_count = payments - counts[1];
    let duplicate_count = counts[0] - counts[1];
    setup::report(&format!(
        "effects {effect_count} {missing_count} {duplicate_count} {}",
        counts[2]
    ));
    assert_eq!(counts, [payments, payments, 0]);
    let skipped_repeats = shop
        .sql
        .query("SELECT sum(repeats) FROM hookgate.processed_events")
        .await;
    let repeats_from_kills = skipped_repeats.parse::<usize>().unwrap() + payments - messages;
    println!(
        "{payments} payments in {messages} messages, {kill_count} kills: {skipped_repeats} skipped, {repeats_from_kills} of them after kills"
    );
    assert!(repeats_from_kills > 0);
    assert!(
        pooler
            .log()
            .iter()
            .any(|line| line.contains("login attempt"))
    );
    assert!(!shop.log().contains("an attempt failed"), "{}", shop.log());
    expect_no_errors(server, &shop).await;
    (shop, payments)
}

async fn expect_no_errors(server: &Postgres, shop: &Shop) {
    // Cause a constraint violation deliberately. Once it appears in the server log, all earlier entries are there too,
    // and violations are known to be logged.
    let violation = "INSERT INTO wallets VALUES ('twice', 0), ('twice', 0)";
    shop.sql
        .client
        .batch_execute(violation)
        .await
        .expect_err("a duplicate key");
    let log = std::cell::RefCell::new(Vec::new());
    until("the log is read", || async {
        log.borrow_mut().extend(server.log());
        log.borrow().iter().any(|line| line.contains(violation))
    })
    .await;
    let errors: Vec<_> = log
        .take()
        .into_iter()
        .filter(|line| line.contains("ERROR"))
        .collect();
    assert!(
        matches!(&errors[..], [own] if own.contains("wallets_pkey")),
        "{errors:?}"
    );
}
