//! The metrics of a recorder.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

/// The metrics of a recorder. Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct RecorderMetrics {
    /// Records that were written.
    pub written: Counter,
    /// Records that were discarded because the store was failing or too slow.
    pub lost: Counter,
    /// Duplicates and rejections that sampling left out.
    pub unsampled: Counter,
    /// Partitions that were removed because of the size limit.
    pub removed_early: Counter,
    /// 1 while the store is failing or too slow.
    pub behind: Gauge,
    /// The size of the history in bytes.
    pub size: Gauge,
}

impl RecorderMetrics {
    /// Adds the metrics to a registry.
    pub(crate) fn register(self, to: &mut Registry) {
        to.register(
            "history_records",
            "Records that were written to the history",
            self.written,
        );
        to.register(
            "history_lost",
            "Records that were discarded because the history store was failing or too slow",
            self.lost,
        );
        to.register(
            "history_unsampled",
            "Duplicates and rejections that were not recorded because of sampling",
            self.unsampled,
        );
        to.register(
            "history_removed_early",
            "Partitions that were removed because of `history.max_size`",
            self.removed_early,
        );
        to.register(
            "history_behind",
            "1 while the history store is failing or too slow",
            self.behind,
        );
        to.register_with_unit(
            "history_size",
            "Size of the history",
            Unit::Bytes,
            self.size,
        );
    }
}
