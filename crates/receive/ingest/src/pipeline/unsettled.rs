//! The claims whose settlement has failed and is still retried.

use std::sync::atomic::AtomicBool;

use dashmap::DashMap;
use hookgate_interfaces::store::Claim;
use tokio::time::Instant;

/// The settlements that are waiting to be retried, by claim key.
#[derive(Default)]
pub(super) struct PendingSettlements {
    pub table: DashMap<String, PendingSettlement>,
    /// True while a task retries the settlements.
    pub is_retrying: AtomicBool,
    /// True once a graceful shutdown has started.
    pub is_draining: AtomicBool,
}

#[derive(Clone)]
pub(super) struct PendingSettlement {
    pub claim: Claim,
    pub until: Instant,
}

impl PendingSettlements {
    /// Returns the claim that is waiting to be written for `key`, if there is one.
    pub fn find(&self, key: &str) -> Option<Claim> {
        self.table.get(key).map(|waiting| waiting.claim.clone())
    }

    /// Removes a settlement, unless a newer settlement of the same event has replaced it.
    pub fn remove(&self, key: &str, claim: &Claim) {
        self.table
            .remove_if(key, |_, waiting| waiting.claim.token == claim.token);
    }
}
