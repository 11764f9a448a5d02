//! Compares the rates at which events are enqueued directly, spilled, and drained from the spill.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::open_loop::{connect, send_is_accepted};
use crate::program::{Program, github_event};
use crate::queue::Result;

/// The number of ordering keys, each of which has its own connection.
const KEYS: u32 = 32;
const EVENTS: u32 = 200 * KEYS;
const DRAIN_TIMEOUT: Duration = Duration::from_mins(2);

/// Prints the rates. `start` starts the gateway with additional settings.
#[tokio::main(flavor = "current_thread")]
pub async fn measure_rates(start: &dyn Fn(&str) -> Result<Program>) -> Result<()> {
    println!("| {KEYS} keys | events/s |\n|---|---|");
    let direct_time = send(&start("")?, 0).await?;
    print_row("enqueued directly", EVENTS, direct_time);

    // The rate limit spills every event but the first.
    let spill_time = send(&start("limits.rate = '1/h'")?, EVENTS).await?;
    print_row("spilled", EVENTS, spill_time);

    let gateway = start("")?;
    let drained = async || gateway.metric("hookgate_spill_drained_total").await;
    let remaining_events = u64::from(EVENTS - 1).saturating_sub(drained().await?);
    let started = Instant::now();
    while drained().await? < u64::from(EVENTS - 1) {
        if started.elapsed() > DRAIN_TIMEOUT {
            return Err("the spill was not drained".into());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    print_row(
        "drained",
        u32::try_from(remaining_events)?,
        started.elapsed(),
    );
    Ok(())
}

fn print_row(name: &str, events: u32, elapsed: Duration) {
    println!(
        "| {name} | {:.0} |",
        f64::from(events) / elapsed.as_secs_f64()
    );
}

/// Sends the events, numbered from `first` within each key, and returns the elapsed time.
async fn send(gateway: &Program, first: u32) -> Result<Duration> {
    let started = Instant::now();
    let mut senders = JoinSet::new();
    for key in 0..KEYS {
        let mut connection = connect(gateway.addresses[0]).await?;
        senders.spawn(async move {
            for n in first..first + EVENTS / KEYS {
                if !send_is_accepted(&mut connection, github_event("t", key, n)).await {
                    return false;
                }
            }
            true
        });
    }
    if senders.join_all().await.contains(&false) {
        Err("an event was rejected".into())
    } else {
        Ok(started.elapsed())
    }
}
