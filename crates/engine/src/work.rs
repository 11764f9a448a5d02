//! Processes one event: routes it, delivers it to each of its destinations or adds it to their backlogs, and parks it
//! if delivery fails permanently. The result determines whether the event's message may be acknowledged.
//!
//! Failed attempts are retried. While a destination's circuit breaker is open, its events wait without using up their
//! attempts. An event that fails permanently is parked durably, together with its key, before its message is
//! acknowledged.
//!
//! While the parking store is failing, the worker keeps the message invisible. Releasing it would increase its receive
//! count until it moved to the dead-letter queue, and the next event of its key would overtake it.

mod age_record;
mod attempts;
pub mod backlog;
mod delivery;
pub mod items;
pub mod large;
mod message;
mod owed_record;
pub(crate) mod rate;
mod reload;
mod replay;
mod sequence;
pub mod tenants;
#[cfg(test)]
pub(crate) mod testing;
mod unmatched;
pub(crate) mod unrouted;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use backlog::{BacklogRuntime, BacklogWorker};
use hookgate_delivery::backoff::Backoff;
use hookgate_delivery::breaker::Breaker;
use hookgate_delivery::broker::REST;
use hookgate_delivery::destination::{Deliver, Destinations};
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::kept::KeepError;
use hookgate_delivery::parking::{FailureRecord, ParkedEvent, Parking, ParkingError};
use hookgate_delivery::{clock, failpoint, program};
use tenants::TenantRefresh;
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::limits::Limits;
use crate::pending_reload::PendingReload;
use crate::routing::Routing;
use crate::routing::route::{Route, RouteIndex};
use crate::telemetry::Telemetry;

/// The released log target of this module and its submodules.
const LOG_TARGET: &str = "hookgate_consumer::work";

/// The delay before retrying a failed call to the parking store.
const PARKING_REST: Duration = Duration::from_secs(10);

/// The exclusive right to process an event. Losing the lease interrupts waiting, but not an attempt in progress.
pub trait WorkLease: Sync {
    /// Returns a token that is cancelled shortly after the lease is lost.
    fn over(&self) -> &CancellationToken;

    /// Returns whether the lease is valid right now.
    fn lasts(&self) -> impl Future<Output = bool> + Send;

    /// Returns the age at which the event is deleted even though it is leased, if there is one.
    fn retention(&self) -> impl Future<Output = Option<Duration>> + Send {
        async { None }
    }

    /// Completes when the event should wait in the backlog instead. It is polled only between attempts.
    fn deferred(&self, _waiting: Waiting<'_>) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

/// An event's wait for its next attempt.
#[derive(Clone, Copy)]
pub struct Waiting<'a> {
    /// The backoff delay before the attempt.
    pub(crate) delay: Duration,
    /// Whether an attempt has failed since the event was received or read from the backlog.
    pub(crate) has_failed: bool,
    /// The circuit breaker of the destination.
    pub breaker: &'a Breaker,
}

/// The destinations, routes and shared state needed to process events.
pub struct Work<D, P> {
    /// The destinations to which events can be delivered.
    pub destinations: Destinations<D>,
    /// The rules that select each event's destinations.
    pub routes: Vec<Route>,
    /// The store for parked events and delivery progress.
    pub parking: Arc<P>,
    /// The retry policy for failed attempts.
    pub backoff: Backoff,
    /// The worker's metrics and readiness state.
    pub telemetry: Arc<Telemetry>,
    /// Cancelled to start shutdown. It interrupts waiting, but not attempts in progress.
    pub stop: CancellationToken,
}

/// Processes events with the current destinations and routes. This is [`Work`] in a form that can be reloaded.
pub struct Processor<D, P> {
    /// The current destinations and routes.
    pub routing: ArcSwap<Routing<D>>,
    /// Notified after `routing` has been replaced.
    pub reloaded: Notify,
    /// Set if the management API defines tenants.
    pub refresh: OnceLock<TenantRefresh>,
    /// Set if the configuration is reloaded.
    pub pending_reload: OnceLock<Arc<PendingReload>>,
    /// The parking store.
    pub parking: Arc<P>,
    /// `None` if the parking store has no backlog.
    pub backlog: Option<Arc<BacklogRuntime>>,
    /// `None` without a payload store.
    pub large: Option<large::LargeBodies>,
    /// The progress of events that a transform has split.
    pub sent_batches: items::SentBatches,
    /// The metrics and the history.
    pub telemetry: Arc<Telemetry>,
    /// Cancelled to start shutdown. It interrupts waiting, but not attempts in progress.
    pub stop: CancellationToken,
}

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Creates a processor without a payload store.
    pub fn new(work: Work<D, P>, limits: &Limits) -> Self {
        let routing = Routing::new(
            work.destinations,
            BTreeMap::new(),
            RouteIndex::new(work.routes),
            work.backoff,
        );
        Self {
            routing: ArcSwap::from_pointee(routing),
            reloaded: Notify::new(),
            refresh: OnceLock::new(),
            pending_reload: OnceLock::new(),
            backlog: BacklogRuntime::of(&*work.parking, limits),
            parking: work.parking,
            large: None,
            sent_batches: items::SentBatches::default(),
            telemetry: work.telemetry,
            stop: work.stop,
        }
    }
}

/// An error that interrupted the processing of an event. The event's message must not be acknowledged.
#[derive(Debug, thiserror::Error)]
pub enum WorkError {
    /// The worker is shutting down or has lost its lease on the event.
    #[error("processing of the event was cancelled")]
    Stopping,
    /// The parking store failed.
    #[error(transparent)]
    Parking(#[from] ParkingError),
}

/// The result of processing an event. In every case, the event's message may be deleted.
#[derive(Debug, PartialEq, Eq)]
pub enum WorkOutcome {
    /// Each of the event's destinations has received it, or has it in its backlog.
    Done {
        /// The names of the destinations. Empty if the matching routes drop the event.
        at: Vec<String>,
        /// Whether the parking store has a progress record for the event.
        is_noted: bool,
    },
    /// The event was parked for all destinations.
    Parked,
}

impl<D: Deliver, P: Parking> Work<D, P> {
    /// Stores a failed event, parks its key and logs the failure. `done` lists the destinations that have received the
    /// event.
    pub async fn park(
        &self,
        event: &Event,
        failed: FailureRecord,
        done: Vec<String>,
    ) -> Result<(), ParkingError> {
        park(&*self.parking, &self.telemetry, event, failed, done).await
    }
}

/// Implements [`Work::park`].
pub(crate) async fn park(
    parking: &impl Parking,
    telemetry: &Telemetry,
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
    parking.park(&parked, now).await?;
    report_parked(telemetry, event, &failed);
    failpoint::here(failpoint::AFTER_PARK);
    telemetry.event("parked");
    Ok(())
}

/// Records and logs that an event's key has been parked. Alarms match the log message.
pub(crate) fn report_parked(telemetry: &Telemetry, event: &Event, failed: &FailureRecord) {
    telemetry.notifications.key_parked(event, failed);
    telemetry
        .history
        .parked(event, &failed.destination, &failed.error);
    tracing::error!(
        target: LOG_TARGET,
        id = event.id(),
        key = event.group(),
        source = event.source(),
        kind = event.kind(),
        destination = failed.destination,
        attempts = failed.attempts,
        error = failed.error,
        "an event failed for good: its key is parked (`{} parked show`)",
        program::name()
    );
}

fn report_failed_again(telemetry: &Telemetry, event: &Event, failed: &FailureRecord) {
    telemetry
        .history
        .parked(event, &failed.destination, &failed.error);
    tracing::error!(
        target: LOG_TARGET,
        id = event.id(),
        key = event.group(),
        error = failed.error,
        "a parked event failed again"
    );
}

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Returns the worker's backlog, if its store has one.
    pub(crate) fn backlog_worker(self: &Arc<Self>) -> Option<BacklogWorker<D, P>> {
        let runtime = Arc::clone(self.backlog.as_ref()?);
        Some(BacklogWorker {
            work: Arc::clone(self),
            runtime,
        })
    }

    /// Returns whether events may be added to backlogs.
    pub fn is_backlog_enabled(&self) -> bool {
        self.backlog
            .as_ref()
            .is_some_and(|runtime| runtime.backlog.is_enabled())
    }

    /// Returns the total time for which a destination or a tenant has been paused, in milliseconds, as the parking store has
    /// it.
    fn time_paused(&self, destination: &str, tenant: &str) -> u64 {
        let snapshot = self
            .backlog
            .as_ref()
            .map(|runtime| runtime.backlog.snapshot.load());
        snapshot.map_or(0, |snapshot| {
            let total = |name: &str| snapshot.settings.pause(name).total(clock::wall_ms());
            total(destination) + total(&crate::routing::tenant::held_backlog(tenant))
        })
    }

    /// Has new pauses written to the parking store.
    fn store_pauses(&self) {
        if let Some(runtime) = &self.backlog {
            runtime.refresh.notify_one();
        }
    }

    /// Retries a call to the parking store until it succeeds, the worker stops or the lease is lost.
    async fn insist<T, F>(
        &self,
        key: &str,
        hold: &impl WorkLease,
        call: impl Fn() -> F,
    ) -> Result<T, ParkingError>
    where
        F: Future<Output = Result<T, ParkingError>>,
    {
        loop {
            match call().await {
                Ok(answer) => {
                    self.parking_succeeded();
                    return Ok(answer);
                }
                Err(error) => self.parking_failed(key, hold, error).await?,
            }
        }
    }

    /// Like [`Self::keep`], with the retries of [`Self::insist`].
    async fn keep_held<'a>(
        &self,
        event: &'a Event,
        hold: &impl WorkLease,
    ) -> Result<Cow<'a, Event>, WorkError> {
        loop {
            match self.keep(event).await {
                Ok(kept) => return Ok(kept),
                Err(KeepError::Parking(error)) => {
                    self.parking_failed(event.group(), hold, error).await?;
                }
                Err(KeepError::Payloads(_)) => hold
                    .over()
                    .run_until_cancelled(sleep(REST))
                    .await
                    .ok_or(WorkError::Stopping)?,
            }
        }
    }

    fn parking_succeeded(&self) {
        if let Some(failures) = self.telemetry.parking_succeeded() {
            tracing::info!(target: LOG_TARGET, failures, "the parking store works again");
        }
    }

    /// Logs a failed call and waits before the next one. Returns the error if the worker stops or the lease is lost.
    async fn parking_failed(
        &self,
        key: &str,
        hold: &impl WorkLease,
        error: ParkingError,
    ) -> Result<(), ParkingError> {
        if let Some(line) = self.telemetry.parking_line("event") {
            tracing::error!(
                target: LOG_TARGET,
                %error, key, left_out = line.left_out,
                "the parking store failed: this key's events are not acknowledged until it recovers"
            );
        }
        hold.over()
            .run_until_cancelled(sleep(PARKING_REST))
            .await
            .ok_or(error)
    }
}
