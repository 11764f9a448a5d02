//! Reserves disk space so that consumers can drain the queue when the disk is full. The database only appends, so
//! even a delete needs free space.
//!
//! New events are rejected before the disk actually runs out, because a failed commit closes the database for all
//! users. While the disk is full, the reserve is released before each transaction and reclaimed after it, so that no
//! other program can keep the space.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use hookgate_process::clock::{Deadline, SharedClock};
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::process::{Resource, getrlimit};

const RESERVE_FILE: &str = "RESERVE";

/// The minimum size of the reserve, in bytes, which holds a copy of one segment and a checkpoint. On a small disk the reserve
/// is limited to one eighth of the disk.
const MIN_RESERVE_BYTES: u64 = 16 << 20;

/// An upper bound on the bytes that a checkpoint has for each received message or dead letter.
const CHECKPOINT_BYTES_PER_MESSAGE: u64 = 64;

/// How long the disk counts as full after a write failed for lack of space. This is needed because the reported free
/// space does not reflect quotas.
const DISK_FULL_PERIOD: Duration = Duration::from_secs(5);

/// A file that occupies the reserved disk space.
pub(super) struct DiskReserve {
    file: File,
    size: u64,
    max_size: u64,
    reserved_bytes: u64,
    is_full: bool,
    refused: Option<Deadline>,
}

impl DiskReserve {
    /// Creates the reserve file, and allocates as much of the reserve as the free space allows.
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        let file = File::create(directory.join(RESERVE_FILE))?;
        let filesystem = fstatvfs(&file)?;
        let largest_file = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        let max_size =
            (filesystem.f_blocks.saturating_mul(filesystem.f_frsize) / 8).min(largest_file);
        let mut reserve = Self {
            file,
            size: MIN_RESERVE_BYTES.min(max_size),
            max_size,
            reserved_bytes: 0,
            is_full: false,
            refused: None,
        };
        reserve.restore();
        Ok(reserve)
    }

    /// Makes the reserve large enough for a checkpoint with this many received messages and dead letters.
    pub(super) fn grow_for_checkpoint(&mut self, received: usize) {
        self.size = (MIN_RESERVE_BYTES + received as u64 * CHECKPOINT_BYTES_PER_MESSAGE)
            .clamp(self.size, self.max_size);
    }

    /// Deletes the reserve file that an earlier process left behind. Returns whether there was one.
    pub(super) fn remove(directory: &Path) -> bool {
        std::fs::remove_file(directory.join(RESERVE_FILE)).is_ok()
    }

    /// Returns the free space as `df` reports it, plus the space held by the reserve, in bytes. A file system that
    /// reports no size is treated as unlimited.
    fn available_space(&self) -> u64 {
        let disk = fstatvfs(&self.file).ok().filter(|disk| disk.f_blocks > 0);
        let free_bytes = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        free_bytes.saturating_add(self.reserved_bytes)
    }

    /// Returns whether the disk is too full to store `bytes` more bytes. If so, releases the reserve for the next
    /// transaction.
    pub(super) fn release_if_disk_full(&mut self, bytes: u64) -> bool {
        // Leaving the full state requires a larger margin than entering it. Otherwise the state could flip with every
        // transaction.
        let margin_bytes = if self.is_full {
            self.size
        } else {
            self.size / 2
        };
        let is_full = self.refused.as_ref().is_some_and(Deadline::is_running)
            || self.available_space() < self.size + margin_bytes + bytes;
        match (self.is_full, is_full) {
            (false, true) => tracing::error!(
                hint = "free some space, or let consumers empty the queue",
                "the disk is full: new events get 503, but consumers can continue"
            ),
            (true, false) => {
                tracing::info!("the disk has enough space for new events again");
            }
            _ => {}
        }
        self.is_full = is_full;
        if is_full && self.file.set_len(0).is_ok() {
            self.reserved_bytes = 0;
        }
        is_full
    }

    /// Reclaims as much of the reserve as is still free. If the file system does not support preallocation, the space
    /// is merely left free.
    pub(super) fn restore(&mut self) {
        if self.reserved_bytes < self.size {
            let _ = fallocate(
                &self.file,
                FallocateFlags::empty(),
                0,
                self.size.min(self.available_space()),
            );
            self.reserved_bytes = self.file.metadata().map_or(0, |file| file.len());
        }
    }

    /// Records that a write failed for lack of space.
    pub(super) fn record_write_failure(&mut self, clock: &SharedClock) {
        self.refused = Some(Deadline::start(clock, DISK_FULL_PERIOD));
    }
}

/// Returns whether an I/O error was caused by a full disk, a quota or a file size limit.
pub(super) fn is_out_of_space(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}
