//! Defines the Prometheus metrics for read routing.
//!
//! The counters are created in advance, so a read only increments them. The per-server gauges are computed from the
//! latest poll results at scrape time.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::poll::SharedStatus;
use crate::token::Doubt;

/// The routing outcome of a read. The variants must be in the same order as their labels in [`READ_PATHS`].
#[derive(Clone, Copy)]
pub(crate) enum ReadPath {
    Replica,
    ReplicaAfterWait,
    Primary,
    RetryLater,
}

const READ_PATHS: [&str; 4] = ["replica", "replica-after-wait", "primary", "come-again"];

/// The metric labels for [`Doubt`], in the order of its variants.
const DOUBT_LABELS: [&str; 5] = [
    "unreadable",
    "forged",
    "other-cluster",
    "future",
    "unrecalled",
];

/// Returns whether `name` is safe to use as a label value. The metrics encoder does not escape label values.
pub(crate) fn is_label(name: &str) -> bool {
    let is_allowed_char = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    !name.is_empty() && name.chars().all(is_allowed_char)
}

#[derive(Debug, Clone)]
pub(crate) struct Metrics {
    board: Arc<SharedStatus>,
    reads: [Counter; READ_PATHS.len()],
    doubts: [Counter; DOUBT_LABELS.len()],
}

impl Metrics {
    pub fn new(shared_status: Arc<SharedStatus>) -> Self {
        Self {
            board: shared_status,
            reads: Default::default(),
            doubts: Default::default(),
        }
    }

    pub fn read(&self, read_path: ReadPath, doubt: Option<Doubt>) {
        self.reads[read_path as usize].inc();
        if let Some(doubt) = doubt {
            self.doubts[doubt as usize].inc();
        }
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let counter = MetricType::Counter;
        let gauge = MetricType::Gauge;
        let view = self.board.view.load();

        let help = "Reads, by where they were sent.";
        let mut family =
            encoder.encode_descriptor("hookgate_freshness_reads", help, None, counter)?;
        for (read_path, count) in READ_PATHS.into_iter().zip(&self.reads) {
            count.encode(family.encode_family(&[("to", read_path)])?)?;
        }
        let help =
            "Reads whose token could not be used to determine which replicas have the write.";
        let mut family =
            encoder.encode_descriptor("hookgate_freshness_doubts", help, None, counter)?;
        for (doubt, count) in DOUBT_LABELS.into_iter().zip(&self.doubts) {
            count.encode(family.encode_family(&[("reason", doubt)])?)?;
        }
        let help = "1 while a server is available for reads.";
        let mut family =
            encoder.encode_descriptor("hookgate_freshness_in_pool", help, None, gauge)?;
        for server in [&view.primary].into_iter().chain(&view.replicas) {
            let in_pool_gauge = ConstGauge::new(i64::from(server.trouble.is_none()));
            in_pool_gauge.encode(family.encode_family(&[("server", &*server.name)])?)?;
        }
        let help = "The age of the oldest write that a replica is not known to have.";
        let mut family =
            encoder.encode_descriptor("hookgate_freshness_lag_seconds", help, None, gauge)?;
        for server in &view.replicas {
            let lag = ConstGauge::new(server.lag.as_secs_f64());
            lag.encode(family.encode_family(&[("server", &*server.name)])?)?;
        }
        Ok(())
    }
}
