//! Moves dead letters to the parking store, so that operators find all failed events in one place.
//!
//! When the queue moves a message to the dead-letter queue, later events of the same key overtake it. To prevent that,
//! a message moves to the backlog on its last receive, while it still blocks the later events. A message that reaches the
//! dead-letter queue anyway is inserted at the correct position among its key's parked events.

use std::collections::HashMap;

use hookgate_backlog::held::{HeldEvent, has_been_held};
use hookgate_backlog::kept::KeepError;
use hookgate_backlog::key::AddReason;
use hookgate_backlog::parked::ParkedScope;
use hookgate_backlog::store::KeyLookup;
use hookgate_backlog::view::ParkedView;
use hookgate_backlog::{Parking, ParkingError};
use hookgate_message::Received;
use hookgate_policy::broker::{Pulled, RETRY_DELAY};
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::{guard, log_target};
use tokio::time::sleep;

use super::Engine;
use crate::processing::backlog::BacklogWorker;
use crate::processing::backlog::entry::RoutedEvent;
use crate::processing::pipeline::record_acknowledgement;
use crate::processing::report::{report_parked, skip_unmatched, unattempted_failure};
use crate::processing::{WorkOutcome, owed};
use crate::routing::changes::without;
use crate::routing::tenant::TenantMode;

/// The receive count below which an event is always attempted, so that a few consecutive restarts do not park it.
const MIN_RECEIVES_TO_PARK: u32 = 5;

/// The maximum number of keys for which the position of the latest dead letter is cached.
const MAX_CACHED_POSITIONS: usize = 1_000;

impl<D: Deliver> Engine<D> {
    /// Returns whether this is the message's last receive before it would move to the dead-letter queue.
    pub(super) async fn is_last_receive(&self, event: &Event) -> bool {
        event.receives >= MIN_RECEIVES_TO_PARK
            && (self.broker.max_receives().await)
                .is_some_and(|max| u64::from(event.receives) >= max)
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
        let store = &self.work.backlog.backlog.store;
        let KeyLookup { records, done } =
            store.lookup(event.group(), event.idempotency_key()).await?;
        let is_parked = records.iter().any(|it| it.is_held() && !it.is_waiting());
        let mode = self.work.routing.event_mode(event, None).await;
        if mode == Some(TenantMode::Discard) || has_been_held(&done) {
            return Ok(WorkOutcome {
                is_noted: !done.is_empty(),
                at: done,
            });
        }
        let backlog = self.work.backlog_worker();
        let owed = owed::read(&backlog.runtime.backlog, event).await?;
        let owed: Vec<_> = owed.into_iter().map(|(name, _)| name).collect();
        if owed.is_empty() && mode.is_some() && self.work.routing.should_skip(event, &done) {
            return Ok(skip_unmatched(&self.work.telemetry, event));
        }
        let attempts = event.receives;
        let mut failure_record = FailureRecord {
            attempts,
            ..unattempted_failure(format!(
                "received {attempts} times and never acknowledged: it came by the dead-letter queue"
            ))
        };
        if mode.is_some()
            && !is_parked
            && let Some(at) = park_at_destinations(
                &backlog,
                event,
                after.clone(),
                &failure_record,
                done.clone(),
                &owed,
            )
            .await?
        {
            return Ok(WorkOutcome { at, is_noted: true });
        }
        let owed: Vec<_> = owed.iter().map(String::as_str).collect();
        failure_record.keep_owed(&without(&owed, &done));
        let kept_event = self.work.large.keep(event).await?.into_owned();
        let held = HeldEvent::new(kept_event, &records, &done, Some(failure_record.clone()));
        let HeldEvent {
            id,
            record,
            mut new,
            done,
        } = held;
        new.position = match record
            .as_ref()
            .and_then(|it| backlog.guarded_position(it, event))
        {
            Some(position) => position,
            None => find_position(&self.work.parking, &id.destination, event, after).await?,
        };
        new.is_guarded = new.position.starts_with(guard::POSITION_PREFIX);
        new.entry.event.sequence.clone_from(&new.position);
        let mut key = backlog.runtime.backlog.key(id, record);
        key.add(&mut new, Some(&done)).await?;
        report_parked(&self.work.telemetry, event, &failure_record);
        self.work.telemetry.event("parked");
        backlog
            .correct_history(key.id(), &new.position, event)
            .await;
        event.sequence = new.position;
        Ok(WorkOutcome {
            at: done,
            is_noted: true,
        })
    }
}

/// Parks a dead letter for each of its destinations that is not in `done`, and sets its `sequence` to the lowest of its
/// positions. `owed` replaces the routes unless it is empty. Returns the new `done`, or `None` if the event has no route.
async fn park_at_destinations<D: Deliver>(
    backlog: &BacklogWorker<D>,
    event: &mut Event,
    after: Option<String>,
    failed: &FailureRecord,
    mut done: Vec<String>,
    owed: &[String],
) -> Result<Option<Vec<String>>, KeepError> {
    let work = &backlog.work;
    let message = event.whole();
    let routing = work.routing.load_full();
    let Ok(received) = &Received::read_unresolved(&message) else {
        return Ok(None);
    };
    let routed = if owed.is_empty() {
        routing.filter_once(received, event)
    } else {
        Some(routing.selected_earlier(received, owed))
    };
    let Some(routed) = &routed else {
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
            new_entry.position = find_position(&work.parking, name, event, after.clone()).await?;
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
    parking: &Parking,
    backlog: &str,
    letter: &Event,
    after: Option<String>,
) -> Result<String, ParkingError> {
    let parked = ParkedView::new(parking, ParkedScope::Destination(backlog));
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
