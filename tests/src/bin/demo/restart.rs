//! Kills and restarts Hookgate while providers deliver and retry, and then compares the queue with the events that got
//! a 2xx. No destination is configured yet, so every event stays in the queue.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::path::Path;

use hookgate_tests::gateway::{Gateway, provider_id};
use hookgate_tests::provider::Connection;
use hookgate_tests::sign::now;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::report::{Report, print_line};
use crate::site::{self, TOTAL_AS_TEXT, VALID_TOTAL, order};
use crate::{Failure, until};

/// The customers. Each has its own simulated provider and its own ordering key.
const CUSTOMERS: [&str; 8] = ["ann", "ben", "cat", "dan", "eve", "fay", "gus", "hal"];
const ORDERS_PER_CUSTOMER: usize = 40;

/// The id of the order whose total is malformed; `POISONED_CUSTOMER` is its customer. Its signature is valid, so the gateway
/// accepts it.
pub const POISON_ORDER: &str = "ann-13";
pub const POISONED_CUSTOMER: &str = "ann";

/// The combined progress of all providers.
#[derive(Default)]
struct Progress {
    accepted_events: usize,
    retries: usize,
}

/// Runs this part of the demo and returns the restarted gateway.
pub async fn show(
    report: &mut Report,
    gateway: Gateway,
    directory: &Path,
) -> Result<Gateway, Failure> {
    let ingress = watch::Sender::new(gateway.ingress);
    let (progress, mut seen) = watch::channel(Progress::default());
    let mut providers = JoinSet::new();
    for customer in CUSTOMERS {
        providers.spawn(deliver_orders(
            customer,
            ingress.subscribe(),
            progress.clone(),
        ));
    }
    drop(progress);
    let total = CUSTOMERS.len() * ORDERS_PER_CUSTOMER;
    let accepted_before = seen
        .wait_for(|seen| seen.accepted_events >= total / 3)
        .await;
    let accepted_before = accepted_before
        .map_err(|_| "the gateway stopped accepting orders before it was killed")?
        .accepted_events;
    gateway.kill().await?;
    let gateway = site::start(directory).await?;
    ingress.send_replace(gateway.ingress);
    let sent: Result<Vec<_>, _> = providers.join_all().await.into_iter().collect();
    let sent = sent?;
    report.deliveries += total;
    report.accepted_events += total;
    print_line(&format!(
        "\nKilling and restarting Hookgate while {} customers send {total} orders\n  \
         {accepted_before} orders were accepted before the SIGKILL and {} after it; the senders retried {} times",
        CUSTOMERS.len(),
        total - accepted_before,
        seen.borrow().retries
    ));
    show_queue(report, &gateway, &sent).await?;
    Ok(gateway)
}

/// Delivers a customer's orders, retrying each until a complete 2xx response arrives. Returns their ids.
async fn deliver_orders(
    customer: &str,
    ingress: watch::Receiver<SocketAddr>,
    progress: watch::Sender<Progress>,
) -> Result<Vec<String>, Failure> {
    let ids: Vec<_> = (1..=ORDERS_PER_CUSTOMER)
        .map(|n| format!("{customer}-{n}"))
        .collect();
    for id in &ids {
        let total = if id == POISON_ORDER {
            TOTAL_AS_TEXT
        } else {
            VALID_TOTAL
        };
        let delivery = order(id, customer, total, now());
        let ingress = ingress.clone();
        let progress = progress.clone();
        until(&format!("a 2xx response to {id}"), async move || {
            let address = *ingress.borrow();
            let response = Connection::to(address).deliver(&delivery).await;
            let is_success = response.is_ok_and(|response| response.is_success());
            progress.send_modify(|counts| {
                if is_success {
                    counts.accepted_events += 1;
                } else {
                    counts.retries += 1;
                }
            });
            Ok(is_success)
        })
        .await?;
    }
    Ok(ids)
}

async fn show_queue(
    report: &mut Report,
    gateway: &Gateway,
    restart: &[Vec<String>],
) -> Result<(), Failure> {
    let events = gateway.events().await?;
    let attribute = |event: &Value, name: &str| {
        event["attributes"][name]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let mut by_source: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut occurrences: HashMap<(String, String), usize> = HashMap::new();
    for event in &events {
        let source = attribute(event, "ce-source");
        let id = provider_id(&event["attributes"]);
        *occurrences.entry((source.clone(), id.clone())).or_default() += 1;
        by_source.entry(source).or_default().push(id);
    }
    print_line(&format!(
        "  {:<28} {:>8}  first and last event",
        "source", "queued"
    ));
    let published = by_source
        .range("/published".to_owned()..)
        .map(|(_, ids)| ids.len())
        .sum::<usize>();
    for (source, ids) in by_source
        .iter()
        .filter(|(source, _)| !source.starts_with("/published"))
    {
        let first_id = &ids[0];
        let last_id = &ids[ids.len() - 1];
        print_line(&format!(
            "  {source:<28} {:>8}  {first_id:.24} .. {last_id:.24}",
            ids.len()
        ));
    }
    print_line(&format!(
        "  {:<28} {published:>8}",
        "/published/* (the examples)"
    ));
    report.check(
        "no event is in the queue more than once",
        occurrences.values().all(|count| *count == 1),
    );
    report.check(
        &format!(
            "the queue holds as many events as the gateway accepted ({})",
            report.accepted_events
        ),
        events.len() == report.accepted_events,
    );
    let orders = by_source.get("/acme/orders").cloned().unwrap_or_default();
    let in_order = restart
        .iter()
        .all(|sent| orders.iter().filter(|id| sent.contains(id)).eq(sent));
    report.check(
        "each customer's events are queued in the order in which they were accepted",
        in_order,
    );
    Ok(())
}
