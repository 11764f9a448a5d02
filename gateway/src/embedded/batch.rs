//! Applies a batch of write operations in one transaction, and removes expired records.
//!
//! Each operation is evaluated inside the transaction, so it sees the effects of earlier operations in the batch.
//!
//! A deduplication id is remembered by a row in the `sent` table. The id for generation 0 is also the key of the claim
//! record, so an accepted claim serves the same purpose, and an atomic acceptance writes no `sent` row for it.

use std::sync::Arc;

use hookgate_plugin_host::crypto;
use hookgate_process::clock::Deadline;
use redb::ReadableTable;

use super::index::{MessageIndex, MessageState};
use super::processing::InFlightClaims;
use super::record::{EncodedMessage, RecordError, Tables, encode_claim};
use super::{WriteOperation, WriteResult};
use crate::backend::{AcceptRequest, AcceptResult};
use crate::queue::SendResult;
use crate::queue::consume::QueueId;
use crate::store::{Claim, ClaimState, ReopenRequest, Settlement, rules};

/// The maximum number of requests in one commit.
pub(super) const BATCH: usize = 256;

/// The maximum number of expired records that one commit removes from each table. This is more than a commit can add,
/// so expired records do not accumulate.
pub(super) const SWEEP: usize = 2 * BATCH;

/// The state of a write transaction in progress.
pub(super) struct WriteBatch<'a, 'tables> {
    pub(super) tables: &'a mut Tables<'tables>,
    pub(super) processing: &'a InFlightClaims,
    /// The in-memory message index. It is updated before the commit, and is reloaded from the database if the commit
    /// fails.
    pub(super) index: &'a mut MessageIndex,
    /// The timestamp for all operations in the batch, in milliseconds since the Unix epoch.
    pub(super) now: u64,
    /// The deduplication window in milliseconds.
    pub(super) window: u64,
    /// The sequence number of the next message.
    pub(super) next: u64,
    /// The keys of the claims that this batch records as accepted.
    pub(super) accepted: Vec<String>,
}

impl WriteBatch<'_, '_> {
    /// Applies one operation and returns its result.
    pub(super) fn ask(&mut self, ask: &WriteOperation) -> Result<WriteResult, RecordError> {
        match ask {
            WriteOperation::Accept(ask) => self.accept(&ask.0, &ask.1, &ask.2),
            WriteOperation::Settle(ask) => {
                self.settle(&ask.0, &ask.1).map(|()| WriteResult::Settled)
            }
            WriteOperation::Forget(key, asked) => {
                self.forget(key, asked).map(WriteResult::Forgotten)
            }
            WriteOperation::Send(id, message, lease) => self.send(id, message, lease),
            WriteOperation::Open | WriteOperation::Tidy => Ok(WriteResult::Opened),
            WriteOperation::Consume(asked) if asked.is_move() && self.index.is_disk_full => {
                Ok(WriteResult::DiskFull)
            }
            WriteOperation::Consume(asked) => self.consume(asked).map(WriteResult::Consumed),
        }
    }

    fn accept(
        &mut self,
        acceptance: &AcceptRequest,
        claim: &[u8],
        message: &EncodedMessage,
    ) -> Result<WriteResult, RecordError> {
        let recorded = self.tables.claim(&acceptance.key)?;
        let found = self
            .processing
            .find(&acceptance.key, recorded.clone(), self.now);
        match found {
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
        if self.is_remembered(id, recorded.filter(|_| is_first).as_ref())? {
            self.record(&acceptance.key, &acceptance.claim, claim, None)?;
        } else {
            if !is_first {
                self.tables.remember(id, self.now, self.next)?;
            }
            self.record(&acceptance.key, &acceptance.claim, claim, Some(self.next))?;
            self.hold(message)?;
        }
        Ok(WriteResult::Accepted(AcceptResult::New))
    }

    fn settle(&mut self, settlement: &Settlement, claim: &[u8]) -> Result<(), RecordError> {
        let recorded = self.tables.claim(&settlement.key)?;
        let found = self.processing.find(&settlement.key, recorded, self.now);
        if rules::settles(found.as_ref(), &settlement.claim, self.now) {
            self.record(&settlement.key, &settlement.claim, claim, None)?;
        }
        Ok(())
    }

    fn forget(&mut self, key: &str, asked: &ReopenRequest) -> Result<bool, RecordError> {
        let recorded = self.tables.claim(key)?;
        let Some(next) = rules::forget(recorded.as_ref(), asked, self.now) else {
            return Ok(false);
        };
        // The accepted claim was the only record of when generation 0 was sent. Copy that time to the `sent` table
        // before the claim is overwritten.
        let sent_at = recorded.and_then(|claim| claim.accepted_at);
        if let Some(sent_at) = sent_at.filter(|_| asked.generation == 0) {
            self.tables.remember(key, sent_at, number_of(key))?;
        }
        self.record(key, &next, &encode_claim(&next)?, None)?;
        Ok(true)
    }

    /// Enqueues a message unless it is a duplicate. The lease is checked here because only the commit remains after
    /// this point.
    fn send(
        &mut self,
        id: &str,
        message: &EncodedMessage,
        lease: &Deadline,
    ) -> Result<WriteResult, RecordError> {
        if !lease.is_running() {
            return Ok(WriteResult::LeaseEnded);
        }
        let recorded = self.tables.claim(id)?;
        if self.is_remembered(id, recorded.as_ref())? {
            return Ok(WriteResult::Sent(SendResult::Deduplicated));
        }
        if self.index.is_disk_full {
            return Ok(WriteResult::DiskFull);
        }
        self.tables.remember(id, self.now, self.next)?;
        self.hold(message)?;
        Ok(WriteResult::Sent(SendResult::New))
    }

    /// Returns whether a deduplication id was sent within the deduplication window. `first` is the claim whose key
    /// equals that id, if any.
    fn is_remembered(&self, id: &str, first: Option<&Claim>) -> Result<bool, RecordError> {
        let accepted =
            first.filter(|claim| claim.state == ClaimState::Accepted && claim.generation == 0);
        let accepted_at = accepted.and_then(|claim| claim.accepted_at);
        let sent_at = self.tables.sent.get(id)?.map(|sent_at| sent_at.value());
        let is_inside = |sent_at: u64| self.now < sent_at + self.window;
        Ok(sent_at.is_some_and(is_inside) || accepted_at.is_some_and(is_inside))
    }

    /// Writes a claim and its entry in the expiry index. `number` distinguishes claims that expire in the same second,
    /// and is the sequence number of the claim's message if this operation stores one.
    fn record(
        &mut self,
        key: &str,
        claim: &Claim,
        record: &[u8],
        number: Option<u64>,
    ) -> Result<(), RecordError> {
        self.tables.claims.insert(key, record)?;
        let number = number.unwrap_or_else(|| number_of(key));
        self.tables.expiry.insert((claim.expires_at, number), key)?;
        if claim.state == ClaimState::Accepted {
            self.accepted.push(key.to_owned());
        }
        Ok(())
    }

    fn hold(&mut self, message: &EncodedMessage) -> Result<(), RecordError> {
        let retained_from = self.index.retention.reading();
        let record = message.record(self.next, self.now, retained_from);
        self.tables.messages.insert(self.next, record.as_slice())?;
        let entry = MessageState {
            group: Arc::clone(&message.group),
            tenant: message.tenant,
            bytes: record.len() as u64,
            since: self.now,
            retained_from,
            ..MessageState::default()
        };
        self.index.add(QueueId::Events, self.next, entry, self.now);
        self.next += 1;
        Ok(())
    }

    /// Removes a limited number of expired records, and returns whether more may remain. This only keeps the file
    /// small; the claim and deduplication rules check expiry themselves.
    pub(super) fn sweep(&mut self) -> Result<bool, RecordError> {
        let ends = (self.now / 1000, u64::MAX);
        let expired = Tables::due(&self.tables.expiry, ends, SWEEP)?;
        let mut any_left = expired.len() == SWEEP;
        for (at, key) in expired {
            self.tables.expiry.remove(at)?;
            // Check the claim itself, because a later generation with a later expiry may be stored under the same key.
            let claim = self.tables.claim(&key)?;
            if claim.is_some_and(|claim| claim.is_expired(self.now)) {
                self.tables.claims.remove(key.as_str())?;
            }
        }
        let ends = (self.now.saturating_sub(self.window), u64::MAX);
        let forgotten = Tables::due(&self.tables.sent_order, ends, SWEEP)?;
        any_left |= forgotten.len() == SWEEP;
        for (at, id) in forgotten {
            self.tables.sent_order.remove(at)?;
            let sent_at = self.tables.sent.get(id.as_str())?.map(|sent| sent.value());
            if sent_at.is_some_and(|sent_at| sent_at <= ends.0) {
                self.tables.sent.remove(id.as_str())?;
            }
        }
        for queue in QueueId::ALL {
            any_left |= self.expire(queue, SWEEP)? == SWEEP;
        }
        Ok(self.sweep_receipts()? || any_left)
    }
}

/// Derives a number from a key, for index entries that have no message sequence number. The top bit is set so that the
/// number cannot collide with a sequence number.
fn number_of(key: &str) -> u64 {
    let digest = crypto::sha256(key.as_bytes());
    let first = digest.first_chunk().copied().unwrap_or_default();
    u64::from_be_bytes(first) | 1 << 63
}
