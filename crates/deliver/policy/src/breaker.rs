//! A destination's circuit breaker. Consecutive failures open the circuit. After a cooldown, one probe attempt is
//! allowed, and the circuit closes only if the probe succeeds.
//!
//! While the circuit is open, events wait without using up their attempts. A paused circuit stays open until an
//! operator resumes it. Independently of the circuit, a 429 response with `Retry-After` holds all attempts.

mod gone;
mod probe_queue;
pub mod throttle;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_process::circuit_breaker::{Admission, CircuitBreaker};
pub use probe_queue::ProbeOrder;
use probe_queue::ProbeQueue;
use throttle::{KeyDigest, Throttle, ThrottlePermit};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// The first cooldown of a circuit breaker whose cooldown grows.
pub const FIRST_COOLDOWN: Duration = Duration::from_secs(1);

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
    waiting: ProbeQueue,
    /// Delays attempts after a 429 response.
    pub throttle: Throttle,
    is_growing: bool,
    /// A random number that identifies the series of `deliveries`.
    id: u64,
    /// The number of events that the destination has accepted.
    deliveries: AtomicU64,
    /// The number of events whose first attempt has failed since the latest delivery.
    newly_failed: AtomicU64,
    interruptions: Mutex<Interruptions>,
}

#[derive(Debug, Default)]
struct Interruptions {
    /// The total length of the pauses that have ended.
    ended_pauses: Duration,
    /// The start of the current pause.
    paused_at: Option<Instant>,
    /// The latest time at which an attempt failed while the circuit was still closed.
    opened_at: Option<Instant>,
    /// The key that got the first of consecutive 410 responses, and the number of deliveries at that time.
    first_gone: Option<(KeyDigest, u64)>,
}

/// Permit for one attempt. Dropping it without reporting a result counts as neither success nor failure.
#[derive(Debug)]
pub struct AttemptPermit<'a> {
    breaker: &'a Breaker,
    /// The throttle's permit for the same attempt.
    pub throttle: ThrottlePermit<'a>,
    is_probe: bool,
    is_new: bool,
    is_reported: bool,
}

impl Breaker {
    /// Creates a closed breaker.
    #[allow(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn new(limits: Limits) -> Self {
        Self {
            circuit: CircuitBreaker::new(limits.failures, limits.rest),
            changed: Notify::new(),
            waiting: ProbeQueue::default(),
            throttle: Throttle::default(),
            is_growing: false,
            id: fastrand::u64(..),
            deliveries: AtomicU64::new(0),
            newly_failed: AtomicU64::new(0),
            interruptions: Mutex::default(),
        }
    }

    /// Creates a closed breaker whose cooldown grows from [`FIRST_COOLDOWN`] to `limits.rest`.
    pub fn with_growing_cooldown(limits: Limits) -> Self {
        let fixed_breaker = Self::new(limits);
        Self {
            circuit: fixed_breaker.circuit.starting_at(FIRST_COOLDOWN),
            is_growing: true,
            ..fixed_breaker
        }
    }

    /// Returns the number of events that the destination has accepted.
    pub fn deliveries(&self) -> u64 {
        self.deliveries.load(Relaxed)
    }

    /// Returns the number that distinguishes this breaker from others.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the total time for which the destination has been paused.
    pub fn time_paused(&self) -> Duration {
        let interruptions = self.interruptions();
        interruptions.ended_pauses
            + interruptions
                .paused_at
                .map(|since| since.elapsed())
                .unwrap_or_default()
    }

    /// Returns how long the circuit has been open or paused, or `None` if it is closed.
    pub fn time_open(&self) -> Option<Duration> {
        self.is_open()
            .then(|| self.interruptions().opened_at)?
            .map(|at| at.elapsed())
    }

    fn interruptions(&self) -> MutexGuard<'_, Interruptions> {
        self.interruptions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the circuit is open or paused, in which case attempts have to wait.
    pub fn is_open(&self) -> bool {
        self.circuit.is_open()
    }

    /// Returns whether any attempts have to wait for the circuit, or for the destination's `Retry-After`.
    pub fn is_blocking(&self) -> bool {
        self.is_open() || self.throttle.is_held()
    }

    /// Like [`Self::is_blocking`], for the attempts of one tenant.
    pub fn blocks(&self, tenant: &str) -> bool {
        self.is_open() || self.throttle.is_tenant_held(tenant)
    }

    /// Returns whether attempts wait for [`Self::resume`].
    pub fn is_paused(&self) -> bool {
        self.circuit.is_paused()
    }

    /// Makes attempts wait for [`Self::resume`].
    pub fn pause(&self) {
        let mut times = self.interruptions();
        times.paused_at.get_or_insert_with(Instant::now);
        if !self.is_open() {
            times.opened_at = Some(Instant::now());
        }
        self.circuit.pause();
        self.changed.notify_waiters();
    }

    /// Closes the circuit, whether it was open or paused, and stops waiting for the destination's `Retry-After`.
    pub fn resume(&self) {
        self.throttle.end_hold();
        self.interruptions().first_gone = None;
        self.close_circuit();
    }

    /// Closes the circuit without waiting for a probe.
    pub fn close_circuit(&self) {
        let mut times = self.interruptions();
        let length = times.paused_at.take().map(|since| since.elapsed());
        times.ended_pauses += length.unwrap_or_default();
        self.circuit.resume();
        self.changed.notify_waiters();
    }

    /// Waits until an attempt may be made.
    pub async fn acquire(&self) -> AttemptPermit<'_> {
        self.acquire_for(ProbeOrder {
            is_live: true,
            last_failure: Some(Instant::now()),
            key: KeyDigest::default(),
        })
        .await
    }

    /// Like [`Self::acquire`], with the event's place among those that wait to probe.
    pub(crate) async fn acquire_for(&self, order: ProbeOrder) -> AttemptPermit<'_> {
        let is_new = order.last_failure.is_none();
        loop {
            let throttle = self.throttle.admit(order.key, !is_new).await;
            let is_probe = self.wait_for_circuit(order).await;
            let permit = AttemptPermit {
                breaker: self,
                throttle,
                is_probe,
                is_new,
                is_reported: false,
            };
            if permit.throttle.is_valid() {
                return permit;
            }
        }
    }

    /// Waits until the circuit admits an attempt. Returns whether that attempt is its probe.
    async fn wait_for_circuit(&self, order: ProbeOrder) -> bool {
        let is_new = order.last_failure.is_none();
        if !self.circuit.is_open() {
            return false;
        }
        let ticket = self.waiting.join(order, &self.changed);
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            // If a single event has opened the circuit, that event is more likely at fault than the destination.
            if is_new && self.is_growing && self.newly_failed.load(Relaxed) <= 1 {
                self.circuit.end_cooldown(Instant::now());
            }
            let admission = if ticket.is_first() || !self.circuit.is_open() {
                self.circuit.admit(Instant::now())
            } else {
                Admission::Wait
            };
            match admission {
                Admission::Call => return false,
                Admission::Probe => return true,
                Admission::WaitUntil(until) => tokio::select! {
                    biased;
                    () = sleep_until(until) => {}
                    () = changed => {}
                },
                Admission::Wait => changed.await,
            }
        }
    }
}

impl AttemptPermit<'_> {
    /// Reports that the destination works: it accepted the event, or rejected only this event.
    pub fn succeeded(mut self) {
        self.report(CircuitBreaker::record_success);
        self.throttle.succeeded();
    }

    /// Returns whether the attempt probes an open circuit or a hold.
    pub fn is_probe(&self) -> bool {
        self.is_probe || self.throttle.is_probe()
    }

    /// Returns false if the circuit has opened, or a pause or a hold has begun, since the permit was given.
    pub fn is_valid(&self) -> bool {
        let is_stopped = if self.is_probe {
            self.breaker.is_paused()
        } else {
            self.breaker.is_open()
        };
        !is_stopped && self.throttle.is_valid()
    }

    /// Reports that the destination accepted the event.
    pub fn delivered(self) {
        self.breaker.deliveries.fetch_add(1, Relaxed);
        self.breaker.newly_failed.store(0, Relaxed);
        self.succeeded();
    }

    /// Pauses the destination.
    pub fn pause(mut self) {
        self.is_reported = true;
        self.breaker.pause();
    }

    /// Reports that the destination failed.
    pub fn failed(mut self) {
        self.breaker
            .newly_failed
            .fetch_add(self.is_new.into(), Relaxed);
        if !self.breaker.is_open() {
            self.breaker.interruptions().opened_at = Some(Instant::now());
        }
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

/// Returns the state of a destination as `destinations list` prints it.
pub fn state_name(breaker: &Breaker) -> &'static str {
    match breaker {
        breaker if breaker.is_paused() => "paused",
        breaker if breaker.throttle.is_held() => "rate-limited",
        breaker if breaker.is_open() => "circuit-open",
        _ => "active",
    }
}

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
    async fn consecutive_failures_open_the_circuit_and_one_probe_decides_whether_it_closes() {
        let breaker = breaker();
        breaker.acquire().await.failed();
        breaker.acquire().await.succeeded();
        breaker.acquire().await.failed();
        assert!(!breaker.is_open(), "not in a row");
        breaker.acquire().await.failed();
        assert!(breaker.is_open());
        let started_at = Instant::now();
        let probe_permit = breaker.acquire().await;
        assert_eq!(started_at.elapsed().as_secs(), 30);
        let second_probe = tokio::time::timeout(Duration::from_hours(1), breaker.acquire());
        assert!(second_probe.await.is_err(), "one probe at a time");
        probe_permit.failed();
        breaker.acquire().await.succeeded();
        assert_eq!(
            (started_at + Duration::from_secs(3_660))
                .elapsed()
                .as_secs(),
            0
        );
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_probe_allows_another_probe() {
        let breaker = breaker();
        breaker.acquire().await.failed();
        breaker.acquire().await.failed();
        drop(breaker.acquire().await);
        let next_probe = tokio::time::timeout(Duration::from_secs(1), breaker.acquire());
        next_probe.await.expect("another probe").succeeded();
        assert!(!breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_ignores_late_results_and_ends_only_on_resume() {
        let breaker = breaker();
        let succeeding_permit = breaker.acquire().await;
        let failing_permit = breaker.acquire().await;
        breaker.acquire().await.pause();
        succeeding_permit.succeeded();
        failing_permit.failed();
        let next = tokio::time::timeout(Duration::from_hours(99), breaker.acquire());
        assert!(next.await.is_err() && breaker.is_open());
        tokio::join!(biased; breaker.acquire(), async { breaker.resume() });
        assert!(!breaker.is_open());
    }
}
