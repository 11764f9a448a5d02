//! The metrics of large events and of the spill.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

#[derive(Debug, Clone, Default)]
pub struct PayloadMetrics {
    pub errors: Counter,
    pub large_events: Counter,
    pub spilled: Counter,
    pub drained: Counter,
    pub rejected: Counter,
    pub events: Gauge,
    pub bytes: Gauge,
    pub oldest_seconds: Gauge,
    pub damaged: Gauge,
}

impl PayloadMetrics {
    pub(super) fn register(self, to: &mut Registry) {
        to.register(
            "payload_errors",
            "Operations on the payload store that failed",
            self.errors,
        );
        to.register(
            "large_events",
            "Events that were queued as a pointer to the payload store",
            self.large_events,
        );
        to.register(
            "spilled",
            "Deliveries that were written to the spill",
            self.spilled,
        );
        to.register(
            "spill_drained",
            "Spilled deliveries that this gateway has queued or found to be duplicates",
            self.drained,
        );
        to.register(
            "spill_rejected",
            "Deliveries that could be neither queued nor spilled",
            self.rejected,
        );
        to.register("spill_events", "Events in the spill", self.events);
        to.register_with_unit("spill_size", "Size of the spill", Unit::Bytes, self.bytes);
        to.register_with_unit(
            "spill_oldest",
            "Age of the oldest event in the spill",
            Unit::Seconds,
            self.oldest_seconds,
        );
        to.register(
            "spill_damaged",
            "Objects in the spill that are damaged and have been set aside",
            self.damaged,
        );
    }
}
