//! Drops the claims of events that another store has lost, so that their providers can send them again.

use std::collections::BTreeSet;
use std::path::Path;

use super::error::DatabaseOpenError;
use super::file::LOG_DIRECTORY;
use super::lock::DirectoryLock;
use super::migration::commit_if_due;
use super::record::{claim_key, decode_claim, encode_claim, sent_record};
use super::recovery::RecoveredDatabase;
use super::storage::error::FileError;
use super::storage::log::Log;
use super::storage::records::record::{Record, RecordKind, RecordValue};

/// The events that were lost after they had left the queue.
#[derive(Debug, Default)]
pub struct LostEvents {
    /// The deduplication ids that could still be read. They may be damaged.
    pub ids: BTreeSet<String>,
    /// Whether any other event may be lost.
    pub has_others: bool,
}

impl LostEvents {
    /// Returns whether no event is lost.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty() && !self.has_others
    }

    /// Drops the claims that may belong to the events, and returns their number. The caller must have locked `directory`.
    /// Does nothing unless it has a database of the current format.
    pub fn drop_claims(&self, directory: &Path) -> Result<u64, FileError> {
        let directory = directory.join(LOG_DIRECTORY);
        if !directory.exists() {
            return Ok(0);
        }
        let (mut log, _) = RecoveredDatabase::read(&directory)?.resume()?;
        // Only the message of generation 0 has the name of its claim, and a damaged id names none.
        let mut drops_all = self.has_others;
        for id in &self.ids {
            drops_all |= log.get(&claim_key(id))?.is_none();
        }
        let mut count = 0;
        let mut records = log.database.records.scan();
        log.begin()?;
        while let Some(record) = records.read()? {
            if drops_all || self.ids.contains(&*record.0.name) {
                count += u64::from(expire(&mut log, record));
                commit_if_due(&mut log)?;
            }
        }
        log.commit().map(|()| count)
    }
}

/// Replaces a claim or a sent id with one that has expired. Returns whether it was a claim that had not expired this way before.
fn expire(log: &mut Log, (key, value): Record) -> bool {
    let expired = match key.kind {
        RecordKind::Claim => match decode_claim(&value) {
            Ok(mut claim) if claim.expires_at > 0 => {
                (claim.expires_at, claim.accepted_at) = (0, None);
                encode_claim(&claim)
            }
            _ => return false,
        },
        RecordKind::Sent => sent_record(&key.name, 0, 0).1,
        RecordKind::Receipt => return false,
    };
    let is_claim = key.kind == RecordKind::Claim;
    log.put(
        key,
        RecordValue {
            bytes: expired.bytes,
            ..value
        },
    );
    is_claim
}

/// Drops every claim of a database that no process has open, and returns their number.
pub fn drop_all(directory: &Path) -> Result<u64, DatabaseOpenError> {
    if !directory.exists() {
        return Ok(0);
    }
    let _lock = DirectoryLock::acquire(directory, false)?;
    let all_events = LostEvents {
        has_others: true,
        ..LostEvents::default()
    };
    Ok(all_events.drop_claims(directory)?)
}
