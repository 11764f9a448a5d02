//! The event queue interface.
//!
//! A queue stores messages durably, keeps them in order within each message group, and keeps only one of the messages
//! that have the same deduplication id within its deduplication window.

pub mod consume;
pub mod memory;

use std::future::Future;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use hookgate_message::Message;
use hookgate_process::clock::Deadline;
use serde::{Deserialize, Serialize};

/// The result of a successful send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendResult {
    /// The queue stored this message.
    New,
    /// The queue discarded this message because it had already accepted one with the same deduplication id.
    Deduplicated,
    /// The queue accepted the message, but does not report whether it was a duplicate.
    Held,
}

/// An error from a queue operation.
#[derive(Debug, thiserror::Error)]
pub enum QueueError {
    /// The queue rejected the request. Nothing was changed.
    #[error("the queue request failed: {0}")]
    Refused(String),
    /// The queue is temporarily unable to serve the request. Nothing was changed.
    #[error("the queue is busy: {0}")]
    Busy(String),
    /// It is unknown whether the queue stored the message.
    #[error("the queue did not confirm the request: {0}")]
    Ambiguous(String),
    /// The queue no longer exists, or the gateway may no longer send to it. Nothing was changed.
    #[error("the queue is gone: {0}")]
    Gone(String),
    /// The owner's lease ended before the message was sent.
    #[error("the lease ended before the message could be sent")]
    LeaseEnded,
}

impl QueueError {
    /// Returns whether it is certain that the failed call did not enqueue the message.
    pub fn is_definite(&self) -> bool {
        !matches!(self, Self::Ambiguous(_))
    }
}

/// The sending side of a FIFO queue.
///
/// # Cancel safety
///
/// If a send is dropped, the message may or may not have been enqueued, as with [`QueueError::Ambiguous`]. If it is
/// sent again within the deduplication window, with the same deduplication id and group id, the queue stores it only
/// once.
///
/// # Out of scope
///
/// The pipeline chooses a message's group id and deduplication id, and `hookgate_ingest::pressure` reacts to the queue's depth.
/// Consumers receive messages through the broker's own protocol, not through this trait.
pub trait EventQueue: Send + Sync + 'static {
    /// Enqueues a message durably, unless it is a duplicate. An owner may send only while its lease is valid, so
    /// `lease` is checked when each attempt is signed.
    fn send(
        &self,
        message: &Message,
        lease: &Deadline,
    ) -> impl Future<Output = Result<SendResult, QueueError>> + Send;

    /// Like [`Self::send`], but sends to the queue that is recorded in the event's claim. If that is not the currently
    /// configured queue, an earlier owner may have sent the message there, and only that queue can deduplicate it.
    /// Returns [`QueueError::Gone`] if the recorded queue is no longer available.
    fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> impl Future<Output = Result<SendResult, QueueError>> + Send {
        let is_this_queue = queue == self.name();
        async move {
            if is_this_queue {
                return self.send(message, lease).await;
            }
            Err(QueueError::Gone(
                "the claim refers to a queue that is no longer configured".into(),
            ))
        }
    }

    /// Returns the name that identifies this queue in claim records.
    fn name(&self) -> &str;

    /// Returns the name of the separate queue with this index, or else of this queue, for [`Self::send_recorded`].
    fn separate_queue_name(&self, _separate: Option<usize>) -> &str {
        self.name()
    }
}

/// Identifies a tenant in a queue's index. It is a hash of the name, so that a queued message needs no copy of the name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(u64);

impl TenantId {
    /// Returns the id of the tenant with this name.
    pub fn from_name(name: &str) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }

    /// Returns the id of the tenant in a message's `ce-source`.
    pub fn from_message(message: &Message) -> Self {
        Self::from_name(Self::tenant_name_of(message))
    }

    /// Returns the name of a message's tenant.
    pub fn tenant_name_of(message: &Message) -> &str {
        let source = message.attribute(hookgate_message::attribute::SOURCE);
        source
            .and_then(|source| source.split('/').nth(1))
            .unwrap_or_default()
    }
}

/// How many messages a queue holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueDepth {
    /// Messages that are available to be received.
    pub visible: u64,
    /// Messages that have been received but not yet deleted.
    pub in_flight: u64,
    /// Messages whose delivery delay has not passed yet.
    pub delayed: u64,
    /// How many of these messages do not count toward the backpressure water marks, because they were enqueued before
    /// the marks took effect.
    pub exempt: u64,
}

impl QueueDepth {
    /// Returns the total number of visible, in-flight and delayed messages.
    pub fn total(self) -> u64 {
        self.visible + self.in_flight + self.delayed
    }
}

/// A message and its metadata, as stored by an in-process queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMessage {
    /// The sequence number, which gives the message's position in the queue.
    pub sequence: u64,
    /// When the message was sent, in milliseconds since the Unix epoch.
    pub sent_at: u64,
    /// How many times the message has been received. The count is stored separately, and is always 0 in the message's
    /// own record.
    #[serde(default)]
    pub receives: u32,
    /// When the message's visibility timeout expires, in milliseconds since the Unix epoch. Like `receives`, it is
    /// stored separately.
    #[serde(default)]
    pub visible_at: u64,
    /// The message's ids, attributes and body.
    pub message: Message,
}

/// The state of an in-process queue, as reported by the admin listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueSummary {
    /// Messages that are available to be received.
    pub visible: u64,
    /// Messages that were received and not deleted yet.
    pub in_flight: u64,
    /// The age of the oldest visible or in-flight message.
    pub oldest_seconds: u64,
    /// Messages in the dead-letter queue.
    pub dead_letters: u64,
    /// Whether retention and the backpressure water marks are in effect.
    pub limits: LimitsStatus,
    /// True while new events are rejected for lack of disk space.
    pub disk_full: bool,
}

/// Whether retention and the backpressure water marks are in effect for an in-process queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitsStatus {
    /// The limits never take effect, because consuming is disabled.
    Off,
    /// The limits will take effect with the first receive request.
    Pending,
    /// The limits are in effect.
    On,
}

/// A queue whose messages can be inspected without receiving them.
///
/// Browsing does not hide or delete messages, or change their receive counts. There is no snapshot across calls, so two
/// calls may see different messages.
pub trait Browse: Send + Sync {
    /// Returns up to `limit` messages whose sequence number is greater than `after`, in order.
    fn list(&self, after: u64, limit: usize) -> Result<Vec<StoredMessage>, QueueError>;

    /// Returns the number of messages in the queue.
    fn count(&self) -> Result<u64, QueueError>;

    /// Returns a summary of the queue's state, or `None` if this kind of queue does not support consumers.
    fn summary(&self) -> Option<QueueSummary> {
        None
    }
}
