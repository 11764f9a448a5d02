//! Reports the loss of a history or payload directory. The embedded queue records their ids. With a remote queue, a file does.

use std::path::PathBuf;

use hookgate_config_file::{Problem, Settings};
use hookgate_embedded::identity::QueueIdentity;
use hookgate_telemetry::target;
use hookgate_worker::hosted::StoreDirectories;

fn directories(settings: &Settings) -> StoreDirectories {
    let history = settings.worker.sections.history_directory();
    let payloads = settings
        .payloads
        .as_ref()
        .and_then(|store| store.directory());
    StoreDirectories::inspect(history.as_deref(), payloads)
}

/// Returns the directory with the record for a remote queue. It is never the payload directory, which several machines may mount.
fn record_directory(settings: &Settings) -> Option<PathBuf> {
    if !settings.worker_queue.is_remote() {
        return None;
    }
    let sections = &settings.worker.sections;
    sections
        .parking_directory()
        .filter(|parking| parking.exists())
        .or_else(|| settings.api.as_ref().map(|api| api.directory.clone()))
        .or_else(|| sections.history_directory())
}

pub(super) fn problems(settings: &Settings) -> Vec<Problem> {
    let directories = directories(settings);
    let losses = match settings.embedded_queue() {
        Some(queue) => {
            QueueIdentity::read_file_only(queue).map(|queue| directories.losses(&queue.directories))
        }
        None => record_directory(settings).map(|holder| directories.losses_recorded_in(&holder)),
    };
    losses.unwrap_or_default()
}

/// Records the directories that are there now.
pub(super) fn record(settings: &Settings) {
    let directories = directories(settings);
    if let Some(queue) = settings.embedded_queue() {
        if let Err(error) = QueueIdentity::update(queue, |queue| {
            directories.assign_ids(&mut queue.directories);
        }) {
            tracing::warn!(target: target::SERVE, %error, "the identity of the embedded queue cannot be recorded");
        }
    } else if let Some(holder) = record_directory(settings)
        && let Err(error) = directories.record_in(&holder)
    {
        tracing::warn!(target: target::SERVE, %error, "the ids of the history and payload directories cannot be recorded");
    }
}
