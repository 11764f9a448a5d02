//! Defines all metrics and the typed methods that update them. Only this module and its submodules contain metric names.

mod backlog;
pub(crate) mod notifications;
mod replays;
mod reshape;
pub mod trace;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hookgate_delivery::breaker::Breaker;
use hookgate_delivery::history::WorkerHistory;
use hookgate_delivery::outcome::{FailedAttempt, Failure, FailureCause};
use hookgate_delivery::parking::ParkedTotals;
use hookgate_interfaces::history::{HistorySink, NoHistory, RecorderMetrics};
use hookgate_process::clock::SystemClock;
use hookgate_process::log::LogPermit;
use hookgate_process::outage::OutageLog;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AttemptLabels {
    destination: String,
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CauseLabels {
    destination: String,
    cause: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DestinationLabels {
    destination: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabels {
    result: &'static str,
}

/// The buckets of the time from receipt to delivery, in seconds. Retries make it range from milliseconds to days.
const DELIVERY_BUCKETS: [f64; 17] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 900.0,
    3600.0, 86400.0,
];

/// The values of the `result` label of attempts.
const RESULTS: [&str; 6] = [
    "done",
    "permanent",
    "out-of-order",
    "conflict",
    "transient",
    "gone",
];

/// The values of the `cause` label.
const CAUSES: [&str; 10] = [
    "request",
    "token",
    "dns",
    "private-address",
    "connection",
    "proxy",
    "tls",
    "timeout",
    "closed",
    "status",
];

/// Returns the name of an attempt's result in metrics and spans.
pub fn result_label(outcome: &Result<(), FailedAttempt>) -> &'static str {
    let [done, permanent, out_of_order, conflict, transient, gone] = RESULTS;
    match outcome.as_ref().map_err(|failed| &failed.failure) {
        Ok(()) => done,
        Err(Failure::Permanent(_)) => permanent,
        Err(Failure::OutOfOrder(_)) => out_of_order,
        Err(Failure::Conflict(_)) => conflict,
        Err(Failure::Transient { .. } | Failure::Unavailable { .. }) => transient,
        Err(Failure::Gone(_)) => gone,
    }
}

/// Returns the name of a failure's cause in metrics and spans.
pub fn cause_label(cause: FailureCause) -> &'static str {
    let [
        request,
        token,
        dns,
        private_address,
        connection,
        proxy,
        tls,
        timeout,
        closed,
        status,
    ] = CAUSES;
    match cause {
        FailureCause::Request => request,
        FailureCause::Token => token,
        FailureCause::Dns => dns,
        FailureCause::PrivateAddress => private_address,
        FailureCause::Connection => connection,
        FailureCause::Proxy => proxy,
        FailureCause::Tls => tls,
        FailureCause::Timeout => timeout,
        FailureCause::Closed => closed,
        FailureCause::Status(_) => status,
    }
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
    events: Family<OutcomeLabels, Counter>,
    attempts: Family<AttemptLabels, Counter>,
    http_failures: Family<CauseLabels, Counter>,
    expired: Family<DestinationLabels, Counter>,
    circuits: Family<DestinationLabels, Gauge>,
    paused: Family<DestinationLabels, Gauge>,
    rate_limited: Family<DestinationLabels, Gauge>,
    delivery_time: Histogram,
    pull_failures: Counter,
    parking_failures: Counter,
    lost: Counter,
    reloads: Family<ResultLabels, Counter>,
    reload_refused: Gauge,
    unavailable: Gauge,
    /// 1 while the parking store is not the one that the worker started with.
    #[doc(hidden)]
    pub parking_lost: Gauge,
    in_flight: Gauge,
    bytes: Gauge,
    parked_keys: Gauge,
    parked_events: Gauge,
    parked_oldest: Gauge,
    outbox_rows: Family<DestinationLabels, Gauge>,
    outbox_parked: Family<DestinationLabels, Gauge>,
    outbox_oldest: Family<DestinationLabels, Gauge>,
    backlog: backlog::BacklogMetrics,
    replays: replays::ReplayMetrics,
    reshape: reshape::ReshapeMetrics,
    pub(crate) notifications: notifications::NotificationFeed,
    is_ready: AtomicBool,
    parking_outage: OutageLog,
    pub(crate) queue_outage: OutageLog,
    /// Records the steps of events.
    #[doc(hidden)]
    pub history: WorkerHistory,
    /// Starts the span of each attempt. By default, nothing is traced.
    #[doc(hidden)]
    pub start_span: trace::StartSpan,
    /// Counts the failures of the payload store.
    #[doc(hidden)]
    pub payload_errors: Counter,
}

impl Default for Telemetry {
    fn default() -> Self {
        Self::standalone(Arc::new(NoHistory), RecorderMetrics::default())
    }
}

impl Telemetry {
    /// Creates the telemetry of a worker that also serves the metrics of its history and its traces.
    #[doc(hidden)]
    pub fn standalone(history: Arc<dyn HistorySink>, metrics: RecorderMetrics) -> Self {
        let mut all = Self::with_history(history);
        metrics.register(&mut all.registry);
        hookgate_interfaces::trace_metrics::register_metrics(&mut all.registry);
        all
    }

    /// Creates the telemetry of a worker that shares its process's recorder, whose metrics are served elsewhere.
    #[doc(hidden)]
    pub fn with_history(recorder: Arc<dyn HistorySink>) -> Self {
        let mut all = Self {
            registry: Registry::with_prefix("hookgate_worker"),
            events: Family::default(),
            attempts: Family::default(),
            http_failures: Family::default(),
            expired: Family::default(),
            circuits: Family::default(),
            paused: Family::default(),
            rate_limited: Family::default(),
            delivery_time: Histogram::new(DELIVERY_BUCKETS),
            pull_failures: Counter::default(),
            parking_failures: Counter::default(),
            lost: Counter::default(),
            reloads: Family::default(),
            reload_refused: Gauge::default(),
            unavailable: Gauge::default(),
            parking_lost: Gauge::default(),
            in_flight: Gauge::default(),
            bytes: Gauge::default(),
            parked_keys: Gauge::default(),
            parked_events: Gauge::default(),
            parked_oldest: Gauge::default(),
            outbox_rows: Family::default(),
            outbox_parked: Family::default(),
            outbox_oldest: Family::default(),
            backlog: backlog::BacklogMetrics::default(),
            replays: replays::ReplayMetrics::default(),
            reshape: reshape::ReshapeMetrics::default(),
            notifications: notifications::NotificationFeed::default(),
            is_ready: AtomicBool::new(false),
            parking_outage: OutageLog::new(Arc::new(SystemClock)),
            queue_outage: OutageLog::new(Arc::new(SystemClock)),
            history: WorkerHistory(recorder),
            start_span: |_, _| None,
            payload_errors: Counter::default(),
        };
        all.register();
        all.register_http();
        all.register_outbox();
        all.register_reloads();
        all.registry.register(
            "payload_errors",
            "Operations on the payload store that failed",
            all.payload_errors.clone(),
        );
        all.backlog.register(&mut all.registry);
        all.replays.register(&mut all.registry);
        all.reshape.register(&mut all.registry);
        all.notifications.register(&mut all.registry);
        all
    }

    fn register(&mut self) {
        let to = &mut self.registry;
        to.register("events", "Events by outcome", self.events.clone());
        to.register_with_unit(
            "delivery",
            "Time from the receipt of an event to its delivery at a destination",
            Unit::Seconds,
            self.delivery_time.clone(),
        );
        to.register(
            "attempts",
            "Delivery attempts by destination and result",
            self.attempts.clone(),
        );
        to.register(
            "circuit_open",
            "1 while the circuit breaker of a destination is open or the destination is paused",
            self.circuits.clone(),
        );
        to.register(
            "destination_paused",
            "1 while a destination is paused",
            self.paused.clone(),
        );
        to.register(
            "destination_rate_limited",
            "1 while a 429 response with Retry-After holds a destination",
            self.rate_limited.clone(),
        );
        to.register(
            "pull_failures",
            "Failed requests to receive messages",
            self.pull_failures.clone(),
        );
        to.register(
            "parking_failures",
            "Failed calls to the parking store",
            self.parking_failures.clone(),
        );
        to.register(
            "receipts_lost",
            "Times that a receipt handle expired while its message was in flight",
            self.lost.clone(),
        );
        to.register(
            "in_flight",
            "Events held in memory, in progress or waiting",
            self.in_flight.clone(),
        );
        to.register_with_unit(
            "in_flight",
            "Total size of the events held in memory",
            Unit::Bytes,
            self.bytes.clone(),
        );
        to.register(
            "parked_keys",
            "Keys that are parked",
            self.parked_keys.clone(),
        );
        to.register(
            "parked_events",
            "Events that are parked",
            self.parked_events.clone(),
        );
        to.register_with_unit(
            "parked_oldest",
            "How long the oldest key has been parked",
            Unit::Seconds,
            self.parked_oldest.clone(),
        );
    }

    fn register_http(&mut self) {
        let to = &mut self.registry;
        to.register(
            "http_failures",
            "Failed attempts at HTTP destinations by cause",
            self.http_failures.clone(),
        );
        to.register(
            "events_expired",
            "Events that were parked because they reached retry.max_age or the end of the retention period",
            self.expired.clone(),
        );
    }

    fn register_reloads(&mut self) {
        let to = &mut self.registry;
        to.register(
            "reloads",
            "Reloads of the destinations and routes by result",
            self.reloads.clone(),
        );
        to.register(
            "reload_refused",
            "1 while the latest change to the configuration is rejected",
            self.reload_refused.clone(),
        );
        to.register(
            "destinations_unavailable",
            "Destinations whose current secrets cannot be used",
            self.unavailable.clone(),
        );
        to.register(
            "parking_lost",
            "1 if the parking store was emptied or replaced while this process ran",
            self.parking_lost.clone(),
        );
    }

    fn register_outbox(&mut self) {
        let to = &mut self.registry;
        to.register(
            "outbox_rows",
            "Rows waiting in the outbox",
            self.outbox_rows.clone(),
        );
        to.register(
            "outbox_parked",
            "Outbox rows that failed permanently",
            self.outbox_parked.clone(),
        );
        to.register_with_unit(
            "outbox_oldest",
            "Age of the oldest row in the outbox",
            Unit::Seconds,
            self.outbox_oldest.clone(),
        );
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
        self.events.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    /// Counts a delivery attempt by destination and result.
    pub fn attempt(&self, destination: &str, result: &'static str) {
        let labels = AttemptLabels {
            destination: destination.to_owned(),
            result,
        };
        self.attempts.get_or_create(&labels).inc();
    }

    /// Counts a delivery attempt by its outcome. Returns the value of the `result` label.
    #[doc(hidden)]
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
            self.reshape.failed(destination, *step);
        }
        if let Err(FailedAttempt {
            cause: Some(cause), ..
        }) = outcome
        {
            let cause = cause_label(*cause);
            let destination = destination.to_owned();
            self.http_failures
                .get_or_create(&CauseLabels { destination, cause })
                .inc();
        }
        result
    }

    /// Records the delivery of an event that the gateway received at this time, in milliseconds since the Unix epoch.
    pub(crate) fn delivered(&self, received_at: u64) {
        let elapsed = std::time::Duration::from_millis(
            hookgate_delivery::clock::wall_ms().saturating_sub(received_at),
        );
        self.delivery_time.observe(elapsed.as_secs_f64());
    }

    /// Counts an event that reached `retry.max_age`, or that the queue would soon have deleted.
    #[doc(hidden)]
    pub fn expired(&self, destination: &str) {
        let destination = destination.to_owned();
        self.expired
            .get_or_create(&DestinationLabels { destination })
            .inc();
    }

    /// Updates the gauges for a destination's circuit breaker.
    pub fn circuit(&self, destination: &str, breaker: &Breaker) {
        let of = DestinationLabels {
            destination: destination.to_owned(),
        };
        self.circuits
            .get_or_create(&of)
            .set(breaker.is_open().into());
        self.paused
            .get_or_create(&of)
            .set(breaker.is_paused().into());
        self.rate_limited
            .get_or_create(&of)
            .set(breaker.throttle.is_held().into());
    }

    /// Creates the gauges of a destination's backlog, which stand at zero while it is empty.
    #[doc(hidden)]
    pub fn include_backlog(&self, destination: &str) {
        let destination = destination.to_owned();
        self.backlog.include(&DestinationLabels { destination });
    }

    /// Removes the series of a destination that no longer exists.
    pub(crate) fn remove_destination(&self, name: &str) {
        let destination = || name.to_owned();
        for result in RESULTS {
            self.attempts.remove(&AttemptLabels {
                destination: destination(),
                result,
            });
        }
        for cause in CAUSES {
            self.http_failures.remove(&CauseLabels {
                destination: destination(),
                cause,
            });
        }
        let of = DestinationLabels {
            destination: destination(),
        };
        self.expired.remove(&of);
        self.circuits.remove(&of);
        self.paused.remove(&of);
        self.rate_limited.remove(&of);
        self.backlog.remove(&of);
        self.reshape.remove(&of);
    }

    /// Counts a reload. The label's values are those of the gateway's metric.
    #[doc(hidden)]
    pub fn reloaded(&self, is_applied: bool) {
        let result = if is_applied { "taken" } else { "refused" };
        self.reload_refused.set((!is_applied).into());
        self.reloads.get_or_create(&ResultLabels { result }).inc();
    }

    /// Sets the number of destinations whose current secrets cannot be used.
    #[doc(hidden)]
    pub fn unavailable_destinations(&self, count: usize) {
        self.unavailable
            .set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    /// Records whether a request to receive messages succeeded, which also determines readiness.
    pub fn pulled(&self, is_well: bool) {
        if !is_well {
            self.pull_failures.inc();
        }
        self.is_ready.store(is_well, Ordering::Relaxed);
    }

    /// Returns whether the last request to receive messages succeeded.
    pub fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    /// Counts a failed call to the parking store.
    pub fn parking_failed(&self) {
        self.parking_failures.inc();
    }

    /// Counts a failed call to the parking store. Returns a permit if a log line of this kind is due.
    pub(crate) fn parking_line(&self, kind: &'static str) -> Option<LogPermit> {
        self.parking_failed();
        self.parking_outage.failed(kind)
    }

    /// Records a successful call to the parking store. Returns the number of failures if it ends an outage.
    pub(crate) fn parking_succeeded(&self) -> Option<u64> {
        self.parking_outage.succeeded()
    }

    /// Counts a receipt handle that expired while its message was in flight.
    pub fn receipt_lost(&self) {
        self.lost.inc();
    }

    /// Sets the number and total size of the events held in memory.
    pub fn in_flight(&self, events: usize, bytes: usize) {
        self.in_flight
            .set(i64::try_from(events).unwrap_or(i64::MAX));
        self.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Counts an event of this size as held in memory if `sign` is 1, or as no longer held if it is -1.
    pub(crate) fn add_in_flight(&self, sign: i64, bytes: usize) {
        self.in_flight.inc_by(sign);
        self.add_bytes(sign, bytes);
    }

    /// Like [`Self::add_in_flight`], for the body of a large event.
    pub(crate) fn add_bytes(&self, sign: i64, bytes: usize) {
        self.bytes
            .inc_by(sign * i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Sets the outbox gauges. A destination without rows is reported only if it is in `known`.
    #[doc(hidden)]
    pub fn outbox<'a>(
        &self,
        known: impl Iterator<Item = &'a String>,
        backlogs: &'a BTreeMap<String, Backlog>,
    ) {
        let families = [&self.outbox_rows, &self.outbox_parked, &self.outbox_oldest];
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
            let of = DestinationLabels { destination };
            for (family, value) in families.into_iter().zip([rows, parked, oldest]) {
                family.get_or_create(&of).set(value);
            }
        }
    }

    /// Returns the number of parked keys, the number of parked events, and the age of the oldest key in seconds.
    #[doc(hidden)]
    pub fn parked_gauges(&self) -> [u64; 3] {
        [&self.parked_keys, &self.parked_events, &self.parked_oldest]
            .map(|gauge| gauge.get().unsigned_abs())
    }

    /// Sets the gauges for parked keys and events. `now` is the time in milliseconds since the Unix epoch.
    pub fn parked(&self, amount: ParkedTotals, now: u64) {
        let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.parked_keys.set(number(amount.keys));
        self.parked_events.set(number(amount.events));
        let oldest = amount
            .oldest
            .map_or(0, |since| now.saturating_sub(since) / 1000);
        self.parked_oldest.set(number(oldest));
    }
}
