//! Limits the number and total size of the events held in memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_delivery::broker::BATCH_SIZE;
use hookgate_delivery::event::Event;
use tokio::sync::Notify;

use crate::limits::Limits;
use crate::telemetry::Telemetry;

/// The maximum size of an SQS message. A requested message is assumed to be this large until it arrives.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

#[derive(Default, Clone, Copy)]
struct BudgetUsage {
    events: usize,
    bytes: usize,
}

/// Tracks the number and size of in-flight events against the configured limits.
pub(super) struct InFlightBudget {
    limits: Limits,
    usage: Mutex<BudgetUsage>,
    freed: Notify,
    telemetry: Arc<Telemetry>,
}

/// An event that counts against the in-flight budget until it is dropped.
pub(super) struct InFlightEvent {
    pub event: Event,
    budget: Arc<InFlightBudget>,
}

impl InFlightBudget {
    pub fn new(limits: &Limits, telemetry: Arc<Telemetry>) -> Arc<Self> {
        Arc::new(Self {
            limits: limits.clone(),
            usage: Mutex::default(),
            freed: Notify::new(),
            telemetry,
        })
    }

    fn usage(&self) -> MutexGuard<'_, BudgetUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for free capacity and returns how many messages to request. `requested` is the number of messages that pending
    /// pulls have already requested. An additional concurrent pull is started only for a full batch.
    pub async fn for_pull(&self, requested: usize) -> usize {
        let min = if requested == 0 { 1 } else { BATCH_SIZE };
        loop {
            let usage = *self.usage();
            let by_count = self.limits.max_in_flight.saturating_sub(usage.events);
            let by_bytes = self
                .limits
                .max_bytes
                .saturating_sub(usage.bytes)
                .div_ceil(MAX_MESSAGE_BYTES);
            let capacity = by_count.min(by_bytes).saturating_sub(requested);
            if capacity >= min {
                return capacity.min(BATCH_SIZE);
            }
            self.freed.notified().await;
        }
    }

    pub fn hold(self: &Arc<Self>, event: Event) -> InFlightEvent {
        let mut usage = self.usage();
        usage.events += 1;
        usage.bytes += event.size();
        self.telemetry.add_in_flight(1, event.size());
        InFlightEvent {
            event,
            budget: Arc::clone(self),
        }
    }
}

impl Drop for InFlightEvent {
    fn drop(&mut self) {
        let mut usage = self.budget.usage();
        usage.events -= 1;
        usage.bytes -= self.event.size();
        self.budget.telemetry.add_in_flight(-1, self.event.size());
        self.budget.freed.notify_one();
    }
}
