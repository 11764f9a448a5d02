//! The gateway's metrics and log rate limits. Other modules record metrics through typed methods, so metric names
//! appear only in this module and its submodules.
//!
//! The counters that every delivery updates are looked up once per source. Each update then costs one atomic addition.

mod certificates;
mod consumers;
mod control;
mod history;
mod labels;
mod log_limit;
mod payloads;
mod registry;
mod source;
pub mod target;
mod tenant_series;
mod usage;

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

pub use control::ControlMetrics;
pub use history::RecorderMetrics;
use hookgate_message::Name;
use hookgate_net::observer::FetchObserver;
use hookgate_process::log::{LogContext, LogPermit, LogRateLimit};
use hookgate_trace::Trace;
use labels::{
    BackendLabels, DeliveryLabels, DepthLabels, FaultLabels, KeyLabels, RejectLabels, ResultLabels,
    SourceLabels,
};
pub use labels::{OutcomeLabel, Step};
pub use log_limit::LogLimiter;
use log_limit::{LogBudget, RejectionLimiters};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use source::SourceSteps;
pub use source::{SourceMetrics, unstable_ids_series};

/// Responses that take longer than this are counted as slow. If more than 1% are slow, the 99th percentile is above
/// this value. That allows a latency alarm in monitoring systems that cannot alarm on histograms.
const SLOW_RESPONSE_THRESHOLD: Duration = Duration::from_secs(1);

/// All of the gateway's metrics, and the rate limiters of its log.
pub struct Telemetry {
    registry: Registry,
    series: Mutex<HashMap<String, tenant_series::TenantSeries>>,
    shows_idle: AtomicBool,
    deliveries: Family<DeliveryLabels, Counter>,
    rejected: Family<RejectLabels, Counter>,
    faults: Family<FaultLabels, Counter>,
    keys: Family<KeyLabels, Counter>,
    fetches: Family<ResultLabels, Counter>,
    reloads: Family<ResultLabels, Counter>,
    backups: Family<ResultLabels, Counter>,
    reload_refused: Gauge,
    refresh_problems: Gauge,
    slow_responses: Counter,
    same_id: Family<SourceLabels, Counter>,
    silent: Family<SourceLabels, Gauge>,
    recovery_failing: Family<SourceLabels, Gauge>,
    missing_types: Family<SourceLabels, Gauge>,
    recovered: Family<SourceLabels, Counter>,
    account_events: Family<labels::AccountLabels, Counter>,
    unclaimed: Family<SourceLabels, Counter>,
    redelivered: Family<SourceLabels, Counter>,
    unstable_ids: Family<SourceLabels, Counter>,
    depth: Family<DepthLabels, Gauge>,
    depth_stale: Gauge,
    rate_sharing_processes: Gauge,
    rate_sharing_failing: Gauge,
    tenants_moving: Gauge,
    separate_depth: Family<labels::SeparateQueueLabels, Gauge>,
    limited: Family<labels::LimitLabels, Counter>,
    backlogs_full: Gauge,
    backlog_stale: Gauge,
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
    history: RecorderMetrics,
    control: ControlMetrics,
    /// The metrics of large and spilled events.
    pub payloads: payloads::PayloadMetrics,
    /// How much of their limits the tenants use.
    pub usage: usage::UsageMetrics,
    /// The metrics of the listeners' certificates.
    pub certificates: certificates::CertificateMetrics,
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
    /// Returns the metrics for the recorder of the history.
    pub fn history_metrics(&self) -> RecorderMetrics {
        self.history.clone()
    }

    /// Returns the metrics for the control store and the management API.
    pub fn control_metrics(&self) -> ControlMetrics {
        self.control.clone()
    }

    /// Counts an event that was sent to the queue without a claim.
    pub fn count_unclaimed(&self, source: &SourceMetrics) {
        self.increment(&source.tenant, &self.unclaimed, source.labels());
    }

    /// Counts a known event that was sent to the queue again because its redelivery was requested.
    pub fn count_redelivered(&self, source: &SourceMetrics) {
        self.increment(&source.tenant, &self.redelivered, source.labels());
    }

    /// Counts an event whose body recently arrived with a different id.
    pub fn count_unstable_id(&self, source: &SourceMetrics) {
        self.increment(&source.tenant, &self.unstable_ids, source.labels());
    }

    /// Returns the numbers of visible and in-flight messages that were last recorded, if any were.
    pub fn last_queue_depth(&self) -> Option<[u64; 2]> {
        let depth_in_state =
            |state| Some(self.depth.get(&DepthLabels { state })?.get().unsigned_abs());
        Some([depth_in_state("visible")?, depth_in_state("in-flight")?])
    }

    /// Records the number of messages in the queue.
    pub fn set_queue_depth(&self, visible: u64, in_flight: u64, delayed: u64) {
        let depth_by_state = [
            ("visible", visible),
            ("in-flight", in_flight),
            ("delayed", delayed),
        ];
        for (state, messages) in depth_by_state {
            let messages = i64::try_from(messages).unwrap_or(i64::MAX);
            self.depth
                .get_or_create(&DepthLabels { state })
                .set(messages);
        }
    }

    /// Records the backpressure level, and whether the queue depth that it is based on is stale.
    pub fn set_backpressure(&self, level: i64, is_stale: bool) {
        self.pressure.set(level);
        self.depth_stale.set(i64::from(is_stale));
    }

    /// Records by how many seconds a backend's clock is ahead of the local clock.
    pub fn set_clock_skew(&self, backend: &'static str, ahead: f64) {
        self.skew
            .get_or_create(&BackendLabels { backend })
            .set(ahead);
    }

    /// Records by how much the claim TTL is too short for the queue's retention.
    pub fn set_claim_ttl_shortfall(&self, shortfall: Duration) {
        let seconds = i64::try_from(shortfall.as_secs()).unwrap_or(i64::MAX);
        self.ttl_missing.set(seconds);
    }

    /// Sets whether the sources that are created from now on have series before their first delivery.
    pub fn set_show_idle_sources(&self, is_shown: bool) {
        self.shows_idle.store(is_shown, Relaxed);
    }

    /// Returns whether sources and destinations without activity have series.
    pub fn shows_idle_sources(&self) -> bool {
        self.shows_idle.load(Relaxed)
    }

    /// Creates the metrics handle of a source.
    pub fn source(&self, tenant: &Name, source: &Name) -> SourceMetrics {
        let metrics = SourceMetrics {
            outcomes: OnceLock::new(),
            all_outcomes: self.deliveries.clone(),
            steps: Default::default(),
            all_steps: self.source_steps.clone(),
            lines: Arc::clone(&self.lines),
            rejections: RejectionLimiters::new(&self.lines),
            tenant: tenant.to_string(),
            source: source.to_string(),
        };
        self.series()
            .entry(metrics.tenant.clone())
            .or_default()
            .sources
            .insert(metrics.source.clone());
        if self.shows_idle_sources() {
            metrics.counters();
        }
        metrics
    }

    /// Logs a summary of delivery outcomes once a minute. Never returns.
    pub async fn log_summaries(&self) {
        log_limit::summarize(&self.lines).await;
    }

    /// Creates a separate rate limiter for log lines that other components write about unauthenticated deliveries.
    pub fn log_limiter(&self) -> LogLimiter {
        LogLimiter::new(&self.lines)
    }

    /// Counts a connection that was closed before it sent a valid request. Returns a permit if a log line may be
    /// written.
    pub fn count_closed_connection(&self, kind: &'static str) -> Option<LogPermit> {
        self.connection_lines.permit_for_kind(kind)
    }

    /// Records the duration of one processing step of the current delivery, also in its trace.
    pub fn record_step_duration(&self, source: &SourceMetrics, step: Step, elapsed: Duration) {
        self.steps[step as usize].observe(elapsed.as_secs_f64());
        source.record_step_duration(step, elapsed);
        if hookgate_trace::is_on()
            && let Some(trace) = LogContext::current_delivery().and_then(Trace::for_delivery)
        {
            trace.step(step.name(), elapsed);
        }
    }

    /// Counts a rejected delivery.
    pub fn count_rejected(&self, source: &SourceMetrics, reason: &'static str) {
        let labels = RejectLabels {
            tenant: source.tenant.clone(),
            source: source.source.clone(),
            reason,
        };
        self.increment(&source.tenant, &self.rejected, labels);
    }

    /// Counts a new event that was rejected at a limit.
    pub fn count_limited(&self, tenant: &str, limit: &'static str) {
        let labels = labels::LimitLabels {
            tenant: tenant.to_owned(),
            limit,
        };
        self.increment(tenant, &self.limited, labels);
    }

    /// Records whether a source's latest recovery has failed.
    pub fn set_recovery_failing(&self, source: &SourceMetrics, is_failing: bool) {
        self.recovery_failing
            .get_or_create(&source.labels())
            .set(is_failing.into());
    }

    /// Records the number of event types that routes name and a source's webhook lacks.
    pub fn set_missing_types(&self, source: &SourceMetrics, count: usize) {
        self.missing_types
            .get_or_create(&source.labels())
            .set(count.try_into().unwrap_or(i64::MAX));
    }

    /// Removes the gauges of a source that is no longer recovered.
    pub fn remove_recovery(&self, source: &SourceMetrics) {
        self.recovery_failing.remove(&source.labels());
        self.missing_types.remove(&source.labels());
    }

    /// Counts a missed event that has been fetched, or whose redelivery has been requested.
    pub fn count_recovered(&self, source: &SourceMetrics) {
        self.increment(&source.tenant, &self.recovered, source.labels());
    }

    /// Records whether a source is silent. `None` removes the series of a source that is no longer watched.
    pub fn set_source_silent(&self, source: &SourceMetrics, is_silent: Option<bool>) {
        match is_silent {
            Some(is_silent) => {
                _ = self
                    .silent
                    .get_or_create(&source.labels())
                    .set(is_silent.into());
            }
            None => _ = self.silent.remove(&source.labels()),
        }
    }

    /// Counts an accepted event of a shared source. `account` is `bound`, `unbound`, `undecided` or `none`.
    pub fn count_account_event(&self, source: &SourceMetrics, account: &'static str) {
        let labels = labels::AccountLabels {
            tenant: source.tenant.clone(),
            source: source.source.clone(),
            account,
        };
        self.increment(&source.tenant, &self.account_events, labels);
    }

    /// Records the number of tenants whose backlog is full, and whether the counts are too old to be used.
    pub fn set_backlog_limits(&self, full: usize, is_stale: bool) {
        self.backlogs_full
            .set(i64::try_from(full).unwrap_or(i64::MAX));
        self.backlog_stale.set(is_stale.into());
    }

    /// Records the number of gateways that share the tenants' rates, and whether the latest exchange with them has failed.
    pub fn set_rate_sharing(&self, processes: usize, is_failing: bool) {
        self.rate_sharing_processes
            .set(i64::try_from(processes).unwrap_or(i64::MAX));
        self.rate_sharing_failing.set(is_failing.into());
    }

    /// Records the number of tenants that are moving to another queue.
    pub fn set_tenants_moving(&self, tenants: usize) {
        self.tenants_moving
            .set(i64::try_from(tenants).unwrap_or(i64::MAX));
    }

    /// Records the number of messages in a separate queue.
    pub fn set_separate_queue_depth(&self, queue: &str, depth: u64) {
        let labels = labels::SeparateQueueLabels {
            queue: queue.to_owned(),
        };
        self.separate_depth
            .get_or_create(&labels)
            .set(i64::try_from(depth).unwrap_or(i64::MAX));
    }

    /// Counts a plugin call that failed to complete.
    pub fn count_plugin_fault(&self, plugin: &str, kind: &'static str) {
        self.faults
            .get_or_create(&FaultLabels {
                plugin: plugin.to_owned(),
                kind,
            })
            .inc();
    }

    /// Counts a response as slow if it took more than one second from the arrival of the request headers.
    pub fn record_response_time(&self, elapsed: Duration) {
        if elapsed > SLOW_RESPONSE_THRESHOLD {
            self.slow_responses.inc();
        }
    }

    /// Counts a reload of the configuration and plugins. `is_applied` is true if the reload was applied.
    pub fn count_reload(&self, is_applied: bool) {
        let result = if is_applied { "taken" } else { "refused" };
        self.reloads.get_or_create(&ResultLabels { result }).inc();
        self.reload_refused.set(i64::from(!is_applied));
    }

    /// Counts a backup that the admin listener started to send. `is_sent` is true if it was sent completely.
    pub fn count_backup(&self, is_sent: bool) {
        let result = if is_sent { "sent" } else { "failed" };
        self.backups.get_or_create(&ResultLabels { result }).inc();
    }

    /// Records the number of current problems with refreshing the configuration or secrets from AWS.
    pub fn set_refresh_problems(&self, count: usize) {
        self.refresh_problems
            .set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Counts a delivery that was verified with the value at index `index` of the named secret.
    pub fn count_key_match(&self, source: &SourceMetrics, secret: &str, index: usize) {
        let labels = KeyLabels {
            tenant: source.tenant.clone(),
            source: source.source.clone(),
            secret: secret.to_owned(),
            place: index as u64,
        };
        self.increment(&source.tenant, &self.keys, labels);
    }

    /// Counts an event whose id was seen before with different content.
    pub fn count_reused_id(&self, source: &SourceMetrics) {
        self.increment(&source.tenant, &self.same_id, source.labels());
    }

    /// Records the age of a signature in milliseconds. The age is negative if the timestamp is in the future.
    pub fn record_signature_age(&self, ms: i64) {
        #[allow(
            clippy::cast_precision_loss,
            reason = "the histogram's buckets are coarser than the lost precision"
        )]
        self.age.observe(ms as f64 / 1000.0);
    }

    /// Counts a request whose path matches no source. Returns a permit if a log line may be written.
    pub fn count_unroutable(&self) -> Option<LogPermit> {
        self.unroutable.inc();
        self.lines.count_unroutable();
        self.unroutable_lines.try_permit()
    }

    /// Counts a claim that was settled, but was confirmed by fewer replicas than required.
    pub fn count_unreplicated(&self) {
        self.unreplicated.inc();
    }

    /// Counts an accepted event whose claim could not be settled (marked as accepted) before the retries ran out.
    pub fn count_unsettled(&self) {
        self.unsettled.inc();
    }

    /// Records the number of events in flight and the bytes of memory that deliveries use.
    pub fn set_in_flight(&self, running: usize, bytes: usize) {
        let saturating_i64 = |count| i64::try_from(count).unwrap_or(i64::MAX);
        self.running.set(saturating_i64(running));
        self.bytes.set(saturating_i64(bytes));
    }

    /// Returns the gauge of open connections.
    pub fn connections(&self) -> &Gauge {
        &self.connections
    }

    /// Counts a connection that was closed because its IP address had reached the connection limit.
    pub fn count_refused_connection(&self) {
        self.connections_refused.inc();
    }

    /// Records how many sources are unavailable, and how many lack an option that is needed to reject forged
    /// deliveries.
    pub fn set_source_problems(&self, unavailable: usize, forgeable: usize) {
        let saturating_i64 = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.sources_unavailable.set(saturating_i64(unavailable));
        self.sources_forgeable.set(saturating_i64(forgeable));
    }

    /// Encodes all metrics in the OpenMetrics text format, which Prometheus reads.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a `String` cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &self.registry);
        text
    }
}

/// Limits the log lines about keys that could not be fetched.
impl LogRateLimit for Telemetry {
    fn permit(&self) -> Option<LogPermit> {
        self.key_lines.try_permit()
    }
}

impl FetchObserver for Telemetry {
    fn key_fetched(&self, result: &'static str) {
        self.fetches.get_or_create(&ResultLabels { result }).inc();
    }
}

/// The telemetry handle that all components of a gateway share.
pub type SharedTelemetry = Arc<Telemetry>;

#[cfg(test)]
mod tests;
