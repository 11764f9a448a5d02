//! Takes replay jobs from the history and runs them.
//!
//! One worker at a time has a job, under a lease. It first *selects* the events: it searches, routes each event, and
//! stores one item for each event and destination. It then sends the items, and removes each one before it sends the
//! next of the same key. After a crash, only the latest event of a key can therefore arrive again.
//!
//! A lease has expired when another worker has seen no renewal for `DEFAULT_LEASE_DURATION`, so the workers' clocks need not agree.

mod attempt;
mod job;
mod queue;
mod sender;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_engine::processing::Processor;
use hookgate_history::{HistoryError, Recorder, Renewal, Replay, StoreThread};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use hookgate_process::clock::SystemClock;
use hookgate_process::failpoint::timer;
use hookgate_process::outage::OutageLog;
use job::Job;
use queue::EarlierFailures;
use sender::Sender;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The interval at which a worker checks for jobs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time without a renewal after which another worker may take a job.
const DEFAULT_LEASE_DURATION: Duration = Duration::from_secs(10);

/// The maximum number of jobs that one worker runs at a time.
const MAX_JOBS: usize = 16;

/// How long a job keeps its place while others wait for one. A job may wait for a paused destination indefinitely.
const TIME_SLICE: Duration = Duration::from_secs(15);

fn lease_duration() -> Duration {
    timer("replay-lease", DEFAULT_LEASE_DURATION)
}

struct RunningJob {
    id: u64,
    since: Instant,
    /// Cancelled to make the job release its lease after the attempts in progress.
    stop: CancellationToken,
}

/// The jobs of one worker.
struct Scheduler<D> {
    work: Arc<Processor<D>>,
    history: Recorder,
    /// Started when the history is first on.
    store: Option<StoreThread>,
    tasks: JoinSet<EarlierFailures>,
    /// The job of each task.
    running: HashMap<Id, RunningJob>,
    /// For each unfinished job that this worker has run, when it last took the job, and the failures that it saw.
    previous_runs: HashMap<u64, (Instant, EarlierFailures)>,
    /// For each unfinished job, its latest renewal and the time at which this worker first saw that.
    renewals: HashMap<u64, (Renewal, Instant)>,
}

/// Runs jobs until the worker stops. Attempts in progress then have the time `drain` to finish.
pub async fn run<D: Deliver>(work: Arc<Processor<D>>, history: Recorder, drain: Duration) {
    let mut scheduler = Scheduler {
        work: Arc::clone(&work),
        history,
        store: None,
        tasks: JoinSet::new(),
        running: HashMap::new(),
        previous_runs: HashMap::new(),
        renewals: HashMap::new(),
    };
    work.stop.run_until_cancelled(scheduler.poll()).await;
    let _ = timeout(drain, async {
        while scheduler.tasks.join_next().await.is_some() {}
    })
    .await;
}

async fn run_job<D: Deliver>(mut job: Job<D>) -> EarlierFailures {
    let replay = job.replay.id;
    let request = &job.replay.request;
    tracing::info!(
        target: log_target::WORKER,
        replay,
        who = request.who,
        reason = request.reason,
        to = request.to,
        "running a replay job"
    );
    let phases = async {
        job.select_items().await?;
        let is_sent = !job.must_stop() && Sender::open(&mut job).await?.run().await?;
        job.close(is_sent).await
    };
    if let Err(error) = phases.await {
        tracing::warn!(target: log_target::WORKER, replay, %error, "a replay job was interrupted, and will continue from its stored progress");
    }
    job.failures
}

impl<D: Deliver> Scheduler<D> {
    async fn poll(&mut self) {
        // A paused destination must not be called before its pause has been read.
        self.work.backlog.loaded.cancelled().await;
        let outage = OutageLog::new(Arc::new(SystemClock));
        loop {
            while let Some(result) = self.tasks.try_join_next_with_id() {
                let (task, failures) =
                    result.unwrap_or_else(|error| (error.id(), EarlierFailures::new()));
                if let Some(job) = self.running.remove(&task) {
                    self.previous_runs.insert(job.id, (job.since, failures));
                }
            }
            match self.take_jobs().await {
                // The recorder creates the store, and logs if it cannot.
                Ok(())
                | Err(HistoryError::Off | HistoryError::Missing(_) | HistoryError::Outdated(_)) => {
                }
                Err(error) => {
                    if let Some(line) = outage.failed("poll") {
                        tracing::warn!(target: log_target::WORKER, %error, left_out = line.suppressed, "replay jobs cannot be read");
                    }
                }
            }
            self.work.telemetry.replay_jobs(self.running.len());
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn take_jobs(&mut self) -> Result<(), HistoryError> {
        let recorder = &self.history;
        if !recorder.is_enabled() {
            self.store = None;
            return Ok(());
        }
        let store = match &mut self.store {
            Some(store) => store.clone(),
            none => none.insert(StoreThread::spawn(recorder.clone())?).clone(),
        };
        let mut unfinished = store
            .call(hookgate_history::HistoryStore::unfinished_replays)
            .await?;
        let old_renewals = std::mem::take(&mut self.renewals);
        let now = Instant::now();
        let mut previous_runs = std::mem::take(&mut self.previous_runs);
        self.previous_runs.extend(
            unfinished
                .iter()
                .filter_map(|job| Some((job.id, previous_runs.remove(&job.id)?))),
        );
        unfinished.sort_by_key(|job| self.previous_runs.get(&job.id).map(|(at, _)| *at));
        let mut waiting_jobs = 0;
        for unfinished_job in unfinished {
            if let Some(renewal) = unfinished_job.renewal {
                let unchanged_renewal = old_renewals
                    .get(&unfinished_job.id)
                    .filter(|(known, _)| *known == renewal);
                let unchanged_since = unchanged_renewal.map_or(now, |(_, since)| *since);
                self.renewals
                    .insert(unfinished_job.id, (renewal, unchanged_since));
                if now - unchanged_since < lease_duration() {
                    continue;
                }
            }
            if !self.can_run(&unfinished_job) {
                continue;
            }
            if self.running.len() >= MAX_JOBS {
                waiting_jobs += 1;
                continue;
            }
            if !self.work.routing.has_current_tenants().await {
                continue;
            }
            let started_at = Instant::now();
            if let Some((lease, replay)) = store
                .call(move |store| store.take_replay(&unfinished_job, wall_ms()))
                .await?
            {
                let running_job = RunningJob {
                    id: replay.id,
                    since: started_at,
                    stop: self.work.stop.child_token(),
                };
                let mut job = Job::new(
                    Arc::clone(&self.work),
                    self.history.clone(),
                    store.clone(),
                    (lease, started_at),
                    replay,
                    running_job.stop.clone(),
                );
                job.failures = self
                    .previous_runs
                    .remove(&running_job.id)
                    .unzip()
                    .1
                    .unwrap_or_default();
                self.running
                    .insert(self.tasks.spawn(run_job(job)).id(), running_job);
            }
        }
        self.preempt_jobs(waiting_jobs);
        Ok(())
    }

    /// Stops up to `count` of the jobs whose time slices have ended, oldest first.
    fn preempt_jobs(&self, count: usize) {
        let mut running_jobs: Vec<_> = self.running.values().collect();
        running_jobs.retain(|job| job.since.elapsed() >= timer("replay-time-slice", TIME_SLICE));
        running_jobs.sort_by_key(|job| job.since);
        running_jobs
            .iter()
            .take(count)
            .for_each(|job| job.stop.cancel());
    }

    /// A job for a destination that this worker lacks is left to the others.
    fn can_run(&self, replay: &Replay) -> bool {
        let has_destination = |name: &String| self.work.routing.load().get(name).is_some();
        !self.running.values().any(|job| job.id == replay.id)
            && (replay.cancelled.is_some()
                || replay.request.to.as_ref().is_none_or(has_destination))
    }
}
