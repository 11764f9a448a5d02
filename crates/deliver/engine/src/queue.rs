//! Schedules events. The engine receives messages up to the in-flight limits and processes the messages of each
//! ordering key one at a time. It acknowledges a message after the event has been durably delivered or stored.
//!
//! The messages of one key that arrive in the same pull share a lease, which heartbeats extend. If the lease is lost,
//! another worker may receive the messages, so this worker neither starts nor acknowledges any of them. They are
//! completed after their next receive.

mod budget;
mod dead_letters;
mod deletion_delay;
mod heartbeats;
mod lease;
mod moves;
mod retry;

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use budget::{InFlightBudget, InFlightEvent};
use deletion_delay::DeletionDelay;
use futures_util::future::{BoxFuture, join_all};
use heartbeats::Heartbeats;
use hookgate_backlog::rate_reports::{ProcessGroup, ReportExchange};
use hookgate_policy::broker::{Broker, Pulled, RETRY_DELAY, Receipt};
use hookgate_policy::destination::Deliver;
use hookgate_policy::{failpoint, log_target};
use hookgate_process::signals::StopSignals;
use lease::Lease;
use moves::{MoveWatcher, ReceiveLog};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::Limits;
use crate::notify::Notifier;
use crate::processing::backlog::AbortTasks;
use crate::processing::backlog::patience::PendingMessages;
use crate::processing::pipeline::{EventPipeline, record_acknowledgement};
use crate::processing::{Processor, WorkLease as _};
use crate::prune::Pruner;

/// The maximum number of concurrent pulls. Each pull that returns a full batch raises the current limit by one. Any
/// other result resets the limit to one.
const MAX_CONCURRENT_PULLS: usize = 8;

/// How often a full worker asks the queue for the messages of tenants that hold little of it.
const RESERVE_INTERVAL: Duration = Duration::from_millis(20);

/// The tasks that receive and process messages.
struct KeyTasks {
    /// The tasks that process leases. Each returns its ordering key.
    tasks: JoinSet<String>,
    /// For each key, a token that is cancelled when the key's latest task finishes. The key's next task waits for it.
    latest: HashMap<String, CancellationToken>,
    /// The pulls in progress. Each returns the number of requested messages, the received messages and its start time.
    /// A pull for the reserve requests none of the budget.
    pulls: JoinSet<(usize, (Vec<Pulled>, Instant))>,
    heartbeats: Arc<Heartbeats>,
    _heartbeat_timer: AbortOnDropHandle<()>,
}

impl KeyTasks {
    fn start() -> Self {
        let heartbeats = Heartbeats::new();
        Self {
            tasks: JoinSet::new(),
            latest: HashMap::new(),
            pulls: JoinSet::new(),
            _heartbeat_timer: AbortOnDropHandle::new(tokio::spawn(Arc::clone(&heartbeats).run())),
            heartbeats,
        }
    }
}

/// Receives messages from a broker and processes them concurrently, in order within each ordering key.
pub struct Engine<D> {
    broker: Arc<dyn Broker>,
    /// The dead-letter queue, if one is configured.
    dead: Option<Arc<dyn Broker>>,
    work: Arc<Processor<D>>,
    limits: Limits,
    budget: Arc<InFlightBudget>,
    deletion_delay: DeletionDelay,
    receives: ReceiveLog,
    /// Cancelled when the shutdown grace period expires, which also aborts attempts in progress.
    grace_expired: CancellationToken,
}

impl<D: Deliver> Engine<D> {
    /// Creates an engine. If `dead` is given, the messages of that dead-letter queue are moved to the parking store.
    pub fn new(
        broker: Arc<dyn Broker>,
        dead: Option<Arc<dyn Broker>>,
        work: Arc<Processor<D>>,
        limits: Limits,
    ) -> Arc<Self> {
        let budget = InFlightBudget::new(&limits, Arc::clone(&work.telemetry));
        Arc::new(Self {
            deletion_delay: DeletionDelay::new(broker.max_deletion_delay(), limits.max_in_flight),
            broker,
            dead,
            receives: ReceiveLog::new(None, Arc::clone(&budget)),
            budget,
            grace_expired: work.backlog.grace_expired.clone(),
            work,
            limits,
        })
    }

    /// Creates an engine for a separate queue of the same worker. It has in-flight limits of its own.
    pub fn for_queue(
        &self,
        name: &str,
        broker: Arc<dyn Broker>,
        dead: Option<Arc<dyn Broker>>,
    ) -> Arc<Self> {
        let budget = InFlightBudget::new(&self.limits, Arc::clone(&self.work.telemetry));
        Arc::new(Self {
            deletion_delay: DeletionDelay::new(
                broker.max_deletion_delay(),
                self.limits.max_in_flight,
            ),
            broker,
            dead,
            receives: ReceiveLog::new(Some(name.to_owned()), Arc::clone(&budget)),
            budget,
            work: Arc::clone(&self.work),
            limits: self.limits.clone(),
            grace_expired: self.grace_expired.clone(),
        })
    }

    /// Prunes `processed_events` periodically. Never returns.
    pub async fn prune(self: Arc<Self>, others: Vec<Arc<Self>>) {
        let engines = std::iter::once(&self).chain(&others);
        let pruner = Pruner {
            work: &self.work,
            queues: engines
                .map(|engine| (&*engine.broker, engine.dead.as_deref()))
                .collect(),
        };
        pruner.run().await;
    }

    /// Processes events until the `stop` token of [`Processor`] is cancelled. In-flight events then finish or are released
    /// to the queue.
    pub async fn run(self: &Arc<Self>) {
        self.run_with(&[]).await;
    }

    /// Like [`Self::run`], and also consumes the queues of `others`, which [`Self::for_queue`] has created.
    ///
    /// The future's type is erased. Otherwise a program that spawns it exceeds the compiler's recursion limit.
    pub fn run_with<'a>(self: &'a Arc<Self>, others: &'a [Arc<Self>]) -> BoxFuture<'a, ()> {
        Box::pin(self.run_and_drain(others))
    }

    async fn run_and_drain(self: &Arc<Self>, others: &[Arc<Self>]) {
        let stop = &self.work.stop;
        let consumers = join_all(std::iter::once(self).chain(others).map(Self::consume));
        let retry_loop = self
            .grace_expired
            .run_until_cancelled(self.retry_parked_keys());
        let backlog = self.work.backlog_worker();
        let monitor = async {
            let engines: Vec<_> = std::iter::once(self).chain(others).collect();
            let receive_logs: Vec<_> = engines.iter().map(|engine| &engine.receives).collect();
            let store = &*backlog.runtime.backlog.store;
            let moves = MoveWatcher::new(&self.work.routing, store, &self.limits);
            let rates = Arc::clone(&self.work.rates);
            let mut reports = ReportExchange::new(rates, ProcessGroup::Workers);
            let share_rates = reports.run(store, |status| {
                self.work.telemetry.record_rate_sharing(status);
            });
            let background_tasks =
                async { tokio::join!(backlog.monitor(), moves.run(&receive_logs), share_rates) };
            stop.run_until_cancelled(Box::pin(background_tasks)).await;
            reports.leave(store).await;
        };
        let mut all_tasks = Box::pin(async {
            let mut notifier = Notifier::new(&backlog);
            tokio::join!(consumers, retry_loop, monitor, notifier.run());
            notifier.poll().await;
            backlog.runtime.join().await;
        });
        let _abort = AbortTasks(&self.work.backlog);
        let too_late = async {
            stop.cancelled().await;
            sleep(self.limits.drain).await;
        };
        tokio::select! {
            biased;
            () = &mut all_tasks => return,
            () = too_late => self.grace_expired.cancel(),
        }
        tracing::warn!(
            target: log_target::WORKER,
            "the shutdown grace period expired: unfinished messages will be redelivered"
        );
        // Releasing messages must not delay shutdown if the queue is unresponsive.
        let _ = timeout(RETRY_DELAY, all_tasks).await;
    }

    /// Processes the messages of the queue and its dead-letter queue until the worker stops.
    async fn consume(self: &Arc<Self>) {
        if !self.work.routing.may_receive() {
            tracing::info!(target: log_target::WORKER, "the worker leaves the queue to other consumers until a route exists");
            self.work.telemetry.set_ready();
            let first_route = self.work.routing.wait_until_may_receive();
            if self
                .work
                .stop
                .run_until_cancelled(first_route)
                .await
                .is_none()
            {
                return;
            }
        }
        let queue = async {
            let mut keys = KeyTasks::start();
            self.work
                .stop
                .run_until_cancelled(self.pull_loop(&mut keys))
                .await;
            if self.broker.interrupt_pulls() {
                // A lease that starts after the stop only releases its messages.
                while let Some(Ok((_, (pulled, since)))) = keys.pulls.join_next().await {
                    self.spawn_key_tasks(pulled, since, &mut keys);
                }
            }
            keys.pulls.abort_all();
            while keys.tasks.join_next().await.is_some() {}
        };
        tokio::join!(
            queue,
            self.grace_expired
                .run_until_cancelled(self.park_dead_letters())
        );
    }

    async fn pull_loop(self: &Arc<Self>, keys: &mut KeyTasks) {
        let mut allowed_pulls = 1;
        let mut requested_count = 0;
        let mut reserve_at = Instant::now();
        loop {
            tokio::select! {
                biased;
                Some(Ok(key)) = keys.tasks.join_next() => {
                    if keys.latest.get(&key).is_some_and(CancellationToken::is_cancelled) {
                        keys.latest.remove(&key);
                    }
                }
                Some(ended) = keys.pulls.join_next() => {
                    let (max, (pulled, since)) = ended.expect("a pull does not panic");
                    requested_count -= max;
                    if max > 0 {
                        allowed_pulls = if pulled.len() == max { MAX_CONCURRENT_PULLS.min(allowed_pulls + 1) } else { 1 };
                    }
                    self.spawn_key_tasks(pulled, since, keys);
                }
                max = self.budget.wait_for_pull_capacity(requested_count, self.broker.max_batch_size()), if keys.pulls.len() < allowed_pulls => {
                    requested_count += max;
                    let engine = Arc::clone(self);
                    keys.pulls.spawn(async move { (max, engine.pull(max, None).await) });
                }
                () = sleep_until(reserve_at), if keys.pulls.is_empty() && self.broker.can_skip_tenants() => {
                    reserve_at = Instant::now() + RESERVE_INTERVAL;
                    if let Some((max, skipped)) = self.budget.reserve_capacity_left() {
                        let engine = Arc::clone(self);
                        keys.pulls.spawn(async move { (0, engine.pull(max, Some(&skipped)).await) });
                    }
                }
            }
        }
    }

    /// Receives messages. Also returns the start time of the request, because the messages are certain to be invisible
    /// for one visibility timeout from that time.
    async fn pull(&self, max: usize, skipped: Option<&[String]>) -> (Vec<Pulled>, Instant) {
        let started_at = Instant::now();
        let pull_result = match skipped {
            Some(tenants) => self.broker.pull_except(max, tenants).await,
            None => self.broker.pull(max).await,
        };
        if self.work.routing.moves.is_any_unfinished() {
            self.receives.record(pull_result.as_deref().ok());
        }
        let telemetry = &self.work.telemetry;
        telemetry.pulled(pull_result.is_ok());
        if let Err(error) = &pull_result {
            if let Some(line) = telemetry.queue_outage.failed("pull") {
                tracing::warn!(target: log_target::WORKER, %error, left_out = line.suppressed, "no messages could be pulled");
            }
            sleep(RETRY_DELAY).await;
        } else if let Some(failures) = telemetry.queue_outage.succeeded() {
            tracing::info!(target: log_target::WORKER, failures, "the queue works again");
        }
        (pull_result.unwrap_or_default(), started_at)
    }

    /// Groups received messages by ordering key and spawns a task for each key.
    fn spawn_key_tasks(self: &Arc<Self>, pulled: Vec<Pulled>, since: Instant, keys: &mut KeyTasks) {
        if !pulled.is_empty() {
            failpoint::here(failpoint::AFTER_RECEIVE);
        }
        let mut by_key: BTreeMap<String, (Vec<InFlightEvent>, Vec<Receipt>)> = BTreeMap::new();
        for Pulled { event, receipt } in pulled {
            let (events, receipts) = by_key.entry(event.group().to_owned()).or_default();
            events.push(self.budget.track_in_flight(event));
            receipts.push(receipt);
        }
        for (key, (events, receipts)) in by_key {
            let engine = Arc::clone(self);
            let heartbeats = Arc::clone(&keys.heartbeats);
            let end = CancellationToken::new();
            let lease = Lease::new(
                Arc::clone(&self.broker),
                receipts,
                since,
                self.limits.visibility,
                &self.work.stop,
                Arc::clone(&self.work.telemetry),
            );
            let previous_task = keys.latest.insert(key.clone(), end.clone());
            keys.tasks.spawn(async move {
                let _end = end.drop_guard();
                if lease.needs_confirmation() {
                    let confirmation = Box::pin(lease.confirm());
                    engine.grace_expired.run_until_cancelled(confirmation).await;
                }
                let heartbeat_guard = heartbeats.register(Arc::clone(&lease));
                if let Some(before) = previous_task {
                    before.cancelled().await;
                }
                Box::pin(engine.process_in_order(events, &lease)).await;
                drop(heartbeat_guard);
                lease.release().await;
                key
            });
        }
    }

    /// Processes a lease's events in order. Stops at the first event that is not acknowledged.
    async fn process_in_order(&self, events: Vec<InFlightEvent>, lease: &Arc<Lease>) {
        let is_key_busy = events.len() > 1;
        let mut pending = PendingMessages {
            count: events.len(),
            waited: Duration::ZERO,
        };
        lease
            .cancellation()
            .run_until_cancelled(self.wait_for_settings())
            .await;
        for mut in_flight in events {
            let work = &self.work;
            work.routing.reposition(&mut in_flight.event).await;
            let event = &in_flight.event;
            let started = Instant::now();
            let result = if lease.is_valid().await {
                // Passing the future by value would store it three times.
                let processing = pin!(async move {
                    work.telemetry.history.event(event);
                    let is_last_receive = self.is_last_receive(event).await;
                    let pipeline = EventPipeline { work, event, lease };
                    pipeline.run(is_last_receive, pending).await
                });
                self.grace_expired.run_until_cancelled(processing).await
            } else {
                None
            };
            (pending.count, pending.waited) =
                (pending.count - 1, pending.waited + started.elapsed());
            if let Some(Ok(result)) = result {
                self.deletion_delay.wait(is_key_busy).await;
                work.telemetry.history.flush_event(event).await;
                failpoint::here(failpoint::BEFORE_ACKNOWLEDGE);
                let deletion = self
                    .grace_expired
                    .run_until_cancelled(lease.acknowledge(event));
                let is_deleted = deletion.await == Some(true);
                failpoint::here(failpoint::AFTER_ACKNOWLEDGE);
                // Record progress even after the grace period has expired. Otherwise an event whose message was not
                // deleted would be delivered again.
                record_acknowledgement(work, event, result, is_deleted).await;
                if is_deleted {
                    continue;
                }
            } else {
                work.telemetry.event("left");
            }
            if !lease.is_held() {
                work.telemetry.receipt_lost();
                if let Some(line) = work.telemetry.queue_outage.failed("lost") {
                    tracing::warn!(
                        target: log_target::WORKER,
                        id = event.id(),
                        left_out = line.suppressed,
                        "a message could not be deleted in time: it will be redelivered, and completed deliveries are \
                         remembered"
                    );
                }
            }
            return;
        }
    }
}

/// Completes when the process receives SIGTERM or SIGINT, or when `stop` is cancelled. Intended for programs that run
/// an [`Engine`] directly.
pub async fn stopped(stop: CancellationToken) -> std::io::Result<()> {
    stop.run_until_cancelled(StopSignals::new()?.next()).await;
    Ok(())
}

#[cfg(test)]
mod tests;
