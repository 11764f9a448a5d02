//! What is done with one event: routed, delivered to each of its destinations, or parked. Ends with an event that may be
//! acknowledged, or with one that must not be.
//!
//! An attempt that fails may be made again; while a destination's breaker is open its events wait without using up their
//! attempts. What fails for good is parked with its key, durably, before anything is acknowledged. While the
//! parking fails the event is held: giving it back would count as a receive, and end with the next of its key overtaking it.

mod sequence;

use std::sync::Arc;
use std::time::Duration;

use hookgate_message::Received;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::backoff::{Backoff, CONFLICTS};
use crate::clock;
use crate::destination::{Deliver, Destination, Destinations, report};
use crate::event::Event;
use crate::failpoint;
use crate::outcome::Failure;
use crate::parking::{FailureRecord, ParkedEvent, Parking, ParkingError, is_finished};
use crate::route::{self, Route};
use crate::telemetry::Telemetry;

/// The pause after a failure of the parking.
const PARKING_REST: Duration = Duration::from_secs(10);

/// The most bytes that are kept of an error. A handler's may be larger than an item of DynamoDB.
const MAX_ERROR: usize = 16 << 10;

/// The right to work on an event. Its end stops waiting, not an attempt that has begun.
pub(crate) trait WorkLease: Sync {
    /// Returns a token that is cancelled soon after the end.
    fn over(&self) -> &CancellationToken;

    /// Returns whether it lasts at this very moment.
    fn lasts(&self) -> impl Future<Output = bool> + Send;
}

/// What works on events.
pub struct Work<D, P> {
    /// Where effects happen.
    pub destinations: Destinations<D>,
    /// Which events go where.
    pub routes: Vec<Route>,
    /// What failed.
    pub parking: Arc<P>,
    /// When to try again.
    pub backoff: Backoff,
    /// Metrics.
    pub telemetry: Arc<Telemetry>,
    /// Ends waiting, not attempts.
    pub stop: CancellationToken,
}

/// Why an event is not to be acknowledged.
#[derive(Debug, thiserror::Error)]
pub enum WorkError {
    /// The worker stops, or the message is not its own any more.
    #[error("the work on it was called off")]
    Stopping,
    /// Parking does not work.
    #[error(transparent)]
    Parking(#[from] ParkingError),
}

/// What an event came to, after which its message may be deleted.
#[derive(Debug, PartialEq, Eq)]
pub enum WorkOutcome {
    /// It has its effects.
    Done {
        /// The destinations; empty where no route wants it.
        at: Vec<String>,
        /// Set where the parking has a note of its progress.
        is_noted: bool,
    },
    /// It is parked.
    Parked,
}

/// What an event's deliveries came to.
enum DeliveryResult {
    Done(Vec<String>),
    Dead(FailureRecord, Vec<String>),
}

impl<D: Deliver, P: Parking> Work<D, P> {
    /// Takes an event to its effect, or into the parking. It may be acknowledged then. One that is `given_up` is
    /// parked without an attempt.
    pub(crate) async fn event(
        &self,
        event: &Event,
        given_up: Option<FailureRecord>,
        hold: &impl WorkLease,
    ) -> Result<WorkOutcome, WorkError> {
        if self
            .insist(event, hold, || self.parking.follow(event, clock::wall_ms()))
            .await?
        {
            failpoint::here(failpoint::AFTER_PARK);
            let is_itself = |first: &Event| first.known_by() == event.known_by();
            self.insist(event, hold, || Box::pin(self.resume(event, is_itself)))
                .await?;
            self.telemetry.event("followed");
            return Ok(WorkOutcome::Parked);
        }
        let done = self
            .insist(event, hold, || self.parking.done(event.known_by()))
            .await?;
        let was_noted = !done.is_empty();
        let delivered = match given_up {
            Some(failed) if !is_finished(&done) => DeliveryResult::Dead(failed, done),
            _ => self.deliver(event, done, hold).await?,
        };
        match delivered {
            DeliveryResult::Done(at) => {
                let outcome = if at.is_empty() { "dropped" } else { "done" };
                self.telemetry.event(outcome);
                let is_noted = was_noted || at.len() > 1;
                Ok(WorkOutcome::Done { at, is_noted })
            }
            DeliveryResult::Dead(failed, done) => {
                self.insist(event, hold, || {
                    self.park(event, failed.clone(), done.clone())
                })
                .await?;
                Ok(WorkOutcome::Parked)
            }
        }
    }

    /// Remembers what is done of an event for as long as its message may come again, and no longer.
    pub(crate) async fn note(&self, event: &Event, ended: WorkOutcome, is_deleted: bool) {
        let (parking, known_by) = (&self.parking, event.known_by());
        let noted = match ended {
            WorkOutcome::Parked if is_deleted => parking.acknowledged(event).await,
            WorkOutcome::Done { at, .. } if !is_deleted => parking.progress(known_by, &at).await,
            WorkOutcome::Done { is_noted: true, .. } => parking.forget(known_by).await,
            WorkOutcome::Parked | WorkOutcome::Done { .. } => Ok(()),
        };
        if let Err(error) = noted {
            self.telemetry.parking_failed();
            tracing::warn!(%error, "what is done of an event could not be noted");
        }
    }

    /// Parks an event and its key.
    pub async fn park(
        &self,
        event: &Event,
        failed: FailureRecord,
        done: Vec<String>,
    ) -> Result<(), ParkingError> {
        let now = clock::wall_ms();
        let parked = ParkedEvent {
            event: event.clone(),
            parked_at: now,
            failed: Some(failed.clone()),
            done,
            acknowledged: false,
        };
        self.parking.park(&parked, now).await?;
        tracing::error!(
            id = event.id(),
            key = event.group(),
            source = event.source(),
            kind = event.kind(),
            destination = failed.destination,
            attempts = failed.attempts,
            error = failed.error,
            "an event failed for good: its key is parked (`hookgate-worker parked show`)"
        );
        failpoint::here(failpoint::AFTER_PARK);
        self.telemetry.event("parked");
        Ok(())
    }

    /// Tries a parked event again: whether its key goes on with the next one.
    pub(crate) async fn again(
        &self,
        parked: ParkedEvent,
        hold: &impl WorkLease,
    ) -> Result<bool, WorkError> {
        // A retry that was killed may have come further than what was parked.
        let mut done = self.parking.done(parked.event.known_by()).await?;
        done.extend(parked.done.iter().cloned());
        done.sort_unstable();
        done.dedup();
        match self.deliver(&parked.event, done, hold).await? {
            DeliveryResult::Done(_) => {
                failpoint::here(failpoint::AFTER_RETRY);
                let (group, sequence) = (parked.event.group(), &parked.event.sequence);
                let finish = || self.parking.finish(group, sequence);
                let unparked = self.insist(&parked.event, hold, finish).await?;
                failpoint::here(failpoint::AFTER_FINISH);
                self.telemetry.event("retried");
                Ok(!unparked)
            }
            DeliveryResult::Dead(failed, done) => {
                tracing::error!(
                    id = parked.event.id(),
                    key = parked.event.group(),
                    error = failed.error,
                    "a parked event failed again"
                );
                let before = parked.failed.clone().unwrap_or_default();
                let failed = FailureRecord {
                    attempts: before.attempts + failed.attempts,
                    first_at: if before.first_at == 0 {
                        failed.first_at
                    } else {
                        before.first_at
                    },
                    ..failed
                };
                let parked = ParkedEvent {
                    failed: Some(failed),
                    done,
                    ..parked
                };
                failpoint::here(failpoint::BEFORE_FAIL_AGAIN);
                self.insist(&parked.event, hold, || self.parking.fail_again(&parked))
                    .await?;
                // That has also stopped a retry for a predecessor that came during the attempt.
                let event = &parked.event;
                let is_before = |first: &Event| first.sequence < event.sequence;
                self.insist(event, hold, || Box::pin(self.resume(event, is_before)))
                    .await?;
                Ok(false)
            }
        }
    }

    /// Delivers an event to those of its destinations that are not done.
    async fn deliver(
        &self,
        event: &Event,
        mut done: Vec<String>,
        hold: &impl WorkLease,
    ) -> Result<DeliveryResult, WorkError> {
        if is_finished(&done) {
            return Ok(DeliveryResult::Done(done));
        }
        let now = clock::wall_ms();
        let never = |error: String| FailureRecord {
            error,
            first_at: now,
            last_at: now,
            ..FailureRecord::default()
        };
        let whole = event.whole();
        let received = match Event::read(&whole) {
            Ok(received) => received,
            Err(error) => return Ok(DeliveryResult::Dead(never(error.to_string()), done)),
        };
        let (tenant, source) = (received.tenant, received.source);
        let Some(names) = route::destinations(&self.routes, tenant, source, received.kind) else {
            let error = "no route fits it: add one, with `to = []` where it is not wanted";
            return Ok(DeliveryResult::Dead(never(error.into()), done));
        };
        for (n, name) in names.iter().enumerate() {
            if done.iter().any(|done| done == name) {
                continue;
            }
            let Some(destination) = self.destinations.get(*name) else {
                let error = format!("there is no destination `{name}` any more");
                return Ok(DeliveryResult::Dead(never(error), done));
            };
            match self.attempts(name, destination, &received, hold).await {
                Ok(()) => {
                    failpoint::here(failpoint::AFTER_EFFECT);
                    done.push((*name).to_owned());
                    // The last one is as good as acknowledged.
                    if n + 1 < names.len() {
                        self.insist(event, hold, || {
                            self.parking.progress(event.known_by(), &done)
                        })
                        .await?;
                        failpoint::here(failpoint::AFTER_PROGRESS);
                    }
                }
                Err(None) => return Err(WorkError::Stopping),
                Err(Some(failed)) => return Ok(DeliveryResult::Dead(failed, done)),
            }
        }
        Ok(DeliveryResult::Done(done))
    }

    /// Calls one destination until the event has its effect there, or fails for good. `None` where it is called off.
    async fn attempts(
        &self,
        name: &str,
        destination: &Destination<D>,
        event: &Received<'_>,
        hold: &impl WorkLease,
    ) -> Result<(), Option<FailureRecord>> {
        let first_at = clock::wall_ms();
        let (mut attempts, mut conflicts) = (0, 0);
        loop {
            let turn = hold.over().run_until_cancelled(destination.turn()).await;
            let (permit, place) = turn.ok_or(None)?;
            // A process that was frozen may get its turn before the token is cancelled.
            if !hold.lasts().await {
                return Err(None);
            }
            failpoint::here(failpoint::BEFORE_EFFECT);
            let outcome = destination.attempt(event).await;
            let result = report(permit, &outcome);
            drop(place);
            self.telemetry.attempt(name, result);
            let Err(failure) = outcome else {
                tracing::debug!(
                    id = event.id,
                    kind = event.kind,
                    destination = name,
                    "delivered"
                );
                return Ok(());
            };
            if let Failure::Gone(error) = failure {
                tracing::error!(
                    destination = name,
                    error,
                    "a destination is paused: its events wait for `hookgate-worker destinations resume`"
                );
                continue;
            }
            if matches!(failure, Failure::Conflict(_)) && conflicts < CONFLICTS.attempts {
                conflicts += 1;
                tracing::debug!(id = event.id, destination = name, error = %failure, "a conflict");
                sleep(CONFLICTS.wait(conflicts, None)).await;
                continue;
            }
            attempts += u32::from(destination.counts(&failure));
            tracing::warn!(
                id = event.id, destination = name, attempts, error = %failure, result,
                "an attempt failed"
            );
            let is_stuck =
                matches!(failure, Failure::OutOfOrder(_)) && destination.call.guards_sequence();
            if !failure.may_pass() || is_stuck || attempts >= self.backoff.attempts {
                let mut error = failure.to_string();
                error.truncate(error.floor_char_boundary(MAX_ERROR));
                return Err(Some(FailureRecord {
                    error,
                    destination: name.to_owned(),
                    attempts,
                    first_at,
                    last_at: clock::wall_ms(),
                }));
            }
            hold.over()
                .run_until_cancelled(sleep(self.backoff.wait(attempts, failure.after())))
                .await;
        }
    }

    /// Calls the parking until it answers, or the work is called off.
    async fn insist<T, F>(
        &self,
        event: &Event,
        hold: &impl WorkLease,
        call: impl Fn() -> F,
    ) -> Result<T, ParkingError>
    where
        F: Future<Output = Result<T, ParkingError>>,
    {
        loop {
            let error = match call().await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            self.telemetry.parking_failed();
            tracing::error!(%error, key = event.group(), "nothing of this key is acknowledged");
            hold.over()
                .run_until_cancelled(sleep(PARKING_REST))
                .await
                .ok_or(error)?;
        }
    }
}

/// Returns the time in milliseconds since the Unix epoch.
#[deprecated(note = "use `std::time::SystemTime`")]
pub fn wall_ms() -> u64 {
    clock::wall_ms()
}
