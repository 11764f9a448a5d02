//! The accounts of deleted tenants. Their events that arrived before they were bound belong to the owner of the shared source,
//! and are erased with the tenant.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{OnceLock, PoisonError, RwLock};

use hookgate_delivery::event::Event;
use hookgate_message::Received;

/// The time of the latest deletion, by source (`OWNER/SOURCE`) and account.
type Deletions = HashMap<String, HashMap<String, u64>>;

/// Selects the events that must no longer be delivered or stored.
#[derive(Default)]
pub struct ErasedAccounts(OnceLock<RwLock<Deletions>>);

impl ErasedAccounts {
    /// Adds the accounts, by source, of a tenant that was deleted at a time in milliseconds since the Unix epoch.
    pub fn add(&self, accounts: &BTreeMap<String, BTreeSet<String>>, deleted_at: u64) {
        for (source, accounts) in accounts {
            let deletions = self.0.get_or_init(RwLock::default);
            let mut deletions = deletions.write().unwrap_or_else(PoisonError::into_inner);
            let times = deletions.entry(source.clone()).or_default();
            for account in accounts {
                let time = times.entry(account.clone()).or_default();
                *time = deleted_at.max(*time);
            }
        }
    }

    /// Returns whether a shared source's owner received an event before its account's tenant was deleted.
    pub fn contains(&self, event: &Event) -> bool {
        let Some(deletions) = self.0.get() else {
            return false;
        };
        let deletions = deletions.read().unwrap_or_else(PoisonError::into_inner);
        let Some(times) = deletions.get(event.source().trim_start_matches('/')) else {
            return false;
        };
        Received::read_unresolved(&event.message).is_ok_and(|event| {
            let deleted_at = event.account().and_then(|account| times.get(account));
            deleted_at.is_some_and(|time| event.context.received_at < *time)
        })
    }
}
