//! The counters of one source, looked up once so that a delivery only increments them.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_message::Name;
use hookgate_process::log::LogPermit;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::labels::{DeliveryLabels, OutcomeLabel, SourceLabels, SourceStepLabels, Step};
use super::log_limit::{LogBudget, RejectionLimiters};

/// The count and total duration of each processing step, per source. These are two counters instead of a histogram,
/// because there may be tens of thousands of sources.
#[derive(Clone, Default)]
pub(super) struct SourceSteps {
    pub(super) count: Family<SourceStepLabels, Counter>,
    pub(super) seconds: Family<SourceStepLabels, Counter<f64, AtomicU64>>,
}

/// Returns the prefix of the line in the encoded metrics that contains a source's count of unstable ids.
pub fn unstable_ids_series(tenant: &Name, source: &Name) -> String {
    format!("hookgate_unstable_ids_total{{tenant=\"{tenant}\",source=\"{source}\"}} ")
}

/// The counters of one source, looked up once.
pub struct SourceMetrics {
    pub(super) outcomes: OnceLock<[Counter; OutcomeLabel::ALL.len()]>,
    pub(super) all_outcomes: Family<DeliveryLabels, Counter>,
    /// The counters of each step are created on first use, because most sources never run some of the steps.
    pub(super) steps: [OnceLock<(Counter, Counter<f64, AtomicU64>)>; Step::ALL.len()],
    pub(super) all_steps: SourceSteps,
    pub(super) lines: Arc<LogBudget>,
    pub(super) rejections: RejectionLimiters,
    pub(super) tenant: String,
    pub(super) source: String,
}

impl SourceMetrics {
    pub(super) fn labels(&self) -> SourceLabels {
        SourceLabels {
            tenant: self.tenant.clone(),
            source: self.source.clone(),
        }
    }

    pub(super) fn outcome_labels(&self, outcome: OutcomeLabel) -> DeliveryLabels {
        DeliveryLabels {
            tenant: self.tenant.clone(),
            source: self.source.clone(),
            outcome: outcome.name(),
        }
    }

    /// Returns the counter of each outcome. The first call creates all their series together, because Prometheus does
    /// not count the first value of a series as an increase, and would miss the first failure of an active source.
    pub(super) fn counters(&self) -> &[Counter; OutcomeLabel::ALL.len()] {
        self.outcomes.get_or_init(|| {
            OutcomeLabel::ALL.map(|outcome| {
                self.all_outcomes
                    .get_or_create_owned(&self.outcome_labels(outcome))
            })
        })
    }

    pub(super) fn record_step_duration(&self, step: Step, elapsed: Duration) {
        let (count, seconds) = self.steps[step as usize].get_or_init(|| {
            let labels = SourceStepLabels {
                tenant: self.tenant.clone(),
                source: self.source.clone(),
                step: step.name(),
            };
            let count = self.all_steps.count.get_or_create_owned(&labels);
            (count, self.all_steps.seconds.get_or_create_owned(&labels))
        });
        count.inc();
        seconds.inc_by(elapsed.as_secs_f64());
    }

    /// Counts a finished delivery by its outcome.
    pub fn record_outcome(&self, outcome: OutcomeLabel) {
        self.counters()[outcome as usize].inc();
        self.lines.record_outcome(outcome);
    }

    /// Returns the number of deliveries that ended with this outcome.
    pub fn count(&self, outcome: OutcomeLabel) -> u64 {
        if let Some(counters) = self.outcomes.get() {
            return counters[outcome as usize].get();
        }
        // The source may have had deliveries before a reload replaced this handle.
        let labels = self.outcome_labels(outcome);
        let existing_counter = self.all_outcomes.get(&labels);
        existing_counter.map_or(0, |counter| counter.get())
    }

    /// Counts a rejection of this kind for the log's summary line. Returns a permit if the rejection may also be logged
    /// individually.
    pub fn record_rejection(&self, kind: &'static str) -> Option<LogPermit> {
        self.rejections.permit_for_kind(kind)
    }
}
