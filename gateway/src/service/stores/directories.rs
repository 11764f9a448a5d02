//! Reports the loss of a history or payload directory. Each has a file with a random id, which the embedded queue records.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use hookgate_process::directory::{STORE_ID, create_private_directory};
use uuid::Uuid;

use crate::config::problem::KeyPath;
use crate::config::{Problem, Settings};
use crate::embedded::identity::QueueIdentity;
use crate::telemetry::target;

/// A local store whose loss does not stop delivery.
struct StoreDirectory {
    section: &'static str,
    path: PathBuf,
    is_empty: bool,
    consequence: &'static str,
}

fn directories(settings: &Settings) -> impl Iterator<Item = StoreDirectory> {
    let history = settings
        .worker
        .sections
        .history_directory()
        .map(|path| StoreDirectory {
            section: "history",
            is_empty: is_missing_or(path.join(hookgate_history::CATALOG).metadata(), |file| {
                file.len() == 0
            }),
            path,
            consequence: "earlier events cannot be searched or replayed",
        });
    let payloads = settings
        .payloads
        .as_ref()
        .and_then(|store| store.directory());
    let payloads = payloads.map(|path| StoreDirectory {
        section: "payloads",
        is_empty: is_missing_or(fs::read_dir(path), |mut entries| entries.next().is_none()),
        path: path.to_owned(),
        consequence: "spilled events are lost, and a large event without its body is parked",
    });
    history.into_iter().chain(payloads)
}

fn is_missing_or<T>(found: io::Result<T>, is_empty: impl FnOnce(T) -> bool) -> bool {
    found.map_or_else(|error| error.kind() == io::ErrorKind::NotFound, is_empty)
}

impl StoreDirectory {
    fn id(&self) -> Option<String> {
        let id = fs::read_to_string(self.path.join(STORE_ID)).ok();
        id.filter(|id| !id.is_empty())
    }

    /// A directory with contents but without an id was restored from a backup.
    fn loss(&self, queue: &QueueIdentity) -> Option<Problem> {
        let recorded = queue.directories.get(self.section)?;
        let state = if self.is_empty {
            "is missing or empty, although it was used before"
        } else if self.id()? != *recorded {
            "is not the one that was used before"
        } else {
            return None;
        };
        let what = format!(
            "the store in {} {state}: {}",
            self.path.display(),
            self.consequence
        );
        let hint =
            "delivery continues; check the path, or restore a backup with `hookgate restore DIR`";
        Some(Problem::warning(KeyPath::new(&[self.section]), what).hint(hint))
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
            .open(self.path.join(STORE_ID))?;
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

pub(super) fn problems(settings: &Settings) -> Vec<Problem> {
    let Some(queue) = settings.embedded_queue() else {
        return Vec::new();
    };
    let identity = QueueIdentity::stored(queue).unwrap_or_default();
    let losses = directories(settings).filter_map(|directory| directory.loss(&identity));
    losses.collect()
}

/// Records the directories that are there now.
pub(super) fn record(settings: &Settings) {
    let Some(queue) = settings.embedded_queue() else {
        return;
    };
    let updated = QueueIdentity::update(queue, |identity| {
        for directory in directories(settings) {
            // A store logs its own failures to write.
            if let Ok(id) = directory.assign_id(identity.directories.get(directory.section)) {
                identity.directories.insert(directory.section.into(), id);
            }
        }
    });
    if let Err(error) = updated {
        tracing::warn!(target: target::SERVE, %error, "the identity of the embedded queue cannot be recorded");
    }
}
