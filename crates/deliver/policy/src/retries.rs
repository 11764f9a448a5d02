//! Tracks the failed attempts of one event at one destination, and decides whether to retry or park the event. The
//! worker and the outbox relay both use it.
//!
//! A failing destination is not a failing event. An HTTP failure that may be the destination's counts as an attempt
//! only if another event has succeeded there since the event's previous attempt. Other failures are limited by time.

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_process::circuit_breaker::grown_interval;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::backoff::Backoff;
use crate::breaker::throttle::KeyDigest;
use crate::breaker::{Breaker, FIRST_COOLDOWN, ProbeOrder};
use crate::clock::{milliseconds, wall_ms};
use crate::destination::{Deliver, Destination};
use crate::failure_record::FailureRecord;
use crate::outcome::{Counting, FailedAttempt};

/// The start of the error of an event that has reached `retry.max_age`.
const MAX_AGE_PREFIX: &str = "still failing after ";

/// The start of the error of an event that was parked because the queue would soon have deleted it.
const RETENTION_PREFIX: &str = "not delivered before the end of the queue's retention period: ";

/// The next step after a failed attempt.
#[derive(Debug, PartialEq, Eq)]
pub enum NextStep {
    /// Retry after this delay.
    Retry(Duration),
    /// Park the event, because it was rejected or has used up its attempts.
    Park,
    /// Park the event, because it has been failing for `retry.max_age`.
    Expire,
}

/// Measures the time since an event's first failure, except for the time during which the destination is paused.
#[derive(Debug, Clone, Copy)]
struct FailureClock {
    started: Instant,
    age_at_start: Duration,
    paused_at_start: Duration,
}

/// The failed attempts of one event at one destination.
#[derive(Debug)]
pub struct Retries {
    /// The failures that count against `retry.attempts`.
    pub counted: u32,
    failures: u32,
    last_failure: Option<Instant>,
    /// The destination's number of deliveries at the previous failure, or before the first attempt.
    deliveries: u64,
    clock: Option<FailureClock>,
    /// Whether an operator is waiting for the result. Every HTTP failure then counts, so that the command ends.
    is_replay: bool,
}

impl Retries {
    /// Returns `None` if the event has not failed. `paused` is the destination's total paused time in milliseconds, as
    /// the parking store has it.
    pub fn save(&self, breaker: &Breaker, paused: u64) -> Option<SavedRetries> {
        let now = wall_ms();
        Some(SavedRetries {
            counted: self.counted,
            failures: self.failures,
            breaker: breaker.id(),
            deliveries: self.deliveries,
            failed_at: now
                .saturating_sub(self.last_failure.map_or(0, |at| milliseconds(at.elapsed()))),
            saved_at: now,
            age: milliseconds(self.age(breaker)?),
            paused,
        })
    }

    /// The inverse of [`Self::save`].
    pub fn restore(saved: &SavedRetries, breaker: &Breaker, paused: u64) -> Self {
        let now = wall_ms();
        let mut retries = Self::new(breaker, false);
        let since_failure = Duration::from_millis(now.saturating_sub(saved.failed_at));
        retries.last_failure = Some(
            Instant::now()
                .checked_sub(since_failure)
                .unwrap_or_else(Instant::now),
        );
        (retries.counted, retries.failures) = (saved.counted, saved.failures);
        if saved.breaker == breaker.id() {
            retries.deliveries = saved.deliveries;
        }
        let unpaused_ms = now
            .saturating_sub(saved.saved_at)
            .saturating_sub(paused.saturating_sub(saved.paused));
        retries.start_clock(Duration::from_millis(saved.age + unpaused_ms), breaker);
        retries
    }

    /// Creates the state of an event that has not failed yet.
    pub fn new(breaker: &Breaker, is_replay: bool) -> Self {
        Self {
            counted: 0,
            failures: 0,
            last_failure: None,
            deliveries: breaker.deliveries(),
            clock: None,
            is_replay,
        }
    }

    /// Makes the event wait for an open circuit like one that has just failed, so that it does not always go first.
    pub fn yield_probe(&mut self) {
        self.last_failure = Some(Instant::now());
    }

    /// Forgets the failures, because they were those of an item that has been delivered since.
    pub fn restart(&mut self, breaker: &Breaker) {
        *self = Self::new(breaker, self.is_replay);
    }

    /// Starts the clock at `age`.
    pub fn start_clock(&mut self, age: Duration, breaker: &Breaker) {
        self.clock = Some(FailureClock {
            started: Instant::now(),
            age_at_start: age,
            paused_at_start: breaker.time_paused(),
        });
    }

    /// Returns whether no attempt has failed yet.
    pub fn is_new(&self) -> bool {
        self.failures == 0
    }

    /// Returns the event's priority among the attempts that wait to probe the destination.
    pub fn probe_order(&self, tenant: &str, key: &str) -> ProbeOrder {
        ProbeOrder {
            is_live: !self.is_replay,
            last_failure: self.last_failure,
            key: KeyDigest::new(tenant, key),
        }
    }

    /// Returns the number of attempts to report with a parked event.
    pub fn attempts(&self, destination: &Destination<impl Deliver>) -> u32 {
        match destination.call.max_age() {
            Some(_) => self.failures.max(self.counted),
            None => self.counted,
        }
    }

    /// Returns how long the event has been failing, or `None` if it has not failed.
    pub fn age(&self, breaker: &Breaker) -> Option<Duration> {
        let clock = self.clock?;
        let paused = breaker.time_paused().saturating_sub(clock.paused_at_start);
        Some(
            clock
                .age_at_start
                .saturating_add(clock.started.elapsed().saturating_sub(paused)),
        )
    }

    /// Records a failed attempt. The circuit breaker must already know its result.
    pub fn record(
        &mut self,
        failed: &FailedAttempt,
        destination: &Destination<impl Deliver>,
        backoff: &Backoff,
    ) -> NextStep {
        let breaker = &destination.breaker;
        let max_age = destination.call.max_age();
        let retry_after = failed.failure.after();
        if matches!(failed.failure, Failure::Gone(_)) {
            return NextStep::Retry(backoff.wait(1, retry_after));
        }
        let previous_deliveries = std::mem::replace(&mut self.deliveries, breaker.deliveries());
        let counts = match failed.counting {
            _ if self.is_replay && max_age.is_some() => true,
            Counting::Always => true,
            Counting::WhileCircuitIsClosed => !breaker.is_open(),
            Counting::WhileOthersSucceed => self.deliveries != previous_deliveries,
            Counting::Never => false,
        };
        self.last_failure = Some(Instant::now());
        self.failures = self.failures.saturating_add(1);
        self.counted = self.counted.saturating_add(counts.into());
        if self.clock.is_none() {
            self.start_clock(Duration::ZERO, breaker);
        }
        let age = self.age(breaker).unwrap_or_default();
        if !failed.failure.may_pass() || (counts && self.counted >= backoff.attempts) {
            return NextStep::Park;
        }
        if max_age.is_some_and(|max_age| age >= max_age) {
            return NextStep::Expire;
        }
        NextStep::Retry(if counts || max_age.is_none() {
            backoff.wait(self.counted, retry_after)
        } else if breaker.is_open() {
            // The circuit breaker spaces the attempts.
            backoff.wait(1, retry_after)
        } else {
            // Grow the delay as slowly as the interval between probes, so that delivery resumes soon after an outage.
            let max_delay = backoff
                .most
                .min(grown_interval(FIRST_COOLDOWN.max(backoff.first), age));
            Backoff {
                most: max_delay,
                ..*backoff
            }
            .wait(self.failures, retry_after)
        })
    }

    /// Completes when the event has been failing for `retry.max_age`. Never completes before an attempt has failed, so
    /// that a redelivered event is attempted at least once.
    pub async fn expired(&self, destination: &Destination<impl Deliver>) {
        let breaker = &destination.breaker;
        while let Some(max_age) = destination.call.max_age().filter(|_| !self.is_new()) {
            let time_until_expiry = max_age.saturating_sub(self.age(breaker).unwrap_or_default());
            if time_until_expiry.is_zero() {
                return;
            }
            // The clock stands still during a pause, so a short remainder would make this loop spin.
            sleep(time_until_expiry.max(if breaker.is_paused() {
                FIRST_COOLDOWN
            } else {
                Duration::ZERO
            }))
            .await;
        }
        std::future::pending::<()>().await;
    }
}

/// Returns the error message for an event that has reached `retry.max_age`.
pub fn expiry_message(destination: &Destination<impl Deliver>, error: &str) -> String {
    let max_age = humantime::format_duration(destination.call.max_age().unwrap_or_default());
    format!("{MAX_AGE_PREFIX}{max_age} (`retry.max_age`): {error}")
}

/// The state of an event's retries, in a form that another worker can continue. Times are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedRetries {
    /// The failures that count toward the limit on attempts.
    pub counted: u32,
    /// The number of all failures.
    pub failures: u32,
    /// The id of the circuit breaker that counted `deliveries`.
    pub breaker: u64,
    /// The destination's count of deliveries when this state was saved.
    pub deliveries: u64,
    /// The time of the latest failure, since the Unix epoch.
    failed_at: u64,
    /// The time of saving, since the Unix epoch.
    saved_at: u64,
    /// The event's age at that time.
    age: u64,
    /// The destination's total paused time at that time.
    pub paused: u64,
}

impl SavedRetries {
    /// Returns the state of an event of which only the age is known, in milliseconds. `paused` is as in [`Retries::save`].
    pub fn from_age(age: u64, paused: u64) -> Self {
        let now = wall_ms();
        Self {
            counted: 0,
            failures: 0,
            breaker: 0,
            deliveries: 0,
            failed_at: now,
            saved_at: now,
            age,
            paused,
        }
    }
}

impl FailureRecord {
    /// Returns whether the event ran out of time, and was neither rejected nor out of attempts.
    pub fn is_expiry(&self) -> bool {
        self.error.starts_with(MAX_AGE_PREFIX) || self.error.starts_with(RETENTION_PREFIX)
    }
}
