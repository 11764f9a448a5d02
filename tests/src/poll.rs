//! Polls for a condition, and fails the test if it does not become true in time.

use std::time::Duration;

use tokio::time::Instant;

/// The timeout for waits. It is generous, so that it expires only if the condition never becomes true.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The shortest and longest pause between two checks of a condition. A check is often a request or a process, so the pause
/// grows with the wait, and a test that waits long leaves the cores to the others.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Polls until `condition` returns true. Panics after [`DEADLINE`].
pub async fn until<F: Future<Output = bool>>(description: &str, condition: impl FnMut() -> F) {
    until_within(DEADLINE, description, condition).await;
}

/// Polls until `condition` returns true. Panics after `limit`.
pub async fn until_within<F: Future<Output = bool>>(
    limit: Duration,
    description: &str,
    mut condition: impl FnMut() -> F,
) {
    let poll_loop = async {
        let started = Instant::now();
        while !condition().await {
            pause(started).await;
        }
    };
    let result = tokio::time::timeout(limit, poll_loop).await;
    assert!(result.is_ok(), "timed out after {limit:?}: {description}");
}

/// Polls until `remaining` returns zero. Panics if the count does not reach a new minimum for [`DEADLINE`].
///
/// Use this to wait for many events. A timeout for all of them would require a rate, which a busy machine does not reach.
pub async fn until_zero<F: Future<Output = usize>>(
    description: &str,
    mut remaining: impl FnMut() -> F,
) {
    let started = Instant::now();
    let mut minimum = usize::MAX;
    while minimum > 0 {
        let until_decreased = async {
            loop {
                pause(started).await;
                let count = remaining().await;
                if count < minimum {
                    break count;
                }
            }
        };
        minimum = tokio::time::timeout(DEADLINE, until_decreased)
            .await
            .unwrap_or_else(|_| panic!("no progress in {DEADLINE:?}: {minimum} {description}"));
    }
}

/// Sleeps between two checks of a wait that started at `started`.
async fn pause(started: Instant) {
    tokio::time::sleep((started.elapsed() / 8).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
}
