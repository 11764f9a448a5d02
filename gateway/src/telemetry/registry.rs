//! Creates the metrics and registers their names and help texts.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use super::Telemetry;
use super::consumers;
use super::labels::{Step, StepLabels};
use super::log_limit::LogLimiter;
use super::log_limit::{LogBudget, RejectionLimiters};
use super::source::SourceSteps;

impl Default for Telemetry {
    fn default() -> Self {
        // The buckets range from 10 microseconds, about one plugin call, to 10 s, which is longer than any response
        // takes.
        const BUCKETS: [f64; 15] = [
            1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 1e-2, 5e-2, 0.1, 0.5, 1.0,
            10.0,
        ];
        let steps: Family<StepLabels, Histogram, fn() -> Histogram> =
            Family::new_with_constructor(|| Histogram::new(BUCKETS));
        let lines = Arc::<LogBudget>::default();
        let mut all = Self {
            registry: Registry::with_prefix("hookgate"),
            deliveries: Family::default(),
            rejected: Family::default(),
            faults: Family::default(),
            keys: Family::default(),
            fetches: Family::default(),
            reloads: Family::default(),
            reload_refused: Gauge::default(),
            refresh_troubles: Gauge::default(),
            slow_answers: Counter::default(),
            same_id: Family::default(),
            unclaimed: Family::default(),
            redelivered: Family::default(),
            unstable_ids: Family::default(),
            depth: Family::default(),
            depth_stale: Gauge::default(),
            pressure: Gauge::default(),
            skew: Family::default(),
            ttl_missing: Gauge::default(),
            age: Histogram::new([
                -300.0, -60.0, -5.0, 0.0, 1.0, 5.0, 30.0, 60.0, 300.0, 3600.0, 86_400.0,
            ]),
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
            unroutable_lines: LogLimiter::of(&lines),
            connection_lines: RejectionLimiters::of(&lines),
            key_lines: LogLimiter::of(&lines),
            lines,
        };
        all.registry.register_with_unit(
            "step",
            "Time that each step of a delivery took",
            Unit::Seconds,
            steps,
        );
        let of_sources = all.source_steps.clone();
        all.registry.register(
            "source_steps",
            "Steps that the deliveries of a source took",
            of_sources.count,
        );
        all.registry.register_with_unit(
            "source_step",
            "Time that they took in all",
            Unit::Seconds,
            of_sources.seconds,
        );
        all.register();
        all.register_changes();
        all.register_listeners();
        all.register_backends();
        all.consumers.clone().register(&mut all.registry);
        all
    }
}

impl Telemetry {
    fn register_changes(&mut self) {
        let to = &mut self.registry;
        to.register(
            "reloads",
            "Changes of the configuration and the plugins, by what became of them",
            self.reloads.clone(),
        );
        to.register(
            "reload_refused",
            "1 while the files have a mistake, and what was before them holds",
            self.reload_refused.clone(),
        );
        to.register(
            "refresh_troubles",
            "Troubles with the configuration in S3 and with secrets at AWS; `/readyz` names them",
            self.refresh_troubles.clone(),
        );
    }

    fn register(&mut self) {
        let to = &mut self.registry;
        to.register(
            "deliveries",
            "Deliveries by outcome",
            self.deliveries.clone(),
        );
        to.register(
            "rejected",
            "Refused deliveries by reason",
            self.rejected.clone(),
        );
        to.register(
            "plugin_faults",
            "Calls that a plugin did not finish",
            self.faults.clone(),
        );
        to.register(
            "key_matches",
            "Verified deliveries by the key that matched",
            self.keys.clone(),
        );
        to.register(
            "key_fetches",
            "Keys and certificates by URL that were asked for, by result",
            self.fetches.clone(),
        );
        to.register(
            "slow_answers",
            "Answers to deliveries that took longer than a second, from the head of the request on",
            self.slow_answers.clone(),
        );
        to.register(
            "same_id_other_body",
            "Events whose id another content had before",
            self.same_id.clone(),
        );
        to.register_with_unit(
            "signed_age",
            "Age of signatures when their delivery arrived; negative from the future",
            Unit::Seconds,
            self.age.clone(),
        );
        to.register(
            "unroutable",
            "Deliveries to unknown sources",
            self.unroutable.clone(),
        );
        to.register(
            "unsettled",
            "Accepted events whose claim could not be settled",
            self.unsettled.clone(),
        );
        to.register(
            "unreplicated",
            "Accepted events whose claim fewer replicas confirmed than were to: a failover may forget it",
            self.unreplicated.clone(),
        );
        to.register(
            "running_deliveries",
            "Events being worked on",
            self.running.clone(),
        );
        to.register_with_unit(
            "in_flight",
            "Memory that deliveries hold",
            Unit::Bytes,
            self.bytes.clone(),
        );
    }

    fn register_listeners(&mut self) {
        let to = &mut self.registry;
        to.register("connections", "Open connections", self.connections.clone());
        to.register(
            "connections_refused",
            "Connections closed because their address has as many as it may",
            self.connections_refused.clone(),
        );
        to.register(
            "sources_unavailable",
            "Sources without their plugin or a secret",
            self.sources_unavailable.clone(),
        );
        to.register(
            "sources_forgeable",
            "Sources that lack an option without which others than their own provider's customer are believed",
            self.sources_forgeable.clone(),
        );
    }

    fn register_backends(&mut self) {
        let to = &mut self.registry;
        to.register(
            "unclaimed",
            "Events sent without a claim while the claim store was out of reach",
            self.unclaimed.clone(),
        );
        to.register(
            "redelivered",
            "Events sent once more because somebody asked the provider for them",
            self.redelivered.clone(),
        );
        to.register(
            "unstable_ids",
            "Accepted events whose body came under another id minutes before: the id may change with each retry",
            self.unstable_ids.clone(),
        );
        to.register(
            "queue_depth",
            "Messages in the queue by state, at the last reading",
            self.depth.clone(),
        );
        to.register(
            "queue_depth_stale",
            "1 where that reading is too old to count",
            self.depth_stale.clone(),
        );
        to.register(
            "pressure",
            "Whose new events are taken: 0 everybody's, 1 of tenants within their fair share, 2 nobody's",
            self.pressure.clone(),
        );
        to.register_with_unit(
            "clock_skew",
            "How far a backend's clock certainly is ahead; negative behind",
            Unit::Seconds,
            self.skew.clone(),
        );
        to.register_with_unit(
            "claim_ttl_missing",
            "What the claim TTL lacks to outlive the queue's and its dead-letter queue's messages",
            Unit::Seconds,
            self.ttl_missing.clone(),
        );
    }
}
