//! Named points at which tests kill or stop the process. They exist only with the `failpoints` feature.
//!
//! `FAILPOINTS="NAME=3*off->return"` sends SIGKILL the fourth time that the process reaches NAME, so no destructor
//! runs and nothing is flushed. `"NAME=1*return(stop)"` sends SIGSTOP the first time, like a paused virtual machine.

#[cfg(all(feature = "failpoints", not(debug_assertions)))]
compile_error!("fail points have no place in a release build: build without --features failpoints");

/// Kills or stops the process if a test says so.
#[cfg(feature = "failpoints")]
pub fn here(name: &str) {
    use rustix::process::{Signal, getpid, kill_process};
    fail::eval(name, |argument| {
        if argument.as_deref() == Some("stop") {
            // To this thread, which goes no further until it is continued. A signal to the process may be taken
            // by another thread, and this one still come past the check that the stop is to fall before.
            let _ = nix::sys::signal::raise(nix::sys::signal::Signal::SIGSTOP);
            return;
        }
        let _ = kill_process(getpid(), Signal::KILL);
        loop {
            std::thread::park();
        }
    });
}

/// Reads what tests ask for from the environment.
#[cfg(feature = "failpoints")]
pub fn setup() {
    // Kept for as long as the process lives.
    std::mem::forget(fail::FailScenario::setup());
}

/// Nothing, in a build without fail points.
#[cfg(not(feature = "failpoints"))]
#[inline]
pub fn here(_: &str) {}

/// Nothing, in a build without fail points.
#[cfg(not(feature = "failpoints"))]
pub fn setup() {}
