//! The other side of a queue: how messages come out of it, with the semantics of SQS FIFO.
//!
//! A queue that lives in this process is consumed through this seam; a queue of AWS is consumed at AWS. A message that
//! was received is hidden until its visibility ends, its receipt handle ends with it, and its group gives out nothing
//! after it meanwhile. Nothing here knows HTTP, JSON or a database.

use std::future::Future;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::{QueueDepth, QueueError, StoredMessage};
use crate::inspect::Retention;

/// The longest that a message may stay hidden, counted from its receive
/// (SQS API reference, ChangeMessageVisibility: 12 hours).
pub const MOST_HIDDEN: Duration = Duration::from_hours(12);

/// The most messages that one receive gives out, and the most entries of a batch (SQS quotas).
pub const MOST_AT_ONCE: usize = 10;

/// How long the id of a receive's attempt is remembered
/// (SQS API reference, ReceiveMessage, `ReceiveRequestAttemptId`: 5 minutes).
pub const ATTEMPT_KEPT: Duration = Duration::from_mins(5);

/// One of the two queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QueueId {
    /// What the gateway accepted.
    Events,
    /// What was received too often without being deleted.
    Dead,
}

impl QueueId {
    /// Both of them.
    pub const ALL: [Self; 2] = [Self::Events, Self::Dead];

    /// Returns the queue's name in its URL and ARN.
    pub fn name(self) -> &'static str {
        match self {
            Self::Events => "events.fifo",
            Self::Dead => "events-dead.fifo",
        }
    }

    /// Returns the queue of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|id| id.name() == name)
    }
}

/// How long messages are kept and hidden.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuePolicy {
    /// How long the queue keeps a message that nobody deletes.
    pub retention: Duration,
    /// How long the dead-letter queue keeps one, counted from its arrival there.
    pub dead_retention: Duration,
    /// How often a message is received before it is moved to the dead-letter queue.
    pub max_receives: u32,
    /// How long a received message is hidden where the consumer does not say.
    pub visibility: Duration,
    /// Whether anybody can consume.
    pub is_consumed: bool,
    /// The moment from which retention and water marks hold.
    pub limits_from: LimitsFrom,
}

/// The moment from which retention and water marks hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitsFrom {
    /// The first receive that the queue ever answers.
    FirstConsumer,
    /// The gateway's start.
    Start,
}

impl Default for QueuePolicy {
    fn default() -> Self {
        Self {
            retention: Duration::from_hours(14 * 24),
            dead_retention: Duration::from_hours(14 * 24),
            max_receives: 5,
            visibility: Duration::from_secs(30),
            is_consumed: true,
            limits_from: LimitsFrom::FirstConsumer,
        }
    }
}

impl QueuePolicy {
    /// Returns the retention of both queues, or `None` if it never begins.
    pub fn limited(&self) -> Option<Retention> {
        (self.is_consumed || self.limits_from == LimitsFrom::Start).then_some(Retention {
            queue: self.retention,
            dead_letters: Some(self.dead_retention),
        })
    }

    /// Returns how long this queue keeps a message.
    pub fn kept(&self, queue: QueueId) -> Duration {
        match queue {
            QueueId::Events => self.retention,
            QueueId::Dead => self.dead_retention,
        }
    }
}

/// One receive of one message: what its consumer proves with that it may delete it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReceiptHandle {
    /// The queue that it was received from.
    pub queue: QueueId,
    /// The message's sequence.
    pub sequence: u64,
    /// Random, anew for each receive.
    pub nonce: u64,
}

/// The version of a handle's text.
const HANDLE_VERSION: u8 = 1;

impl ReceiptHandle {
    /// Returns the handle as consumers see it.
    pub fn text(&self) -> String {
        let mut bytes = vec![HANDLE_VERSION, self.queue as u8];
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(self.nonce.to_be_bytes());
        BASE64URL_NOPAD.encode(&bytes)
    }

    /// Returns the handle of this text, or `None` if it is no handle of this queue.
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

/// Why a handle is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HandleError {
    /// This queue never gave it out.
    #[error("the queue never gave out this receipt handle")]
    Unknown,
    /// Its visibility is over, or the message was received again.
    #[error("the receipt handle has expired")]
    Expired,
    /// The message would be hidden for longer than is allowed in all.
    #[error("the message would be hidden for more than 12 hours in all")]
    TooLong,
}

/// What a consumer asks for.
#[derive(Debug, Clone)]
pub struct ReceiveRequest {
    /// At most so many messages.
    pub max: usize,
    /// How long they are hidden.
    pub visibility: Duration,
    /// How long to wait for the first one.
    pub wait: Duration,
    /// The consumer's own id of this receive: asked again, the same messages are given out.
    pub attempt: Option<String>,
    /// Ends the waiting early.
    pub stop: CancellationToken,
}

/// A message that was given out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedMessage {
    /// What deletes it.
    pub handle: ReceiptHandle,
    /// The message; `receives` counts this one.
    pub held: StoredMessage,
    /// When it came into this queue, in ms since 1970.
    pub since: u64,
    /// When it was received first, in ms since 1970.
    pub first_received: u64,
}

/// What a queue looks like now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueState {
    /// How many messages it holds.
    pub depth: QueueDepth,
    /// How long its oldest message has been there.
    pub oldest: Duration,
}

/// Whether a move of dead letters goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStatus {
    /// It goes on.
    Running,
    /// All is moved.
    Completed,
    /// Somebody ended it.
    Cancelled,
    /// The queue failed.
    Failed,
}

/// A move of dead letters back to the events.
#[derive(Debug, Clone)]
pub struct MoveTask {
    /// What cancels it.
    pub handle: String,
    /// When it began, in ms since 1970.
    pub started_at: u64,
    /// At most so many a second.
    pub per_second: u32,
    /// How many there were when it began.
    pub to_move: u64,
    /// How many are moved.
    pub moved: u64,
    /// Whether it goes on.
    pub state: MoveStatus,
}

/// Two queues that are consumed in this process: the events, and the dead letters.
///
/// # Cancel safety
///
/// A deletion or a hiding that is dropped was perhaps done; both may be asked for again. A move of dead letters is no
/// call: it goes on until it is cancelled or the process ends, and what it has moved stays moved.
///
/// # What this does not do
///
/// It does not know who asks, or speak SQS's protocol: [`crate::http`] does.
pub trait Consume: Send + Sync + 'static {
    /// Gives out messages, durably hidden.
    ///
    /// *Cancel safety*: dropped while it waits, nothing is given out; dropped later, what was to be given out stays
    /// hidden until its visibility ends.
    fn receive(
        &self,
        queue: QueueId,
        asked: &ReceiveRequest,
    ) -> impl Future<Output = Result<Vec<ReceivedMessage>, QueueError>> + Send;

    /// Deletes messages, durably. A delete can be repeated with the same handle.
    fn delete(
        &self,
        queue: QueueId,
        handles: Vec<ReceiptHandle>,
    ) -> impl Future<Output = Result<Vec<Result<(), HandleError>>, QueueError>> + Send;

    /// Hides messages for so long from now on, durably; zero gives them back at once.
    fn hide(
        &self,
        queue: QueueId,
        handles: Vec<(ReceiptHandle, Duration)>,
    ) -> impl Future<Output = Result<Vec<Result<(), HandleError>>, QueueError>> + Send;

    /// Deletes all messages of a queue. `false` where that was done less than a minute ago.
    fn purge(&self, queue: QueueId) -> impl Future<Output = Result<bool, QueueError>> + Send;

    /// Tells what a queue looks like.
    fn state(&self, queue: QueueId) -> QueueState;

    /// Tells how long messages are kept and hidden.
    fn policy(&self) -> &QueuePolicy;

    /// Begins to move dead letters back. `None` where that goes on already.
    fn start_move(&self, per_second: Option<u32>) -> Option<String>;

    /// Lists the moves of this process, the newest first.
    fn moves(&self) -> Vec<MoveTask>;

    /// Ends a move: how many messages it moved, or `None` where no such move goes on.
    fn cancel_move(&self, handle: &str) -> Option<u64>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_comes_back_from_its_text_and_only_for_its_queue() {
        let handle = ReceiptHandle {
            queue: QueueId::Dead,
            sequence: 7,
            nonce: u64::MAX - 3,
        };
        let text = handle.text();
        assert_eq!(ReceiptHandle::parse(&text, QueueId::Dead), Some(handle));
        assert_eq!(ReceiptHandle::parse(&text, QueueId::Events), None);
        for odd in ["", "AQ", "?", &text[1..], &format!("{text}AA")] {
            assert_eq!(ReceiptHandle::parse(odd, QueueId::Dead), None, "{odd}");
        }
    }

    #[test]
    fn queues_are_known_by_their_names() {
        for id in QueueId::ALL {
            assert_eq!(QueueId::named(id.name()), Some(id));
        }
        assert_eq!(QueueId::named("events"), None);
    }
}
