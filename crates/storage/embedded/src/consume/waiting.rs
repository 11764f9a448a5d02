//! The receives that wait for a message.
//!
//! The writer adds such a receive to the commit that makes a message available, which saves a sync. A message that the same
//! commit has added is handed over in memory.

use std::time::Duration;

use hookgate_interfaces::queue::consume::ReceiveRequest;
use hookgate_interfaces::queue::{LimitsStatus, QueueError};
use hookgate_message::Message;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::{ConsumeOperation, ConsumeResult, ReceiveOperation, SelectedMessage, consume_result};
use crate::batch::WriteBatch;
use crate::record::RecordError;
use crate::{Embedded, WriteResult, WriteResultSender};

struct WaitingReceive {
    id: u64,
    operation: ReceiveOperation,
    /// When the caller looks again by itself, because a visibility timeout expires.
    next_expiry: Option<u64>,
    /// Dropping this makes the caller look again.
    result: WriteResultSender,
}

/// The waiting receives, oldest first. Add one only while the index is locked, so that it cannot miss a commit.
#[derive(Default)]
pub(crate) struct WaitingReceives {
    receives: Vec<WaitingReceive>,
    next_id: u64,
}

impl WaitingReceives {
    /// Adds a receive, and returns its id.
    fn add(
        &mut self,
        operation: ReceiveOperation,
        next_expiry: Option<u64>,
        result: WriteResultSender,
    ) -> u64 {
        self.receives.retain(|other| !other.result.is_closed());
        self.next_id += 1;
        self.receives.push(WaitingReceive {
            id: self.next_id,
            operation,
            next_expiry,
            result,
        });
        self.next_id
    }

    /// Removes a receive. Returns false if the writer has taken it, in which case it may get messages.
    fn remove(&mut self, id: u64) -> bool {
        let position = self.receives.iter().position(|other| other.id == id);
        position.map(|at| self.receives.remove(at)).is_some()
    }

    /// Applies the receives that would find a message, and returns their results.
    pub(crate) fn serve(
        &mut self,
        batch: &mut WriteBatch<'_, '_>,
    ) -> Result<Vec<(WriteResultSender, WriteResult)>, RecordError> {
        let mut replies = Vec::new();
        let mut position = 0;
        while let Some(waiting_receive) = self.receives.get(position) {
            let (is_ready, next_expiry) =
                waiting_receive.operation.is_ready(batch.index, batch.now);
            let expires_sooner =
                next_expiry.unwrap_or(u64::MAX) < waiting_receive.next_expiry.unwrap_or(u64::MAX);
            if !is_ready && !expires_sooner {
                position += 1;
                continue;
            }
            let waiting_receive = self.receives.remove(position);
            if is_ready && !waiting_receive.result.is_closed() {
                let received = ConsumeResult::Received(batch.receive(&waiting_receive.operation)?);
                replies.push((waiting_receive.result, WriteResult::Consumed(received)));
                // The earlier receives do not know the new visibility timeouts yet.
                position = 0;
            }
        }
        Ok(replies)
    }
}

impl Embedded {
    /// Receives messages, or waits for a commit that makes some available. Returns `None` if the caller is to look again.
    pub(super) async fn receive_or_wait(
        &self,
        operation: ReceiveOperation,
        request: &ReceiveRequest,
        deadline: Instant,
    ) -> Result<Option<ConsumeResult>, QueueError> {
        let (sender, mut result) = oneshot::channel();
        let waiting = {
            let mut index = self.queues.index();
            let now = self.clock.wall_ms();
            let (is_ready, next_expiry) = operation.is_ready(&mut index, now);
            // The first receive puts the limits into effect.
            if is_ready || index.limits_status() == LimitsStatus::Pending {
                Err(operation)
            } else if Instant::now() >= deadline {
                return Ok(None);
            } else {
                let id = self
                    .queues
                    .lock_waiting()
                    .add(operation, next_expiry, sender);
                let delay = next_expiry.map(|at| at.saturating_sub(now).max(1));
                Ok((id, delay.map(Duration::from_millis)))
            }
        };
        let (id, delay) = match waiting {
            Ok(waiting) => waiting,
            Err(ready) => {
                return self
                    .consume(ConsumeOperation::Receive(ready))
                    .await
                    .map(Some);
            }
        };
        // No commit signals that a visibility timeout has expired.
        let wake_at = delay.map_or(deadline, |delay| deadline.min(Instant::now() + delay));
        let wait_result = timeout_at(wake_at, request.stop.run_until_cancelled(&mut result)).await;
        let received = match wait_result {
            Ok(Some(received)) => received,
            _ if self.queues.lock_waiting().remove(id) => return Ok(None),
            _ => result.await,
        };
        received.ok().map(consume_result).transpose()
    }
}

/// The messages that one commit has added, in the order of their sequence numbers.
#[derive(Default)]
pub(crate) struct NewMessages(Vec<(u64, Option<Message>)>);

impl NewMessages {
    pub(crate) fn push(&mut self, sequence: u64, message: Message) {
        self.0.push((sequence, Some(message)));
    }

    /// Moves the messages that a receive has selected into its result.
    pub(crate) fn hand_over(&mut self, result: &mut WriteResult) {
        let WriteResult::Consumed(ConsumeResult::Received(selected)) = result else {
            return;
        };
        for SelectedMessage {
            sequence, message, ..
        } in selected
        {
            if let Ok(at) = self.0.binary_search_by_key(sequence, |(added, _)| *added) {
                *message = self.0[at].1.take();
            }
        }
    }
}
