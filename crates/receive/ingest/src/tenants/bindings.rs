//! Finds the tenant to which an account of a shared source is bound.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hookgate_message::Name;
use hookgate_plugin_host::ordering::KeyLocator;
use rpds::HashTrieMapSync;

use super::TenantQuota;

/// The accounts of one tenant, by the [shared name](Name::shared) of their source.
pub type TenantAccounts = BTreeMap<Name, BTreeSet<String>>;

/// The settings that make a source shared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountRule {
    /// The location of an event's account.
    pub locator: KeyLocator,
    /// The name under which other tenants receive the source's events.
    pub shared_name: Name,
}

/// A tenant that receives the events of some accounts.
#[derive(Debug)]
pub struct BoundTenant {
    /// The tenant's name.
    pub name: Name,
    /// The quota, which the tenant's own sources also use.
    pub quota: Arc<TenantQuota>,
    /// For a tenant of the management API: the version of its settings. Otherwise 0.
    pub version: u64,
    /// The accounts.
    pub accounts: Arc<TenantAccounts>,
}

impl BoundTenant {
    /// Returns a tenant for an event that already belongs to it.
    pub(crate) fn without_accounts(name: Name, quota: Arc<TenantQuota>, version: u64) -> Self {
        Self {
            name,
            quota,
            version,
            accounts: Arc::default(),
        }
    }

    fn all_accounts(&self) -> impl Iterator<Item = (&Name, &String)> {
        self.accounts
            .iter()
            .flat_map(|(source, accounts)| accounts.iter().map(move |account| (source, account)))
    }

    fn has_account(&self, source: &Name, account: &str) -> bool {
        self.accounts
            .get(source)
            .is_some_and(|accounts| accounts.contains(account))
    }
}

/// The bound accounts of many tenants. A copy shares the memory that it does not change.
#[derive(Clone, Default)]
pub struct Bindings {
    tenants: HashTrieMapSync<Name, Arc<BoundTenant>>,
    /// The tenant of each account, by the shared name of its source.
    by_source: HashTrieMapSync<Name, HashTrieMapSync<String, Name>>,
}

impl Bindings {
    pub(super) fn find(&self, source: &Name, account: &str) -> Option<&Arc<BoundTenant>> {
        self.tenants.get(self.by_source.get(source)?.get(account)?)
    }

    pub(super) fn tenant(&self, name: &str) -> Option<&Arc<BoundTenant>> {
        self.tenants.get(name)
    }

    pub(super) fn tenant_names(&self) -> impl Iterator<Item = &Name> {
        self.tenants.keys()
    }

    /// Replaces or removes a tenant's accounts.
    pub fn set(&mut self, name: &Name, tenant: Option<Arc<BoundTenant>>) {
        let old_tenant = self.tenants.get(name).cloned();
        let holds_account = |tenant: &Option<Arc<BoundTenant>>, source, account: &String| {
            tenant
                .as_ref()
                .is_some_and(|tenant| tenant.has_account(source, account))
        };
        for (source, account) in old_tenant.iter().flat_map(|before| before.all_accounts()) {
            // The account's next tenant may have been set first.
            if !holds_account(&tenant, source, account)
                && let Some(accounts) = self.by_source.get_mut(source)
                && accounts.get(account) == Some(name)
            {
                accounts.remove_mut(account);
            }
        }
        for (source, account) in tenant.iter().flat_map(|tenant| tenant.all_accounts()) {
            if !self.by_source.contains_key(source) {
                self.by_source
                    .insert_mut(source.clone(), HashTrieMapSync::default());
            }
            if let Some(accounts) = self.by_source.get_mut(source)
                && accounts.get(account) != Some(name)
            {
                accounts.insert_mut(account.clone(), name.clone());
            }
        }
        match tenant {
            Some(tenant) => self.tenants.insert_mut(name.clone(), tenant),
            None => _ = self.tenants.remove_mut(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(bindings: &mut Bindings, tenant: &str, accounts: &[&str]) {
        let name = Name::new(tenant).unwrap();
        let accounts = accounts.iter().map(|&account| account.to_owned());
        let tenant = BoundTenant {
            name: name.clone(),
            quota: Arc::default(),
            version: 0,
            accounts: Arc::new([(source(), accounts.collect())].into()),
        };
        bindings.set(&name, Some(Arc::new(tenant)));
    }

    fn source() -> Name {
        Name::of_source("platform_github").unwrap()
    }

    fn tenant_of<'a>(bindings: &'a Bindings, account: &str) -> Option<&'a str> {
        Some(bindings.find(&source(), account)?.name.as_str())
    }

    #[test]
    fn an_account_moves_whichever_of_its_tenants_is_updated_first() {
        let mut original = Bindings::default();
        set(&mut original, "acme", &["1", "2"]);
        let changes: [(&str, &[&str]); 2] = [("acme", &["2"]), ("beta", &["1"])];
        for order in [[0, 1], [1, 0]] {
            let mut bindings = original.clone();
            for (tenant, accounts) in order.map(|index| changes[index]) {
                set(&mut bindings, tenant, accounts);
            }
            assert_eq!(tenant_of(&bindings, "1"), Some("beta"));
            assert_eq!(tenant_of(&bindings, "2"), Some("acme"));
            bindings.set(&Name::new("acme").unwrap(), None);
            assert_eq!(tenant_of(&bindings, "2"), None);
        }
        assert_eq!(tenant_of(&original, "1"), Some("acme"));
    }
}
