//! Finds damage in the local stores.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_backup::stopped::{self, StoreLock};
use hookgate_backup::store::BackupStore;
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::{Problem, Settings};
use hookgate_history::repair as history;
use hookgate_ingest::pipeline::is_damaged_spill;
use hookgate_ingest::spill::DAMAGED_SUFFIX;
use hookgate_parking::file::layout as parking_file;
use hookgate_payloads::{LARGE_PREFIX, SPILL_PREFIX};

use super::replacement::{expect_finished, rename};
use super::store::{CONTROL_FILE, LocalStore, StoreDirectory};
use super::{RecoveryError, first_line, manifest, redb_file};

/// The time after which `check` begins to read no further partition of the history.
const HISTORY_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Reads all of a store that no process has open, and describes the first damage.
pub(super) fn find(directory: &StoreDirectory) -> Result<Option<String>, RecoveryError> {
    let path = &directory.path;
    if directory.store == LocalStore::Parking && parking_file::is_lost(path) {
        return Ok(Some("its file is missing or empty".to_owned()));
    }
    if directory.names()?.is_empty() {
        return Ok(None);
    }
    if directory.store != LocalStore::Payloads && !directory.has_contents()? {
        return Ok(Some("its files are empty".to_owned()));
    }
    let in_redb = |store: BackupStore| redb_file::find_damage(store, &path.join(store.file_name()));
    match directory.store {
        LocalStore::Data if hookgate_embedded::needs_migration(path) => in_redb(BackupStore::Data),
        LocalStore::Data => find_in_log(path),
        LocalStore::Parking => in_redb(BackupStore::Parking),
        LocalStore::Payloads => {
            let objects = damaged_objects(path)?;
            Ok(objects
                .first()
                .map(|object| format!("{} does not match its digest", object.display())))
        }
        LocalStore::History => Ok(history::find_damage(path, None)?),
        LocalStore::Control => find_in_control_store(path),
    }
}

fn find_in_log(directory: &Path) -> Result<Option<String>, RecoveryError> {
    match hookgate_embedded::repair::verify(directory) {
        Err(error) if error.is_damage() => Ok(Some(first_line(&error))),
        verified => Ok(verified.map(|()| None)?),
    }
}

/// Describes the damage in a control store, which may be in use.
pub fn find_in_control_store(directory: &Path) -> Result<Option<String>, RecoveryError> {
    let path = directory.join(CONTROL_FILE);
    Ok(path
        .exists()
        .then(|| history::find_damage_in_file(&path))
        .transpose()?
        .flatten())
}

/// Returns the large bodies and spilled events that do not match their digests. The digest of a kept copy is in its entry,
/// with which the worker compares it.
pub fn damaged_objects(directory: &Path) -> Result<Vec<PathBuf>, RecoveryError> {
    let mut damaged_keys = Vec::new();
    for key in LocalStore::Payloads.at(directory.to_owned()).files()? {
        let path = directory.join(&key);
        let name = key.file_name().unwrap_or_default().to_string_lossy();
        // Both kinds of object are at `AREA/TENANT/SOURCE/NAME`.
        let is_object = key.iter().count() == 4 && !name.ends_with(DAMAGED_SUFFIX);
        let is_damaged = if is_object && key.starts_with(LARGE_PREFIX) {
            manifest::digest(&path).map(|digest| digest != name)
        } else if is_object && key.starts_with(SPILL_PREFIX) {
            fs::read(&path).map(|bytes| is_damaged_spill(bytes.into()))
        } else {
            Ok(false)
        };
        if is_damaged.map_err(RecoveryError::at(&path))? {
            damaged_keys.push(key);
        }
    }
    Ok(damaged_keys)
}

/// Renames a damaged object as the spill does.
pub(super) fn quarantine(object: &Path) -> Result<(), RecoveryError> {
    let mut name = object.as_os_str().to_owned();
    name.push(DAMAGED_SUFFIX);
    rename(object, Path::new(&name))
}

/// Like `find`, for a store that may be in use. It holds no lock while it reads, so that a gateway can start meanwhile.
fn find_without_lock(directory: &StoreDirectory) -> Option<String> {
    let path = &directory.path;
    let is_open = |store| matches!(stopped::lock(store, path), Ok(StoreLock::InUse));
    let while_stopped = |store| find(directory).ok()?.filter(|_| !is_open(store));
    match directory.store {
        LocalStore::Data if hookgate_embedded::needs_migration(path) => {
            (!is_open(BackupStore::Data)).then(|| while_stopped(BackupStore::Data))?
        }
        LocalStore::Data => {
            // The check of the directory reports these errors.
            hookgate_embedded::probe_directory(path).ok()?;
            // A running gateway can cause an error by deleting a file, but not the same one twice.
            let first_finding = find_in_log(path).ok()??;
            find_in_log(path)
                .ok()?
                .filter(|second| *second == first_finding)
        }
        LocalStore::Parking if is_open(BackupStore::Parking) => {
            redb_file::find_damage_while_open(&path.join(BackupStore::Parking.file_name()))
        }
        LocalStore::Parking => directory
            .has_contents()
            .ok()?
            .then(|| while_stopped(BackupStore::Parking))?,
        LocalStore::Payloads => None,
        LocalStore::History => history::find_damage(path, Some(HISTORY_CHECK_TIMEOUT)).ok()?,
        LocalStore::Control => find_in_control_store(path).ok()?,
    }
}

/// Returns the warnings of `check`. Other checks report a store that is lost or cannot be accessed.
pub fn problems(settings: &Settings) -> Vec<Problem> {
    if let Err(error) = expect_finished(settings) {
        return vec![Problem::warning(KeyPath::new(&[]), error.to_string())];
    }
    let problem = |directory: &StoreDirectory| {
        let message = format!(
            "the store in {} is damaged: {}",
            directory.path.display(),
            find_without_lock(directory)?
        );
        let (section, command) = match directory.store {
            LocalStore::Data => ("store", "repair"),
            LocalStore::Control => ("api", "restore DIR --only control --force"),
            other => (other.name(), "repair"),
        };
        let hint = format!("stop Hookgate, and run `hookgate {command}`");
        Some(Problem::warning(KeyPath::new(&[section, "path"]), message).hint(hint))
    };
    StoreDirectory::all(settings)
        .iter()
        .filter_map(problem)
        .collect()
}
