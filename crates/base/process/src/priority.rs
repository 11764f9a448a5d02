//! Runs long computations at a lower scheduling priority, so that it does not delay small deliveries.

use std::cell::Cell;
use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The size above which the work takes much longer than starting a thread.
const LARGE_WORK_BYTES: usize = 1 << 20;

/// A thread with this nice value gets about a ninth as much time as each other busy thread on its core.
const LOW_PRIORITY_NICE: i32 = 10;

/// Hashing this much takes about 0.1 ms.
const CHUNK_BYTES: usize = 128 << 10;

/// The longest total time for which one thread yields in [`yielding_chunks`], so that a busy machine cannot starve it.
const MAX_YIELD_TIME: Duration = Duration::from_millis(100);

/// A thread is starved if it has waited for a core for this long, and for [`STARVED_RATIO`] times as long as it has run.
const STARVED_AFTER: Duration = Duration::from_millis(200);
const STARVED_RATIO: u32 = 8;

/// How long large work keeps the normal priority after a thread was starved.
const NORMAL_PRIORITY_PERIOD: Duration = Duration::from_mins(1);

thread_local! {
    /// How much longer this thread may yield. It is zero on threads of normal priority.
    static MAY_YIELD: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Splits `bytes` into pieces. Within [`lower_if_large`], other threads may run before each piece. The scheduler would otherwise
/// let them wait for its next tick, whatever their priority.
pub fn yielding_chunks(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.chunks(CHUNK_BYTES).inspect(|piece| {
        if piece.len() == CHUNK_BYTES && !MAY_YIELD.get().is_zero() {
            let started = Instant::now();
            thread::yield_now();
            MAY_YIELD.set(MAY_YIELD.get().saturating_sub(started.elapsed()));
        }
    })
}

/// Runs `work`, which processes `bytes` bytes, and blocks until it ends.
///
/// The priority is not lowered on a machine that is so busy that this has recently starved a thread. Large deliveries would
/// otherwise miss their deadlines, and some providers never send them again.
pub fn lower_if_large<T: Send>(bytes: usize, work: impl FnOnce() -> T + Send) -> T {
    static GUARD: StarvationGuard = StarvationGuard(Mutex::new(None));
    if bytes <= LARGE_WORK_BYTES {
        return work();
    }
    GUARD.run(work, || {
        std::fs::read_to_string("/proc/thread-self/schedstat").ok()
    })
}

/// The time until which work keeps the normal priority.
struct StarvationGuard(Mutex<Option<Instant>>);

impl StarvationGuard {
    /// `schedstat` returns the scheduler's statistics of the calling thread.
    fn run<T: Send>(
        &self,
        work: impl FnOnce() -> T + Send,
        schedstat: impl FnOnce() -> Option<String> + Send,
    ) -> T {
        let normal_until = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if normal_until().is_some_and(|until| Instant::now() < until) {
            return work();
        }
        let (result, statistics) = run_at_low_priority(|| (work(), schedstat()));
        if statistics.as_deref().is_some_and(is_starved) {
            *normal_until() = Some(Instant::now() + NORMAL_PRIORITY_PERIOD);
        }
        result
    }
}

/// The first two fields of `schedstat` are the nanoseconds that a thread has run, and has waited for a core.
fn is_starved(schedstat: &str) -> bool {
    let mut times = schedstat
        .split(' ')
        .map(|field| field.parse().map(Duration::from_nanos));
    let (Some(Ok(running)), Some(Ok(waiting))) = (times.next(), times.next()) else {
        return false;
    };
    waiting >= STARVED_AFTER.max(running * STARVED_RATIO)
}

/// Runs `work` at a lower priority, and blocks until it ends.
///
/// The work gets a new thread, because an unprivileged thread cannot raise its priority again. That happens only on Linux,
/// where each thread has its own nice value.
pub fn run_at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if !cfg!(target_os = "linux") {
        return work();
    }
    let mut work = Some(work);
    let result = thread::scope(|scope| {
        let spawn_result = thread::Builder::new()
            .name("low-priority".into())
            .spawn_scoped(scope, || {
                let _ = rustix::process::nice(LOW_PRIORITY_NICE);
                MAY_YIELD.set(MAX_YIELD_TIME);
                work.take().map(|work| work())
            });
        spawn_result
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
    fn chunks_cover_all_bytes_and_yield_only_at_a_lower_thread_priority() {
        let bytes: Vec<_> = (0..251).cycle().take(2 * CHUNK_BYTES + 1).collect();
        let remaining_yield_time = || {
            assert_eq!(yielding_chunks(&bytes).collect::<Vec<_>>().concat(), bytes);
            MAY_YIELD.get()
        };
        assert_eq!(remaining_yield_time(), Duration::ZERO);
        assert_eq!(run_at_low_priority(|| MAY_YIELD.get()), MAX_YIELD_TIME);
        assert!(run_at_low_priority(remaining_yield_time) < MAX_YIELD_TIME);
    }

    #[test]
    fn work_keeps_the_normal_priority_for_a_while_after_a_thread_was_starved() {
        let guard = StarvationGuard(Mutex::new(None));
        let is_lowered = |running_ms: u64, waiting_ms: u64| {
            let schedstat = || Some(format!("{running_ms}000000 {waiting_ms}000000 7\n"));
            guard.run(|| !MAY_YIELD.get().is_zero(), schedstat)
        };
        // Only the last of these is starved.
        assert!(is_lowered(1, 199) && is_lowered(100, 799) && is_lowered(100, 800));
        assert!(!is_lowered(1, 0));
        *guard.0.lock().unwrap() = Some(Instant::now());
        assert!(is_lowered(1, 0));
    }

    #[test]
    fn only_large_work_has_a_lower_priority() {
        let current_nice = || rustix::process::getpriority_process(None).unwrap();
        let normal_nice = current_nice();
        assert_eq!(
            lower_if_large(LARGE_WORK_BYTES + 1, current_nice),
            (normal_nice + LOW_PRIORITY_NICE).min(19)
        );
        assert_eq!(lower_if_large(LARGE_WORK_BYTES, current_nice), normal_nice);
    }
}
