//! Converts `[history]` to settings, and checks its store.

use std::path::Path;

use hookgate_config::problem::{KeyPath, Problem, Problems};
use hookgate_history::{HistorySettings, HistoryStore, Location, Retention};
use hookgate_postgres::Purpose;

use super::file::{File, History};
use super::loader::{Loader, SecretSource};
use super::{database, load_file};
use crate::config::bounds;

/// Below this size, the empty tables of the partitions would take much of the space.
const MIN_HISTORY_BYTES: usize = 16 << 20;

fn retention(section: &History) -> Retention {
    Retention {
        max_age: section.retention,
        max_size: section.max_size.0 as u64,
    }
}

/// Returns `None` if there is no such section, or if a secret of its database is unusable or skipped.
pub(super) fn read(file: &File, loader: &mut Loader<'_>) -> Option<HistorySettings> {
    let section = file.history.as_ref()?;
    let key_path = |key| KeyPath::new(&["history", key]);
    loader.reject(
        key_path("retention"),
        bounds::check_not_zero(&section.retention),
    );
    loader.reject(
        key_path("max_size"),
        (section.max_size.0 < MIN_HISTORY_BYTES).then_some("the value must be at least \"16MiB\""),
    );
    let is_empty = section
        .path
        .as_ref()
        .is_some_and(|path| path.as_os_str().is_empty());
    loader.reject(
        key_path("path"),
        is_empty.then_some("the path must not be empty"),
    );
    let location = match &section.database {
        None => Location::Directory(section.directory(loader.directory)?),
        Some(name) => {
            let conflict_message = "this key cannot be combined with `history.path`\nhint: set only one of the two keys";
            loader.reject(
                key_path("database"),
                section.path.as_ref().map(|_| conflict_message),
            );
            database::store_location(
                file,
                name,
                ("history", Purpose::History),
                &key_path("database"),
                loader,
            )?
        }
    };
    Some(HistorySettings {
        location,
        retention: retention(section),
    })
}

/// Like [`read`], for a worker that runs by itself. An unusable secret is only a warning, so that it cannot stop deliveries.
/// Call this after reading the other sections, for which the same secret would be an error.
pub(super) fn read_or_unavailable(file: &File, loader: &mut Loader<'_>) -> Option<HistorySettings> {
    let secrets = std::mem::replace(&mut loader.secrets, SecretSource::Skip);
    read(file, loader);
    loader.secrets = secrets;
    loader
        .with_warnings(|loader| read(file, loader))
        .or(file.history.as_ref().map(unavailable_settings))
}

/// Returns settings for a database whose secrets are unusable. Recording then fails as it does during an outage.
pub(super) fn unavailable_settings(section: &History) -> HistorySettings {
    HistorySettings {
        location: database::unavailable_store(String::new()),
        retention: retention(section),
    }
}

/// Reads only `[history]` and its database from a worker's file.
pub(crate) fn load(path: &Path) -> Result<Option<HistorySettings>, Problems> {
    Ok(load_file(path, |file, loader| Some(read(&file, loader)))?.settings)
}

/// Connects to the store. A problem is only a warning, because events are delivered without the history. This function
/// blocks.
pub fn check_history(settings: &HistorySettings) -> Option<Problem> {
    let error = HistoryStore::check(&settings.location).err()?;
    Some(Problem::warning(
        KeyPath::new(&["history"]),
        format!("the history cannot be recorded: {error}"),
    ))
}
