//! Attributes the claims that do not name their tenant, because both their key and their ordering key are digests.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hookgate_interfaces::queue::TenantId;
use hookgate_interfaces::store::search::HASHED_KEY_PREFIX;

/// The most that one such event is charged, in bytes, so that no tenant pays for the claims from before the start.
const MAX_CLAIM_BYTES: u64 = 512;

/// The number of such events that each tenant has sent since the start.
#[derive(Default)]
pub struct HashedClaims(Mutex<HashMap<TenantId, u64>>);

impl HashedClaims {
    fn counts(&self) -> MutexGuard<'_, HashMap<TenantId, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an event, unless one of its keys names the tenant.
    pub(crate) fn record(&self, tenant: &str, claim_key: &str, group: &str) {
        if group.starts_with(HASHED_KEY_PREFIX) && claim_key.starts_with(HASHED_KEY_PREFIX) {
            *self
                .counts()
                .entry(TenantId::from_name(tenant))
                .or_default() += 1;
        }
    }

    /// Divides the measured size of these claims in proportion to the counts.
    pub fn divide_among_tenants(&self, bytes: u64) -> Vec<(TenantId, u64)> {
        let counts = self.counts();
        let total: u64 = counts.values().sum();
        let bytes = u128::from(bytes.min(total.saturating_mul(MAX_CLAIM_BYTES)));
        let proportional_bytes = |count: u64| bytes * u128::from(count) / u128::from(total);
        counts
            .iter()
            .map(|(tenant, count)| {
                (
                    *tenant,
                    proportional_bytes(*count).try_into().unwrap_or(u64::MAX),
                )
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashed_claims_are_charged_to_the_tenants_that_have_sent_them_since_the_start() {
        let claims = HashedClaims::default();
        assert!(claims.divide_among_tenants(1000).is_empty());
        for tenant in ["noisy", "noisy", "noisy", "quiet"] {
            claims.record(tenant, "~id", "~key");
        }
        claims.record("plain", "plain.gh.1", "~key");
        claims.record("plain", "~id", "plain.gh.key");
        for (measured, each) in [(0, 0), (400, 100), (1 << 30, MAX_CLAIM_BYTES)] {
            let bytes_by_tenant: HashMap<_, _> =
                claims.divide_among_tenants(measured).into_iter().collect();
            let expected = [("noisy", 3 * each), ("quiet", each)];
            let expected = expected.map(|(name, bytes)| (TenantId::from_name(name), bytes));
            assert_eq!(bytes_by_tenant, HashMap::from(expected));
        }
    }
}
