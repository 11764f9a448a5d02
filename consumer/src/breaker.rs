//! A destination's circuit breaker: after failures in a row it is left alone for a while, then asked once, and asked by
//! everybody again only when that went well.
//!
//! While it is open events wait without using up their attempts. A paused one is open until somebody resumes it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// When a breaker opens, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Failures in a row that open it.
    pub failures: u32,
    /// How long it stays open.
    pub rest: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            failures: 10,
            rest: Duration::from_secs(30),
        }
    }
}

impl Limits {
    /// Returns limits by which an outage opens the circuit before it has used up an event's attempts.
    #[must_use]
    pub fn within(self, attempts: u32) -> Self {
        Self {
            failures: self.failures.min(attempts),
            ..self
        }
    }
}

#[derive(Debug)]
enum State {
    Closed {
        failures: u32,
    },
    Open {
        until: Instant,
    },
    /// One attempt is on its way to find out.
    Probing,
    Paused,
}

/// The breaker of one destination.
#[derive(Debug)]
pub struct Breaker {
    limits: Limits,
    state: Mutex<State>,
    changed: Notify,
}

/// Leave for one attempt. Dropped without a word, as by a cancelled attempt, it counts as neither.
#[derive(Debug)]
pub struct AttemptPermit<'a> {
    breaker: &'a Breaker,
    is_probe: bool,
    is_told: bool,
}

impl Breaker {
    /// Makes a closed one.
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            state: Mutex::new(State::Closed { failures: 0 }),
            changed: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether attempts wait.
    pub fn is_open(&self) -> bool {
        !matches!(*self.state(), State::Closed { .. })
    }

    /// Returns whether attempts wait for [`Self::resume`].
    pub fn is_paused(&self) -> bool {
        matches!(*self.state(), State::Paused)
    }

    /// Closes it, whether it was paused or open.
    pub fn resume(&self) {
        *self.state() = State::Closed { failures: 0 };
        self.changed.notify_waiters();
    }

    /// Waits until an attempt may be made.
    pub async fn leave(&self) -> AttemptPermit<'_> {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let opens = {
                let mut state = self.state();
                let leave = |is_probe| AttemptPermit {
                    breaker: self,
                    is_probe,
                    is_told: false,
                };
                match *state {
                    State::Closed { .. } => return leave(false),
                    State::Open { until } if until <= Instant::now() => {
                        *state = State::Probing;
                        return leave(true);
                    }
                    State::Open { until } => Some(until),
                    State::Probing | State::Paused => None,
                }
            };
            match opens {
                Some(until) => tokio::select! {
                    () = sleep_until(until) => {}
                    () = changed => {}
                },
                None => changed.await,
            }
        }
    }

    fn tell(&self, next: impl FnOnce(&State) -> State) {
        let mut state = self.state();
        // An attempt that began before the pause does not end it.
        if !matches!(*state, State::Paused) {
            *state = next(&state);
        }
        drop(state);
        self.changed.notify_waiters();
    }
}

impl AttemptPermit<'_> {
    /// The destination answered as it should, or refused this event alone.
    pub fn succeeded(mut self) {
        self.is_told = true;
        self.breaker.tell(|_| State::Closed { failures: 0 });
    }

    /// Pauses the destination.
    pub fn pause(mut self) {
        self.is_told = true;
        self.breaker.tell(|_| State::Paused);
    }

    /// The destination failed.
    pub fn failed(mut self) {
        self.is_told = true;
        let limits = &self.breaker.limits;
        let open = || State::Open {
            until: Instant::now() + limits.rest,
        };
        let is_probe = self.is_probe;
        self.breaker.tell(|state| match state {
            State::Closed { failures } if failures + 1 < limits.failures => State::Closed {
                failures: failures + 1,
            },
            // Of an attempt that began before it opened.
            State::Open { until } if !is_probe => State::Open { until: *until },
            State::Probing if !is_probe => State::Probing,
            _ => open(),
        });
    }
}

impl Drop for AttemptPermit<'_> {
    fn drop(&mut self) {
        if self.is_probe && !self.is_told {
            let until = Instant::now();
            self.breaker.tell(|_| State::Open { until });
        }
    }
}

/// Former name of [`AttemptPermit`].
#[deprecated(note = "renamed to `AttemptPermit`")]
pub type Leave<'a> = AttemptPermit<'a>;

#[cfg(test)]
mod tests {
    use super::*;

    fn breaker() -> Breaker {
        Breaker::new(Limits {
            failures: 2,
            rest: Duration::from_secs(30),
        })
    }

    #[tokio::test(start_paused = true)]
    async fn failures_in_a_row_open_it_and_one_probe_decides() {
        let breaker = breaker();
        breaker.leave().await.failed();
        breaker.leave().await.succeeded();
        breaker.leave().await.failed();
        assert!(!breaker.is_open(), "not in a row");
        breaker.leave().await.failed();
        assert!(breaker.is_open());
        let began = Instant::now();
        let probe = breaker.leave().await;
        assert_eq!(began.elapsed().as_secs(), 30);
        let second = tokio::time::timeout(Duration::from_hours(1), breaker.leave());
        assert!(second.await.is_err(), "one probe at a time");
        probe.failed();
        breaker.leave().await.succeeded();
        assert_eq!((began + Duration::from_secs(3_660)).elapsed().as_secs(), 0);
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_that_is_cancelled_leaves_the_way_to_another() {
        let breaker = breaker();
        breaker.leave().await.failed();
        breaker.leave().await.failed();
        drop(breaker.leave().await);
        let next = tokio::time::timeout(Duration::from_secs(1), breaker.leave());
        next.await.expect("another probe").succeeded();
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_outlasts_late_answers_and_ends_by_resume_alone() {
        let breaker = breaker();
        let (well, ill) = (breaker.leave().await, breaker.leave().await);
        breaker.leave().await.pause();
        well.succeeded();
        ill.failed();
        let next = tokio::time::timeout(Duration::from_hours(99), breaker.leave());
        assert!(next.await.is_err() && breaker.is_open());
        tokio::join!(biased; breaker.leave(), async { breaker.resume() });
        assert!(!breaker.is_open());
    }
}
