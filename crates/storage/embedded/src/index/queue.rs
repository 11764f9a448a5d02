//! The in-memory index of one queue: its messages by sequence number and by group, their visibility deadlines, and
//! recent receive attempts.
//!
//! Each update takes logarithmic time, so receiving from a deep queue is about as fast as from a shallow one. No large
//! collection is a hash table, whose growth would pause the writer.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use hookgate_interfaces::queue::TenantId;
use hookgate_interfaces::queue::consume::{ATTEMPT_RETENTION, HandleError, ReceiptHandle};
use hookgate_process::clock::millis;

use super::map::SequenceMap;
use super::message::{GroupId, IndexEntry, MessageState};
use super::turns::ReadyGroups;
use crate::storage::entry::{Location, ReceiveState};

/// The sequence numbers and nonces that were returned to a receive request with an attempt id.
struct ReceiveAttempt {
    messages: Vec<(u64, u64)>,
    at: u64,
}

impl ReceiveAttempt {
    /// Returns whether the attempt can be repeated: it has not expired, and all of its messages are still in flight
    /// with the same handles.
    fn is_repeatable(&self, received: &BTreeMap<u64, ReceiveState>, now: u64) -> bool {
        let is_in_flight = |(sequence, nonce): &(u64, u64)| {
            received
                .get(sequence)
                .is_some_and(|state| state.hidden_until > 0 && state.nonce == *nonce)
        };
        now < self.at.saturating_add(millis(ATTEMPT_RETENTION))
            && self.messages.iter().all(is_in_flight)
    }
}

/// The index of one queue.
#[derive(Default)]
pub(super) struct QueueIndex {
    pub(super) entries: SequenceMap<IndexEntry>,
    /// The state of the messages that have been received or moved.
    pub(super) received: BTreeMap<u64, ReceiveState>,
    by_group: BTreeSet<(GroupId, u64)>,
    /// The number of groups that have messages.
    pub(super) group_count: usize,
    /// The first message of each group, unless it is in flight.
    pub(super) ready: ReadyGroups,
    /// The number of messages of each tenant that has any.
    pub(super) depths: HashMap<TenantId, u64>,
    /// The total size of the messages of each tenant that has any, in bytes.
    pub(super) tenant_bytes: HashMap<TenantId, u64>,
    /// The visibility deadlines of the hidden messages, as (deadline, sequence number).
    pub(super) deadlines: BTreeSet<(u64, u64)>,
    /// The time at which the deadlines were last checked.
    checked_at: u64,
    attempts: BTreeMap<String, ReceiveAttempt>,
    pub(super) purged_at: Option<u64>,
    /// The first sequence number that counts toward the backpressure water marks. `exempt` is the number of messages
    /// before it.
    pub(super) counts_from: u64,
    pub(super) exempt: u64,
    /// The total size of the messages in each segment that has any, in bytes.
    pub(super) segment_bytes: BTreeMap<u32, u64>,
}

impl QueueIndex {
    /// Indexes messages that have not been received. This is several times faster than adding them one by one.
    pub(super) fn from_entries(entries: SequenceMap<IndexEntry>, counts_from: u64) -> Self {
        let mut line = Self {
            counts_from,
            ..Self::default()
        };
        let mut by_group = Vec::with_capacity(entries.count().try_into().unwrap_or(0));
        by_group.extend(
            entries
                .starting_at(0)
                .map(|(sequence, entry)| (entry.group, sequence)),
        );
        by_group.sort_unstable();
        let mut first_sequences: Vec<u64> = by_group
            .chunk_by(|a, b| a.0 == b.0)
            .map(|group| group[0].1)
            .collect();
        first_sequences.sort_unstable();
        line.group_count = first_sequences.len();
        let mut first_sequences = first_sequences.into_iter().peekable();
        for (sequence, entry) in entries.starting_at(0) {
            line.add_to_totals(sequence, entry);
            if first_sequences.next_if_eq(&sequence).is_some() {
                line.ready.insert(entry.tenant, sequence);
            }
        }
        drop(first_sequences);
        (line.entries, line.by_group) = (entries, by_group.into_iter().collect());
        line
    }

    fn add_to_totals(&mut self, sequence: u64, entry: &IndexEntry) {
        *self
            .segment_bytes
            .entry(entry.location.segment)
            .or_default() += u64::from(entry.location.length);
        *self.tenant_bytes.entry(entry.tenant).or_default() += u64::from(entry.location.length);
        if sequence < self.counts_from {
            self.exempt += 1;
        } else {
            *self.depths.entry(entry.tenant).or_default() += 1;
        }
    }

    fn subtract_from_totals(&mut self, sequence: u64, entry: &IndexEntry) {
        let Location {
            segment, length, ..
        } = entry.location;
        match self.segment_bytes.get_mut(&segment) {
            Some(bytes) if *bytes > length.into() => *bytes -= u64::from(length),
            _ => drop(self.segment_bytes.remove(&segment)),
        }
        match self.tenant_bytes.get_mut(&entry.tenant) {
            Some(bytes) if *bytes > length.into() => *bytes -= u64::from(length),
            _ => drop(self.tenant_bytes.remove(&entry.tenant)),
        }
        match self.depths.get_mut(&entry.tenant) {
            _ if sequence < self.counts_from => self.exempt -= 1,
            Some(depth @ 2..) => *depth -= 1,
            _ => drop(self.depths.remove(&entry.tenant)),
        }
    }

    fn group(&self, group: GroupId) -> impl Iterator<Item = u64> {
        let group_entries = self.by_group.range((group, 0)..);
        group_entries.map_while(move |(found, sequence)| (*found == group).then_some(*sequence))
    }

    pub(super) fn receive_state(&self, sequence: u64) -> ReceiveState {
        self.received.get(&sequence).copied().unwrap_or_default()
    }

    pub(super) fn get(&self, sequence: u64) -> Option<MessageState> {
        Some(MessageState {
            entry: *self.entries.get(sequence)?,
            receive: self.receive_state(sequence),
        })
    }

    /// Returns the messages whose sequence number is at least `first`, in order.
    pub(super) fn starting_at(&self, first: u64) -> impl Iterator<Item = (u64, MessageState)> {
        self.entries.starting_at(first).map(|(sequence, &entry)| {
            (
                sequence,
                MessageState {
                    entry,
                    receive: self.receive_state(sequence),
                },
            )
        })
    }

    /// Adds a message, whose sequence number must be the highest.
    pub(super) fn add(&mut self, sequence: u64, entry: IndexEntry) {
        if self.group(entry.group).next().is_none() {
            self.group_count += 1;
            self.ready.insert(entry.tenant, sequence);
        }
        self.by_group.insert((entry.group, sequence));
        self.add_to_totals(sequence, &entry);
        self.entries.insert(sequence, entry);
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<MessageState> {
        let entry = self.entries.remove(sequence)?;
        let receive = self.received.remove(&sequence).unwrap_or_default();
        self.subtract_from_totals(sequence, &entry);
        self.deadlines.remove(&(receive.hidden_until, sequence));
        self.ready.remove(entry.tenant, sequence);
        self.by_group.remove(&(entry.group, sequence));
        let first_in_group = self.group(entry.group).next();
        match first_in_group
            .and_then(|first_in_group| Some((first_in_group, self.get(first_in_group)?)))
        {
            None => self.group_count -= 1,
            Some((_, state)) if state.is_hidden() => {}
            Some((first_in_group, state)) => self.ready.insert(state.entry.tenant, first_in_group),
        }
        Some(MessageState { entry, receive })
    }

    /// Records that a message has been copied to `location`.
    pub(super) fn relocate(&mut self, sequence: u64, location: Location) {
        if let Some(mut entry) = self.entries.get(sequence).copied() {
            self.subtract_from_totals(sequence, &entry);
            entry.location = location;
            self.add_to_totals(sequence, &entry);
            self.entries.insert(sequence, entry);
        }
    }

    /// Applies `change` to a message's receive state, reindexes the message, and returns its new state.
    pub(super) fn update(
        &mut self,
        sequence: u64,
        now: u64,
        change: impl FnOnce(&mut ReceiveState),
    ) -> Option<MessageState> {
        let mut state = self.get(sequence)?;
        self.deadlines
            .remove(&(state.receive.hidden_until, sequence));
        change(&mut state.receive);
        if state.receive.hidden_until > now {
            self.deadlines
                .insert((state.receive.hidden_until, sequence));
            self.ready.remove(state.entry.tenant, sequence);
        } else {
            state.receive.hidden_until = 0;
            if self.group(state.entry.group).next() == Some(sequence) {
                self.ready.insert(state.entry.tenant, sequence);
            }
        }
        self.received.insert(sequence, state.receive);
        Some(state)
    }

    /// Makes messages visible again whose visibility timeout has expired. If the clock was set back, the other messages
    /// keep their remaining time. `now` must be read while the index is locked, because a stale time looks like such a step.
    pub(super) fn wake(&mut self, now: u64) {
        let clock_step_back = self.checked_at.saturating_sub(now);
        self.checked_at = now;
        if clock_step_back > 0 {
            for (_, sequence) in std::mem::take(&mut self.deadlines) {
                self.update(sequence, now, |state| state.rewind(clock_step_back));
            }
        }
        while let Some((until, sequence)) = self.deadlines.first().copied()
            && until <= now
        {
            self.deadlines.pop_first();
            self.update(sequence, now, |_| {});
        }
    }

    /// Returns up to `max` receivable messages of the group whose turn it is. These are the messages before the group's
    /// first in-flight message.
    pub(super) fn next_group(&mut self, max: usize, skipped: &[TenantId]) -> Option<Vec<u64>> {
        let first = if skipped.is_empty() {
            self.ready.take_turn()?
        } else {
            self.ready.first_except(skipped)?
        };
        let group = self.group(self.entries.get(first)?.group).take(max);
        Some(
            group
                .take_while(|sequence| self.receive_state(*sequence).hidden_until == 0)
                .collect(),
        )
    }

    /// Returns the in-flight message that `handle` refers to, or `None` if the message is no longer in the queue.
    pub(super) fn state_for_handle(
        &self,
        handle: ReceiptHandle,
    ) -> Result<Option<MessageState>, HandleError> {
        match self.get(handle.sequence) {
            Some(state) if !state.is_hidden() || state.receive.nonce != handle.nonce => {
                Err(HandleError::Expired)
            }
            found => Ok(found),
        }
    }

    /// Returns the messages that this attempt id received earlier, if the attempt can still be repeated.
    pub(super) fn repeat_attempt(&self, attempt: &str, now: u64) -> Option<Vec<u64>> {
        let attempt = self.attempts.get(attempt)?;
        let selected_sequences = attempt.messages.iter().map(|(sequence, _)| *sequence);
        attempt
            .is_repeatable(&self.received, now)
            .then(|| selected_sequences.collect())
    }

    /// Records the messages that were returned for an attempt id, unless there were none.
    pub(super) fn record_attempt(
        &mut self,
        attempt: &str,
        selected: &[(u64, MessageState)],
        now: u64,
    ) {
        if selected.is_empty() {
            return;
        }
        // Every repeatable attempt has a message in flight, so this cleanup removes at least half of the attempts.
        if self.attempts.len() > 2 * self.deadlines.len() {
            self.attempts
                .retain(|_, attempt| attempt.is_repeatable(&self.received, now));
        }
        let selected = selected
            .iter()
            .map(|(sequence, state)| (*sequence, state.receive.nonce))
            .collect();
        self.attempts.insert(
            attempt.to_owned(),
            ReceiveAttempt {
                messages: selected,
                at: now,
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receive_attempts_of_deleted_messages_do_not_accumulate() {
        let mut line = QueueIndex::default();
        for sequence in 0..1_000 {
            line.add(sequence, IndexEntry::default());
            let state = line.update(sequence, 0, |state| state.hidden_until = 1);
            line.record_attempt(&sequence.to_string(), &[(sequence, state.unwrap())], 0);
            if sequence > 0 {
                line.remove(sequence);
            }
        }
        assert!(line.attempts.len() < 10, "{}", line.attempts.len());
        assert_eq!(line.repeat_attempt("0", 0), Some(vec![0]));
    }
}
