//! Encodes claims and messages for the embedded database.
//!
//! The types here are part of the stored format, in which a field is identified by its position.

use std::io;

use bytes::Bytes;
use hookgate_interfaces::queue::{StoredMessage, TenantId};
use hookgate_interfaces::store::{Claim, ClaimState, ClaimToken, ceil_to_seconds};
use hookgate_message::{Message, Response};
use serde::{Deserialize, Serialize};

use super::storage::entry::{Location, LogEntry, MessageHeader};
use super::storage::error::{FileError, REPAIR_HINT, damage_error};
use super::storage::frame::{decode, encode};
use super::storage::log::Log;
use super::storage::records::record::{Record, RecordKey, RecordKind, RecordValue};

/// An error from the database, or a damaged record.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("a record is damaged: {0}{REPAIR_HINT}")]
    Damaged(#[from] io::Error),
}

/// A claim without its response, which follows it.
#[derive(Serialize, Deserialize)]
struct ClaimFields<'a> {
    version: u32,
    is_accepted: bool,
    token: ClaimToken,
    lease_until: u64,
    first_at: u64,
    accepted_at: Option<u64>,
    generation: u32,
    group: &'a str,
    queue: &'a str,
    body_sha256: &'a str,
    expires_at: u64,
}

pub(super) fn claim_key(key: &str) -> RecordKey {
    RecordKey::new(RecordKind::Claim, key)
}

pub(super) fn encode_claim(claim: &Claim) -> RecordValue {
    let fields = ClaimFields {
        version: claim.version,
        is_accepted: claim.state == ClaimState::Accepted,
        token: claim.token,
        lease_until: claim.lease_until,
        first_at: claim.first_at,
        accepted_at: claim.accepted_at,
        generation: claim.generation,
        group: &claim.group,
        queue: &claim.queue,
        body_sha256: &claim.body_sha256,
        expires_at: claim.expires_at,
    };
    let response = claim.response.as_ref();
    let body = response.map_or(&[][..], |response| &response.body);
    // The constant is the typical size of the other fields.
    let mut bytes = Vec::with_capacity(160 + claim.group.len() + body.len());
    encode(
        &(
            fields,
            response.map(|response| (response.status, &response.headers)),
        ),
        &mut bytes,
    );
    bytes.extend_from_slice(body);
    RecordValue {
        keep_until: claim.expires_at,
        bytes,
    }
}

pub(super) fn decode_claim(value: &RecordValue) -> io::Result<Claim> {
    let ((fields, response), body) = decode::<(ClaimFields<'_>, Option<_>)>(&value.bytes)?;
    Ok(Claim {
        version: fields.version,
        state: if fields.is_accepted {
            ClaimState::Accepted
        } else {
            ClaimState::Processing
        },
        token: fields.token,
        lease_until: fields.lease_until,
        first_at: fields.first_at,
        accepted_at: fields.accepted_at,
        generation: fields.generation,
        group: fields.group.to_owned(),
        queue: fields.queue.to_owned(),
        body_sha256: fields.body_sha256.to_owned(),
        response: response.map(|(status, headers)| Response {
            status,
            headers,
            body: Bytes::copy_from_slice(body),
        }),
        expires_at: fields.expires_at,
    })
}

/// Returns the record of when a deduplication id was sent. Both numbers are in milliseconds.
pub(super) fn sent_record(id: &str, sent_at: u64, window: u64) -> Record {
    (
        RecordKey::new(RecordKind::Sent, id),
        encode_value(&sent_at, sent_at.saturating_add(window)),
    )
}

fn encode_value(value: &impl Serialize, until_ms: u64) -> RecordValue {
    let mut bytes = Vec::with_capacity(16);
    encode(value, &mut bytes);
    RecordValue {
        keep_until: ceil_to_seconds(until_ms),
        bytes,
    }
}

/// The record of a message that was deleted while in flight, so that the delete can be repeated.
#[derive(Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) nonce: u64,
    /// When the receipt expires, in milliseconds since the Unix epoch.
    pub(super) until: u64,
}

impl Receipt {
    pub(super) fn key(sequence: u64) -> RecordKey {
        RecordKey::new(RecordKind::Receipt, &sequence.to_string())
    }

    pub(super) fn to_value(&self) -> RecordValue {
        encode_value(self, self.until)
    }
}

/// The beginning of a message's content, which is all that the index needs. The deduplication id, the attributes and the
/// body follow.
#[derive(Serialize, Deserialize)]
pub(super) struct MessageOwner<'a> {
    pub(super) tenant: &'a str,
    pub(super) group: &'a str,
}

impl<'a> MessageOwner<'a> {
    pub(super) fn from_message(message: &'a Message) -> Self {
        Self {
            tenant: TenantId::tenant_name_of(message),
            group: &message.group_id,
        }
    }
}

pub(super) fn append_message(log: &mut Log, header: MessageHeader, message: &Message) -> Location {
    log.append_with(LogEntry::Message(header), |payload| {
        encode(
            &(
                MessageOwner::from_message(message),
                &message.deduplication_id,
                &message.attributes,
            ),
            payload,
        );
        payload.extend_from_slice(&message.body);
    })
}

/// Decodes a message as one that has not been received. The body is not copied.
pub(super) fn decode_message(payload: &Bytes) -> io::Result<StoredMessage> {
    let (LogEntry::Message(header), content) = decode(payload)? else {
        return Err(damage_error("the entry is not a message"));
    };
    let ((owner, deduplication_id, attributes), body) =
        decode::<(MessageOwner<'_>, _, _)>(content)?;
    Ok(StoredMessage {
        sequence: header.sequence,
        sent_at: header.sent_at,
        receives: 0,
        visible_at: 0,
        message: Message {
            deduplication_id,
            group_id: owner.group.to_owned(),
            attributes,
            body: payload.slice_ref(body),
        },
    })
}
