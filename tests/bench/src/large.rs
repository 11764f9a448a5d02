//! Measures the latency of small events beside bursts of 25 MB deliveries, and the gateway's memory during the bursts.

mod burst;
mod spill;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::as_millis;
use crate::decision::{body, body_frame, signature};
use crate::open_loop::{self, Latencies, Load};
use crate::program::{BASE_CONFIG, Program, SOURCE};
use crate::queue::Result;

const MEMORY_BUDGET_MIB: u64 = 256;
/// Small events per second.
const EVENTS_PER_SECOND: u32 = 500;
const SMALL_BODY_BYTES: usize = 2048;
const LOAD_SECONDS: u32 = 60;

/// Runs the benchmark. The payload directory is created in `parent`, or else beside the queue.
pub fn measure(program: &str, parent: Option<&str>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let payload_directory = tempfile::tempdir_in(parent.map_or(directory.path(), Path::new))?;
    let start = |settings: &str| {
        let config = format!(
            "{BASE_CONFIG}server.memory_budget = '{MEMORY_BUDGET_MIB}MiB'\npayloads.directory = '{}'\n{settings}\n[tenants.t]\n{SOURCE}",
            payload_directory.path().display()
        );
        Program::serve(program, directory.path(), &config)
    };
    measure_latency(&start("")?)?;
    spill::measure_rates(&start)
}

fn measure_latency(gateway: &Program) -> Result<()> {
    let bursts = burst::prepare_bursts();
    let load = small_events(gateway, SMALL_BODY_BYTES, LOAD_SECONDS);
    let rss_before = gateway.status_mib("VmRSS:")?;
    let address = load.address;
    let end = Instant::now() + load.duration;
    let sender = std::thread::spawn(move || burst::send_all(address, bursts, end));
    let latencies = open_loop::run(load)?;
    let outcome = sender.join().map_err(|_| "the sender panicked")?;
    print_rounds(&latencies, &outcome.periods);
    let mut statuses = BTreeMap::<String, u32>::new();
    for status in outcome.statuses {
        *statuses.entry(status).or_default() += 1;
    }
    println!("responses to large deliveries: {statuses:?}");
    let peak_mib = gateway.status_mib("VmHWM:")?;
    let growth_mib = peak_mib - rss_before;
    println!(
        "RSS: {rss_before:.0} MiB before, {peak_mib:.0} MiB at peak; growth {growth_mib:.0} MiB, budget {MEMORY_BUDGET_MIB} MiB\n"
    );
    Ok(())
}

fn small_events(gateway: &Program, length: usize, seconds: u32) -> Load {
    let (head, tail) = body_frame(length);
    // The additional second covers the warm-up.
    let numbers = 1..=u64::from(EVENTS_PER_SECOND * (seconds + 1));
    Load {
        address: gateway.addresses[0],
        source: "t/gh".to_owned(),
        rate: EVENTS_PER_SECOND,
        duration: Duration::from_secs(seconds.into()),
        connections: 64,
        body_frame: (head.to_owned(), tail),
        signatures: numbers
            .map(|number| signature(&body(length, number)))
            .collect(),
    }
}

/// Compares each burst with the pause before it. One stall of the disk decides the p99 of a round, so there are several.
fn print_rounds(latencies: &Latencies, bursts: &[Range<Instant>]) {
    println!(
        "| burst of {} | p50 alone | p50 beside | p99 alone | p99 beside | p99 ratio |\n|---|---|---|---|---|---|",
        burst::DELIVERIES_PER_BURST
    );
    let print_row = |name: &str, bursts: &[Range<Instant>]| {
        let pauses: Vec<_> = bursts
            .iter()
            .filter_map(|burst| {
                Some(burst.start.checked_sub(burst::PAUSE_BEFORE_BURST)?..burst.start)
            })
            .collect();
        let latency_sets = [latencies.within(&pauses), latencies.within(bursts)];
        let [p50, p99] = [500, 990].map(|permille| {
            latency_sets
                .each_ref()
                .map(|part| as_millis(part.quantile_permille(permille)))
        });
        println!(
            "| {name} | {:.2} | {:.2} | {:.2} | {:.2} | {:.2} |",
            p50[0],
            p50[1],
            p99[0],
            p99[1],
            p99[1] / p99[0]
        );
    };
    for burst in bursts {
        print_row(
            &format!("{:.1?}", burst.end.duration_since(burst.start)),
            std::slice::from_ref(burst),
        );
    }
    print_row("all", bursts);
    println!(
        "\nsmall events at {EVENTS_PER_SECOND}/s, in ms: {} measured, {} failed",
        latencies.count(),
        latencies.failed
    );
}
