//! The names of the worker's fail points. See [`hookgate_process::failpoint`] for how tests use them.

/// After messages are received, before they are processed.
pub const AFTER_RECEIVE: &str = "after-receive";
/// Before a destination is called.
pub const BEFORE_EFFECT: &str = "before-effect";
/// After a destination has processed the event, before the progress is recorded.
pub const AFTER_EFFECT: &str = "after-effect";
/// After one destination is recorded as done, before the next destination is called.
pub const AFTER_PROGRESS: &str = "after-progress";
/// After all destinations are done, before the message is deleted.
pub const BEFORE_ACKNOWLEDGE: &str = "before-acknowledge";
/// After the message is deleted.
pub const AFTER_ACKNOWLEDGE: &str = "after-acknowledge";
/// Before a parked event is durably stored.
pub const BEFORE_PARK: &str = "before-park";
/// After an event is parked, before its message is deleted.
pub const AFTER_PARK: &str = "after-park";
/// After a parked event is delivered, before it is removed from the parking store.
pub const AFTER_RETRY: &str = "after-retry";
/// After a parked event is removed from the parking store, before the next event is retried.
pub const AFTER_FINISH: &str = "after-finish";
/// After a parked event has failed again, before the failure is recorded.
pub const BEFORE_FAIL_AGAIN: &str = "before-fail-again";

/// Before an event is added to a backlog.
pub const BEFORE_BACKLOG: &str = "before-backlog";
/// After an event is added to a backlog, before its message is deleted.
pub const AFTER_BACKLOG: &str = "after-backlog";
/// After a key of a backlog is leased, before its first entry is attempted.
pub const AFTER_LEASE: &str = "after-lease";
/// After an entry is delivered, before it is removed from the backlog.
pub const AFTER_DRAIN: &str = "after-drain";
/// After an entry is removed from the backlog, before the next one is attempted.
pub const AFTER_REMOVE: &str = "after-remove";
/// After an attempt of an entry has failed, before the failure is recorded.
pub const BEFORE_RELEASE: &str = "before-release";
/// After an entry is added to the backlogs of its new destinations, before it is removed from the old one.
pub const AFTER_REROUTE: &str = "after-reroute";

/// The names of the backlog's fail points.
pub const BACKLOG: &[&str] = &[
    BEFORE_BACKLOG,
    AFTER_BACKLOG,
    AFTER_LEASE,
    AFTER_DRAIN,
    AFTER_REMOVE,
    BEFORE_RELEASE,
    AFTER_REROUTE,
];
/// After a large event's body has been copied, but before its backlog entry or parked event is written.
pub const AFTER_KEEP: &str = "after-keep";
/// After a large event's record has been removed, but before its copy of the body is deleted.
pub const BEFORE_UNKEEP: &str = "before-unkeep";

/// The names of all fail points that are not in [`BACKLOG`].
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

/// Kills the process if the `FAILPOINTS` variable enables this fail point. Does nothing without the `failpoints`
/// feature.
#[inline]
pub fn here(name: &str) {
    hookgate_process::failpoint::here(name);
}

/// Reads the `FAILPOINTS` variable. Does nothing without the `failpoints` feature.
pub fn setup() {
    hookgate_process::failpoint::setup();
}
