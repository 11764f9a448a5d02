//! The steps of an event from the queue, in [`Delivery::run`].
//!
//! [`crate::queue`] runs them for one event of a key at a time. It then deletes the event's message, and calls
//! [`record_acknowledgement`].

use std::sync::Arc;
use std::time::Duration;

use hookgate_delivery::broker::RETRY_DELAY;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::log_target;
use hookgate_delivery::parking::backlog::key::AddReason;
use hookgate_delivery::parking::backlog::record::KeyRecord;
use hookgate_delivery::parking::backlog::store::KeyLookup;
use hookgate_delivery::parking::{FailureRecord, Parking, is_finished};
use hookgate_interfaces::reserved::ReservedKey;
use tokio::time::sleep;

use super::attempts::Origin;
use super::backlog::dispatch::DispatchMode;
use super::backlog::patience::PendingMessages;
use super::live_routing::{has_been_held, source_of};
use super::parked::KeyParker;
use super::report::{done_label, skip_unmatched};
use super::without_backlog::owed_record::lost_route_failure;
use super::without_backlog::{DeliveryResult, SerialDelivery};
use super::{Processor, WorkError, WorkLease, WorkOutcome};
use crate::routing::tenant::{TenantMode, held_backlog};

/// The delivery of one event.
pub(crate) struct Delivery<'a, D, P, H> {
    pub work: &'a Arc<Processor<D, P>>,
    pub event: &'a Event,
    pub lease: &'a Arc<H>,
}

impl<D: Deliver, P: Parking, H: WorkLease + Send + 'static> Delivery<'_, D, P, H> {
    /// Delivers or stores the event, after which its message may be acknowledged. `last_receive` is set if the queue will
    /// not deliver the message again. The event is then stored without an attempt: in the backlog, or else parked with
    /// that failure.
    pub async fn run(
        &self,
        last_receive: Option<FailureRecord>,
        pending: PendingMessages,
    ) -> Result<WorkOutcome, WorkError> {
        let Self { work, event, lease } = *self;

        // 1. Read the key's records and the event's progress. If the key is parked for all destinations, store the event there.
        let Some(mut lookup) = self.look_up_or_append_parked().await? else {
            return Ok(WorkOutcome::Parked);
        };
        let mut has_progress = !lookup.done.is_empty();

        // 2. Set the event aside if its tenant is paused, unknown or deleted, if it has lost a route, or if it is skipped.
        if self.may_be_set_aside(&lookup)
            && let Some(outcome) = Box::pin(self.set_aside(&lookup)).await?
        {
            return Ok(outcome);
        }

        // 3. Route the event. At all of its destinations concurrently, attempt it or add it to the backlog. While the backlog
        //    is off, only add it to the backlogs that its key still has.
        if let Some(worker) = work.backlog_worker()
            && let Some(mode) = self.dispatch_mode(&lookup, last_receive.is_some(), pending)
        {
            let progress = match worker.dispatch(event, &lookup, &mode, lease).await? {
                Ok(progress) => progress,
                Err(failed) => return self.park(failed, lookup.done).await,
            };
            has_progress |= progress.is_recorded;
            if !matches!(mode, DispatchMode::ExistingOnly) {
                return Ok(self.complete(progress.label(), progress.done, has_progress));
            }
            lookup.done = progress.done;
        }

        // 4. Without a backlog, deliver to the remaining destinations in turn. A failure parks the key for all of them.
        if let Some(failed) = last_receive.filter(|_| !is_finished(&lookup.done)) {
            return self.park(failed, lookup.done).await;
        }
        let serial = SerialDelivery {
            work,
            lease: &**lease,
        };
        match Box::pin(serial.deliver_from_queue(event, lookup.done, self.origin())).await? {
            DeliveryResult::Done {
                at,
                is_recorded: is_noted,
                is_filtered,
            } => Ok(self.complete(done_label(&at, is_filtered), at, has_progress || is_noted)),
            DeliveryResult::Dead(failed, done) => self.park(failed, done).await,
        }
    }

    /// Reads what the store has about an event and its key. If the key is parked for all destinations, stores the event
    /// behind the key's other events and returns `None`.
    async fn look_up_or_append_parked(&self) -> Result<Option<KeyLookup>, WorkError> {
        let Self { work, event, lease } = *self;
        let store = work.store();
        let key = event.group();
        let look_up_key = || store.look_up(event);
        if let Some(runtime) = &work.backlog {
            if !runtime.loaded.is_cancelled() {
                let loaded = lease
                    .cancellation()
                    .run_until_cancelled(runtime.loaded.cancelled());
                loaded.await.ok_or(WorkError::Stopping)?;
            }
            let lookup = store.retry(key, &**lease, look_up_key).await?;
            if !lookup.may_be_parked {
                return Ok(Some(lookup));
            }
        }
        if Box::pin(self.parker().append_if_parked(event)).await? {
            return Ok(None);
        }
        // The retry of the key has just ended, and may have added its events to backlogs.
        Ok(Some(
            Box::pin(store.retry(key, &**lease, look_up_key)).await?,
        ))
    }

    /// Returns `false` if [`Self::set_aside`] would certainly do nothing, which saves most events an allocation.
    fn may_be_set_aside(&self, lookup: &KeyLookup) -> bool {
        self.work.routing.refresh.get().is_some()
            || !lookup.done.is_empty()
            || self.event.receives > 1
            || !lookup.records.is_empty()
            || !self.work.routing.has_route(self.event)
    }

    /// Parks, holds, discards or skips an event that is not to be routed now.
    async fn set_aside(&self, lookup: &KeyLookup) -> Result<Option<WorkOutcome>, WorkError> {
        let Self { work, event, lease } = *self;
        let done = &lookup.done;
        let read = || lost_route_failure(work, event, done);
        if event.receives > 1
            && let Some(failed) = work.store().retry(event.group(), &**lease, read).await?
        {
            return self.park(failed, done.clone()).await.map(Some);
        }
        let Some(at) = self.hold_or_discard(lookup).await? else {
            return Ok(work
                .routing
                .should_skip(event, done)
                .then(|| skip_unmatched(&work.telemetry, event)));
        };
        let is_held = !at.is_empty();
        work.telemetry
            .event(if is_held { "backlogged" } else { "dropped" });
        Ok(Some(WorkOutcome::Done {
            is_noted: is_held || !done.is_empty(),
            at,
        }))
    }

    /// Returns `None` if an event can be routed now. Otherwise holds or discards it, and returns its new progress, which is
    /// empty if it was discarded. While the backlog is off, a held event waits here.
    pub(super) async fn hold_or_discard(
        &self,
        lookup: &KeyLookup,
    ) -> Result<Option<Vec<String>>, WorkError> {
        let Self { work, event, lease } = *self;
        if has_been_held(event, &lookup.done) {
            return Ok(Some(lookup.done.clone()));
        }
        let follows_held = lookup.records.iter().any(KeyRecord::is_held);
        while !is_finished(&lookup.done) {
            match work.routing.event_mode(event, None).await {
                Some(TenantMode::Deliver) if !follows_held => break,
                Some(TenantMode::Discard) => return Ok(Some(Vec::new())),
                Some(TenantMode::Deliver | TenantMode::Hold) | None => {}
            }
            if let Some(worker) = work
                .backlog_worker()
                .filter(|_| follows_held || work.is_backlog_enabled())
            {
                let mode = DispatchMode::Held(held_backlog(source_of(event).0));
                let progress = Box::pin(worker.dispatch(event, lookup, &mode, lease)).await?;
                return Ok(progress.ok().map(|progress| progress.done));
            }
            lease
                .cancellation()
                .run_until_cancelled(sleep(RETRY_DELAY))
                .await
                .ok_or(WorkError::Stopping)?;
        }
        Ok(None)
    }

    /// Returns `None` if the event concerns no backlog.
    fn dispatch_mode(
        &self,
        lookup: &KeyLookup,
        is_last_receive: bool,
        pending: PendingMessages,
    ) -> Option<DispatchMode> {
        if is_finished(&lookup.done) {
            None
        } else if !self.work.is_backlog_enabled() {
            (!lookup.records.is_empty()).then_some(DispatchMode::ExistingOnly)
        } else if is_last_receive {
            Some(DispatchMode::Add(AddReason::Waiting(Duration::ZERO, None)))
        } else {
            Some(DispatchMode::Attempt(self.origin(), pending))
        }
    }

    fn origin(&self) -> Origin {
        if self.event.receives > 1 {
            Origin::Redelivery
        } else {
            Origin::Queue
        }
    }

    fn parker(&self) -> KeyParker<'_, D, P, H> {
        KeyParker {
            work: self.work,
            lease: self.lease,
        }
    }

    async fn park(
        &self,
        failed: FailureRecord,
        done: Vec<String>,
    ) -> Result<WorkOutcome, WorkError> {
        Box::pin(self.parker().park(self.event, failed, done)).await
    }

    /// Counts an event that has reached the destinations `at`, or their backlogs.
    fn complete(&self, label: &'static str, at: Vec<String>, is_noted: bool) -> WorkOutcome {
        self.work.telemetry.event(label);
        if label == "dropped" {
            self.work.telemetry.history.dropped_by_routes(self.event);
        }
        WorkOutcome::Done { at, is_noted }
    }
}

/// Updates the parking store after an attempt to delete the event's message. The event's progress record is kept
/// only while the message may still be redelivered.
pub(crate) async fn record_acknowledgement<D: Deliver, P: Parking>(
    work: &Processor<D, P>,
    event: &Event,
    outcome: WorkOutcome,
    is_deleted: bool,
) {
    if is_deleted && event.is_large() {
        Box::pin(work.large.mark_finished(event)).await;
    }
    let parking = &work.parking;
    let key = event.idempotency_key();
    let result = match &outcome {
        WorkOutcome::Parked if is_deleted => {
            let mut result = parking
                .acknowledged(&work.routing.with_position(event))
                .await;
            // An event that is parked without an attempt may have records from an earlier receive.
            if event.receives > 1 {
                for record in [
                    ReservedKey::FailureAge(key),
                    ReservedKey::OwedDestinations(key),
                ] {
                    result = result.and(parking.forget(&record.encode()).await);
                }
            }
            result
        }
        WorkOutcome::Done { at, .. } if !is_deleted => parking.progress(key, at).await,
        WorkOutcome::Done { is_noted: true, .. } => work.store().write_progress(key, &[]).await,
        WorkOutcome::Parked | WorkOutcome::Done { .. } => Ok(()),
    };
    if let WorkOutcome::Done { at, .. } = &outcome
        && (is_deleted || result.is_ok())
    {
        for name in at {
            work.items().finish(event, name).await;
        }
    }
    if let Err(error) = result
        && let Some(line) = work.telemetry.parking_error_permit("progress")
    {
        tracing::warn!(
            target: log_target::EVENTS, %error, left_out = line.suppressed, "an event's delivery progress could not be recorded"
        );
    }
}
