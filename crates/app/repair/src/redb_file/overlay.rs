//! Lets redb recover and check a file without changing it, by keeping the writes in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Debug)]
pub(super) struct Overlay {
    file: File,
    file_size: u64,
    changes: Mutex<OverlayChanges>,
}

#[derive(Debug)]
struct OverlayChanges {
    size: u64,
    /// The offset and bytes of each write. Opening a file takes only a few.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    pub fn new(file: File) -> io::Result<Self> {
        let size = file.metadata()?.len();
        Ok(Self {
            file,
            file_size: size,
            changes: Mutex::new(OverlayChanges {
                size,
                writes: Vec::new(),
            }),
        })
    }

    fn changes(&self) -> MutexGuard<'_, OverlayChanges> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the index of `position` in `length` bytes that begin at `start`, or the nearer of their ends.
fn clamped_index(position: u64, start: u64, length: usize) -> usize {
    usize::try_from(position.saturating_sub(start)).map_or(length, |index| index.min(length))
}

impl redb::StorageBackend for Overlay {
    fn len(&self) -> io::Result<u64> {
        Ok(self.changes().size)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let changes = self.changes();
        let length = out.len();
        if offset + length as u64 > changes.size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (stored, added) = out.split_at_mut(clamped_index(self.file_size, offset, length));
        self.file.read_exact_at(stored, offset)?;
        added.fill(0);
        for (start, bytes) in &changes.writes {
            let source = &bytes[clamped_index(offset, *start, bytes.len())..];
            let target = &mut out[clamped_index(*start, offset, length)..];
            let overlap_length = source.len().min(target.len());
            target[..overlap_length].copy_from_slice(&source[..overlap_length]);
        }
        Ok(())
    }

    fn set_len(&self, size: u64) -> io::Result<()> {
        self.changes().size = size;
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.changes().writes.push((offset, bytes.to_vec()));
        Ok(())
    }
}
