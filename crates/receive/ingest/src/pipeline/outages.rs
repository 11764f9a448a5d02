//! Logs the failures of the claim store and the queue, and their recovery. Alarms match the messages of the failures, so
//! the start of an outage and its periodic counts all use those messages.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use hookgate_interfaces::queue::QueueError;
use hookgate_interfaces::store::StoreError;
use hookgate_net::circuit_breaker::CircuitBreaker;
use hookgate_process::clock::SharedClock;
use hookgate_process::outage::OutageLog;
use hookgate_telemetry::target;

use crate::outcome::Outcome;

/// The health and the outage logs of the claim store and the queue.
pub(super) struct BackendOutages {
    store: OutageLog,
    queue: OutageLog,
    spill: OutageLog,
    /// True if the queue responded to the last send without throttling it.
    pub(super) is_queue_responsive: AtomicBool,
    /// The claim store's circuit breaker. While it is open, sources with `claim_outage = "forward"` skip the store.
    pub(super) store_breaker: CircuitBreaker<Duration>,
}

impl BackendOutages {
    pub(super) fn new(clock: &SharedClock) -> Self {
        Self {
            store: OutageLog::new(Arc::clone(clock)),
            queue: OutageLog::new(Arc::clone(clock)),
            spill: OutageLog::new(Arc::clone(clock)),
            is_queue_responsive: AtomicBool::new(true),
            store_breaker: CircuitBreaker::new(1, Duration::from_secs(1)),
        }
    }

    /// Reports a delivery that is rejected because the claim store failed, and returns its outcome.
    pub(super) fn store_failed(&self, error: &StoreError) -> Outcome {
        if let Some(line) = self.store.failed("rejected") {
            tracing::error!(target: target::PIPELINE, %error, left_out = line.suppressed, "not accepted");
        }
        Outcome::Unavailable
    }

    pub(super) fn report_unclaimed_send(&self, error: &StoreError) {
        if let Some(line) = self.store.failed("unclaimed") {
            tracing::warn!(target: target::PIPELINE, %error, left_out = line.suppressed, "sent without a claim");
        }
    }

    pub(super) fn report_unsettled_claim(&self, key: &str) {
        if let Some(line) = self.store.failed("unsettled") {
            let left_out = line.suppressed;
            tracing::error!(target: target::PIPELINE, key, left_out, "an accepted event could not be settled");
        }
    }

    pub(super) fn store_succeeded(&self) {
        if let Some(failures) = self.store.succeeded() {
            tracing::info!(target: target::PIPELINE, failures, "the claim store works again");
        }
    }

    pub(super) fn report_newer_spill_format(&self, key: &str) {
        if let Some(line) = self.spill.failed("newer") {
            tracing::error!(target: target::PIPELINE, key, left_out = line.suppressed, "only a later release can drain this spilled event");
        }
    }

    pub(super) fn queue_failed(&self, error: &QueueError) {
        if let Some(line) = self.queue.failed("enqueue") {
            tracing::warn!(target: target::PIPELINE, %error, left_out = line.suppressed, "enqueue failed");
        }
    }

    pub(super) fn queue_succeeded(&self) {
        if let Some(failures) = self.queue.succeeded() {
            tracing::info!(target: target::PIPELINE, failures, "the queue works again");
        }
    }
}
