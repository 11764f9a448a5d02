//! Compiles plugins while the gateway serves.

/// Runs `work`, and with it any compilation, on threads that give way to deliveries.
pub(super) fn compile<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    match build_compiler_pool() {
        Some(compilers) => compilers.install(work),
        None => work(),
    }
}

/// Creates the thread pool that compiles plugins. Returns `None` if the threads cannot be started.
///
/// Compilation must not delay deliveries, so the pool uses all cores but one and runs at a low priority. A plugin of
/// 100 KB takes about 0.1 s of CPU time, and a plugin that includes a language runtime takes tens of seconds.
fn build_compiler_pool() -> Option<rayon::ThreadPool> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let build_result = rayon::ThreadPoolBuilder::new()
        .num_threads(threads_for_cores(cores))
        .thread_name(|n| format!("compile-{n}"))
        // On Linux, `nice` affects only the calling thread.
        .start_handler(|_| {
            let _ = rustix::process::nice(NICENESS);
        })
        .build();
    build_result.ok()
}

/// The niceness of compiler threads. At this value, a thread gets about a tenth of a contended core.
const NICENESS: i32 = 10;

fn threads_for_cores(cores: usize) -> usize {
    cores.saturating_sub(1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiling_leaves_a_core_to_deliveries_and_yields_on_the_others() {
        assert_eq!([1, 2, 3, 8].map(threads_for_cores), [1, 1, 2, 7]);
        let initial_priority = rustix::process::getpriority_process(None).unwrap();
        let compilers = build_compiler_pool().unwrap();
        let (threads, niceness) = compilers.install(|| {
            let niceness = rustix::process::getpriority_process(None).unwrap();
            (rayon::current_num_threads(), niceness)
        });
        let cores = std::thread::available_parallelism().unwrap().get();
        assert_eq!(threads, threads_for_cores(cores));
        assert_eq!(niceness, (initial_priority + NICENESS).min(19));
        assert_eq!(
            rustix::process::getpriority_process(None).unwrap(),
            initial_priority
        );
    }
}
