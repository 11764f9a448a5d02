//! Detects the loss of a history or payload directory. Each has a file with a random id, which another store records.
//!
//! Without an embedded queue, the record is a file in another directory of the same machine. A shared store could not tell a
//! lost directory from a new machine.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_process::directory::{STORE_ID_FILE, create_private_directory};
use uuid::Uuid;

/// The name of the file with the record.
const RECORD_FILE: &str = "DIRECTORY-IDS";

/// The ids of the directories, by the names of their sections.
type DirectoryIds = BTreeMap<String, String>;

/// A local store whose loss does not stop delivery.
struct StoreDirectory {
    section: &'static str,
    path: PathBuf,
    is_empty: bool,
    consequence: &'static str,
}

fn is_missing_or<T>(found: io::Result<T>, is_empty: impl FnOnce(T) -> bool) -> bool {
    found.map_or_else(|error| error.kind() == io::ErrorKind::NotFound, is_empty)
}

impl StoreDirectory {
    fn id(&self) -> Option<String> {
        let id = fs::read_to_string(self.path.join(STORE_ID_FILE)).ok();
        id.filter(|id| !id.is_empty())
    }

    /// A directory with contents but without an id was restored from a backup.
    fn loss_warning(&self, ids: &DirectoryIds) -> Option<Problem> {
        let recorded_id = ids.get(self.section)?;
        let state = if self.is_empty {
            "is missing or empty, although it was used before"
        } else if self.id()? != *recorded_id {
            "is not the one that was used before"
        } else {
            return None;
        };
        let message = format!(
            "the store in {} {state}: {}",
            self.path.display(),
            self.consequence
        );
        let hint =
            "delivery continues; check the path, or restore a backup with `hookgate restore DIR`";
        Some(Problem::warning(KeyPath::new(&[self.section]), message).hint(hint))
    }

    /// Returns the directory's id, which it gets now if it has none.
    fn assign_id(&self, recorded: Option<&String>) -> io::Result<String> {
        if let Some(id) = self.id() {
            return Ok(id);
        }
        create_private_directory(&self.path)?;
        let mut file = File::options()
            .append(true)
            .create(true)
            .open(self.path.join(STORE_ID_FILE))?;
        // Several queues can share a history.
        file.lock()?;
        if let Some(id) = self.id() {
            return Ok(id);
        }
        // With the recorded id, the original directory is recognized when it returns.
        let id = recorded
            .cloned()
            .unwrap_or_else(|| Uuid::new_v4().to_string());
        file.write_all(id.as_bytes())?;
        file.sync_all()?;
        Ok(id)
    }
}

/// A damaged record counts as missing.
fn read_record(holder: &Path) -> DirectoryIds {
    let record_bytes = fs::read(holder.join(RECORD_FILE)).unwrap_or_default();
    serde_json::from_slice(&record_bytes).unwrap_or_default()
}

/// The history and payload directories of a process.
pub struct StoreDirectories(Vec<StoreDirectory>);

impl StoreDirectories {
    /// Inspects the directories. Call this before either store is opened.
    pub fn inspect(history: Option<&Path>, payloads: Option<&Path>) -> Self {
        let history = history.map(|path| StoreDirectory {
            section: "history",
            path: path.to_owned(),
            is_empty: is_missing_or(
                path.join(hookgate_history::CATALOG_FILE).metadata(),
                |file| file.len() == 0,
            ),
            consequence: "earlier events cannot be searched or replayed",
        });
        let payloads = payloads.map(|path| StoreDirectory {
            section: "payloads",
            path: path.to_owned(),
            is_empty: is_missing_or(fs::read_dir(path), |mut entries| entries.next().is_none()),
            consequence: "spilled events are lost, and a large event without its body is parked",
        });
        Self(history.into_iter().chain(payloads).collect())
    }

    /// Returns a warning for each directory that is not the one in `ids`.
    pub fn losses(&self, ids: &DirectoryIds) -> Vec<Problem> {
        self.0
            .iter()
            .filter_map(|directory| directory.loss_warning(ids))
            .collect()
    }

    /// Like [`Self::losses`], for the record in the directory `holder`.
    pub fn losses_recorded_in(&self, holder: &Path) -> Vec<Problem> {
        self.losses(&read_record(holder))
    }

    /// Puts the ids of the directories in `ids`. A directory that is missing is created.
    pub fn assign_ids(&self, ids: &mut DirectoryIds) {
        for directory in &self.0 {
            // A store logs its own failures to write.
            if let Ok(id) = directory.assign_id(ids.get(directory.section)) {
                ids.insert(directory.section.into(), id);
            }
        }
    }

    /// Like [`Self::assign_ids`], for the record in the directory `holder`.
    pub fn record_in(&self, holder: &Path) -> io::Result<()> {
        let old_ids = read_record(holder);
        let mut ids = old_ids.clone();
        self.assign_ids(&mut ids);
        if ids == old_ids {
            return Ok(());
        }
        create_private_directory(holder)?;
        fs::write(holder.join(RECORD_FILE), serde_json::json!(ids).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_directory_is_reported_once_and_a_new_machine_reports_nothing() {
        let machine = tempfile::tempdir().unwrap();
        let [holder, history, payloads] =
            ["control", "history", "payloads"].map(|name| machine.path().join(name));
        let start = || {
            let directories =
                StoreDirectories::inspect(Some(history.as_path()), Some(payloads.as_path()));
            let losses = directories.losses_recorded_in(&holder);
            directories.record_in(&holder).unwrap();
            fs::write(history.join(hookgate_history::CATALOG_FILE), "events").unwrap();
            losses.len()
        };
        assert_eq!([start(), start()], [0, 0]);
        for lost in [&history, &payloads] {
            fs::remove_dir_all(lost).unwrap();
            assert_eq!([start(), start()], [1, 0]);
        }
        fs::write(payloads.join(STORE_ID_FILE), "another").unwrap();
        assert_eq!([start(), start()], [1, 0]);
    }
}
