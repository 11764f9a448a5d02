//! Scenario: among the events of five customers, there is one that the handler always rejects.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use hookgate_tests::gateway;
use hookgate_tests::wait::{Failure, until};
use hookgate_tests::worker::{self, Destination, Worker};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::naive::{Queue, body};
use crate::stage::{Environment, Instance, with_consumer};
use crate::table::Row;

pub const ROW: Row<4> = Row {
    title: "An event that always fails",
    setting: "Five customers each send one event per round, for four rounds. The handler rejects the event ann-2 until the handler is\n\
        fixed. The lag is the number of unacknowledged events after each round. Each customer is an ordering key, and parking a\n\
        key sets its events aside until they are replayed.",
    approaches: [
        (
            "naive: one partition, retry forever",
            "the lag grows (without limit)",
        ),
        ("correct: the worker parks the key", "other keys continue"),
        ("correct: the parked key's events", "are held"),
        ("correct: fix the handler and replay", "delivered in order"),
    ],
};

const WORKER_FILE: &str = "separate.toml";
const CUSTOMERS: [&str; 5] = ["ann", "ben", "cat", "dan", "eve"];
const ROUNDS: [usize; 4] = [1, 2, 3, 4];
const POISON_EVENT_ID: &str = "ann-2";

fn reject_poison(body: &[u8]) -> Option<&'static str> {
    let event: Value = serde_json::from_slice(body).ok()?;
    (event["id"] == POISON_EVENT_ID).then_some("the total is not a number")
}

/// Sends the rounds of events, with one ordering key per customer or with `one_key` for all. Returns the consumer lag
/// after each round, measured once `settled` completes.
async fn send_rounds(
    site: &Instance,
    one_key: Option<&str>,
    settled: impl AsyncFn() -> Result<(), Failure>,
) -> Result<Vec<usize>, Failure> {
    let mut lags = Vec::new();
    for round in ROUNDS {
        for customer in CUSTOMERS {
            let id = format!("{customer}-{round}");
            let key = one_key.unwrap_or(customer);
            site.send(&json!({"id": id, "key": key})).await?;
        }
        settled().await?;
        lags.push(site.lag().await?);
    }
    Ok(lags)
}

pub async fn run_scenario(stage: &Environment) -> Result<[String; 4], Failure> {
    let naive = run_naive(stage).await?;

    let site = stage.site("parking").await?;
    let shop = Destination::default();
    shop.reject_if(reject_poison);
    let config = format!(
        "{}\
         destinations.shop = {{ url = 'http://{}/', secrets = ['file:../secret'], allow_private = true }}\n\
         routes = [{{ to = ['shop'] }}]\n",
        worker::listener_config(site.gateway.queue.ok_or("no queue")?, "file:../secret"),
        shop.listen().await?
    );
    std::fs::write(site.directory.join(WORKER_FILE), config)?;
    let _worker = Worker::start_with(&site.directory, &["--config", WORKER_FILE], &[]).await?;
    let lags = send_rounds(&site, None, async || site.until_drained().await).await?;
    let has_all_effects = |customer: &&str| delivered_rounds(&shop, customer) == ROUNDS;
    let other_keys_result = if CUSTOMERS[1..].iter().all(has_all_effects) {
        format!("other keys continue (lag {})", join_numbers(&lags))
    } else {
        format!(
            "other keys are missing events; delivered: {:?}",
            shop.accepted_events()
        )
    };

    let parked: Value =
        serde_json::from_slice(&run_command(&site, &["parked", "list", "--json"]).await?)?;
    let parked = &parked["keys"][0];
    let poisoned_key_effects = delivered_rounds(&shop, "ann");
    let poisoned_key_result = if parked["first"] == POISON_EVENT_ID && poisoned_key_effects == [1] {
        format!(
            "are held ({} events, from {POISON_EVENT_ID})",
            parked["events"]
        )
    } else {
        format!("delivered: {poisoned_key_effects:?}; parked: {parked}")
    };

    shop.recover();
    run_command(
        &site,
        &["parked", "retry", "--wait", "--key", "acme.shop.ann"],
    )
    .await?;
    let replayed = match delivered_rounds(&shop, "ann") {
        all if all == ROUNDS => format!("delivered in order (ann-{})", join_numbers(&all)),
        all => format!("delivered in the order {all:?}"),
    };
    Ok([naive, other_keys_result, poisoned_key_result, replayed])
}

/// Consumes a single message group in order, like a log partition, and retries a failing event forever.
async fn run_naive(stage: &Environment) -> Result<String, Failure> {
    let site = stage.site("partition").await?;
    let rejections = AtomicUsize::new(0);
    let queue = Queue::for_site(&site);
    let consumer = async {
        loop {
            for message in queue.batch().await? {
                while reject_poison(body(&message)).is_some() {
                    rejections.fetch_add(1, Relaxed);
                    sleep(Duration::from_millis(10)).await;
                }
                queue.acknowledge(message).await?;
            }
        }
    };
    let until_settled = async || {
        let rejection_limit = rejections.load(Relaxed) + 20;
        until("an empty queue, or 20 more rejections", async || {
            Ok(site.lag().await? == 0 || rejections.load(Relaxed) >= rejection_limit)
        })
        .await
    };
    let lags = with_consumer(
        consumer,
        send_rounds(&site, Some("partition"), until_settled),
    )
    .await?;
    Ok(if lags.is_sorted_by(|before, after| before < after) {
        format!("the lag grows ({})", join_numbers(&lags))
    } else {
        format!("the lag is {lags:?}")
    })
}

/// Returns the round numbers of a customer's events that reached the shop, in order of arrival.
fn delivered_rounds(shop: &Destination, customer: &str) -> Vec<usize> {
    let event_prefix = format!("/acme/shop {customer}-");
    let parse_round = |event: &String| event.strip_prefix(&event_prefix)?.parse().ok();
    shop.accepted_events()
        .iter()
        .filter_map(parse_round)
        .collect()
}

fn join_numbers(numbers: &[usize]) -> String {
    let numbers: Vec<_> = numbers.iter().map(usize::to_string).collect();
    numbers.join(", ")
}

/// Runs a command with the worker's configuration, and returns its output.
async fn run_command(site: &Instance, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
    let mut command = gateway::command(&site.directory);
    let output = command
        .args(arguments)
        .args(["--config", WORKER_FILE])
        .output()
        .await?;
    if !output.status.success() {
        let printed = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`hookgate {}` failed: {printed}", arguments.join(" ")).into());
    }
    Ok(output.stdout)
}
