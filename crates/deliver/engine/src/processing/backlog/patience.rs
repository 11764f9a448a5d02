//! Decides when an event from the queue has waited too long for a destination.
//!
//! A waiting event occupies a share of the worker's capacity, and holds back the later events of its key. Moving it
//! costs writes, so it moves only when it may be delaying others.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::Duration;

use hookgate_policy::broker::BATCH_SIZE;
use hookgate_policy::clock::wall_ms;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::processing::{Waiting, WorkLease};
use crate::routing::ActiveDestination;
use crate::routing::state::DestinationLoad;

/// How often a waiting event checks whether it should move.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often an event checks during its first [`CHECK_INTERVAL`]. A burst fills the worker in less time than that.
const EARLY_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The longest time for which an event waits.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// The longest total time for which the messages of one key and receive wait, if they are older than [`MAX_WAIT`]. The
/// queue is then behind, and the wait adds to the delay of the messages that follow.
const MAX_WAIT_WHEN_LATE: Duration = Duration::from_millis(250);

/// How long an event waits for a destination that delivers nothing, while the worker is nearly full.
const MAX_WAIT_WHEN_CROWDED: Duration = Duration::from_millis(200);

/// A destination that completes an attempt within this time, including the wait for its limits, is keeping up.
const HEALTHY_LATENCY: Duration = Duration::from_millis(125);

impl DestinationLoad {
    /// Records how long the delivery of an entry took. `is_saturated` says whether other due entries are waiting.
    pub(super) fn record_drain_latency(&self, elapsed: Duration, is_saturated: bool) {
        if elapsed < HEALTHY_LATENCY || (elapsed < MAX_WAIT && !is_saturated) {
            self.set_slow(false);
        }
    }
}

/// How much of the worker all destinations occupy together.
#[derive(Debug)]
pub(crate) struct WorkerLoad {
    waiting_messages: AtomicUsize,
    /// The number of events that any destination has accepted straight from the queue.
    deliveries: AtomicU64,
    /// The value of `max_in_flight`.
    capacity: usize,
}

impl WorkerLoad {
    pub fn new(capacity: usize) -> Self {
        Self {
            waiting_messages: AtomicUsize::new(0),
            deliveries: AtomicU64::new(0),
            capacity,
        }
    }

    pub(super) fn count_delivery(&self) {
        self.deliveries.fetch_add(1, Relaxed);
    }

    /// Returns whether the worker will soon stop receiving messages.
    pub(super) fn is_crowded(&self) -> bool {
        self.waiting_messages.load(Relaxed) > (self.capacity / 4 * 3).max(BATCH_SIZE)
    }
}

/// The messages of one key that were received together and have not been acknowledged.
#[derive(Debug, Clone, Copy, Default)]
pub struct PendingMessages {
    pub(crate) count: usize,
    /// The time for which the earlier messages of the same receive have waited for destinations.
    pub(crate) waited: Duration,
}

/// One event's wait for one destination.
pub(super) struct Patience<'a, D> {
    active: &'a ActiveDestination<D>,
    worker: &'a WorkerLoad,
    pending: PendingMessages,
    received_at: u64,
    started: Instant,
    /// The destination's number of deliveries at the previous check.
    deliveries: u64,
    /// The worker's number of deliveries at the start.
    worker_deliveries: u64,
    /// Whether the destination has delivered another event during this wait.
    has_progressed: bool,
}

impl<'a, D> Patience<'a, D> {
    pub fn new(
        active: &'a ActiveDestination<D>,
        worker: &'a WorkerLoad,
        pending: PendingMessages,
        received_at: u64,
    ) -> Self {
        active.load.held.fetch_add(pending.count, Relaxed);
        worker.waiting_messages.fetch_add(pending.count, Relaxed);
        Self {
            active,
            worker,
            has_progressed: false,
            worker_deliveries: worker.deliveries.load(Relaxed),
            pending,
            received_at,
            started: Instant::now(),
            deliveries: active.destination.breaker.deliveries(),
        }
    }

    /// Returns the time until the next call of [`Self::has_ended`].
    pub fn check_interval(&self) -> Duration {
        if self.started.elapsed() < CHECK_INTERVAL {
            EARLY_CHECK_INTERVAL
        } else {
            CHECK_INTERVAL
        }
    }

    /// Returns whether the event has waited too long.
    pub fn has_ended(&mut self) -> bool {
        let deliveries = self.active.destination.breaker.deliveries();
        let time_waited = self.started.elapsed();
        let is_stalled = self.deliveries == deliveries;
        let is_blocking = is_stalled
            && self.active.load.held.load(Relaxed) > (self.worker.capacity / 4).max(BATCH_SIZE);
        if time_waited < CHECK_INTERVAL {
            // So short a stall matters only while other destinations have traffic for which there will soon be no room.
            let are_others_busy = self.worker.deliveries.load(Relaxed) != self.worker_deliveries;
            return self.active.load.is_slow()
                || (is_blocking && are_others_busy && self.worker.is_crowded());
        }
        let is_late = Duration::from_millis(wall_ms().saturating_sub(self.received_at)) >= MAX_WAIT;
        (self.deliveries, self.has_progressed) = (deliveries, self.has_progressed || !is_stalled);
        self.active.load.is_slow()
            || time_waited >= MAX_WAIT
            || (is_late && self.pending.waited + time_waited >= MAX_WAIT_WHEN_LATE)
            || (!self.has_progressed
                && time_waited >= MAX_WAIT_WHEN_CROWDED
                && self.worker.is_crowded())
            || is_blocking
    }
}

impl<D> Drop for Patience<'_, D> {
    fn drop(&mut self) {
        self.active.load.held.fetch_sub(self.pending.count, Relaxed);
        self.worker
            .waiting_messages
            .fetch_sub(self.pending.count, Relaxed);
    }
}

/// The lease on a message, for attempts that end early when the event moves to the backlog.
pub(super) struct MovableLease<H> {
    message: Arc<H>,
    /// Cancelled to end the attempts at the next wait.
    pub moving: CancellationToken,
    has_failed: AtomicBool,
    /// Whether the worker was nearly full when the attempts began. A failed event then moves without waiting.
    is_crowded: bool,
}

impl<H> MovableLease<H> {
    pub fn new(message: Arc<H>, is_crowded: bool) -> Self {
        Self {
            is_crowded,
            message,
            moving: CancellationToken::new(),
            has_failed: AtomicBool::new(false),
        }
    }

    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Relaxed)
    }
}

impl<H: WorkLease + Send> WorkLease for MovableLease<H> {
    fn cancellation(&self) -> &CancellationToken {
        self.message.cancellation()
    }

    async fn is_valid(&self) -> bool {
        self.message.is_valid().await
    }

    async fn deferred(&self, waiting: Waiting<'_>) {
        self.has_failed.store(waiting.has_failed, Relaxed);
        if waiting.delay < MAX_WAIT && !(self.is_crowded && waiting.has_failed) {
            self.moving.cancelled().await;
        }
    }
}
