//! Every metric and every event of the log, as typed functions: no metric's name stands anywhere else.
//!
//! What a delivery touches is looked up once, when its source is made, and then costs one atomic addition.

mod consumers;
mod labels;
mod log_limit;
mod registry;
mod source;
pub mod target;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use hookgate_plugin_host::keys::FetchObserver;
use hookgate_process::log::{LogPermit, LogRateLimit};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::delivery::Name;
use crate::queue::QueueDepth;
use labels::{
    BackendLabels, DeliveryLabels, DepthLabels, FaultLabels, KeyLabels, RejectLabels, ResultLabels,
    SourceLabels,
};
use log_limit::{LogBudget, RejectionLimiters};
use source::SourceSteps;

pub use labels::{OutcomeLabel, Step};
pub use log_limit::LogLimiter;
pub use source::{SourceMetrics, unstable_ids_of};

/// From when on an answer is a slow one: more than one in a hundred is a 99th percentile above it, which can be
/// alarmed on where histograms cannot.
const SLOW: Duration = Duration::from_secs(1);

/// All metrics.
pub struct Telemetry {
    registry: Registry,
    deliveries: Family<DeliveryLabels, Counter>,
    rejected: Family<RejectLabels, Counter>,
    faults: Family<FaultLabels, Counter>,
    keys: Family<KeyLabels, Counter>,
    fetches: Family<ResultLabels, Counter>,
    reloads: Family<ResultLabels, Counter>,
    reload_refused: Gauge,
    refresh_troubles: Gauge,
    slow_answers: Counter,
    same_id: Family<SourceLabels, Counter>,
    unclaimed: Family<SourceLabels, Counter>,
    redelivered: Family<SourceLabels, Counter>,
    unstable_ids: Family<SourceLabels, Counter>,
    depth: Family<DepthLabels, Gauge>,
    depth_stale: Gauge,
    pressure: Gauge,
    skew: Family<BackendLabels, Gauge<f64, AtomicU64>>,
    ttl_missing: Gauge,
    age: Histogram,
    unroutable: Counter,
    unsettled: Counter,
    unreplicated: Counter,
    running: Gauge,
    bytes: Gauge,
    connections: Gauge,
    connections_refused: Counter,
    consumers: consumers::ConsumerMetrics,
    sources_unavailable: Gauge,
    sources_forgeable: Gauge,
    steps: [Histogram; Step::ALL.len()],
    source_steps: SourceSteps,
    lines: Arc<LogBudget>,
    unroutable_lines: LogLimiter,
    connection_lines: RejectionLimiters,
    key_lines: LogLimiter,
}

impl Telemetry {
    /// An event was sent without a claim.
    pub fn unclaimed(&self, source: &SourceMetrics) {
        self.unclaimed.get_or_create(&source.labels()).inc();
    }

    /// An event was asked for once more.
    pub fn redelivered(&self, source: &SourceMetrics) {
        self.redelivered.get_or_create(&source.labels()).inc();
    }

    /// A body came under another id shortly before.
    pub fn unstable_id(&self, source: &SourceMetrics) {
        self.unstable_ids.get_or_create(&source.labels()).inc();
    }

    /// The queue holds so many messages.
    pub fn queue_depth(&self, depth: QueueDepth) {
        let states = [
            ("visible", depth.visible),
            ("in-flight", depth.in_flight),
            ("delayed", depth.delayed),
        ];
        for (state, messages) in states {
            let messages = i64::try_from(messages).unwrap_or(i64::MAX);
            self.depth
                .get_or_create(&DepthLabels { state })
                .set(messages);
        }
    }

    /// Returns whose new events are taken, as a number, and whether the depth that says so is stale.
    pub fn pressure(&self, level: i64, is_stale: bool) {
        self.pressure.set(level);
        self.depth_stale.set(i64::from(is_stale));
    }

    /// A backend's clock is so many seconds ahead.
    pub fn clock_skew(&self, backend: &'static str, ahead: f64) {
        self.skew
            .get_or_create(&BackendLabels { backend })
            .set(ahead);
    }

    /// The claim TTL lacks so much.
    pub fn claim_ttl_missing(&self, lacks: Duration) {
        let seconds = i64::try_from(lacks.as_secs()).unwrap_or(i64::MAX);
        self.ttl_missing.set(seconds);
    }

    /// Returns the counters of a source.
    pub fn source(&self, tenant: &Name, source: &Name) -> SourceMetrics {
        let (tenant, source) = (tenant.to_string(), source.to_string());
        let counter = |outcome: OutcomeLabel| {
            let labels = DeliveryLabels {
                tenant: tenant.clone(),
                source: source.clone(),
                outcome: outcome.name(),
            };
            self.deliveries.get_or_create_owned(&labels)
        };
        SourceMetrics {
            outcomes: OutcomeLabel::ALL.map(counter),
            steps: Default::default(),
            all_steps: self.source_steps.clone(),
            lines: Arc::clone(&self.lines),
            refusals: RejectionLimiters::of(&self.lines),
            tenant,
            source,
        }
    }

    /// Logs what came of deliveries, once a minute. Never ends.
    pub async fn sum_up(&self) {
        log_limit::sum_up(&self.lines).await;
    }

    /// Returns a place of lines of its own, for what is said of strangers' deliveries elsewhere.
    pub fn place(&self) -> LogLimiter {
        LogLimiter::of(&self.lines)
    }

    /// Counts a connection that was ended before it made a request. Returns the right to log it.
    pub fn connection_line(&self, kind: &'static str) -> Option<LogPermit> {
        self.connection_lines.line(kind)
    }

    /// A step of a source's delivery took this long.
    pub fn step(&self, source: &SourceMetrics, step: Step, took: Duration) {
        self.steps[step as usize].observe(took.as_secs_f64());
        source.step(step, took);
    }

    /// A delivery was refused.
    pub fn rejected(&self, source: &SourceMetrics, reason: &'static str) {
        let labels = RejectLabels {
            tenant: source.tenant.clone(),
            source: source.source.clone(),
            reason,
        };
        self.rejected.get_or_create(&labels).inc();
    }

    /// A plugin did not finish a call.
    pub fn plugin_fault(&self, plugin: &str, kind: &'static str) {
        self.faults
            .get_or_create(&FaultLabels {
                plugin: plugin.to_owned(),
                kind,
            })
            .inc();
    }

    /// An answer took this long, from the head of the request on.
    pub fn answered(&self, took: Duration) {
        if took > SLOW {
            self.slow_answers.inc();
        }
    }

    /// The configuration and the plugins changed: whether that took effect.
    pub fn reloaded(&self, taken: bool) {
        let result = if taken { "taken" } else { "refused" };
        self.reloads.get_or_create(&ResultLabels { result }).inc();
        self.reload_refused.set(i64::from(!taken));
    }

    /// Sets how much cannot be renewed from AWS.
    pub fn refresh_troubles(&self, count: usize) {
        self.refresh_troubles
            .set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// A secret's value matched.
    pub fn key_matched(&self, source: &SourceMetrics, secret: &str, place: usize) {
        let labels = KeyLabels {
            tenant: source.tenant.clone(),
            source: source.source.clone(),
            secret: secret.to_owned(),
            place: place as u64,
        };
        self.keys.get_or_create(&labels).inc();
    }

    /// An event's id is that of another content.
    pub fn same_id(&self, source: &SourceMetrics) {
        self.same_id.get_or_create(&source.labels()).inc();
    }

    /// A signature was this old, in ms; negative from the future.
    pub fn signed_age(&self, ms: i64) {
        #[allow(
            clippy::cast_precision_loss,
            reason = "a histogram's buckets are coarser"
        )]
        self.age.observe(ms as f64 / 1000.0);
    }

    /// Counts a delivery that named no source. Returns the right to log it.
    pub fn unroutable(&self) -> Option<LogPermit> {
        self.unroutable.inc();
        self.lines.unroutable();
        self.unroutable_lines.line()
    }

    /// A claim was settled, and fewer replicas confirmed it than were to.
    pub fn unreplicated(&self) {
        self.unreplicated.inc();
    }

    /// A claim could not be settled in all the time it had.
    pub fn unsettled(&self) {
        self.unsettled.inc();
    }

    /// Events being worked on, and bytes that deliveries hold.
    pub fn load(&self, running: usize, bytes: usize) {
        let signed = |count| i64::try_from(count).unwrap_or(i64::MAX);
        self.running.set(signed(running));
        self.bytes.set(signed(bytes));
    }

    /// Open connections.
    pub fn connections(&self) -> &Gauge {
        &self.connections
    }

    /// A connection was closed because its address has as many as it may.
    pub fn connection_refused(&self) {
        self.connections_refused.inc();
    }

    /// So many sources cannot work, and so many lack an option that keeps others from being believed.
    pub fn sources(&self, unavailable: usize, forgeable: usize) {
        let gauge = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.sources_unavailable.set(gauge(unavailable));
        self.sources_forgeable.set(gauge(forgeable));
    }

    /// Returns all metrics as Prometheus and OpenMetrics read them.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // A string takes whatever is written to it.
        let _ = prometheus_client::encoding::text::encode(&mut text, &self.registry);
        text
    }
}

/// Limits the log lines about keys that could not be fetched.
impl LogRateLimit for Telemetry {
    fn permit(&self) -> Option<LogPermit> {
        self.key_lines.line()
    }
}

impl FetchObserver for Telemetry {
    fn key_fetched(&self, result: &'static str) {
        self.fetches.get_or_create(&ResultLabels { result }).inc();
    }
}

/// Telemetry that all parts share.
pub type SharedTelemetry = Arc<Telemetry>;

#[cfg(test)]
mod tests;
