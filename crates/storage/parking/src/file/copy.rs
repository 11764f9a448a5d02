//! Copies the rows of the parking file to a new file, which has neither unused space nor traces of deleted rows.

use hookgate_backlog::ParkingError;
use redb::{ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};

use super::backlog_tables::{
    BACKLOG_DUE, BACKLOG_EVENTS, BACKLOG_KEYS, BACKLOG_OLDEST, BACKLOG_PARKED, BACKLOG_SETTINGS,
    BACKLOG_TOTALS,
};
use super::tables::{AUDIT, EVENTS, KEYS, PROGRESS};

/// The setting that marks a file with traces of a deleted tenant. A copy omits it.
pub(super) const REWRITE_DUE_SETTING: &str = "erasure:due";

/// Returns the free space for a copy of `used` bytes, and half as much for the disk's other users.
pub(super) fn space_for_copy(used: u64) -> u64 {
    used + used / 2
}

pub(super) fn copy_tables(
    from: &ReadTransaction,
    to: &WriteTransaction,
) -> Result<(), ParkingError> {
    copy_table(AUDIT, from, to)?;
    copy_table(EVENTS, from, to)?;
    copy_table(KEYS, from, to)?;
    copy_table(PROGRESS, from, to)?;
    copy_table(BACKLOG_DUE, from, to)?;
    copy_table(BACKLOG_EVENTS, from, to)?;
    copy_table(BACKLOG_KEYS, from, to)?;
    copy_table(BACKLOG_OLDEST, from, to)?;
    copy_table(BACKLOG_PARKED, from, to)?;
    copy_table(BACKLOG_SETTINGS, from, to)?;
    copy_table(BACKLOG_TOTALS, from, to)?;
    if from.list_tables()?.count() != to.list_tables()?.count() {
        return Err(ParkingError::Database(
            "the file has tables of a later release".into(),
        ));
    }
    to.open_table(BACKLOG_SETTINGS)?
        .remove(REWRITE_DUE_SETTING)?;
    Ok(())
}

fn copy_table<K: redb::Key + 'static, V: redb::Value + 'static>(
    table: TableDefinition<'_, K, V>,
    from: &ReadTransaction,
    to: &WriteTransaction,
) -> Result<(), ParkingError> {
    let mut target_table = to.open_table(table)?;
    for row in from.open_table(table)?.iter()? {
        let (key, value) = row?;
        target_table.insert(key.value(), value.value())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;
    use crate::file::FileParking;

    #[test]
    fn a_rewrite_runs_concurrently_with_reads_but_not_during_a_backup() {
        let directory = tempfile::tempdir().unwrap();
        let parking = FileParking::open(directory.path()).unwrap();
        let file = &*parking.file;
        let backup = file.snapshot().unwrap();
        assert!(!file.rewrite(copy_tables).unwrap());
        drop(backup);

        let (started, has_started) = mpsc::channel();
        let rewrite = move || {
            file.rewrite(|from, to| {
                assert!(file.read_now(|_| Ok(())).is_some());
                started.send(()).unwrap();
                copy_tables(from, to)
            })
        };
        std::thread::scope(|scope| {
            // A step that excluded reads could not begin during this one.
            let rewrite_thread = file.read(|_| {
                let rewrite_thread = scope.spawn(rewrite);
                has_started.recv_timeout(Duration::from_secs(30)).unwrap();
                Ok(rewrite_thread)
            });
            assert!(rewrite_thread.unwrap().join().unwrap().unwrap());
        });
    }
}
