//! Kills the gateway before, during and after commits, in the middle of responses, and at random times, while providers
//! deliver and retry. Every event that got a 2xx must survive.
//!
//! Each run is determined by one seed. `CHAOS_SEEDS=300 CHAOS_FROM=1000` selects other seeds than the default ones.
//! SIGKILL discards the process's memory but not the kernel's page cache, so these tests do not prove that syncs reach
//! the disk.

mod check;
mod plan;
mod provider;

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use check::Message;
use hookgate_tests::gateway::{self, Gateway};
use plan::{Crash, FAIL_POINTS, Plan};
use provider::{Providers, Sender};
use tokio::task::JoinSet;

use crate::setup;

/// The default number of runs.
const DEFAULT_SEED_COUNT: u64 = 20;

/// The number of concurrent runs. It is chosen for two cores, since a gateway mostly waits for the disk.
const CONCURRENCY: usize = 4;

/// The timeout for one run.
const DEADLINE: Duration = Duration::from_mins(2);

/// Each fail point must kill a gateway at least once per this many runs.
const RUNS_PER_CRASH: u64 = 20;

/// Totals over all runs.
#[derive(Debug, Default)]
struct Totals {
    events: usize,
    responses: usize,
    successes: usize,
    ordered_pairs: usize,
    crashes: BTreeMap<&'static str, u64>,
}

impl Totals {
    fn count_crash(&mut self, kind: &'static str) {
        *self.crashes.entry(kind).or_default() += 1;
    }

    fn add(&mut self, other: &Self) {
        self.events += other.events;
        self.responses += other.responses;
        self.successes += other.successes;
        self.ordered_pairs += other.ordered_pairs;
        for (kind, times) in &other.crashes {
            *self.crashes.entry(kind).or_default() += times;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_guarantee_is_violated_wherever_the_gateway_is_killed() {
    let first_seed = setup::env_number("CHAOS_FROM", 0);
    let seeds = setup::env_number("CHAOS_SEEDS", DEFAULT_SEED_COUNT);
    let started = Instant::now();
    let mut remaining_seeds = first_seed..first_seed + seeds;
    let mut runs = JoinSet::new();
    let mut totals = Totals::default();
    let mut failures = Vec::new();
    loop {
        while runs.len() < CONCURRENCY
            && let Some(seed) = remaining_seeds.next()
        {
            runs.spawn(run_seed(seed));
        }
        match runs.join_next().await {
            Some(Ok(Ok(run))) => totals.add(&run),
            Some(Ok(Err(failure))) => failures.push(failure),
            Some(Err(panic)) => failures.push(panic.to_string()),
            None => break,
        }
    }
    eprintln!(
        "{seeds} runs from seed {first_seed} in {:?}: {totals:?}",
        started.elapsed()
    );
    let count_mentions = |words: &str| {
        failures
            .iter()
            .map(|text| text.matches(words).count())
            .sum()
    };
    setup::report_totals([
        totals.responses,
        count_mentions("is LOST"),
        count_mentions("is in the queue "),
    ]);
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    let min_crashes = seeds / RUNS_PER_CRASH;
    for point in FAIL_POINTS.iter().chain(&["sigkill"]) {
        let crashes = totals.crashes.get(point).copied().unwrap_or_default();
        assert!(
            crashes >= min_crashes,
            "{point} killed {crashes} times in {seeds} runs: it shows nothing"
        );
    }
    assert!(
        totals.ordered_pairs as u64 >= seeds,
        "the runs show nothing of order: {totals:?}"
    );
}

/// Performs one run. On failure, the error explains how to reproduce it.
async fn run_seed(seed: u64) -> Result<Totals, String> {
    let directory = setup::directory();
    let result = match tokio::time::timeout(DEADLINE, run(seed, directory.path())).await {
        Ok(result) => result,
        Err(_) => Err(format!("it was not over in {DEADLINE:?}")),
    };
    result.map_err(|failure| {
        let kept_directory = directory.keep();
        format!(
            "seed {seed}: {failure}\n  plan: {:?}\n  its database and log are kept in {}\n  again: \
             CHAOS_FROM={seed} CHAOS_SEEDS=1 make test FILTER='crash:: --nocapture'",
            Plan::from_seed(seed).crashes,
            kept_directory.display(),
        )
    })
}

async fn run(seed: u64, directory: &Path) -> Result<Totals, String> {
    let plan = Plan::from_seed(seed);
    setup::configure(directory, &plan.config()).map_err(|error| error.to_string())?;
    let providers = Arc::new(Providers::new(plan));
    let mut totals = Totals::default();
    let last_gateway = run_with_crashes(&providers, directory, &mut totals).await?;
    stop_last_gateway(last_gateway, providers.plan.stops).await?;
    let gateway = start(directory, None).await?;
    check(&providers, &gateway, &mut totals).await?;
    stop_last_gateway(Some((gateway, None)), true).await?;
    Ok(totals)
}

/// A running gateway and the way in which it is planned to be killed.
type RunningGateway = (Gateway, Option<Crash>);

/// Runs the providers until every event is acknowledged, killing and restarting the gateway in the meantime. Returns
/// the last gateway if it is still running.
async fn run_with_crashes(
    providers: &Arc<Providers>,
    directory: &Path,
    totals: &mut Totals,
) -> Result<Option<RunningGateway>, String> {
    let mut crashes = providers.plan.crashes.clone().into_iter();
    let mut provider_tasks = providers.start_all();
    loop {
        let crash = crashes.next();
        let mut gateway = start(directory, crash.as_ref()).await?;
        providers.address.send_replace(gateway.ingress);
        let all_done = async { while provider_tasks.join_next().await.is_some() {} };
        let mut responses = providers.responses.subscribe();
        let target = match &crash {
            Some(Crash::AfterResponses(count) | Crash::WhileOpening(count, _)) => {
                *responses.borrow() + count
            }
            _ => usize::MAX,
        };
        tokio::select! {
            status = gateway.wait() => {
                totals.count_crash(crash_point(status, crash.as_ref())?);
                continue;
            }
            _ = responses.wait_for(|read| *read >= target) => {}
            () = all_done => return Ok(Some((gateway, crash))),
        }
        gateway.kill().await.map_err(|error| error.to_string())?;
        totals.count_crash("sigkill");
        if let Some(Crash::WhileOpening(_, after)) = crash {
            kill_while_opening(directory, after).await?;
            totals.count_crash("while-opening");
        }
    }
}

async fn start(directory: &Path, crash: Option<&Crash>) -> Result<Gateway, String> {
    let environment = Plan::environment(crash);
    let environment: Vec<_> = environment
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    let started = Gateway::start(directory, &environment).await;
    started.map_err(|error| format!("no start: {error}"))
}

/// Returns the fail point that killed the gateway. Any other exit is a gateway failure and returns an error.
fn crash_point(
    status: std::io::Result<ExitStatus>,
    crash: Option<&Crash>,
) -> Result<&'static str, String> {
    match (status, crash) {
        (Ok(status), Some(Crash::At(point, _))) if status.signal() == Some(9) => Ok(point),
        (status, _) => Err(format!("the gateway ended by itself: {status:?}")),
    }
}

async fn kill_while_opening(directory: &Path, after: u64) -> Result<(), String> {
    let mut command = gateway::command(directory);
    command.arg("serve").env("SECRET", plan::SECRET);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().map_err(|error| error.to_string())?;
    tokio::time::sleep(Duration::from_micros(after)).await;
    child.kill().await.map_err(|error| error.to_string())
}

/// Stops or kills the last gateway, if there is one. It may still be killed by a fail point that it had not reached
/// before.
async fn stop_last_gateway(running: Option<RunningGateway>, stops: bool) -> Result<(), String> {
    let Some((gateway, crash)) = running else {
        return Ok(());
    };
    let exit_result = if stops {
        gateway.terminate().await
    } else {
        gateway.kill().await
    };
    let status = exit_result.map_err(|error| error.to_string())?;
    let was_killed = status.signal() == Some(9) && (!stops || matches!(crash, Some(Crash::At(..))));
    if was_killed || (stops && status.success()) {
        return Ok(());
    }
    Err(format!("told to stop, the gateway ended with {status}"))
}

/// Compares the queue with the responses that the providers saw, then delivers every event again.
async fn check(
    providers: &Arc<Providers>,
    gateway: &Gateway,
    totals: &mut Totals,
) -> Result<(), String> {
    let events = &providers.plan.events;
    let event_logs = || -> Vec<_> {
        (0..events.len())
            .map(|event| providers.event_log(event))
            .collect()
    };
    let queue_before = queued_messages(gateway).await?;
    let mut errors = providers.errors();
    errors.extend(check::violations(events, &event_logs(), &queue_before));
    totals.ordered_pairs += check::ordered_pairs(events, &event_logs());
    providers.address.send_replace(gateway.ingress);
    let mut line = Sender::new(Arc::clone(providers), 0);
    let mut new_count = 0;
    for (number, event) in events.iter().enumerate() {
        let was_queued = queue_before.iter().any(|message| message.belongs_to(event));
        let response = line.attempt(number).await;
        new_count += usize::from(!was_queued);
        if response
            .as_ref()
            .is_none_or(|response| !response.is_success() || response.duplicate != was_queued)
        {
            errors.push(format!(
                "delivered again, {event:?} was answered {response:?}"
            ));
        }
    }
    let queue_after = queued_messages(gateway).await?;
    if queue_after.len() != queue_before.len() + new_count
        || !queue_after.starts_with(&queue_before)
    {
        errors.push("delivering everything again changed the queue".into());
    }
    errors.extend(check::violations(events, &event_logs(), &queue_after));
    errors.dedup();
    totals.events += events.len();
    totals.responses += *providers.responses.borrow();
    totals.successes += event_logs()
        .iter()
        .map(|seen| seen.successes.len())
        .sum::<usize>();
    if errors.is_empty() {
        Ok(())
    } else {
        Err(errors.join("\n  "))
    }
}

async fn queued_messages(gateway: &Gateway) -> Result<Vec<Message>, String> {
    let events = gateway.events().await.map_err(|error| error.to_string())?;
    Ok(events.iter().map(Message::from_event).collect())
}
