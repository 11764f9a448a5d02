//! Lets finished events wait a moment for each other, so that their history records and deletions share commits.
//!
//! The next event of a key waits for the deletion, so the events of a busy key are not delayed.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

pub(super) struct DeletionDelay {
    max_delay: Duration,
    /// The number of events that ends the wait, so that they never occupy more than half of the worker.
    batch_size: usize,
    waiting: Mutex<usize>,
    released: Notify,
}

impl DeletionDelay {
    pub fn new(max_delay: Duration, max_in_flight: usize) -> Self {
        Self {
            max_delay,
            batch_size: max_in_flight.div_ceil(2),
            waiting: Mutex::new(0),
            released: Notify::new(),
        }
    }

    fn lock_waiting_count(&self) -> MutexGuard<'_, usize> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn release(&self, mut waiting: MutexGuard<'_, usize>) {
        *waiting = 0;
        self.released.notify_waiters();
    }

    /// Waits for other finished events. An urgent one ends the wait of all.
    ///
    /// # Cancel safety
    ///
    /// The first caller has the only timer, so either all futures must be dropped, or none.
    pub async fn wait(&self, is_urgent: bool) {
        if self.max_delay.is_zero() {
            return;
        }
        let (released, is_first) = {
            let mut waiting = self.lock_waiting_count();
            *waiting += 1;
            if is_urgent || *waiting >= self.batch_size {
                return self.release(waiting);
            }
            (self.released.notified(), *waiting == 1)
        };
        if !is_first {
            released.await;
        } else if timeout(self.max_delay, released).await.is_err() {
            self.release(self.lock_waiting_count());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Returns when each event continues, given when it finishes and whether it is urgent. Times are in milliseconds.
    async fn release_times(max_in_flight: usize, events: &[(u64, bool)]) -> Vec<u128> {
        let delay = DeletionDelay::new(Duration::from_millis(5), max_in_flight);
        let started = Instant::now();
        let event = async |&(at, is_urgent)| {
            sleep(Duration::from_millis(at)).await;
            delay.wait(is_urgent).await;
            started.elapsed().as_millis()
        };
        join_all(events.iter().map(event)).await
    }

    #[tokio::test(start_paused = true)]
    async fn delayed_deletions_are_released_together_when_the_first_delay_ends() {
        let events = [(0, false), (3, false), (6, false)];
        assert_eq!(release_times(100, &events).await, [5, 5, 11]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_urgent_event_or_half_of_the_capacity_ends_the_deletion_delay() {
        let events = [(0, false), (2, true), (3, false)];
        assert_eq!(release_times(100, &events).await, [2, 2, 8]);
        assert_eq!(release_times(4, &[(0, false), (1, false)]).await, [1, 1]);
        assert_eq!(release_times(1, &[(0, false)]).await, [0]);
    }
}
