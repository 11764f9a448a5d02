//! The file `SEQUENCE`, which records how far the database has been committed, to detect lost commits.
//!
//! It holds the next sequence number and, since format 2, the number of commits, each in 8 big-endian bytes. The file is
//! not synced, so after a power failure it may lag behind the database, but it is never written ahead of it. If it is
//! ahead, acknowledged commits have been lost. The database cannot detect this itself, because a damaged last commit
//! looks like one that never completed.
//!
//! A copy of the salt follows, with which a repair can read the log without its checkpoint. Earlier releases ignore it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::error::DatabaseOpenError;
use super::storage::entry::Counters;
use super::storage::error::FileError;

pub(crate) const SEQUENCE_FILE: &str = "SEQUENCE";

/// The contents of the file. Missing numbers are 0.
#[derive(Default)]
pub(super) struct SequenceMark {
    pub next: u64,
    pub commit: u64,
    pub salt: u64,
}

impl SequenceMark {
    pub(super) fn read(directory: &Path) -> Result<Self, FileError> {
        let path = directory.join(SEQUENCE_FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(FileError::at(&path))?,
        };
        let numbers = bytes.as_chunks().0;
        let [next, commit, salt] =
            [0, 1, 2].map(|at| numbers.get(at).copied().map_or(0, u64::from_be_bytes));
        Ok(Self { next, commit, salt })
    }

    /// Fails if the database at `path`, which has `counters`, is behind the mark.
    pub(super) fn check_counters_reached(
        &self,
        directory: &Path,
        path: &Path,
        counters: Counters,
    ) -> Result<(), DatabaseOpenError> {
        let path = path.to_owned();
        let mark = directory.join(SEQUENCE_FILE);
        if self.next > counters.next {
            Err(DatabaseOpenError::Behind {
                path,
                mark,
                last: self.next - 1,
                held: counters.next - 1,
            })
        } else if self.commit > counters.commit {
            Err(DatabaseOpenError::LostCommit { path, mark })
        } else {
            Ok(())
        }
    }
}

pub(super) struct SequenceFile(File);

impl SequenceFile {
    /// Opens the file in `directory`, and checks that the database at `path`, which has `counters`, is not behind it.
    pub(super) fn open(
        directory: &Path,
        path: &Path,
        counters: Counters,
    ) -> Result<Self, DatabaseOpenError> {
        let mark = directory.join(SEQUENCE_FILE);
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&mark);
        let file = file.map_err(FileError::at(&mark))?;
        SequenceMark::read(directory)?.check_counters_reached(directory, path, counters)?;
        Ok(Self(file))
    }

    pub(super) fn set_salt(&self, salt: u64) -> io::Result<()> {
        self.0.write_all_at(&salt.to_be_bytes(), 16)
    }

    /// Records the counters of a durable commit.
    pub(super) fn set(&self, counters: Counters) -> io::Result<()> {
        self.0.write_all_at(
            [counters.next, counters.commit]
                .map(u64::to_be_bytes)
                .as_flattened(),
            0,
        )
    }
}

/// Returns the sequence number of the last message, or `None` if there has been none. Does not open the database.
pub fn last_sequence(directory: &Path) -> Option<u64> {
    let file_bytes = fs::read(directory.join(SEQUENCE_FILE)).ok()?;
    u64::from_be_bytes(*file_bytes.first_chunk()?)
        .checked_sub(1)
        .filter(|last| *last > 0)
}
