//! Shares the capacity for retries between tenants and their destinations, so that a retry at one that is down or paused does
//! not hold back the retries at others.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_backlog::record::BacklogId;

use crate::processing::fair_budget::EqualShares;

/// The keys of one destination that are marked for retry.
#[derive(Default)]
struct DestinationKeys {
    waiting: BTreeSet<String>,
    running: BTreeSet<String>,
}

/// The keys that are marked for retry, by destination.
#[derive(Default)]
pub(super) struct RetryQueues {
    destinations: BTreeMap<String, DestinationKeys>,
    shares: EqualShares,
}

impl RetryQueues {
    /// Adds a key, unless it is already waiting or running.
    pub fn push(&mut self, id: BacklogId) {
        if !self.destinations.contains_key(&id.destination) {
            self.shares.add(&id.destination);
        }
        let keys = self.destinations.entry(id.destination).or_default();
        if !keys.running.contains(&id.key) {
            keys.waiting.insert(id.key);
        }
    }

    /// Returns the first waiting key of a destination that uses less than its share of `capacity`, and marks it as
    /// running. Each destination's share is at least one key.
    pub fn pop(&mut self, capacity: usize) -> Option<BacklogId> {
        let mut below_share = self
            .destinations
            .iter_mut()
            .filter(|(name, keys)| keys.running.len() < self.shares.share(name, capacity));
        below_share.find_map(|(destination, keys)| {
            let key = keys.waiting.pop_first()?;
            keys.running.insert(key.clone());
            Some(BacklogId {
                key,
                destination: destination.clone(),
            })
        })
    }

    pub fn finish(&mut self, id: &BacklogId) {
        if let Some(keys) = self.destinations.get_mut(&id.destination) {
            keys.running.remove(&id.key);
            if keys.running.is_empty() && keys.waiting.is_empty() {
                self.destinations.remove(&id.destination);
                self.shares.remove(&id.destination);
            }
        }
    }
}
