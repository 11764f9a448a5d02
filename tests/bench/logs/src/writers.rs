//! The compared logs. None of them compresses messages.
//!
//! Two libraries can overwrite files whose messages have been consumed, which makes a sync cheaper. They are measured
//! both with and without such files.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use crate::Result;
use crate::embedded::storage::database::Database;
use crate::embedded::storage::entry::{LogEntry, MessageHeader};
use crate::embedded::storage::layout::{DataFile, Layout};
use crate::embedded::storage::log::Log;
use crate::embedded::storage::records::Records;

/// Bytes that start with a big-endian sequence number. raft-engine takes this type without a conversion.
pub type Message = protobuf::well_known_types::BytesValue;

pub const SEQUENCE_BYTES: usize = size_of::<u64>();

/// The size of Hookgate's segments, which the two write-ahead logs get too.
const FILE_BYTES: u32 = 8 << 20;

/// Appends a batch, and returns when it is durable.
type Writer = Box<dyn FnMut(&[Message]) -> Result<()>>;

/// Creates a log in an empty directory.
pub type OpenWriter = fn(&Path) -> Result<Writer>;

pub const WRITERS: [(&str, OpenWriter); 7] = [
    ("Hookgate", hookgate),
    ("raft-engine", |at| raft_engine(at, false)),
    ("raft-engine, reusing files", |at| raft_engine(at, true)),
    ("okaywal", |at| okaywal(at, false)),
    ("okaywal, reusing files", |at| okaywal(at, true)),
    ("fjall", fjall),
    ("A plain file", plain_file),
];

fn sequence(message: &Message) -> u64 {
    u64::from_be_bytes(*message.value.first_chunk().expect("a sequence number"))
}

fn hookgate(directory: &Path) -> Result<Writer> {
    let layout = Layout {
        directory: directory.to_owned(),
        salt: 1,
    };
    layout.create(DataFile::Segment(0))?;
    let database = Database::new(
        layout,
        Default::default(),
        Records::new(Vec::new()),
        Default::default(),
    );
    let mut log = Log::resume(Arc::new(database), Default::default(), 0)?;
    Ok(Box::new(move |batch| {
        log.begin()?;
        for message in batch {
            let entry = LogEntry::Message(MessageHeader {
                sequence: sequence(message),
                is_dead_letter: false,
                sent_at: 0,
                retained_from: 0,
            });
            log.append_with(entry, |frame| frame.extend_from_slice(&message.value));
        }
        Ok(log.commit()?)
    }))
}

struct RaftEntry;

impl raft_engine::MessageExt for RaftEntry {
    type Entry = Message;

    fn index(message: &Message) -> u64 {
        sequence(message)
    }
}

fn raft_engine(directory: &Path, reuses_files: bool) -> Result<Writer> {
    let engine = raft_engine::Engine::open(raft_engine::Config {
        dir: directory.display().to_string(),
        batch_compression_threshold: raft_engine::ReadableSize(0),
        prefill_for_recycle: reuses_files,
        target_file_size: raft_engine::ReadableSize(FILE_BYTES.into()),
        prefill_limit: Some(raft_engine::ReadableSize::mb(256)),
        ..Default::default()
    })?;
    let mut entries = raft_engine::LogBatch::default();
    Ok(Box::new(move |batch| {
        entries.add_entries::<RaftEntry>(1, batch)?;
        engine.write(&mut entries, true)?;
        Ok(())
    }))
}

fn okaywal(directory: &Path, reuses_files: bool) -> Result<Writer> {
    // A checkpoint discards the messages of a file, and frees the file for reuse.
    let log = okaywal::Configuration::default_for(directory)
        .preallocate_bytes(FILE_BYTES)
        .checkpoint_after_bytes(if reuses_files {
            FILE_BYTES.into()
        } else {
            u64::MAX
        })
        .buffer_bytes(1 << 20)
        .open(okaywal::LogVoid)?;
    Ok(Box::new(move |batch| {
        let mut entry = log.begin_entry()?;
        for message in batch {
            entry.write_chunk(&message.value)?;
        }
        entry.commit()?;
        Ok(())
    }))
}

fn fjall(directory: &Path) -> Result<Writer> {
    use fjall::{CompressionType, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
    let database = fjall::Database::builder(directory)
        .journal_compression(CompressionType::None)
        .open()?;
    // Key-value separation keeps compaction from rewriting the messages.
    let separation = KvSeparationOptions::default().compression(CompressionType::None);
    let options = || KeyspaceCreateOptions::default().with_kv_separation(Some(separation));
    let queue = database.keyspace("queue", options)?;
    Ok(Box::new(move |batch| {
        let mut writes = database.batch().durability(Some(PersistMode::SyncData));
        for message in batch {
            writes.insert(&queue, &message.value[..SEQUENCE_BYTES], &*message.value);
        }
        Ok(writes.commit()?)
    }))
}

/// One write and one sync for each batch, without checksums.
fn plain_file(directory: &Path) -> Result<Writer> {
    let mut file = File::create(directory.join("log"))?;
    let mut buffer = Vec::new();
    Ok(Box::new(move |batch| {
        buffer.clear();
        for message in batch {
            buffer.extend_from_slice(&message.value);
        }
        file.write_all(&buffer)?;
        Ok(file.sync_data()?)
    }))
}
