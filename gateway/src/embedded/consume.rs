//! Implements receiving and deleting messages for the embedded queue. Consumer operations run in the writer's
//! transactions, and their results are returned after the commit.
//!
//! A receive is as durable as a delete. A message's visibility timeout and receipt handle survive a restart, so that a
//! second consumer does not receive a message that is still in flight.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_process::clock::{SharedClock, millis};
use redb::{Database, ReadableDatabase, ReadableTable};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::batch::WriteBatch;
use super::index::{MessageIndex, MessageState, ReceiveSelection};
use super::record::{self, EncodedMessage, RecordError};
use super::retention::RetentionClock;
use super::{Embedded, WriteOperation, WriteResult, ended};
use crate::queue::consume::{
    Consume, HandleError, LimitsFrom, MoveTask, QueueId, QueuePolicy, QueueState, ReceiptHandle,
    ReceiveRequest, ReceivedMessage,
};
use crate::queue::{LimitsStatus, QueueDepth, QueueError, StoredMessage, TenantId};
use crate::store::StoreError;

/// The maximum number of messages that one transaction deletes or moves for one request.
pub(super) const AT_ONCE: usize = 2_000;

/// A consumer operation for the writer thread.
pub(super) enum ConsumeOperation {
    Receive {
        queue: QueueId,
        max: usize,
        capacity: Option<usize>,
        hide_ms: u64,
        attempt: Option<String>,
    },
    Delete(Vec<ReceiptHandle>),
    Hide(Vec<(ReceiptHandle, u64)>),
    /// Deletes the queue's messages whose sequence number is below the given one.
    Purge(QueueId, u64),
    /// Moves dead letters back to the event queue. The fields are an exclusive upper bound on the sequence number and
    /// the maximum number of messages.
    Revive(u64, usize),
    /// Deletes messages that have exceeded their retention period.
    Expire,
}

impl ConsumeOperation {
    pub(super) fn is_move(&self) -> bool {
        matches!(self, Self::Revive(..))
    }
}

/// The result of a consumer operation, which is returned only after the commit.
pub(super) enum ConsumeResult {
    Given(Vec<(u64, MessageState)>),
    Each(Vec<Result<(), HandleError>>),
    Removed(usize),
}

/// The queue state that is shared between the writer thread and waiting consumers.
pub(super) struct SharedQueues {
    index: Mutex<MessageIndex>,
    /// Notified after each commit.
    pub(super) changed: Notify,
    pub(super) policy: QueuePolicy,
    /// Locked while the writer has exclusive use of the database for compaction.
    pub(super) compacting: Mutex<()>,
    /// Each snapshot holds a clone, which it takes while `compacting` is locked.
    pub(super) snapshots: Arc<()>,
}

impl SharedQueues {
    pub(super) fn new(policy: QueuePolicy) -> Self {
        Self {
            index: Mutex::new(MessageIndex::new(policy.clone())),
            changed: Notify::new(),
            policy,
            compacting: Mutex::default(),
            snapshots: Arc::default(),
        }
    }

    pub(super) fn index(&self) -> MutexGuard<'_, MessageIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rebuilds the message index from the database. This takes seconds for a deep queue, so the index is locked only
    /// for the final swap.
    pub(super) fn load(&self, database: &Database, clock: &SharedClock) -> Result<(), RecordError> {
        let now = clock.wall_ms();
        let mut index = MessageIndex::new(self.policy.clone());
        let transaction = database.begin_read()?;
        if let Some(from) = record::limited_from(&transaction)? {
            index.begin_limits(from);
        } else if self.policy.limits_from == LimitsFrom::Start {
            let from = record::next_sequence(database)?;
            record::change(database, |tables| tables.set_limited_from(from))?;
            index.begin_limits(from);
        }
        let received = transaction.open_table(record::RECEIVED)?;
        let rows = received
            .iter()?
            .map(|row| row.map(|(key, row)| (key.value(), row.value())));
        let mut rows: BTreeMap<_, _> = rows.collect::<Result<_, _>>()?;
        for queue in QueueId::ALL {
            let messages = transaction.open_table(record::queue(queue))?;
            for entry in messages.iter()? {
                let (sequence, record) = entry?;
                let (sequence, head) = (sequence.value(), record::read_head(record.value())?);
                let mut entry = MessageState {
                    tenant: TenantId::of(&head.message),
                    group: head.message.group_id.into(),
                    bytes: record.value().len() as u64,
                    since: head.sent_at,
                    retained_from: head.retained_from,
                    ..MessageState::default()
                };
                if let Some(row) = rows.remove(&sequence) {
                    entry.take(row);
                }
                index.add(queue, sequence, entry, now);
            }
        }
        for (sequence, (.., hidden_until)) in rows {
            index.keep_receipt(sequence, hidden_until, now);
        }
        let saved = record::retention_clock(&transaction)?;
        index.retention = RetentionClock::resume(saved, clock.monotonic());
        std::mem::swap(&mut *self.index(), &mut index);
        Ok(())
    }
}

impl MessageState {
    fn take(&mut self, row: record::ReceiveRecord) {
        let (since, receives, first_received, received, nonce, hidden_until) = row;
        if since > 0 {
            self.since = since;
        }
        (self.receives, self.first_received, self.received) = (receives, first_received, received);
        (self.nonce, self.hidden_until) = (nonce, hidden_until);
    }

    fn row(&self) -> record::ReceiveRecord {
        (
            self.since,
            self.receives,
            self.first_received,
            self.received,
            self.nonce,
            self.hidden_until,
        )
    }
}

impl WriteBatch<'_, '_> {
    /// Applies a consumer operation.
    pub(super) fn consume(
        &mut self,
        asked: &ConsumeOperation,
    ) -> Result<ConsumeResult, RecordError> {
        match asked {
            ConsumeOperation::Receive {
                queue,
                max,
                capacity,
                hide_ms,
                attempt,
            } => {
                if self.index.limits() == LimitsStatus::Pending {
                    self.tables.set_limited_from(self.next)?;
                    self.index.begin_limits(self.next);
                }
                self.expire(*queue, AT_ONCE)?;
                let attempt = attempt.as_deref();
                let ReceiveSelection { given, dead } =
                    self.index
                        .pick(*queue, (*max, *capacity), *hide_ms, attempt, self.now);
                for (sequence, entry) in &given {
                    self.tables.received.insert(sequence, entry.row())?;
                }
                for (sequence, entry) in dead {
                    tracing::warn!(
                        sequence,
                        receives = entry.receives,
                        "a message was moved to the dead-letter queue: it was received \
                         `queue.embedded.max_receives` times without being deleted"
                    );
                    self.move_to(QueueId::Dead, sequence, entry)?;
                }
                Ok(ConsumeResult::Given(given))
            }
            ConsumeOperation::Delete(handles) => {
                let each = handles.iter().map(|handle| self.delete(*handle));
                each.collect::<Result<_, _>>().map(ConsumeResult::Each)
            }
            ConsumeOperation::Hide(handles) => {
                let each = handles.iter().map(|(handle, ms)| self.hide(*handle, *ms));
                each.collect::<Result<_, _>>().map(ConsumeResult::Each)
            }
            ConsumeOperation::Purge(queue, before) => {
                let purged = self.index.purge(*queue, *before, AT_ONCE, self.now);
                for sequence in &purged {
                    self.tables.queue(*queue).remove(sequence)?;
                }
                Ok(ConsumeResult::Removed(purged.len()))
            }
            ConsumeOperation::Revive(before, limit) => {
                let limit = (*limit).min(AT_ONCE);
                let leaving = self.index.leave(QueueId::Dead, *before, limit, self.now);
                let moved = leaving.len();
                for (sequence, entry) in leaving {
                    self.move_to(QueueId::Events, sequence, entry)?;
                }
                Ok(ConsumeResult::Removed(moved))
            }
            ConsumeOperation::Expire => {
                let mut expired = 0;
                for queue in QueueId::ALL {
                    expired += self.expire(queue, AT_ONCE)?;
                }
                Ok(ConsumeResult::Removed(expired))
            }
        }
    }

    fn delete(&mut self, handle: ReceiptHandle) -> Result<Result<(), HandleError>, RecordError> {
        if handle.sequence >= self.next {
            return Ok(Err(HandleError::Unknown));
        }
        Ok(match self.index.delete(handle, self.now) {
            Err(error) => Err(error),
            // The message is no longer in the queue. Succeed only if this handle matches a stored receipt, which makes
            // this a repeated delete. Otherwise another consumer received the message, or it became a dead letter that
            // may be moved back.
            Ok(false) => match self
                .tables
                .received
                .get(handle.sequence)?
                .map(|row| row.value())
            {
                Some((.., nonce, until)) if nonce == handle.nonce && until > self.now => Ok(()),
                _ => Err(HandleError::Expired),
            },
            Ok(true) => {
                self.tables.queue(handle.queue).remove(handle.sequence)?;
                Ok(())
            }
        })
    }

    fn hide(
        &mut self,
        handle: ReceiptHandle,
        hide_ms: u64,
    ) -> Result<Result<(), HandleError>, RecordError> {
        if handle.sequence >= self.next {
            return Ok(Err(HandleError::Unknown));
        }
        Ok(match self.index.hide(handle, hide_ms, self.now) {
            Err(error) => Err(error),
            Ok(entry) => {
                self.tables.received.insert(handle.sequence, entry.row())?;
                Ok(())
            }
        })
    }

    fn remove(&mut self, queue: QueueId, sequence: u64) -> Result<(), RecordError> {
        self.tables.queue(queue).remove(sequence)?;
        self.tables.received.remove(sequence)?;
        Ok(())
    }

    /// Moves a message to the end of the other queue. Moving it back to the event queue resets its receive count.
    fn move_to(
        &mut self,
        to: QueueId,
        from: u64,
        mut entry: MessageState,
    ) -> Result<(), RecordError> {
        let source = match to {
            QueueId::Dead => QueueId::Events,
            QueueId::Events => {
                (entry.receives, entry.first_received) = (0, 0);
                QueueId::Dead
            }
        };
        let record = self.tables.queue(source).get(from)?;
        let held = record.map(|record| record::decode_message(record.value()));
        let Some(held) = held.transpose()? else {
            return Ok(());
        };
        self.remove(source, from)?;
        entry.retained_from = self.index.retention.reading();
        let encoded = EncodedMessage::of(&held.message)?;
        let record = encoded.record(self.next, held.sent_at, entry.retained_from);
        self.tables.queue(to).insert(self.next, record.as_slice())?;
        (entry.since, entry.hidden_until) = (self.now, 0);
        self.tables.received.insert(self.next, entry.row())?;
        self.index.add(to, self.next, entry, self.now);
        self.next += 1;
        Ok(())
    }

    /// Removes a limited number of expired receipts, and returns whether more may remain.
    pub(super) fn sweep_receipts(&mut self) -> Result<bool, RecordError> {
        for _ in 0..AT_ONCE {
            let Some(sequence) = self.index.forget_receipt(self.now) else {
                return Ok(false);
            };
            self.tables.received.remove(sequence)?;
        }
        Ok(true)
    }

    /// Deletes up to `limit` messages that have exceeded their retention period, and returns how many were deleted.
    pub(super) fn expire(&mut self, queue: QueueId, limit: usize) -> Result<usize, RecordError> {
        let expired = self.index.expire(queue, limit, self.now);
        for sequence in &expired {
            self.remove(queue, *sequence)?;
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
        Ok(expired.len())
    }
}

impl Embedded {
    pub(super) async fn consume(
        &self,
        asked: ConsumeOperation,
    ) -> Result<ConsumeResult, QueueError> {
        told(self.ask(WriteOperation::Consume(asked)).await)
    }

    /// Reads the messages that a receive selected. This is called after the commit that hides them.
    async fn read(
        &self,
        queue: QueueId,
        given: Vec<(u64, MessageState)>,
    ) -> Result<Vec<ReceivedMessage>, QueueError> {
        let database = self.database().await.map_err(refused)?;
        let read = || -> Result<Vec<ReceivedMessage>, RecordError> {
            let transaction = database.begin_read()?;
            let messages = transaction.open_table(record::queue(queue))?;
            let mut taken = Vec::with_capacity(given.len());
            for (sequence, entry) in given {
                let Some(record) = messages.get(sequence)? else {
                    continue;
                };
                let held = record::decode_message(record.value())?;
                taken.push(ReceivedMessage {
                    handle: ReceiptHandle {
                        queue,
                        sequence,
                        nonce: entry.nonce,
                    },
                    held: StoredMessage {
                        receives: entry.receives,
                        visible_at: entry.hidden_until,
                        ..held
                    },
                    since: entry.since,
                    first_received: entry.first_received,
                });
            }
            Ok(taken)
        };
        read().map_err(|error| QueueError::Refused(error.to_string()))
    }

    /// Returns the queue depth to compare with the backpressure water marks, or `None` while the marks are not in
    /// effect.
    pub async fn pressing(&self) -> Option<Result<QueueDepth, QueueError>> {
        if self.queues.index().limits() != LimitsStatus::On {
            return None;
        }
        let state = self.swept_state(QueueId::Events).await;
        Some(state.map(|state| state.depth))
    }

    /// Returns the number of queued events of each tenant that has any.
    pub fn depth_by_tenant(&self) -> Vec<(TenantId, u64)> {
        self.queues.index().depth_by_tenant()
    }

    /// Deletes the messages that have exceeded their retention period, and then returns the queue's state.
    pub async fn swept_state(&self, queue: QueueId) -> Result<QueueState, QueueError> {
        self.queues.index().tick(self.clock.monotonic());
        if self.queues.index().has_expired(self.clock.wall_ms()) {
            while let ConsumeResult::Removed(AT_ONCE..) =
                self.consume(ConsumeOperation::Expire).await?
            {}
        }
        Ok(self.state(queue))
    }
}

pub(super) fn told(done: Result<WriteResult, StoreError>) -> Result<ConsumeResult, QueueError> {
    match done.map_err(refused)? {
        WriteResult::Consumed(told) => Ok(told),
        _ => Err(refused(ended())),
    }
}

pub(super) fn refused(error: StoreError) -> QueueError {
    match error {
        StoreError::Refused(reason) => QueueError::Refused(reason),
        StoreError::Busy(reason) => QueueError::Busy(reason),
        StoreError::Ambiguous(reason) => QueueError::Ambiguous(reason),
    }
}

fn each(told: ConsumeResult) -> Vec<Result<(), HandleError>> {
    match told {
        ConsumeResult::Each(each) => each,
        ConsumeResult::Given(_) | ConsumeResult::Removed(_) => Vec::new(),
    }
}

impl Consume for Embedded {
    async fn receive(
        &self,
        queue: QueueId,
        asked: &ReceiveRequest,
    ) -> Result<Vec<ReceivedMessage>, QueueError> {
        let ends = Instant::now() + asked.wait;
        loop {
            let mut changed = std::pin::pin!(self.queues.changed.notified());
            changed.as_mut().enable();
            let now = self.clock.wall_ms();
            let (is_ready, is_first, next) = {
                let mut index = self.queues.index();
                let (is_ready, next) = index.is_ready(queue, asked.attempt.as_deref(), now);
                (is_ready, index.limits() == LimitsStatus::Pending, next)
            };
            if is_ready || is_first {
                let told = self.consume(ConsumeOperation::Receive {
                    queue,
                    max: asked.max,
                    capacity: asked.capacity,
                    hide_ms: millis(asked.visibility),
                    attempt: asked.attempt.clone(),
                });
                if let ConsumeResult::Given(given) = told.await?
                    && !given.is_empty()
                {
                    return self.read(queue, given).await;
                }
            }
            // Also wake up when the next visibility timeout expires, because no commit signals that.
            let next = next.map(|next| Duration::from_millis(next.saturating_sub(now).max(1)));
            let wakes = next.map_or(ends, |next| ends.min(Instant::now() + next));
            if Instant::now() >= ends {
                return Ok(Vec::new());
            }
            tokio::select! {
                () = changed => {}
                () = sleep_until(wakes) => {}
                () = asked.stop.cancelled() => return Ok(Vec::new()),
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
            .map(each)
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
            .map(each)
    }

    async fn purge(&self, queue: QueueId) -> Result<bool, QueueError> {
        let now = self.clock.wall_ms();
        if !self.queues.index().may_purge(queue, now) {
            return Ok(false);
        }
        let before = self.next_sequence().await?;
        while let ConsumeResult::Removed(AT_ONCE) =
            self.consume(ConsumeOperation::Purge(queue, before)).await?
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

    fn moves(&self) -> Vec<MoveTask> {
        self.moves.list()
    }

    fn cancel_move(&self, handle: &str) -> Option<u64> {
        self.moves.cancel(handle)
    }
}

impl Embedded {
    /// Returns the sequence number of the next message, as of the last commit.
    pub(super) async fn next_sequence(&self) -> Result<u64, QueueError> {
        let database = self.database().await.map_err(refused)?;
        let next = record::next_sequence(&database);
        next.map_err(|error| QueueError::Refused(error.to_string()))
    }
}

#[cfg(test)]
mod tests;
