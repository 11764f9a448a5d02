//! Disk space set aside for consumers. The database copies on write, so even a delete needs room.
//!
//! New events are refused before the disk runs out, since a failed commit closes the database for everybody. From then on
//! the reserve is lent to each transaction and taken back after it, so that no other program can keep it.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use hookgate_process::clock::{Deadline, SharedClock};
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::process::{Resource, getrlimit};

const FILE: &str = "RESERVE";

/// The size of the reserve, in bytes; an eighth of a disk that is too small for that.
const SIZE: u64 = 8 << 20;

/// The time for which the disk counts as full after it refused a write. A quota does not show in its free space.
const REFUSED: Duration = Duration::from_secs(5);

/// The file that holds the space.
pub(super) struct DiskReserve {
    file: File,
    size: u64,
    held: u64,
    is_full: bool,
    refused: Option<Deadline>,
}

impl DiskReserve {
    /// Sets as much aside as there is room for.
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        let file = File::create(directory.join(FILE))?;
        let disk = fstatvfs(&file)?;
        let largest_file = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        let mut reserve = Self {
            file,
            size: SIZE
                .min(disk.f_blocks.saturating_mul(disk.f_frsize) / 8)
                .min(largest_file),
            held: 0,
            is_full: false,
            refused: None,
        };
        reserve.take_back();
        Ok(reserve)
    }

    /// Frees the reserve that an earlier process left. Returns whether there was one.
    pub(super) fn remove(directory: &Path) -> bool {
        std::fs::remove_file(directory.join(FILE)).is_ok()
    }

    /// Returns the free bytes as `df` counts them, with the reserve's own. A disk that tells no size has no limit.
    fn room(&self) -> u64 {
        let disk = fstatvfs(&self.file).ok().filter(|disk| disk.f_blocks > 0);
        let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        free.saturating_add(self.held)
    }

    /// Returns whether the disk is too full for so many new bytes, and lends the reserve if it is.
    pub(super) fn lend_if_full(&mut self, bytes: u64) -> bool {
        // Wider on the way out, or the answer would change with every transaction.
        let margin = if self.is_full {
            self.size
        } else {
            self.size / 2
        };
        let is_full = self.refused.as_ref().is_some_and(Deadline::is_running)
            || self.room() < self.size + margin + bytes;
        match (self.is_full, is_full) {
            (false, true) => tracing::error!(
                hint = "free some space, or let consumers empty the queue",
                "the disk is full: new events get 503, consumers go on"
            ),
            (true, false) => tracing::info!("the disk has room for new events again"),
            _ => {}
        }
        self.is_full = is_full;
        if is_full && self.file.set_len(0).is_ok() {
            self.held = 0;
        }
        is_full
    }

    /// Takes back what is left of the reserve. Where the file system cannot set space aside, it only stays free.
    pub(super) fn take_back(&mut self) {
        if self.held < self.size {
            let _ = fallocate(
                &self.file,
                FallocateFlags::empty(),
                0,
                self.size.min(self.room()),
            );
            self.held = self.file.metadata().map_or(0, |file| file.len());
        }
    }

    /// Notes that a write failed for lack of space.
    pub(super) fn refused(&mut self, clock: &SharedClock) {
        self.refused = Some(Deadline::start(clock, REFUSED));
    }
}

/// Returns whether an error means that there is no room.
pub(super) fn lacks_room(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}
