//! A circuit breaker: after consecutive failures, calls to a server stop for a cooldown. Then one call, the probe, tests
//! whether the server has recovered.
//!
//! The breaker never waits and has no clock. Callers pass the time, and either wait or skip the call while it is open.

use std::ops::Add;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
enum State<T> {
    Closed {
        failures: u32,
    },
    Open {
        until: T,
        cooldown: Duration,
    },
    /// A probe is in flight.
    Probing {
        cooldown: Duration,
    },
    Paused,
}

/// Whether a call may be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission<T> {
    /// The circuit is closed: make the call.
    Call,
    /// Make the call as the probe. No other call is admitted until its result is recorded.
    Probe,
    /// The circuit is open until this time.
    WaitUntil(T),
    /// A probe is in flight, or the breaker is paused.
    Wait,
}

/// The circuit breaker of one server. `T` is a point in monotonic time.
#[derive(Debug)]
pub struct CircuitBreaker<T> {
    threshold: u32,
    first_cooldown: Duration,
    max_cooldown: Duration,
    state: Mutex<State<T>>,
    /// True while the circuit is closed with no failure counted, so that calls to a healthy server take no lock.
    is_healthy: AtomicBool,
}

impl<T: Copy + Ord + Add<Duration, Output = T>> CircuitBreaker<T> {
    /// Creates a closed breaker that opens for `cooldown` after `threshold` consecutive failures.
    pub fn new(threshold: u32, cooldown: Duration) -> Self {
        Self {
            threshold,
            first_cooldown: cooldown,
            max_cooldown: cooldown,
            state: Mutex::new(State::Closed { failures: 0 }),
            is_healthy: AtomicBool::new(true),
        }
    }

    /// Starts with a cooldown of `first`, which [grows](grown_interval) after each failed probe, up to the original cooldown.
    #[must_use]
    pub fn starting_at(self, first: Duration) -> Self {
        Self {
            first_cooldown: first.min(self.max_cooldown),
            ..self
        }
    }

    /// Decides whether a call may be made now.
    pub fn admit(&self, now: T) -> Admission<T> {
        self.admit_with(now, |cooldown| State::Probing { cooldown })
    }

    /// Returns whether to skip a call, for callers that can do without the server and may never record a result.
    /// While the circuit is open, one call in each cooldown is not skipped.
    pub fn should_skip(&self, now: T) -> bool {
        let admission = self.admit_with(now, |cooldown| open_state(now, cooldown));
        matches!(admission, Admission::WaitUntil(_) | Admission::Wait)
    }

    fn admit_with(&self, now: T, during_probe: impl FnOnce(Duration) -> State<T>) -> Admission<T> {
        if self.is_healthy() {
            return Admission::Call;
        }
        let mut state = self.lock();
        match *state {
            State::Closed { .. } => Admission::Call,
            State::Open { until, cooldown } if until <= now => {
                *state = during_probe(cooldown);
                Admission::Probe
            }
            State::Open { until, .. } => Admission::WaitUntil(until),
            State::Probing { .. } | State::Paused => Admission::Wait,
        }
    }

    /// Records a successful call, which closes the circuit.
    pub fn record_success(&self) {
        if !self.is_healthy() {
            self.update(|_| State::Closed { failures: 0 });
        }
    }

    /// Records a failed call.
    pub fn record_failure(&self, now: T, was_probe: bool) {
        self.update(|state| match state {
            State::Closed { failures } if failures + 1 < self.threshold => State::Closed {
                failures: failures + 1,
            },
            // The call started before the circuit opened, so it adds no information.
            State::Open { .. } | State::Probing { .. } if !was_probe => state,
            State::Probing { cooldown } => open_state(
                now,
                grown_interval(cooldown, cooldown).min(self.max_cooldown),
            ),
            _ => open_state(now, self.first_cooldown),
        });
    }

    /// Opens the circuit for a full cooldown, whatever was counted before.
    pub fn trip(&self, now: T) {
        self.update(|_| open_state(now, self.max_cooldown));
    }

    /// Records that the probe was cancelled, so that the next call becomes the probe.
    pub fn cancel_probe(&self, now: T) {
        self.update(|state| match state {
            State::Probing { cooldown } => State::Open {
                until: now,
                cooldown,
            },
            // Another call has closed the circuit in the meantime.
            _ => state,
        });
    }

    /// Ends the current cooldown, so that the next call becomes the probe.
    pub fn end_cooldown(&self, now: T) {
        self.update(|state| match state {
            State::Open { cooldown, .. } => State::Open {
                until: now,
                cooldown,
            },
            _ => state,
        });
    }

    /// Admits no call until [`Self::resume`].
    pub fn pause(&self) {
        self.update(|_| State::Paused);
    }

    /// Closes the circuit, whether it was open or paused.
    pub fn resume(&self) {
        self.set(&mut self.lock(), State::Closed { failures: 0 });
    }

    /// Returns whether the circuit is open, probing or paused.
    pub fn is_open(&self) -> bool {
        !self.is_healthy() && !matches!(*self.lock(), State::Closed { .. })
    }

    /// Returns whether the breaker is paused.
    pub fn is_paused(&self) -> bool {
        matches!(*self.lock(), State::Paused)
    }

    fn is_healthy(&self) -> bool {
        self.is_healthy.load(Ordering::Acquire)
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, next: impl FnOnce(State<T>) -> State<T>) {
        let mut state = self.lock();
        // The result of a call that started before the pause must not end the pause.
        if !matches!(*state, State::Paused) {
            let next = next(*state);
            self.set(&mut state, next);
        }
    }

    fn set(&self, state: &mut State<T>, next: State<T>) {
        *state = next;
        let is_healthy = matches!(next, State::Closed { failures: 0 });
        self.is_healthy.store(is_healthy, Ordering::Release);
    }
}

/// Returns `interval` plus an eighth of `elapsed`. With intervals that grow at this rate, the end of an outage is
/// noticed after the first interval plus an eighth of the outage's length, at the latest.
pub fn grown_interval(interval: Duration, elapsed: Duration) -> Duration {
    interval.saturating_add(elapsed / 8)
}

fn open_state<T: Add<Duration, Output = T>>(now: T, cooldown: Duration) -> State<T> {
    State::Open {
        until: now + cooldown,
        cooldown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_probe_is_allowed_per_cooldown_until_one_succeeds() {
        let millis = Duration::from_millis;
        let breaker = CircuitBreaker::new(1, millis(1000));
        assert!(!breaker.should_skip(millis(5)));
        breaker.trip(millis(10));
        assert!(breaker.should_skip(millis(10)) && breaker.should_skip(millis(1009)));
        assert!(!breaker.should_skip(millis(1010)));
        assert!(breaker.should_skip(millis(1010)) && breaker.should_skip(millis(2009)));
        assert!(!breaker.should_skip(millis(2010)));
        breaker.record_success();
        assert!(!breaker.should_skip(millis(2011)) && !breaker.should_skip(millis(2011)));
    }

    #[test]
    fn a_late_failure_neither_extends_the_cooldown_nor_ends_the_probe() {
        let seconds = Duration::from_secs;
        let breaker = CircuitBreaker::new(1, seconds(30));
        breaker.record_failure(seconds(0), false);
        breaker.record_failure(seconds(20), false);
        assert_eq!(
            breaker.admit(seconds(29)),
            Admission::WaitUntil(seconds(30))
        );
        assert_eq!(breaker.admit(seconds(30)), Admission::Probe);
        breaker.record_failure(seconds(31), false);
        assert_eq!(breaker.admit(seconds(99)), Admission::Wait);
    }
}
