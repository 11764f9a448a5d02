//! A record: a value with a key and a time after which it may be discarded.

use std::io;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::storage::frame::{decode, encode};

/// The kind of data in a record. Variants are stored by their position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RecordKind {
    /// A claim, by claim key.
    Claim,
    /// When a deduplication id was sent. An id that an accepted claim already records needs none.
    Sent,
    /// The receipt of a deleted message, by sequence number, with which a repeated delete is recognized.
    Receipt,
}

/// The key of a record. Keys are ordered by their hash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordKey {
    pub(super) hash: u64,
    pub kind: RecordKind,
    pub name: Box<str>,
}

impl RecordKey {
    pub fn new(kind: RecordKind, name: &str) -> Self {
        Self {
            hash: SipHasher13::new().hash(name.as_bytes()),
            kind,
            name: name.into(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordValue {
    /// When the record may be discarded, in seconds since the Unix epoch. It must not be earlier than that of the record
    /// which this one replaces, or that record could reappear. Reads can still find the record after this time.
    pub keep_until: u64,
    pub bytes: Vec<u8>,
}

pub type Record = (RecordKey, RecordValue);

/// A record that borrows from its encoding.
#[derive(Deserialize)]
pub struct EncodedRecord<'a> {
    kind: RecordKind,
    name: &'a str,
    keep_until: u64,
    bytes: &'a [u8],
}

impl<'a> EncodedRecord<'a> {
    pub fn write(key: &RecordKey, value: &RecordValue, to: &mut Vec<u8>) {
        encode(
            &(key.kind, &*key.name, value.keep_until, value.bytes.len()),
            to,
        );
        to.extend_from_slice(&value.bytes);
    }

    /// Takes a record from the front of `bytes`.
    pub fn take(bytes: &mut &'a [u8]) -> io::Result<Self> {
        let (record, rest) = decode(bytes)?;
        *bytes = rest;
        Ok(record)
    }

    pub fn has_key(&self, key: &RecordKey) -> bool {
        self.kind == key.kind && *self.name == *key.name
    }

    pub fn value(&self) -> RecordValue {
        RecordValue {
            keep_until: self.keep_until,
            bytes: self.bytes.to_vec(),
        }
    }

    pub fn to_record(&self) -> Record {
        (RecordKey::new(self.kind, self.name), self.value())
    }
}
