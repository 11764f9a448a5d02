//! The metrics of the backlog.

use hookgate_delivery::parking::backlog::BacklogSnapshot;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

use super::{DestinationLabels, Telemetry};

#[derive(Default)]
pub(super) struct BacklogMetrics {
    enabled: Gauge,
    events: Family<DestinationLabels, Gauge>,
    oldest: Family<DestinationLabels, Gauge>,
}

impl BacklogMetrics {
    pub fn register(&self, to: &mut Registry) {
        to.register(
            "backlog_enabled",
            "1 while events can move to the backlog",
            self.enabled.clone(),
        );
        to.register(
            "backlog_events",
            "Events in the backlog of a destination",
            self.events.clone(),
        );
        to.register_with_unit(
            "backlog_oldest",
            "How long the oldest event has been in the backlog of a destination",
            Unit::Seconds,
            self.oldest.clone(),
        );
    }

    pub fn remove(&self, of: &DestinationLabels) {
        self.events.remove(of);
        self.oldest.remove(of);
    }

    /// Creates a destination's series if they are missing.
    pub fn include(&self, of: &DestinationLabels) {
        drop(self.events.get_or_create(of));
        drop(self.oldest.get_or_create(of));
    }
}

impl Telemetry {
    /// Sets the gauges of the backlog. `before` is the previous snapshot, and `now` the time in milliseconds since the
    /// Unix epoch.
    pub(crate) fn backlog(&self, snapshot: &BacklogSnapshot, before: &BacklogSnapshot, now: u64) {
        let (metrics, number) = (&self.backlog, |value: u64| {
            i64::try_from(value).unwrap_or(i64::MAX)
        });
        let labels = |name: &String| DestinationLabels {
            destination: name.clone(),
        };
        metrics.enabled.set(snapshot.settings.is_enabled.into());
        for name in before
            .sizes
            .keys()
            .filter(|name| !snapshot.sizes.contains_key(*name))
        {
            metrics.remove(&labels(name));
        }
        for (name, size) in &snapshot.sizes {
            metrics
                .events
                .get_or_create(&labels(name))
                .set(number(size.events));
            metrics
                .oldest
                .get_or_create(&labels(name))
                .set(number(size.age_seconds(now)));
        }
    }
}
