//! Chooses the record files to merge, and reads several files as one.

use std::ops::Range;
use std::sync::Arc;

use super::file::RecordFile;
use super::record::Record;
use crate::storage::error::FileError;

/// The minimum number of files that are merged to make lookups faster.
const MIN_FILES_TO_MERGE: usize = 8;

/// The minimum ratio of a merge's output to its largest input. It makes the number of times that a record is rewritten
/// logarithmic.
const MIN_GROWTH_FACTOR: u64 = 4;

/// The size beyond which files are not merged, in bytes.
const MAX_MERGED_BYTES: u64 = 4 << 30;

/// Returns the adjacent files that should be rewritten as one, if any. `files` begins with the oldest, `now` is in
/// seconds, and the new file may take `available` bytes.
pub fn choose_files_to_merge(
    files: &[Arc<RecordFile>],
    now: u64,
    available: u64,
) -> Option<Range<usize>> {
    let single_file_range = |at| at..at + 1;
    if let Some(at) = files.iter().position(|file| file.expired_at <= now) {
        return Some(single_file_range(at));
    }
    let mut total = 0;
    let mut largest_file_size = 0;
    let mut chosen_range = None;
    for (at, file) in files.iter().enumerate().rev() {
        total += file.size();
        largest_file_size = file.size().max(largest_file_size);
        if files.len() - at >= MIN_FILES_TO_MERGE
            && (MIN_GROWTH_FACTOR * largest_file_size..=available.min(MAX_MERGED_BYTES))
                .contains(&total)
        {
            chosen_range = Some(at..files.len());
        }
    }
    let is_sparse =
        |file: &Arc<RecordFile>| file.half_expired_at <= now && file.size() <= available;
    chosen_range.or_else(|| files.iter().position(is_sparse).map(single_file_range))
}

/// The unread records of one input.
struct Cursor {
    records: std::vec::IntoIter<Record>,
    unread: Option<(Arc<RecordFile>, Range<usize>)>,
}

/// The newest record of each key in several inputs, in key order.
pub struct MergedRecords(Vec<Cursor>);

impl MergedRecords {
    /// `files` begins with the oldest. `recent` is in key order, and newer than all files.
    pub fn new(files: &[Arc<RecordFile>], recent: Vec<Record>) -> Self {
        let files = files.iter().rev().map(|file| Cursor {
            records: Vec::new().into_iter(),
            unread: Some((Arc::clone(file), file.blocks())),
        });
        let recent = Cursor {
            records: recent.into_iter(),
            unread: None,
        };
        Self(std::iter::once(recent).chain(files).collect())
    }

    pub fn read(&mut self) -> Result<Option<Record>, FileError> {
        for cursor in &mut self.0 {
            if cursor.records.len() == 0
                && let Some((file, blocks)) = &mut cursor.unread
                && let Some(block) = blocks.next()
            {
                cursor.records = file.read_block(block)?.into_iter();
            }
        }
        let heads = self.0.iter().enumerate();
        let heads =
            heads.filter_map(|(age, cursor)| Some((&cursor.records.as_slice().first()?.0, age)));
        let Some((_, age)) = heads.min() else {
            return Ok(None);
        };
        let record = self.0[age].records.next();
        for older in &mut self.0[age + 1..] {
            if older.records.as_slice().first().map(|(key, _)| key)
                == record.as_ref().map(|(key, _)| key)
            {
                older.records.next();
            }
        }
        Ok(record)
    }
}
