//! Turns a batch of write operations into the entries of one commit.
//!
//! Each operation sees the effects of earlier operations in the batch.
//!
//! A deduplication id is remembered by a record of its own. The id for generation 0 is also the key of the claim, so an
//! accepted claim serves the same purpose, and an atomic acceptance writes no such record.

use hookgate_interfaces::queue::SendResult;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_interfaces::store::{Claim, ClaimState, ReopenRequest, Settlement, rules};
use hookgate_interfaces::{AcceptRequest, AcceptResult};
use hookgate_message::Message;
use hookgate_process::clock::Deadline;

use super::index::{IndexEntry, MessageIndex};
use super::processing::InFlightClaims;
use super::record::{
    MessageOwner, RecordError, append_message, claim_key, decode_claim, encode_claim, sent_record,
};
use super::storage::entry::MessageHeader;
use super::storage::frame::decode;
use super::storage::log::Log;
use super::storage::records::record::{RecordKey, RecordKind};
use super::{WriteOperation, WriteResult};

/// The state of a commit in progress.
pub(super) struct WriteBatch<'a, 'request> {
    pub(super) log: &'a mut Log,
    pub(super) processing: &'a InFlightClaims,
    /// The in-memory message index. It is updated before the commit, and is reloaded from the database if the commit
    /// fails.
    pub(super) index: &'a mut MessageIndex,
    /// The timestamp for all operations in the batch, in milliseconds since the Unix epoch.
    pub(super) now: u64,
    /// The deduplication window in milliseconds.
    pub(super) window: u64,
    /// The keys of the claims that this batch records as accepted.
    pub(super) accepted: Vec<&'request str>,
}

/// The result of looking up a claim, which is needed to replace it.
struct ClaimSlot {
    key: RecordKey,
    claim: Option<Claim>,
    keep_until: u64,
}

impl<'request> WriteBatch<'_, 'request> {
    /// Applies one operation and returns its result.
    pub(super) fn apply_operation(
        &mut self,
        operation: &'request WriteOperation,
    ) -> Result<WriteResult, RecordError> {
        match operation {
            WriteOperation::Accept(acceptance) => self.accept(acceptance),
            WriteOperation::Settle(settlement) => {
                self.settle(settlement).map(|()| WriteResult::Settled)
            }
            WriteOperation::Forget(key, request) => {
                self.forget(key, request).map(WriteResult::Forgotten)
            }
            WriteOperation::Send(message, lease) => self.send(message, lease),
            WriteOperation::ContinueAfter(sequence) => {
                self.log.counters.next = self.log.counters.next.max(sequence + 1);
                Ok(WriteResult::Opened)
            }
            WriteOperation::Open | WriteOperation::Maintain => Ok(WriteResult::Opened),
            WriteOperation::Consume(request) if request.is_move() && self.index.is_disk_full => {
                Ok(WriteResult::DiskFull)
            }
            WriteOperation::Consume(request) => self.consume(request).map(WriteResult::Consumed),
        }
    }

    fn accept(&mut self, acceptance: &'request AcceptRequest) -> Result<WriteResult, RecordError> {
        let claim_slot = self.find_claim(&acceptance.key)?;
        match self
            .processing
            .find(&acceptance.key, claim_slot.claim.clone(), self.now)
        {
            Some(found) if found.state == ClaimState::Accepted => {
                return Ok(WriteResult::Accepted(AcceptResult::Duplicate(Box::new(
                    found,
                ))));
            }
            Some(found) if acceptance.closes != Some(found.token) => {
                return Ok(WriteResult::Accepted(AcceptResult::Open(Box::new(found))));
            }
            _ if self.index.is_disk_full => return Ok(WriteResult::DiskFull),
            _ => {}
        }
        let id = &acceptance.message.deduplication_id;
        let is_first = *id == acceptance.key;
        if !self.was_recently_sent(id, claim_slot.claim.as_ref().filter(|_| is_first))? {
            if !is_first {
                self.record_sent_id(id, self.now);
            }
            self.enqueue(QueueId::Events, &acceptance.message, self.now);
        }
        self.store_claim(&acceptance.key, claim_slot, &acceptance.claim);
        Ok(WriteResult::Accepted(AcceptResult::New))
    }

    fn settle(&mut self, settlement: &'request Settlement) -> Result<(), RecordError> {
        let mut slot = self.find_claim(&settlement.key)?;
        let current_claim = self
            .processing
            .find(&settlement.key, slot.claim.take(), self.now);
        if rules::can_settle(current_claim.as_ref(), &settlement.claim, self.now) {
            self.store_claim(&settlement.key, slot, &settlement.claim);
        }
        Ok(())
    }

    fn forget(&mut self, key: &'request str, request: &ReopenRequest) -> Result<bool, RecordError> {
        let slot = self.find_claim(key)?;
        let Some(next) = rules::forget(slot.claim.as_ref(), request, self.now) else {
            return Ok(false);
        };
        // The accepted claim was the only record of when generation 0 was sent.
        let sent_at = slot.claim.as_ref().and_then(|claim| claim.accepted_at);
        if let Some(sent_at) = sent_at.filter(|_| request.generation == 0) {
            self.record_sent_id(key, sent_at);
        }
        self.store_claim(key, slot, &next);
        Ok(true)
    }

    /// Enqueues a message unless it is a duplicate. The lease is checked here because only the commit remains after
    /// this point.
    fn send(&mut self, message: &Message, lease: &Deadline) -> Result<WriteResult, RecordError> {
        if !lease.is_running() {
            return Ok(WriteResult::LeaseEnded);
        }
        let id = &message.deduplication_id;
        if self.was_recently_sent(id, self.find_claim(id)?.claim.as_ref())? {
            return Ok(WriteResult::Sent(SendResult::Deduplicated));
        }
        if self.index.is_disk_full {
            return Ok(WriteResult::DiskFull);
        }
        self.record_sent_id(id, self.now);
        self.enqueue(QueueId::Events, message, self.now);
        Ok(WriteResult::Sent(SendResult::New))
    }

    /// Returns whether a deduplication id was sent within the deduplication window. `first` is the claim whose key
    /// equals that id, if any.
    fn was_recently_sent(&self, id: &str, first: Option<&Claim>) -> Result<bool, RecordError> {
        let accepted =
            first.filter(|claim| claim.state == ClaimState::Accepted && claim.generation == 0);
        let accepted_at = accepted.and_then(|claim| claim.accepted_at);
        let sent_at = match self.log.get(&RecordKey::new(RecordKind::Sent, id))? {
            Some(record) => Some(decode(&record.bytes)?.0),
            None => None,
        };
        let is_inside = |sent_at: u64| self.now < sent_at + self.window;
        Ok(sent_at.is_some_and(is_inside) || accepted_at.is_some_and(is_inside))
    }

    fn record_sent_id(&mut self, id: &str, sent_at: u64) {
        let (key, value) = sent_record(id, sent_at, self.window);
        self.log.put(key, value);
    }

    fn find_claim(&self, key: &str) -> Result<ClaimSlot, RecordError> {
        let key = claim_key(key);
        let found = self.log.get(&key)?;
        Ok(ClaimSlot {
            key,
            claim: found.as_ref().map(decode_claim).transpose()?,
            keep_until: found.map_or(0, |found| found.keep_until),
        })
    }

    fn store_claim(&mut self, key: &'request str, slot: ClaimSlot, claim: &Claim) {
        let mut value = encode_claim(claim);
        value.keep_until = value.keep_until.max(slot.keep_until);
        self.log.put(slot.key, value);
        if claim.state == ClaimState::Accepted {
            self.accepted.push(key);
        }
    }

    /// Appends a message to a queue, and returns its sequence number.
    pub(super) fn enqueue(&mut self, queue: QueueId, message: &Message, sent_at: u64) -> u64 {
        let header = MessageHeader {
            sequence: self.log.counters.next,
            is_dead_letter: queue == QueueId::Dead,
            sent_at,
            retained_from: self.index.retention.reading(),
        };
        self.log.counters.next += 1;
        let location = append_message(self.log, header, message);
        self.index.add(
            queue,
            header.sequence,
            IndexEntry::new(header, &MessageOwner::from_message(message), location),
        );
        header.sequence
    }
}
