//! Waits for the programs that people watch. Each ends, and its error says what did not come about.

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// The reason why such a program ends early.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The longest wait for one step. Generous: a busy machine must not fail it.
pub const PATIENCE: Duration = Duration::from_mins(2);

/// The pause between two looks at what is waited for.
const POLL: Duration = Duration::from_millis(20);

/// Waits until something holds. An error names what did not come about.
pub async fn until(
    what: &str,
    mut holds: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    within(PATIENCE, what, async {
        while !holds().await? {
            sleep(POLL).await;
        }
        Ok(())
    })
    .await
}

/// Ends work that takes too long, with an error that names it.
pub async fn within<T>(
    limit: Duration,
    what: &str,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late = |_| format!("this did not come about in {limit:?}: {what}");
    timeout(limit, work).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_look_that_never_returns_ends_the_wait() {
        let hung = until("an answer", async || std::future::pending().await);
        let ended = timeout(2 * PATIENCE, hung).await.expect("it ends");
        assert_eq!(
            ended.expect_err("it fails").to_string(),
            "this did not come about in 120s: an answer"
        );
    }
}
