//! The entries of the log. Each is the payload of one frame.
//!
//! These types are stored in the postcard format, which identifies fields and variants by their position. Changing them
//! needs a new format version.

use serde::{Deserialize, Serialize};

/// The beginning of a frame's payload.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum LogEntry {
    /// Ends a commit. The entries since the previous commit take effect together, and only if this one follows them.
    Commit(Counters),
    /// Adds a message, or replaces an earlier copy of it. The message's content follows.
    Message(MessageHeader),
    /// Sets the receive state of the message with this sequence number.
    Received(u64, ReceiveState),
    /// Removes the message with this sequence number.
    Removed(u64),
    /// Sets the record that follows.
    Record,
}

/// The database-wide values as of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The number of commits so far.
    pub commit: u64,
    /// The sequence number of the next message.
    pub next: u64,
    /// The reading of the retention clock.
    pub retention_clock: u64,
    /// The sequence number of the first message that counts toward the water marks, once the limits have taken effect.
    pub limited_from: Option<u64>,
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            commit: 0,
            next: 1,
            retention_clock: 0,
            limited_from: None,
        }
    }
}

/// The fields that the writer assigns to a message.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct MessageHeader {
    /// The sequence number, which is unique across both queues.
    pub sequence: u64,
    pub is_dead_letter: bool,
    /// When the message was sent, in milliseconds since the Unix epoch.
    pub sent_at: u64,
    /// The reading of the retention clock when the message entered its queue.
    pub retained_from: u64,
}

/// The state of a message that has been received or moved. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiveState {
    /// When the message was moved to its queue, or 0 if it was sent there.
    pub moved_at: u64,
    pub receives: u32,
    pub first_received: u64,
    /// The time of the latest receive.
    pub received: u64,
    /// The nonce in the latest receipt handle.
    pub nonce: u64,
    /// When the visibility timeout expires, or 0 if the message is known to be visible.
    pub hidden_until: u64,
}

impl ReceiveState {
    /// Moves the latest receive and its visibility timeout back by `step` milliseconds.
    pub fn rewind(&mut self, step: u64) {
        self.received = self.received.saturating_sub(step);
        self.hidden_until = self.hidden_until.saturating_sub(step);
    }
}

/// The place of a frame in the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Location {
    pub segment: u32,
    pub offset: u32,
    /// The length of the frame, including its header.
    pub length: u32,
}

impl Location {
    /// Creates a location. The log does not commit a frame whose offset or length would be cut here.
    pub fn new(segment: u32, offset: u64, length: usize) -> Self {
        Self {
            segment,
            offset: offset.try_into().unwrap_or(u32::MAX),
            length: length.try_into().unwrap_or(u32::MAX),
        }
    }
}
