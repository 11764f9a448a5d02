//! Retries an event that is parked for all destinations.
//!
//! With a backlog, the event is routed and added to the backlog of each of its destinations, where the retry continues.
//! A new failure then parks the key only for the destination that failed.

use std::sync::Arc;

use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::backlog::key::AddReason;
use hookgate_delivery::parking::backlog::record::{KeyRecord, RetryRate};
use hookgate_delivery::parking::backlog::store::KeyLookup;
use hookgate_delivery::parking::damaged::DAMAGED_ERROR;
use hookgate_delivery::parking::{FailureRecord, ParkedEvent, Parking, is_finished};
use hookgate_interfaces::payloads::PayloadError;

use super::attempts::Origin;
use super::backlog::SpaceReservation;
use super::backlog::dispatch::DispatchMode;
use super::live_routing::{has_been_held, source_of};
use super::parked::KeyParker;
use super::pipeline::Delivery;
use super::report::{report_failed_again, skip_unmatched, unattempted_failure};
use super::without_backlog::unrouted::required_destinations;
use super::without_backlog::{DeliveryResult, SerialDelivery};
use super::{Processor, WorkError, WorkLease};
use crate::routing::changes::without;
use crate::routing::tenant::TenantMode;

pub(crate) struct ParkedRetry<'a, D, P, H> {
    pub work: &'a Arc<Processor<D, P>>,
    pub lease: &'a Arc<H>,
}

impl<D: Deliver, P: Parking, H: WorkLease + Send + 'static> ParkedRetry<'_, D, P, H> {
    /// Retries a parked event. Returns whether to continue with the key's next event.
    pub(crate) async fn run(
        &self,
        parked: ParkedEvent,
        rate: RetryRate,
    ) -> Result<bool, WorkError> {
        let Self { work, lease } = *self;
        if parked.event.is_damaged() {
            return Box::pin(self.retry_damaged(parked)).await;
        }
        let event = &parked.event;
        let mut lookup = self.look_up(&parked).await?;
        let done_before = lookup.done.len();
        work.telemetry.history.event(event);
        if work.large.cannot_copy(event) {
            let failure = unattempted_failure(PayloadError::NotConfigured.to_string());
            return self.record_failure(parked, failure, lookup.done).await;
        }
        let was_routed = parked
            .failed
            .as_ref()
            .is_some_and(FailureRecord::was_routed);
        if was_routed && !has_been_held(event, &lookup.done) && !is_finished(&lookup.done) {
            // A held event is routed again when it is released, which would leave out a destination without a route. The key
            // therefore stays marked for retry instead.
            match work.routing.event_mode(event, None).await {
                Some(TenantMode::Deliver) if !lookup.records.iter().any(KeyRecord::is_held) => {}
                Some(TenantMode::Discard) => {
                    return self.unpark(&parked, &[], done_before, false).await;
                }
                Some(TenantMode::Deliver | TenantMode::Hold) | None => return Ok(false),
            }
        } else if let Some(at) =
            Box::pin(Delivery { work, event, lease }.hold_or_discard(&lookup)).await?
        {
            return self.unpark(&parked, &at, done_before, false).await;
        }
        if !was_routed && work.routing.should_skip(event, &lookup.done) {
            skip_unmatched(&work.telemetry, event);
            return self.unpark(&parked, &[], done_before, true).await;
        }
        let owed_destinations =
            required_destinations(&work.routing.load(), &parked, &lookup.done, rate);
        let is_enabled = work.is_backlog_enabled() && owed_destinations.is_empty();
        if let Some(worker) = work.backlog_worker().filter(|_| !is_finished(&lookup.done)) {
            // The key stays marked for retry, so the next scan finds it again.
            let Some(_space) = self.reserve_copies(event, &lookup.done, is_enabled) else {
                return Ok(false);
            };
            let mode = if is_enabled {
                DispatchMode::Add(AddReason::Retry(rate, parked.failed.clone()))
            } else {
                DispatchMode::ExistingOnly
            };
            match worker.dispatch(event, &lookup, &mode, lease).await? {
                Ok(progress) if is_enabled => {
                    return self
                        .unpark(&parked, &progress.done, done_before, progress.is_filtered)
                        .await;
                }
                Ok(progress) => lookup.done = progress.done,
                Err(_) if !owed_destinations.is_empty() => {}
                Err(failure) => {
                    return self.record_failure(parked, failure, lookup.done).await;
                }
            }
        }
        let serial = SerialDelivery {
            work,
            lease: &**lease,
        };
        match serial
            .deliver(event, lookup.done, owed_destinations, Origin::Replay)
            .await?
        {
            DeliveryResult::Done {
                at, is_filtered, ..
            } => {
                let has_more = self.unpark(&parked, &at, done_before, is_filtered).await?;
                work.telemetry.event("retried");
                Ok(has_more)
            }
            DeliveryResult::Dead(failure, done) => self.record_failure(parked, failure, done).await,
        }
    }

    /// Reads an event's progress. An earlier retry that crashed may have reached more destinations than `parked` lists.
    async fn look_up(&self, parked: &ParkedEvent) -> Result<KeyLookup, WorkError> {
        let mut lookup = self.work.store().look_up(&parked.event).await?;
        lookup.done.extend(parked.done.iter().cloned());
        lookup.done.sort_unstable();
        lookup.done.dedup();
        Ok(lookup)
    }

    /// Reserves the space for an event's entries, if it `is_copied` to the destinations that are not `done`. Returns `None` if
    /// the event must wait.
    fn reserve_copies(
        &self,
        event: &Event,
        done: &[String],
        is_copied: bool,
    ) -> Option<SpaceReservation> {
        let Some(runtime) = self.work.backlog.as_ref().filter(|_| is_copied) else {
            return Some(Box::new(()));
        };
        let (tenant, source) = source_of(event);
        let routing = self.work.routing.load_full();
        let names = routing.route_of(tenant, source, event.kind());
        runtime.reserve_copies(event, &without(&names.unwrap_or_default(), done))
    }

    async fn retry_damaged(&self, parked: ParkedEvent) -> Result<bool, WorkError> {
        if self
            .work
            .routing
            .discards_damaged(source_of(&parked.event).0)
        {
            return self.unpark(&parked, &[], 0, false).await;
        }
        let done = parked.done.clone();
        self.record_failure(parked, unattempted_failure(DAMAGED_ERROR.into()), done)
            .await
    }

    /// Removes an event that has reached the destinations `at`, or their backlogs. `done_before` of them had it before this
    /// retry. Returns whether its key has more events.
    async fn unpark(
        &self,
        parked: &ParkedEvent,
        at: &[String],
        done_before: usize,
        is_filtered: bool,
    ) -> Result<bool, WorkError> {
        let Self { work, lease } = *self;
        let event = &parked.event;
        let history = &work.telemetry.history;
        let failed_at = parked.failed.as_ref().map(|failed| &failed.destination);
        let owed_destinations = parked.owed_destinations();
        if owed_destinations.is_empty()
            && let Some(name) = failed_at.filter(|name| !name.is_empty() && !at.contains(name))
        {
            history.rerouted(event, name);
        }
        for name in without(&owed_destinations, at) {
            if at
                .iter()
                .any(|new| !parked.done.contains(new) && !owed_destinations.contains(&new.as_str()))
            {
                history.rerouted(event, name);
            } else {
                history.dropped_at(event, name);
            }
        }
        if at.is_empty() && !is_filtered {
            history.dropped_by_routes(event);
        } else if !at.is_empty() && at.len() == done_before {
            history.unparked(event);
        }
        history.flush_event(event).await;
        failpoint::here(failpoint::AFTER_RETRY);
        let finish = || work.parking.finish(event.group(), &event.sequence);
        let is_unparked = work.store().retry(event.group(), &**lease, finish).await?;
        failpoint::here(failpoint::AFTER_FINISH);
        work.large.delete_kept(event, None).await;
        for name in at {
            work.items().finish(event, name).await;
        }
        Ok(!is_unparked)
    }

    async fn record_failure(
        &self,
        parked: ParkedEvent,
        mut failed: FailureRecord,
        done: Vec<String>,
    ) -> Result<bool, WorkError> {
        let Self { work, lease } = *self;
        report_failed_again(&work.telemetry, &parked.event, &failed);
        failed.keep_owed(&without(&parked.owed_destinations(), &done));
        // The name shows that the event is owed, so that the next retry does not skip it.
        if let Some(earlier) = parked
            .failed
            .as_ref()
            .filter(|_| failed.destination.is_empty())
        {
            failed.destination.clone_from(&earlier.destination);
        }
        let failed = Some(failed.after(parked.failed.as_ref()));
        let parked = ParkedEvent {
            failed,
            done,
            ..parked
        };
        let event = &parked.event;
        failpoint::here(failpoint::BEFORE_FAIL_AGAIN);
        work.store()
            .retry(event.group(), &**lease, || work.parking.fail_again(&parked))
            .await?;
        // If an earlier event arrived during this attempt, the retry must continue with it. The built-in stores ensure
        // that atomically, but another implementation of `fail_again` may have stopped it.
        let parker = KeyParker {
            work,
            lease: &**lease,
        };
        let precedes_event = |first: &Event| first.sequence < event.sequence;
        work.store()
            .retry(event.group(), &**lease, || {
                parker.resume(event, precedes_event)
            })
            .await?;
        Ok(false)
    }
}
