//! Logs the progress of work that delays the start.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use hookgate_interfaces::failpoint;

const REPORT_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Progress {
    task: &'static str,
    done: u64,
    total: u64,
    logged_at: Instant,
}

impl Progress {
    pub(super) fn new(task: &'static str, total: u64) -> Self {
        let logged_at = Instant::now();
        failpoint::here(failpoint::INSIDE_LONG_TASK);
        Self {
            task,
            done: 0,
            total,
            logged_at,
        }
    }

    pub(super) fn advance(&mut self, amount: u64) {
        self.done += amount;
        if self.logged_at.elapsed() >= REPORT_INTERVAL {
            self.logged_at = Instant::now();
            let percent = (self.done * 100 / self.total.max(1)).min(100);
            tracing::info!(percent, "{}", self.task);
        }
    }
}

/// Runs work that cannot report how far it is, and meanwhile logs how long it has been running.
pub(super) fn log_while<T>(task: &str, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    let log = || {
        let elapsed_seconds = started.elapsed().as_secs();
        tracing::info!(elapsed_seconds, "{task}");
    };
    report_while(REPORT_INTERVAL, log, || {
        failpoint::here(failpoint::INSIDE_LONG_TASK);
        work()
    })
}

fn report_while<T>(interval: Duration, report: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_running, finished) = mpsc::channel::<()>();
        // The work is still done if no thread can be started.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            while finished.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                report();
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_work_is_reported_repeatedly() {
        let (sender, reports) = mpsc::channel();
        let report = move || sender.send(()).unwrap();
        let work = || reports.iter().take(3).count();
        assert_eq!(report_while(Duration::from_millis(1), report, work), 3);
    }

    #[test]
    fn work_that_ends_or_panics_does_not_wait_for_a_report() {
        let run = |work: fn() -> u8| report_while(Duration::MAX, || unreachable!(), work);
        assert_eq!(run(|| 7), 7);
        assert!(std::panic::catch_unwind(|| run(|| panic!("the work failed"))).is_err());
    }
}
