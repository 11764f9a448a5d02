//! A destination's circuit breaker. Consecutive failures open the circuit. After a cooldown, one probe attempt is
//! allowed, and the circuit closes only if the probe succeeds.
//!
//! While the circuit is open, events wait without using up their attempts. A paused circuit stays open until an
//! operator resumes it.

use std::time::Duration;

use hookgate_net::circuit_breaker::{Admission, CircuitBreaker};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// The failure threshold and cooldown of a circuit breaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// The number of consecutive failures that opens the circuit.
    pub failures: u32,
    /// The cooldown: how long the circuit stays open before a probe is allowed.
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
    /// Caps the failure threshold at `attempts`, so that an outage opens the circuit before an event runs out of
    /// attempts.
    #[must_use]
    pub fn within(self, attempts: u32) -> Self {
        Self {
            failures: self.failures.min(attempts),
            ..self
        }
    }
}

/// The circuit breaker of one destination. Attempts wait while it is open.
#[derive(Debug)]
pub struct Breaker {
    circuit: CircuitBreaker<Instant>,
    changed: Notify,
}

/// Permit for one attempt. Dropping it without reporting a result counts as neither success nor failure.
#[derive(Debug)]
pub struct AttemptPermit<'a> {
    breaker: &'a Breaker,
    is_probe: bool,
    is_reported: bool,
}

impl Breaker {
    /// Creates a closed breaker.
    #[allow(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn new(limits: Limits) -> Self {
        Self {
            circuit: CircuitBreaker::new(limits.failures, limits.rest),
            changed: Notify::new(),
        }
    }

    /// Returns whether the circuit is open or paused, in which case attempts have to wait.
    pub fn is_open(&self) -> bool {
        self.circuit.is_open()
    }

    /// Returns whether attempts wait for [`Self::resume`].
    pub fn is_paused(&self) -> bool {
        self.circuit.is_paused()
    }

    /// Closes the circuit, whether it was open or paused.
    pub fn resume(&self) {
        self.circuit.resume();
        self.changed.notify_waiters();
    }

    /// Waits until an attempt may be made.
    pub async fn acquire(&self) -> AttemptPermit<'_> {
        let permit = |is_probe| AttemptPermit {
            breaker: self,
            is_probe,
            is_reported: false,
        };
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            match self.circuit.admit(Instant::now()) {
                Admission::Call => return permit(false),
                Admission::Probe => return permit(true),
                Admission::WaitUntil(until) => tokio::select! {
                    () = sleep_until(until) => {}
                    () = changed => {}
                },
                Admission::Wait => changed.await,
            }
        }
    }

    /// Former name of [`Self::acquire`].
    #[deprecated(note = "renamed to `acquire`")]
    pub async fn leave(&self) -> AttemptPermit<'_> {
        self.acquire().await
    }
}

impl AttemptPermit<'_> {
    /// Reports that the destination works: it accepted the event, or rejected only this event.
    pub fn succeeded(mut self) {
        self.report(CircuitBreaker::record_success);
    }

    /// Pauses the destination.
    pub fn pause(mut self) {
        self.report(CircuitBreaker::pause);
    }

    /// Reports that the destination failed.
    pub fn failed(mut self) {
        let is_probe = self.is_probe;
        self.report(|circuit| circuit.record_failure(Instant::now(), is_probe));
    }

    fn report(&mut self, record: impl FnOnce(&CircuitBreaker<Instant>)) {
        self.is_reported = true;
        record(&self.breaker.circuit);
        self.breaker.changed.notify_waiters();
    }
}

impl Drop for AttemptPermit<'_> {
    fn drop(&mut self) {
        if self.is_probe && !self.is_reported {
            self.report(|circuit| circuit.cancel_probe(Instant::now()));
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
        breaker.acquire().await.failed();
        breaker.acquire().await.succeeded();
        breaker.acquire().await.failed();
        assert!(!breaker.is_open(), "not in a row");
        breaker.acquire().await.failed();
        assert!(breaker.is_open());
        let began = Instant::now();
        let probe = breaker.acquire().await;
        assert_eq!(began.elapsed().as_secs(), 30);
        let second = tokio::time::timeout(Duration::from_hours(1), breaker.acquire());
        assert!(second.await.is_err(), "one probe at a time");
        probe.failed();
        breaker.acquire().await.succeeded();
        assert_eq!((began + Duration::from_secs(3_660)).elapsed().as_secs(), 0);
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_that_is_cancelled_leaves_the_way_to_another() {
        let breaker = breaker();
        breaker.acquire().await.failed();
        breaker.acquire().await.failed();
        drop(breaker.acquire().await);
        let next = tokio::time::timeout(Duration::from_secs(1), breaker.acquire());
        next.await.expect("another probe").succeeded();
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_outlasts_late_answers_and_ends_by_resume_alone() {
        let breaker = breaker();
        let (well, ill) = (breaker.acquire().await, breaker.acquire().await);
        breaker.acquire().await.pause();
        well.succeeded();
        ill.failed();
        let next = tokio::time::timeout(Duration::from_hours(99), breaker.acquire());
        assert!(next.await.is_err() && breaker.is_open());
        tokio::join!(biased; breaker.acquire(), async { breaker.resume() });
        assert!(!breaker.is_open());
    }
}
