//! The number and size of stored events, by key and by tenant.

use std::collections::HashMap;

use hookgate_policy::event::Event;
use serde::{Deserialize, Serialize};

/// A number of stored events, and their size with any large bodies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUsage {
    /// The number of events.
    pub events: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

impl KeyUsage {
    /// Returns whether no event is counted.
    pub fn is_empty(&self) -> bool {
        self.events == 0
    }

    /// Counts an event whose record has `size` bytes.
    pub fn add(&mut self, event: &Event, size: usize) {
        self.events += 1;
        self.bytes += stored_bytes(event, size);
    }

    /// Records the removal of an event, after which the key has `remaining` ones. Uncounted events are older, and leave first.
    pub(crate) fn remove(&mut self, bytes: u64, remaining: u64) {
        if remaining < self.events {
            self.events = remaining;
            self.bytes = self.bytes.saturating_sub(bytes);
        }
    }
}

/// Adds the size of an event's large body, if any, to the `size` of its record.
pub(crate) fn stored_bytes(event: &Event, size: usize) -> u64 {
    let body = event.message.object().map_or(0, |object| object.size);
    // The limit keeps the sums from overflowing, whatever a foreign message claims.
    size as u64 + u64::from(u32::try_from(body).unwrap_or(u32::MAX))
}

/// A tenant's use of a parking store. An event counts once for each of its destinations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ParkingUsage {
    /// The number of parked events.
    pub parked_events: u64,
    /// The size of the waiting and parked events in bytes.
    pub bytes: u64,
    /// The part of `bytes` that is held. Only a parking file reports it.
    pub unrouted_bytes: u64,
    /// The number of records that the store has returned for these figures.
    pub records: u64,
}

/// The usage of each tenant that has any, by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct UsageByTenant(pub HashMap<String, ParkingUsage>);

impl UsageByTenant {
    /// Adds waiting or parked keys of a tenant.
    pub fn add(&mut self, tenant: &str, usage: KeyUsage, is_waiting: bool) {
        if !usage.is_empty() {
            let total = self.0.entry(tenant.to_owned()).or_default();
            total.bytes += usage.bytes;
            total.records += 1;
            if !is_waiting {
                total.parked_events += usage.events;
            }
        }
    }

    /// Records that the events of a key that has been added have yet to be routed.
    pub fn mark_unrouted(&mut self, tenant: &str, usage: KeyUsage) {
        if let Some(total) = self.0.get_mut(tenant) {
            total.unrouted_bytes += usage.bytes;
        }
    }
}
