//! Decides which failures of a backend are logged, so that an outage logs its start, a periodic count and its end
//! instead of one line per event.
//!
//! A success does not reset the interval between lines. A backend that fails only some calls therefore logs as little as
//! one that fails all of them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::clock::SharedClock;
use crate::log::LogPermit;

/// The minimum time between two lines of one kind. It is well below a minute, the shortest period of an alarm on log
/// lines, so that such an alarm stays raised during the outage.
const MIN_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Counts the failures of one backend, and limits the log lines about them.
pub struct OutageLog {
    clock: SharedClock,
    /// True while there are failures whose end has not been reported. Successes read only this flag.
    is_failing: AtomicBool,
    counts: Mutex<OutageCounts>,
}

#[derive(Default)]
struct OutageCounts {
    /// For each kind of line, the monotonic time at which the next is due, and the failures since the last.
    kinds: BTreeMap<&'static str, (Duration, u64)>,
    /// The failures since the end of the previous outage.
    failures: u64,
    /// The monotonic time from which the end may be reported.
    end_due: Duration,
}

impl OutageLog {
    /// Creates the log of a backend that has not failed yet.
    pub fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            is_failing: AtomicBool::new(false),
            counts: Mutex::default(),
        }
    }

    fn counts(&self) -> MutexGuard<'_, OutageCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a failure. Returns a permit if a line of this kind is due.
    pub fn failed(&self, kind: &'static str) -> Option<LogPermit> {
        let now = self.clock.monotonic();
        let mut counts = self.counts();
        self.is_failing.store(true, Relaxed);
        counts.failures += 1;
        let (due, omitted) = counts.kinds.entry(kind).or_default();
        if now < *due {
            *omitted += 1;
            return None;
        }
        *due = now + MIN_LOG_INTERVAL;
        let omitted = std::mem::take(omitted);
        // The first success after a logged failure is always reported.
        counts.end_due = now;
        Some(LogPermit {
            suppressed: (omitted > 0).then_some(omitted),
        })
    }

    /// Records a success. Returns the number of failures if the caller should log the end of an outage.
    pub fn succeeded(&self) -> Option<u64> {
        if !self.is_failing.load(Relaxed) {
            return None;
        }
        let now = self.clock.monotonic();
        let mut counts = self.counts();
        if counts.failures == 0 || now < counts.end_due {
            return None;
        }
        self.is_failing.store(false, Relaxed);
        counts.end_due = now + MIN_LOG_INTERVAL;
        for (_, omitted) in counts.kinds.values_mut() {
            *omitted = 0;
        }
        Some(std::mem::take(&mut counts.failures))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::clock::ManualClock;

    use super::*;

    #[test]
    fn an_outage_logs_its_start_a_periodic_count_and_its_end() {
        let clock = ManualClock::at(0);
        let log = OutageLog::new(Arc::<ManualClock>::clone(&clock));
        assert_eq!(log.succeeded(), None);
        assert_eq!(log.failed("a"), Some(LogPermit { suppressed: None }));
        assert_eq!((0..100).filter_map(|_| log.failed("a")).count(), 0);
        assert_eq!(log.failed("b"), Some(LogPermit { suppressed: None }));
        clock.advance(MIN_LOG_INTERVAL);
        assert_eq!(log.failed("a").unwrap().suppressed, Some(100));
        assert_eq!(log.succeeded(), Some(103));
        assert_eq!(log.succeeded(), None);
    }

    #[test]
    fn alternating_failures_and_successes_log_few_lines_and_are_all_counted() {
        let clock = ManualClock::at(0);
        let log = OutageLog::new(Arc::<ManualClock>::clone(&clock));
        assert!(log.failed("a").is_some());
        assert_eq!(log.succeeded(), Some(1));
        for _ in 0..100 {
            assert_eq!((log.failed("a"), log.succeeded()), (None, None));
        }
        clock.advance(MIN_LOG_INTERVAL);
        assert_eq!(log.succeeded(), Some(100));
    }
}
