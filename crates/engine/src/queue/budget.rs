//! Limits the number and total size of the events held in memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_delivery::broker::BATCH;
use hookgate_delivery::event::Event;
use tokio::sync::Notify;

use crate::limits::Limits;
use crate::telemetry::Telemetry;

/// The maximum size of an SQS message. A requested message is assumed to be this large until it arrives.
const LARGEST: usize = 1 << 20;

#[derive(Default, Clone, Copy)]
struct BudgetUsage {
    events: usize,
    bytes: usize,
}

/// Tracks the number and size of in-flight events against the configured limits.
pub(super) struct InFlightBudget {
    limits: Limits,
    taken: Mutex<BudgetUsage>,
    freed: Notify,
    telemetry: Arc<Telemetry>,
}

/// An event that counts against the in-flight budget until it is dropped.
pub(super) struct InFlightEvent {
    pub event: Event,
    room: Arc<InFlightBudget>,
}

impl InFlightBudget {
    pub fn new(limits: &Limits, telemetry: Arc<Telemetry>) -> Arc<Self> {
        Arc::new(Self {
            limits: limits.clone(),
            taken: Mutex::default(),
            freed: Notify::new(),
            telemetry,
        })
    }

    fn taken(&self) -> MutexGuard<'_, BudgetUsage> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for free capacity and returns how many messages to request. `asked` is the number of messages that pending
    /// pulls have already requested. An additional concurrent pull is started only for a full batch.
    pub async fn for_pull(&self, asked: usize) -> usize {
        let least = if asked == 0 { 1 } else { BATCH };
        loop {
            let taken = *self.taken();
            let by_count = self.limits.max_in_flight.saturating_sub(taken.events);
            let by_bytes = self
                .limits
                .max_bytes
                .saturating_sub(taken.bytes)
                .div_ceil(LARGEST);
            let room = by_count.min(by_bytes).saturating_sub(asked);
            if room >= least {
                return room.min(BATCH);
            }
            self.freed.notified().await;
        }
    }

    pub fn hold(self: &Arc<Self>, event: Event) -> InFlightEvent {
        let mut taken = self.taken();
        taken.events += 1;
        taken.bytes += event.size();
        self.telemetry.add_in_flight(1, event.size());
        InFlightEvent {
            event,
            room: Arc::clone(self),
        }
    }
}

impl Drop for InFlightEvent {
    fn drop(&mut self) {
        let mut taken = self.room.taken();
        taken.events -= 1;
        taken.bytes -= self.event.size();
        self.room.telemetry.add_in_flight(-1, self.event.size());
        self.room.freed.notify_one();
    }
}
