//! Processes an event from the queue, and updates its progress record after the message has been acknowledged.

use std::sync::Arc;
use std::time::Duration;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::backlog::key::AddReason;
use hookgate_delivery::parking::backlog::store::KeyLookup;
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{FailureRecord, Parking, ParkingError, is_finished};
use hookgate_interfaces::reserved::ReservedKey;

use super::attempts::Origin;
use super::backlog::dispatch::{DispatchMode, DispatchProgress};
use super::backlog::patience::PendingMessages;
use super::delivery::{DeliveryResult, done_label};
use super::{LOG_TARGET, Processor, WorkError, WorkLease, WorkOutcome, owed_record, park};

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Delivers or stores an event, after which its message may be acknowledged. `last_receive` is set if the queue will
    /// not deliver the message again. The event is then stored without an attempt: in the backlog, or else parked with
    /// that failure.
    pub async fn event<H: WorkLease + Send + 'static>(
        self: &Arc<Self>,
        event: &Event,
        last_receive: Option<FailureRecord>,
        pending: PendingMessages,
        hold: &Arc<H>,
    ) -> Result<WorkOutcome, WorkError> {
        let Some(mut lookup) = self.look_up_or_follow(event, &**hold).await? else {
            return Ok(WorkOutcome::Parked);
        };
        let mut was_noted = !lookup.done.is_empty();
        let needs_check = self.refresh.get().is_some()
            || was_noted
            || event.receives > 1
            || !lookup.records.is_empty()
            || !self.has_route(event);
        if needs_check && let Some(outcome) = Box::pin(self.set_aside(event, &lookup, hold)).await?
        {
            return Ok(outcome);
        }
        let origin = if event.receives > 1 {
            Origin::Redelivery
        } else {
            Origin::Queue
        };
        if let Some(worker) = self.backlog_worker().filter(|_| !is_finished(&lookup.done)) {
            let mode = match (worker.runtime.backlog.is_enabled(), &last_receive) {
                (true, None) => Some(DispatchMode::Attempt(origin, pending)),
                (true, Some(_)) => {
                    Some(DispatchMode::Add(AddReason::Waiting(Duration::ZERO, None)))
                }
                (false, _) => (!lookup.records.is_empty()).then_some(DispatchMode::ExistingOnly),
            };
            if let Some(mode) = mode {
                let progress = match worker.dispatch(event, &lookup, &mode, hold).await? {
                    Ok(progress) => progress,
                    Err(failed) => {
                        return Box::pin(self.park_for_all(event, failed, lookup.done, &**hold))
                            .await;
                    }
                };
                let (label, DispatchProgress { done, is_noted, .. }) = (progress.label(), progress);
                (lookup.done, was_noted) = (done, was_noted || is_noted);
                if !matches!(mode, DispatchMode::ExistingOnly) {
                    self.count_done(event, label);
                    return Ok(WorkOutcome::Done {
                        at: lookup.done,
                        is_noted: was_noted,
                    });
                }
            }
        }
        let delivered = match last_receive {
            Some(failed) if !is_finished(&lookup.done) => DeliveryResult::Dead(failed, lookup.done),
            _ => {
                let delivery =
                    Box::pin(self.deliver(event, lookup.done, Vec::new(), origin, &**hold));
                Box::pin(self.with_owed_record(event, &**hold, delivery)).await?
            }
        };
        match delivered {
            DeliveryResult::Done {
                at,
                is_noted,
                is_filtered,
            } => {
                self.count_done(event, done_label(&at, is_filtered));
                Ok(WorkOutcome::Done {
                    at,
                    is_noted: was_noted || is_noted,
                })
            }
            DeliveryResult::Dead(failed, done) => {
                Box::pin(self.park_for_all(event, failed, done, &**hold)).await
            }
        }
    }

    /// Parks, holds, discards or skips an event that is not to be routed now.
    async fn set_aside<H: WorkLease + Send + 'static>(
        self: &Arc<Self>,
        event: &Event,
        lookup: &KeyLookup,
        hold: &Arc<H>,
    ) -> Result<Option<WorkOutcome>, WorkError> {
        let done = &lookup.done;
        let read = || self.lost_routes(event, done);
        if event.receives > 1
            && let Some(failed) = self.insist(event.group(), &**hold, read).await?
        {
            return Box::pin(self.park_for_all(event, failed, done.clone(), &**hold))
                .await
                .map(Some);
        }
        let Some(at) = self.hold_or_discard(event, lookup, hold).await? else {
            return Ok(self.skips(event, done).then(|| self.skip(event)));
        };
        let is_held = !at.is_empty();
        self.telemetry
            .event(if is_held { "backlogged" } else { "dropped" });
        Ok(Some(WorkOutcome::Done {
            is_noted: is_held || !done.is_empty(),
            at,
        }))
    }

    /// Counts an event that has reached its destinations, or their backlogs.
    fn count_done(&self, event: &Event, label: &'static str) {
        self.telemetry.event(label);
        if label == "dropped" {
            self.telemetry.history.dropped_by_routes(event);
        }
    }

    /// Reads what the store has about an event and its key. If the key is parked for all destinations, stores the event
    /// behind the key's other events and returns `None`.
    async fn look_up_or_follow(
        &self,
        event: &Event,
        hold: &impl WorkLease,
    ) -> Result<Option<KeyLookup>, WorkError> {
        let (key, mut lookup) = (event.group(), None);
        if let Some(runtime) = &self.backlog {
            if !runtime.loaded.is_cancelled() {
                let loaded = hold.over().run_until_cancelled(runtime.loaded.cancelled());
                loaded.await.ok_or(WorkError::Stopping)?;
            }
            let read = || runtime.backlog.store.lookup(key, event.known_by());
            lookup = Some(self.insist(key, hold, read).await?);
        }
        if let Some(lookup) = lookup.filter(|lookup| !lookup.may_be_parked) {
            return Ok(Some(lookup));
        }
        if Box::pin(self.follow(event, hold)).await? {
            return Ok(None);
        }
        // The retry of the key has just ended, and may have added its events to backlogs.
        Ok(Some(
            Box::pin(self.insist(key, hold, || self.look_up(event))).await?,
        ))
    }

    /// Reads an event's progress record, and its key's records in the backlog if the store has one.
    pub(super) async fn look_up(&self, event: &Event) -> Result<KeyLookup, ParkingError> {
        match &self.backlog {
            Some(runtime) => {
                runtime
                    .backlog
                    .store
                    .lookup(event.group(), event.known_by())
                    .await
            }
            None => Ok(KeyLookup {
                done: self.parking.done(event.known_by()).await?,
                ..KeyLookup::default()
            }),
        }
    }

    /// Stores an event and returns `true` if its key is parked for all destinations.
    async fn follow(&self, event: &Event, hold: &impl WorkLease) -> Result<bool, WorkError> {
        let kept = self.keep_held(event, hold).await?;
        let (key, event) = (event.group(), &*self.placed(&kept));
        if !self
            .insist(key, hold, || self.parking.follow(event, wall_ms()))
            .await?
        {
            self.delete_kept(event, None).await;
            return Ok(false);
        }
        failpoint::here(failpoint::AFTER_PARK);
        let is_itself = |first: &Event| first.known_by() == event.known_by();
        // After a redelivery, the event may be the one that parked the key.
        let (history, parked) = (&self.telemetry.history, ParkedView::for_all(&*self.parking));
        let first = match history.0.is_enabled() && event.receives > 1 {
            true => parked.first(key).await.ok().flatten(),
            false => None,
        };
        match first
            .filter(|first| is_itself(&first.event))
            .and_then(|first| first.failed)
        {
            Some(failed) => history.parked(event, &failed.destination, &failed.error),
            None => history.waiting(event, "", true),
        }
        self.insist(key, hold, || self.resume(event, is_itself))
            .await?;
        self.correct_history(event).await;
        self.telemetry.event("followed");
        Ok(true)
    }

    async fn park_for_all(
        &self,
        event: &Event,
        failed: FailureRecord,
        done: Vec<String>,
        hold: &impl WorkLease,
    ) -> Result<WorkOutcome, WorkError> {
        let kept = self.keep_held(event, hold).await?;
        let event = &*self.placed(&kept);
        let store = || {
            park(
                &*self.parking,
                &self.telemetry,
                event,
                failed.clone(),
                done.clone(),
            )
        };
        self.insist(event.group(), hold, store).await?;
        self.correct_history(event).await;
        Ok(WorkOutcome::Parked)
    }

    /// Ends an event's state of being parked for all destinations, if a retry has removed it before that state was recorded.
    async fn correct_history(&self, event: &Event) {
        let history = &self.telemetry.history;
        if history.0.is_enabled() {
            history.flush().await;
            if let Ok(first) = ParkedView::for_all(&*self.parking)
                .first(event.group())
                .await
                && first.is_none_or(|first| first.event.sequence > event.sequence)
            {
                history.unparked(event);
            }
        }
    }

    /// Updates the parking store after an attempt to delete the event's message. The event's progress record is kept
    /// only while the message may still be redelivered.
    pub(crate) async fn note(&self, event: &Event, ended: WorkOutcome, is_deleted: bool) {
        let (parking, known_by) = (&self.parking, event.known_by());
        let batched = self.backlog.as_ref().filter(|_| self.is_backlog_enabled());
        let noted = match (&ended, batched) {
            (WorkOutcome::Parked, _) if is_deleted => {
                let acknowledged = parking.acknowledged(&self.placed(event)).await;
                match event.receives {
                    // An event that is parked without an attempt may have records from an earlier receive.
                    2.. => acknowledged
                        .and(
                            parking
                                .forget(&ReservedKey::FailureAge(known_by).encode())
                                .await,
                        )
                        .and(parking.forget(&owed_record::key(event)).await),
                    _ => acknowledged,
                }
            }
            (WorkOutcome::Done { at, .. }, _) if !is_deleted => {
                parking.progress(known_by, at).await
            }
            (WorkOutcome::Done { is_noted: true, .. }, Some(runtime)) => {
                runtime.backlog.progress(known_by, &[]).await
            }
            (WorkOutcome::Done { is_noted: true, .. }, None) => parking.forget(known_by).await,
            (WorkOutcome::Parked | WorkOutcome::Done { .. }, _) => Ok(()),
        };
        if let WorkOutcome::Done { at, .. } = &ended
            && (is_deleted || noted.is_ok())
        {
            for name in at {
                self.finish_items(event, name).await;
            }
        }
        if let Err(error) = noted
            && let Some(line) = self.telemetry.parking_line("progress")
        {
            tracing::warn!(
                target: LOG_TARGET, %error, left_out = line.left_out, "an event's delivery progress could not be recorded"
            );
        }
    }
}
