//! Compares durable appends to the embedded database's log with those of three libraries, and prints Markdown.
//!
//! One thread writes batches and waits for each sync, like the gateway's writer. `TMPDIR` selects the disk.

// The storage module imports its fail points from a crate of this name.
extern crate self as hookgate_interfaces;

mod writers;

// The storage module is private to its crate, so its sources are compiled here.
#[path = "../../../../crates/storage/embedded/src"]
#[allow(dead_code, reason = "only appends are measured")]
mod embedded {
    pub mod storage;
}

/// The fail points that the storage module refers to. They do nothing, as in a release build of the gateway.
mod failpoint {
    pub const BEFORE_CHECKPOINT: &str = "";
    pub const BEFORE_RECLAIM: &str = "";
    pub fn here(_: &str) {}
}

use std::time::{Duration, Instant};

use embedded::storage;
use writers::{Message, OpenWriter, SEQUENCE_BYTES, WRITERS};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const ROUNDS: usize = 7;
const MESSAGE_BYTES: usize = 2048;

/// The messages per commit, and the commits per round. The larger batches write 200 MiB, which is more than any
/// library buffers.
const WORKLOADS: [(usize, usize); 3] = [(1, 6400), (16, 6400), (128, 800)];

struct Round {
    messages_per_second: f64,
    commit_p99: Duration,
}

fn measure(open: OpenWriter, batch_size: usize, commits: usize) -> Result<Round> {
    let directory = tempfile::tempdir()?;
    let mut commit = open(directory.path())?;
    let mut random = fastrand::Rng::with_seed(1);
    let mut batch = vec![Message::new(); batch_size];
    for message in &mut batch {
        message.value.resize_with(MESSAGE_BYTES, || random.u8(..));
    }
    let mut sequence = 0_u64;
    let mut latencies = Vec::with_capacity(commits);
    // Otherwise this round would pay for deleting the files of the previous one.
    rustix::fs::sync();
    for _ in 0..commits {
        for message in &mut batch {
            sequence += 1;
            message.value[..SEQUENCE_BYTES].copy_from_slice(&sequence.to_be_bytes());
        }
        let started = Instant::now();
        commit(&batch)?;
        latencies.push(started.elapsed());
    }
    latencies.sort_unstable();
    Ok(Round {
        messages_per_second: sequence as f64 / latencies.iter().sum::<Duration>().as_secs_f64(),
        commit_p99: latencies[commits * 99 / 100],
    })
}

fn print_row(batch_size: usize, name: &str, mut rounds: Vec<Round>) {
    rounds.sort_by(|a, b| a.messages_per_second.total_cmp(&b.messages_per_second));
    let [lowest, median, highest] =
        [0, ROUNDS / 2, ROUNDS - 1].map(|index| rounds[index].messages_per_second);
    rounds.sort_by_key(|round| round.commit_p99);
    let p99 = rounds[ROUNDS / 2].commit_p99;
    println!("| {batch_size} | {name} | {median:.0} | {lowest:.0} to {highest:.0} | {p99:.2?} |");
}

fn main() -> Result<()> {
    println!("Messages of {MESSAGE_BYTES} bytes, medians of {ROUNDS} rounds\n");
    println!("| Messages per sync | Log | Messages/s | Range | p99 of a commit |");
    println!("|---|---|---|---|---|");
    for (batch_size, commits) in WORKLOADS {
        let mut results = WRITERS.map(|_| Vec::new());
        for round in 1..=ROUNDS {
            eprintln!("bench: batches of {batch_size}, round {round} of {ROUNDS}");
            // Each round starts with a different writer.
            for turn in 0..WRITERS.len() {
                let index = (round + turn) % WRITERS.len();
                results[index].push(measure(WRITERS[index].1, batch_size, commits)?);
            }
        }
        for ((name, _), rounds) in WRITERS.iter().zip(results) {
            print_row(batch_size, name, rounds);
        }
    }
    Ok(())
}
