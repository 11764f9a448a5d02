//! An immutable file of records in key order.
//!
//! Each frame is a block: a [`BlockHeader`], and then the records, compressed with LZ4. The headers stay in memory, at
//! under 3 bytes per record, so that looking up an absent key almost never reads the file.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use super::record::{EncodedRecord, Record, RecordKey, RecordValue};
use crate::storage::error::{FileError, damage_error};
use crate::storage::frame::{HEADER_SIZE, Seed, decode, encode};
use crate::storage::layout::{DataFile, Layout};

/// The uncompressed size at which a block ends.
const BLOCK_SIZE: usize = 16 << 10;

/// The number of bytes after which a new file is synced. A larger sync would delay those of the log.
const SYNC_AFTER_BYTES: usize = 512 << 10;

#[derive(Default, Serialize, Deserialize)]
struct BlockHeader {
    /// The hash of the last key. Keys with equal hashes are in one block.
    last_hash: u64,
    /// One bit for each kind of record in the block.
    kinds: u8,
    /// When half of the block's bytes may be discarded, and when all of them, in seconds since the Unix epoch.
    half_expired_at: u64,
    expired_at: u64,
    /// The low 16 bits of each key's hash.
    fingerprints: Vec<[u8; 2]>,
}

fn fingerprint(key: &RecordKey) -> [u8; 2] {
    let [first, second, ..] = key.hash.to_le_bytes();
    [first, second]
}

fn kind_bit(key: &RecordKey) -> u8 {
    1 << key.kind as u8
}

/// An open file of records.
pub struct RecordFile {
    pub number: u32,
    /// When about half of the file may be discarded, and when all of it, in seconds since the Unix epoch. The first
    /// block gives the estimate, because the order by hash makes it a random sample.
    pub half_expired_at: u64,
    pub expired_at: u64,
    /// The estimated bytes of each tenant by name, once they have been needed.
    pub tenant_bytes: OnceLock<HashMap<Option<String>, u64>>,
    path: PathBuf,
    file: File,
    seed: Seed,
    kinds: u8,
    last_hashes: Vec<u64>,
    /// Where each block begins in the file and in `fingerprints`, followed by where the last one ends.
    bounds: Vec<(u64, usize)>,
    fingerprints: Vec<u16>,
}

impl RecordFile {
    fn empty(layout: &Layout, number: u32, file: File) -> Self {
        Self {
            number,
            half_expired_at: 0,
            expired_at: 0,
            tenant_bytes: OnceLock::new(),
            path: layout.path(DataFile::Records(number)),
            file,
            seed: layout.seed(DataFile::Records(number)),
            kinds: 0,
            last_hashes: Vec::new(),
            bounds: vec![(0, 0)],
            fingerprints: Vec::new(),
        }
    }

    /// Opens a file that was written with `size` bytes, and checks all of them.
    pub fn open(layout: &Layout, number: u32, size: u64) -> Result<Self, FileError> {
        let name = DataFile::Records(number);
        let open_file = || {
            let mut file = Self::empty(layout, number, File::open(layout.path(name))?);
            let mut frames = layout.frames(name, 0)?;
            while frames.offset() < size {
                let (header, _) = decode(frames.read()?)?;
                file.add_block(&header, frames.offset());
            }
            file.fingerprints.shrink_to_fit();
            Ok(file)
        };
        open_file().map_err(layout.error(name))
    }

    fn add_block(&mut self, header: &BlockHeader, end: u64) {
        if self.last_hashes.is_empty() {
            self.half_expired_at = header.half_expired_at;
        }
        self.expired_at = self.expired_at.max(header.expired_at);
        self.kinds |= header.kinds;
        self.last_hashes.push(header.last_hash);
        self.fingerprints
            .extend(header.fingerprints.iter().copied().map(u16::from_le_bytes));
        self.bounds.push((end, self.fingerprints.len()));
    }

    /// Returns the size of the file in bytes.
    pub fn size(&self) -> u64 {
        self.bounds.last().map_or(0, |(end, _)| *end)
    }

    pub fn get(&self, key: &RecordKey) -> Result<Option<RecordValue>, FileError> {
        if self.kinds & kind_bit(key) == 0 {
            return Ok(None);
        }
        let block_index = self.last_hashes.partition_point(|last| *last < key.hash);
        let Some(&[(_, first), (_, end)]) = self.bounds.get(block_index..block_index + 2) else {
            return Ok(None);
        };
        let mut matching_value = None;
        if self.fingerprints[first..end].contains(&u16::from_le_bytes(fingerprint(key))) {
            self.visit(block_index, |record| {
                if record.has_key(key) {
                    matching_value = Some(record.value());
                }
            })?;
        }
        Ok(matching_value)
    }

    /// Returns the records of the first `blocks` blocks, which the order by hash makes a random sample.
    pub fn sample(&self, blocks: usize) -> Result<Vec<Record>, FileError> {
        let mut records = Vec::new();
        for block in self.blocks().take(blocks) {
            records.append(&mut self.read_block(block)?);
        }
        Ok(records)
    }

    pub(super) fn blocks(&self) -> Range<usize> {
        0..self.last_hashes.len()
    }

    pub(super) fn read_block(&self, block: usize) -> Result<Vec<Record>, FileError> {
        let mut records = Vec::with_capacity(self.bounds[block + 1].1 - self.bounds[block].1);
        self.visit(block, |record| records.push(record.to_record()))?;
        Ok(records)
    }

    fn visit(&self, block: usize, visit: impl FnMut(EncodedRecord<'_>)) -> Result<(), FileError> {
        let start = self.bounds[block].0;
        let end = self.bounds[block + 1].0;
        let read_and_visit = || {
            let length = u32::try_from(end - start).map_err(io::Error::other)?;
            let frame = self.seed.read(&self.file, start, length)?;
            visit_block(&frame[HEADER_SIZE..], visit)
        };
        read_and_visit().map_err(FileError::at(&self.path))
    }
}

/// Visits the records in the payload of a block's frame.
pub fn visit_block(payload: &[u8], mut visit: impl FnMut(EncodedRecord<'_>)) -> io::Result<()> {
    let (_, compressed) = decode::<BlockHeader>(payload)?;
    let records = lz4_flex::decompress_size_prepended(compressed);
    let records = records.map_err(|error| damage_error(error.to_string()))?;
    let mut rest = records.as_slice();
    while !rest.is_empty() {
        visit(EncodedRecord::take(&mut rest)?);
    }
    Ok(())
}

/// Writes a new [`RecordFile`].
pub struct RecordFileWriter {
    file: RecordFile,
    header: BlockHeader,
    records: Vec<u8>,
    /// The `keep_until` and the size of each record in the current block.
    expiries: Vec<(u64, usize)>,
    /// The finished blocks that are not in the file yet.
    unwritten: Vec<u8>,
}

impl RecordFileWriter {
    pub fn create(layout: &Layout, number: u32) -> Result<Self, FileError> {
        let name = DataFile::Records(number);
        Ok(Self {
            file: RecordFile::empty(
                layout,
                number,
                layout.create(name).map_err(layout.error(name))?,
            ),
            header: BlockHeader::default(),
            records: Vec::new(),
            expiries: Vec::new(),
            unwritten: Vec::new(),
        })
    }

    /// Adds a record, whose key must be greater than all earlier ones.
    pub fn add(&mut self, key: &RecordKey, value: &RecordValue) -> Result<(), FileError> {
        if self.records.len() >= BLOCK_SIZE && key.hash != self.header.last_hash {
            self.end_block();
            if self.unwritten.len() >= SYNC_AFTER_BYTES {
                self.sync()?;
            }
        }
        let length_before = self.records.len();
        EncodedRecord::write(key, value, &mut self.records);
        self.expiries
            .push((value.keep_until, self.records.len() - length_before));
        self.header.last_hash = key.hash;
        self.header.kinds |= kind_bit(key);
        self.header.fingerprints.push(fingerprint(key));
        Ok(())
    }

    fn end_block(&mut self) {
        let mut header = std::mem::take(&mut self.header);
        self.expiries.sort_unstable();
        let mut expired_bytes = 0;
        for (keep_until, size) in self.expiries.drain(..) {
            if expired_bytes <= self.records.len() / 2 {
                header.half_expired_at = keep_until;
            }
            header.expired_at = keep_until;
            expired_bytes += size;
        }
        let start = self.file.size() - self.unwritten.len() as u64;
        self.file
            .seed
            .append(&mut self.unwritten, start, |payload| {
                encode(&header, payload);
                payload.extend_from_slice(&lz4_flex::compress_prepend_size(&self.records));
            });
        self.file
            .add_block(&header, start + self.unwritten.len() as u64);
        self.records.clear();
    }

    fn sync(&mut self) -> Result<(), FileError> {
        let RecordFile { file, path, .. } = &mut self.file;
        let sync_result = file
            .write_all(&self.unwritten)
            .and_then(|()| file.sync_data());
        self.unwritten.clear();
        sync_result.map_err(FileError::at(path))
    }

    /// Syncs the file and returns it, unless it has no records.
    pub fn finish(mut self) -> Result<Option<RecordFile>, FileError> {
        if self.records.is_empty() {
            return Ok(None);
        }
        self.end_block();
        self.sync()?;
        self.file.fingerprints.shrink_to_fit();
        Ok(Some(self.file))
    }
}
