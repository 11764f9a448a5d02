//! Stores the events of keys that are parked for all destinations.
//!
//! Some destinations enforce the provider's sequence numbers.
//! If an event arrives too early, its predecessor is later in the queue, so waiting cannot help. The key is parked
//! immediately instead, and its parked events are sorted by the provider's sequence number. When a new event sorts
//! first, the key is retried automatically.

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::command::Change;
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{FailureRecord, ParkedEvent, Parking, ParkingError};

use super::report::report_parked;
use super::{Processor, WorkError, WorkLease, WorkOutcome};
use crate::telemetry::Telemetry;

/// Stores a failed event, parks its key and logs the failure. `done` lists the destinations that have received the event.
pub(crate) async fn park(
    parking: &impl Parking,
    telemetry: &Telemetry,
    event: &Event,
    failed: FailureRecord,
    done: Vec<String>,
) -> Result<(), ParkingError> {
    let now = wall_ms();
    let parked = ParkedEvent {
        failed: Some(failed.clone()),
        ..ParkedEvent::waiting(event.clone(), done, now)
    };
    parking.park(&parked, now).await?;
    report_parked(telemetry, event, &failed);
    failpoint::here(failpoint::AFTER_PARK);
    telemetry.event("parked");
    Ok(())
}

/// Parks events for all destinations, retrying for as long as their lease lasts.
pub(super) struct KeyParker<'a, D, P, H> {
    pub work: &'a Processor<D, P>,
    pub lease: &'a H,
}

impl<D: Deliver, P: Parking, H: WorkLease> KeyParker<'_, D, P, H> {
    /// Stores an event and returns `true` if its key is parked for all destinations.
    pub async fn append_if_parked(&self, event: &Event) -> Result<bool, WorkError> {
        let Self { work, lease } = *self;
        let kept_event = work.store().keep_body(event, lease).await?;
        let key = event.group();
        let event = &*work.routing.with_position(&kept_event);
        if !work
            .store()
            .retry(key, lease, || work.parking.follow(event, wall_ms()))
            .await?
        {
            work.large.delete_kept(event, None).await;
            return Ok(false);
        }
        failpoint::here(failpoint::AFTER_PARK);
        let is_same_event = |first: &Event| first.idempotency_key() == event.idempotency_key();
        // After a redelivery, the event may be the one that parked the key.
        let history = &work.telemetry.history;
        let parked = ParkedView::for_all(&*work.parking);
        let first = if history.0.is_enabled() && event.receives > 1 {
            parked.first(key).await.ok().flatten()
        } else {
            None
        };
        match first
            .filter(|first| is_same_event(&first.event))
            .and_then(|first| first.failed)
        {
            Some(failed) => history.parked(event, &failed.destination, &failed.error),
            None => history.waiting(event, "", true),
        }
        work.store()
            .retry(key, lease, || self.resume(event, is_same_event))
            .await?;
        self.correct_history(event).await;
        work.telemetry.event("followed");
        Ok(true)
    }

    /// Stores a failed event and parks its key. `done` lists the destinations that have received the event.
    pub async fn park(
        &self,
        event: &Event,
        failed: FailureRecord,
        done: Vec<String>,
    ) -> Result<WorkOutcome, WorkError> {
        let Self { work, lease } = *self;
        let kept_event = work.store().keep_body(event, lease).await?;
        let event = &*work.routing.with_position(&kept_event);
        let store = || {
            park(
                &*work.parking,
                &work.telemetry,
                event,
                failed.clone(),
                done.clone(),
            )
        };
        work.store().retry(event.group(), lease, store).await?;
        self.correct_history(event).await;
        Ok(WorkOutcome::Parked)
    }

    /// Ends an event's state of being parked for all destinations, if a retry has removed it before that state was recorded.
    async fn correct_history(&self, event: &Event) {
        let history = &self.work.telemetry.history;
        if history.0.is_enabled() {
            history.flush().await;
            if let Ok(first) = ParkedView::for_all(&*self.work.parking)
                .first(event.group())
                .await
                && first.is_none_or(|first| first.event.sequence > event.sequence)
            {
                history.unparked(event);
            }
        }
    }

    /// Marks the key of a sequence-guarded event for retry, if the key's first event has not failed and satisfies
    /// `is_new`.
    pub async fn resume(
        &self,
        guarded: &Event,
        is_new: impl Fn(&Event) -> bool,
    ) -> Result<(), ParkingError> {
        if self.work.routing.guarded_position(guarded).is_none() {
            return Ok(());
        }
        let parked = ParkedView::for_all(&*self.work.parking);
        match parked.first(guarded.group()).await? {
            Some(first) if first.failed.is_none() && is_new(&first.event) => parked
                .change(&Change::retry_for(&first.event, wall_ms()))
                .await
                .map(drop),
            _ => Ok(()),
        }
    }
}
