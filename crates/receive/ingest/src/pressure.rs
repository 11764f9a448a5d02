//! Backpressure: decides whether to accept new events, based on the queue's depth and this process's own load.
//!
//! Below the low water mark, all events are accepted. Between the two marks, each tenant is limited to its fair share
//! of the accepted events. At the high water mark, all new events are rejected until the depth has fallen below the
//! midpoint between the marks.
//!
//! If the queue knows each tenant's depth, both marks apply only to the tenants that have filled it. A tenant with a
//! separate queue is judged by that queue's depth.
//!
//! A stale depth reading is ignored. If the depth cannot be read, the queue is judged by the latency and throttling of
//! sends. This module does not handle duplicates and never waits.

mod depth;
mod shares;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use depth::DepthGate;
use hookgate_interfaces::queue::{QueueDepth, QueueError, TenantId};
use hookgate_message::Name;
use hookgate_process::clock::SharedClock;
use hookgate_rates::SharedRates;
use hookgate_telemetry::{SharedTelemetry, target};
use shares::FairShares;

use crate::queues::QueueDirectory;
use crate::storage::StorageLedger;

/// The thresholds at which new events are rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PressureLimits {
    /// The queue depth from which all new events are rejected.
    pub high_water: u64,
    /// The queue depth from which each tenant is limited to its fair share of new events.
    pub low_water: u64,
    /// The interval at which the queue depth is read and the fair share is recalculated.
    pub poll: Duration,
    /// The maximum number of events in flight in this process.
    pub max_running: usize,
    /// The average send latency from which each tenant is limited to its fair share.
    pub slow_send: Duration,
    /// The memory budget for deliveries, in bytes. Once three quarters of it are in use, each tenant is limited to its
    /// fair share.
    pub memory_budget: usize,
}

impl Default for PressureLimits {
    fn default() -> Self {
        Self {
            high_water: 100_000,
            low_water: 80_000,
            poll: Duration::from_secs(5),
            max_running: 10_000,
            slow_send: Duration::from_secs(1),
            memory_budget: 256 << 20,
        }
    }
}

/// The level of backpressure, which determines whose new events are accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PressureLevel {
    /// All new events are accepted.
    #[default]
    Open,
    /// New events are accepted only from tenants that are within their fair share.
    Shared,
    /// All new events are rejected.
    Full,
}

impl PressureLevel {
    /// Returns the name of the level in metrics and in `/readyz`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Shared => "shared",
            Self::Full => "full",
        }
    }
}

/// The number of events in flight in this process, and the memory that deliveries hold.
#[derive(Debug, Default)]
pub struct LocalLoad {
    running: AtomicUsize,
    bytes: AtomicUsize,
}

impl LocalLoad {
    /// Increments the number of events in flight.
    pub fn begin_event(&self) {
        self.running.fetch_add(1, Ordering::Relaxed);
    }

    /// Decrements the number of events in flight.
    pub fn end_event(&self) {
        self.running.fetch_sub(1, Ordering::Relaxed);
    }

    /// Adds `bytes` to the memory that deliveries hold.
    pub fn add_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Subtracts `bytes` from the memory that deliveries hold.
    pub fn release_bytes(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns the number of events in flight.
    pub fn events_in_flight(&self) -> usize {
        self.running.load(Ordering::Relaxed)
    }

    /// Returns the memory, in bytes, used by requests that are still being processed.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

/// The backpressure state of a queue.
pub struct Pressure {
    /// The space that each tenant uses.
    pub storage: StorageLedger,
    /// This gateway's parts of the tenants' rates.
    pub rates: Arc<SharedRates>,
    /// The queue of each tenant.
    pub queues: QueueDirectory,
    limits: PressureLimits,
    load: Arc<LocalLoad>,
    clock: SharedClock,
    telemetry: SharedTelemetry,
    depth: DepthGate,
    shares: FairShares,
    /// The state of each separate queue of `queues`.
    separate: Vec<(DepthGate, FairShares)>,
    /// The moving average of the send latency, in microseconds. It is reset to zero after a poll interval without
    /// sends.
    send_us: AtomicU64,
    /// The number of sends since the last poll. `throttled` counts how many of them the queue throttled.
    sends: AtomicU64,
    throttled: AtomicU64,
    /// 1 if the queue throttled at least 10% of the sends in the last complete poll interval, otherwise 0.
    is_throttled: AtomicU8,
}

impl Pressure {
    /// Creates the state with no backpressure.
    pub fn new(limits: PressureLimits, clock: SharedClock, telemetry: SharedTelemetry) -> Self {
        Self {
            storage: StorageLedger::default(),
            rates: Arc::default(),
            limits,
            load: Arc::default(),
            clock,
            telemetry,
            depth: DepthGate::default(),
            shares: FairShares::default(),
            separate: Vec::new(),
            queues: QueueDirectory::default(),
            send_us: AtomicU64::new(0),
            sends: AtomicU64::new(0),
            throttled: AtomicU64::new(0),
            is_throttled: AtomicU8::new(0),
        }
    }

    /// Replaces the limits.
    pub fn set_limits(&mut self, limits: PressureLimits) {
        self.limits = limits;
    }

    /// Makes the depth of a separate queue apply to these tenants. Call this for each queue in order.
    pub fn add_queue(&mut self, name: &str, tenants: &[String]) {
        self.queues.add(name, tenants);
        self.separate.push(Default::default());
    }

    /// Returns the load counters of this process. The code that starts work or allocates memory updates them.
    pub fn load(&self) -> &Arc<LocalLoad> {
        &self.load
    }

    /// Updates the load metrics. Call this before the metrics are read.
    pub fn export_metrics(&self) {
        self.telemetry
            .set_in_flight(self.load.events_in_flight(), self.load.bytes());
    }

    /// Returns the interval at which [`Self::poll`] should be called.
    pub fn interval(&self) -> Duration {
        self.limits.poll
    }

    /// Returns whether a new event from this tenant may be admitted now. If so, counts the event toward the tenant's
    /// share.
    pub fn admits(&self, tenant: &Name) -> bool {
        let (gate, shares) = self.queue_of(tenant);
        let level =
            self.level_with_load(gate.level(Some(tenant.as_str()), &self.limits, || self.now()));
        level != PressureLevel::Full && shares.try_acquire(tenant, level == PressureLevel::Shared)
    }

    /// Removes an event that was rejected for another reason from the tenant's share.
    pub fn release(&self, tenant: &Name) {
        self.queue_of(tenant).1.release(tenant);
    }

    fn queue_of(&self, tenant: &Name) -> (&DepthGate, &FairShares) {
        let (queue, _) = self
            .queues
            .choose_queue(tenant.as_str(), || self.clock.wall_ms());
        match queue.map(|index| &self.separate[index]) {
            Some((gate, shares)) => (gate, shares),
            None => (&self.depth, &self.shares),
        }
    }

    /// Returns the current level of backpressure.
    pub fn level(&self) -> PressureLevel {
        self.level_with_load(self.depth.level(None, &self.limits, || self.now()))
    }

    /// Combines the level that a queue's depth calls for with this process's own load.
    fn level_with_load(&self, by_depth: PressureLevel) -> PressureLevel {
        let events_in_flight = self.load.events_in_flight();
        if events_in_flight >= self.limits.max_running {
            return PressureLevel::Full;
        }
        let is_near_limit = events_in_flight >= self.limits.max_running / 4 * 3;
        by_depth.max(if is_near_limit || self.is_under_pressure() {
            PressureLevel::Shared
        } else {
            PressureLevel::Open
        })
    }

    /// Returns whether the last depth reading is too old to be used. A queue that reports no depth does not become
    /// stale, because [`Self::poll`] then refreshes the time of the reading.
    pub fn is_stale(&self) -> bool {
        self.depth.is_stale(&self.limits, self.now())
    }

    /// Returns the depth that counts toward the water marks, unless it is unknown or stale.
    pub fn depth(&self) -> Option<u64> {
        self.depth.total().filter(|_| !self.is_stale())
    }

    /// Returns the thresholds.
    pub fn limits(&self) -> &PressureLimits {
        &self.limits
    }

    fn is_under_pressure(&self) -> bool {
        let send = Duration::from_micros(self.send_us.load(Ordering::Relaxed));
        self.load.bytes() >= self.limits.memory_budget / 4 * 3
            || send >= self.limits.slow_send
            || self.is_throttled.load(Ordering::Relaxed) == 1
    }

    /// Records the duration of a send attempt, successful or not, and whether the queue throttled it.
    pub fn record_send(&self, elapsed: Duration, is_throttled: bool) {
        const SMOOTHING_DIVISOR: u64 = 16;
        let elapsed = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX / SMOOTHING_DIVISOR);
        self.sends.fetch_add(1, Ordering::Relaxed);
        if is_throttled {
            self.throttled.fetch_add(1, Ordering::Relaxed);
        }
        // Concurrent sends can overwrite each other's updates, which is acceptable for an average.
        let average_us = self.send_us.load(Ordering::Relaxed);
        let average_us = average_us - average_us / SMOOTHING_DIVISOR + elapsed / SMOOTHING_DIVISOR;
        self.send_us.store(average_us, Ordering::Relaxed);
    }

    /// Ends a poll interval and records a new depth reading. `read` is `None` if the queue does not report a depth.
    pub fn poll(&self, read: Option<Result<QueueDepth, QueueError>>) {
        self.poll_by_tenant(read, None);
    }

    /// Like [`Self::poll`], with the number of queued messages of each tenant if that is known.
    pub fn poll_by_tenant(
        &self,
        read: Option<Result<QueueDepth, QueueError>>,
        by_tenant: Option<Vec<(TenantId, u64)>>,
    ) {
        self.compute_shares();
        match read {
            Some(Ok(depth)) => {
                let total = depth.total().saturating_sub(depth.exempt);
                if let Some(level) = self
                    .depth
                    .observe(total, by_tenant, &self.limits, self.now())
                {
                    tracing::info!(
                        target: target::MONITOR,
                        depth = total,
                        level = level.name(),
                        "the queue's pressure changed"
                    );
                }
                self.telemetry
                    .set_queue_depth(depth.visible, depth.in_flight, depth.delayed);
            }
            Some(Err(error)) => {
                tracing::warn!(target: target::MONITOR, %error, "the queue's depth could not be read");
            }
            None => self.depth.record_missing_reading(self.now()),
        }
        self.telemetry
            .set_backpressure(self.level() as i64, self.is_stale());
    }

    /// Records a depth reading of each separate queue, in the order in which they were added.
    pub fn poll_separate(&self, readings: Vec<Result<QueueDepth, QueueError>>) {
        let queues = self.queues.names().iter().zip(&self.separate);
        for ((queue, (gate, _)), read) in queues.zip(readings) {
            match read.map(QueueDepth::total) {
                Ok(depth) => {
                    if let Some(level) = gate.observe(depth, None, &self.limits, self.now()) {
                        tracing::info!(
                            target: target::MONITOR,
                            queue,
                            depth,
                            level = level.name(),
                            "the queue's pressure changed"
                        );
                    }
                    self.telemetry.set_separate_queue_depth(queue, depth);
                }
                Err(error) => {
                    tracing::warn!(target: target::MONITOR, queue, %error, "the queue's depth could not be read");
                }
            }
        }
    }

    fn compute_shares(&self) {
        self.shares.end_interval();
        for (_, shares) in &self.separate {
            shares.end_interval();
        }
        let send_count = self.sends.swap(0, Ordering::Relaxed);
        let throttled = self.throttled.swap(0, Ordering::Relaxed);
        // Require at least 10% of the sends, because any busy queue throttles a few.
        let is_throttled = throttled > 0 && throttled * 10 >= send_count;
        self.is_throttled
            .store(u8::from(is_throttled), Ordering::Relaxed);
        if send_count == 0 {
            self.send_us.store(0, Ordering::Relaxed);
        }
    }

    fn now(&self) -> u64 {
        hookgate_process::clock::millis(self.clock.monotonic())
    }
}

#[cfg(test)]
mod tests;
