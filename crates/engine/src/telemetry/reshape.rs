//! Counts and records the results of filters, refetches, transforms and templates.

use hookgate_delivery::outcome::ReshapeStep;
use hookgate_interfaces::history::{Step, StepKind};
use hookgate_message::Received;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::{DestinationLabels, Telemetry};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StepLabels {
    destination: String,
    step: &'static str,
}

#[derive(Default)]
pub(super) struct ReshapeMetrics {
    filtered: Family<DestinationLabels, Counter>,
    failures: Family<StepLabels, Counter>,
    refetch_circuits: Family<DestinationLabels, Gauge>,
}

impl ReshapeMetrics {
    pub fn register(&self, to: &mut Registry) {
        to.register(
            "events_filtered",
            "Events that a filter or a transform excluded from a destination",
            self.filtered.clone(),
        );
        to.register(
            "reshape_failures",
            "Failed filters, refetches, transforms and templates",
            self.failures.clone(),
        );
        to.register(
            "refetch_circuit_open",
            "1 while the circuit breaker of a refetch is open, or a 429 response with Retry-After holds it",
            self.refetch_circuits.clone(),
        );
    }

    pub fn failed(&self, destination: &str, step: ReshapeStep) {
        self.failures
            .get_or_create(&StepLabels {
                destination: destination.to_owned(),
                step: step.name(),
            })
            .inc();
    }

    pub fn remove(&self, of: &DestinationLabels) {
        self.filtered.remove(of);
        self.refetch_circuits.remove(of);
        for step in ReshapeStep::NAMES {
            self.failures.remove(&StepLabels {
                destination: of.destination.clone(),
                step,
            });
        }
    }
}

impl Telemetry {
    pub(crate) fn filtered(&self, event: &Received<'_>, destinations: &[&str]) {
        for name in destinations {
            self.excluded(event, name, "`when` is false");
        }
    }

    pub(crate) fn dropped_by_transform(&self, event: &Received<'_>, destination: &str) {
        self.excluded(event, destination, "the transform returned no items");
    }

    fn excluded(&self, event: &Received<'_>, destination: &str, reason: &str) {
        self.reshape
            .filtered
            .get_or_create(&DestinationLabels {
                destination: destination.to_owned(),
            })
            .inc();
        if self.history.0.is_enabled() {
            self.history
                .0
                .step(event, Step::new(StepKind::Filtered, destination, reason));
        }
    }

    /// `is_open` is `None` if the destination has no `refetch`.
    #[doc(hidden)]
    pub fn refetch_circuit(&self, destination: &str, is_open: Option<bool>) {
        let (gauges, of) = (
            &self.reshape.refetch_circuits,
            DestinationLabels {
                destination: destination.to_owned(),
            },
        );
        match is_open {
            Some(is_open) => _ = gauges.get_or_create(&of).set(is_open.into()),
            None => _ = gauges.remove(&of),
        }
    }
}
