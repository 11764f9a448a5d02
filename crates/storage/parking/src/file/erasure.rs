//! Erases the traces of a deleted tenant from the parking file.
//!
//! redb does not overwrite the pages that it frees, and a compaction leaves some of them. So the remaining rows are copied to a
//! new file. A setting records that this is due, because a backup or a lack of space can delay it beyond a restart.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use hookgate_backlog::ParkingError;
use hookgate_backlog::erasure::AuditEraser;
use hookgate_policy::log_target;
use redb::ReadableTable as _;

use super::FileParking;
use super::backlog_tables::BACKLOG_SETTINGS;
use super::copy::{REWRITE_DUE_SETTING, copy_tables, space_for_copy};
use super::database::ParkingFile;
use super::space::used_bytes;
use super::tables::AUDIT;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A rewrite is followed by a pause of this multiple of its duration, so that many deletions do not keep writes waiting.
const PAUSE_FACTOR: u32 = 10;

/// The additional pause after a failure.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);

pub(super) fn erase(file: &ParkingFile, tenant: &str) -> Result<(), ParkingError> {
    file.transact(|transaction| {
        let mut audit = transaction.open_table(AUDIT)?;
        let mut eraser = AuditEraser::new(tenant);
        let mut erased_records = Vec::new();
        for row in audit.iter()?.rev() {
            let (number, record) = row?;
            erased_records.extend(
                eraser
                    .erase(record.value())
                    .map(|record| (number.value(), record)),
            );
        }
        for (number, record) in erased_records {
            audit.insert(number, record.as_bytes())?;
        }
        transaction
            .open_table(BACKLOG_SETTINGS)?
            .insert(REWRITE_DUE_SETTING, "true")?;
        Ok(())
    })?;
    rewrite_if_due(file)
}

/// Runs the rewrites that had to be delayed. Never returns.
pub(super) async fn resume(parking: &FileParking) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // The worker's polls report a store that cannot be read.
        let _ = parking.run(rewrite_if_due).await;
    }
}

fn rewrite_if_due(file: &ParkingFile) -> Result<(), ParkingError> {
    let mut next_rewrite = file
        .next_rewrite
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    let started_at = Instant::now();
    let is_due = file.read(|transaction| {
        Ok(transaction
            .open_table(BACKLOG_SETTINGS)?
            .get(REWRITE_DUE_SETTING)?
            .is_some())
    })?;
    if !is_due || *next_rewrite > Some(started_at) {
        return Ok(());
    }
    // This remains if redb panics at a damaged page.
    *next_rewrite = Some(started_at + FAILURE_PAUSE);
    let result = rewrite(file);
    let pause = started_at.elapsed() * PAUSE_FACTOR;
    match result {
        Ok(_) => *next_rewrite = Some(Instant::now() + pause),
        Err(error) => {
            tracing::warn!(target: log_target::EVENTS, %error, "a deleted tenant cannot be erased from the parking file's free space yet");
            *next_rewrite = Some(Instant::now() + pause + FAILURE_PAUSE);
        }
    }
    Ok(())
}

/// Returns false if a backup has prevented the rewrite.
fn rewrite(file: &ParkingFile) -> Result<bool, ParkingError> {
    let used = file.read(used_bytes)?;
    let disk_stats =
        rustix::fs::statvfs(file.path()).map_err(|error| file.unusable_error(error.into()))?;
    let free_bytes = disk_stats.f_bavail.saturating_mul(disk_stats.f_frsize);
    let needed_bytes = space_for_copy(used);
    if disk_stats.f_blocks > 0 && free_bytes < needed_bytes {
        let size = file
            .path()
            .metadata()
            .map_or(0, |metadata| metadata.blocks() * 512);
        if free_bytes.saturating_add(size.saturating_sub(used)) < needed_bytes {
            return Err(file.unusable_error(io::Error::other(format!(
                "a copy needs {needed_bytes} bytes of free space"
            ))));
        }
        // A compaction also stops reads, so it runs only to make room.
        if !file.compact()? {
            return Ok(false);
        }
    }
    file.rewrite(copy_tables)
}
