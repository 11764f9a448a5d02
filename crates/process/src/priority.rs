//! Runs work on large bodies at a lower scheduling priority, so that it does not delay small deliveries.

use std::panic::resume_unwind;
use std::thread;

/// The size above which the work takes much longer than starting a thread.
const LARGE: usize = 1 << 20;

/// On a busy core, a thread with this nice value still gets a tenth of the time.
const NICE: i32 = 10;

/// Runs `work`, which processes `bytes` bytes, and blocks until it ends.
///
/// Large work gets a new thread, because an unprivileged thread cannot raise its priority again. That happens only on Linux,
/// where each thread has its own nice value.
pub fn lower_if_large<T: Send>(bytes: usize, work: impl FnOnce() -> T + Send) -> T {
    if bytes <= LARGE || !cfg!(target_os = "linux") {
        return work();
    }
    let mut work = Some(work);
    let result = thread::scope(|scope| {
        let spawned = thread::Builder::new()
            .name("large-body".into())
            .spawn_scoped(scope, || {
                let _ = rustix::process::nice(NICE);
                work.take().map(|work| work())
            });
        spawned
            .ok()?
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    });
    match (result, work) {
        (Some(result), _) => result,
        // The thread could not be started.
        (None, Some(work)) => work(),
        (None, None) => unreachable!("work that was taken has a result"),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_large_work_has_a_lower_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let usual = nice();
        assert_eq!(lower_if_large(LARGE + 1, nice), (usual + NICE).min(19));
        assert_eq!(lower_if_large(LARGE, nice), usual);
    }
}
