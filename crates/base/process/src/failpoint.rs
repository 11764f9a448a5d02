//! Named points at which tests kill or stop the process. They exist only with the `failpoints` feature.
//!
//! `FAILPOINTS="NAME=3*off->return"` sends SIGKILL the fourth time that the process reaches NAME, so no destructor
//! runs and nothing is flushed. `"NAME=1*return(stop)"` sends SIGSTOP the first time, like a paused virtual machine.
//!
//! The same feature lets tests change fixed timers with [`timer`], and share compiled plugins with [`plugin_cache`].

use std::path::PathBuf;
use std::time::Duration;

#[cfg(all(feature = "failpoints", not(debug_assertions)))]
compile_error!(
    "fail points are not allowed in a release build: build without --features failpoints"
);

/// Kills or stops the process if `FAILPOINTS` configures an action for the fail point `name`.
#[cfg(feature = "failpoints")]
pub fn here(name: &str) {
    use rustix::process::{Signal, getpid, kill_process};
    fail::eval(name, |argument| {
        if argument.as_deref() == Some("stop") {
            // Send the signal to this thread, so that the thread stops right here. If the signal were sent to the
            // process, another thread could receive it while this thread runs past the fail point.
            let _ = nix::sys::signal::raise(nix::sys::signal::Signal::SIGSTOP);
            return;
        }
        let _ = kill_process(getpid(), Signal::KILL);
        loop {
            std::thread::park();
        }
    });
}

/// Reads the fail point configuration from the `FAILPOINTS` environment variable.
#[cfg(feature = "failpoints")]
pub fn setup() {
    // Leak the scenario, so that the fail points stay active until the process exits.
    std::mem::forget(fail::FailScenario::setup());
}

/// Does nothing, because the `failpoints` feature is disabled.
#[cfg(not(feature = "failpoints"))]
#[inline]
pub fn here(_: &str) {}

/// Does nothing, because the `failpoints` feature is disabled.
#[cfg(not(feature = "failpoints"))]
pub fn setup() {}

/// Returns `default`, unless a test has changed the timer with `FAILPOINT_TIMERS="NAME=MILLISECONDS;…"`.
#[inline]
pub fn timer(name: &str, default: Duration) -> Duration {
    variable("FAILPOINT_TIMERS")
        .and_then(|timers| find_timer(&timers, name))
        .unwrap_or(default)
}

/// Returns the directory in `FAILPOINT_PLUGIN_CACHE`, in which tests cache plugins if no cache is configured.
pub fn plugin_cache() -> Option<PathBuf> {
    variable("FAILPOINT_PLUGIN_CACHE").map(PathBuf::from)
}

#[inline]
fn variable(name: &str) -> Option<String> {
    if cfg!(feature = "failpoints") {
        std::env::var(name).ok()
    } else {
        None
    }
}

fn find_timer(timers: &str, name: &str) -> Option<Duration> {
    let milliseconds = timers
        .split(';')
        .find_map(|timer| timer.strip_prefix(name)?.strip_prefix('='))?;
    milliseconds.parse().ok().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_is_found_by_its_whole_name() {
        let timers = "lease-margin=1;lease=2000";
        assert_eq!(find_timer(timers, "lease"), Some(Duration::from_secs(2)));
        assert_eq!(find_timer(timers, "margin"), None);
    }
}
