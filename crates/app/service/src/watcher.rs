//! The loop that decides when `hookgate serve` and `hookgate relay` reload their configuration.

use std::sync::Arc;

use hookgate_config::watch::{ReloadIntervals, WatchedFiles};
use hookgate_engine::pending_reload::{PendingReload, settle_time};
use hookgate_process::clock::after;
use tokio::signal::unix::Signal;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{Instant, sleep_until};

/// The minimum number of polls while a change settles.
const SETTLING_POLLS: u32 = 8;

/// A program's steps of reloading. They never overlap, and may block on the disk or on AWS.
pub trait Reload: Send + Sync + 'static {
    /// The details of a successful reload that the log shows.
    type Summary: Send;

    /// Returns the current intervals, without blocking.
    fn intervals(&self) -> ReloadIntervals;

    /// Returns the state of the watched files, or `None` if they are unchanged since the last attempt to reload.
    fn changed_files(&self) -> Option<WatchedFiles>;

    /// Runs before a reload that SIGHUP has requested.
    fn on_hangup(&self);

    /// Loads and applies the configuration. After an error, nothing has changed.
    fn reload(&self) -> Result<Self::Summary, String>;

    /// Logs and counts the result of a reload, without blocking.
    fn report(&self, outcome: Result<Self::Summary, String>);

    /// Applies secrets that were rotated in AWS.
    fn refresh(&self);

    /// Runs after every step that may block.
    fn after_step(&self) {}
}

/// Polls the files and the secrets in AWS for changes, and reloads immediately on SIGHUP. Never returns.
pub async fn watch<R: Reload>(program: Arc<R>, pending: Arc<PendingReload>, mut hangup: Signal) {
    // The changed files, and the time since which they have had this content.
    let mut change: Option<(WatchedFiles, Instant)> = None;
    let mut polled_at = Instant::now();
    let mut refreshed_at = Instant::now();
    loop {
        let intervals = program.intervals();
        let is_settling = change.is_some();
        let next_poll = async {
            match intervals.poll {
                Some(interval) if is_settling => {
                    sleep_until(polled_at + interval.min(settle_time() / SETTLING_POLLS)).await;
                }
                interval => tokio::select! {
                    () = after(interval, polled_at) => {}
                    () = pending.requested(), if interval.is_some() => {}
                },
            }
        };
        tokio::select! {
            _ = hangup.recv() => {
                change = None;
                let _ = run_step(&program, R::on_hangup).await;
                reload(&program).await;
            }
            () = next_poll => {
                let files = run_step(&program, R::changed_files).await.unwrap_or_default();
                let unchanged = change.filter(|(before, _)| Some(before) == files.as_ref());
                change = unchanged.or(files.map(|files| (files, Instant::now())));
                if change.take_if(|(_, since)| since.elapsed() >= settle_time()).is_some() {
                    reload(&program).await;
                }
                polled_at = Instant::now();
            }
            () = after(intervals.refresh, refreshed_at) => {
                let _ = run_step(&program, R::refresh).await;
                refreshed_at = Instant::now();
            }
            () = after(intervals.idle, Instant::now()) => {
                let _ = run_step(&program, |_| ()).await;
            }
        }
    }
}

async fn reload<R: Reload>(program: &Arc<R>) {
    let outcome = run_step(program, R::reload).await;
    let outcome = outcome.map_err(|error| format!("the reload failed unexpectedly: {error}"));
    program.report(outcome.flatten());
}

async fn run_step<R: Reload, T: Send + 'static>(
    program: &Arc<R>,
    step: fn(&R) -> T,
) -> Result<T, JoinError> {
    let program = Arc::clone(program);
    let task = spawn_blocking(move || {
        let result = step(&program);
        program.after_step();
        result
    });
    task.await
}
