//! Sends the items of a replay job, at the job's rate and within bounded memory.
//!
//! Each destination has a queue of its own, and a body is in memory only during one attempt. A destination that is down
//! or paused therefore does not hold up the others.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hookgate_history::{ReplayItem, ReplayOutcome};
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::{Deliver, Destination};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::attempt::{Attempt, AttemptEnd};
use crate::job::{Interruption, Job};
use crate::queue::DestinationQueue;

/// The maximum number of a job's attempts in flight.
const MAX_IN_FLIGHT: usize = 256;

/// No further attempt starts while the bodies in flight have this size.
const MAX_IN_FLIGHT_BYTES: u64 = 8 << 20;

/// The number of items that all queues of a job hold together, unless that leaves too few for each.
const READ_AHEAD_ITEMS: usize = 16_384;

/// The smallest and the largest number of items in a queue.
const QUEUE_LENGTH_RANGE: (usize, usize) = (4, 512);

/// The number of queues that are filled before the job does its other work.
const READS_PER_ROUND: usize = 16;

/// The maximum number of destinations that the progress names as waited for.
const MAX_NAMED_DESTINATIONS: usize = 5;

/// The interval at which delays and pauses are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long an attempt waits for its destination's limits before it makes room for others.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// An item, and the position of its destination's queue.
type QueuedItem = (usize, ReplayItem);

pub(super) struct Sender<'a, D> {
    job: &'a mut Job<D>,
    queues: Vec<DestinationQueue>,
    /// The positions of the queues that are not done. They take turns.
    active: VecDeque<usize>,
    attempts: JoinSet<(QueuedItem, AttemptEnd)>,
    bytes_in_flight: u64,
    /// The time between attempts at the job's rate, and the time from which the next one may start.
    interval: Duration,
    next_start: Instant,
    /// The time at which the progress next names the destinations for which the job is waiting.
    next_report: Instant,
    interrupt: CancellationToken,
}

/// Returns the number of attempts that a job may have in flight at a destination. A job does not wait for the circuit of
/// the live events to close, because there may be no live event with which to probe it.
fn concurrency(destination: &Destination<impl Deliver>) -> usize {
    if destination.breaker.is_blocking() {
        return usize::from(!destination.breaker.is_paused());
    }
    destination
        .call
        .pace()
        .map_or(usize::MAX, Pace::max_spare)
        .min(MAX_IN_FLIGHT / 2)
}

impl<'a, D: Deliver> Sender<'a, D> {
    pub async fn open(job: &'a mut Job<D>) -> Result<Self, Interruption> {
        let id = job.replay.id;
        let names = job.call(move |store| store.replay_destinations(id)).await?;
        let mut queues: Vec<_> = names.into_iter().map(DestinationQueue::new).collect();
        for queue in &mut queues {
            queue.earlier = job.failures.remove(&queue.name).unwrap_or_default();
        }
        Ok(Self {
            interval: Duration::from_secs(1)
                .checked_div(job.replay.request.rate)
                .unwrap_or_default(),
            next_report: Instant::now(),
            interrupt: CancellationToken::new(),
            job,
            active: (0..queues.len()).collect(),
            queues,
            attempts: JoinSet::new(),
            bytes_in_flight: 0,
            next_start: Instant::now(),
        })
    }

    /// Returns `true` when every item has an outcome, or `false` if the job must stop earlier.
    pub async fn run(mut self) -> Result<bool, Interruption> {
        loop {
            while let Some(result) = self.attempts.try_join_next() {
                self.record_attempt_result(result)?;
            }
            // An outcome is stored before the next event of its key starts, and before items of a stopped key are read.
            if self.job.has_unsaved() || self.job.is_renewal_due() {
                self.report_waits();
                self.job.save().await?;
            }
            let mut is_busy = false;
            if self.job.must_stop() {
                self.interrupt.cancel();
            } else {
                is_busy = self.fill_queues().await?;
                self.start_attempts().await?;
            }
            self.active
                .retain(|position| !self.queues[*position].is_done());
            if self.attempts.is_empty() && (self.active.is_empty() || self.job.must_stop()) {
                self.job.failures = self
                    .queues
                    .into_iter()
                    .map(DestinationQueue::into_failures)
                    .collect();
                return Ok(self.active.is_empty());
            }
            if !is_busy && !self.job.has_unsaved() {
                let now = Instant::now();
                let due_at =
                    Some(self.next_start).filter(|due| (now..now + CHECK_INTERVAL).contains(due));
                tokio::select! {
                    Some(result) = self.attempts.join_next() => self.record_attempt_result(result)?,
                    () = sleep_until(due_at.unwrap_or(now + CHECK_INTERVAL)) => {}
                }
            }
        }
    }

    fn report_waits(&mut self) {
        let now = Instant::now();
        if now < self.next_report {
            return;
        }
        self.next_report = now + CHECK_INTERVAL;
        let routing = self.job.work.routing.load();
        let is_stopped = |name: &str| {
            routing
                .get(name)
                .map(|to| &to.destination.breaker)
                .is_some_and(|breaker| breaker.is_paused() || breaker.throttle.is_held())
        };
        let stalled_queues = self
            .queues
            .iter()
            .filter(|queue| !queue.is_done() && (queue.is_failing() || is_stopped(&queue.name)));
        self.job.progress.waiting_for = stalled_queues
            .take(MAX_NAMED_DESTINATIONS)
            .map(|queue| queue.name.clone())
            .collect();
    }

    /// Reads further items into the queues that are at most half full. Returns whether it has read any queue.
    async fn fill_queues(&mut self) -> Result<bool, Interruption> {
        let length = (READ_AHEAD_ITEMS / self.active.len().max(1))
            .clamp(QUEUE_LENGTH_RANGE.0, QUEUE_LENGTH_RANGE.1);
        let needs_refill =
            |queue: &DestinationQueue| !queue.is_exhausted && queue.len() <= length / 2;
        let queues_to_refill = self
            .active
            .iter()
            .copied()
            .filter(|position| needs_refill(&self.queues[*position]));
        let queues_to_refill: Vec<_> = queues_to_refill.take(READS_PER_ROUND).collect();
        for position in &queues_to_refill {
            let queue = &mut self.queues[*position];
            let id = self.job.replay.id;
            let name = queue.name.clone();
            let start_after = queue.last_read;
            let limit = length - queue.len();
            let items = self
                .job
                .call(move |store| store.replay_items(id, &name, start_after, limit))
                .await?;
            queue.is_exhausted = items.len() < limit;
            for (item, is_stopped) in items {
                queue.last_read = item.event;
                if is_stopped {
                    self.job
                        .finish_item(&queue.name, item, ReplayOutcome::Blocked);
                } else {
                    queue.push(item);
                }
            }
        }
        Ok(!queues_to_refill.is_empty())
    }

    /// Takes as many items as the rate and the limits allow, from one destination after another.
    fn take_items(&mut self) -> Vec<QueuedItem> {
        let routing = self.job.work.routing.load();
        let now = Instant::now();
        // Time that was spent waiting for the store is made up for, but only up to one tick.
        self.next_start = self
            .next_start
            .max(now.checked_sub(CHECK_INTERVAL).unwrap_or(now));
        let mut items = Vec::new();
        let mut idle_queues = 0;
        while idle_queues < self.active.len()
            && self.next_start <= now
            && self.attempts.len() + items.len() < MAX_IN_FLIGHT
            && self.bytes_in_flight < MAX_IN_FLIGHT_BYTES
        {
            let position = self.active[0];
            self.active.rotate_left(1);
            let queue = &mut self.queues[position];
            let limit = routing
                .get(&queue.name)
                .map_or(usize::MAX, |to| concurrency(&to.destination));
            idle_queues += 1;
            if queue.in_flight() < limit
                && let Some(item) = queue.take(now)
            {
                // The item is the probe of the job's own circuit.
                if queue.is_failing()
                    && let Some(to) = routing.get(&queue.name)
                {
                    to.destination.call.reconnect();
                }
                items.push((position, item));
                self.bytes_in_flight += item.body_bytes;
                self.next_start += self.interval;
                idle_queues = 0;
            }
        }
        items
    }

    async fn start_attempts(&mut self) -> Result<(), Interruption> {
        let items = self.take_items();
        if items.is_empty() {
            return Ok(());
        }
        let events: Vec<_> = items.iter().map(|(_, item)| item.event).collect();
        let messages = self.job.call(move |store| store.messages(&events)).await?;
        let start_by = self.job.lease_end().min(Instant::now() + MAX_WAIT);
        for (position, item) in items {
            let attempt = messages.get(&item.event).map(|message| Attempt {
                work: Arc::clone(&self.job.work),
                replay: Arc::clone(&self.job.replay),
                destination: self.queues[position].name.clone(),
                message: message.clone(),
                start_by,
                interrupt: self.interrupt.clone(),
            });
            self.attempts.spawn(async move {
                let end = match attempt {
                    Some(attempt) => attempt.run().await,
                    None => AttemptEnd::Outcome(ReplayOutcome::Missing),
                };
                ((position, item), end)
            });
        }
        Ok(())
    }

    fn record_attempt_result(
        &mut self,
        result: Result<(QueuedItem, AttemptEnd), JoinError>,
    ) -> Result<(), Interruption> {
        let ((position, item), end) = result.map_err(|_| Interruption::Panic)?;
        let queue = &mut self.queues[position];
        self.bytes_in_flight -= item.body_bytes;
        if matches!(end, AttemptEnd::Deferred) {
            // A busy destination must not use up the rate of the others.
            self.next_start = self
                .next_start
                .checked_sub(self.interval)
                .unwrap_or(self.next_start);
        }
        let routing = self.job.work.routing.load();
        for (item, outcome) in queue.finish_attempt(item, &end, &routing.backoff, Instant::now()) {
            self.job.finish_item(&queue.name, item, outcome);
        }
        Ok(())
    }
}
