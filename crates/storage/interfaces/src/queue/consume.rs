//! The interface for consuming from an in-process queue, with the semantics of SQS FIFO.
//!
//! A queue on AWS is consumed directly from SQS and does not use this interface. A received message is hidden until its
//! visibility timeout expires, and its receipt handle expires at the same time. While it is hidden, no later message of
//! its group is delivered. This module is independent of HTTP, JSON and the database.

use std::future::Future;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::{QueueDepth, QueueError, StoredMessage};
use crate::inspect::Retention;

/// The maximum time for which a message can stay hidden after it was received (SQS API reference,
/// ChangeMessageVisibility: 12 hours).
pub const MAX_VISIBILITY_TIMEOUT: Duration = Duration::from_hours(12);

/// The maximum number of messages per receive request, and of entries per batch request (SQS quotas).
pub const MAX_BATCH_SIZE: usize = 10;

/// How long a receive attempt id is remembered (SQS API reference, ReceiveMessage, `ReceiveRequestAttemptId`: 5
/// minutes).
pub const ATTEMPT_RETENTION: Duration = Duration::from_mins(5);

/// Identifies the event queue or its dead-letter queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QueueId {
    /// The queue of accepted events.
    Events,
    /// The dead-letter queue, for messages that were received too many times without being deleted.
    Dead,
}

impl QueueId {
    /// Both queues.
    pub const ALL: [Self; 2] = [Self::Events, Self::Dead];

    /// Returns the queue's name in its URL and ARN.
    pub fn name(self) -> &'static str {
        match self {
            Self::Events => "events.fifo",
            Self::Dead => "events-dead.fifo",
        }
    }

    /// Returns the queue with this name, if there is one.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|id| id.name() == name)
    }
}

/// The retention, visibility and dead-letter settings of an in-process queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuePolicy {
    /// How long the event queue retains a message that is not deleted.
    pub retention: Duration,
    /// How long the dead-letter queue retains a message, measured from when the message was moved there.
    pub dead_retention: Duration,
    /// Whether the event queue deletes a message at the end of `retention`. Otherwise that period only sizes the claim TTL.
    pub expires: bool,
    /// Whether the dead-letter queue deletes a message at the end of `dead_retention`.
    pub dead_expires: bool,
    /// How many times a message can be received before it is moved to the dead-letter queue.
    pub max_receives: u32,
    /// The visibility timeout for receive requests that do not specify one.
    pub visibility: Duration,
    /// Whether consuming from the queue is enabled.
    pub is_consumed: bool,
    /// When retention and the backpressure water marks take effect.
    pub limits_from: LimitsFrom,
}

/// When retention and the backpressure water marks take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitsFrom {
    /// When the queue serves its first ever receive request.
    FirstConsumer,
    /// When the gateway starts.
    Start,
}

impl Default for QueuePolicy {
    fn default() -> Self {
        Self {
            retention: Duration::from_hours(14 * 24),
            dead_retention: Duration::from_hours(14 * 24),
            expires: false,
            dead_expires: false,
            max_receives: 5,
            visibility: Duration::from_secs(30),
            is_consumed: true,
            limits_from: LimitsFrom::FirstConsumer,
        }
    }
}

impl QueuePolicy {
    /// Returns the retention of both queues, or `None` if retention never takes effect.
    pub fn effective_retention(&self) -> Option<Retention> {
        (self.is_consumed || self.limits_from == LimitsFrom::Start).then_some(Retention {
            queue: self.retention,
            dead_letters: Some(self.dead_retention),
        })
    }

    /// Returns the age at which the given queue deletes a message, or `None` if it keeps messages until they are consumed.
    pub fn expiry(&self, queue: QueueId) -> Option<Duration> {
        let expires = match queue {
            QueueId::Events => self.expires,
            QueueId::Dead => self.dead_expires,
        };
        expires.then(|| self.retention_for(queue))
    }

    /// Returns the retention period of the given queue.
    pub fn retention_for(&self, queue: QueueId) -> Duration {
        match queue {
            QueueId::Events => self.retention,
            QueueId::Dead => self.dead_retention,
        }
    }
}

/// Identifies one receipt of one message. A consumer needs the handle to delete the message or change its visibility.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReceiptHandle {
    /// The queue from which the message was received.
    pub queue: QueueId,
    /// The message's sequence number.
    pub sequence: u64,
    /// A random number that is regenerated each time the message is received.
    pub nonce: u64,
}

/// The version of the receipt handle encoding.
const HANDLE_VERSION: u8 = 1;

impl ReceiptHandle {
    /// Encodes the handle as the string that consumers see.
    pub fn text(&self) -> String {
        let mut bytes = vec![HANDLE_VERSION, self.queue as u8];
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(self.nonce.to_be_bytes());
        BASE64URL_NOPAD.encode(&bytes)
    }

    /// Decodes a handle. Returns `None` if the text is not a valid handle for `queue`.
    pub fn parse(text: &str, queue: QueueId) -> Option<Self> {
        let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).ok()?;
        let (head, numbers) = bytes.split_at_checked(2)?;
        if head != [HANDLE_VERSION, queue as u8] || numbers.len() != 16 {
            return None;
        }
        let (sequence, nonce) = numbers.split_at(8);
        Some(Self {
            queue,
            sequence: u64::from_be_bytes(sequence.try_into().ok()?),
            nonce: u64::from_be_bytes(nonce.try_into().ok()?),
        })
    }
}

/// Why an operation on a receipt handle failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HandleError {
    /// This queue never issued the handle.
    #[error("the queue never issued this receipt handle")]
    Unknown,
    /// The visibility timeout has expired, or the message has been received again.
    #[error("the receipt handle has expired")]
    Expired,
    /// The message's total hidden time would exceed the maximum.
    #[error("the message would be hidden for more than 12 hours in total")]
    TooLong,
}

/// The parameters of a receive request.
#[derive(Debug, Clone)]
pub struct ReceiveRequest {
    /// The maximum number of messages to return.
    pub max: usize,
    /// The number of messages that the consumer can hold in total. If set, each message group gets an equal share of it,
    /// so that the consumer can process more groups concurrently. Otherwise one group may fill the response, as in SQS.
    pub capacity: Option<usize>,
    /// The tenants whose messages are left in the queue.
    pub skipped: Vec<super::TenantId>,
    /// The visibility timeout for the returned messages.
    pub visibility: Duration,
    /// How long to wait for a message to become available (long polling).
    pub wait: Duration,
    /// An attempt id chosen by the consumer. Repeating a request with the same id returns the same messages.
    pub attempt: Option<String>,
    /// Cancelling this token ends the wait early.
    pub stop: CancellationToken,
}

/// A message returned by a receive request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedMessage {
    /// The receipt handle for deleting the message or changing its visibility.
    pub handle: ReceiptHandle,
    /// The message. Its `receives` count includes the current receipt.
    pub stored: StoredMessage,
    /// When the message entered this queue, in milliseconds since the Unix epoch.
    pub since: u64,
    /// When the message was first received, in milliseconds since the Unix epoch.
    pub first_received: u64,
}

/// The current depth of a queue and the age of its oldest message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueState {
    /// How many messages the queue holds.
    pub depth: QueueDepth,
    /// How long the oldest message has been in the queue.
    pub oldest: Duration,
}

/// The status of a task that moves dead letters back to the event queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStatus {
    /// The task is still moving messages.
    Running,
    /// The task has finished moving messages.
    Completed,
    /// The task was cancelled.
    Cancelled,
    /// The task stopped because of a queue error.
    Failed,
}

/// A task that moves messages from the dead-letter queue back to the event queue (a redrive).
#[derive(Debug, Clone)]
pub struct MoveTask {
    /// The handle with which the task can be cancelled.
    pub handle: String,
    /// When the task started, in milliseconds since the Unix epoch.
    pub started_at: u64,
    /// The maximum number of messages to move per second.
    pub per_second: u32,
    /// The number of visible dead letters when the task started.
    pub to_move: u64,
    /// The number of messages moved so far.
    pub moved: u64,
    /// Whether the task is still running, or how it ended.
    pub state: MoveStatus,
}

/// The consuming side of an in-process event queue and its dead-letter queue.
///
/// # Cancel safety
///
/// If a `delete` or `hide` call is dropped, it may or may not have been applied. Both can be retried. A move task is
/// independent of the call that started it: it keeps running until it finishes, it is cancelled or the process exits,
/// and messages that were already moved are not moved back.
///
/// # Out of scope
///
/// Authentication and the SQS wire protocol are implemented in `hookgate_listeners`.
pub trait Consume: Send + Sync + 'static {
    /// Receives messages, and durably hides them for the visibility timeout.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped while it waits for messages, none are received. If it is dropped later, the selected
    /// messages stay hidden until their visibility timeout expires.
    fn receive(
        &self,
        queue: QueueId,
        request: &ReceiveRequest,
    ) -> impl Future<Output = Result<Vec<ReceivedMessage>, QueueError>> + Send;

    /// Durably deletes messages. A delete can be repeated with the same handle.
    fn delete(
        &self,
        queue: QueueId,
        handles: Vec<ReceiptHandle>,
    ) -> impl Future<Output = Result<Vec<Result<(), HandleError>>, QueueError>> + Send;

    /// Durably sets the visibility timeout of messages, measured from now. A timeout of zero makes a message visible
    /// immediately.
    fn hide(
        &self,
        queue: QueueId,
        handles: Vec<(ReceiptHandle, Duration)>,
    ) -> impl Future<Output = Result<Vec<Result<(), HandleError>>, QueueError>> + Send;

    /// Deletes all messages in a queue. Returns `false` and does nothing if the queue was purged less than a minute
    /// ago.
    fn purge(&self, queue: QueueId) -> impl Future<Output = Result<bool, QueueError>> + Send;

    /// Returns the current depth of a queue and the age of its oldest message.
    fn state(&self, queue: QueueId) -> QueueState;

    /// Returns the retention, visibility and dead-letter settings.
    fn policy(&self) -> &QueuePolicy;

    /// Starts moving dead letters back to the event queue, and returns the task's handle. Returns `None` if a move task
    /// is already running.
    fn start_move(&self, per_second: Option<u32>) -> Option<String>;

    /// Lists the recent move tasks of this process, newest first.
    fn move_tasks(&self) -> Vec<MoveTask>;

    /// Cancels a move task and returns the number of messages that it moved, or `None` if no such task is running.
    fn cancel_move(&self, handle: &str) -> Option<u64>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_round_trips_through_text_only_for_its_queue() {
        let handle = ReceiptHandle {
            queue: QueueId::Dead,
            sequence: 7,
            nonce: u64::MAX - 3,
        };
        let text = handle.text();
        assert_eq!(ReceiptHandle::parse(&text, QueueId::Dead), Some(handle));
        assert_eq!(ReceiptHandle::parse(&text, QueueId::Events), None);
        for invalid in ["", "AQ", "?", &text[1..], &format!("{text}AA")] {
            assert_eq!(
                ReceiptHandle::parse(invalid, QueueId::Dead),
                None,
                "{invalid}"
            );
        }
    }

    #[test]
    fn queues_are_identified_by_their_names() {
        for id in QueueId::ALL {
            assert_eq!(QueueId::from_name(id.name()), Some(id));
        }
        assert_eq!(QueueId::from_name("events"), None);
    }
}
