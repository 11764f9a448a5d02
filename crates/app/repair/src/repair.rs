//! Replaces each damaged store with a copy of all that is intact in it.

use hookgate_backup::store::BackupStore;
use hookgate_config_file::Settings;
use hookgate_embedded::DatabaseOpenError;
use hookgate_embedded::lost_claims::LostEvents;

use super::replacement::{
    Replacement, ReplacementPlan, discard_staged, expect_finished, staged_directory,
};
use super::store::{LocalStore, StoreDirectory};
use super::{RecoveryError, RecoveryOutput, damage, redb_file};

/// Repairs the local stores, and returns whether any was damaged. A dry run builds the same copies, and discards them.
pub fn repair(
    settings: &Settings,
    is_dry_run: bool,
    output: &dyn RecoveryOutput,
) -> Result<bool, RecoveryError> {
    let plan = ReplacementPlan {
        command: "repair".to_owned(),
        backup: None,
        originals: None,
    };
    let mut replacement = Replacement::lock(settings, plan)?;
    if is_dry_run {
        expect_finished(settings)?;
    }
    let mut was_damaged = replacement.resume(output)?.is_some();
    let mut unrepaired_stores = Vec::new();
    for directory in replacement.stores.clone() {
        let name = directory.store.name();
        let mut report = Vec::new();
        let result = repair_store(
            settings,
            &mut replacement,
            &directory,
            is_dry_run,
            &mut report,
            output,
        );
        for line in report {
            output.print_line(format!("{name}: {}", hookgate_message::escape::line(&line)));
        }
        match result {
            Ok(is_damaged) => was_damaged |= is_damaged,
            // The other stores are still worth repairing.
            Err(error) => {
                output.print_line(format!("{name}: {error}"));
                discard_staged(&directory)?;
                unrepaired_stores.push(name);
            }
        }
    }
    if !is_dry_run {
        replacement.commit(output)?;
    }
    if unrepaired_stores.is_empty() {
        Ok(was_damaged)
    } else {
        Err(RecoveryError::Unrepaired(unrepaired_stores.join(", ")))
    }
}

/// Stages the repair of one store, and returns whether it needs one.
fn repair_store(
    settings: &Settings,
    replacement: &mut Replacement,
    directory: &StoreDirectory,
    is_dry_run: bool,
    report: &mut Vec<String>,
    output: &dyn RecoveryOutput,
) -> Result<bool, RecoveryError> {
    let StoreDirectory { store, path } = directory;
    output.start_step(format!("checking {}", store.name()), None);
    let Some(found) = damage::find(directory)? else {
        report.push(
            if directory.names()?.is_empty() {
                "has no files"
            } else {
                "intact"
            }
            .to_owned(),
        );
        return Ok(false);
    };
    report.push(found);
    let beyond_repair = || RecoveryError::BeyondRepair(*store);
    let mut prepare_staging = || {
        if !is_dry_run {
            replacement.mark_unfinished(directory)?;
        }
        let staged_path = replacement.stage(directory)?.path;
        output.start_step(format!("repairing {}", store.name()), Some(&staged_path));
        Ok::<_, RecoveryError>(staged_path)
    };
    let database = match store {
        LocalStore::Data => BackupStore::Data,
        LocalStore::Parking if directory.has_contents()? => BackupStore::Parking,
        LocalStore::Parking | LocalStore::Control => return Err(beyond_repair()),
        LocalStore::History => {
            hookgate_history::repair::salvage(path, &prepare_staging()?, report)?;
            return Ok(true);
        }
        LocalStore::Payloads => {
            for object in damage::damaged_objects(path)? {
                report.push(format!(
                    "lost {}, which gets the suffix `.damaged`",
                    object.display()
                ));
                if !is_dry_run {
                    damage::quarantine(&path.join(object))?;
                }
            }
            report.push("restore these objects from a backup, or run `hookgate claims forget` for their events and send them again".to_owned());
            return Ok(true);
        }
    };
    let staged_path = prepare_staging()?;
    let lost_events = if database == BackupStore::Data && !hookgate_embedded::needs_migration(path)
    {
        hookgate_embedded::repair::salvage(path, &staged_path, report)
            .map_err(DatabaseOpenError::from)?
            .then(LostEvents::default)
    } else {
        redb_file::salvage(
            database,
            &path.join(database.file_name()),
            &staged_path.join(database.file_name()),
            report,
        )?
    };
    let lost_events = lost_events.ok_or_else(beyond_repair)?;
    if database == BackupStore::Parking {
        redb_file::keep_parking_id(settings, &staged_path)?;
    }
    if !lost_events.is_empty() && !is_dry_run {
        report.push(drop_claims(settings, &lost_events)?);
    }
    report.push(format!("kept {}", database.check_copy(&staged_path)?));
    Ok(true)
}

/// Lets providers send the lost events again, and returns a line for the report. The embedded database has been checked before.
fn drop_claims(settings: &Settings, lost_events: &LostEvents) -> Result<String, RecoveryError> {
    let Some(directory) = settings.backend.store.directory() else {
        return Ok(REMOTE_CLAIMS_ADVICE.to_owned());
    };
    let data = LocalStore::Data.at(directory.to_owned());
    let staged_path = Some(staged_directory(&data).path).filter(|path| path.exists());
    let count = lost_events.drop_claims(&staged_path.unwrap_or(data.path));
    Ok(describe_dropped_claims(
        count.map_err(DatabaseOpenError::from)?,
    ))
}

/// The step that remains after a loss if the claim store is not embedded.
pub const REMOTE_CLAIMS_ADVICE: &str =
    "run `hookgate claims forget` for a lost event before its provider sends it again";

/// Describes the effect of dropping the claims of lost events.
pub fn describe_dropped_claims(count: u64) -> String {
    format!(
        "dropped the claims that may belong to the lost events ({count}), so their providers can send them again"
    )
}
