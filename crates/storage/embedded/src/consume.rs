//! Implements receiving and deleting messages for the embedded queue. Consumer operations run in the writer's
//! transactions, and their results are returned after the commit.
//!
//! A receive is as durable as a delete. A message's visibility timeout and receipt handle survive a restart, so that a
//! second consumer does not receive a message that is still in flight.

pub(super) mod waiting;

use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_interfaces::queue::consume::{
    Consume, HandleError, LimitsFrom, MoveTask, QueueId, QueuePolicy, QueueState, ReceiptHandle,
    ReceiveRequest, ReceivedMessage,
};
use hookgate_interfaces::queue::{LimitsStatus, QueueDepth, QueueError, StoredMessage, TenantId};
use hookgate_interfaces::store::StoreError;
use hookgate_message::Message;
use hookgate_process::clock::{SharedClock, millis};
use tokio::time::Instant;
use waiting::WaitingReceives;

use super::batch::WriteBatch;
use super::index::{MessageIndex, MessageState, ReceiveSelection, StoredQueues};
use super::record::{Receipt, RecordError, decode_message};
use super::retention::RetentionClock;
use super::storage::entry::{Counters, LogEntry};
use super::storage::frame::decode;
use super::{Embedded, WriteOperation, WriteResult, writer_stopped_error};

/// The maximum number of messages that one transaction deletes or moves for one request.
pub(super) const MAX_PER_TRANSACTION: usize = 2_000;

/// The maximum time for which a delete can be repeated with the same handle. This is far longer than an SDK retries.
const RECEIPT_RETENTION: Duration = Duration::from_mins(5);

/// The parts of a [`ReceiveRequest`] that select messages.
pub(super) struct ReceiveOperation {
    queue: QueueId,
    max: usize,
    capacity: Option<usize>,
    skipped: Vec<TenantId>,
    hide_ms: u64,
    attempt: Option<String>,
}

impl ReceiveOperation {
    fn new(queue: QueueId, request: &ReceiveRequest) -> Self {
        Self {
            queue,
            max: request.max,
            capacity: request.capacity,
            skipped: request.skipped.clone(),
            hide_ms: millis(request.visibility),
            attempt: request.attempt.clone(),
        }
    }

    /// See [`MessageIndex::is_ready`].
    fn is_ready(&self, index: &mut MessageIndex, now: u64) -> (bool, Option<u64>) {
        index.is_ready(self.queue, self.attempt.as_deref(), &self.skipped, now)
    }
}

/// A message that a receive has selected.
pub(super) struct SelectedMessage {
    sequence: u64,
    state: MessageState,
    /// Set if the message need not be read from its segment.
    message: Option<Message>,
}

/// A consumer operation for the writer thread.
pub(super) enum ConsumeOperation {
    Receive(ReceiveOperation),
    Delete(Vec<ReceiptHandle>),
    /// Deletes a message without storing its receipt.
    DeleteOnce(ReceiptHandle),
    Hide(Vec<(ReceiptHandle, u64)>),
    /// Deletes the queue's messages whose sequence number is below the given one.
    Purge(QueueId, u64),
    /// Moves dead letters back to the event queue. The fields are an exclusive upper bound on the sequence number and
    /// the maximum number of messages.
    Redrive(u64, usize),
    /// Deletes messages that have exceeded their retention period.
    Expire,
}

impl ConsumeOperation {
    pub(super) fn is_move(&self) -> bool {
        matches!(self, Self::Redrive(..))
    }
}

/// The result of a consumer operation, which is returned only after the commit.
pub(super) enum ConsumeResult {
    Received(Vec<SelectedMessage>),
    Each(Vec<Result<(), HandleError>>),
    Removed(usize),
}

/// The queue state that is shared between the writer thread and waiting consumers.
pub(super) struct SharedQueues {
    index: Mutex<MessageIndex>,
    /// Locked after `index`.
    waiting: Mutex<WaitingReceives>,
    pub(super) policy: QueuePolicy,
    /// The number of checkpoints, merges and relocations that have failed.
    pub(super) maintenance_failures: AtomicU64,
    /// The size of the files that the database needed at its last cleanup.
    pub(super) stored_bytes: AtomicU64,
    /// The segments with a lower number are rewritten, however little space that frees.
    pub(super) erase_before: AtomicU32,
}

impl SharedQueues {
    pub(super) fn new(policy: QueuePolicy) -> Self {
        Self {
            index: Mutex::new(MessageIndex::new(policy.clone())),
            waiting: Mutex::default(),
            policy,
            maintenance_failures: AtomicU64::new(0),
            stored_bytes: AtomicU64::new(0),
            erase_before: AtomicU32::new(0),
        }
    }

    pub(super) fn index(&self) -> MutexGuard<'_, MessageIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn lock_waiting(&self) -> MutexGuard<'_, WaitingReceives> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rebuilds the message index, which is locked only for the final swap. Puts the limits into effect in `counters` if
    /// the policy says so.
    pub(super) fn load(&self, stored: StoredQueues, counters: &mut Counters, clock: &SharedClock) {
        if self.policy.limits_from == LimitsFrom::Start {
            counters.limited_from.get_or_insert(counters.next);
        }
        let mut index = MessageIndex::from_entries(
            self.policy.clone(),
            stored,
            counters.limited_from,
            clock.wall_ms(),
        );
        index.retention = RetentionClock::resume(counters.retention_clock, clock.monotonic());
        std::mem::swap(&mut *self.index(), &mut index);
    }
}

impl WriteBatch<'_, '_> {
    /// Applies a consumer operation.
    pub(super) fn consume(
        &mut self,
        operation: &ConsumeOperation,
    ) -> Result<ConsumeResult, RecordError> {
        match operation {
            ConsumeOperation::Receive(receive) => {
                self.receive(receive).map(ConsumeResult::Received)
            }
            ConsumeOperation::Delete(handles) => {
                let results = handles.iter().map(|handle| self.delete(*handle, true));
                results.collect::<Result<_, _>>().map(ConsumeResult::Each)
            }
            ConsumeOperation::DeleteOnce(handle) => {
                Ok(ConsumeResult::Each(vec![self.delete(*handle, false)?]))
            }
            ConsumeOperation::Hide(handles) => {
                let results = handles.iter().map(|(handle, ms)| self.hide(*handle, *ms));
                Ok(ConsumeResult::Each(results.collect()))
            }
            ConsumeOperation::Purge(queue, before) => {
                let purged_messages = self.index.purge(*queue, *before, MAX_PER_TRANSACTION);
                for (sequence, state) in &purged_messages {
                    self.remove_with_receipt(*sequence, state);
                }
                Ok(ConsumeResult::Removed(purged_messages.len()))
            }
            ConsumeOperation::Redrive(before, limit) => {
                let limit = (*limit).min(MAX_PER_TRANSACTION);
                let messages_to_move =
                    self.index
                        .take_for_move(QueueId::Dead, *before, limit, self.now);
                let moved_count = messages_to_move.len();
                for (sequence, entry) in messages_to_move {
                    self.move_to(QueueId::Events, sequence, entry)?;
                }
                Ok(ConsumeResult::Removed(moved_count))
            }
            ConsumeOperation::Expire => {
                let mut expired_count = 0;
                for queue in QueueId::ALL {
                    expired_count += self.expire(queue);
                }
                Ok(ConsumeResult::Removed(expired_count))
            }
        }
    }

    fn receive(
        &mut self,
        operation: &ReceiveOperation,
    ) -> Result<Vec<SelectedMessage>, RecordError> {
        let ReceiveOperation {
            queue,
            max,
            capacity,
            skipped,
            hide_ms,
            attempt,
        } = operation;
        if self.index.limits_status() == LimitsStatus::Pending {
            self.log.counters.limited_from = Some(self.log.counters.next);
            self.index.begin_limits(self.log.counters.next);
        }
        self.expire(*queue);
        let attempt = attempt.as_deref();
        let ReceiveSelection {
            messages: selected,
            dead,
        } = self.index.select_messages(
            *queue,
            (*max, *capacity, skipped),
            *hide_ms,
            attempt,
            self.now,
        );
        for (sequence, entry) in &selected {
            self.log
                .append(LogEntry::Received(*sequence, entry.receive));
        }
        for (sequence, entry) in dead {
            tracing::warn!(
                sequence,
                receives = entry.receive.receives,
                "a message was moved to the dead-letter queue: it was received \
                 `queue.embedded.max_receives` times without being deleted"
            );
            self.move_to(QueueId::Dead, sequence, entry)?;
        }
        let selected = selected
            .into_iter()
            .map(|(sequence, state)| SelectedMessage {
                sequence,
                state,
                message: None,
            });
        Ok(selected.collect())
    }

    fn delete(
        &mut self,
        handle: ReceiptHandle,
        keeps_receipt: bool,
    ) -> Result<Result<(), HandleError>, RecordError> {
        if handle.sequence >= self.log.counters.next {
            return Ok(Err(HandleError::Unknown));
        }
        Ok(match self.index.delete(handle, self.now) {
            Err(error) => Err(error),
            // The message is no longer in the queue. Succeed only if this handle matches a stored receipt, which makes
            // this a repeated delete. Otherwise another consumer received the message, or it became a dead letter that
            // may be moved back.
            Ok(None) => {
                let record = self.log.get(&Receipt::key(handle.sequence))?;
                match record
                    .as_ref()
                    .map(|record| decode(&record.bytes))
                    .transpose()?
                {
                    Some((Receipt { nonce, until }, _))
                        if nonce == handle.nonce && until > self.now =>
                    {
                        Ok(())
                    }
                    _ => Err(HandleError::Expired),
                }
            }
            Ok(Some(state)) if keeps_receipt => {
                self.remove_with_receipt(handle.sequence, &state);
                Ok(())
            }
            Ok(Some(_)) => {
                self.log.append(LogEntry::Removed(handle.sequence));
                Ok(())
            }
        })
    }

    fn remove_with_receipt(&mut self, sequence: u64, state: &MessageState) {
        self.log.append(LogEntry::Removed(sequence));
        let until = state
            .receive
            .hidden_until
            .min(self.now + millis(RECEIPT_RETENTION));
        if until > self.now {
            self.log.put(
                Receipt::key(sequence),
                Receipt {
                    nonce: state.receive.nonce,
                    until,
                }
                .to_value(),
            );
        }
    }

    fn hide(&mut self, handle: ReceiptHandle, hide_ms: u64) -> Result<(), HandleError> {
        if handle.sequence >= self.log.counters.next {
            return Err(HandleError::Unknown);
        }
        let state = self.index.hide(handle, hide_ms, self.now)?;
        self.log
            .append(LogEntry::Received(handle.sequence, state.receive));
        Ok(())
    }

    /// Moves a message to the end of the other queue. Moving it back to the event queue resets its receive count.
    fn move_to(&mut self, to: QueueId, from: u64, state: MessageState) -> Result<(), RecordError> {
        let MessageState { entry, mut receive } = state;
        if to == QueueId::Events {
            (receive.receives, receive.first_received) = (0, 0);
        }
        (receive.moved_at, receive.hidden_until) = (self.now, 0);
        let stored_message = decode_message(&self.log.read(entry.location)?)?;
        let sequence = self.enqueue(to, &stored_message.message, stored_message.sent_at);
        self.log.append(LogEntry::Received(sequence, receive));
        self.log.append(LogEntry::Removed(from));
        self.index.set_receive_state(sequence, receive, self.now);
        Ok(())
    }

    /// Deletes some expired messages of both queues, and returns whether more may remain.
    pub(super) fn sweep(&mut self) -> bool {
        QueueId::ALL
            .map(|queue| self.expire(queue))
            .contains(&MAX_PER_TRANSACTION)
    }

    /// Deletes some messages that have exceeded their retention period, and returns how many were deleted.
    fn expire(&mut self, queue: QueueId) -> usize {
        let expired = self.index.expire(queue, MAX_PER_TRANSACTION, self.now);
        for sequence in &expired {
            self.log.append(LogEntry::Removed(*sequence));
        }
        if let (Some(first), Some(last)) = (expired.first(), expired.last()) {
            tracing::error!(
                queue = queue.name(),
                messages = expired.len(),
                first,
                last,
                "unconsumed messages were deleted: they exceeded the retention period set in \
                 `queue.embedded`"
            );
        }
        expired.len()
    }
}

impl Embedded {
    pub(super) async fn consume(
        &self,
        operation: ConsumeOperation,
    ) -> Result<ConsumeResult, QueueError> {
        consume_result(self.submit(WriteOperation::Consume(operation)).await)
    }

    /// Reads the messages that a receive selected. This is called after the commit that hides them.
    async fn read(
        &self,
        queue: QueueId,
        selected: Vec<SelectedMessage>,
    ) -> Result<Vec<ReceivedMessage>, QueueError> {
        let database = self.database().await.map_err(to_queue_error)?;
        let mut received_messages = Vec::with_capacity(selected.len());
        for SelectedMessage {
            sequence,
            state,
            message,
        } in selected
        {
            let stored = match message {
                Some(message) => Some(StoredMessage {
                    sequence,
                    sent_at: state.entry.sent_at,
                    receives: state.receive.receives,
                    visible_at: state.receive.hidden_until,
                    message,
                }),
                None => self.read_message(&database, sequence, &state)?,
            };
            received_messages.extend(stored.map(|stored| ReceivedMessage {
                handle: ReceiptHandle {
                    queue,
                    sequence,
                    nonce: state.receive.nonce,
                },
                stored,
                since: state.since(),
                first_received: state.receive.first_received,
            }));
        }
        Ok(received_messages)
    }

    /// Like [`Consume::delete`], for a caller in this process. It cannot miss the result of a commit, so no receipt is stored
    /// for a repeat.
    pub async fn delete_once(
        &self,
        handle: ReceiptHandle,
    ) -> Result<Vec<Result<(), HandleError>>, QueueError> {
        self.consume(ConsumeOperation::DeleteOnce(handle))
            .await
            .map(per_handle_results)
    }

    /// Returns the queue depth to compare with the backpressure water marks, or `None` while the marks are not in
    /// effect.
    pub async fn backpressure_depth(&self) -> Option<Result<QueueDepth, QueueError>> {
        if self.queues.index().limits_status() != LimitsStatus::On {
            return None;
        }
        let state = self.state_after_sweep(QueueId::Events).await;
        Some(state.map(|state| state.depth))
    }

    /// Returns the number of queued events of each tenant that has any.
    pub fn depth_by_tenant(&self) -> Vec<(TenantId, u64)> {
        self.queues.index().depth_by_tenant()
    }

    /// Deletes the messages that have exceeded their retention period, and then returns the queue's state.
    pub async fn state_after_sweep(&self, queue: QueueId) -> Result<QueueState, QueueError> {
        self.queues.index().tick(self.clock.monotonic());
        if self.queues.index().has_expired(self.clock.wall_ms()) {
            while let ConsumeResult::Removed(MAX_PER_TRANSACTION..) =
                self.consume(ConsumeOperation::Expire).await?
            {}
        }
        Ok(self.state(queue))
    }
}

pub(super) fn consume_result(
    done: Result<WriteResult, StoreError>,
) -> Result<ConsumeResult, QueueError> {
    match done.map_err(to_queue_error)? {
        WriteResult::Consumed(result) => Ok(result),
        _ => Err(to_queue_error(writer_stopped_error())),
    }
}

pub(super) fn to_queue_error(error: StoreError) -> QueueError {
    match error {
        StoreError::Refused(reason) => QueueError::Refused(reason),
        StoreError::Busy(reason) => QueueError::Busy(reason),
        StoreError::Ambiguous(reason) => QueueError::Ambiguous(reason),
    }
}

fn per_handle_results(result: ConsumeResult) -> Vec<Result<(), HandleError>> {
    match result {
        ConsumeResult::Each(each) => each,
        ConsumeResult::Received(_) | ConsumeResult::Removed(_) => Vec::new(),
    }
}

impl Consume for Embedded {
    async fn receive(
        &self,
        queue: QueueId,
        request: &ReceiveRequest,
    ) -> Result<Vec<ReceivedMessage>, QueueError> {
        let deadline = Instant::now() + request.wait;
        loop {
            let operation = ReceiveOperation::new(queue, request);
            if let Some(ConsumeResult::Received(selected)) =
                self.receive_or_wait(operation, request, deadline).await?
                && !selected.is_empty()
            {
                return self.read(queue, selected).await;
            }
            if Instant::now() >= deadline || request.stop.is_cancelled() {
                return Ok(Vec::new());
            }
        }
    }

    async fn delete(
        &self,
        _: QueueId,
        handles: Vec<ReceiptHandle>,
    ) -> Result<Vec<Result<(), HandleError>>, QueueError> {
        self.consume(ConsumeOperation::Delete(handles))
            .await
            .map(per_handle_results)
    }

    async fn hide(
        &self,
        _: QueueId,
        handles: Vec<(ReceiptHandle, Duration)>,
    ) -> Result<Vec<Result<(), HandleError>>, QueueError> {
        let handles = handles.into_iter();
        let handles = handles.map(|(handle, hidden)| (handle, millis(hidden)));
        self.consume(ConsumeOperation::Hide(handles.collect()))
            .await
            .map(per_handle_results)
    }

    async fn purge(&self, queue: QueueId) -> Result<bool, QueueError> {
        let now = self.clock.wall_ms();
        if !self.queues.index().may_purge(queue, now) {
            return Ok(false);
        }
        let end_sequence = self.next_sequence().await?;
        while let ConsumeResult::Removed(MAX_PER_TRANSACTION) = self
            .consume(ConsumeOperation::Purge(queue, end_sequence))
            .await?
        {}
        Ok(true)
    }

    fn state(&self, queue: QueueId) -> QueueState {
        self.queues.index().state(queue, self.clock.wall_ms())
    }

    fn policy(&self) -> &QueuePolicy {
        &self.queues.policy
    }

    fn start_move(&self, per_second: Option<u32>) -> Option<String> {
        self.begin_move(per_second)
    }

    fn move_tasks(&self) -> Vec<MoveTask> {
        self.moves.list()
    }

    fn cancel_move(&self, handle: &str) -> Option<u64> {
        self.moves.cancel(handle)
    }
}

impl Embedded {
    /// Returns the sequence number of the next message, as of the last commit.
    pub(super) async fn next_sequence(&self) -> Result<u64, QueueError> {
        let database = self.database().await.map_err(to_queue_error)?;
        Ok(database.end().counters.next)
    }
}

#[cfg(test)]
mod tests;
