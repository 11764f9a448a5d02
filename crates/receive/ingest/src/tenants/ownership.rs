//! Decides whose event it is, if this process knows enough about the bindings.
//!
//! A binding in the file always applies. Any other decision needs the control store, and a copy from before the start of the
//! process does not count, because an account may have moved since.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config::schema::BoundAccounts;
use hookgate_message::Name;
use hookgate_process::clock::Clock;
use rpds::HashTrieMapSync;

use super::{BoundTenant, Tenants};

/// How long a reading of the control store proves that an account is unbound. A store that hangs fails only after a timeout.
const MAX_READING_AGE: Duration = Duration::from_secs(2);

/// The [shared name](Name::shared) of a source, and one of its accounts.
type AccountId = (Name, String);

fn account_ids(accounts: &BoundAccounts) -> impl Iterator<Item = AccountId> {
    let sources = accounts.iter().filter_map(|(source, accounts)| {
        Some((Name::of_source(&source.replace('/', "_"))?, accounts))
    });
    sources.flat_map(|(source, accounts)| {
        accounts
            .iter()
            .map(move |account| (source.clone(), account.clone()))
    })
}

/// This process's contact with the control store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StoreContact {
    /// The management API is off, so the file has all bindings.
    #[default]
    NoStore,
    /// The process has not read the store since its start.
    NeverRead,
    /// The latest reading has succeeded. It began at this time on the monotonic clock.
    ReadAt(Duration),
    /// The process has read the store, but the latest reading has failed.
    Lost,
}

/// The tenants that this process cannot read, and the accounts that the control store gives them.
#[derive(Default)]
struct UnreadableTenants {
    names: HashSet<String>,
    accounts: HashSet<AccountId>,
}

/// A tenant that has been deleted, and the time of that in milliseconds since the Unix epoch.
type DeletedTenant = (Arc<BoundTenant>, u64);

/// How far the management API's bindings in [`Tenants`] can be trusted. A copy shares the memory that it does not change.
#[derive(Clone, Default)]
pub struct BindingStatus {
    contact: StoreContact,
    unreadable: Arc<UnreadableTenants>,
    /// The latest deletion of a tenant that had each account.
    deletions: HashTrieMapSync<AccountId, DeletedTenant>,
}

impl BindingStatus {
    /// Records a reading of the control store. [`StoreContact::Lost`] changes nothing before the first successful one.
    #[must_use]
    pub fn with_contact(&self, contact: StoreContact) -> Self {
        let mut status = self.clone();
        if (self.contact, contact) != (StoreContact::NeverRead, StoreContact::Lost) {
            status.contact = contact;
        }
        status
    }

    /// Replaces the tenants that cannot be read.
    #[must_use]
    pub fn with_unreadable<'a>(
        &self,
        tenants: impl IntoIterator<Item = (&'a String, &'a BoundAccounts)>,
    ) -> Self {
        let mut unreadable = UnreadableTenants::default();
        for (name, accounts) in tenants {
            unreadable.names.insert(name.clone());
            unreadable.accounts.extend(account_ids(accounts));
        }
        Self {
            unreadable: Arc::new(unreadable),
            ..self.clone()
        }
    }

    /// Adds the accounts of a deleted tenant, which has this name and version in the control store.
    #[must_use]
    pub fn with_deletion(
        &self,
        (name, version): (&Name, u64),
        accounts: &BoundAccounts,
        deleted_at: u64,
    ) -> Self {
        let mut status = self.clone();
        let tenant = Arc::new(BoundTenant::without_accounts(
            name.clone(),
            Arc::default(),
            version,
        ));
        for id in account_ids(accounts) {
            if self
                .deletions
                .get(&id)
                .is_none_or(|(_, time)| *time <= deleted_at)
            {
                status
                    .deletions
                    .insert_mut(id, (Arc::clone(&tenant), deleted_at));
            }
        }
        status
    }
}

/// The tenant that an account's event belongs to.
#[derive(Debug, Clone)]
pub(crate) enum Ownership {
    Bound(Arc<BoundTenant>),
    /// The event belongs to the source's owner.
    Unbound,
    Undecided,
}

/// The bindings at one instant.
pub(crate) struct BindingSnapshot {
    status: Arc<BindingStatus>,
    pub tenants: Arc<Tenants>,
    is_current: bool,
}

impl BindingSnapshot {
    /// `status` must have been loaded before `tenants`, because it is updated after them.
    pub fn new(status: Arc<BindingStatus>, tenants: Arc<Tenants>, clock: &dyn Clock) -> Self {
        let is_current = match status.contact {
            StoreContact::NoStore => true,
            StoreContact::ReadAt(time) => clock.monotonic() <= time + MAX_READING_AGE,
            StoreContact::NeverRead | StoreContact::Lost => false,
        };
        Self {
            status,
            tenants,
            is_current,
        }
    }

    /// Decides for an event that has just arrived. The known bindings still apply while the store is lost.
    pub fn decide(&self, source: &Name, account: &str) -> Ownership {
        if let Some(tenant) = self.tenants.file_bindings.find(source, account) {
            return Ownership::Bound(Arc::clone(tenant));
        }
        let UnreadableTenants { names, accounts } = &*self.status.unreadable;
        if self.status.contact == StoreContact::NeverRead
            || (!names.is_empty() && accounts.contains(&(source.clone(), account.to_owned())))
        {
            return Ownership::Undecided;
        }
        match self.tenants.managed_bindings.find(source, account) {
            Some(tenant) if !names.contains(tenant.name.as_str()) => {
                Ownership::Bound(Arc::clone(tenant))
            }
            None if self.is_current => Ownership::Unbound,
            Some(_) | None => Ownership::Undecided,
        }
    }

    /// Decides for an event in the spill. Another gateway may have received it, so only current bindings apply.
    pub fn decide_spilled(&self, source: &Name, account: &str) -> Ownership {
        if self.is_current || self.tenants.file_bindings.find(source, account).is_some() {
            self.decide(source, account)
        } else {
            Ownership::Undecided
        }
    }

    /// Returns the deleted tenant that has had the account, if it was deleted within `period`.
    pub fn deleted_tenant(
        &self,
        source: &Name,
        account: &str,
        period: RangeInclusive<u64>,
    ) -> Option<Arc<BoundTenant>> {
        let id = (source.clone(), account.to_owned());
        let (tenant, time) = self.status.deletions.get(&id)?;
        period.contains(time).then(|| Arc::clone(tenant))
    }
}
