//! Attempts to deliver one event to one destination, until it succeeds or must be parked.

mod single;

use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::record::FailureHistory;
use hookgate_interfaces::failure::Failure;
use hookgate_message::{Message, Received, tenant_version};
use hookgate_policy::backoff::CONFLICT_BACKOFF;
use hookgate_policy::destination::{Deliver, Destination};
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::history::loggable_part;
use hookgate_policy::outcome::FailureCause;
use hookgate_policy::retries::{NextStep, Retries, expiry_message};
use hookgate_policy::{clock, log_target};
use tokio::time::Instant;

use super::report::unattempted_failure_at;
use super::{Processor, Waiting, WorkLease};
use crate::reshape::input::InputCache;
use crate::reshape::script::{Script, digest_of};
use crate::routing::ActiveDestination;
use crate::routing::filter::decide;
use crate::routing::tenant::{TenantMode, held_backlog};

/// The maximum length of a stored error message in bytes. A handler's error could otherwise exceed DynamoDB's item size
/// limit.
const MAX_ERROR_BYTES: usize = 16 << 10;

/// Where an event comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Its message.
    Queue,
    /// An entry of a backlog, which stores the event's failures itself.
    Backlog,
    /// The retry of a parked key.
    Replay,
    /// A single attempt for an expired key, which shows whether the outage has ended.
    Probe,
}

/// The reason why an event was not delivered to a destination.
pub(super) enum Undelivered {
    /// The worker is stopping or has lost its lease.
    Cancelled,
    /// The event must be parked.
    Failed(FailureRecord),
    /// The destination's routes or the state of the event's tenant have changed, so the caller has to decide again.
    RoutesChanged,
    /// The filters of the destination's routes exclude the event.
    Filtered,
    /// The event is to wait in the backlog, for at least this long, with its failures so far.
    Deferred(Duration, Option<FailureHistory>),
}

pub(super) type AttemptResult = Result<(), Undelivered>;

/// A destination that the routes have selected for an event.
#[derive(Clone, Copy)]
pub(super) struct Selection<'a> {
    pub name: &'a str,
    /// The event's message, which may be a pointer.
    pub message: &'a Message,
    /// The version of the routing that selected it.
    pub version: u64,
    /// The failures that the backlog has stored for the event.
    pub history: Option<&'a FailureHistory>,
    pub cache: &'a InputCache,
    /// Whether the event has passed the destination's filters. That is final, even if they change.
    pub has_passed: bool,
}

/// The reason why a series of attempts ended without a delivery.
enum SeriesEnd {
    Undelivered(Undelivered),
    /// A reload has replaced the destination or its filters.
    Replaced,
}

const CANCELLED: SeriesEnd = SeriesEnd::Undelivered(Undelivered::Cancelled);

/// The attempts to deliver one event to one version of a destination.
struct AttemptSeries<'a, D> {
    work: &'a Processor<D>,
    name: &'a str,
    /// The version of the routing that selected the destination.
    version: u64,
    active: &'a ActiveDestination<D>,
    destination: &'a Destination<D>,
    event: &'a Received<'a>,
    message: &'a Message,
    retries: Retries,
    origin: Origin,
    /// Whether an outage had parked the event before.
    has_expired: bool,
    cache: &'a InputCache,
    /// The filters that could not be decided at once.
    filters: Vec<Script>,
    /// `None` if a change of the filters no longer affects the event.
    filters_digest: Option<u64>,
    /// The time of the first attempt, in milliseconds since the Unix epoch.
    first_at: u64,
    /// The error of the latest attempt before this series, or nothing.
    error: String,
}

impl Selection<'_> {
    /// Attempts delivery to the destination until it succeeds, fails permanently or is cancelled.
    pub(super) async fn deliver<D: Deliver>(
        self,
        work: &Processor<D>,
        event: &Received<'_>,
        origin: Origin,
        lease: &impl WorkLease,
    ) -> AttemptResult {
        let name = self.name;
        loop {
            let Some(active) = work.routing.load().get(name).cloned() else {
                let failure_record = unattempted_failure_at(name, removal_message(name, ""));
                return Err(Undelivered::Failed(failure_record));
            };
            match self.run_series(work, &active, event, origin, lease).await {
                Ok(()) => return Ok(()),
                Err(SeriesEnd::Undelivered(reason)) => return Err(reason),
                Err(SeriesEnd::Replaced) => {}
            }
        }
    }

    async fn run_series<D: Deliver>(
        self,
        work: &Processor<D>,
        active: &ActiveDestination<D>,
        event: &Received<'_>,
        origin: Origin,
        lease: &impl WorkLease,
    ) -> Result<(), SeriesEnd> {
        let Self {
            name,
            message,
            version,
            history,
            cache,
            has_passed,
        } = self;
        let mut filters = if has_passed {
            Vec::new()
        } else {
            work.routing.load().filters(event, name)
        };
        let filters_digest = (!has_passed).then(|| digest_of(&filters));
        let cache_if_small = message.object().is_none().then_some(cache);
        match decide(&filters, event, cache_if_small, Instant::now()) {
            Some(true) => filters.clear(),
            Some(false) => return Err(SeriesEnd::Undelivered(Undelivered::Filtered)),
            None => {}
        }
        let destination = &active.destination;
        let mut series = AttemptSeries {
            work,
            name,
            version,
            active,
            destination,
            event,
            message,
            cache,
            filters,
            filters_digest,
            retries: Retries::new(&destination.breaker, origin == Origin::Replay),
            origin,
            has_expired: history.is_some_and(|history| history.latest.is_expiry()),
            first_at: clock::wall_ms(),
            error: String::new(),
        };
        if origin == Origin::Probe {
            series.retries.yield_probe();
        }
        if origin == Origin::Backlog
            && let Some(FailureHistory {
                latest,
                retries: Some(saved),
            }) = history
        {
            (series.first_at, series.error) = (latest.first_at, latest.error.clone());
            series.retries = Retries::restore(saved, &destination.breaker, series.time_paused());
        }
        tokio::select! {
            biased;
            result = series.run(lease) => result,
            never = cache.expire_parsed_body() => never,
        }
    }
}

/// Returns the error of an event whose destination was removed. `error` is the error of its last attempt, if any.
pub(super) fn removal_message(name: &str, error: &str) -> String {
    let last_attempt_prefix = if error.is_empty() {
        ""
    } else {
        "; the last attempt failed: "
    };
    format!(
        "the destination `{name}` was removed from the configuration while this event was waiting for it{last_attempt_prefix}{error}"
    )
}

impl<D: Deliver> AttemptSeries<'_, D> {
    /// Waits for `work`, unless the series ends first.
    async fn wait_for<T>(
        &self,
        work: impl Future<Output = T>,
        waiting: Waiting<'_>,
        has_failed: bool,
        error: &str,
        lease: &impl WorkLease,
    ) -> Result<T, SeriesEnd> {
        let destination = self.destination;
        let started_at = Instant::now();
        tokio::select! {
            biased;
            () = lease.cancellation().cancelled() => Err(CANCELLED),
            () = lease.deferred(waiting) => Err(self.defer(waiting.delay.saturating_sub(started_at.elapsed()), error.to_owned())),
            result = work => Ok(result),
            end = self.wait_for_reload(error) => Err(end),
            // Time in a backlog alone parks nothing: the destination must still be failing.
            () = self.retries.expired(destination), if has_failed || destination.breaker.is_open() => Err(self.expire(error)),
        }
    }

    async fn run(&mut self, lease: &impl WorkLease) -> Result<(), SeriesEnd> {
        let name = self.name;
        let destination = self.destination;
        let event = self.event;
        let mut delay = Duration::ZERO;
        let mut conflict_count = 0;
        let mut has_failed = false;
        let mut error = self.error.clone();
        loop {
            let (failed, result) = match self.attempt(delay, has_failed, &error, lease).await? {
                single::TurnResult::Done => return Ok(()),
                single::TurnResult::Interrupted => {
                    delay = Duration::ZERO;
                    continue;
                }
                single::TurnResult::Failed(failed, result) => (failed, result),
            };
            (delay, error) = (Duration::ZERO, failed.failure.to_string());
            let loggable_error = match failed.cause {
                None | Some(FailureCause::Status(_)) => loggable_part(&error, event),
                Some(_) => &error,
            };
            if matches!(failed.failure, Failure::Gone(_)) {
                self.report_pause(loggable_error);
                continue;
            }
            if self.origin == Origin::Probe && failed.failure.may_pass() {
                return Err(self.defer(Duration::ZERO, error));
            }
            // If the backlog has stored this conflict as a failure, its quick retries were used up before the event moved.
            let is_new_conflict =
                matches!(failed.failure, Failure::Conflict(_)) && error != self.error;
            if is_new_conflict && conflict_count < CONFLICT_BACKOFF.attempts {
                conflict_count += 1;
                tracing::debug!(target: log_target::EVENTS, id = event.id, destination = name, error = %loggable_error, "a conflict");
                delay = CONFLICT_BACKOFF.wait(conflict_count, None);
                continue;
            }
            if failed.has_advanced {
                self.retries.restart(&destination.breaker);
            }
            has_failed = true;
            let next_step =
                self.retries
                    .record(&failed, destination, &self.work.routing.load().backoff);
            tracing::warn!(
                target: log_target::EVENTS, id = event.id, destination = name, attempts = self.retries.counted, error = %loggable_error, result,
                "an attempt failed"
            );
            let is_stuck = matches!(failed.failure, Failure::OutOfOrder(_))
                && destination.call.guards_sequence();
            // An operator's retry during the outage must not keep the key from continuing after it.
            let is_still_expired =
                self.has_expired && self.origin == Origin::Replay && failed.failure.may_pass();
            match next_step {
                NextStep::Park if is_still_expired => return Err(self.expire(&error)),
                NextStep::Retry(wait) if !is_stuck => delay = wait,
                NextStep::Retry(_) | NextStep::Park => return Err(self.end_with_failure(error)),
                NextStep::Expire => return Err(self.expire(&error)),
            }
        }
    }

    /// `outage` is the time for which the destination's circuit had been open.
    fn log_delivery(&self, outage: Option<Duration>) {
        let destination = self.name;
        let event = self.event;
        if let Some(seconds) = outage.map(|outage| outage.as_secs()) {
            tracing::info!(target: log_target::EVENTS, destination, seconds, "a destination works again");
        }
        tracing::debug!(target: log_target::EVENTS, id = event.id, kind = event.kind, destination, "delivered");
    }

    /// Stores and logs the pause that a response has caused.
    fn report_pause(&self, error: &str) {
        self.work.backlog.refresh.notify_one();
        tracing::error!(
            target: log_target::EVENTS, destination = self.name, error,
            "a destination is paused: its events wait for `hookgate destinations resume`"
        );
    }

    /// Returns how the series ends if reloads have removed or replaced its destination, or changed its routes.
    fn end_after_reloads(&self, error: &str) -> Option<SeriesEnd> {
        let routing = self.work.routing.load();
        if routing.version == self.version {
            return None;
        }
        let tenant = self.event.tenant;
        if self
            .work
            .routing
            .known_mode(tenant, tenant_version(self.message))
            != Some(TenantMode::Deliver)
        {
            return Some(SeriesEnd::Undelivered(Undelivered::RoutesChanged));
        }
        let Some(current) = routing.get(self.name) else {
            return Some(self.end_with_failure(removal_message(self.name, error)));
        };
        if routing.has_changed(self.version, tenant, self.name) {
            return Some(SeriesEnd::Undelivered(Undelivered::RoutesChanged));
        }
        let has_other_filters = self
            .filters_digest
            .is_some_and(|digest| digest != routing.filters_digest(self.event, self.name));
        (has_other_filters || !std::ptr::eq(self.active, Arc::as_ptr(current)))
            .then_some(SeriesEnd::Replaced)
    }

    /// Completes when a reload ends the series.
    async fn wait_for_reload(&self, error: &str) -> SeriesEnd {
        loop {
            let reloaded = self.work.routing.reloaded.notified();
            if let Some(end) = self.end_after_reloads(error) {
                return end;
            }
            reloaded.await;
        }
    }

    fn expire(&self, error: &str) -> SeriesEnd {
        self.work.telemetry.expired(self.name);
        self.end_with_failure(expiry_message(self.destination, error))
    }

    fn defer(&self, delay: Duration, error: String) -> SeriesEnd {
        let saved_retries = self
            .retries
            .save(&self.destination.breaker, self.time_paused());
        let history = saved_retries.map(|saved_retries| FailureHistory {
            latest: self.record_of(error),
            retries: Some(saved_retries),
        });
        SeriesEnd::Undelivered(Undelivered::Deferred(delay, history))
    }

    fn end_with_failure(&self, error: String) -> SeriesEnd {
        SeriesEnd::Undelivered(Undelivered::Failed(self.record_of(error)))
    }

    fn record_of(&self, mut error: String) -> FailureRecord {
        error.truncate(error.floor_char_boundary(MAX_ERROR_BYTES));
        FailureRecord {
            error,
            destination: self.name.to_owned(),
            attempts: self.retries.attempts(self.destination),
            first_at: self.first_at,
            last_at: clock::wall_ms(),
        }
    }

    /// Returns the total time for which the destination or the tenant has been paused, in milliseconds, as the parking store has
    /// it.
    fn time_paused(&self) -> u64 {
        let snapshot = self.work.backlog.backlog.snapshot.load();
        let total = |name: &str| snapshot.settings.pause(name).total(clock::wall_ms());
        total(self.name) + total(&held_backlog(self.event.tenant))
    }
}
