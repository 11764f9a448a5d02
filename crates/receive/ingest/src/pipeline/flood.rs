//! Keeps a flood of forged requests at one source from delaying the deliveries of the others.
//!
//! A request must be authenticated before it can be rejected, and the runtime serves tasks in the order of their arrival. The
//! plugin calls of flooded sources therefore take turns, between which other tasks run. No request is dropped, because it may
//! be genuine.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::timeout;

/// The longest wait for a turn, after which the call runs without one. It bounds the delay of a genuine delivery.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// Limits the number of runtime threads that authenticate the requests of flooded sources.
#[derive(Debug)]
pub(super) struct FloodGate(Semaphore);

impl FloodGate {
    pub(super) fn new(threads: usize) -> Self {
        Self(Semaphore::new(threads))
    }

    /// Runs `call` after the tasks that are ready now.
    pub(super) async fn run<T>(&self, call: impl FnOnce() -> T) -> T {
        let _turn = timeout(MAX_WAIT, self.0.acquire()).await;
        yield_now().await;
        call()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_plugin_call_without_a_permit_is_delayed_but_not_dropped() {
        let gate = FloodGate::new(1);
        let started_at = Instant::now();
        assert_eq!(gate.run(|| started_at.elapsed()).await, Duration::ZERO);
        let _taken = gate.0.acquire().await;
        assert_eq!(gate.run(|| started_at.elapsed()).await, MAX_WAIT);
    }
}
