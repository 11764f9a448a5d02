//! Lets an event without a route wait until a change to the configuration file has been applied, because the change may add one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_config::watch::FileStamp;
use hookgate_process::clock::after;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// How long an event waits. After that, it moves to its tenant's backlog.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// Connects the worker with the task that polls the file.
pub struct PendingReload {
    path: PathBuf,
    /// The file's metadata before the last poll that left nothing to apply.
    polled: watch::Sender<Option<FileStamp>>,
    requested: Notify,
}

impl PendingReload {
    /// Nothing ever waits for a `path` that is not a local file.
    pub fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            polled: watch::Sender::default(),
            requested: Notify::new(),
        }
    }

    /// Returns whether the saved file has been applied or rejected.
    pub async fn wait(&self) -> bool {
        let mut polled_receiver = self.polled.subscribe();
        let poll_finished = polled_receiver.wait_for(|polled| {
            let now = FileStamp::read(&self.path);
            let is_pending = now.is_some() && now != *polled;
            if is_pending {
                self.requested.notify_one();
            }
            !is_pending
        });
        timeout(MAX_WAIT, poll_finished).await.is_ok()
    }

    /// Completes when `interval` has passed, or sooner if an event is waiting and no change has yet to settle. Returns the
    /// argument for [`Self::finish`]. Without an interval, changes need a signal, so this only releases waiting events.
    pub async fn next_poll(
        &self,
        interval: Option<Duration>,
        since: Instant,
        is_settling: bool,
    ) -> Option<FileStamp> {
        loop {
            tokio::select! {
                () = after(interval, since) => {}
                () = self.requested.notified(), if !is_settling => {}
            }
            let stamp = FileStamp::read(&self.path);
            if interval.is_some() {
                return stamp;
            }
            self.finish(stamp);
        }
    }

    /// Records that a poll has left nothing to apply.
    pub fn finish(&self, stamp: Option<FileStamp>) {
        self.polled.send_replace(stamp);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_changed_file_is_polled_at_once_unless_polling_is_off() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let pending = PendingReload::new(file.path());
        let poll = |interval| pending.next_poll(interval, Instant::now(), false);
        let hourly_poll = async { pending.finish(poll(Some(Duration::from_hours(1))).await) };
        assert!(tokio::join!(pending.wait(), hourly_poll).0);
        assert!(pending.wait().await);

        std::fs::write(file.path(), "changed").unwrap();
        assert!(!pending.wait().await);
        tokio::select! {
            is_applied = pending.wait() => assert!(is_applied),
            _ = poll(None) => panic!("polling is off"),
        }
    }
}
