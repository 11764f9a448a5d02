//! Works out from a damaged log which messages are queued, and which of those are lost.
//!
//! A lost message leaves a gap in the sequence numbers, even if no byte of it is left. A lost removal repeats its message.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use hookgate_message::{Message, attribute};

use super::claims::LostMessages;
use super::scan::FilePart;
use crate::record::decode_message;
use crate::storage::checkpoint::LogState;
use crate::storage::entry::{Counters, Location, LogEntry, ReceiveState};
use crate::storage::frame::{HEADER_SIZE, decode};
use crate::storage::records::record::EncodedRecord;

#[derive(Default)]
pub(super) struct LogSurvey {
    pub counters: Counters,
    /// The queued messages, each with the place of an intact copy if there is one.
    pub queued: BTreeMap<u64, Option<Location>>,
    pub received: BTreeMap<u64, ReceiveState>,
    /// The segment and offset at which the checkpoint was taken, unless that is lost.
    checkpoint: Option<(u32, u64)>,
    /// The first sequence number after the checkpoint.
    pub first_recent: Option<u64>,
    /// The removals that wait for the end of their commit.
    removals: Vec<u64>,
    /// The unverified messages of damaged frames, without their bodies.
    remains: BTreeMap<u64, Message>,
    /// The names of the records that directly follow damage, by the message that precedes them.
    claims: BTreeMap<u64, Box<str>>,
    /// Such a name, until the next sequence number is known.
    pending_claim: Option<Box<str>>,
    follows_damage: bool,
    /// The sequence numbers that have been skipped since the last commit. An intact commit can skip some too.
    skipped: Vec<Range<u64>>,
    is_commit_damaged: bool,
    /// The start and end of each range that a damaged commit has skipped. A range can be huge.
    gaps: BTreeMap<u64, u64>,
    /// Whether damage may hide that a lost message was moved from the other queue.
    may_hide_move: bool,
}

impl LogSurvey {
    pub fn new(state: &LogState) -> Self {
        let sequences = state.messages.sequences.iter().flat_map(|&(number, bits)| {
            (0..64)
                .filter(move |bit| (bits >> bit) & 1 == 1)
                .map(move |bit| (64 * number + bit, None))
        });
        Self {
            counters: state.end.counters,
            queued: sequences.collect(),
            received: state.messages.received.iter().copied().collect(),
            checkpoint: Some((state.end.segment, state.end.offset)),
            first_recent: Some(state.end.counters.next),
            ..Self::default()
        }
    }

    pub fn is_after_checkpoint(&self, segment: u32, offset: u64) -> bool {
        Some((segment, offset)) >= self.checkpoint
    }

    /// Adds the next part of the log.
    pub fn add(&mut self, segment: u32, offset: u64, part: FilePart<'_>) -> io::Result<()> {
        let payload = match part {
            FilePart::Frame(payload) => payload,
            FilePart::Invalid(bytes) => {
                self.add_damage(bytes);
                return Ok(());
            }
        };
        let follows_damage = std::mem::take(&mut self.follows_damage) && offset > 0;
        self.is_commit_damaged |= follows_damage;
        let is_recent = self.is_after_checkpoint(segment, offset);
        let (entry, mut rest) = decode(payload)?;
        // A move ends with the removal of the original.
        self.may_hide_move |= follows_damage && is_recent && matches!(entry, LogEntry::Removed(_));
        match entry {
            LogEntry::Message(header) => {
                self.advance_to(header.sequence);
                self.counters.next = self.counters.next.max(header.sequence + 1);
                if is_recent || self.queued.contains_key(&header.sequence) {
                    let location = Location::new(segment, offset, HEADER_SIZE + payload.len());
                    self.queued.insert(header.sequence, Some(location));
                }
            }
            LogEntry::Commit(counters) => {
                self.advance_to(counters.next);
                if std::mem::take(&mut self.is_commit_damaged)
                    || counters.commit != self.counters.commit + 1
                {
                    self.expect_skipped();
                }
                self.skipped.clear();
                if is_recent {
                    self.counters = counters;
                }
                for sequence in self.removals.drain(..) {
                    remove_from_gaps(&mut self.gaps, sequence);
                    self.queued.remove(&sequence);
                    self.received.remove(&sequence);
                }
            }
            LogEntry::Record if follows_damage => {
                self.pending_claim = Some(EncodedRecord::take(&mut rest)?.to_record().0.name);
            }
            LogEntry::Received(sequence, state) if is_recent => {
                self.received.insert(sequence, state);
            }
            LogEntry::Removed(sequence) if is_recent => self.removals.push(sequence),
            LogEntry::Record | LogEntry::Received(..) | LogEntry::Removed(_) => {}
        }
        Ok(())
    }

    fn add_damage(&mut self, bytes: &[u8]) {
        self.follows_damage = true;
        if let Ok(mut stored) = decode_message(&Bytes::copy_from_slice(bytes)) {
            stored.message.body = Bytes::new();
            self.remains.insert(stored.sequence, stored.message);
            if self.checkpoint.is_none() {
                self.queued.entry(stored.sequence).or_default();
            }
        }
    }

    /// Notes that all messages before `next` have been added.
    fn advance_to(&mut self, next: u64) {
        self.claims
            .extend(self.pending_claim.take().map(|name| (next - 1, name)));
        // Without a checkpoint, a missing segment may be one that was deleted because it was empty.
        if self.checkpoint.is_some() && next > self.counters.next {
            self.skipped.push(self.counters.next..next);
        }
        self.counters.next = self.counters.next.max(next);
    }

    fn expect_skipped(&mut self) {
        self.gaps
            .extend(self.skipped.drain(..).map(|gap| (gap.start, gap.end)));
    }

    /// Leaves in the gaps only those messages of which nothing is known.
    fn narrow_gaps(&mut self) {
        self.expect_skipped();
        for &sequence in self.queued.keys() {
            remove_from_gaps(&mut self.gaps, sequence);
        }
        for &sequence in self
            .remains
            .keys()
            .chain(self.claims.keys())
            .chain(self.received.keys())
        {
            if remove_from_gaps(&mut self.gaps, sequence) {
                self.queued.insert(sequence, None);
            }
        }
    }

    /// Reports the lost messages, and returns what is known of them. `next` is the sequence number that the log is known
    /// to have reached.
    pub fn report_losses(&mut self, next: u64, report: &mut Vec<String>) -> LostMessages {
        self.narrow_gaps();
        let lost_messages = self
            .queued
            .iter()
            .filter(|(_, location)| location.is_none());
        let mut losses = LostMessages {
            names: self.gaps.keys().map(|&start| (start, Vec::new())).collect(),
            uncommitted_claim: self.pending_claim.take(),
            may_be_moved: self.may_hide_move,
        };
        let mut unnamed_ranges: Vec<_> = self
            .gaps
            .iter()
            .map(|(&start, &end)| (start, end - 1))
            .collect();
        for (sequence, _) in lost_messages {
            losses.may_be_moved |= self
                .received
                .get(sequence)
                .is_some_and(|state| state.moved_at > 0);
            let names = losses.names.entry(*sequence).or_default();
            names.extend(self.claims.remove(sequence));
            let Some(message) = self.remains.get(sequence) else {
                unnamed_ranges.push((*sequence, *sequence));
                continue;
            };
            names.push(message.deduplication_id.as_str().into());
            let [source, id] = [attribute::SOURCE, attribute::ID]
                .map(|name| message.attribute(name).unwrap_or("?"));
            report.push(format!(
                "lost message {sequence}, the event {}/{id}",
                source.trim_start_matches('/')
            ));
        }
        unnamed_ranges.sort_unstable();
        let consecutive_ranges = unnamed_ranges
            .chunk_by(|before, after| before.1 + 1 == after.0)
            .map(|run| (run[0].0, run[run.len() - 1].1));
        for (first, last) in consecutive_ranges
            .chain((next > self.counters.next).then(|| (self.counters.next, next - 1)))
        {
            report.push(if first == last {
                format!("lost message {first}, whose id cannot be read")
            } else {
                format!("lost messages {first} to {last}, whose ids cannot be read")
            });
        }
        self.counters.next = self.counters.next.max(next);
        losses
    }
}

/// Splits the gap that contains `sequence`, and returns whether there is one.
fn remove_from_gaps(gaps: &mut BTreeMap<u64, u64>, sequence: u64) -> bool {
    let preceding_gap = gaps.range(..=sequence).next_back();
    let Some((&start, &end)) = preceding_gap.filter(|(_, end)| sequence < **end) else {
        return false;
    };
    gaps.remove(&start);
    let parts = [(start, sequence), (sequence + 1, end)];
    gaps.extend(parts.into_iter().filter(|(start, end)| start < end));
    true
}
