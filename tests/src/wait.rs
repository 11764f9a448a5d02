//! Waiting helpers for the `demo` and `story` programs. Every wait has a timeout, and its error names what was being
//! waited for.

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// An error that ends the `demo` or `story` program early.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The timeout for one step. It is generous so that a busy machine does not cause a failure.
pub const STEP_TIMEOUT: Duration = Duration::from_mins(2);

/// The interval between checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Polls until `condition` returns true. On timeout, returns an error that mentions `description`.
pub async fn until(
    description: &str,
    mut condition: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    within(STEP_TIMEOUT, description, async {
        while !condition().await? {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    })
    .await
}

/// Runs `work` with a time limit. On timeout, returns an error that mentions `description`.
pub async fn within<T>(
    limit: Duration,
    description: &str,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let timeout_error = |_| format!("timed out after {limit:?} waiting for {description}");
    timeout(limit, work).await.map_err(timeout_error)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_that_hangs_times_out() {
        let hanging_check = until("a response", async || std::future::pending().await);
        let wait_result = timeout(2 * STEP_TIMEOUT, hanging_check)
            .await
            .expect("it ends");
        assert_eq!(
            wait_result.expect_err("it fails").to_string(),
            "timed out after 120s waiting for a response"
        );
    }
}
