//! The values that a recorder reports. The telemetry gives them their names.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

/// The counters of a recorder. Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct RecorderCounters {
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
