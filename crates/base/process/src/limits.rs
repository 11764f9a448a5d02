//! Raises the process's resource limits.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit, because each connection needs a file descriptor and the usual
/// soft limit is far too low. Returns the limit that now applies, or `None` if there is none.
pub fn raise_open_files() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let raised_limit = Rlimit {
        current: limit.maximum,
        ..limit
    };
    match setrlimit(Resource::Nofile, raised_limit) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    }
}
