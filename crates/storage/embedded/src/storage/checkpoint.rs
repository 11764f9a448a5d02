//! The file `CHECKPOINT`, which lists the database's files and the state of the queues at one commit.
//!
//! Recovery replays only the log after that commit. The log before it is needed only for the contents of the listed
//! messages, so any older segment without such a message can be deleted.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::entry::{Counters, ReceiveState};
use super::error::FileError;
use super::frame::{Seed, decode, encode, invalid_frame_error};

/// The name of the checkpoint file.
pub const CHECKPOINT: &str = "CHECKPOINT";

/// The end of a commit in the log.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct LogEnd {
    pub segment: u32,
    pub offset: u64,
    pub counters: Counters,
}

/// The messages of both queues.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct QueuedMessages {
    /// The sequence numbers, as bitmaps: bit `n` of `(k, bits)` stands for `64 * k + n`. A `k` can occur twice.
    pub sequences: Vec<(u64, u64)>,
    pub received: Vec<(u64, ReceiveState)>,
}

/// The state of the log at one commit.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LogState {
    pub end: LogEnd,
    /// The size of each earlier segment that contains a queued message, by number.
    pub segments: BTreeMap<u32, u64>,
    pub messages: QueuedMessages,
}

#[derive(Debug, Default)]
pub struct Checkpoint {
    pub salt: u64,
    /// The number of the next record file.
    pub next_file: u32,
    /// The number and size of each record file, beginning with the oldest.
    pub files: Vec<(u32, u64)>,
    pub log: Arc<LogState>,
}

impl Checkpoint {
    pub fn read(directory: &Path) -> Result<Self, FileError> {
        let path = directory.join(CHECKPOINT);
        let read_checkpoint = || {
            let bytes = fs::read(&path)?;
            let payload = Seed::default()
                .parse(&bytes, 0)
                .ok_or_else(|| invalid_frame_error(0))?;
            let ((salt, next_file, files, log), _) = decode(payload)?;
            Ok(Self {
                salt,
                next_file,
                files,
                log: Arc::new(log),
            })
        };
        read_checkpoint().map_err(FileError::at(&path))
    }

    /// Returns the contents of the file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let fields = (self.salt, self.next_file, &self.files, &*self.log);
        Seed::default().append(&mut bytes, 0, |payload| encode(&fields, payload));
        bytes
    }
}
