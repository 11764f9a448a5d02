//! The metrics of replay jobs.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::{OutcomeLabels, Telemetry};

#[derive(Default)]
pub(super) struct ReplayMetrics {
    jobs: Gauge,
    events: Family<OutcomeLabels, Counter>,
}

impl ReplayMetrics {
    pub fn register(&self, to: &mut Registry) {
        to.register(
            "replay_jobs",
            "Replay jobs that this worker is running",
            self.jobs.clone(),
        );
        to.register(
            "replay_events",
            "Events of replay jobs by outcome, once for each destination",
            self.events.clone(),
        );
    }
}

impl Telemetry {
    /// Sets the number of running replay jobs.
    #[doc(hidden)]
    pub fn replay_jobs(&self, count: usize) {
        self.replays
            .jobs
            .set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Counts the outcome of a replayed event at one destination.
    #[doc(hidden)]
    pub fn replay_event(&self, outcome: &'static str) {
        self.replays
            .events
            .get_or_create(&OutcomeLabels { outcome })
            .inc();
    }
}
