//! The file `SEQUENCE`, which records how far the database has been committed, to detect lost commits.
//!
//! It holds the next sequence number and, since format 2, the number of commits, each in 8 big-endian bytes. The file is
//! not synced, so after a power failure it may lag behind the database, but it is never written ahead of it. If it is
//! ahead, acknowledged commits have been lost. The database cannot detect this itself, because a damaged last commit
//! looks like one that never completed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::error::DatabaseOpenError;
use super::storage::entry::Counters;
use super::storage::error::FileError;

pub(crate) const MARK: &str = "SEQUENCE";

pub(super) struct SequenceFile(File);

impl SequenceFile {
    /// Opens the file in `directory`, and checks that the database at `path`, which has `counters`, is not behind it.
    pub(super) fn open(
        directory: &Path,
        path: &Path,
        counters: Counters,
    ) -> Result<Self, DatabaseOpenError> {
        let mark = directory.join(MARK);
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&mark);
        let file = file.map_err(FileError::at(&mark))?;
        let bytes = fs::read(&mark).map_err(FileError::at(&mark))?;
        let [next, commit] = [0, 1].map(|at| {
            bytes
                .as_chunks()
                .0
                .get(at)
                .copied()
                .map_or(0, u64::from_be_bytes)
        });
        let (path, held) = (path.to_owned(), counters.next - 1);
        if next > counters.next {
            Err(DatabaseOpenError::Behind {
                path,
                mark,
                last: next - 1,
                held,
            })
        } else if commit > counters.commit {
            Err(DatabaseOpenError::LostCommit { path, mark })
        } else {
            Ok(Self(file))
        }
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
    let next = fs::read(directory.join(MARK)).ok()?;
    u64::from_be_bytes(*next.first_chunk()?)
        .checked_sub(1)
        .filter(|last| *last > 0)
}
