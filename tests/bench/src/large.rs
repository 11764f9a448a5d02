//! Measures the latency of small events beside bursts of 25 MB deliveries, and the gateway's memory during the bursts.

#![allow(clippy::print_stdout, reason = "a program for people")]

mod burst;
mod spill;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::decision::{around, body, signature};
use crate::ms;
use crate::open_loop::{self, Latencies, Load};
use crate::program::{HEAD, Program, SOURCE};
use crate::queue::Result;

const BUDGET_MIB: u64 = 256;
/// Small events per second.
const RATE: u32 = 500;
const SMALL_LENGTH: usize = 2048;
const SECONDS_ALONE: u32 = 6;
const SECONDS_BESIDE: u32 = 14;

/// Runs the benchmark. The payload directory is created in `parent`, or else beside the queue.
pub fn measure(program: &str, parent: Option<&str>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let payloads = tempfile::tempdir_in(parent.map_or(directory.path(), Path::new))?;
    let start = |settings: &str| {
        let config = format!(
            "{HEAD}server.memory_budget = '{BUDGET_MIB}MiB'\npayloads.directory = '{}'\n{settings}\n[tenants.t]\n{SOURCE}",
            payloads.path().display()
        );
        Program::start(
            program,
            "serve",
            &directory.path().join("hookgate.toml"),
            &config,
        )
    };
    latency(&start("")?)?;
    spill::rates(&start)
}

fn latency(gateway: &Program) -> Result<()> {
    let bursts = burst::prepare();
    let alone = open_loop::run(small_events(gateway, SMALL_LENGTH, SECONDS_ALONE))?;
    // Another length makes these events distinct from the earlier ones.
    let load = small_events(gateway, SMALL_LENGTH + 1, SECONDS_BESIDE);
    let before = memory_mib(gateway, "VmRSS:")?;
    let (address, end) = (load.address, Instant::now() + load.lasts);
    let sender = std::thread::spawn(move || burst::send_all(address, bursts, end));
    let mut beside = open_loop::run(load)?;
    let outcome = sender.join().map_err(|_| "the sender panicked")?;
    beside.retain_within(&outcome.periods);

    println!(
        "| small events at {RATE}/s | samples | p50 ms | p99 ms | failed |\n|---|---|---|---|---|"
    );
    print_row("alone", &alone);
    print_row("during a burst", &beside);
    println!(
        "\np99 ratio: {:.2}",
        ms(beside.permille(990)) / ms(alone.permille(990))
    );
    let mut statuses = BTreeMap::<String, u32>::new();
    for status in outcome.statuses {
        *statuses.entry(status).or_default() += 1;
    }
    println!("responses to large deliveries: {statuses:?}");
    for period in outcome.periods {
        let elapsed = period.end.duration_since(period.start);
        println!("burst of {} deliveries: {elapsed:.2?}", burst::DELIVERIES);
    }
    let peak = memory_mib(gateway, "VmHWM:")?;
    let growth = peak.saturating_sub(before);
    println!(
        "RSS: {before} MiB before, {peak} MiB at peak; growth {growth} MiB, budget {BUDGET_MIB} MiB\n"
    );
    Ok(())
}

fn small_events(gateway: &Program, length: usize, seconds: u32) -> Load {
    let (head, tail) = around(length);
    // The additional second covers the warm-up.
    let numbers = 1..=u64::from(RATE * (seconds + 1));
    Load {
        address: gateway.addresses[0],
        source: "t/gh".to_owned(),
        rate: RATE,
        lasts: Duration::from_secs(seconds.into()),
        connections: 64,
        around: (head.to_owned(), tail),
        signatures: numbers
            .map(|number| signature(&body(length, number)))
            .collect(),
    }
}

fn print_row(name: &str, latencies: &Latencies) {
    let [p50, p99] = [500, 990].map(|of_1000| ms(latencies.permille(of_1000)));
    let (count, failed) = (latencies.count(), latencies.failed);
    println!("| {name} | {count} | {p50:.2} | {p99:.2} | {failed} |");
}

fn memory_mib(gateway: &Program, field: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", gateway.process.id()))?;
    let mut words = status.split_whitespace().skip_while(|word| *word != field);
    Ok(words.nth(1).ok_or("no such field")?.parse::<u64>()? / 1024)
}
