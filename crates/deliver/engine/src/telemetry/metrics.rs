//! Declares the name, type and help text of each metric.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry, Unit};

use super::labels::{
    AttemptLabels, CauseLabels, DestinationLabels, OutcomeLabels, ResultLabels, StepLabels,
};

/// The buckets of the time from receipt to delivery, in seconds. Retries make it range from milliseconds to days.
const DELIVERY_BUCKETS: [f64; 17] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 900.0,
    3600.0, 86400.0,
];

/// Registers a metric with the unit that ends its name, if any.
fn register(registry: &mut Registry, name: &str, help: &str, metric: impl Metric) {
    match name.rsplit_once('_') {
        Some((name, "seconds")) => registry.register_with_unit(name, help, Unit::Seconds, metric),
        Some((name, "bytes")) => registry.register_with_unit(name, help, Unit::Bytes, metric),
        _ => registry.register(name, help, metric),
    }
}

/// Defines `Metrics`. A field's name is the released name of its metric, and its comment is the help text.
macro_rules! metrics {
    (@initial) => { Default::default() };
    (@initial $initial:expr) => { $initial };
    ($(#[doc = $help:literal] $name:ident: $type:ty $(= $initial:expr)?,)*) => {
        pub(super) struct Metrics {
            $(pub $name: $type,)*
        }

        impl Metrics {
            pub fn new(registry: &mut Registry) -> Self {
                let metrics = Self { $($name: metrics!(@initial $($initial)?),)* };
                $(register(registry, stringify!($name), $help.trim_start(), metrics.$name.clone());)*
                metrics
            }
        }
    };
}

metrics! {
    /// Events by outcome
    events: Family<OutcomeLabels, Counter>,
    /// Time from the receipt of an event to its delivery at a destination
    delivery_seconds: Histogram = Histogram::new(DELIVERY_BUCKETS),
    /// Delivery attempts by destination and result
    attempts: Family<AttemptLabels, Counter>,
    /// 1 while the circuit breaker of a destination is open or the destination is paused
    circuit_open: Family<DestinationLabels, Gauge>,
    /// 1 while a destination is paused
    destination_paused: Family<DestinationLabels, Gauge>,
    /// 1 while a 429 response with Retry-After holds a destination
    destination_rate_limited: Family<DestinationLabels, Gauge>,
    /// Failed requests to receive messages
    pull_failures: Counter,
    /// Failed calls to the parking store
    parking_failures: Counter,
    /// Times that a receipt handle expired while its message was in flight
    receipts_lost: Counter,
    /// Events held in memory, in progress or waiting
    in_flight: Gauge,
    /// Total size of the events held in memory
    in_flight_bytes: Gauge,
    /// Keys that are parked
    parked_keys: Gauge,
    /// Events that are parked
    parked_events: Gauge,
    /// How long the oldest key has been parked
    parked_oldest_seconds: Gauge,
    /// Parked keys, without those that a tenant of the management API can retry itself
    operator_parked_keys: Gauge,
    /// Parked events, without those that a tenant of the management API can retry itself
    operator_parked_events: Gauge,
    /// How long the oldest key that no tenant of the management API can retry has been parked
    operator_parked_oldest_seconds: Gauge,
    /// Failed attempts at HTTP destinations by cause
    http_failures: Family<CauseLabels, Counter>,
    /// Events that were parked because they reached retry.max_age or the end of the retention period
    events_expired: Family<DestinationLabels, Counter>,
    /// Rows waiting in the outbox
    outbox_rows: Family<DestinationLabels, Gauge>,
    /// Outbox rows that failed permanently
    outbox_parked: Family<DestinationLabels, Gauge>,
    /// Age of the oldest row in the outbox
    outbox_oldest_seconds: Family<DestinationLabels, Gauge>,
    /// Reloads of the destinations and routes by result
    reloads: Family<ResultLabels, Counter>,
    /// 1 while the latest change to the configuration is rejected
    reload_refused: Gauge,
    /// Destinations whose current secrets cannot be used
    destinations_unavailable: Gauge,
    /// 1 if the parking store was emptied or replaced while this process ran
    parking_lost: Gauge,
    /// Operations on the payload store that failed
    payload_errors: Counter,
    /// Events in the backlog of a destination
    backlog_events: Family<DestinationLabels, Gauge>,
    /// How long the oldest event has been in the backlog of a destination
    backlog_oldest_seconds: Family<DestinationLabels, Gauge>,
    /// Workers that share the rate limits, or 0 if they are not shared
    rate_sharing_processes: Gauge,
    /// 1 while the other workers cannot be reached, so that the rate limits are divided equally
    rate_sharing_failing: Gauge,
    /// Replay jobs that this worker is running
    replay_jobs: Gauge,
    /// Events of replay jobs by outcome, once for each destination
    replay_events: Family<OutcomeLabels, Counter>,
    /// Events that a filter or a transform excluded from a destination
    events_filtered: Family<DestinationLabels, Counter>,
    /// Failed filters, refetches, transforms and templates
    reshape_failures: Family<StepLabels, Counter>,
    /// 1 while the circuit breaker of a refetch is open, or a 429 response with Retry-After holds it
    refetch_circuit_open: Family<DestinationLabels, Gauge>,
}
