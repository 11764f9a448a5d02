//! Moves dead letters to the parking store, so that operators find all failed events in one place.
//!
//! When the queue moves a message to the dead-letter queue, later events of the same key overtake it. To prevent that,
//! a message moves to the backlog on its last receive, while it still blocks the later events. Without a backlog it is
//! parked. A message that reaches the
//! dead-letter queue anyway is inserted at the correct position among its key's parked events.

use std::collections::HashMap;

use hookgate_delivery::broker::{Broker, Pulled, RETRY_DELAY};
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::log_target;
use hookgate_delivery::parking::backlog::key::AddReason;
use hookgate_delivery::parking::backlog::parked::ParkedScope;
use hookgate_delivery::parking::kept::KeepError;
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{FailureRecord, Parking, ParkingError, is_finished};
use hookgate_message::Received;
use tokio::time::sleep;

use super::Engine;
use crate::processing::WorkOutcome;
use crate::processing::backlog::BacklogWorker;
use crate::processing::backlog::entry::RoutedEvent;
use crate::processing::live_routing::has_been_held;
use crate::processing::parked::park;
use crate::processing::pipeline::record_acknowledgement;
use crate::processing::report::{report_parked, skip_unmatched, unattempted_failure};
use crate::processing::without_backlog::owed_record::lost_route_failure;
use crate::routing::changes::without;
use crate::routing::tenant::TenantMode;

/// The receive count below which an event is always attempted, so that a few consecutive restarts do not park it.
const MIN_RECEIVES_TO_PARK: u32 = 5;

/// The maximum number of keys for which the position of the latest dead letter is cached.
const MAX_CACHED_POSITIONS: usize = 1_000;

fn unacknowledged_failure(event: &Event, then: &str) -> FailureRecord {
    let attempts = event.receives;
    let error = format!("received {attempts} times and never acknowledged: {then}");
    FailureRecord {
        attempts,
        ..unattempted_failure(error)
    }
}

impl<B: Broker, D: Deliver, P: Parking> Engine<B, D, P> {
    /// Returns a failure record if this is the message's last receive before it would move to the dead-letter queue.
    pub(super) async fn last_receive_failure(&self, event: &Event) -> Option<FailureRecord> {
        if event.receives < MIN_RECEIVES_TO_PARK
            || (self.dead.is_none() && !self.work.is_backlog_enabled())
        {
            return None;
        }
        let is_last = u64::from(event.receives) >= self.broker.max_receives().await?;
        is_last.then(|| {
            unacknowledged_failure(event, "it was parked before later events could overtake it")
        })
    }

    /// Moves messages from the dead-letter queue to the parking store until the worker stops.
    pub(super) async fn park_dead_letters(&self) {
        let Some(dead) = &self.dead else {
            return;
        };
        // The position of each key's latest dead letter. The search for the next dead letter's position starts there.
        let mut positions = HashMap::new();
        let telemetry = &self.work.telemetry;
        self.work
            .stop
            .run_until_cancelled(self.wait_for_settings())
            .await;
        while let Some(pulled) = self.work.stop.run_until_cancelled(dead.pull(1)).await {
            if let Err(error) = &pulled {
                if let Some(line) = telemetry.queue_outage.failed("dead letters") {
                    tracing::warn!(target: log_target::WORKER, %error, left_out = line.suppressed, "no dead letters could be pulled");
                }
                sleep(RETRY_DELAY).await;
            }
            let pulled = pulled.unwrap_or_default();
            if pulled.is_empty() || positions.len() >= MAX_CACHED_POSITIONS {
                positions.clear();
            }
            for Pulled { mut event, receipt } in pulled {
                self.work.routing.reposition(&mut event).await;
                let previous_position = positions.remove(event.group());
                telemetry.history.event(&event);
                let outcome = match Box::pin(self.park_letter(&mut event, previous_position)).await
                {
                    Ok(outcome) => outcome,
                    Err(error) => {
                        if let Some(line) = telemetry.parking_error_permit("dead letter") {
                            tracing::warn!(target: log_target::WORKER, %error, left_out = line.suppressed, "a dead letter is not parked yet");
                        }
                        continue;
                    }
                };
                telemetry.history.flush().await;
                if let Err(error) = dead.delete(&receipt).await {
                    if let Some(line) = telemetry.queue_outage.failed("delete") {
                        tracing::warn!(
                            target: log_target::WORKER, %error, id = event.id(), left_out = line.suppressed,
                            "a message could not be deleted yet"
                        );
                    }
                } else {
                    record_acknowledgement(&self.work, &event, outcome, true).await;
                    positions.insert(event.message.group_id, event.sequence);
                }
            }
        }
    }

    /// Parks a dead letter, and sets its `sequence` to its position.
    async fn park_letter(
        &self,
        event: &mut Event,
        after: Option<String>,
    ) -> Result<WorkOutcome, KeepError> {
        let parking = &*self.work.parking;
        let parked_for_all = ParkedView::for_all(&*self.work.parking);
        let done = parking.done(event.idempotency_key()).await?;
        let is_parked = parked_for_all.key(event.group()).await?.is_some();
        let mode = self.work.routing.event_mode(event, None).await;
        if mode == Some(TenantMode::Discard) || has_been_held(event, &done) {
            return Ok(WorkOutcome::Done {
                is_noted: !done.is_empty(),
                at: done,
            });
        }
        let lost_routes = lost_route_failure(&self.work, event, &done).await?;
        if lost_routes.is_none() && mode.is_some() && self.work.routing.should_skip(event, &done) {
            return Ok(skip_unmatched(&self.work.telemetry, event));
        }
        let failure_record = lost_routes
            .unwrap_or_else(|| unacknowledged_failure(event, "it came by the dead-letter queue"));
        if let Some(backlog) = self
            .work
            .backlog_worker()
            .filter(|_| mode.is_some() && self.work.is_backlog_enabled())
            && !is_finished(&done)
            && !is_parked
            && let Some(at) = park_at_destinations(
                &backlog,
                event,
                after.clone(),
                &failure_record,
                done.clone(),
            )
            .await?
        {
            return Ok(WorkOutcome::Done { at, is_noted: true });
        }
        event.sequence = match self.work.routing.guarded_position(event) {
            Some(position) => position,
            None => find_position(&parked_for_all, event, after).await?,
        };
        if !is_finished(&done) {
            let kept_event = self.work.large.keep(event).await?;
            park(
                parking,
                &self.work.telemetry,
                &kept_event,
                failure_record,
                done,
            )
            .await?;
        }
        Ok(WorkOutcome::Parked)
    }
}

/// Parks a dead letter for each of its destinations that is not in `done`, and sets its `sequence` to the lowest of its
/// positions. Returns the new `done`, or `None` if the event has no route.
async fn park_at_destinations<D: Deliver, P: Parking>(
    backlog: &BacklogWorker<D, P>,
    event: &mut Event,
    after: Option<String>,
    failed: &FailureRecord,
    mut done: Vec<String>,
) -> Result<Option<Vec<String>>, KeepError> {
    let work = &backlog.work;
    let message = event.whole();
    let routing = work.routing.load_full();
    let Ok(received) = &Received::read_unresolved(&message) else {
        return Ok(None);
    };
    let Some(routed) = &routing.filter_once(received, event) else {
        return Ok(None);
    };
    let mut positions = Vec::new();
    work.telemetry
        .record_filtered(received, &without(&routed.excluded, &done));
    let dead_letter = RoutedEvent {
        routing: &routing,
        received,
        routed,
    };
    for name in without(&routed.selected, &done) {
        let failed = FailureRecord {
            destination: name.to_owned(),
            ..failed.clone()
        };
        let mut new_entry = dead_letter.entry(
            &*work.large.keep(event).await?,
            name,
            AddReason::Failed(failed.clone()),
        );
        if !new_entry.is_guarded {
            let entries = ParkedView::new(&*work.parking, ParkedScope::Destination(name));
            new_entry.position = find_position(&entries, event, after.clone()).await?;
            new_entry
                .entry
                .event
                .sequence
                .clone_from(&new_entry.position);
        }
        let mut key = backlog.runtime.backlog.open(event.group(), name).await?;
        done.push(name.to_owned());
        key.add(&mut new_entry, Some(&done)).await?;
        report_parked(&work.telemetry, event, &failed);
        backlog.notify_of(&key);
        positions.push(new_entry.position);
    }
    if let Some(lowest) = positions.into_iter().min() {
        event.sequence = lowest;
        work.telemetry.event("parked");
    }
    Ok(Some(done))
}

/// Returns a dead letter's position among the parked events of its key.
///
/// A dead letter's sequence number comes from the dead-letter queue, so it is comparable only with those of other dead
/// letters. The position is therefore `A.B`, where `A` is the sequence number of the last parked event that the gateway
/// received earlier, and `B` is the dead letter's sequence number.
async fn find_position(
    parked: &ParkedView<'_, impl Parking>,
    letter: &Event,
    after: Option<String>,
) -> Result<String, ParkingError> {
    let mut preceding_position = after.clone();
    let received_at = letter.received_at();
    let is_same_event = |event: &Event| event.idempotency_key() == letter.idempotency_key();
    let parked_search = parked.find(letter.group(), after, |event| {
        let is_later = (event.received_at(), &event.sequence) > (received_at, &letter.sequence);
        if !is_later {
            preceding_position = Some(event.sequence.clone());
        }
        is_later || is_same_event(event)
    });
    if let Some(parked) = parked_search
        .await?
        .filter(|parked| is_same_event(&parked.event))
    {
        return Ok(parked.event.sequence);
    }
    let base_position = preceding_position
        .as_deref()
        .and_then(|position| position.split('.').next());
    Ok(format!(
        "{}.{}",
        base_position.unwrap_or("0"),
        letter.sequence
    ))
}
