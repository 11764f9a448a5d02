//! Makes an event without a route wait while the configuration file differs from the applied one, which may lack a route
//! that the file has.
//!
//! The event compares the file itself, so it does not depend on when the file was last polled.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_config::watch::WatchedFiles;
use hookgate_process::failpoint::timer;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

/// The time that is allowed for a reload. Events then stop waiting in the worker, and move to their tenants' backlogs.
const RELOAD_TIME: Duration = Duration::from_secs(2);

/// Returns how long files must stay unchanged before they are reloaded, so that a partly written file is not applied.
pub fn settle_time() -> Duration {
    timer("reload-settle", Duration::from_secs(2))
}

/// Connects the worker with the task that reloads the file.
pub struct PendingReload {
    path: PathBuf,
    applied: watch::Sender<WatchedFiles>,
    /// The files as they were last seen, and the time at which a change of the configuration was last noticed.
    latest: Mutex<(WatchedFiles, Instant)>,
    requested: Notify,
}

impl PendingReload {
    /// `applied` has the file at `path` as the worker has loaded it.
    pub fn new(path: &Path, applied: &WatchedFiles) -> Self {
        Self {
            path: path.to_owned(),
            applied: watch::Sender::new(applied.clone()),
            latest: Mutex::new((applied.clone(), Instant::now())),
            requested: Notify::new(),
        }
    }

    fn latest(&self) -> MutexGuard<'_, (WatchedFiles, Instant)> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the time by which the file's change should be applied, or `None` if the file equals `applied`.
    fn deadline(&self, applied: &WatchedFiles) -> Option<Instant> {
        let (files, changed_at) = &mut *self.latest();
        if files.refresh(&self.path) {
            *changed_at = Instant::now();
        }
        files
            .has_changed(&self.path, applied)
            .then(|| *changed_at + settle_time() + RELOAD_TIME)
    }

    /// Returns whether the applied configuration is that of the file, after waiting for a recent change to be applied.
    pub async fn wait(&self) -> bool {
        let Some(deadline) = self.deadline(&self.applied.borrow()) else {
            return true;
        };
        if Instant::now() >= deadline {
            return false;
        }
        self.requested.notify_one();
        let mut applied = self.applied.subscribe();
        let reloaded = applied.wait_for(|applied| self.deadline(applied).is_none());
        timeout_at(deadline, reloaded).await.is_ok()
    }

    /// Completes when an event has started to wait, so that the file can be polled early.
    pub async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Records the result of a poll. Nothing else reveals a change of a configuration in S3.
    pub fn record_poll(&self, files: &WatchedFiles) {
        let mut latest = self.latest();
        if files.has_changed(&self.path, &latest.0) {
            *latest = (files.clone(), Instant::now());
        }
    }

    /// Records that the worker has the routes of `files`.
    pub fn record_applied(&self, files: &WatchedFiles) {
        self.record_poll(files);
        self.applied.send_replace(files.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use futures_util::FutureExt as _;
    use hookgate_config::watch::read_regular;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn events_wait_exactly_while_the_file_differs_from_the_applied_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hookgate.toml");
        let write = |text: &str| {
            fs::write(&path, text).unwrap();
            WatchedFiles::default().with([path.clone()], &WatchedFiles::default(), read_regular)
        };
        let pending = PendingReload::new(&path, &write("first"));
        assert_eq!(pending.wait().now_or_never(), Some(true));

        let second = write("the second");
        let reload = async {
            pending.requested().await;
            pending.record_applied(&second);
        };
        assert!(tokio::join!(pending.wait(), reload).0);

        write("an invalid one");
        assert!(!pending.wait().await);
        assert_eq!(pending.wait().now_or_never(), Some(false));
        fs::remove_file(&path).unwrap();
        assert!(!pending.wait().await);
        write("the second");
        assert_eq!(pending.wait().now_or_never(), Some(true));
    }
}
