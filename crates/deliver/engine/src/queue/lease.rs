//! A lease on the messages of one ordering key that arrived in one pull. Heartbeats extend the lease until the messages
//! are deleted or released.
//!
//! The lease is lost if the queue rejects a receipt handle, or if the visibility timeout expires before the queue
//! confirms an extension.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::try_join_all;
use hookgate_policy::broker::{Broker, BrokerError, MAX_VISIBILITY_TIMEOUT, RETRY_DELAY, Receipt};
use hookgate_policy::event::Event;
use hookgate_policy::log_target;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::processing::WorkLease;
use crate::telemetry::Telemetry;

/// A safety margin before [`MAX_VISIBILITY_TIMEOUT`] is reached, because the queue measures that limit with its own clock.
const VISIBILITY_MARGIN: Duration = Duration::from_secs(10);

/// The timeout after which a heartbeat without a response is sent again.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

struct LeaseState {
    /// The time at which the visibility timeout expires.
    until: Instant,
    /// The number of messages whose deletion has been requested.
    finished: usize,
    /// The number of messages whose deletion has been confirmed.
    deleted: usize,
}

/// The receipt handles of one key's messages, in queue order, and the time until which they are valid.
pub(super) struct Lease {
    broker: Arc<dyn Broker>,
    receipts: Vec<Receipt>,
    visibility: Duration,
    state: Mutex<LeaseState>,
    /// Cancelled when the lease is lost or the worker stops.
    cancellation: CancellationToken,
    telemetry: Arc<Telemetry>,
}

impl Lease {
    pub fn new(
        broker: Arc<dyn Broker>,
        receipts: Vec<Receipt>,
        since: Instant,
        visibility: Duration,
        stop: &CancellationToken,
        telemetry: Arc<Telemetry>,
    ) -> Arc<Self> {
        let state = LeaseState {
            until: since + visibility,
            finished: 0,
            deleted: 0,
        };
        Arc::new(Self {
            broker,
            receipts,
            visibility,
            state: Mutex::new(state),
            cancellation: stop.child_token(),
            telemetry,
        })
    }

    fn state(&self) -> MutexGuard<'_, LeaseState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_held(&self) -> bool {
        Instant::now() < self.state().until
    }

    fn mark_lost(&self) {
        self.state().until = Instant::now();
        self.cancellation.cancel();
    }

    /// Returns whether the pull took more than half of the visibility timeout.
    ///
    /// A slow response may be a fresh result of a long poll, or it may have waited in the socket buffer while another
    /// worker received the messages. Only the queue can tell the difference.
    pub fn needs_confirmation(&self) -> bool {
        self.state().until < Instant::now() + self.visibility / 2
    }

    /// Renews the lease, retrying for up to one visibility timeout.
    pub async fn confirm(&self) {
        let deadline = Instant::now() + self.visibility;
        loop {
            match self.heartbeat(self.visibility, deadline).await {
                Ok(until) => {
                    self.state().until = until;
                    return;
                }
                Err(BrokerError::Unavailable(_)) if Instant::now() < deadline => {}
                Err(_) => return self.mark_lost(),
            }
        }
    }

    /// Returns when the lease is to be renewed.
    pub fn next_heartbeat(&self) -> Instant {
        self.state().until - self.visibility * 2 / 3
    }

    /// Renews the visibility timeout each time a third of it has passed, until the lease is lost.
    pub async fn keep_renewing(self: Arc<Self>) {
        let mut expires_at = self.state().until;
        let max_expires_at =
            expires_at - self.visibility + MAX_VISIBILITY_TIMEOUT - VISIBILITY_MARGIN;
        while expires_at < max_expires_at {
            sleep_until(expires_at - self.visibility * 2 / 3).await;
            if !self.is_held() {
                return self.mark_lost();
            }
            let visibility_timeout = self.visibility.min(max_expires_at - Instant::now());
            match self.heartbeat(visibility_timeout, expires_at).await {
                Ok(extended) if self.is_held() => {
                    expires_at = extended;
                    self.state().until = expires_at;
                }
                Ok(_) | Err(BrokerError::Lost(_)) => return self.mark_lost(),
                Err(BrokerError::Unavailable(_)) => {}
            }
        }
        sleep_until(expires_at).await;
        self.mark_lost();
    }

    /// Makes one attempt to extend the visibility timeout and returns the new expiry time. Sleeps briefly before
    /// returning a transient error.
    async fn heartbeat(&self, hidden: Duration, deadline: Instant) -> Result<Instant, BrokerError> {
        let now = Instant::now();
        let result = timeout_at(deadline.min(now + HEARTBEAT_TIMEOUT), self.extend(hidden)).await;
        let result = result.unwrap_or_else(|_| Err(BrokerError::Unavailable("no response".into())));
        if let Err(BrokerError::Unavailable(error)) = &result {
            if let Some(line) = self.telemetry.queue_outage.failed("heartbeat") {
                tracing::warn!(
                    target: log_target::WORKER,
                    error,
                    left_out = line.suppressed,
                    "a message's visibility timeout could not be extended yet"
                );
            }
            sleep_until(deadline.min(now + self.retry_delay())).await;
        }
        result.map(|()| now + hidden)
    }

    fn retry_delay(&self) -> Duration {
        RETRY_DELAY.min(self.visibility / 10)
    }

    async fn extend(&self, hidden: Duration) -> Result<(), BrokerError> {
        let deleted = self.state().deleted;
        let extensions = (deleted..self.receipts.len()).map(|n| async move {
            match self.broker.hide(&self.receipts[n], hidden).await {
                // The message was deleted while the heartbeat was in flight.
                Err(BrokerError::Lost(_)) if n < self.state().finished => Ok(()),
                extended => extended,
            }
        });
        try_join_all(extensions).await.map(drop)
    }

    /// Deletes the first remaining message, which belongs to `event`. Returns `false` if the lease is lost first.
    pub async fn acknowledge(&self, event: &Event) -> bool {
        let receipt = &self.receipts[self.state().deleted];
        self.state().finished += 1;
        while self.is_held() {
            match self.broker.delete(receipt).await {
                Ok(()) => {
                    self.state().deleted += 1;
                    return true;
                }
                Err(BrokerError::Lost(_)) => self.mark_lost(),
                Err(error) => {
                    if let Some(line) = self.telemetry.queue_outage.failed("delete") {
                        tracing::warn!(
                            target: log_target::WORKER,
                            %error, id = event.id(), left_out = line.suppressed,
                            "a message could not be deleted yet"
                        );
                    }
                    sleep(self.retry_delay()).await;
                }
            }
        }
        false
    }

    /// Releases the remaining messages to the queue, in order, by making them visible immediately.
    pub async fn release(&self) {
        if !self.is_held() {
            return;
        }
        let deleted = self.state().deleted;
        for receipt in &self.receipts[deleted..] {
            if let Err(error) = self.broker.hide(receipt, Duration::ZERO).await {
                tracing::debug!(target: log_target::WORKER, %error, "a message could not be released: it will be redelivered after its \
                    visibility timeout");
                return;
            }
        }
    }
}

impl WorkLease for Lease {
    fn cancellation(&self) -> &CancellationToken {
        &self.cancellation
    }

    async fn is_valid(&self) -> bool {
        self.is_held() && !self.cancellation.is_cancelled()
    }
}
