//! The process's own limits: core dumps and open files.

#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::telemetry::target;

/// Keeps secrets out of core dumps, and other processes of this user from reading this one's memory and environment.
/// Where the system refuses that, the gateway serves all the same, and says so.
pub(super) fn shield() {
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    if let Err(error) = setrlimit(Resource::Core, none) {
        tracing::warn!(
            target: target::SERVE,
            %error, "core dumps cannot be switched off: one would hold secrets"
        );
    }
    #[cfg(target_os = "linux")]
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        tracing::warn!(
            target: target::SERVE,
            %error, "this process's memory cannot be kept from others of its user"
        );
    }
}

/// Beside connections: the database, listeners, the runtime's own.
const OTHER_FILES: u64 = 64;

/// Takes as many files as the system lets this process have: each connection is one, and the usual soft limit
/// is far below what is wanted here. Returns how many connections there may be then.
pub(super) fn raise_file_limit(max_connections: usize) -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    let have = match setrlimit(Resource::Nofile, raised) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    };
    let Some(have) = have.filter(|have| *have < max_connections as u64 + OTHER_FILES) else {
        return max_connections;
    };
    tracing::warn!(
        target: target::SERVE,
        "this process may have {have} files, fewer than `server.max_connections` = {max_connections}; \
         raise the hard limit (ulimit -Hn)"
    );
    usize::try_from(have.saturating_sub(OTHER_FILES).max(1)).unwrap_or(max_connections)
}
