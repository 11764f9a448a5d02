//! Selects the claims that a repair drops, so that a provider can send the lost events again.
//!
//! A claim does not name its message. If a lost message's id is unreadable, every claim that may belong to it is dropped.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::DamagedDatabase;
use super::scan::{FilePart, scan};
use crate::record::{decode_claim, decode_message};
use crate::storage::error::FileError;
use crate::storage::layout::DataFile;
use crate::storage::records::record::{Record, RecordKind};

type RecordNames = BTreeSet<Box<str>>;

pub(super) struct LostMessages {
    /// The unverified names of each message's claim. A range without names has one entry.
    pub names: BTreeMap<u64, Vec<Box<str>>>,
    /// A claim in a commit that has no end. It must not acknowledge the retry of an event that is not queued.
    pub uncommitted_claim: Option<Box<str>>,
    /// Whether a message may be from the other queue. It can then have any age, and the id of a removed message.
    pub may_be_moved: bool,
}

impl LostMessages {
    /// Returns the names of the records to omit.
    pub fn into_claims(
        self,
        database: &DamagedDatabase,
        report: &mut Vec<String>,
    ) -> Result<RecordNames, FileError> {
        let mut omitted_names = RecordNames::new();
        if let Some(&first) = self.names.keys().next() {
            let (claims, sent_ids) = self.possible_records(database, first)?;
            let is_identified = self
                .names
                .values()
                .all(|names| names.iter().any(|name| claims.contains(name)));
            if !is_identified {
                if !claims.is_empty() {
                    report.push(format!(
                        "dropped the claims that may belong to the lost messages ({}), so retries of their events count as new",
                        claims.len()
                    ));
                }
                omitted_names.extend(claims.into_iter().chain(sent_ids));
            }
        }
        omitted_names.extend(self.names.into_values().flatten());
        omitted_names.extend(self.uncommitted_claim);
        Ok(omitted_names)
    }

    /// Returns the claims and the deduplication ids that may belong to the lost messages, which begin at `first`.
    fn possible_records(
        &self,
        database: &DamagedDatabase,
        first: u64,
    ) -> Result<(RecordNames, RecordNames), FileError> {
        let mut intact_message_ids = RecordNames::new();
        for &segment in &database.segments {
            scan(&database.layout, DataFile::Segment(segment), |_, part| {
                if let FilePart::Frame(payload) = part
                    && let Ok(stored) = decode_message(&Bytes::copy_from_slice(payload))
                    && (!self.may_be_moved || database.survey.queued.contains_key(&stored.sequence))
                {
                    intact_message_ids.insert(stored.message.deduplication_id.into());
                }
                Ok(())
            })?;
        }
        let mut claims = RecordNames::new();
        let mut sent_ids = RecordNames::new();
        let mut visit = |(key, value): Record| -> Result<(), FileError> {
            let has_message = intact_message_ids.contains(&key.name);
            if key.kind == RecordKind::Claim {
                // Only the message of generation 0 has the name of its claim.
                let is_possible = decode_claim(&value).map_or(!has_message, |claim| {
                    claim.accepted_at.is_some() && (!has_message || claim.generation > 0)
                });
                claims.extend(is_possible.then_some(key.name));
            } else if key.kind == RecordKind::Sent && !has_message {
                sent_ids.insert(key.name);
            }
            Ok(())
        };
        // A claim is never written before its message. Its time proves nothing, because the event may have been spilled.
        let is_recent = database
            .survey
            .first_recent
            .is_some_and(|recent| first >= recent);
        if is_recent && !self.may_be_moved {
            database.logged_records(true, &mut visit)?;
        } else {
            database.visit_records(&mut Vec::new(), visit)?;
        }
        Ok((claims, sent_ids))
    }
}
