//! Enforces a destination's concurrency and rate limits.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_rates::{Rate, SharedRates};
use tokio::sync::{Mutex, Notify, Semaphore, SemaphorePermit};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};

use crate::breaker::{AttemptPermit, Breaker, ProbeOrder};

/// The interval at which a replay job checks whether live events have left any capacity. A job never keeps a live event
/// waiting for the rate limiter's lock for longer.
const SPARE_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The concurrency and rate limiter of one destination.
#[derive(Debug)]
pub struct Pace {
    permits: Semaphore,
    max_concurrent: usize,
    spacing: Option<Duration>,
    /// The rate limiter's timer, created on first use. The next attempt in line holds the lock.
    timer: Mutex<Option<Interval>>,
    /// Notified when an attempt has had nothing to send.
    refunded: Notify,
    /// The timer of [`Self::space_requests`].
    departures: Mutex<Option<Interval>>,
    /// Limits the places that replay jobs use.
    spare_permits: Semaphore,
    /// The next attempt of a replay job holds this lock.
    spare_queue: Mutex<()>,
    /// The limits that all workers share, and the name of this one among them.
    shared: OnceLock<(Arc<SharedRates>, String)>,
}

/// Returns how many of the places replay jobs may use.
fn max_replay_permits(max_concurrent: usize) -> usize {
    (max_concurrent / 2).clamp(1, Semaphore::MAX_PERMITS)
}

fn get_or_init_timer(line: &mut Option<Interval>, spacing: Duration) -> &mut Interval {
    let timer = line.get_or_insert_with(|| interval(spacing));
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}

impl Pace {
    /// Creates a limiter. A `max_per_second` of 0 disables the rate limit.
    pub fn new(max_concurrent: usize, max_per_second: u32) -> Self {
        let spacing = Duration::from_secs(1).checked_div(max_per_second);
        Self {
            permits: Semaphore::new(max_concurrent.clamp(1, Semaphore::MAX_PERMITS)),
            max_concurrent,
            spacing: spacing.filter(|spacing| !spacing.is_zero()),
            timer: Mutex::default(),
            refunded: Notify::new(),
            departures: Mutex::default(),
            spare_permits: Semaphore::new(max_replay_permits(max_concurrent)),
            spare_queue: Mutex::default(),
            shared: OnceLock::new(),
        }
    }

    /// Replaces the rate limit by a minimum time between requests. Zero disables the limit.
    #[must_use]
    pub fn with_interval(self, interval: Duration) -> Self {
        Self {
            spacing: (!interval.is_zero()).then_some(interval),
            ..self
        }
    }

    /// Makes the rate limit, if there is one, apply to all workers together while `rates` is enabled.
    pub fn share(&self, rates: &Arc<SharedRates>, name: impl FnOnce() -> String) {
        if self.spacing.is_some() {
            self.shared.get_or_init(|| (Arc::clone(rates), name()));
        }
    }

    /// Returns whether the rate is below one request per second. Events can then wait for hours.
    pub fn is_slow(&self) -> bool {
        self.spacing > Some(Duration::from_secs(1))
    }

    /// Returns the maximum number of concurrent attempts.
    pub fn max_concurrent(&self) -> usize {
        self.max_concurrent
    }

    /// Returns the maximum number of concurrent attempts of replay jobs.
    pub fn max_spare(&self) -> usize {
        max_replay_permits(self.max_concurrent)
    }

    /// Waits for capacity for which no live event is waiting. The semaphore and the lock are fair, so they cannot be
    /// taken without waiting while others wait for them.
    pub async fn spare_turn(&self) -> (SemaphorePermit<'_>, Option<SemaphorePermit<'_>>) {
        let spare_permit = self.spare_permits.acquire().await.ok();
        let _first = self.spare_queue.lock().await;
        loop {
            if let (Ok(slot), Ok(mut line)) = (self.permits.try_acquire(), self.timer.try_lock()) {
                let Some(spacing) = self.spacing else {
                    return (slot, spare_permit);
                };
                if timeout(
                    SPARE_CHECK_INTERVAL,
                    self.tick(get_or_init_timer(&mut line, spacing)),
                )
                .await
                .is_ok()
                {
                    return (slot, spare_permit);
                }
            }
            sleep(SPARE_CHECK_INTERVAL).await;
        }
    }

    async fn tick(&self, ticks: &mut Interval) {
        tokio::select! {
            biased;
            () = self.refunded.notified() => ticks.reset(),
            () = self.tick_in_fleet(ticks) => {}
        }
    }

    /// Waits for this worker's own timer and for its part of a shared limit. Cancelling the future uses up neither.
    async fn tick_in_fleet(&self, ticks: &mut Interval) {
        let Some((rates, name)) = self.shared.get().filter(|(rates, _)| rates.is_enabled()) else {
            ticks.tick().await;
            return;
        };
        let rate = Rate {
            interval: ticks.period(),
            burst: 1,
        };
        rates.ready(name, rate).await;
        ticks.tick().await;
        rates.take(name, rate);
    }

    /// Passes the turn of an attempt that has nothing to send on to the next one.
    pub fn refund(&self) {
        self.refunded.notify_one();
    }

    /// Spaces requests that have had their turns, but may have caught up with each other during a refetch or a transform.
    pub async fn space_requests(&self, is_wanted: impl FnOnce() -> bool) {
        if let Some(spacing) = self.spacing {
            let mut departures = self.departures.lock().await;
            if is_wanted() {
                get_or_init_timer(&mut departures, spacing).tick().await;
            }
        }
    }

    /// Waits until the rate limit allows a further request within an attempt.
    pub async fn next_request(&self) {
        if let Some(spacing) = self.spacing {
            self.tick(get_or_init_timer(&mut *self.timer.lock().await, spacing))
                .await;
        }
    }

    /// Waits until an attempt is allowed. While the circuit is open, the attempt holds no place in these limits, so that
    /// the circuit breaker chooses the next probe among all waiting events.
    pub async fn turn<'a>(
        &'a self,
        breaker: &'a Breaker,
        order: ProbeOrder,
    ) -> (AttemptPermit<'a>, Option<SemaphorePermit<'a>>) {
        loop {
            let permit = breaker.acquire_for(order).await;
            let concurrency_permit = self.permits.acquire().await.ok();
            if let Some(spacing) = self.spacing {
                let mut line = self.timer.lock().await;
                if !permit.is_valid() {
                    continue;
                }
                self.tick(get_or_init_timer(&mut line, spacing)).await;
            }
            if permit.is_valid() {
                return (permit, concurrency_permit);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::time::Instant;

    use super::*;
    use crate::breaker::Limits;
    use crate::retries::Retries;

    fn live_probe_order(breaker: &Breaker) -> ProbeOrder {
        Retries::new(breaker, false).probe_order("acme", "a")
    }

    #[tokio::test(start_paused = true)]
    async fn replay_jobs_use_at_most_half_of_the_permits() {
        let pace = Pace::new(4, 0);
        let breaker = Breaker::new(Limits::default());
        let _held = (pace.spare_turn().await, pace.spare_turn().await);
        assert!(
            timeout(Duration::from_secs(9), pace.spare_turn())
                .await
                .is_err()
        );
        assert!(
            pace.turn(&breaker, live_probe_order(&breaker))
                .now_or_never()
                .is_some()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_free_permit_goes_to_a_live_event_even_if_a_replay_job_has_waited_longer() {
        let pace = Pace::new(1, 0);
        let breaker = Breaker::new(Limits::default());
        let first_turn = pace.turn(&breaker, live_probe_order(&breaker)).await;
        let mut replay_turn = pin!(pace.spare_turn());
        let mut second_turn = pin!(pace.turn(&breaker, live_probe_order(&breaker)));
        assert!(
            (&mut replay_turn).now_or_never().is_none()
                && (&mut second_turn).now_or_never().is_none()
        );
        drop(first_turn);
        assert!(
            timeout(Duration::from_secs(9), &mut replay_turn)
                .await
                .is_err()
        );
        drop(second_turn.await);
        drop(replay_turn.await);
    }

    #[tokio::test(start_paused = true)]
    async fn replay_jobs_use_only_the_rate_that_live_events_do_not_use() {
        let pace = Pace::new(8, 1);
        let breaker = Breaker::new(Limits::default());
        let started_at = Instant::now();
        let event = async || {
            pace.turn(&breaker, live_probe_order(&breaker)).await;
            started_at.elapsed().as_secs()
        };
        let replay = async {
            drop(pace.spare_turn().await);
            started_at.elapsed().as_secs()
        };
        assert_eq!(
            tokio::join!(biased; event(), replay, event(), event()),
            (0, 3, 1, 2)
        );
    }

    #[test]
    fn only_a_rate_below_one_per_second_is_low() {
        let are_slow = [0, 1, 2].map(|seconds| {
            Pace::new(1, 0)
                .with_interval(Duration::from_secs(seconds))
                .is_slow()
        });
        assert_eq!(are_slow, [false, false, true]);
    }
}
