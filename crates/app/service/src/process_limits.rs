//! Sets the process's resource limits for core dumps and open files.

use hookgate_telemetry::target;

#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use rustix::process::{Resource, Rlimit, setrlimit};

/// Protects secrets by disabling core dumps and preventing other processes of the same user from reading this process's
/// memory and environment. If the system does not allow that, logs a warning and continues.
pub(super) fn protect_process_memory() {
    let zero_limit = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    if let Err(error) = setrlimit(Resource::Core, zero_limit) {
        tracing::warn!(
            target: target::SERVE,
            %error, "cannot disable core dumps: a core dump would contain secrets"
        );
    }
    #[cfg(target_os = "linux")]
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        tracing::warn!(
            target: target::SERVE,
            %error, "cannot protect this process's memory from other processes of the same user"
        );
    }
}

/// The file descriptors reserved for the database, the listeners and the runtime.
const RESERVED_DESCRIPTORS: u64 = 64;

/// Raises the limit on open files. Returns `max_connections`, reduced if the limit does not allow that many.
pub(super) fn raise_file_limit(max_connections: usize) -> usize {
    let file_limit = hookgate_process::limits::raise_open_files();
    let Some(have) =
        file_limit.filter(|have| *have < max_connections as u64 + RESERVED_DESCRIPTORS)
    else {
        return max_connections;
    };
    tracing::warn!(
        target: target::SERVE,
        "this process can open only {have} files, fewer than `server.max_connections` = {max_connections}; \
         raise the hard limit (ulimit -Hn)"
    );
    usize::try_from(have.saturating_sub(RESERVED_DESCRIPTORS).max(1)).unwrap_or(max_connections)
}
