//! Order, parallelism and bounds: messages are pulled as far as there is room, those of one key are worked on one after
//! another, and each is acknowledged once its effect or its parking is durable.
//!
//! The messages of a key that one pull brought share a lease, which heartbeats keep. Once it is lost another worker may
//! have them, so none of them is started or acknowledged here any more: their next receive does the rest.

mod budget;
mod dead_letters;
mod lease;
mod retry;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_process::signals::StopSignals;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::broker::{Broker, Pulled, REST, Receipt};
use crate::destination::Deliver;
use crate::failpoint;
use crate::parking::Parking;
use crate::work::{Work, WorkLease as _};
use budget::{InFlightBudget, InFlightEvent};
use lease::Lease;

/// The most pulls at once. A pull that comes back full allows one more, any other ends that.
const PULLS: usize = 8;

/// What is held at once, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// The most messages that are here.
    pub max_in_flight: usize,
    /// The most bytes that they hold; one message may go beyond it.
    pub max_bytes: usize,
    /// How long a message is hidden at a time. A third of it lies between heartbeats.
    pub visibility: Duration,
    /// How long what is at work may take once the worker is told to stop.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_in_flight: 100,
            max_bytes: 64 << 20,
            visibility: Duration::from_mins(1),
            drain: Duration::from_secs(25),
        }
    }
}

/// The tasks that work on leases. Each ends with its key.
#[derive(Default)]
struct KeyTasks {
    tasks: JoinSet<String>,
    /// The end of each key's latest task, which the next one waits for.
    latest: HashMap<String, CancellationToken>,
}

/// The engine.
pub struct Engine<B, D, P> {
    broker: Arc<B>,
    /// The broker's dead-letter queue.
    dead: Option<B>,
    work: Arc<Work<D, P>>,
    limits: Limits,
    room: Arc<InFlightBudget>,
    /// Ends attempts too, when the time to drain is over.
    cut: CancellationToken,
}

impl<B: Broker, D: Deliver, P: Parking> Engine<B, D, P> {
    /// Makes an engine.
    pub fn new(broker: B, dead: Option<B>, work: Work<D, P>, limits: Limits) -> Arc<Self> {
        Arc::new(Self {
            broker: Arc::new(broker),
            dead,
            room: InFlightBudget::new(&limits, Arc::clone(&work.telemetry)),
            work: Arc::new(work),
            limits,
            cut: CancellationToken::new(),
        })
    }

    pub(crate) fn work(&self) -> Arc<Work<D, P>> {
        Arc::clone(&self.work)
    }

    /// Works until it is told to stop, then finishes or gives back what is here.
    pub async fn run(self: &Arc<Self>) {
        let stop = &self.work.stop;
        let queue = async {
            let mut keys = KeyTasks::default();
            stop.run_until_cancelled(self.pull_on(&mut keys)).await;
            while keys.tasks.join_next().await.is_some() {}
        };
        let retries = self.cut.run_until_cancelled(self.retries());
        let letters = self.cut.run_until_cancelled(self.dead_letters());
        let mut all = Box::pin(async { tokio::join!(queue, retries, letters) });
        let too_late = async {
            stop.cancelled().await;
            sleep(self.limits.drain).await;
        };
        tokio::select! {
            _ = &mut all => return,
            () = too_late => self.cut.cancel(),
        }
        tracing::warn!("what is at work took too long: its messages come again");
        // Giving back must not hold up the end where the queue is silent.
        let _ = timeout(REST, all).await;
    }

    async fn pull_on(self: &Arc<Self>, keys: &mut KeyTasks) {
        let (mut pulls, mut allowed, mut asked) = (JoinSet::new(), 1, 0);
        loop {
            tokio::select! {
                biased;
                Some(Ok(key)) = keys.tasks.join_next() => {
                    if keys.latest.get(&key).is_some_and(CancellationToken::is_cancelled) {
                        keys.latest.remove(&key);
                    }
                }
                Some(ended) = pulls.join_next() => {
                    let (max, (pulled, since)): (_, (Vec<_>, _)) = ended.expect("a pull does not panic");
                    asked -= max;
                    allowed = if pulled.len() == max { PULLS.min(allowed + 1) } else { 1 };
                    self.admit(pulled, since, keys);
                }
                max = self.room.for_pull(asked), if pulls.len() < allowed => {
                    asked += max;
                    let engine = Arc::clone(self);
                    pulls.spawn(async move { (max, engine.pull(max).await) });
                }
            }
        }
    }

    /// Returns messages, and a moment from which on they are certainly hidden for one visibility.
    async fn pull(&self, max: usize) -> (Vec<Pulled>, Instant) {
        let since = Instant::now();
        let pulled = self.broker.pull(max).await;
        self.work.telemetry.pulled(pulled.is_ok());
        if let Err(error) = &pulled {
            tracing::warn!(%error, "no messages could be pulled");
            sleep(REST).await;
        }
        (pulled.unwrap_or_default(), since)
    }

    /// Starts a task for each key of a pull.
    fn admit(self: &Arc<Self>, pulled: Vec<Pulled>, since: Instant, keys: &mut KeyTasks) {
        if !pulled.is_empty() {
            failpoint::here(failpoint::AFTER_RECEIVE);
        }
        let mut by_key: HashMap<String, (Vec<InFlightEvent>, Vec<Receipt>)> = HashMap::new();
        for Pulled { mut event, receipt } in pulled {
            if let Some(place) = self.work.guarded_place(&event) {
                event.sequence = place;
            }
            let (events, receipts) = by_key.entry(event.group().to_owned()).or_default();
            events.push(self.room.hold(event));
            receipts.push(receipt);
        }
        for (key, (events, receipts)) in by_key {
            let (engine, end) = (Arc::clone(self), CancellationToken::new());
            let lease = Lease::new(
                Arc::clone(&self.broker),
                receipts,
                since,
                self.limits.visibility,
                &self.work.stop,
            );
            let before = keys.latest.insert(key.clone(), end.clone());
            keys.tasks.spawn(async move {
                let _end = end.drop_guard();
                engine.cut.run_until_cancelled(lease.confirm()).await;
                // A task of its own, so that a handler that blocks its thread does not stop them.
                let heartbeats = AbortOnDropHandle::new(tokio::spawn(Arc::clone(&lease).keep()));
                if let Some(before) = before {
                    before.cancelled().await;
                }
                Box::pin(engine.in_order(events, &lease)).await;
                drop(heartbeats);
                lease.give_back().await;
                key
            });
        }
    }

    /// Works on a lease's events one after another, and never past one that is not acknowledged.
    async fn in_order(&self, events: Vec<InFlightEvent>, lease: &Lease<B>) {
        for held in events {
            let (work, event) = (&self.work, &held.event);
            let effect = async {
                work.event(event, self.last_receive(event).await, lease)
                    .await
            };
            let ended = match lease.lasts().await {
                true => self.cut.run_until_cancelled(effect).await,
                false => None,
            };
            if let Some(Ok(ended)) = ended {
                failpoint::here(failpoint::BEFORE_ACKNOWLEDGE);
                let deletion = self.cut.run_until_cancelled(lease.acknowledge(event));
                let is_deleted = deletion.await == Some(true);
                failpoint::here(failpoint::AFTER_ACKNOWLEDGE);
                // Also after the cut: without the note, an event that is not deleted has its effect again.
                work.note(event, ended, is_deleted).await;
                if is_deleted {
                    continue;
                }
            } else {
                work.telemetry.event("left");
            }
            if !lease.is_held() {
                work.telemetry.receipt_lost();
                tracing::warn!(
                    id = event.id(),
                    "a message could not be deleted in time: it comes again, and what is done is remembered"
                );
            }
            return;
        }
    }
}

/// Ends when the process is told to stop, for programs that run an [`Engine`] themselves.
pub async fn stopped(stop: CancellationToken) -> std::io::Result<()> {
    stop.run_until_cancelled(StopSignals::new()?.next()).await;
    Ok(())
}

#[cfg(test)]
mod tests;
