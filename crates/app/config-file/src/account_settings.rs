//! The validated forms of a source's `account` and of a tenant's `accounts`.

use std::sync::Arc;

use hookgate_ingest::tenants::{BoundTenant, TenantAccounts, TenantLimits, TenantQuota};
use hookgate_message::Name;
use hookgate_plugin_host::ordering::{KeyLocator, KeyLocatorError};

/// A source's `account`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccountSetting {
    /// The location that the provider's manifest names.
    Auto,
    /// This location.
    At(KeyLocator),
}

impl AccountSetting {
    /// Returns `None` for a blank value.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, KeyLocatorError> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Some(Self::Auto));
        }
        Ok(KeyLocator::parse(text)?.map(Self::At))
    }
}

/// A tenant that has accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountHolder {
    /// The tenant's name.
    pub tenant: Name,
    /// The tenant's limits.
    pub limits: TenantLimits,
    /// The accounts.
    pub accounts: Arc<TenantAccounts>,
}

impl AccountHolder {
    /// Returns `None` if there are no accounts.
    pub(super) fn new(
        tenant: &str,
        limits: TenantLimits,
        accounts: TenantAccounts,
    ) -> Option<Self> {
        Some(Self {
            tenant: Name::new(tenant).filter(|_| !accounts.is_empty())?,
            limits,
            accounts: Arc::new(accounts),
        })
    }

    /// Converts the tenant for the gateway. `quota` is that of its own sources, if it has any.
    pub fn bound_tenant(&self, quota: Option<&Arc<TenantQuota>>, version: u64) -> Arc<BoundTenant> {
        Arc::new(BoundTenant {
            name: self.tenant.clone(),
            quota: quota.map_or_else(|| Arc::new(TenantQuota::new(self.limits)), Arc::clone),
            version,
            accounts: Arc::clone(&self.accounts),
        })
    }
}
