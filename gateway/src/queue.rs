//! The event queue seam: what holds messages durably, in order within their groups, and keeps one of the
//! copies that carry the same deduplication id inside its window.

pub mod consume;
pub mod memory;
pub mod sqs;

use std::future::Future;

use hookgate_process::clock::Deadline;
use serde::{Deserialize, Serialize};

use crate::delivery::Message;

/// What a queue says of a message that it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendResult {
    /// It holds this copy.
    New,
    /// It held an equal one already, and keeps that.
    Deduplicated,
    /// It holds one or the other, and does not tell.
    Held,
}

/// Why a queue did not confirm.
#[derive(Debug, thiserror::Error)]
pub enum QueueError {
    /// It refused, so nothing has changed.
    #[error("the queue refused: {0}")]
    Refused(String),
    /// It asks to be asked later, and nothing has changed.
    #[error("the queue is busy: {0}")]
    Busy(String),
    /// Nobody knows whether it holds the message.
    #[error("the queue did not confirm: {0}")]
    Ambiguous(String),
    /// It is not there any more, or may no longer be sent to, so nothing has changed.
    #[error("the queue is gone: {0}")]
    Gone(String),
    /// The owner's lease ended before the message was sent.
    #[error("the lease ended before the message could be sent")]
    LeaseEnded,
}

impl QueueError {
    /// Returns whether the message is certainly not in the queue through this call.
    pub fn is_definite(&self) -> bool {
        !matches!(self, Self::Ambiguous(_))
    }
}

/// The queue.
///
/// # Cancel safety
///
/// A send that is dropped was perhaps made, as one that ends with [`QueueError::Ambiguous`]. Sent again inside the
/// deduplication window, with the same deduplication id and group, it is held once.
///
/// # What this does not do
///
/// It does not choose a message's group or deduplication id, or look at how deep it is: the pipeline and
/// [`crate::pressure`] do. It does not receive: consumers do, by the broker's own protocol.
pub trait EventQueue: Send + Sync + 'static {
    /// Holds a message, once, durably. The lease is looked at as each attempt is signed: an owner sends
    /// only while it runs.
    fn send(
        &self,
        message: &Message,
        lease: &Deadline,
    ) -> impl Future<Output = Result<SendResult, QueueError>> + Send;

    /// Works as [`Self::send`], to the queue that a claim recorded: where that is another one, an earlier owner may have
    /// sent to it, and only there does the broker know the copy. [`QueueError::Gone`] where it is there no more.
    fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> impl Future<Output = Result<SendResult, QueueError>> + Send {
        let is_own = queue == self.name();
        async move {
            if is_own {
                return self.send(message, lease).await;
            }
            Err(QueueError::Gone(
                "it is not the one that is configured now".into(),
            ))
        }
    }

    /// Returns the queue's name, as claims record it.
    fn name(&self) -> &str;
}

/// How many messages a queue holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueDepth {
    /// To be received.
    pub visible: u64,
    /// Received, and not deleted yet.
    pub in_flight: u64,
    /// Not to be received yet.
    pub delayed: u64,
    /// Those of them that do not count against the water marks, since they were there before the marks held.
    pub exempt: u64,
}

impl QueueDepth {
    /// Returns all of them.
    pub fn total(self) -> u64 {
        self.visible + self.in_flight + self.delayed
    }
}

/// A message as a queue that can be looked into holds it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMessage {
    /// Its place in the queue.
    pub sequence: u64,
    /// When it was sent, in ms since 1970.
    pub sent_at: u64,
    /// How often it was received. Kept apart from the message's record, where it is 0.
    #[serde(default)]
    pub receives: u32,
    /// Until when it is hidden from others, in ms since 1970. Kept apart likewise.
    #[serde(default)]
    pub visible_at: u64,
    /// The message.
    pub message: Message,
}

/// The state of a queue in this process, as the admin listener tells it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueSummary {
    /// Messages that wait.
    pub visible: u64,
    /// Messages that were received and not deleted yet.
    pub in_flight: u64,
    /// The age of the oldest of both.
    pub oldest_seconds: u64,
    /// Messages in the dead-letter queue.
    pub dead_letters: u64,
    /// The standing of retention and water marks.
    pub limits: LimitsStatus,
    /// True while new events are refused for lack of disk space.
    pub disk_full: bool,
}

/// The standing of retention and water marks in a queue of this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitsStatus {
    /// They never begin: nobody can consume.
    Off,
    /// They begin with the first receive.
    Pending,
    /// They hold.
    On,
}

/// A queue that can be looked into without receiving from it.
///
/// # What this does not do
///
/// It hides, counts as received and deletes nothing. Two looks may see different messages: there is no snapshot.
pub trait Browse: Send + Sync {
    /// Returns at most `limit` messages after the place `after`, in their order.
    fn list(&self, after: u64, limit: usize) -> Result<Vec<StoredMessage>, QueueError>;

    /// Counts the messages that stand in it.
    fn count(&self) -> Result<u64, QueueError>;

    /// Sums it up, or returns `None` if no consumer could ever take from such a queue.
    fn summary(&self) -> Option<QueueSummary> {
        None
    }
}
