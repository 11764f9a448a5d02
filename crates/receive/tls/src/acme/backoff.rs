//! Spaces the orders, also across restarts. Times are in seconds since the Unix epoch.

use serde::{Deserialize, Serialize};

pub(super) const HOUR: u64 = 3600;
pub(super) const DAY: u64 = 24 * HOUR;

/// The delay after the first attempt. It is quadrupled each time, because Let's Encrypt allows five failures per hour.
const FIRST_DELAY: u64 = 12;

/// A restart often follows a repair, so it shortens the delay as far as that limit allows.
const DELAY_AFTER_RESTART: u64 = HOUR / 4;

/// The longest `Retry-After` that is obeyed. The limits of Let's Encrypt are per week.
const MAX_RETRY_AFTER: u64 = 7 * DAY;

/// The attempts since a certificate became due.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct OrderBackoff {
    domains: Vec<String>,
    pub attempts: u32,
    attempted_at: u64,
    delay: u64,
    requested_delay: u64,
}

impl OrderBackoff {
    /// Continues from a stored state, unless that is damaged or for other domains.
    pub fn resume(json: &[u8], domains: &[String]) -> Self {
        let stored_backoff = serde_json::from_slice::<Self>(json).ok();
        let stored_backoff = stored_backoff
            .filter(|stored_backoff| stored_backoff.domains == domains)
            .unwrap_or_default();
        Self {
            domains: domains.to_vec(),
            delay: stored_backoff.delay.min(DELAY_AFTER_RESTART),
            ..stored_backoff
        }
    }

    /// Returns the seconds until the next attempt. Setting the clock back ends the wait.
    pub fn remaining_delay(&self, now: u64) -> u64 {
        let delay = self.delay.max(self.requested_delay);
        now.checked_sub(self.attempted_at)
            .map_or(0, |elapsed| delay.saturating_sub(elapsed))
    }

    /// Records an attempt. While the current certificate is valid, there are several more before it `expires_at`.
    pub fn record_attempt(&mut self, now: u64, retry_at: u64, expires_at: u64) {
        let limit = expires_at
            .checked_sub(now)
            .map_or(DAY, |left| (left / 4).clamp(HOUR, DAY));
        self.delay = FIRST_DELAY
            .saturating_mul(4_u64.saturating_pow(self.attempts))
            .min(limit);
        self.requested_delay = retry_at.saturating_sub(now).min(MAX_RETRY_AFTER);
        self.attempted_at = now;
        self.attempts = self.attempts.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_backoff_grows_to_a_day_and_survives_a_restart() {
        let mut backoff = OrderBackoff::default();
        let delays = [(); 40].map(|()| {
            backoff.record_attempt(1, 0, 0);
            backoff.remaining_delay(1)
        });
        assert_eq!([delays[0], delays[1], delays[39]], [12, 48, DAY]);
        backoff.record_attempt(1, 0, 1 + DAY);
        assert_eq!(backoff.remaining_delay(1), 6 * HOUR);
        for (retry_at, expected) in [(0, DELAY_AFTER_RESTART), (1 + 2 * DAY, 2 * DAY)] {
            backoff.record_attempt(1, retry_at, 0);
            let json = serde_json::to_vec(&backoff).unwrap();
            assert_eq!(
                OrderBackoff::resume(&json, &[]).remaining_delay(1),
                expected
            );
            assert_eq!(
                OrderBackoff::resume(&json, &["new.test".into()]).remaining_delay(1),
                0
            );
        }
    }
}
