//! Verifies and salvages redb files: the parking file, and format 1 of the embedded database. The original is only read.

mod overlay;
mod pages;

use std::convert::Infallible;
use std::fs::File;
use std::path::Path;

use hookgate_backup::BackupError;
use hookgate_backup::store::{BackupStore, database_builder};
use hookgate_config_file::Settings;
use hookgate_embedded::identity::QueueIdentity;
use hookgate_embedded::lost_claims::LostEvents;
use hookgate_embedded::snapshot::COUNTERS;
use hookgate_parking::file::layout as parking;
use hookgate_parking::file::layout::repair;
use overlay::Overlay;
use pages::{PageReader, TableTree};
use redb::{ReadableDatabase as _, TableHandle as _, WriteTransaction};

use super::{RecoveryError, first_line};

/// Returns what is damaged in a file that no process has open, if anything.
pub(super) fn find_damage(
    store: BackupStore,
    path: &Path,
) -> Result<Option<String>, RecoveryError> {
    let overlay = File::open(path)
        .and_then(Overlay::new)
        .map_err(RecoveryError::at(path))?;
    let verify_database = || -> Result<(), BackupError> {
        let database = database_builder()
            .create_with_backend(overlay)
            .map_err(BackupError::database)?;
        if store == BackupStore::Parking {
            repair::verify(&database.begin_read().map_err(BackupError::database)?)?;
        }
        Ok(())
    };
    Ok(match std::panic::catch_unwind(verify_database) {
        Ok(verified) => verified.err().map(|error| first_line(&error)),
        Err(_) => Some("a page cannot be read".to_owned()),
    })
}

/// Like [`find_damage`], for a parking file that a worker has open. Finds nothing if the worker commits meanwhile.
pub(super) fn find_damage_while_open(path: &Path) -> Option<String> {
    let damaged_commit = || {
        let mut pages = PageReader::open(path, false).ok()?;
        let commit = pages.latest_commit();
        let mut has_damaged_event = false;
        for (_, tree) in pages.tables().unwrap_or_default() {
            let Ok(()) = pages.walk::<Infallible>(tree, |[_, value], _| {
                has_damaged_event |= !parking::is_intact(value);
                Ok(())
            });
        }
        ((has_damaged_event || pages.damaged_pages > 0) && commit == pages.latest_commit())
            .then_some(commit)
    };
    let first_finding = damaged_commit()?;
    #[allow(
        clippy::disallowed_methods,
        reason = "another process can write a commit's slot before its pages"
    )]
    std::thread::sleep(std::time::Duration::from_millis(200));
    (first_finding == damaged_commit()?)
        .then(|| "a page or an event does not match its checksum".to_owned())
}

/// Copies the intact rows of the file `from` to the new file `to`, and adds a line to `report` for each loss. Returns the
/// events that a parking file has lost, or `None` if too little is left for a database.
pub(super) fn salvage(
    store: BackupStore,
    from: &Path,
    to: &Path,
    report: &mut Vec<String>,
) -> Result<Option<LostEvents>, BackupError> {
    let database = database_builder()
        .create(to)
        .map_err(BackupError::database)?;
    let mut copy = RowCopy {
        store,
        pages: PageReader::open(from, true).map_err(BackupError::at(from))?,
        transaction: database.begin_write().map_err(BackupError::database)?,
        report,
        lost: LostEvents::default(),
    };
    let is_usable = match store {
        BackupStore::Data => copy.salvage_format_1()?,
        BackupStore::Parking => copy.salvage_parking().map(|()| true)?,
    };
    copy.transaction.commit().map_err(BackupError::database)?;
    database.close().map_err(BackupError::database)?;
    Ok(is_usable.then_some(copy.lost))
}

/// Makes the embedded queue recognize a new parking file that has no id, because it has lost it or is from an earlier release.
pub(super) fn keep_parking_id(settings: &Settings, directory: &Path) -> Result<(), BackupError> {
    let queue = settings
        .embedded_queue()
        .and_then(QueueIdentity::read_file_only);
    if let Some(recorded) = queue.and_then(|queue| queue.parking) {
        let database = database_builder()
            .set_check_integrity_on_open(false)
            .open(directory.join(parking::FILE));
        repair::assign_id(&database.map_err(BackupError::database)?, &recorded.id)?;
    }
    Ok(())
}

struct RowCopy<'a> {
    store: BackupStore,
    pages: PageReader,
    transaction: WriteTransaction,
    report: &'a mut Vec<String>,
    lost: LostEvents,
}

impl RowCopy<'_> {
    /// Copies the rows of a table's intact pages, and returns whether those are all.
    fn salvage_table(&mut self, name: &str, tree: TableTree) -> Result<bool, BackupError> {
        let table = self.store.table(name)?;
        table.import(&[], &self.transaction)?;
        let mut copied_rows = 0;
        self.pages.walk(tree, |row, is_verified| {
            if !is_verified {
                return Ok(());
            }
            copied_rows += 1;
            table.import(&[row.map(<[u8]>::to_vec)], &self.transaction)
        })?;
        if copied_rows < tree.rows {
            let contents_description = match name {
                "backlog-settings" => "settings, such as pauses",
                "backlog-keys" | "keys" => "records of keys, with their attempts",
                "progress" => "records of partial deliveries, which may be repeated",
                _ => &format!("rows of `{name}`"),
            };
            self.report.push(format!(
                "lost {} of {} {contents_description}",
                tree.rows - copied_rows,
                tree.rows
            ));
        }
        Ok(copied_rows >= tree.rows)
    }

    fn salvage_format_1(&mut self) -> Result<bool, BackupError> {
        let mut has_counters = false;
        for (name, tree) in self.pages.tables().unwrap_or_default() {
            has_counters |= self.salvage_table(&name, tree)? && name == COUNTERS.name();
        }
        Ok(has_counters)
    }

    fn salvage_parking(&mut self) -> Result<(), BackupError> {
        let tables = self.pages.tables();
        let mut has_all_keys = tables.is_some();
        let mut has_all_events = tables.is_some();
        if tables.is_none() {
            self.report.push("lost the list of tables, with all pauses, the audit log and an unknown number of events".to_owned());
        }
        let derived_tables = [
            parking::BACKLOG_DUE.name(),
            parking::BACKLOG_OLDEST.name(),
            parking::BACKLOG_PARKED.name(),
            parking::BACKLOG_TOTALS.name(),
        ];
        let (events, others): (Vec<_>, Vec<_>) = (tables.into_iter().flatten())
            .filter(|(name, _)| !derived_tables.contains(&name.as_str()))
            .partition(|(name, _)| {
                name == parking::EVENTS.name() || name == parking::BACKLOG_EVENTS.name()
            });
        for (name, tree) in others {
            let is_key_table = name == parking::KEYS.name() || name == parking::BACKLOG_KEYS.name();
            has_all_keys &= self.salvage_table(&name, tree)? || !is_key_table;
        }
        for (name, tree) in events {
            has_all_events &= self.salvage_events(&name, tree, has_all_keys)?;
        }
        if !has_all_events {
            self.lost.has_others = true;
            self.pages.unreached_rows(|[key, value]| {
                repair::adopt(&self.transaction, key, value, has_all_keys).map(drop)
            })?;
        }
        Ok(repair::rebuild(
            &self.transaction,
            !has_all_events,
            self.report,
        )?)
    }

    /// Copies a table of events, and returns whether all of its rows were reached.
    fn salvage_events(
        &mut self,
        name: &str,
        tree: TableTree,
        has_all_keys: bool,
    ) -> Result<bool, BackupError> {
        let table = self.store.table(name)?;
        let mut reached_rows = 0;
        self.pages
            .walk::<BackupError>(tree, |[key, value], is_verified| {
                reached_rows += 1;
                if is_verified && parking::is_intact(value) {
                    table.import(&[[key.to_vec(), value.to_vec()]], &self.transaction)?;
                } else if !(parking::has_checksum(value)
                    && repair::adopt(&self.transaction, key, value, has_all_keys)?)
                {
                    self.report
                        .push(format!("lost {}", repair::describe_damaged(value)));
                    match repair::damaged_message(value) {
                        Some(message) => _ = self.lost.ids.insert(message.deduplication_id),
                        None => self.lost.has_others = true,
                    }
                }
                Ok(())
            })?;
        if reached_rows < tree.rows {
            self.report.push(format!(
                "searched the whole file for {} of {} events",
                tree.rows - reached_rows,
                tree.rows
            ));
        }
        Ok(reached_rows == tree.rows)
    }
}

#[cfg(test)]
mod tests;
