//! The interface to the queue: receive, extend, release and delete messages. The implementation uses the SQS protocol,
//! which both Amazon SQS and the gateway's embedded queue support.

use std::time::Duration;

use async_trait::async_trait;

use crate::event::Event;

/// The maximum number of messages in one SQS request (an SQS quota).
pub const BATCH_SIZE: usize = 10;

/// The maximum time that a message can stay invisible after one receive, including extensions (an SQS quota).
pub const MAX_VISIBILITY_TIMEOUT: Duration = Duration::from_hours(12);

/// The delay after a failed request to the queue.
pub const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The receipt handle of a received message, which is needed to delete the message or change its visibility.
pub type Receipt = String;

/// The error returned when a queue operation fails.
#[derive(Debug, Clone, thiserror::Error)]
pub enum BrokerError {
    /// The receipt handle has expired. Another worker may have received the message.
    #[error("the receipt handle has expired: {0}")]
    Lost(String),
    /// Any other failure. Retrying the operation may succeed.
    #[error("the request to the queue failed: {0}")]
    Unavailable(String),
}

/// A received message and its receipt handle.
#[derive(Debug, Clone)]
pub struct Pulled {
    /// The event that the message contains.
    pub event: Event,
    /// The receipt handle for deleting the message or changing its visibility.
    pub receipt: Receipt,
}

/// A FIFO queue from which the worker receives events.
///
/// # Cancel safety
///
/// If a `pull` future is dropped, the messages that it would have returned stay invisible until their visibility
/// timeout expires, and are then redelivered. If a `hide` or `delete` future is dropped, the operation may or may not
/// have taken effect. Both operations are safe to repeat.
///
/// # What this does not do
///
/// A broker does not extend the visibility of in-flight messages or buffer waiting messages; the engine does both. A
/// broker never moves a message to the dead-letter queue; the queue's redrive policy does.
#[async_trait]
pub trait Broker: Send + Sync + 'static {
    /// Waits for up to `max` messages and returns them in order. The messages are invisible to other consumers for the
    /// configured visibility timeout. If another pull is in progress, this method may return without waiting.
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError>;

    /// Returns the highest number of messages that one pull can return.
    fn max_batch_size(&self) -> usize {
        BATCH_SIZE
    }

    /// Returns how long a deletion may wait for others, with which it would share a commit.
    fn max_deletion_delay(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether the queue implements [`Self::pull_except`]. The SQS protocol has no such request.
    fn can_skip_tenants(&self) -> bool {
        false
    }

    /// Like [`Self::pull`], but does not wait, and returns no messages of these tenants.
    async fn pull_except(
        &self,
        _max: usize,
        _tenants: &[String],
    ) -> Result<Vec<Pulled>, BrokerError> {
        Ok(Vec::new())
    }

    /// Sets a message's visibility timeout to `hidden`, counted from now. Zero releases the message to the queue.
    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError>;

    /// Returns the number of receives after which the queue moves a message to its dead-letter queue, or `None` if the
    /// number is unknown.
    async fn max_receives(&self) -> Option<u64> {
        None
    }

    /// Asks the queue for its retention period. Returns zero if the queue reports none.
    async fn query_retention(&self) -> Result<Duration, BrokerError> {
        Ok(Duration::ZERO)
    }

    /// Makes pulls in progress return promptly, if the queue can do that, and returns whether it can. The engine calls
    /// this method at shutdown. It then waits for those pulls and releases their messages, instead of dropping them.
    fn interrupt_pulls(&self) -> bool {
        false
    }

    /// Deletes a message from the queue, which acknowledges it.
    async fn delete(&self, receipt: &str) -> Result<(), BrokerError>;
}
