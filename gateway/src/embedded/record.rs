//! The tables of the embedded database, and the encoding of their records.
//!
//! There are few tables, and accepting an event writes to only one that is keyed by provider-chosen ids, because each
//! random key in a batch dirties another page. Messages are stored in sequence order, which is also their order within
//! each message group.

use std::sync::Arc;

use bytes::Bytes;
use redb::{
    Database, ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata, Table,
    TableDefinition, WriteTransaction,
};

use super::compaction::StoredBytes;
use crate::delivery::Message;
use crate::queue::StoredMessage;
use crate::queue::TenantId;
use crate::queue::consume::QueueId;
use crate::store::Claim;

/// Claim records as JSON, by claim key.
pub(crate) const CLAIMS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("claims");
/// Claim keys by (`expires_at` in seconds, a number that distinguishes claims with the same expiry).
pub(crate) const EXPIRY: TableDefinition<'_, (u64, u64), &str> = TableDefinition::new("expiry");
/// Messages by sequence number. A record consists of the length of the JSON header in 4 bytes, the header, and the
/// body.
pub(crate) const MESSAGES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("messages");
/// The messages of the dead-letter queue, in the same format as [`MESSAGES`].
pub(crate) const DEAD: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("dead-messages");
/// The receive state of the messages in both queues, by sequence number. See [`ReceiveRecord`].
pub(crate) const RECEIVED: TableDefinition<'_, u64, ReceiveRecord> =
    TableDefinition::new("received");
/// When each deduplication id was sent, in milliseconds since the Unix epoch. Ids that an accepted claim already
/// records need no row.
pub(crate) const SENT: TableDefinition<'_, &str, u64> = TableDefinition::new("sent");
/// The ids in [`SENT`] by (send time, message sequence number), for removing them in order of age.
pub(crate) const SENT_ORDER: TableDefinition<'_, (u64, u64), &str> =
    TableDefinition::new("sent-order");
/// Database-wide counters, by name.
pub(crate) const NUMBERS: TableDefinition<'_, &str, u64> = TableDefinition::new("numbers");

const NEXT_SEQUENCE: &str = "next-sequence";
const LIMITED_FROM: &str = "consumed-from";
const PEAK: &str = "peak-bytes";
const RETENTION_CLOCK: &str = "retention-clock";

/// The typical size of a claim record plus its entry in the `expiry` table, in bytes.
const CLAIM_BYTES: u64 = 512;

/// An error from the database, or a damaged record.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error(transparent)]
    Database(#[from] redb::Error),
    #[error("a record is damaged: {0}")]
    Json(#[from] serde_json::Error),
    #[error("a message is damaged: its record is shorter than the stored header length")]
    Short,
}

macro_rules! from_redb {
    ($($error:ty),*) => {$(
        impl From<$error> for RecordError {
            fn from(error: $error) -> Self {
                Self::Database(error.into())
            }
        }
    )*};
}
from_redb!(
    redb::TransactionError,
    redb::TableError,
    redb::StorageError,
    redb::CommitError,
    redb::CompactionError
);

/// The receive state of a message. Times are in milliseconds since the Unix epoch. The fields are:
///
/// 1. when the message entered its queue, or 0 to use the time in the message's record
/// 2. the receive count
/// 3. when the message was first received
/// 4. when the message was last received
/// 5. the nonce in the latest receipt handle
/// 6. when the visibility timeout expires
///
/// A message that has never been received or moved has no row. The row of a deleted message is kept for a while as a
/// receipt, so that a repeated delete can be recognized.
pub(super) type ReceiveRecord = (u64, u32, u64, u64, u64, u64);

/// An entry of a time-ordered table: its (time, number) key, and the claim key or deduplication id that it refers to.
pub(super) type ExpiryEntry = ((u64, u64), String);

/// The tables, open for writing.
pub(super) struct Tables<'a> {
    pub(super) claims: Table<'a, &'static str, &'static [u8]>,
    pub(super) expiry: Table<'a, (u64, u64), &'static str>,
    pub(super) messages: Table<'a, u64, &'static [u8]>,
    dead: Table<'a, u64, &'static [u8]>,
    pub(super) received: Table<'a, u64, ReceiveRecord>,
    pub(super) sent: Table<'a, &'static str, u64>,
    pub(super) sent_order: Table<'a, (u64, u64), &'static str>,
    numbers: Table<'a, &'static str, u64>,
}

impl<'a> Tables<'a> {
    /// Opens the tables, creating any that do not exist.
    pub(super) fn open(transaction: &'a WriteTransaction) -> Result<Self, RecordError> {
        Ok(Self {
            claims: transaction.open_table(CLAIMS)?,
            expiry: transaction.open_table(EXPIRY)?,
            messages: transaction.open_table(MESSAGES)?,
            dead: transaction.open_table(DEAD)?,
            received: transaction.open_table(RECEIVED)?,
            sent: transaction.open_table(SENT)?,
            sent_order: transaction.open_table(SENT_ORDER)?,
            numbers: transaction.open_table(NUMBERS)?,
        })
    }

    /// Returns the table of a queue's messages.
    pub(super) fn queue(&mut self, queue: QueueId) -> &mut Table<'a, u64, &'static [u8]> {
        match queue {
            QueueId::Events => &mut self.messages,
            QueueId::Dead => &mut self.dead,
        }
    }

    pub(super) fn claim(&self, key: &str) -> Result<Option<Claim>, RecordError> {
        let found = self.claims.get(key)?;
        found
            .map(|record| Ok(serde_json::from_slice(record.value())?))
            .transpose()
    }

    /// Records that a deduplication id was sent at `now`, in the message with sequence number `next`.
    pub(super) fn remember(&mut self, id: &str, now: u64, next: u64) -> Result<(), RecordError> {
        self.sent.insert(id, now)?;
        self.sent_order.insert((now, next), id)?;
        Ok(())
    }

    /// Returns up to `limit` entries of a time-ordered table whose keys are less than or equal to `ends`.
    pub(super) fn due(
        order: &Table<'a, (u64, u64), &'static str>,
        ends: (u64, u64),
        limit: usize,
    ) -> Result<Vec<ExpiryEntry>, RecordError> {
        let due = order.range(..=ends)?.take(limit).map(|entry| {
            let (at, key) = entry?;
            Ok((at.value(), key.value().to_owned()))
        });
        due.collect()
    }

    /// Records the sequence number of the first message that counts toward the backpressure water marks.
    pub(super) fn set_limited_from(&mut self, from: u64) -> Result<(), RecordError> {
        self.numbers.insert(LIMITED_FROM, from)?;
        Ok(())
    }

    /// Returns the current and peak size of the stored data. `messages` is the total size of the messages in bytes.
    pub(super) fn stored(&self, messages: u64) -> Result<StoredBytes, RecordError> {
        stored_in(&self.claims, &self.numbers, messages)
    }

    pub(super) fn set_peak(&mut self, bytes: u64) -> Result<(), RecordError> {
        self.numbers.insert(PEAK, bytes)?;
        Ok(())
    }

    pub(super) fn set_retention_clock(&mut self, reading: u64) -> Result<(), RecordError> {
        self.numbers.insert(RETENTION_CLOCK, reading)?;
        Ok(())
    }

    pub(super) fn set_next_sequence(&mut self, next: u64) -> Result<(), RecordError> {
        self.numbers.insert(NEXT_SEQUENCE, next)?;
        Ok(())
    }
}

/// Returns the current and peak size of the stored data as of the last commit. `messages` is the total size of the
/// messages in bytes.
pub(super) fn stored(database: &Database, messages: u64) -> Result<StoredBytes, RecordError> {
    let read = database.begin_read()?;
    stored_in(
        &read.open_table(CLAIMS)?,
        &read.open_table(NUMBERS)?,
        messages,
    )
}

fn stored_in(
    claims: &impl ReadableTableMetadata,
    numbers: &impl ReadableTable<&'static str, u64>,
    messages: u64,
) -> Result<StoredBytes, RecordError> {
    Ok(StoredBytes {
        now: messages + claims.len()? * CLAIM_BYTES,
        peak: numbers.get(PEAK)?.map_or(0, |peak| peak.value()),
    })
}

/// Runs `change` in a new write transaction and commits it.
pub(super) fn change(
    database: &Database,
    change: impl FnOnce(&mut Tables<'_>) -> Result<(), RecordError>,
) -> Result<(), RecordError> {
    let transaction = database.begin_write()?;
    change(&mut Tables::open(&transaction)?)?;
    Ok(transaction.commit()?)
}

/// Returns the definition of the table that holds a queue's messages.
pub(super) fn queue(queue: QueueId) -> TableDefinition<'static, u64, &'static [u8]> {
    match queue {
        QueueId::Events => MESSAGES,
        QueueId::Dead => DEAD,
    }
}

/// Returns the sequence number of the first message that counts toward the backpressure water marks, or `None` if the
/// limits have not taken effect yet.
pub(super) fn limited_from(transaction: &ReadTransaction) -> Result<Option<u64>, RecordError> {
    let numbers = transaction.open_table(NUMBERS)?;
    Ok(numbers.get(LIMITED_FROM)?.map(|from| from.value()))
}

/// Returns the saved reading of the retention clock, which is zero in a database of an earlier release.
pub(super) fn retention_clock(transaction: &ReadTransaction) -> Result<u64, RecordError> {
    let numbers = transaction.open_table(NUMBERS)?;
    Ok(numbers
        .get(RETENTION_CLOCK)?
        .map_or(0, |reading| reading.value()))
}

/// Returns the sequence number of the next message.
pub(super) fn next_sequence(database: &Database) -> Result<u64, RecordError> {
    let transaction = database.begin_read()?;
    let numbers = transaction.open_table(NUMBERS)?;
    Ok(numbers.get(NEXT_SEQUENCE)?.map_or(1, |next| next.value()))
}

pub(super) fn read_claim(database: &Database, key: &str) -> Result<Option<Claim>, RecordError> {
    let transaction = database.begin_read()?;
    let claims = transaction.open_table(CLAIMS)?;
    let found = claims.get(key)?;
    found
        .map(|record| Ok(serde_json::from_slice(record.value())?))
        .transpose()
}

/// Returns the number of rows in the `sent` and `sent-order` tables.
#[cfg(test)]
pub(super) fn remembered(database: &Database) -> Result<(u64, u64), RecordError> {
    let transaction = database.begin_read()?;
    let (ids, order) = (
        transaction.open_table(SENT)?,
        transaction.open_table(SENT_ORDER)?,
    );
    Ok((ids.len()?, order.len()?))
}

/// Serializes a claim for storage.
pub(super) fn encode_claim(claim: &Claim) -> Result<Vec<u8>, RecordError> {
    Ok(serde_json::to_vec(claim)?)
}

/// A message that is serialized except for its sequence number and send time, which the writer assigns later.
pub(super) struct EncodedMessage {
    json: Vec<u8>,
    body: Bytes,
    pub(super) group: Arc<str>,
    pub(super) tenant: TenantId,
}

impl EncodedMessage {
    pub(super) fn of(message: &Message) -> Result<Self, RecordError> {
        Ok(Self {
            json: serde_json::to_vec(message)?,
            body: message.body.clone(),
            group: message.group_id.as_str().into(),
            tenant: TenantId::of(message),
        })
    }

    /// Returns an upper bound on the disk space that storing the message needs. It allows for the record being rounded
    /// up to a power of two, and for the pages that writing its claim changes.
    pub(super) fn disk_space(&self) -> u64 {
        2 * (self.json.len() + self.body.len()) as u64 + (32 << 10)
    }

    /// Returns the record of a [`StoredMessage`] that was sent at `now` and has not been received yet.
    /// `retained_from` is the current reading of the retention clock.
    pub(super) fn record(&self, sequence: u64, now: u64, retained_from: u64) -> Vec<u8> {
        let front = format!(
            r#"{{"sequence":{sequence},"sent_at":{now},"receives":0,"visible_at":0,"retained_from":{retained_from},"message":"#
        );
        let head = front.len() + self.json.len() + 1;
        let mut record = Vec::with_capacity(4 + head + self.body.len());
        record.extend(u32::try_from(head).unwrap_or(u32::MAX).to_be_bytes());
        record.extend_from_slice(front.as_bytes());
        record.extend_from_slice(&self.json);
        record.push(b'}');
        record.extend_from_slice(&self.body);
        record
    }
}

/// The fields of a message record from which the index is built.
#[derive(serde::Deserialize)]
pub(super) struct MessageHead {
    pub(super) sent_at: u64,
    /// The reading of the retention clock when the message entered its queue. Releases up to 0.2.0 did not write it.
    #[serde(default)]
    pub(super) retained_from: u64,
    pub(super) message: Message,
}

/// Decodes a message record without its body.
pub(super) fn read_head(record: &[u8]) -> Result<MessageHead, RecordError> {
    let (length, rest) = record.split_first_chunk().ok_or(RecordError::Short)?;
    let length = u32::from_be_bytes(*length) as usize;
    let (head, _) = rest.split_at_checked(length).ok_or(RecordError::Short)?;
    Ok(serde_json::from_slice(head)?)
}

pub(super) fn decode_message(record: &[u8]) -> Result<StoredMessage, RecordError> {
    let (length, rest) = record.split_first_chunk().ok_or(RecordError::Short)?;
    let length = u32::from_be_bytes(*length) as usize;
    let (head, body) = rest.split_at_checked(length).ok_or(RecordError::Short)?;
    let mut held: StoredMessage = serde_json::from_slice(head)?;
    held.message.body = Bytes::copy_from_slice(body);
    Ok(held)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_read_as_it_was_written() {
        let message = Message {
            deduplication_id: "acme.gh.1".into(),
            group_id: "acme.gh".into(),
            attributes: vec![("ce-id".into(), "\"1\"".into())],
            body: Bytes::from_static(b"}\xff"),
        };
        let record = EncodedMessage::of(&message)
            .unwrap()
            .record(7, 1_700_000_000_000, 42);
        let held = StoredMessage {
            sequence: 7,
            sent_at: 1_700_000_000_000,
            receives: 0,
            visible_at: 0,
            message,
        };
        assert_eq!(decode_message(&record).unwrap(), held);
        assert_eq!(read_head(&record).unwrap().retained_from, 42);

        let head = serde_json::to_vec(&held).unwrap();
        let length = u32::try_from(head.len()).unwrap().to_be_bytes();
        let of_earlier_release = [length.as_slice(), head.as_slice()].concat();
        assert_eq!(read_head(&of_earlier_release).unwrap().retained_from, 0);
    }
}
