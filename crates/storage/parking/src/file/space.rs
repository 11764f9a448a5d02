//! Returns the unused space of the parking file to the file system.
//!
//! redb reuses free pages, but shortens its file only by compaction, during which all other calls wait. So a large file is
//! replaced by a copy instead if the disk has room, which lets the lookups of healthy deliveries continue.

use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_policy::log_target;
use redb::{ReadTransaction, ReadableTableMetadata as _};
use tokio::time::{Instant, sleep};

use super::FileParking;
use super::backlog_tables::BACKLOG_EVENTS;
use super::copy::{copy_tables, space_for_copy};
use super::database::ParkingFile;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Measuring reads the whole file. It is repeated after this multiple of its duration, or once half of the events are gone.
const PAUSE_FACTOR: u32 = 100;

/// The minimum number of bytes that a compaction must free.
const MIN_FREED_BYTES: u64 = 1 << 20;

/// The used space up to which a compaction is too short to be worth a copy, in bytes.
const MAX_BRIEF_COMPACTION: u64 = 32 << 20;

/// Sizes in bytes.
#[derive(Clone, Copy)]
struct FileUsage {
    used: u64,
    unused: u64,
    free_on_disk: u64,
}

impl FileUsage {
    /// A compaction takes time in proportion to the used space, so it waits for the end of a drain unless the disk is short.
    fn needs_compaction(self, is_draining: bool) -> bool {
        if self.free_on_disk < self.unused.saturating_mul(2) {
            self.unused >= MIN_FREED_BYTES.max(self.used / 8)
        } else {
            self.unused >= MIN_FREED_BYTES.max(self.used) && !is_draining
        }
    }

    fn prefers_copy(self) -> bool {
        self.used > MAX_BRIEF_COMPACTION && self.free_on_disk >= space_for_copy(self.used)
    }
}

fn count_events(transaction: &ReadTransaction) -> Result<u64, ParkingError> {
    Ok(transaction.open_table(BACKLOG_EVENTS)?.len()?)
}

pub(super) fn used_bytes(transaction: &ReadTransaction) -> Result<u64, ParkingError> {
    let mut total_bytes = 0;
    for table in transaction.list_tables()? {
        let stats = transaction.open_untyped_table(table)?.stats()?;
        total_bytes += stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
    }
    Ok(total_bytes)
}

/// Returns false if a backup has prevented the compaction.
fn compact_if_needed(file: &ParkingFile, is_draining: bool) -> Result<bool, ParkingError> {
    let (Ok(metadata), Ok(disk)) = (file.path().metadata(), rustix::fs::statvfs(file.path()))
    else {
        return Ok(true);
    };
    let used = file.read(used_bytes)?;
    let usage = FileUsage {
        used,
        // The file is sparse, so its length says too little.
        unused: (metadata.blocks() * 512).saturating_sub(used),
        free_on_disk: disk.f_bavail.saturating_mul(disk.f_frsize),
    };
    if !usage.needs_compaction(is_draining) {
        return Ok(true);
    }
    if usage.prefers_copy() {
        // The copy can fail for lack of space, which a compaction does not need.
        file.rewrite(copy_tables).or_else(|_| file.compact())
    } else {
        file.compact()
    }
}

/// Compacts the file whenever that is worthwhile. Never returns.
pub(super) async fn reclaim(parking: &FileParking) {
    let mut previous_count = 0;
    let mut measured_count = 0;
    let mut settled_at_write = None;
    let mut next_measurement = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        let last_write = parking
            .file
            .path()
            .metadata()
            .and_then(|file| file.modified())
            .ok();
        if last_write == settled_at_write {
            continue;
        }
        let Ok(count) = parking.read(count_events).await else {
            continue;
        };
        let is_draining = count < std::mem::replace(&mut previous_count, count) && count > 0;
        let started_at = Instant::now();
        if started_at < next_measurement && count * 2 >= measured_count {
            continue;
        }
        match parking
            .run(move |file| compact_if_needed(file, is_draining))
            .await
        {
            Ok(is_done) => settled_at_write = last_write.filter(|_| is_done && !is_draining),
            Err(error) => {
                tracing::warn!(target: log_target::EVENTS, %error, "the parking file could not be compacted");
            }
        }
        measured_count = count;
        next_measurement = Instant::now() + started_at.elapsed() * PAUSE_FACTOR;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_is_copied_instead_of_compacted_if_the_disk_has_room() {
        for (used, free, expected) in [(8, 900, false), (100, 900, true), (100, 120, false)] {
            let usage = FileUsage {
                used: used << 20,
                unused: 200 << 20,
                free_on_disk: free << 20,
            };
            assert_eq!(usage.prefers_copy(), expected, "{used} {free}");
        }
    }
}
