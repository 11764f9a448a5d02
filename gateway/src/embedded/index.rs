//! The in-memory index of the embedded queues. It tracks which messages exist, which are hidden, and which message
//! group is delivered next. It is rebuilt whenever the database is opened.
//!
//! Only the writer thread changes the indexed state, within the transaction that makes the same change durable. After a
//! failed commit, the index contains uncommitted changes until the database is reopened, but no result of the failed
//! batch has been returned to a caller.
//!
//! While a message is in flight, no later message of its group is delivered.

mod queue;
mod turns;

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_process::clock::millis;

use super::retention::RetentionClock;
use crate::queue::consume::{
    HandleError, MOST_HIDDEN, QueueId, QueuePolicy, QueueState, ReceiptHandle,
};
use crate::queue::{LimitsStatus, QueueDepth, TenantId};
use queue::QueueIndex;

pub(super) use queue::MessageState;

/// The maximum time for which a delete can be repeated with the same handle. This is far longer than an SDK retries.
const RECEIPT_KEPT: Duration = Duration::from_mins(5);

/// The index of the event queue and the dead-letter queue.
pub(super) struct MessageIndex {
    lines: [QueueIndex; 2],
    policy: QueuePolicy,
    /// The receipts of deleted messages, as (expiry time, sequence number). A delete can be repeated until its receipt
    /// expires.
    receipts: BTreeSet<(u64, u64)>,
    /// True once the limits have taken effect in this database, even if the current policy turns them off.
    has_begun_limits: bool,
    pub(super) retention: RetentionClock,
    /// True while the disk is full, in which case messages can be neither written nor moved.
    pub(super) is_disk_full: bool,
}

/// The messages that a receive selected, with their sequence numbers.
#[derive(Debug, Default)]
pub(super) struct ReceiveSelection {
    pub(super) given: Vec<(u64, MessageState)>,
    /// Messages that have reached the maximum receive count and must be moved to the dead-letter queue.
    pub(super) dead: Vec<(u64, MessageState)>,
}

impl MessageIndex {
    pub(super) fn new(policy: QueuePolicy) -> Self {
        Self {
            lines: Default::default(),
            policy,
            receipts: BTreeSet::new(),
            has_begun_limits: false,
            retention: RetentionClock::default(),
            is_disk_full: false,
        }
    }

    fn line(&mut self, queue: QueueId) -> &mut QueueIndex {
        &mut self.lines[queue as usize]
    }

    /// Keeps the receipt of a message that was deleted while in flight, so that the delete can be repeated.
    pub(super) fn keep_receipt(&mut self, sequence: u64, hidden_until: u64, now: u64) {
        let until = hidden_until.min(now + millis(RECEIPT_KEPT));
        self.receipts.insert((until, sequence));
    }

    /// Removes one expired receipt, if there is one, and returns its sequence number.
    pub(super) fn forget_receipt(&mut self, now: u64) -> Option<u64> {
        self.receipts.first().filter(|(until, _)| *until <= now)?;
        self.receipts.pop_first().map(|(_, sequence)| sequence)
    }

    /// Puts the limits into effect. The retention clock runs from its last update, and messages from sequence number
    /// `from` onward count toward the backpressure water marks.
    pub(super) fn begin_limits(&mut self, from: u64) {
        self.has_begun_limits = true;
        let line = self.line(QueueId::Events);
        line.counts_from = from;
        line.exempt = line.entries.range(..from).count() as u64;
        line.depths.clear();
        for (_, entry) in line.entries.range(from..) {
            *line.depths.entry(entry.tenant).or_default() += 1;
        }
    }

    pub(super) fn limits(&self) -> LimitsStatus {
        match (self.policy.limited(), self.has_begun_limits) {
            (None, _) => LimitsStatus::Off,
            (Some(_), false) => LimitsStatus::Pending,
            (Some(_), true) => LimitsStatus::On,
        }
    }

    /// Advances the retention clock to the given monotonic time, if the limits are in effect.
    pub(super) fn tick(&mut self, monotonic: Duration) {
        let is_running = self.limits() == LimitsStatus::On;
        self.retention.update(monotonic, is_running);
    }

    /// Returns whether a message has exceeded the queue's retention period. The period must also have passed on the wall
    /// clock, because consumers calculate the earliest deletion from `SentTimestamp`.
    fn is_over(&self, queue: QueueId, entry: &MessageState, now: u64) -> bool {
        let kept = millis(self.policy.kept(queue));
        self.limits() == LimitsStatus::On
            && entry.retained_from.saturating_add(kept) <= self.retention.reading()
            && entry.since.saturating_add(kept) <= now
    }

    /// Adds a message to a queue's index.
    pub(super) fn add(&mut self, queue: QueueId, sequence: u64, entry: MessageState, now: u64) {
        self.line(queue).add(sequence, entry, now);
    }

    /// Returns whether a receive would find a message, ignoring retention. Also returns when the next visibility
    /// timeout expires, if any, in milliseconds since the Unix epoch.
    pub(super) fn is_ready(
        &mut self,
        queue: QueueId,
        attempt: Option<&str>,
        now: u64,
    ) -> (bool, Option<u64>) {
        let line = self.line(queue);
        line.wake(now);
        let next = line.deadlines.first().map(|(until, _)| *until);
        let is_repeated = attempt.is_some_and(|attempt| line.again(attempt, now).is_some());
        (is_repeated || !line.ready.is_empty(), next)
    }

    /// Selects up to `max` messages in order and hides them. All available messages of one group are taken before the
    /// next group is considered, but with a `capacity` no more than the group's share of it. Tenants take turns, one
    /// group each.
    pub(super) fn pick(
        &mut self,
        queue: QueueId,
        (max, capacity): (usize, Option<usize>),
        hide_ms: u64,
        attempt: Option<&str>,
        now: u64,
    ) -> ReceiveSelection {
        let max_receives = match queue {
            QueueId::Events if !self.is_disk_full => self.policy.max_receives,
            QueueId::Events | QueueId::Dead => u32::MAX,
        };
        let line = self.line(queue);
        line.wake(now);
        // Hide the messages for at least 1 ms, because otherwise they would never count as in flight.
        let until = now.saturating_add(hide_ms.max(1));
        if let Some(again) = attempt.and_then(|attempt| line.again(attempt, now)) {
            let given = again.into_iter().filter_map(|sequence| {
                let entry = line.hide(sequence, now, |entry| entry.hidden_until = until)?;
                Some((sequence, entry))
            });
            let given = given.collect();
            return ReceiveSelection {
                given,
                dead: Vec::new(),
            };
        }
        let share = capacity.map_or(max, |capacity| {
            (capacity / line.group_count().max(1)).max(1)
        });
        let mut picked = ReceiveSelection::default();
        while let room @ 1.. = max - picked.given.len()
            && let Some(free) = line
                .next_group()
                .map(|free| free.take(room.min(share)).collect::<Vec<_>>())
        {
            let is_dead = |sequence: &&u64| line.entries[*sequence].receives >= max_receives;
            if let Some(&sequence) = free.iter().find(is_dead) {
                picked
                    .dead
                    .extend(line.remove(sequence).map(|entry| (sequence, entry)));
                continue;
            }
            for sequence in free {
                let given = line.hide(sequence, now, |entry| {
                    entry.receives += 1;
                    entry.received = now;
                    entry.nonce = fastrand::u64(..);
                    entry.hidden_until = until;
                    if entry.first_received == 0 {
                        entry.first_received = now;
                    }
                });
                picked.given.extend(given.map(|entry| (sequence, entry)));
            }
        }
        if let Some(attempt) = attempt {
            line.remember(attempt, &picked.given, now);
        }
        picked
    }

    /// Removes the in-flight message that `handle` refers to, and keeps its receipt. Returns `false` if the message is
    /// no longer in the queue.
    pub(super) fn delete(&mut self, handle: ReceiptHandle, now: u64) -> Result<bool, HandleError> {
        let line = self.line(handle.queue);
        line.wake(now);
        line.held(handle)?;
        let Some(entry) = line.remove(handle.sequence) else {
            return Ok(false);
        };
        self.keep_receipt(handle.sequence, entry.hidden_until, now);
        Ok(true)
    }

    /// Sets the visibility timeout of the in-flight message that `handle` refers to, to `hide_ms` from now.
    pub(super) fn hide(
        &mut self,
        handle: ReceiptHandle,
        hide_ms: u64,
        now: u64,
    ) -> Result<MessageState, HandleError> {
        let line = self.line(handle.queue);
        line.wake(now);
        let entry = line.held(handle)?.ok_or(HandleError::Expired)?;
        let until = now.saturating_add(hide_ms);
        if until > entry.received.saturating_add(millis(MOST_HIDDEN)) {
            return Err(HandleError::TooLong);
        }
        let hidden = line.hide(handle.sequence, now, |entry| entry.hidden_until = until);
        hidden.ok_or(HandleError::Expired)
    }

    /// Removes up to `limit` messages that have exceeded the retention period and are not in flight.
    pub(super) fn expire(&mut self, queue: QueueId, limit: usize, now: u64) -> Vec<u64> {
        self.line(queue).wake(now);
        let entries = self.lines[queue as usize].entries.iter();
        let expired = entries.take_while(|(_, entry)| self.is_over(queue, entry, now));
        let expired = expired.filter(|(_, entry)| !entry.is_hidden);
        let expired: Vec<u64> = expired.map(|(sequence, _)| *sequence).take(limit).collect();
        for sequence in &expired {
            self.line(queue).remove(*sequence);
        }
        expired
    }

    /// Returns whether [`Self::expire`] would remove a message.
    pub(super) fn has_expired(&self, now: u64) -> bool {
        QueueId::ALL.into_iter().any(|queue| {
            let first = self.lines[queue as usize].entries.first_key_value();
            // `is_hidden` is updated lazily, so also check whether the visibility timeout has expired.
            let is_held = |entry: &MessageState| entry.is_hidden && entry.hidden_until > now;
            first.is_some_and(|(_, entry)| !is_held(entry) && self.is_over(queue, entry, now))
        })
    }

    /// Removes up to `limit` messages with a sequence number below `before`, including in-flight messages, and keeps
    /// the receipts of those that have been received.
    pub(super) fn purge(
        &mut self,
        queue: QueueId,
        before: u64,
        limit: usize,
        now: u64,
    ) -> Vec<u64> {
        let line = self.line(queue);
        let found = line.entries.range(..before).take(limit);
        let found: Vec<u64> = found.map(|(sequence, _)| *sequence).collect();
        for sequence in &found {
            if let Some(entry) = self
                .line(queue)
                .remove(*sequence)
                .filter(|entry| entry.received > 0)
            {
                self.keep_receipt(*sequence, entry.hidden_until, now);
            }
        }
        found
    }

    /// Returns whether a queue may be purged now, which is allowed once per minute. If so, records the time of the
    /// purge.
    pub(super) fn may_purge(&mut self, queue: QueueId, now: u64) -> bool {
        const REST: Duration = Duration::from_mins(1);
        let line = self.line(queue);
        let rests = |at: u64| now < at.saturating_add(millis(REST));
        let may = !line.purged_at.is_some_and(rests);
        if may {
            line.purged_at = Some(now);
        }
        may
    }

    /// Removes and returns up to `limit` messages that have a sequence number below `before` and are not in flight, so
    /// that the caller can move them to the other queue.
    pub(super) fn leave(
        &mut self,
        queue: QueueId,
        before: u64,
        limit: usize,
        now: u64,
    ) -> Vec<(u64, MessageState)> {
        let line = self.line(queue);
        line.wake(now);
        let waiting = line.entries.range(..before);
        let waiting = waiting.filter(|(_, entry)| !entry.is_hidden).take(limit);
        let waiting: Vec<u64> = waiting.map(|(sequence, _)| *sequence).collect();
        let left = waiting.into_iter().filter_map(|sequence| {
            let entry = line.remove(sequence)?;
            Some((sequence, entry))
        });
        left.collect()
    }

    /// Returns the total size of the messages in both queues, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.lines.iter().map(|line| line.bytes).sum()
    }

    /// Returns the number of queued events of each tenant that has any.
    pub(super) fn depth_by_tenant(&self) -> Vec<(TenantId, u64)> {
        let depths = &self.lines[QueueId::Events as usize].depths;
        depths
            .iter()
            .map(|(tenant, depth)| (*tenant, *depth))
            .collect()
    }

    /// Returns the highest sequence number in a queue.
    pub(super) fn last(&self, queue: QueueId) -> Option<u64> {
        let last = self.lines[queue as usize].entries.last_key_value();
        last.map(|(sequence, _)| *sequence)
    }

    /// Returns the depth of a queue and the age of its oldest message.
    pub(super) fn state(&self, queue: QueueId, now: u64) -> QueueState {
        let line = &self.lines[queue as usize];
        let in_flight = line.deadlines.range((now + 1, 0)..).count() as u64;
        let oldest = line.entries.first_key_value();
        let oldest = oldest.map_or(0, |(_, entry)| now.saturating_sub(entry.since));
        QueueState {
            depth: QueueDepth {
                visible: line.entries.len() as u64 - in_flight,
                in_flight,
                delayed: 0,
                exempt: line.exempt,
            },
            oldest: Duration::from_millis(oldest),
        }
    }
}

#[cfg(test)]
mod tests;
