//! Logs the progress of work that delays the start.

use std::time::{Duration, Instant};

/// The released log target of messages about opening the database.
pub(super) const LOG_TARGET: &str = "hookgate::embedded::file";

const INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Progress {
    task: &'static str,
    done: u64,
    total: u64,
    logged_at: Instant,
}

impl Progress {
    pub(super) fn new(task: &'static str, total: u64) -> Self {
        Self {
            task,
            done: 0,
            total,
            logged_at: Instant::now(),
        }
    }

    pub(super) fn advance(&mut self, amount: u64) {
        self.done += amount;
        if self.logged_at.elapsed() >= INTERVAL {
            self.logged_at = Instant::now();
            let percent = (self.done * 100 / self.total.max(1)).min(100);
            tracing::info!(target: LOG_TARGET, percent, "{}", self.task);
        }
    }
}
