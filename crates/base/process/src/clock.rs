//! Access to the time: a wall clock for timestamps that are compared between processes, and a monotonic clock for
//! durations within a process. Code reads both through [`Clock`], so that tests can control them.

pub mod skew;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A source of wall-clock time and monotonic time.
///
/// The wall clock is never corrected. [`skew`] measures how far it differs from the clocks of other machines, and
/// [`Deadline`] uses both clocks for time limits that must not be extended.
pub trait Clock: Send + Sync {
    /// Returns the milliseconds since the Unix epoch. The value may jump forward or backward.
    fn wall_ms(&self) -> u64;

    /// Returns the time since an arbitrary starting point. The value never decreases. On Linux, it includes the time
    /// for which the machine was suspended.
    fn monotonic(&self) -> Duration;
}

/// A clock that the components of a process share.
pub type SharedClock = Arc<dyn Clock>;

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The operating system's clocks.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn wall_ms(&self) -> u64 {
        #[allow(
            clippy::disallowed_methods,
            reason = "this is the implementation of `Clock`"
        )]
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the time since boot. Time spent suspended counts, because leases on other machines keep expiring
    /// meanwhile.
    #[cfg(target_os = "linux")]
    fn monotonic(&self) -> Duration {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
        Duration::new(seconds, u32::try_from(now.tv_nsec).unwrap_or_default())
    }

    #[cfg(not(target_os = "linux"))]
    fn monotonic(&self) -> Duration {
        static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        START.get_or_init(std::time::Instant::now).elapsed()
    }
}

/// A clock for tests. Time changes only when the test changes it, and the wall clock can be set independently.
#[derive(Debug, Default)]
pub struct ManualClock {
    wall_ms: AtomicU64,
    monotonic_ms: AtomicU64,
}

impl ManualClock {
    /// Creates a clock with this wall-clock time, in milliseconds since the Unix epoch.
    pub fn at(wall_ms: u64) -> Arc<Self> {
        Arc::new(Self {
            wall_ms: wall_ms.into(),
            monotonic_ms: AtomicU64::new(0),
        })
    }

    /// Advances both the wall clock and the monotonic clock.
    pub fn advance(&self, duration: Duration) {
        let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        self.wall_ms.fetch_add(ms, Ordering::SeqCst);
        self.monotonic_ms.fetch_add(ms, Ordering::SeqCst);
    }

    /// Sets the wall clock without changing the monotonic clock.
    pub fn set_wall(&self, wall_ms: u64) {
        self.wall_ms.store(wall_ms, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn wall_ms(&self) -> u64 {
        self.wall_ms.load(Ordering::SeqCst)
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.monotonic_ms.load(Ordering::SeqCst))
    }
}

/// A time limit that expires as soon as it has passed on either the wall clock or the monotonic clock.
///
/// The wall clock covers time that the monotonic clock may miss while the process or machine is suspended. The
/// monotonic clock prevents a backward step of the wall clock from extending the limit.
#[derive(Clone)]
pub struct Deadline {
    clock: SharedClock,
    wall_start: u64,
    monotonic_start: Duration,
    length: Duration,
}

impl Deadline {
    /// Creates a deadline that expires `length` from now.
    pub fn start(clock: &SharedClock, length: Duration) -> Self {
        Self {
            clock: Arc::clone(clock),
            wall_start: clock.wall_ms(),
            monotonic_start: clock.monotonic(),
            length,
        }
    }

    /// Returns the time since the start, measured by whichever clock has advanced more.
    pub fn elapsed(&self) -> Duration {
        let wall = Duration::from_millis(self.clock.wall_ms().saturating_sub(self.wall_start));
        wall.max(self.clock.monotonic().saturating_sub(self.monotonic_start))
    }

    /// Returns the remaining time, or zero if the deadline has expired.
    pub fn remaining(&self) -> Duration {
        self.length.saturating_sub(self.elapsed())
    }

    /// Returns `true` until the deadline has expired. A deadline of 5 s has not yet expired after exactly 5 s.
    pub fn is_running(&self) -> bool {
        self.elapsed() <= self.length
    }
}

/// Resolves when `pause` has elapsed since `last`. Never resolves if `pause` is `None`.
pub async fn after(pause: Option<Duration>, last: tokio::time::Instant) {
    match pause {
        Some(pause) => tokio::time::sleep(pause.saturating_sub(last.elapsed())).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_700_000_000_000;

    fn start_deadline(clock: &Arc<ManualClock>) -> Deadline {
        let shared_clock: SharedClock = Arc::<ManualClock>::clone(clock);
        Deadline::start(&shared_clock, Duration::from_secs(5))
    }

    #[test]
    fn a_lease_counts_from_the_moment_before_its_claim_was_sent() {
        let clock = ManualClock::at(NOON);
        let lease = start_deadline(&clock);
        clock.advance(Duration::from_millis(900)); // The response to the claim arrives.
        assert_eq!(lease.remaining(), Duration::from_millis(4100));
        clock.advance(Duration::from_millis(4100));
        assert!(lease.is_running());
        clock.advance(Duration::from_millis(1));
        assert!(!lease.is_running());
    }

    #[test]
    fn a_deadline_counts_wall_clock_time_while_the_process_is_suspended() {
        let clock = ManualClock::at(NOON);
        let lease = start_deadline(&clock);
        clock.advance(Duration::from_secs(2));
        clock.set_wall(NOON + 360_000);
        assert_eq!(lease.elapsed(), Duration::from_secs(360));
        assert!(!lease.is_running());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_monotonic_clock_counts_the_machines_sleep() {
        let uptime = || {
            let text = std::fs::read_to_string("/proc/uptime").unwrap();
            let seconds: f64 = text.split(' ').next().unwrap().parse().unwrap();
            Duration::from_secs_f64(seconds)
        };
        // `/proc/uptime` is CLOCK_BOOTTIME, in hundredths of a second.
        let uptime_before = uptime();
        let now = SystemClock.monotonic();
        assert!(
            now + Duration::from_millis(10) >= uptime_before,
            "{now:?} {uptime_before:?}"
        );
        assert!(now <= uptime() + Duration::from_millis(10), "{now:?}");
    }

    #[test]
    fn a_wall_clock_that_steps_back_does_not_lengthen_the_lease() {
        let clock = ManualClock::at(NOON);
        let lease = start_deadline(&clock);
        clock.advance(Duration::from_secs(6));
        clock.set_wall(NOON - 3_600_000);
        assert_eq!(lease.elapsed(), Duration::from_secs(6));
        assert!(!lease.is_running());
    }
}
