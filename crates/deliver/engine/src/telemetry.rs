//! The typed methods that update the worker's metrics and readiness. Only the submodules contain metric names.

mod labels;
mod metrics;
pub(crate) mod notifications;
pub mod trace;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hookgate_backlog::rate_reports::SharingStatus;
use hookgate_backlog::{BacklogSnapshot, ParkedTotals};
use hookgate_interfaces::history::{HistorySink, NoHistory, Step, StepKind};
use hookgate_message::Received;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::history::WorkerHistory;
use hookgate_policy::outcome::{FailedAttempt, ReshapeStep};
use hookgate_process::clock::SystemClock;
use hookgate_process::log::LogPermit;
use hookgate_process::outage::OutageLog;
use labels::{
    AttemptLabels, CAUSE_LABELS, CauseLabels, DestinationLabels, OutcomeLabels, RESULT_LABELS,
    ResultLabels, StepLabels,
};
pub use labels::{cause_label, result_label};
use metrics::Metrics;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

fn gauge_value(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

/// Statistics about one destination's rows in the outbox.
#[derive(Debug, Clone, Copy, Default)]
pub struct Backlog {
    /// The number of rows in the outbox.
    pub rows: i64,
    /// The number of parked rows.
    pub parked: i64,
    /// The age of the oldest row, in seconds.
    pub oldest: i64,
}

/// The worker's metrics and readiness state.
pub struct Telemetry {
    registry: Registry,
    metrics: Metrics,
    /// 1 while the parking store is not the one that the worker started with.
    pub parking_lost: Gauge,
    pub(crate) notifications: notifications::NotificationFeed,
    is_ready: AtomicBool,
    parking_outage: OutageLog,
    pub(crate) queue_outage: OutageLog,
    /// Records the steps of events.
    pub history: WorkerHistory,
    /// Starts the span of each attempt. By default, nothing is traced.
    pub start_span: trace::StartSpan,
    /// Counts the failures of the payload store.
    pub payload_errors: Counter,
}

impl Default for Telemetry {
    fn default() -> Self {
        Self::with_history(Arc::new(NoHistory))
    }
}

fn set_parked([keys, events, oldest]: [&Gauge; 3], amount: ParkedTotals, now: u64) {
    keys.set(gauge_value(amount.keys));
    events.set(gauge_value(amount.events));
    let age = amount
        .oldest
        .map_or(0, |since| now.saturating_sub(since) / 1000);
    oldest.set(gauge_value(age));
}

impl Telemetry {
    /// Creates the telemetry of a worker. The metrics of the recorder are served elsewhere.
    pub fn with_history(recorder: Arc<dyn HistorySink>) -> Self {
        let mut registry = Registry::with_prefix("hookgate_worker");
        let metrics = Metrics::new(&mut registry);
        let notifications = notifications::NotificationFeed::default();
        notifications.register(&mut registry);
        Self {
            registry,
            parking_lost: metrics.parking_lost.clone(),
            payload_errors: metrics.payload_errors.clone(),
            metrics,
            notifications,
            is_ready: AtomicBool::new(false),
            parking_outage: OutageLog::new(Arc::new(SystemClock)),
            queue_outage: OutageLog::new(Arc::new(SystemClock)),
            history: WorkerHistory(recorder),
            start_span: |_, _| None,
        }
    }

    /// Encodes all metrics in the OpenMetrics text format.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a `String` cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &self.registry);
        text
    }

    /// Counts an event by outcome: `done`, `parked`, `followed`, `backlogged`, `drained`, `dropped`, `filtered`, `retried` or `left`.
    pub fn event(&self, outcome: &'static str) {
        self.metrics
            .events
            .get_or_create(&OutcomeLabels { outcome })
            .inc();
    }

    /// Counts a delivery attempt by destination and result.
    pub fn attempt(&self, destination: &str, result: &'static str) {
        let labels = AttemptLabels {
            destination: destination.to_owned(),
            result,
        };
        self.metrics.attempts.get_or_create(&labels).inc();
    }

    /// Counts a delivery attempt by its outcome. Returns the value of the `result` label.
    pub fn attempted(
        &self,
        destination: &str,
        outcome: &Result<(), FailedAttempt>,
    ) -> &'static str {
        let result = result_label(outcome);
        self.attempt(destination, result);
        if let Err(FailedAttempt {
            step: Some(step), ..
        }) = outcome
        {
            let labels = StepLabels {
                destination: destination.to_owned(),
                step: step.name(),
            };
            self.metrics.reshape_failures.get_or_create(&labels).inc();
        }
        if let Err(FailedAttempt {
            cause: Some(cause), ..
        }) = outcome
        {
            let cause = cause_label(*cause);
            let destination = destination.to_owned();
            self.metrics
                .http_failures
                .get_or_create(&CauseLabels { destination, cause })
                .inc();
        }
        result
    }

    /// Records the delivery of an event that the gateway received at this time, in milliseconds since the Unix epoch.
    pub(crate) fn record_delivery(&self, received_at: u64) {
        let elapsed = std::time::Duration::from_millis(
            hookgate_policy::clock::wall_ms().saturating_sub(received_at),
        );
        self.metrics.delivery_seconds.observe(elapsed.as_secs_f64());
    }

    /// Counts an event that reached `retry.max_age`, or that the queue would soon have deleted.
    pub fn expired(&self, destination: &str) {
        let labels = DestinationLabels::new(destination);
        self.metrics.events_expired.get_or_create(&labels).inc();
    }

    /// Updates the gauges for a destination's circuit breaker.
    pub fn circuit(&self, destination: &str, breaker: &Breaker) {
        let labels = DestinationLabels::new(destination);
        self.metrics
            .circuit_open
            .get_or_create(&labels)
            .set(breaker.is_open().into());
        self.metrics
            .destination_paused
            .get_or_create(&labels)
            .set(breaker.is_paused().into());
        self.metrics
            .destination_rate_limited
            .get_or_create(&labels)
            .set(breaker.throttle.is_held().into());
    }

    /// Creates the gauges of a destination's backlog, which stand at zero while it is empty.
    pub fn include_backlog(&self, destination: &str) {
        let labels = DestinationLabels::new(destination);
        drop(self.metrics.backlog_events.get_or_create(&labels));
        drop(self.metrics.backlog_oldest_seconds.get_or_create(&labels));
    }

    /// Removes the series of a destination that no longer exists.
    pub(crate) fn remove_destination(&self, name: &str) {
        let destination = || name.to_owned();
        for result in RESULT_LABELS {
            self.metrics.attempts.remove(&AttemptLabels {
                destination: destination(),
                result,
            });
        }
        for cause in CAUSE_LABELS {
            self.metrics.http_failures.remove(&CauseLabels {
                destination: destination(),
                cause,
            });
        }
        let labels = DestinationLabels::new(name);
        self.metrics.events_expired.remove(&labels);
        self.metrics.circuit_open.remove(&labels);
        self.metrics.destination_paused.remove(&labels);
        self.metrics.destination_rate_limited.remove(&labels);
        self.remove_backlog(&labels);
        self.metrics.events_filtered.remove(&labels);
        self.metrics.refetch_circuit_open.remove(&labels);
        for step in ReshapeStep::NAMES {
            self.metrics.reshape_failures.remove(&StepLabels {
                destination: destination(),
                step,
            });
        }
    }

    /// Counts a reload. The label's values are those of the gateway's metric.
    pub fn reloaded(&self, is_applied: bool) {
        let result = if is_applied { "taken" } else { "refused" };
        self.metrics.reload_refused.set((!is_applied).into());
        self.metrics
            .reloads
            .get_or_create(&ResultLabels { result })
            .inc();
    }

    /// Sets the number of destinations whose current secrets cannot be used.
    pub fn unavailable_destinations(&self, count: usize) {
        self.metrics
            .destinations_unavailable
            .set(gauge_value(count));
    }

    /// Records whether a request to receive messages succeeded, which also determines readiness.
    pub fn pulled(&self, succeeded: bool) {
        if !succeeded {
            self.metrics.pull_failures.inc();
        }
        self.is_ready.store(succeeded, Ordering::Relaxed);
    }

    /// Marks a worker as ready although it has not tried to receive messages.
    pub(crate) fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Relaxed);
    }

    /// Returns whether the last request to receive messages succeeded.
    pub fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    /// Records the result of an exchange of rate reports.
    pub(crate) fn record_rate_sharing(&self, status: SharingStatus) {
        let processes = i64::try_from(status.processes).unwrap_or(i64::MAX);
        self.metrics.rate_sharing_processes.set(processes);
        self.metrics
            .rate_sharing_failing
            .set(status.is_failing.into());
    }

    /// Counts a failed call to the parking store.
    pub fn parking_failed(&self) {
        self.metrics.parking_failures.inc();
    }

    /// Counts a failed call to the parking store. Returns a permit if a log line of this kind is due.
    pub fn parking_error_permit(&self, kind: &'static str) -> Option<LogPermit> {
        self.parking_failed();
        self.parking_outage.failed(kind)
    }

    /// Records a successful call to the parking store. Returns the number of failures if it ends an outage.
    pub(crate) fn record_parking_success(&self) -> Option<u64> {
        self.parking_outage.succeeded()
    }

    /// Counts a receipt handle that expired while its message was in flight.
    pub fn receipt_lost(&self) {
        self.metrics.receipts_lost.inc();
    }

    /// Sets the number and total size of the events held in memory.
    pub fn in_flight(&self, events: usize, bytes: usize) {
        self.metrics.in_flight.set(gauge_value(events));
        self.metrics.in_flight_bytes.set(gauge_value(bytes));
    }

    /// Counts an event of this size as held in memory if `sign` is 1, or as no longer held if it is -1.
    pub(crate) fn add_in_flight(&self, sign: i64, bytes: usize) {
        self.metrics.in_flight.inc_by(sign);
        self.add_bytes(sign, bytes);
    }

    /// Like [`Self::add_in_flight`], for the body of a large event.
    pub(crate) fn add_bytes(&self, sign: i64, bytes: usize) {
        self.metrics
            .in_flight_bytes
            .inc_by(sign * gauge_value(bytes));
    }

    /// Sets the outbox gauges. A destination without rows is reported only if it is in `known`.
    pub fn outbox<'a>(
        &self,
        known: impl Iterator<Item = &'a String>,
        backlogs: &'a BTreeMap<String, Backlog>,
    ) {
        let families = [
            &self.metrics.outbox_rows,
            &self.metrics.outbox_parked,
            &self.metrics.outbox_oldest_seconds,
        ];
        for family in families {
            family.clear();
        }
        for name in known.chain(backlogs.keys()) {
            let Backlog {
                rows,
                parked,
                oldest,
            } = backlogs.get(name).copied().unwrap_or_default();
            // Sanitize the name. Any role that can write to the outbox can choose it, and the encoder does not escape
            // label values.
            let destination = name.replace(|c: char| c.is_control() || c == '"' || c == '\\', "?");
            let labels = DestinationLabels { destination };
            for (family, value) in families.into_iter().zip([rows, parked, oldest]) {
                family.get_or_create(&labels).set(value);
            }
        }
    }

    /// Returns the number of parked keys, the number of parked events, and the age of the oldest key in seconds.
    pub fn parked_gauges(&self) -> [u64; 3] {
        [
            &self.metrics.parked_keys,
            &self.metrics.parked_events,
            &self.metrics.parked_oldest_seconds,
        ]
        .map(|gauge| gauge.get().unsigned_abs())
    }

    /// Sets the gauges for parked keys and events. `now` is the time in milliseconds since the Unix epoch.
    pub fn parked(&self, amount: ParkedTotals, now: u64) {
        let metrics = &self.metrics;
        set_parked(
            [
                &metrics.parked_keys,
                &metrics.parked_events,
                &metrics.parked_oldest_seconds,
            ],
            amount,
            now,
        );
    }

    /// Like [`Self::parked`], for the keys that only an operator can retry.
    pub(crate) fn set_operator_parked(&self, amount: ParkedTotals, now: u64) {
        let metrics = &self.metrics;
        set_parked(
            [
                &metrics.operator_parked_keys,
                &metrics.operator_parked_events,
                &metrics.operator_parked_oldest_seconds,
            ],
            amount,
            now,
        );
    }

    /// Sets the gauges of the backlog. `before` is the previous snapshot, and `now` the time in milliseconds since the
    /// Unix epoch.
    pub(crate) fn set_backlog_gauges(
        &self,
        snapshot: &BacklogSnapshot,
        before: &BacklogSnapshot,
        now: u64,
    ) {
        let metrics = &self.metrics;
        for name in before.sizes.keys() {
            if !snapshot.sizes.contains_key(name) {
                self.remove_backlog(&DestinationLabels::new(name));
            }
        }
        for (name, size) in &snapshot.sizes {
            let labels = DestinationLabels::new(name);
            let events = gauge_value(size.events);
            let age = gauge_value(size.age_seconds(now));
            metrics.backlog_events.get_or_create(&labels).set(events);
            metrics
                .backlog_oldest_seconds
                .get_or_create(&labels)
                .set(age);
        }
    }

    fn remove_backlog(&self, labels: &DestinationLabels) {
        self.metrics.backlog_events.remove(labels);
        self.metrics.backlog_oldest_seconds.remove(labels);
    }

    /// Sets the number of running replay jobs.
    pub fn replay_jobs(&self, count: usize) {
        self.metrics.replay_jobs.set(gauge_value(count));
    }

    /// Counts the outcome of a replayed event at one destination.
    pub fn replay_event(&self, outcome: &'static str) {
        self.metrics
            .replay_events
            .get_or_create(&OutcomeLabels { outcome })
            .inc();
    }

    pub(crate) fn record_filtered(&self, event: &Received<'_>, destinations: &[&str]) {
        for name in destinations {
            self.record_excluded(event, name, "`when` is false");
        }
    }

    pub(crate) fn record_transform_drop(&self, event: &Received<'_>, destination: &str) {
        self.record_excluded(event, destination, "the transform returned no items");
    }

    fn record_excluded(&self, event: &Received<'_>, destination: &str, reason: &str) {
        self.metrics
            .events_filtered
            .get_or_create(&DestinationLabels::new(destination))
            .inc();
        if self.history.0.is_enabled() {
            self.history
                .0
                .step(event, Step::new(StepKind::Filtered, destination, reason));
        }
    }

    /// `is_open` is `None` if the destination has no `refetch`.
    pub fn refetch_circuit(&self, destination: &str, is_open: Option<bool>) {
        let gauges = &self.metrics.refetch_circuit_open;
        let labels = DestinationLabels::new(destination);
        match is_open {
            Some(is_open) => _ = gauges.get_or_create(&labels).set(is_open.into()),
            None => _ = gauges.remove(&labels),
        }
    }
}
