//! The counters of one source, looked up once so that a delivery only increments them.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_process::log::LogPermit;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::labels::{OutcomeLabel, SourceLabels, SourceStepLabels, Step};
use super::log_limit::{LogBudget, RejectionLimiters};
use crate::delivery::Name;

/// How often each step of a source's deliveries was taken, and how long that took in all. Two numbers instead
/// of a histogram: there may be tens of thousands of sources.
#[derive(Clone, Default)]
pub(super) struct SourceSteps {
    pub(super) count: Family<SourceStepLabels, Counter>,
    pub(super) seconds: Family<SourceStepLabels, Counter<f64, AtomicU64>>,
}

/// Returns what stands before a source's count of unstable ids in the encoded metrics.
pub fn unstable_ids_of(tenant: &Name, source: &Name) -> String {
    format!("hookgate_unstable_ids_total{{tenant=\"{tenant}\",source=\"{source}\"}} ")
}

/// The counters of one source, looked up once.
pub struct SourceMetrics {
    pub(super) outcomes: [Counter<u64, AtomicU64>; OutcomeLabel::ALL.len()],
    /// Made when first taken: most sources never take some.
    pub(super) steps: [OnceLock<(Counter, Counter<f64, AtomicU64>)>; Step::ALL.len()],
    pub(super) all_steps: SourceSteps,
    pub(super) lines: Arc<LogBudget>,
    pub(super) refusals: RejectionLimiters,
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

    pub(super) fn step(&self, step: Step, took: Duration) {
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
        seconds.inc_by(took.as_secs_f64());
    }

    /// A delivery ended.
    pub fn ended(&self, outcome: OutcomeLabel) {
        self.outcomes[outcome as usize].inc();
        self.lines.ended(outcome);
    }

    /// Counts a refusal of this kind for the minute's line. Returns the right to log it.
    pub fn refused(&self, kind: &'static str) -> Option<LogPermit> {
        self.refusals.line(kind)
    }
}
