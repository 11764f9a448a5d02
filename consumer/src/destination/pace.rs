//! Enforces a destination's concurrency and rate limits.

use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::breaker::{AttemptPermit, Breaker, ProbeOrder};

/// The concurrency and rate limiter of one destination.
#[derive(Debug)]
pub struct Pace {
    places: Semaphore,
    max_concurrent: usize,
    apart: Option<Duration>,
    /// The rate limiter's timer, created on first use. The next attempt in line holds the lock.
    line: Mutex<Option<Interval>>,
}

impl Pace {
    /// Creates a limiter. A `max_per_second` of 0 disables the rate limit.
    pub fn new(max_concurrent: usize, max_per_second: u32) -> Self {
        let apart = Duration::from_secs(1).checked_div(max_per_second);
        Self {
            places: Semaphore::new(max_concurrent.clamp(1, Semaphore::MAX_PERMITS)),
            max_concurrent,
            apart: apart.filter(|apart| !apart.is_zero()),
            line: Mutex::default(),
        }
    }

    pub(crate) fn max_concurrent(&self) -> usize {
        self.max_concurrent
    }

    /// Waits until an attempt is allowed. While the circuit is open, the attempt holds no place in these limits, so that
    /// the circuit breaker chooses the next probe among all waiting events.
    pub(super) async fn turn<'a>(
        &'a self,
        breaker: &'a Breaker,
        order: ProbeOrder,
    ) -> (AttemptPermit<'a>, Option<SemaphorePermit<'a>>) {
        loop {
            let permit = breaker.acquire_for(order).await;
            // The circuit may open, or the destination may be paused, while the attempt waits for the limits.
            let is_allowed = || {
                if permit.is_probe() {
                    !breaker.is_paused()
                } else {
                    !breaker.is_open()
                }
            };
            let place = self.places.acquire().await.ok();
            if let Some(apart) = self.apart {
                let mut line = self.line.lock().await;
                let ticks = line.get_or_insert_with(|| interval(apart));
                ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                if !is_allowed() {
                    continue;
                }
                ticks.tick().await;
            }
            if is_allowed() {
                return (permit, place);
            }
        }
    }
}
