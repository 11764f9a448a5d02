//! The wall clock, for the timestamps of parking records and staged rows.

use std::time::Duration;

use hookgate_process::clock::{Clock as _, SystemClock};

/// Returns the time in milliseconds since the Unix epoch.
#[cfg(not(any(test, feature = "testing")))]
pub fn wall_ms() -> u64 {
    SystemClock.wall_ms()
}

#[cfg(any(test, feature = "testing"))]
thread_local! {
    /// The time to which a test has set this thread's wall clock, and when it did so.
    static WALL_CLOCK_OVERRIDE: std::cell::Cell<Option<(u64, std::time::Instant)>> = const { std::cell::Cell::new(None) };
}

/// Returns the time in milliseconds since the Unix epoch. It advances with tokio's clock if a test has paused that.
#[cfg(any(test, feature = "testing"))]
pub fn wall_ms() -> u64 {
    static START: std::sync::LazyLock<(u64, std::time::Instant)> =
        std::sync::LazyLock::new(|| (SystemClock.wall_ms(), std::time::Instant::now()));
    // Cargo also enables the feature in programs that are built with tests. Their runtimes cannot be paused.
    let flavor = tokio::runtime::Handle::try_current().map(|runtime| runtime.runtime_flavor());
    if !matches!(flavor, Ok(tokio::runtime::RuntimeFlavor::CurrentThread)) {
        return SystemClock.wall_ms();
    }
    let (wall, since) = WALL_CLOCK_OVERRIDE.get().unwrap_or(*START);
    wall + milliseconds(tokio::time::Instant::from_std(since).elapsed())
}

/// Sets the wall clock of the current thread.
#[cfg(any(test, feature = "testing"))]
pub fn set_wall_ms(now: u64) {
    WALL_CLOCK_OVERRIDE.set(Some((now, tokio::time::Instant::now().into_std())));
}

/// Converts a duration to milliseconds, saturating at `u64::MAX`.
pub fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
