//! Converts `[history]` to settings, and checks its store.

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_history::{HistorySettings, HistoryStore, Location, Retention};
use hookgate_postgres_client::Purpose;
use hookgate_worker::bounds;

use super::database;
use super::file::{History, ParsedSections};
use super::loader::Loader;

/// Below this size, the empty tables of the partitions would take much of the space.
const MIN_HISTORY_BYTES: usize = 16 << 20;

fn retention(section: &History) -> Retention {
    Retention {
        max_age: section.retention,
        max_size: section.max_size.0 as u64,
    }
}

/// Returns `None` if there is no such section, or if a secret of its database is unusable or skipped.
pub(super) fn read(file: &ParsedSections, loader: &mut Loader<'_>) -> Option<HistorySettings> {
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

/// Returns settings for a database whose secrets are unusable. Recording then fails as it does during an outage.
pub(super) fn unavailable_settings(section: &History) -> HistorySettings {
    HistorySettings {
        location: database::unavailable_store(String::new()),
        retention: retention(section),
    }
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
