//! Adds a shop as the destination, and kills Hookgate while it delivers the queued events. The shop rejects one order,
//! so that order's key is parked until the shop is fixed and the key is replayed.
//!
//! As every destination should, the shop processes each `Idempotency-Key` only once.

use std::path::Path;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Connection;
use hookgate_tests::sign::now;
use hookgate_tests::worker::Destination;
use serde_json::Value;

use crate::effects::{Count, Keys};
use crate::report::{Report, print_line};
use crate::restart::{POISON_ORDER, POISONED_CUSTOMER};
use crate::site::{self, TOTAL_AS_TEXT, VALID_TOTAL, order};
use crate::{Failure, STEP_TIMEOUT, until, within};

/// Delivers all queued events to the shop, stops Hookgate, and counts how many events the shop processed.
pub async fn show(
    report: &mut Report,
    gateway: Gateway,
    directory: &Path,
) -> Result<Count, Failure> {
    let mut accepted_events = group_by_key(&gateway.events().await?);
    let shop = Destination::default();
    shop.reject_if(reject_text_total);
    let gateway = kill_while_delivering(report, gateway, directory, &shop).await?;

    let key = key_of(POISONED_CUSTOMER);
    print_line(&format!(
        "\nThe shop rejects order {POISON_ORDER} because its total, {TOTAL_AS_TEXT}, is not a number\n  \
         Hookgate parks the order (sets it aside) with all later events of its ordering key, which is the customer"
    ));
    for customer in [POISONED_CUSTOMER, "ben"] {
        let id = format!("{customer}-late");
        let delivery = order(&id, customer, VALID_TOTAL, now());
        let response = Connection::to(gateway.ingress).deliver(&delivery).await?;
        report.row(&format!("a new order from {customer}"), &response, &[202]);
        accepted_events
            .entry(key_of(customer))
            .or_default()
            .push(event_of(&id));
    }
    until_drained(&gateway).await?;
    show_command(directory, "parked list").await?;
    check_parking(report, directory, &shop, &accepted_events).await?;

    print_line("\nFixing the shop so that it accepts such totals, and retrying the parked orders");
    shop.recover();
    show_command(directory, &format!("parked retry --key {key} --wait")).await?;
    report.check(
        "no events remain parked",
        parked_keys(directory).await?.is_empty(),
    );
    gateway.terminate().await?;

    print_line(&format!(
        "\nThe history shows what became of order {POISON_ORDER}"
    ));
    let timeline = show_command(directory, &format!("history show {POISON_ORDER}")).await?;
    report.check(
        "its timeline has the rejection, the parking and the delivery",
        ["total is not a number", "  parked ", "  delivered "]
            .iter()
            .all(|part| timeline.contains(part)),
    );
    Ok(Count::from_effects(&shop.effects(), &accepted_events))
}

/// Rejects an order whose total is not a number. This simulates the shop's bug before it is fixed.
fn reject_text_total(body: &[u8]) -> Option<&'static str> {
    let order: Value = serde_json::from_slice(body).ok()?;
    let is_rejected = order["customer"].is_string() && order["total"].is_string();
    is_rejected.then_some("total is not a number")
}

/// Starts the deliveries, and kills Hookgate at the worst moment: after the shop has processed events but before it has
/// responded. Returns the new process once that has drained the queue.
async fn kill_while_delivering(
    report: &mut Report,
    first: Gateway,
    directory: &Path,
    shop: &Destination,
) -> Result<Gateway, Failure> {
    let calls_before_hang = report.accepted_events / 3;
    shop.hang_after(Some(calls_before_hang));
    print_line("\nAdding the shop to hookgate.toml as a destination, without a restart");
    site::add_shop(directory, &first, shop.listen().await?)?;
    until("the shop to process a third of the events", async || {
        Ok(shop.calls() > calls_before_hang)
    })
    .await?;
    first.kill().await?;
    let effects_before = shop.effects().len();
    shop.hang_after(None);
    print_line(&format!(
        "\nKilling and restarting Hookgate while it delivers the queued events to the shop\n  \
         The shop had processed {effects_before} events at the SIGKILL, but had not yet responded to all of them"
    ));
    let second = site::start(directory).await?;
    until_drained(&second).await?;
    let repeated_calls = shop.calls() - shop.effects().len();
    report.check(
        &format!("the new process repeated requests ({repeated_calls}), and the shop recognized each by its Idempotency-Key"),
        repeated_calls > 0,
    );
    Ok(second)
}

/// Checks that the rejected event and all later events of its key are parked, and that all other events were processed.
async fn check_parking(
    report: &mut Report,
    directory: &Path,
    shop: &Destination,
    accepted_events: &Keys,
) -> Result<(), Failure> {
    let key = key_of(POISONED_CUSTOMER);
    let poison = event_of(POISON_ORDER);
    let mut expected_events = accepted_events.clone();
    let events = expected_events.entry(key.clone()).or_default();
    let position = events.iter().position(|event| *event == poison);
    let waiting_count = events
        .split_off(position.ok_or("the order with the malformed total was not in the queue")?)
        .len();
    let is_parked = match &parked_keys(directory).await?[..] {
        [only] => {
            only["key"] == key && only["first"] == POISON_ORDER && only["events"] == waiting_count
        }
        _ => false,
    };
    report.check(
        &format!(
            "only {POISON_ORDER} and the {} later orders from {POISONED_CUSTOMER} are parked",
            waiting_count - 1
        ),
        is_parked,
    );
    let count = Count::from_effects(&shop.effects(), &expected_events);
    report.check(
        &format!(
            "the other {} ordering keys were not blocked: {} events processed so far",
            expected_events.len() - 1,
            count.effects
        ),
        count.is_exact(),
    );
    Ok(())
}

fn key_of(customer: &str) -> String {
    format!("acme.orders.{customer}")
}

fn event_of(order: &str) -> String {
    format!("/acme/orders {order}")
}

fn group_by_key(events: &[Value]) -> Keys {
    let mut keys = Keys::new();
    for event in events {
        let text = |name: &str| event["attributes"][name].as_str().unwrap_or_default();
        let key = event["group_id"].as_str().unwrap_or_default().to_owned();
        keys.entry(key)
            .or_default()
            .push(format!("{} {}", text("ce-source"), text("ce-id")));
    }
    keys
}

async fn until_drained(gateway: &Gateway) -> Result<(), Failure> {
    until("an empty queue", async || {
        Ok(gateway.events().await?.is_empty())
    })
    .await
}

/// Runs a `hookgate` command. Returns its progress output and its result.
async fn command(directory: &Path, line: &str) -> Result<[String; 2], Failure> {
    let mut program = gateway::command(directory);
    program.args(line.split(' '));
    let pending_output = async { Ok(program.output().await?) };
    let output = within(
        STEP_TIMEOUT,
        &format!("`hookgate {line}` to exit"),
        pending_output,
    )
    .await?;
    let printed =
        [output.stderr, output.stdout].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() {
        Ok(printed)
    } else {
        Err(format!("`hookgate {line}` failed:\n{}", printed.concat().trim_end()).into())
    }
}

/// Runs a `hookgate` command and prints it with its output, as an operator would see it. Returns the output.
async fn show_command(directory: &Path, line: &str) -> Result<String, Failure> {
    print_line(&format!("  $ hookgate {line}"));
    let output = command(directory, line).await?.concat();
    for printed in output.lines() {
        print_line(format!("  {printed}").trim_end());
    }
    Ok(output)
}

/// Returns the parked keys.
async fn parked_keys(directory: &Path) -> Result<Vec<Value>, Failure> {
    let [_, listed] = command(directory, "parked list --json").await?;
    let mut parked_list: Value = serde_json::from_str(&listed)?;
    Ok(serde_json::from_value(parked_list["keys"].take())?)
}
