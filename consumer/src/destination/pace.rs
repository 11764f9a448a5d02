//! A destination's limits of concurrency and rate.

use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::breaker::{AttemptPermit, Breaker};

/// The limits of one destination.
#[derive(Debug)]
pub struct Pace {
    places: Semaphore,
    apart: Option<Duration>,
    /// Held by the attempt that is next. Its timer is made at the first one.
    line: Mutex<Option<Interval>>,
}

impl Pace {
    /// Makes limits. A rate of 0 is none.
    pub fn new(max_concurrent: usize, max_per_second: u32) -> Self {
        let apart = Duration::from_secs(1).checked_div(max_per_second);
        Self {
            places: Semaphore::new(max_concurrent.clamp(1, Semaphore::MAX_PERMITS)),
            apart: apart.filter(|apart| !apart.is_zero()),
            line: Mutex::default(),
        }
    }

    /// Waits until an attempt may be made. The breaker is asked last, since it may open while the attempt stands in line.
    pub(super) async fn turn<'a>(
        &'a self,
        breaker: &'a Breaker,
    ) -> (AttemptPermit<'a>, Option<SemaphorePermit<'a>>) {
        let place = self.places.acquire().await.ok();
        let Some(apart) = self.apart else {
            return (breaker.acquire().await, place);
        };
        let mut line = self.line.lock().await;
        let ticks = line.get_or_insert_with(|| interval(apart));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.tick().await;
        let was_open = breaker.is_open();
        let permit = breaker.acquire().await;
        if was_open {
            ticks.reset();
        }
        (permit, place)
    }
}
