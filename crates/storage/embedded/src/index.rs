//! The in-memory index of the embedded queues. It tracks which messages exist, which are hidden, and which message
//! group is delivered next. It is rebuilt whenever the database is opened.
//!
//! Only the writer thread changes the indexed state, within the transaction that makes the same change durable. After a
//! failed commit, the index contains uncommitted changes until the database is reopened, but no result of the failed
//! batch has been returned to a caller.
//!
//! While a message is in flight, no later message of its group is delivered.

mod map;
mod message;
mod queue;
mod turns;

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Duration;

use hookgate_interfaces::queue::consume::{
    HandleError, MAX_VISIBILITY_TIMEOUT, QueueId, QueuePolicy, QueueState, ReceiptHandle,
};
use hookgate_interfaces::queue::{LimitsStatus, QueueDepth, TenantId};
use hookgate_process::clock::millis;
use map::SequenceMap;
pub(super) use map::split;
pub(super) use message::{IndexEntry, MessageState};
use queue::QueueIndex;

use super::retention::RetentionClock;
use super::storage::checkpoint::QueuedMessages;
use super::storage::entry::{Location, MessageHeader, ReceiveState};

/// The size of the dead letters after which a receive selects no more messages, because its commit must copy them.
const MAX_MOVED_BYTES: u64 = 4 << 20;

/// The number of messages of one group that a consumer with a capacity gets at most. They wait for each other, and would occupy
/// the capacity that other groups may soon need.
const MAX_MESSAGES_PER_GROUP: usize = 10;

/// The size at which a receive selects no further group once it has as many messages as one in SQS, because the consumer's
/// thread must read them all.
const MAX_SELECTED_BYTES: u64 = 1 << 20;

/// The messages of both queues as they are read from the files, before they are indexed.
#[derive(Default)]
pub(super) struct StoredQueues {
    entries: [SequenceMap<IndexEntry>; 2],
    pub(super) received: BTreeMap<u64, ReceiveState>,
}

impl StoredQueues {
    pub(super) fn insert(&mut self, header: MessageHeader, entry: IndexEntry) {
        self.entries[usize::from(header.is_dead_letter)].insert(header.sequence, entry);
    }

    pub(super) fn remove(&mut self, sequence: u64) {
        for entries in &mut self.entries {
            entries.remove(sequence);
        }
        self.received.remove(&sequence);
    }

    /// Returns the numbers of queued events and dead letters.
    pub(super) fn counts(&self) -> [u64; 2] {
        self.entries.each_ref().map(SequenceMap::count)
    }
}

/// The index of the event queue and the dead-letter queue.
pub(super) struct MessageIndex {
    lines: [QueueIndex; 2],
    policy: QueuePolicy,
    /// True once the limits have taken effect in this database, even if the current policy turns them off.
    has_begun_limits: bool,
    pub(super) retention: RetentionClock,
    /// True while the disk is full, in which case messages can be neither written nor moved.
    pub(super) is_disk_full: bool,
}

/// The messages that a receive selected, with their sequence numbers.
#[derive(Debug, Default)]
pub(super) struct ReceiveSelection {
    pub(super) messages: Vec<(u64, MessageState)>,
    /// Messages that have reached the maximum receive count and must be moved to the dead-letter queue.
    pub(super) dead: Vec<(u64, MessageState)>,
}

impl MessageIndex {
    pub(super) fn new(policy: QueuePolicy) -> Self {
        Self {
            lines: Default::default(),
            policy,
            has_begun_limits: false,
            retention: RetentionClock::default(),
            is_disk_full: false,
        }
    }

    /// Indexes stored messages. `limited_from` is the argument of [`Self::begin_limits`], if the limits have taken effect.
    pub(super) fn from_entries(
        policy: QueuePolicy,
        stored: StoredQueues,
        limited_from: Option<u64>,
        now: u64,
    ) -> Self {
        let [events, dead] = stored.entries;
        let mut index = Self {
            lines: [
                QueueIndex::from_entries(events, limited_from.unwrap_or(0)),
                QueueIndex::from_entries(dead, 0),
            ],
            has_begun_limits: limited_from.is_some(),
            ..Self::new(policy)
        };
        for (sequence, mut state) in stored.received {
            // A receive in the future shows that the clock was set back by at least the difference.
            state.rewind(state.received.saturating_sub(now));
            index.set_receive_state(sequence, state, now);
        }
        for line in &mut index.lines {
            line.wake(now);
        }
        index
    }

    fn queue_index_mut(&mut self, queue: QueueId) -> &mut QueueIndex {
        &mut self.lines[queue as usize]
    }

    /// Puts the limits into effect. The retention clock runs from its last update, and messages from sequence number
    /// `from` onward count toward the backpressure water marks.
    pub(super) fn begin_limits(&mut self, from: u64) {
        self.has_begun_limits = true;
        let line = self.queue_index_mut(QueueId::Events);
        line.counts_from = from;
        line.exempt = line.entries.count();
        line.depths.clear();
        for (_, entry) in line.entries.starting_at(from) {
            line.exempt -= 1;
            *line.depths.entry(entry.tenant).or_default() += 1;
        }
    }

    pub(super) fn limits_status(&self) -> LimitsStatus {
        match (self.policy.effective_retention(), self.has_begun_limits) {
            (None, _) => LimitsStatus::Off,
            (Some(_), false) => LimitsStatus::Pending,
            (Some(_), true) => LimitsStatus::On,
        }
    }

    /// Advances the retention clock to the given monotonic time, if the limits are in effect.
    pub(super) fn tick(&mut self, monotonic: Duration) {
        let is_running = self.limits_status() == LimitsStatus::On;
        self.retention.update(monotonic, is_running);
    }

    /// Returns whether a message has exceeded the queue's retention period. The period must also have passed on the wall
    /// clock, because consumers calculate the earliest deletion from `SentTimestamp`.
    fn is_expired(&self, queue: QueueId, state: &MessageState, now: u64) -> bool {
        let Some(retention_ms) = self.policy.expiry(queue).map(millis) else {
            return false;
        };
        self.limits_status() == LimitsStatus::On
            && state.entry.retained_from.saturating_add(retention_ms) <= self.retention.reading()
            && state.since().saturating_add(retention_ms) <= now
    }

    /// Adds a message to the end of a queue.
    pub(super) fn add(&mut self, queue: QueueId, sequence: u64, entry: IndexEntry) {
        self.queue_index_mut(queue).add(sequence, entry);
    }

    pub(super) fn set_receive_state(&mut self, sequence: u64, state: ReceiveState, now: u64) {
        for line in &mut self.lines {
            line.update(sequence, now, |current| *current = state);
        }
    }

    /// Returns whether a receive would find a message, ignoring retention. Also returns when the next visibility
    /// timeout expires, if any, in milliseconds since the Unix epoch.
    pub(super) fn is_ready(
        &mut self,
        queue: QueueId,
        attempt: Option<&str>,
        skipped: &[TenantId],
        now: u64,
    ) -> (bool, Option<u64>) {
        let line = self.queue_index_mut(queue);
        line.wake(now);
        let next_deadline = line.deadlines.first().map(|(until, _)| *until);
        let is_repeated =
            attempt.is_some_and(|attempt| line.repeat_attempt(attempt, now).is_some());
        (
            is_repeated || line.ready.first_except(skipped).is_some(),
            next_deadline,
        )
    }

    /// Selects up to `max` messages in order and hides them. All available messages of one group are taken before the
    /// next group is considered, but with a `capacity` no more than the group's share of it. Tenants take turns, one
    /// group each.
    pub(super) fn select_messages(
        &mut self,
        queue: QueueId,
        (max, capacity, skipped): (usize, Option<usize>, &[TenantId]),
        hide_ms: u64,
        attempt: Option<&str>,
        now: u64,
    ) -> ReceiveSelection {
        let max_receives = match queue {
            QueueId::Events if !self.is_disk_full => self.policy.max_receives,
            QueueId::Events | QueueId::Dead => u32::MAX,
        };
        let line = self.queue_index_mut(queue);
        line.wake(now);
        // Hide the messages for at least 1 ms, because otherwise they would never count as in flight.
        let hidden_until = now.saturating_add(hide_ms.max(1));
        if let Some(repeated) = attempt.and_then(|attempt| line.repeat_attempt(attempt, now)) {
            let selected = repeated.into_iter().filter_map(|sequence| {
                let entry =
                    line.update(sequence, now, |entry| entry.hidden_until = hidden_until)?;
                Some((sequence, entry))
            });
            let selected = selected.collect();
            return ReceiveSelection {
                messages: selected,
                dead: Vec::new(),
            };
        }
        let max_per_group = capacity.map_or(max, |capacity| {
            (capacity / line.group_count.max(1)).clamp(1, MAX_MESSAGES_PER_GROUP)
        });
        let mut selection = ReceiveSelection::default();
        let mut moved_bytes = 0;
        let mut selected_bytes = 0;
        while let available @ 1.. = max - selection.messages.len()
            && moved_bytes < MAX_MOVED_BYTES
            && (selected_bytes < MAX_SELECTED_BYTES
                || selection.messages.len() < MAX_MESSAGES_PER_GROUP)
            && let Some(free) = line.next_group(available.min(max_per_group), skipped)
        {
            let is_dead = |sequence: &&u64| line.receive_state(**sequence).receives >= max_receives;
            if let Some(&sequence) = free.iter().find(is_dead)
                && let Some(state) = line.remove(sequence)
            {
                moved_bytes += u64::from(state.entry.location.length);
                selection.dead.push((sequence, state));
                continue;
            }
            for sequence in free {
                let selected = line.update(sequence, now, |entry| {
                    entry.receives += 1;
                    entry.received = now;
                    entry.nonce = fastrand::u64(..);
                    entry.hidden_until = hidden_until;
                    if entry.first_received == 0 {
                        entry.first_received = now;
                    }
                });
                selected_bytes +=
                    selected.map_or(0, |state| u64::from(state.entry.location.length));
                selection
                    .messages
                    .extend(selected.map(|entry| (sequence, entry)));
            }
        }
        if let Some(attempt) = attempt {
            line.record_attempt(attempt, &selection.messages, now);
        }
        selection
    }

    /// Removes the in-flight message that `handle` refers to. Returns `None` if the message is no longer in the queue.
    pub(super) fn delete(
        &mut self,
        handle: ReceiptHandle,
        now: u64,
    ) -> Result<Option<MessageState>, HandleError> {
        let line = self.queue_index_mut(handle.queue);
        line.wake(now);
        line.state_for_handle(handle)?;
        Ok(line.remove(handle.sequence))
    }

    /// Sets the visibility timeout of the in-flight message that `handle` refers to, to `hide_ms` from now.
    pub(super) fn hide(
        &mut self,
        handle: ReceiptHandle,
        hide_ms: u64,
        now: u64,
    ) -> Result<MessageState, HandleError> {
        let line = self.queue_index_mut(handle.queue);
        line.wake(now);
        let entry = line.state_for_handle(handle)?.ok_or(HandleError::Expired)?;
        let until = now.saturating_add(hide_ms);
        if until
            > entry
                .receive
                .received
                .saturating_add(millis(MAX_VISIBILITY_TIMEOUT))
        {
            return Err(HandleError::TooLong);
        }
        let hidden = line.update(handle.sequence, now, |entry| entry.hidden_until = until);
        hidden.ok_or(HandleError::Expired)
    }

    /// Removes up to `limit` messages that have exceeded the retention period and are not in flight.
    pub(super) fn expire(&mut self, queue: QueueId, limit: usize, now: u64) -> Vec<u64> {
        self.queue_index_mut(queue).wake(now);
        let entries = self.lines[queue as usize].starting_at(0);
        let expired = entries.take_while(|(_, entry)| self.is_expired(queue, entry, now));
        let expired = expired.filter(|(_, entry)| !entry.is_hidden());
        let expired: Vec<u64> = expired.map(|(sequence, _)| sequence).take(limit).collect();
        for sequence in &expired {
            self.queue_index_mut(queue).remove(*sequence);
        }
        expired
    }

    /// Returns whether [`Self::expire`] would remove a message.
    pub(super) fn has_expired(&self, now: u64) -> bool {
        QueueId::ALL.into_iter().any(|queue| {
            let oldest_message = self.lines[queue as usize].starting_at(0).next();
            oldest_message.is_some_and(|(_, state)| {
                state.receive.hidden_until <= now && self.is_expired(queue, &state, now)
            })
        })
    }

    /// Returns the messages of a queue that have one of the given sequence numbers, in order.
    pub(super) fn range(
        &self,
        queue: QueueId,
        sequences: Range<u64>,
    ) -> impl Iterator<Item = (u64, MessageState)> {
        let messages = self.lines[queue as usize].starting_at(sequences.start);
        messages.take_while(move |(sequence, _)| *sequence < sequences.end)
    }

    /// Removes and returns up to `limit` messages with a sequence number below `before`, including in-flight messages.
    pub(super) fn purge(
        &mut self,
        queue: QueueId,
        before: u64,
        limit: usize,
    ) -> Vec<(u64, MessageState)> {
        let purged_messages: Vec<_> = self.range(queue, 0..before).take(limit).collect();
        for (sequence, _) in &purged_messages {
            self.queue_index_mut(queue).remove(*sequence);
        }
        purged_messages
    }

    /// Returns whether a queue may be purged now, which is allowed once per minute. If so, records the time of the
    /// purge.
    pub(super) fn may_purge(&mut self, queue: QueueId, now: u64) -> bool {
        const PURGE_COOLDOWN: Duration = Duration::from_mins(1);
        let line = self.queue_index_mut(queue);
        let is_cooling_down = |at: u64| now.abs_diff(at) < millis(PURGE_COOLDOWN);
        let is_allowed = !line.purged_at.is_some_and(is_cooling_down);
        if is_allowed {
            line.purged_at = Some(now);
        }
        is_allowed
    }

    /// Removes and returns up to `limit` messages that have a sequence number below `before` and are not in flight, so
    /// that the caller can move them to the other queue.
    pub(super) fn take_for_move(
        &mut self,
        queue: QueueId,
        before: u64,
        limit: usize,
        now: u64,
    ) -> Vec<(u64, MessageState)> {
        self.queue_index_mut(queue).wake(now);
        let visible_messages = self
            .range(queue, 0..before)
            .filter(|(_, state)| !state.is_hidden());
        let visible_messages: Vec<_> = visible_messages.take(limit).collect();
        for (sequence, _) in &visible_messages {
            self.queue_index_mut(queue).remove(*sequence);
        }
        visible_messages
    }

    pub(super) fn count(&self, queue: QueueId) -> u64 {
        self.lines[queue as usize].entries.count()
    }

    /// Returns the number of messages that have been received or moved.
    pub(super) fn received_count(&self) -> usize {
        self.lines.iter().map(|line| line.received.len()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lines.iter().all(|line| line.entries.count() == 0)
    }

    pub(super) fn earliest_sent_at(&self) -> Option<u64> {
        let entries = self
            .lines
            .iter()
            .flat_map(|line| line.entries.starting_at(0));
        entries.map(|(_, entry)| entry.sent_at).min()
    }

    /// Returns where a message of either queue is stored.
    pub(super) fn location(&self, sequence: u64) -> Option<Location> {
        self.lines
            .iter()
            .find_map(|line| Some(line.entries.get(sequence)?.location))
    }

    /// Records that a message of either queue has been copied to `location`.
    pub(super) fn relocate(&mut self, sequence: u64, location: Location) {
        for line in &mut self.lines {
            line.relocate(sequence, location);
        }
    }

    /// Returns the total size of the queued messages in a segment.
    pub(super) fn bytes_in(&self, segment: u32) -> u64 {
        self.lines
            .iter()
            .filter_map(|line| line.segment_bytes.get(&segment))
            .sum()
    }

    /// Returns what a checkpoint saves of the index.
    pub(super) fn queued_messages(&self) -> QueuedMessages {
        let received = self.lines.iter().flat_map(|line| &line.received);
        QueuedMessages {
            sequences: self
                .lines
                .iter()
                .flat_map(|line| line.entries.bitmaps())
                .collect(),
            received: received
                .map(|(sequence, state)| (*sequence, *state))
                .collect(),
        }
    }

    /// Returns the number of queued events of each tenant that has any.
    pub(super) fn depth_by_tenant(&self) -> Vec<(TenantId, u64)> {
        let depths = &self.lines[QueueId::Events as usize].depths;
        depths
            .iter()
            .map(|(tenant, depth)| (*tenant, *depth))
            .collect()
    }

    pub(super) fn bytes_by_tenant(&self) -> HashMap<TenantId, u64> {
        let mut totals = HashMap::new();
        for (tenant, bytes) in self.lines.iter().flat_map(|line| &line.tenant_bytes) {
            *totals.entry(*tenant).or_default() += bytes;
        }
        totals
    }

    /// Returns the highest sequence number in a queue.
    pub(super) fn last_sequence(&self, queue: QueueId) -> Option<u64> {
        self.lines[queue as usize].entries.last_key()
    }

    /// Returns the depth of a queue and the age of its oldest message.
    pub(super) fn state(&self, queue: QueueId, now: u64) -> QueueState {
        let line = &self.lines[queue as usize];
        let in_flight = line.deadlines.range((now + 1, 0)..).count() as u64;
        let oldest = line.starting_at(0).next();
        let oldest = oldest.map_or(0, |(_, entry)| now.saturating_sub(entry.since()));
        QueueState {
            depth: QueueDepth {
                visible: line.entries.count() - in_flight,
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
