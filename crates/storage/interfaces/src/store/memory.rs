//! An in-memory claim store, which is the reference implementation. It is meant for tests and benchmarks, and is not
//! durable.
//!
//! The store keeps either all claims, for tests, or only the newest ones, so that memory use stays bounded in a
//! benchmark.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_process::clock::SharedClock;

use super::search::matching_id;
use super::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError, rules,
};
use crate::identity::EventKey;
use crate::inspect::{Inspect, Inspection};

/// A claim store that keeps its records in memory.
pub struct MemoryStore {
    clock: SharedClock,
    claims: Arc<Mutex<Claims>>,
}

struct Claims {
    by_key: HashMap<String, Claim>,
    /// The capacity and the claim keys, oldest first, if the number of claims is limited.
    order: Option<(usize, VecDeque<String>)>,
}

impl Claims {
    fn store_claim(&mut self, key: &str, claim: Claim) {
        if self.by_key.insert(key.to_owned(), claim).is_some() {
            return;
        }
        if let Some((capacity, order)) = &mut self.order {
            if order.len() == *capacity
                && let Some(oldest) = order.pop_front()
            {
                self.by_key.remove(&oldest);
            }
            order.push_back(key.to_owned());
        }
    }
}

impl MemoryStore {
    /// Creates an empty store with no capacity limit.
    pub fn new(clock: SharedClock) -> Self {
        Self::from_parts(clock, HashMap::new(), None)
    }

    /// Creates an empty store that keeps up to `capacity` claims and evicts the oldest when it is full.
    pub fn bounded(clock: SharedClock, capacity: usize) -> Self {
        let eviction_order = VecDeque::with_capacity(capacity);
        Self::from_parts(
            clock,
            HashMap::with_capacity(capacity + 1),
            Some((capacity, eviction_order)),
        )
    }

    fn from_parts(
        clock: SharedClock,
        by_key: HashMap<String, Claim>,
        order: Option<(usize, VecDeque<String>)>,
    ) -> Self {
        Self {
            clock,
            claims: Arc::new(Mutex::new(Claims { by_key, order })),
        }
    }

    /// Returns a store that shares these claims but uses a different clock, to simulate gateways whose clocks differ.
    #[must_use]
    pub fn with_clock(&self, clock: SharedClock) -> Self {
        Self {
            clock,
            claims: Arc::clone(&self.claims),
        }
    }

    fn claims(&self) -> MutexGuard<'_, Claims> {
        self.claims.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inspect for MemoryStore {
    async fn inspect(&self) -> Inspection {
        Inspection::default()
    }
}

impl ClaimStore for MemoryStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        let mut claims = self.claims();
        let stored_claim = claims.by_key.get(&request.key).cloned();
        let (claimed, write) = rules::claim(stored_claim, request, self.clock.wall_ms());
        if let Some(record) = write {
            claims.store_claim(&request.key, record);
        }
        Ok(claimed)
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let mut claims = self.claims();
        let found = claims.by_key.get(&settlement.key);
        if rules::can_settle(found, &settlement.claim, self.clock.wall_ms()) {
            claims.store_claim(&settlement.key, settlement.claim.clone());
        }
        Ok(Replication::Durable)
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        let mut claims = self.claims();
        let Some(found) = claims
            .by_key
            .get_mut(key)
            .filter(|found| rules::can_release(found, token))
        else {
            return Ok(());
        };
        match mode {
            Release::Delete => drop(claims.by_key.remove(key)),
            Release::EndLease => found.lease_until = 0,
        }
        Ok(())
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let mut claims = self.claims();
        let found = claims.by_key.get(key);
        let reopened_claim = rules::forget(found, request, self.clock.wall_ms());
        let record_result =
            reopened_claim.map(|reopened_claim| claims.store_claim(key, reopened_claim));
        Ok(record_result.is_some())
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let now = self.clock.wall_ms();
        Ok(self
            .claims()
            .by_key
            .get(key)
            .filter(|claim| !claim.is_expired(now))
            .cloned())
    }

    fn search(&self, event: &EventKey) -> Result<Option<Vec<String>>, StoreError> {
        let claims = self.claims();
        let now = self.clock.wall_ms();
        let ids = claims
            .by_key
            .iter()
            .filter(|(_, claim)| !claim.is_expired(now))
            .filter_map(|(key, claim)| matching_id(event, key, &claim.body_sha256))
            .collect();
        Ok(Some(ids))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hookgate_process::clock::ManualClock;

    use super::*;
    use crate::store::ContentDigests;

    #[tokio::test]
    async fn a_bounded_store_evicts_the_oldest_claim() {
        let store = MemoryStore::bounded(ManualClock::at(1_700_000_000_000), 2);
        for key in ["a", "b", "b", "c"] {
            let request = ClaimRequest {
                key: key.to_owned(),
                token: ClaimToken::new(),
                lease: Duration::from_secs(1),
                group: String::new(),
                queue: String::new(),
                content: ContentDigests::default(),
                any_content: false,
                ttl: Duration::from_secs(60),
                take_over: None,
            };
            store.claim(&request).await.unwrap();
        }
        let mut is_kept_by_key = Vec::new();
        for key in ["a", "b", "c"] {
            is_kept_by_key.push(store.get_claim(key).await.unwrap().is_some());
        }
        assert_eq!(is_kept_by_key, [false, true, true]);
    }
}
