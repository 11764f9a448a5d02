//! Reads format 1 of the embedded database, which is a redb file, for the migration and for backups.

use std::io;
use std::path::Path;

use bytes::Bytes;
use hookgate_message::Message;
use redb::{Builder, Database, ReadableDatabase as _, TableDefinition};

use super::error::DatabaseOpenError;
use super::progress;
use super::sequence::SequenceFile;
use super::storage::entry::Counters;
use super::storage::error::{FileError, damage_error};

/// The name of the database file.
pub const DATABASE_FILE: &str = "hookgate.redb";

/// The size of the page cache, in bytes.
const CACHE_BYTES: usize = 32 << 20;

/// Claims as JSON, by claim key.
pub const CLAIMS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("claims");
/// An index of [`CLAIMS`] by expiry.
pub const EXPIRY: TableDefinition<'_, (u64, u64), &str> = TableDefinition::new("expiry");
/// Messages by sequence number: the length of the JSON header in 4 bytes, the header, and the body.
pub const MESSAGES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("messages");
/// The dead letters, in the same format as [`MESSAGES`]. Release 0.1.0 did not have this table or [`RECEIVE_STATES`].
pub const DEAD_LETTERS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("dead-messages");
/// The fields of a `ReceiveState`, in their order, by sequence number. The row of a deleted message is its receipt.
pub const RECEIVE_STATES: TableDefinition<'_, u64, (u64, u32, u64, u64, u64, u64)> =
    TableDefinition::new("received");
/// When each deduplication id was sent, in milliseconds since the Unix epoch.
pub const SENT_TIMES: TableDefinition<'_, &str, u64> = TableDefinition::new("sent");
/// An index of [`SENT_TIMES`] by time.
pub const SENT_ORDER: TableDefinition<'_, (u64, u64), &str> = TableDefinition::new("sent-order");
/// Database-wide counters, by name.
pub const COUNTERS: TableDefinition<'_, &str, u64> = TableDefinition::new("numbers");

/// Opens and locks the database in `directory`, and checks every page.
pub(super) fn open(directory: &Path) -> Result<(Database, Counters), DatabaseOpenError> {
    let path = directory.join(DATABASE_FILE);
    let open_database = || -> Result<_, redb::Error> {
        // Without the integrity check, damage inside a cleanly closed file would cause wrong results instead of an error.
        let database = Builder::new()
            .set_check_integrity_on_open(true)
            .set_cache_size(CACHE_BYTES)
            .open(&path)?;
        let numbers = match database.begin_read()?.open_table(COUNTERS) {
            // The gateway that created the file was killed before its first commit.
            Err(redb::TableError::TableDoesNotExist(_)) => {
                return Ok((database, Counters::default()));
            }
            numbers => numbers?,
        };
        let number = |name| {
            numbers
                .get(name)
                .map(|found| found.map(|found| found.value()))
        };
        let counters = Counters {
            commit: 0,
            next: number("next-sequence")?.unwrap_or(1),
            retention_clock: number("retention-clock")?.unwrap_or(0),
            limited_from: number("consumed-from")?,
        };
        Ok((database, counters))
    };
    let (database, counters) = progress::log_while("checking the database", open_database)
        .map_err(|error| open_error(&path, error))?;
    SequenceFile::open(directory, &path, counters)?;
    Ok((database, counters))
}

pub(super) fn open_error(path: &Path, error: redb::Error) -> DatabaseOpenError {
    match error {
        redb::Error::DatabaseAlreadyOpen | redb::Error::LockProtocolMismatch => {
            DatabaseOpenError::InUse {
                path: path.to_owned(),
            }
        }
        redb::Error::Io(reason) => FileError::at(path)(reason).into(),
        other => FileError::damaged(path, other.to_string()).into(),
    }
}

/// A row of [`MESSAGES`] or [`DEAD_LETTERS`].
#[derive(serde::Deserialize)]
pub(super) struct MessageRow {
    pub(super) sent_at: u64,
    /// The reading of the retention clock when the message entered its queue. Releases up to 0.2.0 did not write it.
    #[serde(default)]
    pub(super) retained_from: u64,
    pub(super) message: Message,
}

impl MessageRow {
    pub(super) fn decode(row: &[u8]) -> io::Result<Self> {
        let parts = row.split_first_chunk();
        let parts = parts
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
        let (head, body) =
            parts.ok_or_else(|| damage_error("a message is shorter than its header"))?;
        let mut row: Self = serde_json::from_slice(head)?;
        row.message.body = Bytes::copy_from_slice(body);
        Ok(row)
    }
}
