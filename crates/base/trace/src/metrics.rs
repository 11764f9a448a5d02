//! The metrics of the export.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// The counters of the span exporter.
#[derive(Default)]
pub struct ExportMetrics {
    /// Spans of sampled traces.
    pub recorded: Counter,
    /// Spans that the collector accepted.
    pub exported: Counter,
    /// Requests to the collector that failed.
    pub failures: Counter,
}

/// The counters of this process.
pub static METRICS: LazyLock<ExportMetrics> = LazyLock::new(ExportMetrics::default);

/// Adds the process's counters of spans to a registry.
pub fn register_metrics(to: &mut Registry) {
    to.register(
        "trace_spans_recorded",
        "Spans of sampled traces",
        METRICS.recorded.clone(),
    );
    to.register(
        "trace_spans_exported",
        "Spans that the collector accepted",
        METRICS.exported.clone(),
    );
    to.register(
        "trace_export_failures",
        "Requests to the collector that failed",
        METRICS.failures.clone(),
    );
}
