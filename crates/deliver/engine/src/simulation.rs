//! A deterministic simulation of one to three workers. It runs the real engine on a paused clock.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`scenario`] | Turns a seed into a list of events, faults and commands |
//! | [`cases`] | Scenarios that need more events than a seed has |
//! | [`routes`] | The route tables, and their meaning independently of the engine |
//! | [`fleet`] | Runs a scenario, and then repairs everything |
//! | [`worker`] | Assembles one worker from the simulated parts |
//! | [`link`] | A process's connection to those parts, which can be slow, faulty, suspended or cut |
//! | [`queue`], [`services`] | The FIFO queue, and the destinations, payloads and history |
//! | [`trace`] | Everything that can be observed from outside the workers |
//! | [`debts`], [`arrivals`] | Check the trace: nothing is lost; order, repeats and delays |
//!
//! `SIMULATION_SEEDS=FIRST..END` selects other seeds. A single seed, as in `SIMULATION_SEEDS=7`, prints its whole trace.

mod arrivals;
mod cases;
mod debts;
mod fleet;
mod link;
mod queue;
mod routes;
mod scenario;
mod services;
mod trace;
mod worker;

use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use scenario::Scenario;
use trace::{Observation, Violation};

const DEFAULT_SEEDS: Range<u64> = 0..500;

/// Seeds with rare races. A change of the scenario generator, or of the engine's timing, gives a seed another scenario.
const RARE_SEEDS: [u64; 8] = [
    // An entry is handed over and back after a worker has read it.
    179_913_484_701_337,
    179_913_484_701_452,
    179_913_484_711_521,
    // A copy of an event is parked or handed over while an operator drops the event.
    179_913_484_702_757,
    179_913_484_716_973,
    // A parked event is redelivered after an interrupted retry has delivered it.
    179_913_484_709_894,
    // The clock is set back before a move to another queue.
    179_913_484_711_122,
    179_913_484_717_881,
];

/// The number of failures after which a thread tries no further seed.
const MAX_FAILURES: usize = 10;

/// The number of lines of a failure's trace.
const SHORT_TRACE_LINES: usize = 60;

fn simulate(scenario: &Scenario) -> Vec<Observation> {
    fastrand::seed(scenario.seed);
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(Box::pin(fleet::run(scenario)))
}

/// Returns the report of a seed that fails.
fn failure_report(seed: u64, is_verbose: bool) -> Option<String> {
    let scenario = Scenario::new(seed);
    let Ok(trace) = std::panic::catch_unwind(|| simulate(&scenario)) else {
        return Some(format!("seed {seed}: the simulation panicked"));
    };
    if is_verbose {
        for observation in &trace {
            println!("{observation}");
        }
    }
    let Violation { event, problem } = debts::check(&scenario, &trace)
        .and_then(|()| arrivals::check(&scenario, &trace))
        .err()?;
    let lines: Vec<_> = trace
        .iter()
        .filter(|seen| seen.fact.event().is_none_or(|other| Some(other) == event))
        .take(SHORT_TRACE_LINES)
        .map(ToString::to_string)
        .collect();
    Some(format!(
        "seed {seed}: {problem}\n{:?}\n{:?}\n{}",
        scenario.setup,
        event.map(|event| scenario.events[event]),
        lines.join("\n")
    ))
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("SIMULATION_SEEDS") else {
        return DEFAULT_SEEDS;
    };
    let number = |text: &str| text.trim().parse().expect("a seed, or FIRST..END");
    match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    }
}

#[test]
fn every_accepted_event_is_accounted_for() {
    let seeds = seeds();
    assert!(!seeds.is_empty(), "no seed is selected");
    let next_seed = AtomicU64::new(seeds.start);
    let search_for_failures = || {
        std::iter::repeat_with(|| next_seed.fetch_add(1, Relaxed))
            .take_while(|seed| seeds.contains(seed))
            .inspect(|seed| {
                if seed % 1000 == 0 {
                    println!("simulating seed {seed} of {seeds:?}");
                }
            })
            .filter_map(|seed| failure_report(seed, seeds.end == seeds.start + 1))
            .take(MAX_FAILURES)
            .collect::<Vec<_>>()
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let failures: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores)
            .map(|_| scope.spawn(search_for_failures))
            .collect();
        let results = threads.into_iter().map(|thread| thread.join().unwrap());
        results.flatten().collect()
    });
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}

#[test]
fn every_event_is_accounted_for_after_rare_races() {
    let reports = RARE_SEEDS.map(|seed| failure_report(seed, false));
    let failures: Vec<_> = reports.into_iter().flatten().collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}

#[test]
fn a_seed_gives_the_same_trace_twice() {
    for scenario in seeds().step_by(20).map(Scenario::new) {
        let is_same = simulate(&scenario) == simulate(&scenario);
        assert!(is_same, "seed {}", scenario.seed);
    }
}
