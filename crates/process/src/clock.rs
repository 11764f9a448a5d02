//! Time as the protocol sees it: a wall clock for what is compared across processes, and a monotonic one for
//! what this process measures. Both come from here alone, so that tests own them.

pub mod skew;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The two clocks.
///
/// # What this does not do
///
/// It does not correct the wall clock. [`skew`] measures how far it is from others', and [`Deadline`] holds what must not be
/// stretched against both.
pub trait Clock: Send + Sync {
    /// Returns the ms since 1970. May jump in either direction.
    fn wall_ms(&self) -> u64;

    /// Returns the time since some moment before. Never goes back; on Linux it counts on while the machine sleeps.
    fn monotonic(&self) -> Duration;
}

/// A clock that all parts of a gateway share.
pub type SharedClock = Arc<dyn Clock>;

/// Counts a duration in whole ms; one that is too long for that counts as the longest.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The machine's clocks.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn wall_ms(&self) -> u64 {
        #[allow(clippy::disallowed_methods, reason = "this is the clock seam")]
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the time since the machine was started, its sleep included: a lease goes on at the store meanwhile.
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

/// Clocks that stand still until they are moved, each by itself.
#[derive(Debug, Default)]
pub struct ManualClock {
    wall_ms: AtomicU64,
    monotonic_ms: AtomicU64,
}

impl ManualClock {
    /// Returns a clock that shows this wall time, in ms since 1970.
    pub fn at(wall_ms: u64) -> Arc<Self> {
        Arc::new(Self {
            wall_ms: wall_ms.into(),
            monotonic_ms: AtomicU64::new(0),
        })
    }

    /// Moves both clocks forward.
    pub fn advance(&self, by: Duration) {
        let ms = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
        self.wall_ms.fetch_add(ms, Ordering::SeqCst);
        self.monotonic_ms.fetch_add(ms, Ordering::SeqCst);
    }

    /// Sets the wall clock alone.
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

/// A span that is over as soon as either clock says so: a process that was stopped, or a machine that slept,
/// must not believe that no time went by, and a wall clock that steps back must not lengthen it.
#[derive(Clone)]
pub struct Deadline {
    clock: SharedClock,
    wall_start: u64,
    monotonic_start: Duration,
    length: Duration,
}

impl Deadline {
    /// Begins now.
    pub fn start(clock: &SharedClock, length: Duration) -> Self {
        Self {
            clock: Arc::clone(clock),
            wall_start: clock.wall_ms(),
            monotonic_start: clock.monotonic(),
            length,
        }
    }

    /// Returns what has passed on the clock that ran further.
    pub fn elapsed(&self) -> Duration {
        let wall = Duration::from_millis(self.clock.wall_ms().saturating_sub(self.wall_start));
        wall.max(self.clock.monotonic().saturating_sub(self.monotonic_start))
    }

    /// Returns what is left; zero once it is over.
    pub fn left(&self) -> Duration {
        self.length.saturating_sub(self.elapsed())
    }

    /// Returns whether it still runs. A span of 5 s still runs at 5.0 s.
    pub fn is_running(&self) -> bool {
        self.elapsed() <= self.length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_700_000_000_000;

    fn span(clock: &Arc<ManualClock>) -> Deadline {
        let shared: SharedClock = Arc::<ManualClock>::clone(clock);
        Deadline::start(&shared, Duration::from_secs(5))
    }

    #[test]
    fn a_lease_counts_from_the_moment_before_its_claim_was_sent() {
        let clock = ManualClock::at(NOON);
        let lease = span(&clock);
        clock.advance(Duration::from_millis(900)); // the claim's answer
        assert_eq!(lease.left(), Duration::from_millis(4100));
        clock.advance(Duration::from_millis(4100));
        assert!(lease.is_running());
        clock.advance(Duration::from_millis(1));
        assert!(!lease.is_running());
    }

    #[test]
    fn a_suspended_owner_sees_the_wall_clocks_time() {
        let clock = ManualClock::at(NOON);
        let lease = span(&clock);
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
        let before = uptime();
        let now = SystemClock.monotonic();
        assert!(
            now + Duration::from_millis(10) >= before,
            "{now:?} {before:?}"
        );
        assert!(now <= uptime() + Duration::from_millis(10), "{now:?}");
    }

    #[test]
    fn a_wall_clock_that_steps_back_does_not_lengthen_the_lease() {
        let clock = ManualClock::at(NOON);
        let lease = span(&clock);
        clock.advance(Duration::from_secs(6));
        clock.set_wall(NOON - 3_600_000);
        assert_eq!(lease.elapsed(), Duration::from_secs(6));
        assert!(!lease.is_running());
    }
}
