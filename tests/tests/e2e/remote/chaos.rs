//! Chaos tests for gateways that share a claim store and a queue. Gateways are killed at every step and at random
//! times, and each has its own faults injected between it and the backends. Meanwhile, providers deliver, time out,
//! retry and switch gateways.
//!
//! A run lasts seconds and the queue's deduplication window is 300 s, so every event must be in the queue exactly once.
//! Each run is determined by one seed. `CHAOS_REMOTE_SEEDS=50 CHAOS_REMOTE_FROM=1000` selects other seeds than the
//! default ones.

mod plan;
mod providers;
mod verdict;

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_backends::proxy::Fault;
use hookgate_tests::gateway::Gateway;
use plan::{Crash, FAIL_POINTS, Plan};
use providers::Providers;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinSet;
use verdict::Verdict;

use super::site::{Proxies, RemoteSite};
use crate::setup;

/// The default number of runs. Each fail point causes the first kill in one of them.
const DEFAULT_SEED_COUNT: u64 = 10;

/// The number of concurrent runs. A run spends most of its time waiting.
const CONCURRENCY: usize = 6;

/// The timeout for one run.
const DEADLINE: Duration = Duration::from_mins(3);

/// Totals over all runs.
#[derive(Debug, Default)]
struct Totals {
    events: usize,
    deliveries: usize,
    successes: usize,
    ordered_pairs: usize,
    lost: usize,
    duplicated: usize,
    crashes: BTreeMap<&'static str, usize>,
    faults: BTreeMap<&'static str, usize>,
}

impl Totals {
    fn add(&mut self, other: &Self) {
        self.events += other.events;
        self.deliveries += other.deliveries;
        self.successes += other.successes;
        self.ordered_pairs += other.ordered_pairs;
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        for (sum, addend) in [
            (&mut self.crashes, &other.crashes),
            (&mut self.faults, &other.faults),
        ] {
            for (description, times) in addend {
                *sum.entry(description).or_default() += times;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_acknowledged_event_is_queued_once_and_in_order_despite_random_faults() {
    let _exclusive = super::HEAVY_LOAD.lock().await;
    let first_seed = setup::env_number("CHAOS_REMOTE_FROM", 0);
    let seeds = setup::env_number("CHAOS_REMOTE_SEEDS", DEFAULT_SEED_COUNT);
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
            Some(Ok((run, errors))) => {
                totals.add(&run);
                failures.extend(errors);
            }
            Some(Err(panic)) => failures.push(panic.to_string()),
            None => break,
        }
    }
    eprintln!(
        "{seeds} runs from seed {first_seed} in {:?}: {totals:?}",
        started.elapsed()
    );
    setup::report_totals([totals.deliveries, totals.lost, totals.duplicated]);
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    assert!(
        totals.ordered_pairs as u64 >= seeds,
        "the runs show nothing of order: {totals:?}"
    );
    assert!(
        totals.faults.len() >= 5,
        "too little was broken: {totals:?}"
    );
    for point in FAIL_POINTS {
        let was_killed = totals.crashes.contains_key(point);
        // A small number of runs may never reach a rare fail point.
        assert!(was_killed || seeds < 30, "{point} never killed: {totals:?}");
    }
    assert!(!totals.crashes.is_empty(), "nobody died: {totals:?}");
}

/// Performs one run. Returns its totals and, if it failed, a description that explains how to reproduce it.
async fn run_seed(seed: u64) -> (Totals, Option<String>) {
    let plan = Plan::from_seed(seed);
    let crashes = format!("{:?} {:?}", plan.kind, plan.crashes);
    let mut totals = Totals::default();
    let errors = match tokio::time::timeout(DEADLINE, run(plan, &mut totals)).await {
        Ok(errors) => errors,
        Err(_) => vec![format!("it was not over in {DEADLINE:?}")],
    };
    let failure = (!errors.is_empty()).then(|| {
        format!(
            "seed {seed}: {}\n  plan: {crashes}\n  again: CHAOS_REMOTE_FROM={seed} CHAOS_REMOTE_SEEDS=1 make \
             test-backends FILTER='remote::chaos --nocapture'",
            errors.join("\n  ")
        )
    });
    (totals, failure)
}

async fn run(plan: Plan, totals: &mut Totals) -> Vec<String> {
    let site = Arc::new(RemoteSite::new(plan.kind).await);
    let crashes = plan.crashes.clone();
    let seed = plan.seed;
    let providers = Arc::new(Providers::new(plan, Arc::clone(&site)));
    let (done, done_receiver) = watch::channel(false);
    let mut gateway_tasks = JoinSet::new();
    for (number, crashes) in crashes.into_iter().enumerate() {
        let proxies = site.proxies().await;
        let directory = site.directory(&proxies.endpoints(), "");
        let slot = Slot {
            site: Arc::clone(&site),
            providers: Arc::clone(&providers),
            number,
            seed: seed * 10 + number as u64,
            proxies,
            directory,
        };
        gateway_tasks.spawn(slot.run_slot(crashes, done_receiver.clone()));
    }
    let mut errors = providers.deliver_everything().await;
    done.send_replace(true);
    while let Some(result) = gateway_tasks.join_next().await {
        match result {
            Ok(result) => {
                totals.add(&result.totals);
                errors.extend(result.errors.map(|description| {
                    format!(
                        "{description}\n  log in {}",
                        result.directory.keep().display()
                    )
                }));
            }
            Err(panic) => errors.push(panic.to_string()),
        }
    }
    errors.extend(verify_queue(&site, &providers, totals).await);
    errors
}

/// Delivers every event again to a gateway without faults, and then checks the queue.
async fn verify_queue(
    site: &RemoteSite,
    providers: &Arc<Providers>,
    totals: &mut Totals,
) -> Vec<String> {
    let last_node = site.node(&site.direct_endpoints(), "").await;
    let mut errors = providers.deliver_again(last_node.gateway.ingress).await;
    if let Err(error) = last_node.gateway.terminate().await {
        errors.push(error.to_string());
    }
    let messages = site.drain_messages().await;
    let events = providers.plan.events.iter();
    let events: Vec<_> = events
        .map(|event| (event.clone(), event.signed(site).body))
        .collect();
    let verdict = Verdict::evaluate(&events, &providers.event_logs(), &messages);
    totals.events += providers.plan.events.len();
    totals.deliveries += providers.deliveries();
    totals.successes += providers
        .event_logs()
        .iter()
        .map(|seen| seen.successes)
        .sum::<usize>();
    totals.ordered_pairs += verdict.ordered_pairs;
    totals.lost += verdict.lost;
    totals.duplicated += verdict.duplicated;
    errors.extend(verdict.errors);
    errors
}

/// A position in the cluster that is filled by one gateway process after another, with its own proxies.
struct Slot {
    site: Arc<RemoteSite>,
    providers: Arc<Providers>,
    number: usize,
    seed: u64,
    proxies: Proxies,
    directory: TempDir,
}

/// The results of all gateways that ran in one slot.
struct SlotResult {
    totals: Totals,
    errors: Option<String>,
    directory: TempDir,
}

impl Slot {
    async fn run_slot(self, crashes: Vec<Crash>, done: watch::Receiver<bool>) -> SlotResult {
        let mut totals = Totals::default();
        let errors = self
            .crash_repeatedly(crashes, done, &mut totals)
            .await
            .err();
        for fired in [
            self.proxies.aws.injected_faults(),
            self.proxies.redis.injected_faults(),
        ]
        .concat()
        {
            *totals.faults.entry(name(&fired.fault)).or_default() += 1;
        }
        SlotResult {
            totals,
            errors,
            directory: self.directory,
        }
    }

    async fn crash_repeatedly(
        &self,
        crashes: Vec<Crash>,
        mut done: watch::Receiver<bool>,
        totals: &mut Totals,
    ) -> Result<(), String> {
        let mut crashes = crashes.into_iter();
        for incarnation in 0.. {
            let crash = crashes.next();
            let seed = self.seed << 8 | incarnation;
            self.proxies.aws.set_plan(plan::aws_faults(seed, false));
            self.proxies.redis.set_plan(plan::redis_faults(seed));
            let failpoints = crash.as_ref().map_or(String::new(), Crash::failpoints);
            let started = self.site.serve(self.directory.path(), &failpoints).await;
            let mut gateway = started.map_err(|error| format!("no start: {error}"))?;
            self.proxies.aws.set_plan(plan::aws_faults(seed, true));
            self.providers.gateways[self.number].send_replace(Some(gateway.ingress));
            let mut responses = self.providers.responses.subscribe();
            let target = match crash {
                Some(Crash::AfterResponses(count)) => *responses.borrow() + count,
                _ => usize::MAX,
            };
            tokio::select! {
                status = gateway.wait() => {
                    let signal = status.as_ref().ok().and_then(ExitStatusExt::signal);
                    let Some(Crash::At(point, _)) = crash.filter(|_| signal == Some(9)) else {
                        return Err(format!("the gateway ended by itself: {status:?}"));
                    };
                    *totals.crashes.entry(point).or_default() += 1;
                }
                () = wait_until(&mut responses, |read| *read >= target) => {
                    gateway.kill().await.map_err(|error| error.to_string())?;
                    *totals.crashes.entry("sigkill").or_default() += 1;
                }
                () = wait_until(&mut done, |done| *done) => return self.stop_last_gateway(gateway).await,
            }
        }
        Ok(())
    }

    /// Ends a slot's last gateway, gracefully for even seeds and with SIGKILL for odd seeds.
    async fn stop_last_gateway(&self, gateway: Gateway) -> Result<(), String> {
        let is_reported = self.seed.is_multiple_of(2);
        let exit_result = if is_reported {
            gateway.terminate().await
        } else {
            gateway.kill().await
        };
        let status = exit_result.map_err(|error| error.to_string())?;
        // The gateway may still be killed by a fail point that it had not reached before.
        if status.success() || status.signal() == Some(9) {
            Ok(())
        } else {
            Err(format!("told to stop, the gateway ended with {status}"))
        }
    }
}

/// Waits until the channel's value satisfies `predicate`, and releases the channel's lock before returning.
async fn wait_until<T>(channel: &mut watch::Receiver<T>, predicate: impl FnMut(&T) -> bool) {
    let _ = channel.wait_for(predicate).await;
}

fn name(fault: &Fault) -> &'static str {
    match fault {
        Fault::None => "none",
        Fault::Refuse => "refuse",
        Fault::Delay(_) => "delay",
        Fault::CutBefore => "cut before",
        Fault::CutAfter => "cut after it was applied",
        Fault::Blackhole => "blackhole",
        Fault::Respond(_) => "error",
    }
}
