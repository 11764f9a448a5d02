//! An in-memory queue, which is the reference implementation. It is meant for tests and benchmarks, and is not durable.
//!
//! The queue keeps either all messages, for tests, or only the newest ones, so that memory use stays bounded in a
//! benchmark.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock, millis};

use super::{Browse, EventQueue, QueueError, SendResult, StoredMessage};
use crate::inspect::{Inspect, Inspection};

/// A queue that keeps its messages in memory.
pub struct MemoryQueue {
    clock: SharedClock,
    window: Duration,
    messages: Mutex<Messages>,
}

struct Messages {
    all: VecDeque<StoredMessage>,
    /// The sequence number of the next message.
    next: u64,
    /// The maximum number of messages to keep.
    capacity: usize,
    /// When each deduplication id was first sent, in milliseconds since the Unix epoch.
    sent_at: HashMap<String, u64>,
}

impl MemoryQueue {
    /// Creates an empty queue with the given deduplication window.
    pub fn new(clock: SharedClock, window: Duration) -> Self {
        Self {
            clock,
            window,
            messages: Mutex::new(Messages {
                all: VecDeque::new(),
                next: 1,
                capacity: usize::MAX,
                sent_at: HashMap::new(),
            }),
        }
    }

    /// Creates an empty queue that keeps up to `capacity` messages. When it is full, it evicts the oldest message and
    /// forgets that message's deduplication id.
    pub fn bounded(clock: SharedClock, window: Duration, capacity: usize) -> Self {
        let queue = Self::new(clock, window);
        *queue.lock() = Messages {
            all: VecDeque::with_capacity(capacity),
            next: 1,
            capacity,
            sent_at: HashMap::with_capacity(capacity + 1),
        };
        queue
    }

    /// Returns all messages in order.
    pub fn messages(&self) -> Vec<StoredMessage> {
        self.lock().all.iter().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Messages {
    /// Appends a message. If the queue was full, returns the message that was evicted.
    fn add(&mut self, now: u64, message: Message) -> Option<StoredMessage> {
        let evicted_message = (self.all.len() == self.capacity).then(|| self.all.pop_front());
        let evicted_message = evicted_message.flatten();
        if let Some(evicted_message) = &evicted_message {
            let id = &evicted_message.message.deduplication_id;
            if self.sent_at.get(id) == Some(&evicted_message.sent_at) {
                self.sent_at.remove(id);
            }
        }
        self.sent_at.insert(message.deduplication_id.clone(), now);
        self.all.push_back(StoredMessage {
            sequence: self.next,
            sent_at: now,
            receives: 0,
            visible_at: 0,
            message,
        });
        self.next += 1;
        evicted_message
    }
}

impl Inspect for MemoryQueue {
    async fn inspect(&self) -> Inspection {
        Inspection::default()
    }
}

impl EventQueue for MemoryQueue {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        // Copy the body, because it is a slice of the connection's read buffer, which is several times larger and could
        // not be reused otherwise. The copy is made, and the evicted message dropped, outside the lock that all senders
        // share.
        let mut message_copy = message.clone();
        message_copy.body = Bytes::copy_from_slice(&message.body);
        let mut messages = self.lock();
        if !lease.is_running() {
            return Err(QueueError::LeaseEnded);
        }
        let now = self.clock.wall_ms();
        let window = millis(self.window);
        let earlier_sent_at = messages.sent_at.get(&message.deduplication_id);
        if earlier_sent_at.is_some_and(|sent_at| now < sent_at + window) {
            return Ok(SendResult::Deduplicated);
        }
        let evicted_message = messages.add(now, message_copy);
        drop(messages);
        drop(evicted_message);
        Ok(SendResult::New)
    }

    fn name(&self) -> &'static str {
        "memory"
    }
}

impl Browse for MemoryQueue {
    fn list(&self, after: u64, limit: usize) -> Result<Vec<StoredMessage>, QueueError> {
        let messages = self.lock();
        let later_messages = messages
            .all
            .iter()
            .filter(|messages| messages.sequence > after);
        Ok(later_messages.take(limit).cloned().collect())
    }

    fn count(&self) -> Result<u64, QueueError> {
        Ok(self.lock().all.len() as u64)
    }
}
