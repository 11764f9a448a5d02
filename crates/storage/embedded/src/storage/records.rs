//! The claims and other records, in a log-structured merge tree.
//!
//! Claims outlive their messages by weeks, so they can stay neither in the log nor in memory. A committed record is in
//! memory until a checkpoint writes it to a file. Files are merged in the background, which also discards old records.

pub mod file;
pub mod merge;
pub mod record;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::error::FileError;
use file::RecordFile;
use merge::MergedRecords;
use record::{Record, RecordKey, RecordValue};

pub type RecordMap = BTreeMap<RecordKey, RecordValue>;

/// All committed records. The lock is never held during I/O.
pub struct Records(RwLock<Layers>);

/// The places of records, from the newest to the oldest.
#[derive(Default)]
struct Layers {
    recent: RecordMap,
    /// The approximate memory of `recent`.
    recent_bytes: usize,
    /// The records that a checkpoint is writing.
    frozen: Arc<RecordMap>,
    /// The files, beginning with the oldest.
    files: Arc<[Arc<RecordFile>]>,
}

impl Records {
    pub fn new(files: Vec<Arc<RecordFile>>) -> Self {
        Self(RwLock::new(Layers {
            files: files.into(),
            ..Layers::default()
        }))
    }

    fn read(&self) -> RwLockReadGuard<'_, Layers> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Layers> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn get(&self, key: &RecordKey) -> Result<Option<RecordValue>, FileError> {
        let files = {
            let layers = self.read();
            if let Some(value) = layers.recent.get(key).or_else(|| layers.frozen.get(key)) {
                return Ok(Some(value.clone()));
            }
            Arc::clone(&layers.files)
        };
        files
            .iter()
            .rev()
            .find_map(|file| file.get(key).transpose())
            .transpose()
    }

    /// Returns all records in key order.
    pub fn scan(&self) -> MergedRecords {
        let (mut recent, frozen, files) = {
            let layers = self.read();
            (
                layers.recent.clone(),
                Arc::clone(&layers.frozen),
                Arc::clone(&layers.files),
            )
        };
        let mut in_memory = Arc::unwrap_or_clone(frozen);
        in_memory.append(&mut recent);
        MergedRecords::new(&files, in_memory.into_iter().collect())
    }

    pub fn insert(&self, records: impl IntoIterator<Item = Record>) {
        let mut layers = self.write();
        for (key, value) in records {
            layers.recent_bytes += size_of::<Record>() + key.name.len() + value.bytes.capacity();
            layers.recent.insert(key, value);
        }
    }

    /// Returns the approximate memory of the records that were inserted since the last [`Self::freeze`].
    pub fn recent_bytes(&self) -> usize {
        self.read().recent_bytes
    }

    /// Returns the records that are in no file, including those of a failed checkpoint. They remain readable.
    pub(super) fn freeze(&self) -> Arc<RecordMap> {
        let layers = &mut *self.write();
        Arc::make_mut(&mut layers.frozen).append(&mut layers.recent);
        layers.recent_bytes = 0;
        Arc::clone(&layers.frozen)
    }

    /// Releases the frozen records, which must be in a file by now.
    pub(super) fn release_frozen(&self) {
        self.write().frozen = Arc::default();
    }

    pub fn files(&self) -> Arc<[Arc<RecordFile>]> {
        Arc::clone(&self.read().files)
    }

    pub(super) fn set_files(&self, files: Vec<Arc<RecordFile>>) {
        self.write().files = files.into();
    }
}
