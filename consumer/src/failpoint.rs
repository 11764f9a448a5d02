//! The names of the worker's fail points. See [`hookgate_process::failpoint`] for how tests use them.

/// With messages received, before anything is done with them.
pub const AFTER_RECEIVE: &str = "after-receive";
/// Before a destination is called.
pub const BEFORE_EFFECT: &str = "before-effect";
/// With the effect there, but nothing noted.
pub const AFTER_EFFECT: &str = "after-effect";
/// With one destination noted as done, before the next one.
pub const AFTER_PROGRESS: &str = "after-progress";
/// With all destinations done, before the message is deleted.
pub const BEFORE_ACKNOWLEDGE: &str = "before-acknowledge";
/// With the message deleted.
pub const AFTER_ACKNOWLEDGE: &str = "after-acknowledge";
/// With an event to be parked, before that is durable.
pub const BEFORE_PARK: &str = "before-park";
/// With an event parked, before its message is deleted.
pub const AFTER_PARK: &str = "after-park";
/// With a parked event's effect there, before it is removed.
pub const AFTER_RETRY: &str = "after-retry";
/// With a parked event removed, before the next one.
pub const AFTER_FINISH: &str = "after-finish";
/// With a parked event that failed again, before that is noted.
pub const BEFORE_FAIL_AGAIN: &str = "before-fail-again";

/// All of them.
pub const ALL: [&str; 11] = [
    AFTER_RECEIVE,
    BEFORE_EFFECT,
    AFTER_EFFECT,
    AFTER_PROGRESS,
    BEFORE_ACKNOWLEDGE,
    AFTER_ACKNOWLEDGE,
    BEFORE_PARK,
    AFTER_PARK,
    AFTER_RETRY,
    AFTER_FINISH,
    BEFORE_FAIL_AGAIN,
];

/// Kills the process if the `FAILPOINTS` variable says so. Does nothing without the `failpoints` feature.
#[inline]
pub fn here(name: &str) {
    hookgate_process::failpoint::here(name);
}

/// Reads the `FAILPOINTS` variable. Does nothing without the `failpoints` feature.
pub fn setup() {
    hookgate_process::failpoint::setup();
}
