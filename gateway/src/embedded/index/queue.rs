//! The in-memory index of one queue: its messages by sequence number and by group, their visibility deadlines, and
//! recent receive attempts.
//!
//! Each update takes logarithmic time, so receiving from a deep queue is about as fast as from a shallow one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use hookgate_process::clock::millis;

use super::turns::ReadyGroups;
use crate::queue::TenantId;
use crate::queue::consume::{ATTEMPT_KEPT, HandleError, ReceiptHandle};

/// The in-memory state of a message, which is kept separately from its stored record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MessageState {
    pub group: Arc<str>,
    pub tenant: TenantId,
    /// The size of the message's record, in bytes.
    pub bytes: u64,
    /// When the message entered this queue, in milliseconds since the Unix epoch.
    pub since: u64,
    /// The reading of the retention clock when the message entered this queue.
    pub retained_from: u64,
    pub receives: u32,
    /// When the message was first received, in milliseconds since the Unix epoch. `received` is the time of the latest
    /// receive.
    pub first_received: u64,
    pub received: u64,
    /// The nonce in the latest receipt handle. The message is hidden until that receive's visibility timeout expires.
    pub nonce: u64,
    pub hidden_until: u64,
    pub is_hidden: bool,
}

#[derive(Debug, Default)]
struct MessageGroup {
    tenant: TenantId,
    waiting: BTreeSet<u64>,
    in_flight: BTreeSet<u64>,
}

impl MessageGroup {
    /// Returns the messages that can be received, which are those before the group's first in-flight message.
    fn free(&self) -> impl Iterator<Item = u64> {
        let held = self.in_flight.first().copied().unwrap_or(u64::MAX);
        self.waiting.range(..held).copied()
    }

    fn with(&mut self, entry: &MessageState) -> &mut BTreeSet<u64> {
        match entry.is_hidden {
            true => &mut self.in_flight,
            false => &mut self.waiting,
        }
    }
}

/// The sequence numbers and nonces that were returned to a receive request with an attempt id.
struct ReceiveAttempt {
    given: Vec<(u64, u64)>,
    at: u64,
}

impl ReceiveAttempt {
    /// Returns whether the attempt can be repeated: it has not expired, and all of its messages are still in flight
    /// with the same handles.
    fn holds(&self, entries: &BTreeMap<u64, MessageState>, now: u64) -> bool {
        let is_held = |(sequence, nonce): &(u64, u64)| {
            let entry = entries.get(sequence);
            entry.is_some_and(|entry| entry.is_hidden && entry.nonce == *nonce)
        };
        now < self.at.saturating_add(millis(ATTEMPT_KEPT)) && self.given.iter().all(is_held)
    }
}

/// The index of one queue.
#[derive(Default)]
pub(super) struct QueueIndex {
    pub(super) entries: BTreeMap<u64, MessageState>,
    groups: HashMap<Arc<str>, MessageGroup>,
    pub(super) ready: ReadyGroups,
    /// The number of messages of each tenant that has any.
    pub(super) depths: HashMap<TenantId, u64>,
    /// The visibility deadlines of the hidden messages, as (deadline, sequence number).
    pub(super) deadlines: BTreeSet<(u64, u64)>,
    attempts: BTreeMap<String, ReceiveAttempt>,
    pub(super) purged_at: Option<u64>,
    /// The first sequence number that counts toward the backpressure water marks. `exempt` is the number of messages
    /// before it.
    pub(super) counts_from: u64,
    pub(super) exempt: u64,
    /// The total size of all message records, in bytes.
    pub(super) bytes: u64,
}

impl QueueIndex {
    fn regroup(&mut self, entry: &MessageState, change: impl FnOnce(&mut MessageGroup)) {
        let (name, tenant) = (&entry.group, entry.tenant);
        let group = self.groups.entry(Arc::clone(name));
        let group = group.or_insert_with(|| MessageGroup {
            tenant,
            ..MessageGroup::default()
        });
        let before = group.free().next();
        change(group);
        self.ready.update(group.tenant, before, group.free().next());
        if group.waiting.is_empty() && group.in_flight.is_empty() {
            self.groups.remove(name);
        }
    }

    pub(super) fn add(&mut self, sequence: u64, mut entry: MessageState, now: u64) {
        entry.is_hidden = entry.hidden_until > now;
        if entry.is_hidden {
            self.deadlines.insert((entry.hidden_until, sequence));
        }
        self.regroup(&entry, |group| {
            group.with(&entry).insert(sequence);
        });
        self.bytes += entry.bytes;
        match sequence < self.counts_from {
            true => self.exempt += 1,
            false => *self.depths.entry(entry.tenant).or_default() += 1,
        }
        self.entries.insert(sequence, entry);
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<MessageState> {
        let entry = self.entries.remove(&sequence)?;
        self.bytes -= entry.bytes;
        match self.depths.get_mut(&entry.tenant) {
            _ if sequence < self.counts_from => self.exempt -= 1,
            Some(depth @ 2..) => *depth -= 1,
            _ => drop(self.depths.remove(&entry.tenant)),
        }
        self.deadlines.remove(&(entry.hidden_until, sequence));
        self.regroup(&entry, |group| {
            group.with(&entry).remove(&sequence);
        });
        Some(entry)
    }

    /// Applies `change` to a message's visibility, reindexes the message, and returns its new state.
    pub(super) fn hide(
        &mut self,
        sequence: u64,
        now: u64,
        change: impl FnOnce(&mut MessageState),
    ) -> Option<MessageState> {
        let mut entry = self.remove(sequence)?;
        change(&mut entry);
        self.add(sequence, entry, now);
        self.entries.get(&sequence).cloned()
    }

    /// Makes messages visible again whose visibility timeout has expired.
    pub(super) fn wake(&mut self, now: u64) {
        while let Some((until, sequence)) = self.deadlines.first().copied()
            && until <= now
        {
            self.deadlines.pop_first();
            self.hide(sequence, now, |entry| entry.hidden_until = 0);
        }
    }

    /// Returns the receivable messages of the group whose turn it is.
    pub(super) fn next_group(&mut self) -> Option<impl Iterator<Item = u64>> {
        let first = self.ready.take_turn()?;
        Some(self.groups.get(&self.entries.get(&first)?.group)?.free())
    }

    /// Returns the number of groups that have messages.
    pub(super) fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Returns the in-flight message that `handle` refers to, or `None` if the message is no longer in the queue.
    pub(super) fn held(&self, handle: ReceiptHandle) -> Result<Option<&MessageState>, HandleError> {
        match self.entries.get(&handle.sequence) {
            None => Ok(None),
            Some(entry) if entry.is_hidden && entry.nonce == handle.nonce => Ok(Some(entry)),
            Some(_) => Err(HandleError::Expired),
        }
    }

    /// Returns the messages that this attempt id received earlier, if the attempt can still be repeated.
    pub(super) fn again(&self, attempt: &str, now: u64) -> Option<Vec<u64>> {
        let attempt = self.attempts.get(attempt)?;
        let given = attempt.given.iter().map(|(sequence, _)| *sequence);
        attempt.holds(&self.entries, now).then(|| given.collect())
    }

    /// Records the messages that were returned for an attempt id, unless there were none.
    pub(super) fn remember(&mut self, attempt: &str, given: &[(u64, MessageState)], now: u64) {
        if given.is_empty() {
            return;
        }
        // Every repeatable attempt has a message in flight, so this cleanup removes at least half of the attempts.
        if self.attempts.len() > 2 * self.deadlines.len() {
            self.attempts
                .retain(|_, attempt| attempt.holds(&self.entries, now));
        }
        let given = given
            .iter()
            .map(|(sequence, entry)| (*sequence, entry.nonce))
            .collect();
        self.attempts
            .insert(attempt.to_owned(), ReceiveAttempt { given, at: now });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_whose_messages_are_gone_do_not_pile_up() {
        let mut line = QueueIndex::default();
        let entry = MessageState {
            hidden_until: 1,
            ..MessageState::default()
        };
        for sequence in 0..1_000 {
            line.add(sequence, entry.clone(), 0);
            line.remember(&sequence.to_string(), &[(sequence, entry.clone())], 0);
            if sequence > 0 {
                line.remove(sequence);
            }
        }
        assert!(line.attempts.len() < 10, "{}", line.attempts.len());
        assert_eq!(line.again("0", 0), Some(vec![0]));
    }
}
