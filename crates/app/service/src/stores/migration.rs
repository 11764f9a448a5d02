//! Migrates the control store, its snapshots and the history, if they are on this machine.

use hookgate_api::{SNAPSHOT_FILE, WORKER_SNAPSHOT_FILE};
use hookgate_config_file::Settings;
use hookgate_history::Location;
use hookgate_migrate::{CONTROL, HISTORY};
use hookgate_telemetry::target;

/// A failure is only logged. Opening the store then fails, and its user decides whether that stops the start.
pub(crate) fn migrate_local(settings: &Settings) {
    let mut results = Vec::new();
    match &settings.api {
        Some(api) if api.is_shared => {
            for name in [SNAPSHOT_FILE, WORKER_SNAPSHOT_FILE] {
                results.push((name, CONTROL.migrate_file(&api.directory.join(name))));
            }
        }
        Some(api) => {
            let location = Location::Directory(api.directory.clone());
            results.push((CONTROL.name, CONTROL.migrate(&location)));
        }
        None => {}
    }
    if let Some(directory) = settings.worker.sections.history_directory() {
        results.push((
            HISTORY.name,
            HISTORY.migrate(&Location::Directory(directory)),
        ));
    }
    for (store, result) in results {
        match result {
            Ok(Some(versions)) if versions.from != versions.to => {
                tracing::info!(target: target::SERVE, store, "a store {versions}");
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(target: target::SERVE, store, %error, "the version of a store cannot be read or upgraded");
            }
        }
    }
}
