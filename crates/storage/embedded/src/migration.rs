//! Copies a database of format 1 into a new log. The old database is only read.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use hookgate_interfaces::failpoint;
use redb::{
    Key, ReadOnlyTable, ReadTransaction, ReadableDatabase as _, ReadableTable as _,
    ReadableTableMetadata as _, TableDefinition, Value,
};

use super::error::DatabaseOpenError;
use super::format1::{self, MessageRow};
use super::progress::Progress;
use super::record::{Receipt, append_message, claim_key, encode_claim, sent_record};
use super::recovery::{self, RecoveredDatabase};
use super::storage::checkpoint::QueuedMessages;
use super::storage::entry::{Counters, LogEntry, MessageHeader, ReceiveState};
use super::storage::error::FileError;
use super::storage::layout::DiskSpace;
use super::storage::log::Log;
use super::storage::records::merge;
use super::storage::records::record::Record;

/// The size of a commit of messages, in bytes.
const COMMIT_SIZE: usize = 1 << 20;

/// The memory for records that are not in a file yet, in bytes.
pub(super) const RECORD_MEMORY_BYTES: usize = 16 << 20;

enum CopyError {
    Read(redb::Error),
    Write(FileError),
}

impl From<FileError> for CopyError {
    fn from(error: FileError) -> Self {
        Self::Write(error)
    }
}

fn read_error(error: impl Into<redb::Error>) -> CopyError {
    CopyError::Read(error.into())
}

/// Creates a durable database in `to` with the contents of `old`, which is the file at `from`, and reads it back.
/// `window` is the deduplication window in milliseconds.
pub(super) fn copy(
    (old, counters): &(redb::Database, Counters),
    from: &Path,
    to: &Path,
    window: u64,
) -> Result<RecoveredDatabase, DatabaseOpenError> {
    recovery::create(to)?;
    let (mut log, _) = RecoveredDatabase::read(to)?.resume()?;
    log.counters = *counters;
    let copy_result = old.begin_read().map_err(read_error).and_then(|old| {
        copy_records(&old, &mut log, window)?;
        copy_messages(&old, &mut log)
    });
    let expected = copy_result.map_err(|error| match error {
        CopyError::Read(error) => format1::open_error(from, error),
        CopyError::Write(error) => error.into(),
    })?;
    drop(log);
    let new_database = RecoveredDatabase::read(to)?;
    if new_database.queues.counts() != expected || new_database.end.counters.next != counters.next {
        return Err(FileError::damaged(to, "the copy does not have all messages").into());
    }
    Ok(new_database)
}

/// Calls `visit` with each row of a table, if it exists, and returns their number.
fn for_each_row<K: Key + 'static, V: Value + 'static>(
    old: &ReadTransaction,
    table: TableDefinition<'_, K, V>,
    task: &'static str,
    mut visit: impl FnMut(K::SelfType<'_>, V::SelfType<'_>) -> Result<(), CopyError>,
) -> Result<u64, CopyError> {
    let table: ReadOnlyTable<K, V> = match old.open_table(table) {
        Err(redb::TableError::TableDoesNotExist(_)) => return Ok(0),
        table => table.map_err(read_error)?,
    };
    let rows = table.len().map_err(read_error)?;
    let mut progress = Progress::new(task, rows);
    for row in table.iter().map_err(read_error)? {
        let (key, value) = row.map_err(read_error)?;
        visit(key.value(), value.value())?;
        progress.advance(1);
    }
    failpoint::here(failpoint::INSIDE_MIGRATION);
    Ok(rows)
}

/// Writes the claims and the sent ids directly to record files. The log must have no messages yet.
fn copy_records(old: &ReadTransaction, log: &mut Log, window: u64) -> Result<(), CopyError> {
    let mut insert = |record: Record| {
        log.database.records.insert([record]);
        if log.database.records.recent_bytes() >= RECORD_MEMORY_BYTES {
            save_records(log)?;
        }
        Ok(())
    };
    for_each_row(old, format1::CLAIMS, "migrating the claims", |key, json| {
        let claim =
            serde_json::from_slice(json).map_err(|error| read_error(io::Error::from(error)))?;
        insert((claim_key(key), encode_claim(&claim)))
    })?;
    for_each_row(
        old,
        format1::SENT_TIMES,
        "migrating the deduplication ids",
        |id, sent_at| insert(sent_record(id, sent_at, window)),
    )?;
    Ok(save_records(log)?)
}

pub(super) fn save_records(log: &mut Log) -> Result<(), FileError> {
    let pending_checkpoint = log.prepare_checkpoint(QueuedMessages::default(), |_| false);
    let database = &log.database;
    database.checkpoint(pending_checkpoint)?;
    // Merging bounds the number of open files. At time 0, it discards nothing.
    let available_bytes = DiskSpace::for_path(&database.layout.directory).free / 2;
    let merge_range = merge::choose_files_to_merge(&database.records.files(), 0, available_bytes);
    merge_range.map_or(Ok(()), |range| {
        database.merge(range, 0, &AtomicBool::new(false))
    })
}

/// Copies both queues, and returns the number of messages in each.
fn copy_messages(old: &ReadTransaction, log: &mut Log) -> Result<[u64; 2], CopyError> {
    let mut states = BTreeMap::new();
    for_each_row(
        old,
        format1::RECEIVE_STATES,
        "migrating the receipts",
        |sequence, row| {
            let (moved_at, receives, first_received, received, nonce, hidden_until) = row;
            states.insert(
                sequence,
                ReceiveState {
                    moved_at,
                    receives,
                    first_received,
                    received,
                    nonce,
                    hidden_until,
                },
            );
            Ok(())
        },
    )?;
    let mut copy_queue = |table, task, is_dead_letter| {
        for_each_row::<u64, &[u8]>(old, table, task, |sequence, row| {
            let MessageRow {
                sent_at,
                retained_from,
                message,
            } = MessageRow::decode(row).map_err(read_error)?;
            append_message(
                log,
                MessageHeader {
                    sequence,
                    is_dead_letter,
                    sent_at,
                    retained_from,
                },
                &message,
            );
            if let Some(state) = states.remove(&sequence) {
                log.append(LogEntry::Received(sequence, state));
            }
            Ok(commit_if_due(log)?)
        })
    };
    let counts = [
        copy_queue(format1::MESSAGES, "migrating the messages", false)?,
        copy_queue(format1::DEAD_LETTERS, "migrating the dead letters", true)?,
    ];
    for (sequence, state) in states {
        log.put(
            Receipt::key(sequence),
            Receipt {
                nonce: state.nonce,
                until: state.hidden_until,
            }
            .to_value(),
        );
        commit_if_due(log)?;
    }
    log.commit()?;
    Ok(counts)
}

pub(super) fn commit_if_due(log: &mut Log) -> Result<(), FileError> {
    if log.uncommitted_bytes() >= COMMIT_SIZE {
        log.commit()?;
        log.begin()?;
    }
    Ok(())
}
