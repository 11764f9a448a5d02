//! One queue in memory: its messages by sequence and by group, the ends of their visibility, and recent receive attempts.
//!
//! Each change takes logarithmic time, so a deep queue is received from as fast as a shallow one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use hookgate_process::clock::millis;

use crate::queue::consume::{ATTEMPT_KEPT, HandleError, ReceiptHandle};

/// The state of a message, beside its record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MessageState {
    pub group: Arc<str>,
    /// The size of its record.
    pub bytes: u64,
    /// When it came into this queue, in ms since 1970.
    pub since: u64,
    pub receives: u32,
    /// When it was received first and last, in ms since 1970.
    pub first_received: u64,
    pub received: u64,
    /// Of the last receive; hidden where that has not ended.
    pub nonce: u64,
    pub hidden_until: u64,
    pub is_hidden: bool,
}

#[derive(Debug, Default)]
struct MessageGroup {
    waiting: BTreeSet<u64>,
    in_flight: BTreeSet<u64>,
}

impl MessageGroup {
    /// Returns the messages that may be given out: those before the first one in flight.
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

/// The sequences and nonces that a receive with an attempt id was given.
struct ReceiveAttempt {
    given: Vec<(u64, u64)>,
    at: u64,
}

impl ReceiveAttempt {
    /// Returns whether it is recent, and all its messages are still in flight by it.
    fn holds(&self, entries: &BTreeMap<u64, MessageState>, now: u64) -> bool {
        let is_held = |(sequence, nonce): &(u64, u64)| {
            let entry = entries.get(sequence);
            entry.is_some_and(|entry| entry.is_hidden && entry.nonce == *nonce)
        };
        now < self.at.saturating_add(millis(ATTEMPT_KEPT)) && self.given.iter().all(is_held)
    }
}

/// One queue.
#[derive(Default)]
pub(super) struct QueueIndex {
    pub(super) entries: BTreeMap<u64, MessageState>,
    groups: HashMap<Arc<str>, MessageGroup>,
    /// The first free message of each group that has one.
    ready: BTreeSet<u64>,
    /// The ends of visibility, each with its sequence.
    pub(super) deadlines: BTreeSet<(u64, u64)>,
    attempts: BTreeMap<String, ReceiveAttempt>,
    pub(super) purged_at: Option<u64>,
    /// The first sequence that counts against the water marks, and the number of messages before it.
    pub(super) counts_from: u64,
    pub(super) exempt: u64,
    /// The size of all records.
    pub(super) bytes: u64,
}

impl QueueIndex {
    fn regroup(&mut self, name: &Arc<str>, change: impl FnOnce(&mut MessageGroup)) {
        let group = self.groups.entry(Arc::clone(name)).or_default();
        if let Some(first) = group.free().next() {
            self.ready.remove(&first);
        }
        change(group);
        self.ready.extend(group.free().next());
        if group.waiting.is_empty() && group.in_flight.is_empty() {
            self.groups.remove(name);
        }
    }

    pub(super) fn add(&mut self, sequence: u64, mut entry: MessageState, now: u64) {
        entry.is_hidden = entry.hidden_until > now;
        if entry.is_hidden {
            self.deadlines.insert((entry.hidden_until, sequence));
        }
        self.regroup(&entry.group, |group| {
            group.with(&entry).insert(sequence);
        });
        self.bytes += entry.bytes;
        self.exempt += u64::from(sequence < self.counts_from);
        self.entries.insert(sequence, entry);
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<MessageState> {
        let entry = self.entries.remove(&sequence)?;
        self.bytes -= entry.bytes;
        self.exempt -= u64::from(sequence < self.counts_from);
        self.deadlines.remove(&(entry.hidden_until, sequence));
        self.regroup(&entry.group, |group| {
            group.with(&entry).remove(&sequence);
        });
        Some(entry)
    }

    /// Changes a message's visibility, and returns the message as it is then.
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

    /// Gives back what was hidden for long enough.
    pub(super) fn wake(&mut self, now: u64) {
        while let Some((until, sequence)) = self.deadlines.first().copied()
            && until <= now
        {
            self.deadlines.pop_first();
            self.hide(sequence, now, |entry| entry.hidden_until = 0);
        }
    }

    /// Returns the free messages of the group that has the oldest one, or `None` if no message is free.
    pub(super) fn next_group(&self) -> Option<impl Iterator<Item = u64>> {
        let first = self.entries.get(self.ready.first()?)?;
        Some(self.groups.get(&first.group)?.free())
    }

    /// Returns the message that is in flight by this handle, or `None` if the queue no longer has it.
    pub(super) fn held(&self, handle: ReceiptHandle) -> Result<Option<&MessageState>, HandleError> {
        match self.entries.get(&handle.sequence) {
            None => Ok(None),
            Some(entry) if entry.is_hidden && entry.nonce == handle.nonce => Ok(Some(entry)),
            Some(_) => Err(HandleError::Expired),
        }
    }

    /// Returns what an attempt was given before, where nothing of it has changed since.
    pub(super) fn again(&self, attempt: &str, now: u64) -> Option<Vec<u64>> {
        let attempt = self.attempts.get(attempt)?;
        let given = attempt.given.iter().map(|(sequence, _)| *sequence);
        attempt.holds(&self.entries, now).then(|| given.collect())
    }

    /// Remembers what an attempt was given, unless that is nothing.
    pub(super) fn remember(&mut self, attempt: &str, given: &[(u64, MessageState)], now: u64) {
        if given.is_empty() {
            return;
        }
        // Each attempt that holds has a message in flight, so this removes at least half of them.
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
