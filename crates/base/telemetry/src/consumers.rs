//! The metrics of the embedded queues and their consumers.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

use super::Telemetry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    operation: &'static str,
    code: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct QueueLabels {
    queue: &'static str,
}

/// The counters and gauges for the embedded queues and their consumers.
#[derive(Debug, Clone, Default)]
pub(super) struct ConsumerMetrics {
    requests: Family<RequestLabels, Counter>,
    waiting: Gauge,
    oldest: Family<QueueLabels, Gauge>,
    dead: Gauge,
    disk_full: Gauge,
    storage: Gauge,
    maintenance_failures: Counter,
}

impl ConsumerMetrics {
    pub(super) fn register(&self, to: &mut Registry) {
        to.register(
            "consumer_requests",
            "Requests to the SQS-compatible listener, by operation and result: `ok` or an SQS error code",
            self.requests.clone(),
        );
        to.register(
            "consumers_waiting",
            "`ReceiveMessage` requests that are waiting for a message",
            self.waiting.clone(),
        );
        to.register_with_unit(
            "oldest_message",
            "Age of the oldest message in each embedded or PostgreSQL queue, as of the last poll",
            Unit::Seconds,
            self.oldest.clone(),
        );
        to.register(
            "dead_letters",
            "Messages in the embedded or PostgreSQL dead-letter queue, as of the last poll",
            self.dead.clone(),
        );
        to.register(
            "disk_full",
            "1 while the embedded queue rejects new events to reserve the remaining disk space for consumers",
            self.disk_full.clone(),
        );
        to.register_with_unit(
            "storage",
            "Size of the files that the embedded database needs, as of its last cleanup",
            Unit::Bytes,
            self.storage.clone(),
        );
        to.register(
            "storage_maintenance_failures",
            "Failed attempts of the embedded database to free disk space or memory. They lose no data, and are repeated",
            self.maintenance_failures.clone(),
        );
    }
}

/// A guard that counts one `ReceiveMessage` request as waiting until it is dropped.
pub struct WaitingReceive<'a>(&'a Gauge);

impl Drop for WaitingReceive<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Telemetry {
    /// Counts a consumer's request. `code` is `ok` or the SQS error code of the response.
    pub fn count_consumer_request(&self, operation: &'static str, code: &'static str) {
        let labels = RequestLabels { operation, code };
        self.consumers.requests.get_or_create(&labels).inc();
    }

    /// Counts a `ReceiveMessage` request as waiting until the returned guard is dropped.
    pub fn track_waiting_receive(&self) -> WaitingReceive<'_> {
        self.consumers.waiting.inc();
        WaitingReceive(&self.consumers.waiting)
    }

    /// Records whether the embedded queue's disk is full.
    pub fn set_disk_full(&self, is_full: bool) {
        self.consumers.disk_full.set(is_full.into());
    }

    /// Records the size of the embedded database, and the total number of its failed maintenance steps.
    pub fn set_storage_stats(&self, bytes: u64, failures: u64) {
        let metrics = &self.consumers;
        metrics
            .storage
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
        metrics
            .maintenance_failures
            .inner()
            .fetch_max(failures, Relaxed);
    }

    /// Returns the age in seconds and the number of dead letters that [`Self::set_queue_state`] last recorded, if it has.
    pub fn last_queue_state(&self, queue: &'static str) -> Option<(u64, u64)> {
        let oldest = self.consumers.oldest.get(&QueueLabels { queue })?.get();
        Some((
            oldest.unsigned_abs(),
            self.consumers.dead.get().unsigned_abs(),
        ))
    }

    /// Records the age of the oldest message in a queue and, if given, the number of dead letters.
    pub fn set_queue_state(
        &self,
        queue: &'static str,
        oldest: Duration,
        dead_letters: Option<u64>,
    ) {
        let oldest = i64::try_from(oldest.as_secs()).unwrap_or(i64::MAX);
        let labels = QueueLabels { queue };
        self.consumers.oldest.get_or_create(&labels).set(oldest);
        if let Some(dead_letters) = dead_letters {
            let dead_letters = i64::try_from(dead_letters).unwrap_or(i64::MAX);
            self.consumers.dead.set(dead_letters);
        }
    }
}
