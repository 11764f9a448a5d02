//! Which messages there are, which of them are hidden, and which group gives out the next: in memory, rebuilt from the
//! database whenever that is opened.
//!
//! Only the writer's thread changes it, inside the transaction that makes the same change durable. After a commit that
//! failed it says too much, until the database is opened anew: nothing of such a batch was told to anybody.
//! A group with a message in flight gives out nothing after it.

mod queue;

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_process::clock::millis;

use crate::queue::consume::{
    HandleError, MOST_HIDDEN, QueueId, QueuePolicy, QueueState, ReceiptHandle,
};
use crate::queue::{LimitsStatus, QueueDepth};
use queue::QueueIndex;

pub(super) use queue::MessageState;

/// The longest time for which a delete can be repeated: far longer than an SDK retries.
const RECEIPT_KEPT: Duration = Duration::from_mins(5);

/// Both queues.
pub(super) struct MessageIndex {
    lines: [QueueIndex; 2],
    policy: QueuePolicy,
    /// The receipts of deleted messages, by when they are forgotten. Until then their deletes can be repeated.
    receipts: BTreeSet<(u64, u64)>,
    /// The moment from which retention counts at the earliest, in ms since 1970: when the limits began, or the database was
    /// opened after that. `None` before they begin.
    limited_since: Option<u64>,
    /// True while no message may be written, and so none moved.
    pub(super) is_disk_full: bool,
}

/// What a receive takes, by sequence.
#[derive(Debug, Default)]
pub(super) struct ReceiveSelection {
    pub(super) given: Vec<(u64, MessageState)>,
    /// Received too often: to be moved to the dead-letter queue.
    pub(super) dead: Vec<(u64, MessageState)>,
}

impl MessageIndex {
    pub(super) fn new(policy: QueuePolicy) -> Self {
        Self {
            lines: Default::default(),
            policy,
            receipts: BTreeSet::new(),
            limited_since: None,
            is_disk_full: false,
        }
    }

    fn line(&mut self, queue: QueueId) -> &mut QueueIndex {
        &mut self.lines[queue as usize]
    }

    /// Keeps the receipt of a message that was deleted in flight.
    pub(super) fn keep_receipt(&mut self, sequence: u64, hidden_until: u64, now: u64) {
        let until = hidden_until.min(now + millis(RECEIPT_KEPT));
        self.receipts.insert((until, sequence));
    }

    /// Forgets a receipt whose time is over, and returns its sequence.
    pub(super) fn forget_receipt(&mut self, now: u64) -> Option<u64> {
        self.receipts.first().filter(|(until, _)| *until <= now)?;
        self.receipts.pop_first().map(|(_, sequence)| sequence)
    }

    /// Lets retention count from now, and the water marks from this sequence.
    pub(super) fn begin_limits(&mut self, from: u64, now: u64) {
        self.limited_since = Some(now);
        let line = self.line(QueueId::Events);
        line.counts_from = from;
        line.exempt = line.entries.range(..from).count() as u64;
    }

    pub(super) fn limits(&self) -> LimitsStatus {
        match (self.policy.limited(), self.limited_since) {
            (None, _) => LimitsStatus::Off,
            (Some(_), None) => LimitsStatus::Pending,
            (Some(_), Some(_)) => LimitsStatus::On,
        }
    }

    /// Returns whether a message's time in a queue is over.
    fn is_over(&self, queue: QueueId, entry: &MessageState, now: u64) -> bool {
        let since = self
            .limited_since
            .filter(|_| self.limits() == LimitsStatus::On);
        let kept = millis(self.policy.kept(queue));
        since.is_some_and(|since| since.max(entry.since).saturating_add(kept) <= now)
    }

    /// Takes a message in.
    pub(super) fn add(&mut self, queue: QueueId, sequence: u64, entry: MessageState, now: u64) {
        self.line(queue).add(sequence, entry, now);
    }

    /// Returns whether a receive would find something, what is kept for too long aside; and when that changes by itself, if
    /// it does, in ms since 1970.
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
        (is_repeated || line.next_group().is_some(), next)
    }

    /// Picks messages in order, as many of one group as there are before the next group, and hides them.
    pub(super) fn pick(
        &mut self,
        queue: QueueId,
        max: usize,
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
        // Hidden at least for a moment, or it would not be in flight at all.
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
        let mut picked = ReceiveSelection::default();
        while let room @ 1.. = max - picked.given.len()
            && let Some(free) = line
                .next_group()
                .map(|free| free.take(room).collect::<Vec<_>>())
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

    /// Removes a message that is in flight by this handle, and keeps its receipt. `false` where the queue no longer has it.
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

    /// Hides a message that is in flight by this handle for so long from now on.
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

    /// Removes at most `limit` messages that were there for as long as the queue keeps them and are not in flight.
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

    /// Returns whether [`Self::expire`] would remove something.
    pub(super) fn has_expired(&self, now: u64) -> bool {
        QueueId::ALL.into_iter().any(|queue| {
            let first = self.lines[queue as usize].entries.first_key_value();
            // One whose visibility has ended is held by nobody, although nothing has looked since.
            let is_held = |entry: &MessageState| entry.is_hidden && entry.hidden_until > now;
            first.is_some_and(|(_, entry)| !is_held(entry) && self.is_over(queue, entry, now))
        })
    }

    /// Removes at most `limit` messages before this sequence, in flight or not, and keeps their receipts.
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

    /// Returns whether a queue may be purged now; that counts as done.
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

    /// Removes at most `limit` messages before this sequence that are not in flight, for them to be moved.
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

    /// Returns the size of all messages.
    pub(super) fn bytes(&self) -> u64 {
        self.lines.iter().map(|line| line.bytes).sum()
    }

    /// Returns the last sequence of a queue.
    pub(super) fn last(&self, queue: QueueId) -> Option<u64> {
        let last = self.lines[queue as usize].entries.last_key_value();
        last.map(|(sequence, _)| *sequence)
    }

    /// Tells what a queue looks like.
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
