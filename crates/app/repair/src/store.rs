//! The stores that can be on this machine, and which files belong to each.

use std::path::{Path, PathBuf};

use hookgate_config_file::Settings;
use hookgate_parking::file::layout as parking_file;
use hookgate_payloads::{KEPT_PREFIX, LARGE_PREFIX, SPILL_PREFIX};

use super::{RecoveryError, files_below, names_in};

pub(super) const CONTROL_FILE: &str = "control.sqlite";

/// A store that can be kept on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LocalStore {
    /// The embedded queue and claims.
    #[value(alias = "queue", help = None)]
    Data,
    /// The parked events.
    #[value(help = None)]
    Parking,
    /// The large bodies and the spill.
    #[value(help = None)]
    Payloads,
    /// The records of past deliveries.
    #[value(help = None)]
    History,
    /// The tenants and tokens of the management API.
    #[value(help = None)]
    Control,
}

impl LocalStore {
    /// All kinds of local store.
    pub const ALL: [Self; 5] = [
        Self::Data,
        Self::Parking,
        Self::Payloads,
        Self::History,
        Self::Control,
    ];

    /// Returns the store's name, which is also the name of its directory in a backup.
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Parking => "parking",
            Self::Payloads => "payloads",
            Self::History => "history",
            Self::Control => "control",
        }
    }

    /// Returns `None` if the store is remote or not configured.
    pub fn directory(self, settings: &Settings) -> Option<PathBuf> {
        let backend = &settings.backend;
        match self {
            Self::Data => backend
                .store
                .directory()
                .or(backend.queue.directory())
                .map(Path::to_owned),
            Self::Parking => settings.worker.sections.parking_directory(),
            Self::Payloads => settings.payloads.as_ref()?.directory().map(Path::to_owned),
            Self::History => settings.worker.sections.history_directory(),
            Self::Control => settings.api.as_ref()?.store_directory().map(Path::to_owned),
        }
    }

    /// Returns whether a directory has files of this store. One that cannot be read has none.
    pub fn has_contents_in(self, path: &Path) -> bool {
        self.at(path.to_owned()).has_contents().unwrap_or(false)
    }

    pub(super) fn at(self, path: PathBuf) -> StoreDirectory {
        StoreDirectory { store: self, path }
    }

    fn owns_file(self, name: &Path) -> bool {
        let is_one_of = |names: &[&str]| names.iter().any(|own| name == Path::new(own));
        match self {
            Self::Data => is_one_of(&hookgate_embedded::repair::DATABASE_FILE_NAMES),
            Self::Parking => is_one_of(&[parking_file::FILE]),
            Self::Payloads => is_one_of(&[LARGE_PREFIX, KEPT_PREFIX, SPILL_PREFIX]),
            Self::History => hookgate_history::repair::is_history_file(main_file(name)),
            Self::Control => main_file(name) == CONTROL_FILE,
        }
    }
}

/// Returns the database that one of SQLite's auxiliary files belongs to, and any other name unchanged.
pub(super) fn main_file(name: &Path) -> &str {
    let name = name.to_str().unwrap_or_default();
    ["-wal", "-shm", "-journal"]
        .into_iter()
        .find_map(|suffix| name.strip_suffix(suffix))
        .unwrap_or(name)
}

/// A store and its directory, which can contain other stores and other files too.
#[derive(Clone)]
pub(super) struct StoreDirectory {
    pub store: LocalStore,
    pub path: PathBuf,
}

impl StoreDirectory {
    /// Returns the locations of the configured local stores.
    pub fn all(settings: &Settings) -> Vec<Self> {
        LocalStore::ALL
            .into_iter()
            .filter_map(|store| Some(store.at(store.directory(settings)?)))
            .collect()
    }

    /// Returns the names in the directory that belong to the store.
    pub fn names(&self) -> Result<Vec<PathBuf>, RecoveryError> {
        let mut names = names_in(&self.path)?;
        names.retain(|name| self.store.owns_file(name));
        Ok(names)
    }

    /// Returns the store's files, relative to the directory.
    pub fn files(&self) -> Result<Vec<PathBuf>, RecoveryError> {
        files_below(&self.path, self.names()?)
    }

    /// Returns whether the store already has files.
    pub fn has_contents(&self) -> Result<bool, RecoveryError> {
        let is_empty = |file: &PathBuf| {
            self.path
                .join(file)
                .metadata()
                .is_ok_and(|file| file.len() == 0)
        };
        Ok(!self.files()?.iter().all(is_empty))
    }
}
