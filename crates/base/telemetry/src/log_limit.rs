//! Rate-limits log lines about deliveries, so that senders cannot flood the log.
//!
//! Each combination of source and rejection kind has its own limit, and so do requests that match no source. Skipped
//! lines are counted, and the next line that is written reports the count. A summary is logged once a minute.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use hookgate_process::log::{LogPermit, LogRateLimit};

use super::OutcomeLabel;

/// The lines per second and the burst size for one source and rejection kind. This is enough to debug a misconfigured
/// provider.
const LIMITER_QUOTA: Quota = quota(1, 10);
/// The lines per second and the burst size for all sources together. The first line per minute of each source and kind
/// is charged to a separate quota of the same size, so that a flood across many sources cannot hide a new problem.
const GLOBAL_QUOTA: Quota = quota(10, 100);

/// The interval between summary lines.
const MINUTE: Duration = Duration::from_secs(60);

const fn quota(rate: u32, burst: u32) -> Quota {
    match (NonZeroU32::new(rate), NonZeroU32::new(burst)) {
        (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
        _ => unreachable!(),
    }
}

fn lock<T>(counts: &Mutex<T>) -> MutexGuard<'_, T> {
    counts.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state that all log limiters share: the overall rate limits, and the counts for the next summary line.
pub(super) struct LogBudget {
    firsts: DefaultDirectRateLimiter,
    others: DefaultDirectRateLimiter,
    outcomes: [AtomicU64; OutcomeLabel::ALL.len()],
    rejections: Mutex<BTreeMap<&'static str, u64>>,
    unroutable: AtomicU64,
    left_out: AtomicU64,
}

impl Default for LogBudget {
    fn default() -> Self {
        Self {
            firsts: RateLimiter::direct(GLOBAL_QUOTA),
            others: RateLimiter::direct(GLOBAL_QUOTA),
            outcomes: Default::default(),
            rejections: Mutex::default(),
            unroutable: AtomicU64::new(0),
            left_out: AtomicU64::new(0),
        }
    }
}

impl LogBudget {
    pub(super) fn record_outcome(&self, outcome: OutcomeLabel) {
        self.outcomes[outcome as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn count_unroutable(&self) {
        self.unroutable.fetch_add(1, Relaxed);
    }

    /// Returns a summary of the counts since the last call, and resets them. Returns `None` if all counts are zero.
    pub(super) fn summarize(&self) -> Option<String> {
        let outcomes = OutcomeLabel::ALL.map(|outcome| {
            let count = self.outcomes[outcome as usize].swap(0, Relaxed);
            (count, outcome.name())
        });
        let other_counts = [
            (self.unroutable.swap(0, Relaxed), "to unknown sources"),
            (self.left_out.swap(0, Relaxed), "lines left out"),
        ];
        let mut text = String::new();
        for (count, label) in outcomes.into_iter().chain(other_counts) {
            if count > 0 {
                let separator = if text.is_empty() { "" } else { ", " };
                let _ = write!(text, "{separator}{count} {label}");
            }
        }
        let rejections = std::mem::take(&mut *lock(&self.rejections));
        for (index, (kind, count)) in rejections.into_iter().enumerate() {
            let separator = match index {
                0 if text.is_empty() => "refused as: ",
                0 => "; refused as: ",
                _ => ", ",
            };
            let _ = write!(text, "{separator}{count} {kind}");
        }
        (!text.is_empty()).then_some(text)
    }
}

/// A rate limiter for one kind of log line.
pub struct LogLimiter {
    rate: DefaultDirectRateLimiter,
    /// Allows one line per minute to use the shared quota that is reserved for first occurrences.
    first: DefaultDirectRateLimiter,
    left_out: AtomicU64,
    lines: Arc<LogBudget>,
}

impl fmt::Debug for LogLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogLimiter").finish_non_exhaustive()
    }
}

impl LogLimiter {
    pub(super) fn new(lines: &Arc<LogBudget>) -> Self {
        Self {
            rate: RateLimiter::direct(LIMITER_QUOTA),
            first: RateLimiter::direct(Quota::per_minute(NonZeroU32::MIN)),
            left_out: AtomicU64::new(0),
            lines: Arc::clone(lines),
        }
    }

    /// Returns a permit to write one line now, or `None` if the rate limit is exceeded. Callers should get the permit
    /// before they do any expensive work to build the line.
    pub fn try_permit(&self) -> Option<LogPermit> {
        let has_capacity = |rate: &DefaultDirectRateLimiter| rate.check().is_ok();
        let is_first_allowed = || has_capacity(&self.first) && has_capacity(&self.lines.firsts);
        if !(has_capacity(&self.rate) && (is_first_allowed() || has_capacity(&self.lines.others))) {
            self.left_out.fetch_add(1, Relaxed);
            self.lines.left_out.fetch_add(1, Relaxed);
            return None;
        }
        let suppressed_count = self.left_out.swap(0, Relaxed);
        Some(LogPermit {
            suppressed: (suppressed_count > 0).then_some(suppressed_count),
        })
    }
}

impl LogRateLimit for LogLimiter {
    fn permit(&self) -> Option<LogPermit> {
        self.try_permit()
    }
}

/// One [`LogLimiter`] per rejection kind, for one source or for rejections without a source. Each limiter is created on
/// first use.
pub(super) struct RejectionLimiters {
    limiters: Mutex<Vec<(&'static str, LogLimiter)>>,
    lines: Arc<LogBudget>,
}

impl RejectionLimiters {
    pub(super) fn new(lines: &Arc<LogBudget>) -> Self {
        Self {
            limiters: Mutex::default(),
            lines: Arc::clone(lines),
        }
    }

    /// Counts a rejection for the summary line. Returns a permit if the rejection may also be logged individually.
    pub(super) fn permit_for_kind(&self, kind: &'static str) -> Option<LogPermit> {
        *lock(&self.lines.rejections).entry(kind).or_default() += 1;
        let mut limiters = lock(&self.limiters);
        let existing_index = limiters.iter().position(|(known, _)| *known == kind);
        let index = existing_index.unwrap_or_else(|| {
            limiters.push((kind, LogLimiter::new(&self.lines)));
            limiters.len() - 1
        });
        limiters[index].1.try_permit()
    }
}

/// Logs a summary line after each minute in which anything was counted. Never returns.
pub(super) async fn summarize(lines: &LogBudget) {
    let mut minutes = tokio::time::interval(MINUTE);
    minutes.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    // The first tick completes immediately.
    minutes.tick().await;
    loop {
        minutes.tick().await;
        if let Some(sum) = lines.summarize() {
            tracing::info!("in the last minute: {sum}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};

    use super::*;

    /// Captures the log output of this thread.
    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);

    impl Write for Log {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_minute_with_traffic_logs_one_line() {
        let log = Log::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt().with_writer(move || writer.clone());
        let _guard = tracing::subscriber::set_default(subscriber.with_ansi(false).finish());
        let lines = LogBudget::default();
        let simulate_traffic = async {
            lines.record_outcome(OutcomeLabel::Accepted);
            tokio::time::sleep(MINUTE * 5 / 2).await;
            lines.record_outcome(OutcomeLabel::Rejected);
            tokio::time::sleep(MINUTE).await;
        };
        tokio::select! {
            () = summarize(&lines) => {}
            () = simulate_traffic => {}
        }
        let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
        let lines: Vec<_> = log.lines().collect();
        assert_eq!(lines.len(), 2, "{log}");
        assert!(
            lines[0].ends_with("in the last minute: 1 accepted"),
            "{log}"
        );
        assert!(
            lines[1].ends_with("in the last minute: 1 rejected"),
            "{log}"
        );
    }

    #[test]
    fn a_log_flood_is_rate_limited_and_the_suppressed_lines_are_counted() {
        let lines = Arc::new(LogBudget::default());
        let limiter = LogLimiter::new(&lines);
        let logged_count = (0..10_000)
            .filter(|_| limiter.try_permit().is_some())
            .count();
        assert!((10..20).contains(&logged_count), "{logged_count} lines");
        let suppressed_count = limiter.left_out.load(Relaxed);
        assert_eq!(suppressed_count, 10_000 - logged_count as u64);
        let limiters: Vec<_> = (0..100).map(|_| LogLimiter::new(&lines)).collect();
        let mut total = 0;
        for limiter in &limiters {
            total += (0..100).filter(|_| limiter.try_permit().is_some()).count();
        }
        assert!((150..300).contains(&total), "{total} lines of all");
    }

    #[test]
    fn a_log_flood_does_not_suppress_lines_of_other_kinds_or_sources() {
        let lines = Arc::new(LogBudget::default());
        let flooded_sources: Vec<_> = (0..50).map(|_| RejectionLimiters::new(&lines)).collect();
        for source in &flooded_sources {
            let permits = (0..100).filter_map(|_| source.permit_for_kind("bad-signature"));
            assert!((1..20).contains(&permits.count()));
        }
        let first_permit = Some(LogPermit { suppressed: None });
        assert_eq!(flooded_sources[0].permit_for_kind("stale"), first_permit);
        assert_eq!(
            RejectionLimiters::new(&lines).permit_for_kind("bad-signature"),
            first_permit
        );
        let sum = lines.summarize().unwrap();
        assert!(
            sum.ends_with(" lines left out; refused as: 5001 bad-signature, 1 stale"),
            "{sum}"
        );
        assert_eq!(lines.summarize(), None);
    }

    #[test]
    fn counts_are_reset_after_each_minutes_summary() {
        let lines = LogBudget::default();
        assert_eq!(lines.summarize(), None);
        for _ in 0..3 {
            lines.record_outcome(OutcomeLabel::Accepted);
        }
        lines.record_outcome(OutcomeLabel::Duplicate);
        lines.count_unroutable();
        let expected_summary = "3 accepted, 1 duplicate, 1 to unknown sources";
        assert_eq!(lines.summarize().as_deref(), Some(expected_summary));
        assert_eq!(lines.summarize(), None);
    }
}
