//! The metrics of the tenants' usage. A tenant has series only for the limits of which it uses anything.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::labels::LimitLabels;

#[derive(Debug, Clone, Default)]
pub struct UsageMetrics {
    used: Family<LimitLabels, Gauge>,
    max: Family<LimitLabels, Gauge>,
}

impl UsageMetrics {
    pub(super) fn register(self, to: &mut Registry) {
        to.register("tenant_usage", "Events (`backlog`) or bytes (`stored`, `spill`, `disk`) that count against a tenant's limit", self.used);
        to.register(
            "tenant_limit",
            "The usage from which a tenant's new events get 429",
            self.max,
        );
    }

    /// Updates a tenant's series for one limit, or removes them if `used` is zero.
    pub fn set(&self, tenant: &str, limit: &'static str, used: u64, max: Option<u64>) {
        let labels = LimitLabels {
            tenant: tenant.to_owned(),
            limit,
        };
        for (family, value) in [(&self.used, Some(used)), (&self.max, max)] {
            match value.filter(|_| used > 0) {
                Some(value) => _ = family.get_or_create(&labels).set(value.cast_signed()),
                None => _ = family.remove(&labels),
            }
        }
    }
}
