//! Remembers the labels of each tenant's series, which a metric family cannot list, so that a deletion can remove them.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::sync::{MutexGuard, PoisonError};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::labels::{DeliveryLabels, SourceLabels, SourceStepLabels};
use super::{OutcomeLabel, SourceMetrics, Step, Telemetry};

#[derive(Default)]
pub(super) struct TenantSeries {
    pub sources: HashSet<String>,
    /// Each of these removes one series that was created on first use.
    removals: Vec<Box<dyn FnOnce() + Send>>,
}

impl Telemetry {
    pub(super) fn series(&self) -> MutexGuard<'_, HashMap<String, TenantSeries>> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Increments a counter that belongs to a tenant.
    pub(super) fn increment<L>(&self, tenant: &str, family: &Family<L, Counter>, labels: L)
    where
        L: Clone + Eq + Hash + Send + Sync + 'static,
    {
        let previous_count = family.get_or_create(&labels).inc();
        if previous_count == 0 {
            let family = family.clone();
            let remove_series = Box::new(move || _ = family.remove(&labels));
            self.series()
                .entry(tenant.to_owned())
                .or_default()
                .removals
                .push(remove_series);
        }
    }

    /// Removes the series that every source has, so that sources that come and go do not accumulate.
    pub fn remove_source(&self, metrics: &SourceMetrics) {
        self.remove_common_series(&metrics.tenant, &metrics.source);
        if let Some(series) = self.series().get_mut(&metrics.tenant) {
            series.sources.remove(&metrics.source);
        }
    }

    /// Removes all series of a deleted tenant.
    pub fn remove_tenant(&self, tenant: &str) {
        let series = self.series().remove(tenant).unwrap_or_default();
        for source in &series.sources {
            self.remove_common_series(tenant, source);
        }
        for remove in series.removals {
            remove();
        }
    }

    fn remove_common_series(&self, tenant: &str, source: &str) {
        let labels = SourceLabels {
            tenant: tenant.into(),
            source: source.into(),
        };
        self.silent.remove(&labels);
        self.recovery_failing.remove(&labels);
        self.missing_types.remove(&labels);
        for outcome in OutcomeLabel::ALL {
            self.deliveries.remove(&DeliveryLabels {
                tenant: tenant.into(),
                source: source.into(),
                outcome: outcome.name(),
            });
        }
        for step in Step::ALL {
            let labels = SourceStepLabels {
                tenant: tenant.into(),
                source: source.into(),
                step: step.name(),
            };
            self.source_steps.count.remove(&labels);
            self.source_steps.seconds.remove(&labels);
        }
    }
}
