//! Limits the number and total size of the events held in memory.
//!
//! One tenant may fill the budget. A reserve beyond it is for the tenants that hold little, so that they need not wait.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_policy::broker::BATCH_SIZE;
use hookgate_policy::event::Event;
use tokio::sync::Notify;

use crate::limits::Limits;
use crate::telemetry::Telemetry;

/// The maximum size of an SQS message. A requested message is assumed to be this large until it arrives.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// The limits divided by this number are the reserve.
const RESERVE_DIVISOR: usize = 4;

/// A tenant may use the reserve while it holds no more than the limits divided by this number.
const SMALL_TENANT_DIVISOR: usize = 32;

#[derive(Default)]
struct Holdings {
    total: BudgetUsage,
    tenants: BTreeMap<String, BudgetUsage>,
}

#[derive(Default, Clone, Copy)]
struct BudgetUsage {
    events: usize,
    bytes: usize,
}

impl BudgetUsage {
    /// Returns how many more messages fit within these limits.
    fn remaining_capacity(self, events: usize, bytes: usize) -> usize {
        let by_bytes = bytes.saturating_sub(self.bytes).div_ceil(MAX_MESSAGE_BYTES);
        events.saturating_sub(self.events).min(by_bytes)
    }
}

/// Tracks the number and size of in-flight events against the configured limits.
pub(super) struct InFlightBudget {
    limits: Limits,
    usage: Mutex<Holdings>,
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

    fn usage(&self) -> MutexGuard<'_, Holdings> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for free capacity and returns how many messages to request, up to `max`. `requested` is the number of messages that pending
    /// pulls have already requested. An additional concurrent pull is started only for a large batch.
    pub async fn wait_for_pull_capacity(&self, requested: usize, max: usize) -> usize {
        let min_capacity = if requested == 0 {
            1
        } else {
            BATCH_SIZE.max(max / 2)
        };
        loop {
            let free_capacity = self
                .usage()
                .total
                .remaining_capacity(self.limits.max_in_flight, self.limits.max_bytes);
            let capacity = free_capacity.saturating_sub(requested);
            if capacity >= min_capacity {
                return capacity.min(max);
            }
            self.freed.notified().await;
            // Messages are deleted in batches, so the rest of this one is about to finish.
            tokio::task::yield_now().await;
        }
    }

    /// Returns how many messages the reserve has room for, if any, and the tenants that may not use it.
    pub fn reserve_capacity_left(&self) -> Option<(usize, Vec<String>)> {
        let Limits {
            max_in_flight,
            max_bytes,
            ..
        } = self.limits;
        let with_reserve = |limit: usize| limit.saturating_add(limit / RESERVE_DIVISOR);
        let usage = self.usage();
        let free_capacity = usage
            .total
            .remaining_capacity(with_reserve(max_in_flight), with_reserve(max_bytes));
        let large_tenants = usage.tenants.iter().filter(|(_, held)| {
            held.events > max_in_flight / SMALL_TENANT_DIVISOR
                || held.bytes > max_bytes / SMALL_TENANT_DIVISOR
        });
        // Half of the room, so that one tenant's batch cannot fill it.
        let batch_size = free_capacity.div_ceil(2).min(BATCH_SIZE);
        (batch_size > 0).then(|| {
            (
                batch_size,
                large_tenants.map(|(name, _)| name.clone()).collect(),
            )
        })
    }

    /// Returns whether no further message can be requested now.
    pub fn is_full(&self) -> bool {
        let total = self.usage().total;
        total.remaining_capacity(self.limits.max_in_flight, self.limits.max_bytes) == 0
    }

    pub fn holds_events_of(&self, tenant: &str) -> bool {
        self.usage().tenants.contains_key(tenant)
    }

    pub fn track_in_flight(self: &Arc<Self>, event: Event) -> InFlightEvent {
        let Holdings { total, tenants } = &mut *self.usage();
        let name = event.tenant_and_source().0;
        let tenant = match tenants.get_mut(name) {
            Some(tenant) => tenant,
            None => tenants.entry(name.to_owned()).or_default(),
        };
        for usage in [total, tenant] {
            usage.events += 1;
            usage.bytes += event.size();
        }
        self.telemetry.add_in_flight(1, event.size());
        InFlightEvent {
            event,
            budget: Arc::clone(self),
        }
    }
}

impl Drop for InFlightEvent {
    fn drop(&mut self) {
        let Holdings { total, tenants } = &mut *self.budget.usage();
        let name = self.event.tenant_and_source().0;
        for usage in std::iter::once(total).chain(tenants.get_mut(name)) {
            usage.events -= 1;
            usage.bytes -= self.event.size();
        }
        if tenants.get(name).is_some_and(|usage| usage.events == 0) {
            tenants.remove(name);
        }
        self.budget.telemetry.add_in_flight(-1, self.event.size());
        self.budget.freed.notify_one();
    }
}
