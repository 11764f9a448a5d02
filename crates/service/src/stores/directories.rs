//! Reports the loss of a history or payload directory. Each has a file with a random id, which the embedded queue records.
//! With SQS, the record is beside the parking file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use hookgate_embedded::identity::QueueIdentity;
use hookgate_process::directory::{STORE_ID, create_private_directory};
use hookgate_settings::problem::KeyPath;
use hookgate_settings::settings::WorkerQueue;
use hookgate_settings::{Problem, Settings};
use hookgate_telemetry::target;
use uuid::Uuid;

/// The ids of the directories, by the names of their sections.
type DirectoryIds = BTreeMap<String, String>;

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
    fn loss(&self, ids: &DirectoryIds) -> Option<Problem> {
        let recorded = ids.get(self.section)?;
        let state = if self.is_empty {
            "is missing or empty, although it was used before"
        } else if self.id()? != *recorded {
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

/// Returns the file with the record for SQS. A shared parking store cannot tell a lost directory from a new machine.
fn record_file(settings: &Settings) -> Option<PathBuf> {
    let parking = settings.worker.sections.parking_directory()?;
    let is_sqs = matches!(settings.worker_queue, WorkerQueue::Sqs { .. });
    (is_sqs && parking.exists()).then(|| parking.join("DIRECTORY-IDS"))
}

/// A damaged record counts as missing.
fn recorded(settings: &Settings) -> Option<DirectoryIds> {
    match settings.embedded_queue() {
        Some(queue) => Some(QueueIdentity::stored(queue)?.directories),
        None => serde_json::from_slice(&fs::read(record_file(settings)?).ok()?).ok(),
    }
}

pub(super) fn problems(settings: &Settings) -> Vec<Problem> {
    let ids = recorded(settings).unwrap_or_default();
    let losses = directories(settings).filter_map(|directory| directory.loss(&ids));
    losses.collect()
}

/// Records the directories that are there now.
pub(super) fn record(settings: &Settings) {
    let assign = |ids: &mut DirectoryIds| {
        for directory in directories(settings) {
            // A store logs its own failures to write.
            if let Ok(id) = directory.assign_id(ids.get(directory.section)) {
                ids.insert(directory.section.into(), id);
            }
        }
    };
    if let Some(queue) = settings.embedded_queue() {
        if let Err(error) = QueueIdentity::update(queue, |queue| assign(&mut queue.directories)) {
            tracing::warn!(target: target::SERVE, %error, "the identity of the embedded queue cannot be recorded");
        }
    } else if let Some(file) = record_file(settings) {
        let before = recorded(settings).unwrap_or_default();
        let mut ids = before.clone();
        assign(&mut ids);
        if ids != before
            && let Err(error) = fs::write(file, serde_json::json!(ids).to_string())
        {
            tracing::warn!(target: target::SERVE, %error, "the ids of the history and payload directories cannot be recorded");
        }
    }
}
