//! The file `IDENTITY`, with the queue's id and its record of the stores that it belongs to.
//!
//! Other processes can use the file while the database is open. Without the file, the id is derived from the database's
//! random salt, so a backup that an earlier release took still counts as the same queue.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::error::DatabaseOpenError;
use super::file::{Format, IDENTITY, LOG_DIRECTORY, MARKER_FILE};
use super::storage::checkpoint::Checkpoint;
use super::storage::frame::Seed;
use super::storage::layout::{replace_file, sync_directory};

/// The contents of the file, which is one frame of JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueIdentity {
    /// The queue's id.
    pub id: String,
    /// The parking store that was last used with the queue.
    pub parking: Option<RecordedParking>,
    /// The last sequence number when a shared parking store was first recorded. No copy without an id has a later event.
    pub adopted_sequence: Option<u64>,
    /// The id of the control store.
    pub control: Option<String>,
    /// The ids of the history and payload directories, by the names of their sections.
    pub directories: BTreeMap<String, String>,
    /// A sequence number that new messages must follow, as a worker in another process has found.
    pub used_sequence: u64,
}

/// The parking store that a queue was last used with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedParking {
    /// The parking store's id.
    pub id: String,
    /// The kind of store, with the name of its table or schema.
    pub location: String,
    /// The parking store's last known generation.
    pub generation: u64,
}

impl QueueIdentity {
    /// Returns `None` if `directory` has no database of the current format. A damaged file counts as missing.
    pub fn read(directory: &Path) -> Option<Self> {
        if Format::detect(directory).ok()? != Some(Format::Log) {
            return None;
        }
        Self::read_file_only(directory).or_else(|| {
            let salt = Checkpoint::read(&directory.join(LOG_DIRECTORY)).ok()?.salt;
            // The salt itself stays secret, so that no payload can imitate a frame.
            let hash = digest(&SHA256, &salt.to_be_bytes());
            Some(Self {
                id: HEXLOWER.encode(&hash.as_ref()[..16]),
                ..Self::default()
            })
        })
    }

    /// Reads only the file.
    pub fn read_file_only(directory: &Path) -> Option<Self> {
        let bytes = fs::read(directory.join(IDENTITY)).ok()?;
        serde_json::from_slice(Seed::default().parse(&bytes, 0)?).ok()
    }

    /// Returns whether the file exists, but cannot be used.
    pub fn is_damaged(directory: &Path) -> bool {
        directory.join(IDENTITY).exists() && Self::read_file_only(directory).is_none()
    }

    /// Changes the file durably. Does nothing if `directory` has no database. This function blocks.
    #[expect(clippy::missing_panics_doc, reason = "the record always serializes")]
    pub fn update(
        directory: &Path,
        change: impl FnOnce(&mut Self),
    ) -> Result<(), DatabaseOpenError> {
        // The lock is on the marker, because that file is not replaced.
        let marker = File::open(directory.join(MARKER_FILE));
        let _ = marker.as_ref().map(File::lock);
        let Some(mut identity) = Self::read(directory) else {
            return Ok(());
        };
        change(&mut identity);
        if Self::read_file_only(directory).as_ref() == Some(&identity) {
            return Ok(());
        }
        let mut bytes = Vec::new();
        Seed::default().append(&mut bytes, 0, |payload| {
            serde_json::to_writer(payload, &identity).expect("all keys are strings");
        });
        replace_file(&directory.join(IDENTITY), &bytes)?;
        Ok(sync_directory(directory)?)
    }
}
