//! The accounts of deleted tenants. Their events that arrived before they were bound belong to the owner of the shared source,
//! and are erased with the tenant.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{OnceLock, PoisonError, RwLock};

use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;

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
            let deleted_at_by_account = deletions.entry(source.clone()).or_default();
            for account in accounts {
                let time = deleted_at_by_account.entry(account.clone()).or_default();
                *time = deleted_at.max(*time);
            }
        }
    }

    /// Returns whether a shared source's owner received an event before its account's tenant was deleted.
    pub fn contains(&self, event: &Event) -> bool {
        self.later_deletion_time(event).is_some()
    }

    /// Like [`Self::contains`], unless the clock has been set back to before the deletion. New events would then match too.
    pub(crate) fn discards(&self, event: &Event) -> bool {
        self.later_deletion_time(event)
            .is_some_and(|at| at <= wall_ms())
    }

    fn later_deletion_time(&self, event: &Event) -> Option<u64> {
        let deletions = self.0.get()?.read().unwrap_or_else(PoisonError::into_inner);
        let times = deletions.get(event.source().trim_start_matches('/'))?;
        let event = Received::read_unresolved(&event.message).ok()?;
        let deleted_at = *times.get(event.account()?)?;
        (event.context.received_at < deleted_at).then_some(deleted_at)
    }
}

#[cfg(test)]
mod tests {
    use hookgate_message::header::ACCOUNT;
    use hookgate_policy::testing::sample;

    use super::*;

    #[test]
    fn only_an_accounts_events_from_before_a_past_deletion_are_discarded() {
        let event = |account: &str, at| {
            let headers = format!(r#""headers":[["{ACCOUNT}","{account}"]],"generation""#);
            sample("a", "e", 1)
                .with(r#""generation""#, &headers)
                .received(at)
        };
        let source = event("1", 0).source().trim_start_matches('/').to_owned();
        let erased = ErasedAccounts::default();
        let now = wall_ms();
        for (account, deleted_at) in [("1", now), ("2", now + 3_600_000)] {
            erased.add(
                &[(source.clone(), [account.into()].into())].into(),
                deleted_at,
            );
        }
        let events = [("1", now - 1), ("1", now), ("2", now), ("3", now - 1)];
        let discarded = events.map(|(account, at)| erased.discards(&event(account, at)));
        assert_eq!(discarded, [true, false, false, false]);
    }
}
