//! Creates the metrics and registers their names and help texts.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use super::labels::{Step, StepLabels};
use super::log_limit::{LogBudget, LogLimiter, RejectionLimiters};
use super::source::SourceSteps;
use super::{Telemetry, consumers};
use crate::{ControlMetrics, RecorderMetrics};

/// The buckets range from 10 microseconds, about one plugin call, to 10 s, which is longer than any response
/// takes.
const STEP_BUCKETS: [f64; 15] = [
    1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 1e-2, 5e-2, 0.1, 0.5, 1.0, 10.0,
];

const AGE_BUCKETS: [f64; 11] = [
    -300.0, -60.0, -5.0, 0.0, 1.0, 5.0, 30.0, 60.0, 300.0, 3600.0, 86_400.0,
];

impl Default for Telemetry {
    fn default() -> Self {
        let steps: Family<StepLabels, Histogram, fn() -> Histogram> =
            Family::new_with_constructor(|| Histogram::new(STEP_BUCKETS));
        let lines = Arc::<LogBudget>::default();
        let mut telemetry = Self {
            registry: Registry::with_prefix("hookgate"),
            shows_idle: AtomicBool::new(true),
            series: std::sync::Mutex::default(),
            deliveries: Family::default(),
            rejected: Family::default(),
            faults: Family::default(),
            keys: Family::default(),
            fetches: Family::default(),
            reloads: Family::default(),
            backups: Family::default(),
            reload_refused: Gauge::default(),
            refresh_problems: Gauge::default(),
            slow_responses: Counter::default(),
            same_id: Family::default(),
            silent: Family::default(),
            recovery_failing: Family::default(),
            missing_types: Family::default(),
            recovered: Family::default(),
            account_events: Family::default(),
            unclaimed: Family::default(),
            redelivered: Family::default(),
            unstable_ids: Family::default(),
            depth: Family::default(),
            depth_stale: Gauge::default(),
            rate_sharing_processes: Gauge::default(),
            rate_sharing_failing: Gauge::default(),
            tenants_moving: Gauge::default(),
            separate_depth: Family::default(),
            limited: Family::default(),
            backlogs_full: Gauge::default(),
            backlog_stale: Gauge::default(),
            pressure: Gauge::default(),
            skew: Family::default(),
            ttl_missing: Gauge::default(),
            age: Histogram::new(AGE_BUCKETS),
            unroutable: Counter::default(),
            unsettled: Counter::default(),
            unreplicated: Counter::default(),
            running: Gauge::default(),
            bytes: Gauge::default(),
            connections: Gauge::default(),
            connections_refused: Counter::default(),
            sources_unavailable: Gauge::default(),
            sources_forgeable: Gauge::default(),
            steps: Step::ALL
                .map(|step| steps.get_or_create_owned(&StepLabels { step: step.name() })),
            source_steps: SourceSteps::default(),
            consumers: consumers::ConsumerMetrics::default(),
            history: RecorderMetrics::default(),
            control: ControlMetrics::default(),
            certificates: super::certificates::CertificateMetrics::default(),
            payloads: super::payloads::PayloadMetrics::default(),
            usage: super::usage::UsageMetrics::default(),
            unroutable_lines: LogLimiter::new(&lines),
            connection_lines: RejectionLimiters::new(&lines),
            key_lines: LogLimiter::new(&lines),
            lines,
        };
        telemetry.registry.register_with_unit(
            "step",
            "Duration of each processing step of a delivery",
            Unit::Seconds,
            steps,
        );
        telemetry.register_all();
        telemetry
    }
}

impl Telemetry {
    fn register_source_steps(&mut self) {
        let source_steps = self.source_steps.clone();
        self.registry.register(
            "source_steps",
            "Number of times that each processing step ran, by source",
            source_steps.count,
        );
        self.registry.register_with_unit(
            "source_step",
            "Total time spent in each processing step, by source",
            Unit::Seconds,
            source_steps.seconds,
        );
    }

    fn register_all(&mut self) {
        self.register_source_steps();
        self.register();
        self.register_missed_events();
        self.register_changes();
        self.register_listeners();
        self.register_backends();
        self.register_limits();
        self.consumers.clone().register(&mut self.registry);
        self.history.clone().register(&mut self.registry);
        self.control.clone().register(&mut self.registry);
        self.certificates.clone().register(&mut self.registry);
        hookgate_trace::register_metrics(&mut self.registry);
        self.payloads.clone().register(&mut self.registry);
        self.usage.clone().register(&mut self.registry);
    }

    fn register_missed_events(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "source_silent",
            "1 while a source has accepted no event for its `expect_every`, in the whole fleet",
            self.silent.clone(),
        );
        registry.register(
            "recovered_events",
            "Missed events that recovery has fetched, or whose redelivery it has requested",
            self.recovered.clone(),
        );
        registry.register(
            "recovery_failing",
            "1 if the latest scheduled recovery of a source has failed, at any gateway",
            self.recovery_failing.clone(),
        );
        registry.register(
            "webhook_missing_types",
            "Event types that routes name, and that the provider's webhook of a source with `recover` does not send",
            self.missing_types.clone(),
        );
    }

    fn register_changes(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "reloads",
            "Reloads of the configuration and plugins, by result: `taken` (applied) or `refused`",
            self.reloads.clone(),
        );
        registry.register(
            "reload_refused",
            "1 if the last reload was rejected, so that the previous configuration is still in use",
            self.reload_refused.clone(),
        );
        registry.register(
            "refresh_troubles",
            "Current problems with refreshing the configuration from S3 or secrets from AWS. `/readyz` lists them",
            self.refresh_problems.clone(),
        );
    }

    fn register(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "deliveries",
            "Deliveries by outcome",
            self.deliveries.clone(),
        );
        registry.register(
            "rejected",
            "Rejected deliveries by reason",
            self.rejected.clone(),
        );
        registry.register(
            "plugin_faults",
            "Plugin calls that failed to complete, by kind of fault",
            self.faults.clone(),
        );
        registry.register(
            "key_matches",
            "Verified deliveries by the secret that matched. `place` is the index of the matching value",
            self.keys.clone(),
        );
        registry.register(
            "key_fetches",
            "Attempts to fetch a key or certificate from a URL, by result",
            self.fetches.clone(),
        );
        registry.register(
            "slow_answers",
            "Deliveries whose response took more than one second, measured from the arrival of the request headers",
            self.slow_responses.clone(),
        );
        registry.register(
            "same_id_other_body",
            "Events whose id was seen before with different content",
            self.same_id.clone(),
        );
        registry.register(
            "account_events",
            "Accepted events of shared sources, by whether their account is `bound`, `unbound`, `undecided` or `none`",
            self.account_events.clone(),
        );
        registry.register_with_unit(
            "signed_age",
            "Age of a signature when its delivery arrived. Negative if the timestamp is in the future",
            Unit::Seconds,
            self.age.clone(),
        );
        registry.register(
            "unroutable",
            "Deliveries to unknown sources",
            self.unroutable.clone(),
        );
        registry.register(
            "unsettled",
            "Accepted events whose claim could not be settled (marked as accepted in the claim store)",
            self.unsettled.clone(),
        );
        registry.register(
            "unreplicated",
            "Accepted events whose claim was confirmed by fewer replicas than required. A failover may lose the claim",
            self.unreplicated.clone(),
        );
        registry.register(
            "running_deliveries",
            "Events that are being processed",
            self.running.clone(),
        );
        registry.register_with_unit(
            "in_flight",
            "Memory used by deliveries in flight",
            Unit::Bytes,
            self.bytes.clone(),
        );
    }

    fn register_limits(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "limited",
            "New events that were rejected with 429, by tenant and limit",
            self.limited.clone(),
        );
        registry.register(
            "backlogs_full",
            "Tenants that have reached `max_backlog`",
            self.backlogs_full.clone(),
        );
        registry.register(
            "backlog_counts_stale",
            "1 if the size of the backlog cannot be read, so that `max_backlog` does not apply",
            self.backlog_stale.clone(),
        );
        registry.register(
            "rate_sharing_processes",
            "Gateways that share the tenants' rates, or 0 if they are not shared",
            self.rate_sharing_processes.clone(),
        );
        registry.register(
            "rate_sharing_failing",
            "1 while the other gateways cannot be reached, so that the rates are divided equally",
            self.rate_sharing_failing.clone(),
        );
        registry.register(
            "tenants_moving",
            "Tenants that are moving to another SQS queue, and whose new events wait for the previous queue",
            self.tenants_moving.clone(),
        );
        registry.register(
            "separate_queue_depth",
            "Messages in each separate SQS queue, as of the last poll",
            self.separate_depth.clone(),
        );
    }

    fn register_listeners(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "backups",
            "Backups requested from the admin listener, by result: `sent` (completely) or `failed`",
            self.backups.clone(),
        );
        registry.register("connections", "Open connections", self.connections.clone());
        registry.register(
            "connections_refused",
            "Connections closed because their IP address had reached `server.max_connections_per_address`",
            self.connections_refused.clone(),
        );
        registry.register(
            "sources_unavailable",
            "Sources that are unavailable, for example because their plugin or a secret is missing",
            self.sources_unavailable.clone(),
        );
        registry.register(
            "sources_forgeable",
            "Sources that respond with 503 because they lack the option that rejects deliveries from the provider's other customers",
            self.sources_forgeable.clone(),
        );
    }

    fn register_backends(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "unclaimed",
            "Events sent without a claim while the claim store was unreachable",
            self.unclaimed.clone(),
        );
        registry.register(
            "redelivered",
            "Events sent to the queue again because their redelivery was requested from the provider",
            self.redelivered.clone(),
        );
        registry.register(
            "unstable_ids",
            "Accepted events whose body arrived with a different id minutes earlier. The id may change with each retry",
            self.unstable_ids.clone(),
        );
        registry.register(
            "queue_depth",
            "Messages in the queue by state, as of the last poll",
            self.depth.clone(),
        );
        registry.register(
            "queue_depth_stale",
            "1 if the last poll of the queue depth is too old to be used",
            self.depth_stale.clone(),
        );
        registry.register(
            "pressure",
            "Backpressure level of the shared queue. New events are accepted from all tenants (0), only from tenants within their fair \
             share (1), or from no tenant (2). Except with SQS, only the tenants that filled the queue are limited",
            self.pressure.clone(),
        );
        registry.register_with_unit(
            "clock_skew",
            "Minimum amount by which a backend's clock is ahead of the gateway's. Negative if it is behind",
            Unit::Seconds,
            self.skew.clone(),
        );
        registry.register_with_unit(
            "claim_ttl_missing",
            "Amount by which the claim TTL is too short to outlast messages in the queue and its dead-letter queue",
            Unit::Seconds,
            self.ttl_missing.clone(),
        );
    }
}
