//! Limits the rate of an operator's retry.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The maximum timer delay that the rate limiter compensates for by sending later events sooner.
const MAX_TIMER_DELAY: Duration = Duration::from_millis(5);

/// A rate limiter for retries. It stores the time at which the next event may be sent.
#[derive(Default)]
pub(crate) struct RateSchedule(Mutex<Option<Instant>>);

impl RateSchedule {
    pub async fn wait_for_turn(&self, rate: u32) {
        let Some(spacing) = Duration::from_secs(1).checked_div(rate) else {
            return;
        };
        let mut next_turn_at = self.0.lock().await;
        let due_at = next_turn_at
            .filter(|next_turn_at| next_turn_at.elapsed() <= MAX_TIMER_DELAY)
            .unwrap_or_else(Instant::now);
        sleep_until(due_at).await;
        *next_turn_at = Some(due_at + spacing);
    }
}
