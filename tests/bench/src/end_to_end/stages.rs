//! Divides the CPU time of an event into stages, with the configuration that `hookgate init` writes.
//!
//! `perf` samples the call stacks, which needs a build with frame pointers. A sample includes the kernel's work, and belongs
//! to the stage of its innermost function that any stage names.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::{PACED_RATE, SECOND, SIGNED_EVENT_COUNT, Server, Work};
use crate::provider::{CONNECTIONS, Events};
use crate::queue::Result;
use crate::report::{self, Table, to_f64};

/// Each stage, with parts of the names of its functions.
const STAGES: [(&str, &[&str]); 10] = [
    ("plugin", &["hookgate_plugin_host::", "wasmtime"]),
    (
        "ingest",
        &["hookgate_ingest::", "hookgate_interfaces::identity"],
    ),
    ("embedded database", &["hookgate_embedded::"]),
    ("parking store", &["hookgate_parking::"]),
    ("history", &["hookgate_history::"]),
    ("engine", &["hookgate_engine::", "hookgate_service::worker"]),
    (
        "HTTP client and signing",
        &[
            "hookgate_destinations::",
            "hookgate_net::",
            "hyper::client",
            "hyper_util::client",
        ],
    ),
    ("HTTP server", &["hookgate_listeners::", "hyper::server"]),
    (
        "runtime",
        &["tokio::runtime::scheduler::multi_thread::worker::Context::run"],
    ),
    ("other", &[]),
];

fn stage_of(function: &str) -> Option<usize> {
    // Waking a task is part of the stage that wakes it, so only the scheduler's own loop counts as the runtime.
    let matches_any = |names: &[&str]| names.iter().any(|name| function.contains(name));
    STAGES.iter().position(|(_, names)| matches_any(names))
}

/// Returns the number of samples of each stage. `stacks` has a function on each line, and an empty line after each stack.
fn count_samples(stacks: impl Iterator<Item = String>) -> [u64; STAGES.len()] {
    let mut samples_per_stage = [0; STAGES.len()];
    let mut stage = None;
    let mut is_in_stack = false;
    for line in stacks.chain([String::new()]) {
        if !line.trim().is_empty() {
            is_in_stack = true;
            stage = stage.or_else(|| stage_of(&line));
        } else if std::mem::take(&mut is_in_stack) {
            samples_per_stage[stage.take().unwrap_or(STAGES.len() - 1)] += 1;
        }
    }
    samples_per_stage
}

/// Prints the stages, and leaves the samples in the file `output`.
#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, output: &str, is_paced: bool) -> Result<()> {
    let events = Events::sign(SIGNED_EVENT_COUNT, 100);
    let mut deployment = Server::Initialized(program)
        .start(&events, Work::Deliver)
        .await?;
    let provider = &mut deployment.provider;
    let mut perf = Command::new("perf")
        .args([
            "record", "--quiet", "-g", "--freq", "2000", "--output", output, "--pid",
        ])
        .arg(deployment.program.process.id().to_string())
        .spawn()
        .map_err(|error| format!("perf cannot be started: {error}"))?;
    tokio::time::sleep(SECOND).await;
    let cpu_before = deployment.program.cpu_time()?;
    if is_paced {
        let application = &deployment.application;
        application
            .latencies(provider, PACED_RATE, 8 * SECOND)
            .await?;
    } else {
        provider
            .closed_loop(CONNECTIONS, 5 * SECOND, events.count())
            .await?;
    }
    deployment.application.wait_for(provider).await?;
    let cpu = deployment.program.cpu_time()?.saturating_sub(cpu_before);
    kill_process(Pid::from_child(&perf), Signal::INT)?;
    perf.wait()?;

    let mut script = Command::new("perf")
        .args([
            "script",
            "--fields",
            "ip,sym",
            "--no-inline",
            "--input",
            output,
        ])
        .stdout(Stdio::piped())
        .spawn()?;
    let stacks = BufReader::new(script.stdout.take().ok_or("no output")?);
    let counts = count_samples(stacks.lines().map_while(std::io::Result::ok));
    let total = to_f64(counts.iter().sum());
    if !script.wait()?.success() || total == 0.0 {
        return Err("perf has recorded no samples; see `sysctl kernel.perf_event_paranoid`".into());
    }
    let per_event = cpu.as_secs_f64() * 1e6 / f64::from(provider.sent);
    let mut table = Table::new("stage", ["CPU us per event", "percent"]);
    for ((name, _), count) in STAGES.iter().zip(counts) {
        let share = to_f64(count) / total;
        table.push(*name, [per_event * share, 100.0 * share]);
    }
    table.push("total", [per_event, 100.0]);
    println!(
        "{}, {} events\n\n{table}",
        report::describe_machine(),
        provider.sent
    );
    Ok(())
}
